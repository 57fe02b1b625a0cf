//! Scenario vocabulary for ensembles: a coordination service's servers and its clients, some of which are
//! election candidates.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Base, Content, ExpectedOutcome, Member, NodeRef, Term, Value};
use crate::wording::keywords;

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

/// Something that a client does, or that happens to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "does", rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClientAction {
    /// The client opens a new session. A client that acts without a session opens one first.
    Connect {
        /// The client.
        client: Client,
        /// The only server to connect to. Defaults to any server.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<NodeRef>,
    },
    /// The client becomes a candidate and offers to lead. Until it resigns, it offers again with a new
    /// session whenever its session ends.
    Offer {
        /// The client.
        client: Client,
    },
    /// The client withdraws its offer and stops being a candidate.
    Resign {
        /// The client.
        client: Client,
    },
    /// The service expires the client's session while the client is alive.
    Expire {
        /// The client.
        client: Client,
    },
    /// The client changes znodes.
    Change(Changes),
    /// The client's next message of a kind is held, along with everything that follows it in that direction.
    Hold(ClientMessage),
    /// The held message is delivered.
    Deliver(ClientMessage),
    /// The held message is lost, along with the connection.
    Drop(ClientMessage),
}

/// The changes in one atomic request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Changes {
    /// The client that requests them.
    pub client: Client,
    /// The changes.
    pub changes: Vec<Change>,
    /// The required outcome.
    #[serde(default)]
    pub fate: ExpectedOutcome,
}

/// A change to one znode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "change", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Change {
    /// Creates a znode.
    Create {
        /// Its path.
        path: String,
        /// Its data. Empty by default.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        value: Value,
        /// Whether it is deleted when the session ends.
        #[serde(default)]
        ephemeral: bool,
        /// Whether the service appends a sequence number to its name.
        #[serde(default)]
        sequential: bool,
    },
    /// Sets a znode's data.
    Set {
        /// Its path.
        path: String,
        /// Its new data.
        value: Value,
        /// The version it must have. Defaults to any version.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<u32>,
    },
    /// Deletes a znode.
    Delete {
        /// Its path.
        path: String,
        /// The version it must have. Defaults to any version.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<u32>,
    },
    /// Makes the other changes conditional on a znode's version.
    Check {
        /// Its path.
        path: String,
        /// The version it must have.
        version: u32,
    },
}

impl Change {
    /// The path of the znode that it applies to.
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
#[schemars(rename = "Letter")]
pub struct ClientMessage {
    /// Its kind.
    pub kind: Call,
    /// The client.
    pub client: Client,
}

keywords! {
    /// The kind of a message between a client and the service.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
    #[serde(rename_all = "kebab-case")]
    pub enum Call {
        /// A request to create a znode.
        Create = "create",
        /// The response to a create request.
        CreateAnswer = "create-answer",
        /// A request to check whether a znode exists, which may also set a watch.
        Exists = "exists",
        /// The response to an exists request.
        ExistsAnswer = "exists-answer",
        /// A request for a znode's children.
        Children = "children",
        /// The response to a children request.
        ChildrenAnswer = "children-answer",
        /// A watch has fired.
        Event = "event",
    }
}

impl Call {
    /// Whether the service is the sender.
    pub fn is_of_service(self) -> bool {
        matches!(self, Self::CreateAnswer | Self::ExistsAnswer | Self::ChildrenAnswer | Self::Event)
    }
}

/// A forged election notification, in the name of a server that never sent it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ForgedNotification {
    /// The claimed sender.
    pub from: Member,
    /// The receiver.
    pub to: Member,
    /// The sender's claimed state.
    pub state: State,
    /// The server that it votes for or has elected.
    pub leader: Member,
    /// The election round. Here and below, `current` means the receiver's own value and is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<Term>,
    /// The epoch of the vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Term>,
    /// The last transaction of the server that it votes for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zxid: Option<Term>,
}

impl ForgedNotification {
    /// Returns its numeric terms, each with its key.
    pub fn terms(&self) -> impl Iterator<Item = (&'static str, &Term)> {
        let terms = [("round", &self.round), ("epoch", &self.epoch), ("zxid", &self.zxid)];
        terms.into_iter().filter_map(|(key, term)| Some((key, term.as_ref()?)))
    }

    /// Validates the notification.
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

keywords! {
    /// The state that an ensemble server reports.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
    #[serde(rename_all = "kebab-case")]
    pub enum State {
        /// It is looking for a leader.
        Looking = "looking",
        /// It is following a leader.
        Following = "following",
        /// It is the leader.
        Leading = "leading",
    }
}

/// An expectation about an ensemble.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct OfEnsemble {
    /// The expected state.
    pub prospect: EnsembleExpectation,
    /// Check only this server's view. Defaults to all running servers that reach a majority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<NodeRef>,
    /// Once true, it must stay true for this many seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_seconds: Option<u32>,
}

/// The expected state of servers, candidates or the tree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Prospect")]
pub enum EnsembleExpectation {
    /// A server is the leader.
    Leader(Option<NodeRef>),
    /// There is a leader, and it is not this server.
    LeaderNot(NodeRef),
    /// This candidate believes that it is the leader.
    Leads(Client),
    /// This candidate has an offer, watches its predecessor, and is not the leader.
    Waits(Client),
    /// One candidate leads, and all others wait.
    OneLeads,
    /// No candidate leads.
    NobodyLeads,
    /// A client's message is held.
    Held(ClientMessage),
    /// Events from the last non-expectation step reached exactly these candidates.
    Woken(Vec<Client>),
    /// A znode has this data.
    Is {
        /// Its path.
        path: String,
        /// Its data.
        value: Value,
    },
    /// This znode does not exist.
    Missing(String),
    /// The names of a znode's children, sorted.
    Children {
        /// The znode's path.
        path: String,
        /// The expectation on the names.
        content: Content,
    },
    /// All servers have the same znodes, with the same data and zxids.
    TreesAgree,
    /// This is the latest epoch that a server has accepted from a leader's proposal.
    Accepted(u64),
    /// This is the last epoch whose leader's history a server has synchronized with.
    Current(u64),
    /// A server has elected this leader, whether or not it is established.
    Elected(NodeRef),
    /// A server is looking for a leader.
    Looking,
}

impl ClientAction {
    /// The client involved.
    pub fn client(&self) -> Client {
        match self {
            Self::Connect { client, .. }
            | Self::Offer { client }
            | Self::Resign { client }
            | Self::Expire { client } => *client,
            Self::Change(changes) => changes.client,
            Self::Hold(message) | Self::Deliver(message) | Self::Drop(message) => message.client,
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
