//! Scenarios: what is done to a system, and what must then be seen.
//!
//! A scenario is the suite's one currency. Directed cases are scenarios; so are counterexamples of the models and failures of the
//! simulation, once written down; and each can be played on any target. There is one structure ([`Scenario`]) and two forms of it: text, which people write
//! and read ([`parse`], and `Display` back), and JSON, which programs exchange. `specs/scenarios.md` is the language's page,
//! `specs/scenario.schema.json` the schema.
//!
//! ```text
//! title: A record of an older epoch on a majority is not yet committed
//! clauses: kraft/commit/1
//! quorum: n1 n2 n3
//!
//! campaign n1                     # epoch 1
//! append n1 x                     # on n1 alone
//! crash n1
//! campaign n2                     # by the votes of n2 and n3
//! expect n3 log lacks x
//! ```
//!
//! A scenario is about a **quorum**, a replicated log with a leader, or about a **cluster** of brokers with topics, producers and consumers:
//!
//! ```text
//! title: A leader that fails is followed by a member of the ISR
//! clauses: isr/elect/1
//! cluster: n1 n2 n3
//! topic: t on n1 n2 n3 min-isr 2
//!
//! produce t a b                   # acknowledged by all of the ISR
//! kill n1
//! expect t leader not n1
//! expect t reads is a b
//! ```
//!
//! Or about an **ensemble** of servers of a coordination service (ZooKeeper's), its clients, and candidates that elect a leader among themselves through it:
//!
//! ```text
//! title: The next candidate leads when the leader's session is over
//! clauses: zk-election/session/2
//! ensemble: n1 n2 n3
//!
//! offer c1; offer c2              # one after the other
//! expect c1 leads
//! kill c1                         # its session ends by itself
//! expect c2 leads
//! ```
//!
//! # What a step means
//! Steps say what is to be so, not with which messages. `replicate n1 -> n3 until x` is a handful of fetches where followers pull, and an append
//! with its answer where leaders push. What a target needs for it are a few single acts (`target`); the suite makes the steps of them.
//! So the same scenario has the same meaning everywhere, and a record is named by its value, for offsets differ: one system begins each epoch
//! with a record of its own, another does not.
//!
//! Nothing moves by itself: a message stays under way until a step delivers it, or its link is cut. Where a system's own clock
//! moves things (real processes), steps wait for what they say, up to a deadline.
//!
//! In a cluster time does move by itself. What is expected is waited for ([`Scenario::within_seconds`]), and what must not come is
//! watched for as long as the scenario says (`for 5s`). Clients reach every node, whatever is cut between nodes.

mod application;
mod cluster;
mod ensemble;
mod live;
mod member;
mod post;
mod probe;
mod text;
mod voters;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use application::{Action, Usage};
pub use cluster::{Fate, OfTopic, Produce, Sight, Who};
pub use ensemble::{Call, Change, Changes, Client, Deed, Letter, OfEnsemble, Prospect, Rumour, State};
pub use live::LiveStep;
pub use member::Member;
pub use post::{Kind, Post};
pub use probe::{Ask, Base, Reckon, Sort, Term};
pub use text::{HEAD, ParseError, VERBS, parse, verbs};
pub use voters::{VoterRequest, VoterStep};

use crate::target::Extension;
use crate::target::cluster::{Election, Topic};

/// Reads a scenario in either of its forms. JSON begins with a brace, which no line of text does.
///
/// # Errors
/// The first line that makes no sense.
pub fn read(text: &str) -> Result<Scenario, ParseError> {
    if !text.trim_start().starts_with('{') {
        return parse(text);
    }
    let scenario: Scenario = serde_json::from_str(text).map_err(|error| ParseError {
        line: error.line(),
        because: format!("column {}: {error}; see specs/scenario.schema.json for the format", error.column()),
    })?;
    text::check(&scenario).map_err(|(line, because)| ParseError {
        line: line.filter(|line| *line > 0).unwrap_or(1),
        because,
    })?;
    Ok(scenario)
}

/// The key of [`Scenario::config`] that lists the extensions in `needs:`, which [`Scenario::needs`] cannot hold.
const EXTENSIONS: &str = "highwater.needs";

/// A client's record, named by its value.
pub type Value = String;

/// How much is at stake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Demand {
    /// Whoever fails it does not conform.
    #[default]
    Must,
    /// Whoever fails it does not conform under `--strict`.
    Should,
    /// A choice of a version or a configuration: reported, never a failure.
    Varies,
}

