//! The words for ensembles: servers of a coordination service, its clients, and candidates among them.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Base, Content, Fate, Member, Term, Value, Who};

/// The name of a client: `c1`, `c2`, …
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub struct Client(pub u8);

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "c{}", self.0)
    }
}

impl FromStr for Client {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.strip_prefix('c').and_then(|digits| digits.parse().ok());
        let number = number.filter(|number| (1..=99).contains(number));
        number.map(Self).ok_or_else(|| format!("found {text:?}, expected a client name: c1 to c99"))
    }
}

impl Serialize for Client {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Client {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// What a client does, or what befalls it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "does", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Deed {
    /// It opens a new session. Who does something without one opens one first.
    Connect {
        /// Which.
        client: Client,
        /// With this server alone; with any, if left out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<Who>,
    },
    /// It becomes a candidate: it offers to lead, again with a new session should its session end, until it resigns.
    Offer {
        /// Which.
        client: Client,
    },
    /// It withdraws its offer, and is a candidate no more.
    Resign {
        /// Which.
        client: Client,
    },
    /// The service ends its session while it lives.
    Expire {
        /// Which.
        client: Client,
    },
    /// It changes nodes of the tree.
    Change(Changes),
    /// Its next message of a kind is held back on its way, and so is what follows it on that way.
    Hold(Letter),
    /// What was held back arrives.
    Deliver(Letter),
    /// What was held back is lost, and the connection with it.
    Drop(Letter),
}

/// Changes of one request: all of them happen, or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Changes {
    /// Who asks for them.
    pub client: Client,
    /// Each.
    pub changes: Vec<Change>,
    /// What must come of them.
    #[serde(default)]
    pub fate: Fate,
}

/// A change of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "change", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Change {
    /// A node comes into being.
    Create {
        /// Which.
        path: String,
        /// Its data; none if left out.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        value: Value,
        /// It ends with the session.
        #[serde(default)]
        ephemeral: bool,
        /// The service puts a number behind its name.
        #[serde(default)]
        sequential: bool,
    },
    /// A node gets other data.
    Set {
        /// Which.
        path: String,
        /// Its data.
        value: Value,
        /// If it has this version; whichever it has, if left out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<u32>,
    },
    /// A node ends.
    Delete {
        /// Which.
        path: String,
        /// If it has this version; whichever it has, if left out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<u32>,
    },
    /// A node must have a version for the others to happen.
    Check {
        /// Which.
        path: String,
        /// This one.
        version: u32,
    },
}

impl Change {
    /// The node that it is about.
    pub fn path(&self) -> &str {
        match self {
            Self::Create { path, .. }
            | Self::Set { path, .. }
            | Self::Delete { path, .. }
            | Self::Check { path, .. } => path,
        }
    }
}

/// A message between a client and the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Letter {
    /// Its kind.
    pub kind: Call,
    /// Whose.
    pub client: Client,
}

/// What a message between a client and the service is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    /// A node is to be created.
    Create,
    /// The answer.
    CreateAnswer,
    /// Whether a node exists is asked, and it may be watched with that.
    Exists,
    /// The answer.
    ExistsAnswer,
    /// The children of a node are asked for.
    Children,
    /// The answer.
    ChildrenAnswer,
    /// A watch has fired.
    Event,
}

impl Call {
    /// All.
    pub const ALL: [Self; 7] = [
        Self::Create,
        Self::CreateAnswer,
        Self::Exists,
        Self::ExistsAnswer,
        Self::Children,
        Self::ChildrenAnswer,
        Self::Event,
    ];

    /// Its word.
    pub fn word(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::CreateAnswer => "create-answer",
            Self::Exists => "exists",
            Self::ExistsAnswer => "exists-answer",
            Self::Children => "children",
            Self::ChildrenAnswer => "children-answer",
            Self::Event => "event",
        }
    }

    /// Whether the service says it.
    pub fn is_of_service(self) -> bool {
        matches!(self, Self::CreateAnswer | Self::ExistsAnswer | Self::ChildrenAnswer | Self::Event)
    }
}

