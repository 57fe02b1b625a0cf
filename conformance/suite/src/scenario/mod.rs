//! Scenarios: the steps to apply to a system, and the expected results.
//!
//! Scenarios are the suite's common format. Directed cases, model counterexamples and simulation failures are
//! all written as scenarios, and each can be played on any target. The one structure ([`Scenario`]) has two
//! forms: text for people ([`parse`] and `Display`), and JSON for programs. `specs/scenarios.md` describes
//! the language, and `specs/scenario.schema.json` is the schema.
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
//! A scenario tests a **quorum** (a replicated log with a leader), or a **cluster** of brokers with topics,
//! producers and consumers:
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
//! Or it tests an **ensemble** of coordination (ZooKeeper) servers, with clients and with candidates that use
//! the service to elect a leader among themselves:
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
//! A step states an outcome, not the messages that produce it. `replicate n1 -> n3 until x` is a few fetches
//! where followers pull, and an append and its response where leaders push. A target provides only a few
//! primitive actions (`target`), and the suite builds the steps from them. So a scenario means the same on
//! every system. Records are identified by value because offsets differ: only some systems begin each epoch
//! with a control record.
//!
//! Nothing happens by itself: a message stays in flight until a step delivers it or its link is cut. If a
//! system runs on its own clock (real processes), a step waits for its outcome, up to a deadline.
//!
//! In a cluster, time does pass. An expectation is awaited ([`Scenario::within_seconds`]), and something that
//! must not happen is watched for as long as the scenario specifies (`for 5s`). Cuts between nodes do not
//! affect clients.

mod application;
mod capability;
mod cluster;
mod ensemble;
mod json;
mod live;
mod member;
mod probe;
mod request;
mod selector;
pub(crate) mod shorthand;
#[doc(hidden)]
pub mod stored;
mod text;
mod topic;
mod voters;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use application::{Action, Usage};
pub use capability::Capability;
pub use cluster::{ExpectedOutcome, NodeRef, OfTopic, PartitionExpectation, Produce};
pub use ensemble::{
    Call, Change, Changes, Client, ClientAction, ClientMessage, EnsembleExpectation, ForgedNotification,
    OfEnsemble, State,
};
pub use live::LiveStep;
pub use member::Member;
pub use probe::{Base, NumberKind, ProbeStep, Term, TermResolver};
pub use request::{Edge, ProbeParameter, ProbeRequest, ProbeResponse};
pub use selector::{Kind, MessageSelector};
#[doc(hidden)]
pub use text::BASIC_VERBS;
pub use text::{HEAD, ParseError, parse, verbs};
pub use topic::{Acks, Election, Topic};
pub(crate) use topic::{MIN_ISR, UNCLEAN_ELECTION};
pub use voters::{VoterRequest, VoterStep};

// The former names.
#[doc(hidden)]
pub use {
    ClientAction as Deed, ClientMessage as Letter, EnsembleExpectation as Prospect, ExpectedOutcome as Fate,
    ForgedNotification as Rumour, MessageSelector as Post, NodeRef as Who, NumberKind as Sort,
    PartitionExpectation as Sight, ProbeStep as Ask, RequirementLevel as Demand, ScenarioKind as About,
    TermResolver as Reckon,
};

use crate::wording::keywords;

/// Implements serde's traits with `Display` and `FromStr`.
macro_rules! serde_as_text {
    ($($name:ty),*) => {$(
        impl Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
            }
        }
    )*};
}

serde_as_text!(Client, Member, Term, NodeRef);

/// Parses a scenario from text or JSON. JSON begins with a brace, which no line of the text form does.
///
/// # Errors
/// The first invalid line.
pub fn read(text: &str) -> Result<Scenario, ParseError> {
    if text.trim_start().starts_with('{') { json::read(text) } else { parse(text) }
}

/// A client record, identified by its value.
pub type Value = String;

/// The requirement level of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Demand")]
pub enum RequirementLevel {
    /// A system that fails it does not conform.
    #[default]
    Must,
    /// A system that fails it does not conform under `--strict`.
    Should,
    /// Depends on the version or configuration. Reported, but never a failure.
    Varies,
}

/// What decides a scenario's verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Judge {
    /// Every step must go as written, and all invariants must hold.
    #[default]
    Steps,
    /// Only invariants and expectations count. A step that cannot be taken is skipped and reported.
    Invariants,
}