/// What a scenario is judged by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Judge {
    /// Each step has to go as it says, and all invariants have to hold.
    #[default]
    Steps,
    /// Invariants and expectations alone: a step that cannot be taken is passed over, and reported.
    Invariants,
}

impl Judge {
    /// Whether each step has to go as it says.
    pub fn is_steps(&self) -> bool {
        *self == Self::Steps
    }
}

/// A scenario.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Scenario {
    /// What it shows, in a sentence.
    pub title: String,
    /// The clauses of `specs/` that demand it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clauses: Vec<String>,
    /// Where the requirement is from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// How much is at stake.
    #[serde(default)]
    pub demand: Demand,
    /// What a target must offer beyond what the steps need by themselves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<crate::target::Capability>,
    /// The flaws that it finds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kills: Vec<String>,
    /// The voters, all up and blank at the beginning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorum: Vec<Member>,
    /// Or the brokers, controllers as well, all up and blank at the beginning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster: Vec<Member>,
    /// Or the servers of a coordination service, all up and blank at the beginning. The last one that votes leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ensemble: Vec<Member>,
    /// Those of them that only observe: they have no vote, and do not count. With `needs: voter-changes`, the nodes that are not voters at first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observers: Vec<Member>,
    /// The only ones of the brokers that are controllers, where not all are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub controllers: Vec<Member>,
    /// The topics that there are before the first step, every replica in sync.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<Topic>,
    /// The nodes' configuration, in Kafka's or ZooKeeper's names, beyond what the target sets by itself.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, String>,
    /// How long a cluster or an ensemble has for what is expected of it; 60 seconds if left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within_seconds: Option<u32>,
    /// The topics of which records may be lost that were acknowledged: nothing is claimed of them but what the scenario expects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loses: Vec<String>,
    /// Whether candidates ask for the promise of votes first (KIP-996); as the target likes, if left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_vote: Option<bool>,
    /// What it is judged by.
    #[serde(default, skip_serializing_if = "Judge::is_steps")]
    pub judge: Judge,
    /// What happens.
    pub steps: Vec<Line>,
}

impl Scenario {
    /// How long a cluster has for what is expected of it, if nothing is said: three machines of real processes that share two processors are slow at times.
    pub const WITHIN_SECONDS: u32 = 60;

    /// Its nodes.
    pub fn members(&self) -> &[Member] {
        match self.about() {
            About::Quorum => &self.quorum,
            About::Cluster => &self.cluster,
            About::Ensemble => &self.ensemble,
        }
    }

    /// What it is about.
    pub fn about(&self) -> About {
        match (self.cluster.is_empty(), self.ensemble.is_empty()) {
            (true, true) => About::Quorum,
            (false, _) => About::Cluster,
            (true, false) => About::Ensemble,
        }
    }

    /// Whether it is for a Raft library that runs its own timers: a quorum with `needs: live`.
    pub fn is_live(&self) -> bool {
        self.about() == About::Quorum && self.extensions().contains(&Extension::Live)
    }

    /// Whether its voters can change: it has `needs: voter-changes`.
    pub fn is_dynamic(&self) -> bool {
        self.extensions().contains(&Extension::VoterChanges)
    }

    /// The extensions that a target needs for it: those that it names, and those of its steps.
    pub fn needed_extensions(&self) -> BTreeSet<Extension> {
        let mut all = self.extensions();
        let is_snapshot = |line: &Line| matches!(line.step.voter_step(), Some(VoterStep::Snapshot(_)));
        all.extend(self.steps.iter().any(is_snapshot).then_some(Extension::Snapshots));
        if self.is_live() {
            all.extend(self.steps.iter().filter_map(|line| line.step.live_extension()));
        }
        all
    }

    /// What it needs of a target beyond [`needs`](Self::needs).
    pub fn extensions(&self) -> BTreeSet<Extension> {
        let words = self.config.get(EXTENSIONS).into_iter().flat_map(|words| words.split(','));
        words.filter_map(Extension::named).collect()
    }

    /// Adds to its [`extensions`](Self::extensions).
    pub fn require(&mut self, extension: Extension) {
        let all = &self.extensions() | &BTreeSet::from([extension]);
        let words: Vec<&str> = all.iter().map(|one| one.word()).collect();
        self.config.insert(EXTENSIONS.to_owned(), words.join(","));
    }