/// A notification of the election in the name of a server that never sent it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Rumour {
    /// In whose name.
    pub from: Member,
    /// Who is told.
    pub to: Member,
    /// What the first says that it does.
    pub state: State,
    /// For whom it votes, or whom it has elected.
    pub leader: Member,
    /// The round of that election. `current` is that in which the receiver is, here and below; it is meant where nothing is said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<Term>,
    /// The epoch of the vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Term>,
    /// The last transaction of whom it votes for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zxid: Option<Term>,
}

impl Rumour {
    /// Its numbers, with the key of each.
    pub fn terms(&self) -> impl Iterator<Item = (&'static str, &Term)> {
        let terms = [("round", &self.round), ("epoch", &self.epoch), ("zxid", &self.zxid)];
        terms.into_iter().filter_map(|(key, term)| Some((key, term.as_ref()?)))
    }

    /// Whether it makes sense.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.from == self.to {
            return Err(format!("found {} twice, expected two different servers", self.from));
        }
        let wrong = self.terms().find(|(_, term)| !matches!(term.base, Base::Zero | Base::Current));
        wrong.map_or(Ok(()), |(key, term)| {
            Err(format!("found {key}={term}, expected a number, current, current+N or current-N"))
        })
    }
}

/// What a server of an ensemble says that it does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// It looks for a leader.
    Looking,
    /// It follows one.
    Following,
    /// It leads.
    Leading,
}

impl State {
    /// All.
    pub const ALL: [Self; 3] = [Self::Looking, Self::Following, Self::Leading];

    /// Its word.
    pub fn word(self) -> &'static str {
        match self {
            Self::Looking => "looking",
            Self::Following => "following",
            Self::Leading => "leading",
        }
    }
}

/// What is to be seen of an ensemble.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct OfEnsemble {
    /// What.
    pub prospect: Prospect,
    /// As this server says; as all say that run and reach a majority, if left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Who>,
    /// Once it is so, it stays so for so many seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_seconds: Option<u32>,
}

/// What is to be seen of servers, candidates and the tree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Prospect {
    /// A server leads.
    Leader(Option<Who>),
    /// A server leads, and not this one.
    LeaderNot(Who),
    /// This candidate believes that it leads.
    Leads(Client),
    /// This candidate has an offer, watches the one before it, and does not lead.
    Waits(Client),
    /// One candidate leads, and all others wait.
    OneLeads,
    /// No candidate leads.
    NobodyLeads,
    /// A message of a client is held back.
    Held(Letter),
    /// Events of the last step that was no expectation reached these candidates, and no others.
    Woken(Vec<Client>),
    /// A node has this data.
    Is {
        /// Which node.
        path: String,
        /// Its data.
        value: Value,
    },
    /// There is no such node.
    Missing(String),
    /// The names of a node's children, in the order of names.
    Children {
        /// Which node's.
        path: String,
        /// What of them.
        content: Content,
    },
    /// All servers have the same nodes, each with the same data and the same zxids.
    TreesAgree,
    /// A server has accepted this epoch, and no later one: what a leader proposed to it.
    Accepted(u64),
    /// This is the last epoch in whose leader's history a server has its own.
    Current(u64),
    /// A server has elected this one, be it established or not.
    Elected(Who),
    /// A server looks for a leader.
    Looking,
}

impl Deed {
    /// The client that it is about.
    pub fn client(&self) -> Client {
        match self {
            Self::Connect { client, .. }
            | Self::Offer { client }
            | Self::Resign { client }
            | Self::Expire { client } => *client,
            Self::Change(changes) => changes.client,
            Self::Hold(letter) | Self::Deliver(letter) | Self::Drop(letter) => letter.client,
        }
    }

    /// The server that it names.
    pub fn member(&self) -> Option<Member> {
        match self {
            Self::Connect { to: Some(to), .. } => to.member(),
            _ => None,
        }
    }
}