impl Judge {
    /// Whether every step must go as written.
    pub fn is_steps(&self) -> bool {
        *self == Self::Steps
    }
}

/// A scenario.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self", rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Scenario")]
#[non_exhaustive]
pub struct Scenario {
    /// One sentence on what the scenario shows.
    pub title: String,
    /// The clauses in `specs/` that require this behaviour.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clauses: Vec<String>,
    /// The source of the requirement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The requirement level.
    #[serde(default)]
    pub demand: RequirementLevel,
    /// The capabilities a target needs beyond those implied by the steps.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(with = "Vec<Capability>")]
    pub needs: BTreeSet<Capability>,
    /// The flaws that the scenario detects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kills: Vec<String>,
    /// The voters of a quorum. All are initially running and empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorum: Vec<Member>,
    /// The brokers of a cluster, which are also controllers. All are initially running and empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster: Vec<Member>,
    /// The servers of an ensemble. All are initially running and empty, and the last voter leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ensemble: Vec<Member>,
    /// The servers that only observe: they do not vote or count toward a quorum. With `needs: voter-changes`,
    /// the nodes that are not initially voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observers: Vec<Member>,
    /// The brokers that are also controllers, if not all of them are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub controllers: Vec<Member>,
    /// The topics that exist before the first step, with every replica in sync.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<Topic>,
    /// Node settings, under Kafka's or ZooKeeper's names, in addition to those the target sets itself.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, String>,
    /// How long a cluster or an ensemble has to meet an expectation. Defaults to 60 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within_seconds: Option<u32>,
    /// The topics that may lose acknowledged records. Only the scenario's own expectations are checked for
    /// them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loses: Vec<String>,
    /// Whether candidates use pre-vote (KIP-996). If omitted, the target decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_vote: Option<bool>,
    /// What decides the verdict.
    #[serde(default, skip_serializing_if = "Judge::is_steps")]
    pub judge: Judge,
    /// The steps.
    pub steps: Vec<Line>,
}

impl Scenario {
    /// The default time a cluster has to meet an expectation. Three nodes of real processes sharing two CPUs
    /// can be slow.
    pub const WITHIN_SECONDS: u32 = 60;

    /// The scenario's nodes.
    pub fn members(&self) -> &[Member] {
        match self.about() {
            ScenarioKind::Quorum => &self.quorum,
            ScenarioKind::Cluster => &self.cluster,
            ScenarioKind::Ensemble => &self.ensemble,
        }
    }

    /// The kind of system that the scenario tests.
    pub fn about(&self) -> ScenarioKind {
        match (self.cluster.is_empty(), self.ensemble.is_empty()) {
            (true, true) => ScenarioKind::Quorum,
            (false, _) => ScenarioKind::Cluster,
            (true, false) => ScenarioKind::Ensemble,
        }
    }

    /// Whether it is for a Raft library that runs its own timers: a quorum with `needs: live`.
    pub fn is_live(&self) -> bool {
        self.about() == ScenarioKind::Quorum && self.needs.contains(&Capability::Live)
    }

    /// Whether its voters can change: it has `needs: voter-changes`.
    pub fn is_dynamic(&self) -> bool {
        self.needs.contains(&Capability::VoterChanges)
    }

    /// The key in `config` of a number that is added to the seed of a live group.
    pub(crate) const SEED_OFFSET: &str = "live.seed.offset";

    /// Whether it tests a cluster of brokers.
    pub fn is_of_cluster(&self) -> bool {
        self.about() == ScenarioKind::Cluster
    }
}

/// The kind of system that a scenario tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ScenarioKind {
    /// A replicated log with a leader.
    Quorum,
    /// Brokers with topics, producers and consumers.
    Cluster,
    /// The servers of a coordination service, and their clients.
    Ensemble,
}

/// A step and its line number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Line {
    /// The line number in the text, or 0 if there is none.
    #[serde(default)]
    pub line: usize,
    /// The step.
    #[serde(flatten)]
    pub step: Step,
}

impl Line {
    /// A step that is not from a text.
    pub(crate) fn unnumbered(step: Step) -> Self {
        Self { line: 0, step }
    }
}