    /// The entries of `config` that are settings of the system.
    pub(crate) fn settings(&self) -> BTreeMap<String, String> {
        let mut settings = self.config.clone();
        settings.remove(EXTENSIONS);
        settings
    }

    /// The key in `config` of a number that is added to the seed of a live group.
    pub(crate) const SEED_OFFSET: &str = "live.seed.offset";

    /// Whether it is about a cluster of brokers.
    pub fn is_of_cluster(&self) -> bool {
        self.about() == About::Cluster
    }
}

/// What a scenario is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum About {
    /// A replicated log with a leader.
    Quorum,
    /// Brokers with topics, producers and consumers.
    Cluster,
    /// Servers of a coordination service, and its clients.
    Ensemble,
}

/// A step, and where it was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Line {
    /// The line in the text; 0 if there is none.
    #[serde(default)]
    pub line: usize,
    /// What happens.
    #[serde(flatten)]
    pub step: Step,
}

/// What happens, or has to be seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Step {
    /// The process ends at once. What it wrote stays, flushed or not.
    Kill {
        /// Which.
        node: Who,
    },
    /// The machine fails: what was not flushed is lost.
    Crash {
        /// Which.
        node: Who,
    },
    /// It ends in good order: of a cluster only.
    Stop {
        /// Which.
        node: Who,
    },
    /// It comes back, over what is on its disk.
    Start {
        /// Which.
        node: Who,
    },
    /// Its disk is lost; it comes back on a blank one.
    Wipe {
        /// Which.
        node: Who,
    },
    /// What one says does not reach the other from now on, nor what is under way.
    Cut {
        /// Who is not heard.
        from: Who,
        /// By whom.
        to: Who,
    },
    /// It hears nobody, and nobody hears it.
    Isolate {
        /// Which.
        node: Who,
    },
    /// All links of a node work again; without one, all.
    Heal {
        /// Which.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<Who>,
    },
    /// Its timer runs out: it has not heard of a leader, or of a majority, for too long. What it then says is under way.
    Expire {
        /// Which.
        node: Member,
    },
    /// It does what it does from time to time, short of an election: it fetches, sends a heartbeat, asks again. What it then says is under way.
    Beat {
        /// Which.
        node: Member,
    },
    /// Its timer runs out, and all that is said in the election is delivered on links that work; over again, while it does not lead.
    Campaign {
        /// Which.
        node: Member,
        /// That it does not get to lead. Then its timer runs out once.
        #[serde(default)]
        loses: bool,
    },
    /// The oldest message of a kind from one node to another arrives; one that was held back before others.
    Deliver(Post),
    /// The latest of a kind arrives; where nothing of the kind is under way, the sender beats first, which is what makes it say it. What it overtakes is lost.
    Bring(Post),
    /// It is lost.
    Drop(Post),
    /// The next message of a kind from one node to another is held back, until it is delivered or dropped by name.
    Hold(Post),
    /// The next message of a kind that arrives from one node at another leaves a copy, which is held back until it is delivered or dropped by name.
    Copy(Post),
    /// All that two nodes have to say to each other arrives, until nothing changes or only what is held back is left. No timer of elections runs out.
    Exchange {
        /// The one.
        one: Member,
        /// The other.
        other: Member,
    },
    /// A client's record is given to a node.
    Append {
        /// To which.
        node: Member,
        /// The record.
        value: Value,
        /// That it is refused.
        #[serde(default)]
        refused: bool,
    },
    /// A follower is brought up to its leader, by as many messages as it takes; or only until it holds a record and the leader has been told so.
    Replicate {
        /// From whom.
        leader: Member,
        /// To whom.
        follower: Member,
        /// Until this record is there.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        until: Option<Value>,
    },
    /// A leader gives up its leadership in good order.
    Resign {
        /// Which.
        node: Member,
    },
    /// Everything is delivered on links that work, and whoever has something to send sends it, until nothing changes. No timer of elections runs out.
    Settle,
    /// The process stands still: of a cluster only, like all that follow but what is expected.
    Pause {
        /// Which.
        node: Who,
    },
    /// It goes on.
    Resume {
        /// Which.
        node: Who,
    },
    /// A topic is created, and all that run know it.
    Create(Topic),
    /// A producer writes. Without a topic, a client proposes records to a live library.
    Produce(Produce),
    /// A leader is elected on request.
    Elect {
        /// Of which topic's partition.
        topic: String,
        /// How.
        election: Election,
        /// That it is refused, by this name of Kafka's.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refused: Option<String>,
    },
    /// A topic is deleted, and none that runs knows it any more. Its name is not used again.
    Delete {
        /// Which.
        topic: String,
    },
    /// A topic's configuration is set.
    Configure {
        /// Which topic's.
        topic: String,
        /// Its key.
        key: String,
        /// To what.
        value: String,
        /// That it is refused, by this name of Kafka's.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refused: Option<String>,
    },
    /// A crafted request goes to a node, which must answer as said.
    Ask(Box<Ask>),
    /// A follower's fetch that is under way is answered in its leader's name, by these records behind what it has; the leader never sees it. Of a quorum only.
    Forge {
        /// In whose name.
        leader: Member,
        /// Whose fetch.
        follower: Member,
        /// Each a batch of its own.
        records: Vec<Forged>,
    },
    /// A server of an ensemble is told something in another's name, which that one never said.
    Rumour(Rumour),
    /// A client of an ensemble does something, or something befalls it.
    Client(Deed),
    /// Something has to be seen.
    Expect(Expectation),
}

/// A record of an answer that is made up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Forged {
    /// Its value.
    pub value: Value,
    /// Its epoch, as the follower counts: `current` is the one that it is in.
    pub epoch: Term,
}

/// What a node is to its quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// It leads.
    Leader,
    /// It follows a leader.
    Follower,
    /// It wants to lead, and asks for votes or for promises of them.
    Candidate,
    /// It knows no leader, or led the epoch once, and does not campaign at present.
    Unattached,
    /// It does not vote.
    Observer,
}

impl Role {
    /// All.
    pub const ALL: [Self; 5] =
        [Self::Leader, Self::Follower, Self::Candidate, Self::Unattached, Self::Observer];

    /// Its word.
    pub fn word(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Unattached => "unattached",
            Self::Observer => "observer",
        }
    }
}

/// What has to be seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "see", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Expectation {
    /// What a node is.
    Role {
        /// Which node.
        node: Member,
        /// What; or what not.
        role: Role,
        /// That it is not that.
        #[serde(default)]
        not: bool,
    },
    /// Whom a node takes for the leader of its epoch.
    Follows {
        /// Which node.
        node: Member,
        /// Whom.
        leader: Member,
    },
    /// In which epoch a node is.
    Epoch {
        /// Which node.
        node: Member,
        /// Which epoch.
        epoch: u64,
    },
    /// For whom a node voted in its epoch.
    Voted {
        /// Which node.
        node: Member,
        /// For whom; nobody if left out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        candidate: Option<Member>,
    },
    /// The clients' records in a node's log.
    Log {
        /// Which node.
        node: Member,
        /// What of them.
        #[serde(flatten)]
        content: Content,
    },
    /// The epochs of all records in a node's log, those of the protocol's own included.
    LogEpochs {
        /// Which node.
        node: Member,
        /// Of its records, one after another.
        epochs: Vec<u64>,
    },
    /// The clients' records that are committed as far as a node knows.
    Committed {
        /// Which node.
        node: Member,
        /// What of them.
        #[serde(flatten)]
        content: Content,
    },
    /// All nodes that are up have the same log.
    LogsAgree,
    /// No node that is up leads.
    NoLeader,
    /// What there is of a topic's partition.
    Topic(OfTopic),
    /// What there is of an ensemble.
    Ensemble(OfEnsemble),
    /// A message of a cluster, or between servers of an ensemble, is held back.
    Held(Post),
    /// None of a kind is held back, nor is one for so many seconds: none was sent, where `hold` waits for it.
    NotHeld {
        /// Which.
        #[serde(flatten)]
        post: Post,
        /// For how long.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        for_seconds: Option<u32>,
    },
    /// Who is the active controller, as all say that run and reach a majority.
    Controller {
        /// This node; anyone, if left out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<Who>,
        /// That it is not this one.
        #[serde(default)]
        not: bool,
    },
}

/// What there is of records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    /// These and no others, in this order.
    Is(Vec<Value>),
    /// All of these.
    Has(Vec<Value>),
    /// None of these.
    Lacks(Vec<Value>),
}

impl Content {
    /// Whether `values` are like that.
    pub fn holds(&self, values: &[Value]) -> bool {
        match self {
            Self::Is(all) => values == all,
            Self::Has(some) => some.iter().all(|value| values.contains(value)),
            Self::Lacks(some) => !some.iter().any(|value| values.contains(value)),
        }
    }
}