/// An action or an expectation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self", tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Step")]
#[non_exhaustive]
pub enum Step {
    /// Kills the process. Everything it wrote survives, flushed or not.
    Kill {
        /// The node.
        node: NodeRef,
    },
    /// Crashes the machine. Unflushed data is lost.
    Crash {
        /// The node.
        node: NodeRef,
    },
    /// Shuts the node down gracefully. Clusters only.
    Stop {
        /// The node.
        node: NodeRef,
    },
    /// Restarts the node from its disk.
    Start {
        /// The node.
        node: NodeRef,
    },
    /// Wipes the node's disk, so that it comes back empty.
    Wipe {
        /// The node.
        node: NodeRef,
    },
    /// Cuts the link in one direction. Messages in flight on it are lost too.
    Cut {
        /// The sender.
        from: NodeRef,
        /// The receiver.
        to: NodeRef,
    },
    /// Cuts all links to and from the node.
    Isolate {
        /// The node.
        node: NodeRef,
    },
    /// Restores the node's links, or all links if no node is given.
    Heal {
        /// The node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeRef>,
    },
    /// Fires the node's timeout for not hearing from a leader or a majority. The messages it sends stay in
    /// flight.
    Expire {
        /// The node.
        node: Member,
    },
    /// Runs the node's periodic work other than elections: a fetch, a heartbeat or a retry. The messages it
    /// sends stay in flight.
    Beat {
        /// The node.
        node: Member,
    },
    /// Fires the node's timeout and delivers all election messages on working links. Repeats until the node
    /// leads.
    Campaign {
        /// The node.
        node: Member,
        /// Whether the node must lose. If so, its timeout fires only once.
        #[serde(default)]
        loses: bool,
    },
    /// Delivers the oldest message of a kind from one node to another. Held messages go first.
    Deliver(MessageSelector),
    /// Delivers the latest message of a kind. If none is in flight, the sender first beats to produce one.
    /// The messages it overtakes are lost.
    Bring(MessageSelector),
    /// Drops a message.
    Drop(MessageSelector),
    /// Holds back the next message of a kind from one node to another, until a step explicitly delivers or
    /// drops it.
    Hold(MessageSelector),
    /// Duplicates the next message of a kind to arrive from one node at another. The copy is held back until
    /// a step explicitly delivers or drops it.
    Copy(MessageSelector),
    /// Delivers all messages between two nodes, until nothing changes or only held messages remain. No
    /// election timeout fires.
    Exchange {
        /// One node.
        one: Member,
        /// The other node.
        other: Member,
    },
    /// Submits a client record to a node.
    Append {
        /// The node.
        node: Member,
        /// The record.
        value: Value,
        /// Whether the node must refuse it.
        #[serde(default)]
        refused: bool,
    },
    /// Catches a follower up with its leader, using as many messages as needed. With `until`, stops once the
    /// follower has that record and the leader knows it.
    Replicate {
        /// The leader.
        leader: Member,
        /// The follower.
        follower: Member,
        /// The record to stop at.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        until: Option<Value>,
    },
    /// A leader resigns gracefully.
    Resign {
        /// The node.
        node: Member,
    },
    /// Lets every node send and delivers everything on working links, until nothing changes. No election
    /// timeout fires.
    Settle,
    /// Pauses the process. Clusters only, like all the following steps except expectations.
    Pause {
        /// The node.
        node: NodeRef,
    },
    /// Resumes a paused process.
    Resume {
        /// The node.
        node: NodeRef,
    },
    /// Creates a topic and waits until all running nodes know it.
    Create(Topic),
    /// A producer writes. Without a topic, a client proposes records to a live library.
    Produce(Produce),
    /// Requests a leader election.
    Elect {
        /// The topic whose partition elects a leader.
        topic: String,
        /// The election type.
        election: Election,
        /// The Kafka error name, if the request must be refused.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refused: Option<String>,
    },
    /// Deletes a topic and waits until no running node knows it. The name is not reused.
    Delete {
        /// The topic.
        topic: String,
    },
    /// Changes a topic setting.
    Configure {
        /// The topic.
        topic: String,
        /// The setting's key.
        key: String,
        /// The new value.
        value: String,
        /// The Kafka error name, if the request must be refused.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refused: Option<String>,
    },
    /// Sends a crafted request to a node, which must give the specified response.
    Ask(Box<ProbeStep>),
    /// Answers a follower's in-flight fetch in its leader's name, with records that follow the end of its
    /// log. The leader never sees the fetch. Quorums only.
    Forge {
        /// The leader to impersonate.
        leader: Member,
        /// The follower whose fetch is answered.
        follower: Member,
        /// The records, each in its own batch.
        records: Vec<Forged>,
    },
    /// Sends an ensemble server a forged message in another server's name.
    #[serde(rename = "rumour")]
    ForgeNotification(ForgedNotification),
    /// An action by or on a client of an ensemble.
    Client(ClientAction),
    /// Checks an expectation.
    Expect(Expectation),
    /// What an application does with a topic, or expects of it.
    #[serde(skip)]
    Application(Usage),
    /// A step about voters or snapshots.
    #[serde(skip)]
    Voters(VoterStep),
    /// A step for a library that runs its own timers.
    #[serde(skip)]
    Live(LiveStep),
}

/// A record in a forged response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Forged {
    /// Its value.
    pub value: Value,
    /// Its epoch. `current` is the follower's current epoch.
    pub epoch: Term,
}

keywords! {
    /// A node's role in its quorum.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
    #[serde(rename_all = "kebab-case")]
    pub enum Role {
        /// Leads the quorum.
        Leader = "leader",
        /// Follows a leader.
        Follower = "follower",
        /// Is requesting votes or pre-votes.
        Candidate = "candidate",
        /// Knows no leader or is the epoch's former leader, and is not campaigning.
        Unattached = "unattached",
        /// Does not vote.
        Observer = "observer",
    }
}

/// An expected observation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "see", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Expectation {
    /// A node's role.
    Role {
        /// The node.
        node: Member,
        /// The role.
        role: Role,
        /// Whether the node must not have this role.
        #[serde(default)]
        not: bool,
    },
    /// The leader that a node recognizes in its epoch.
    Follows {
        /// The node.
        node: Member,
        /// The leader.
        leader: Member,
    },
    /// A node's current epoch.
    Epoch {
        /// The node.
        node: Member,
        /// The epoch.
        epoch: u64,
    },
    /// A node's vote in its epoch.
    Voted {
        /// The node.
        node: Member,
        /// The candidate it voted for. If omitted, it has not voted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        candidate: Option<Member>,
    },
    /// The client records in a node's log.
    Log {
        /// The node.
        node: Member,
        /// The expected records.
        #[serde(flatten)]
        content: Content,
    },
    /// The epochs of all records in a node's log, including control records.
    LogEpochs {
        /// The node.
        node: Member,
        /// The epoch of each record, in log order.
        epochs: Vec<u64>,
    },
    /// The client records that a node knows to be committed.
    Committed {
        /// The node.
        node: Member,
        /// The expected records.
        #[serde(flatten)]
        content: Content,
    },
    /// All running nodes have the same log.
    LogsAgree,
    /// No running node is a leader.
    NoLeader,
    /// The state of a topic's partition.
    Topic(OfTopic),
    /// The state of an ensemble.
    Ensemble(OfEnsemble),
    /// A message between cluster nodes or ensemble servers is being held back.
    Held(MessageSelector),
    /// No message of a kind is held back, now or for the given time. After a `hold`, this means that none was
    /// sent.
    NotHeld {
        /// The message.
        #[serde(flatten)]
        post: MessageSelector,
        /// How long to watch.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        for_seconds: Option<u32>,
    },
    /// The active controller, according to every running node that can reach a majority.
    Controller {
        /// The expected node. If omitted, any node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeRef>,
        /// Whether the controller must not be this node.
        #[serde(default)]
        not: bool,
    },
}

/// A condition on a list of records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    /// Exactly these, in this order.
    Is(Vec<Value>),
    /// All of these.
    Has(Vec<Value>),
    /// None of these.
    Lacks(Vec<Value>),
}

impl Content {
    /// Whether `values` meet the condition.
    pub fn holds(&self, values: &[Value]) -> bool {
        match self {
            Self::Is(all) => values == all,
            Self::Has(some) => some.iter().all(|value| values.contains(value)),
            Self::Lacks(some) => !some.iter().any(|value| values.contains(value)),
        }
    }
}
