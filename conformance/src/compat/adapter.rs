//! The adapter protocol, and the check of an adapter.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, BufRead, Write};
use std::sync::{Mutex, PoisonError};

use highwater_conformance_suite::adapter::protocol::{self, Response};
use highwater_conformance_suite::adapter::{
    self as current, ClusterAct, EnsembleAct, EnvironmentAct, Finding, Limits, ReportedLeadership, Validity,
};
use highwater_conformance_suite::scenario::{Member, Value};
use highwater_conformance_suite::targets::cluster::{PartitionView, ReplicaView};
use highwater_conformance_suite::targets::ensemble::{CandidateStatus, ServerView, ZabView, Znode};
use highwater_conformance_suite::targets::events::Event;
use highwater_conformance_suite::targets::{Envelope, NodeView, Setup, probe};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::capability::{self, Capability, Extension};
use super::system::{AsCurrent, Builder};

/// One line: a request from the suite or a response from the adapter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Message {
    /// To the adapter, on its standard input.
    Request(Request),
    /// From the adapter, on its standard output.
    Answer(Response),
}

/// A line on the adapter's standard input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Request {
    /// The request id, one higher than the previous request's.
    pub id: u64,
    /// The act to perform.
    #[serde(flatten)]
    pub act: Act,
}

/// The result of an act.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Outcome {
    /// For `hello`.
    Hello(Hello),
    /// For `pending`.
    Pending(Vec<Envelope>),
    /// For `view` on a running node.
    View(NodeView),
    /// For `events`.
    Events(Vec<Event>),
    /// For `partition`.
    Partition(PartitionView),
    /// For `server`.
    Server(ServerView),
    /// For `epochs`.
    Epochs(ZabView),
    /// For `znode`.
    Znode(Znode),
    /// For `standing`.
    Standing(CandidateStatus),
    /// For `beliefs`.
    Beliefs(Vec<ReportedLeadership>),
    /// For `ask`.
    Asked(probe::ProbeResponse),
    /// For `replica`.
    Replica(ReplicaView),
    /// For `consume`.
    Consumed(Vec<(u64, Value)>),
    /// For `produce`.
    Produced(Vec<u64>),
    /// For `controller`.
    Controller(Member),
    /// For `lost-by-right`.
    Why(String),
    /// For `elapsed`, `held`, `landmark` and `change`.
    Number(i64),
    /// For `letter-held`.
    Whether(bool),
    /// `null`, if the requested item does not exist, and for every other act.
    Nothing(()),
}

/// An adapter's description of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Hello {
    /// The protocol version it will speak, chosen from those offered.
    pub version: u32,
    /// The system's name in reports.
    pub name: String,
    /// Its features and design choices.
    pub capabilities: BTreeSet<Capability>,
}

/// An act to perform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Act {
    /// The first request. Returns a `Hello`.
    Hello {
        /// The versions of the protocol that the suite speaks.
        versions: Vec<u32>,
    },
    /// Replaces the current system with a new one: all nodes running, disks empty, and no messages in flight.
    Build(Setup),
    /// Kills a node's process. Everything it wrote survives.
    Kill {
        /// The node.
        node: Member,
    },
    /// Crashes a node's machine. Unflushed data is lost.
    Crash {
        /// The node.
        node: Member,
    },
    /// Restarts a down node from its disk.
    Start {
        /// The node.
        node: Member,
    },
    /// Wipes a node's disk. Afterwards the node is running on an empty one.
    Wipe {
        /// The node.
        node: Member,
    },
    /// Shuts a node down gracefully.
    Stop {
        /// The node.
        node: Member,
    },
    /// Fires a node's election timeout.
    Expire {
        /// The node.
        node: Member,
    },
    /// Runs a node's periodic work other than elections.
    Beat {
        /// The node.
        node: Member,
    },
    /// Returns the messages in flight as a list of `Envelope`s, oldest first.
    Pending,
    /// Delivers a message.
    Deliver {
        /// Its id.
        message: u64,
    },
    /// Drops a message.
    Lose {
        /// Its id.
        message: u64,
    },
    /// Delivers a message and leaves a copy in flight.
    Duplicate {
        /// Its id.
        message: u64,
    },
    /// Submits a client record to a node, without waiting for it to commit.
    Append {
        /// The node.
        node: Member,
        /// The record.
        value: Value,
    },
    /// A leader resigns gracefully.
    Resign {
        /// The node.
        node: Member,
    },
    /// Returns a node's state and log as a `NodeView`, or `null` if it is down.
    View {
        /// The node.
        node: Member,
    },
    /// Answers a follower's fetch in its receiver's name, with records of the given epochs. The fetch is then
    /// no longer in flight.
    Forge {
        /// The fetch's id.
        message: u64,
        /// The records, each with its epoch.
        records: Vec<(Value, u64)>,
    },
    /// Returns the list of `Event`s that the nodes have recorded since the last `events` request.
    Events,
    /// The last request. The adapter responds and exits.
    Bye,
    /// An act on machines or the network between them.
    #[serde(untagged)]
    Ground(EnvironmentAct),
    /// An act on a cluster of brokers.
    #[serde(untagged)]
    Cluster(ClusterAct),
    /// An act on a coordination service.
    #[serde(untagged)]
    Ensemble(EnsembleAct),
}

impl Act {
    /// The act's name in `do`, and the capabilities that each imply support for it. Every adapter supports
    /// `hello`, `build` and `bye`.
    pub fn promise(&self) -> (&'static str, &'static [Capability]) {
        use Capability as C;
        match self {
            Self::Hello { .. } => ("hello", &[]),
            Self::Build(_) => ("build", &[]),
            Self::Kill { .. } => ("kill", &[C::Processes]),
            Self::Crash { .. } => ("crash", &[C::LostTails]),
            Self::Start { .. } => ("start", &[C::Processes]),
            Self::Wipe { .. } => ("wipe", &[C::LostDisks]),
            Self::Stop { .. } => ("stop", &[C::GracefulStop]),
            Self::Expire { .. } => ("expire", &[C::Timers]),
            Self::Beat { .. } => ("beat", &[C::Timers]),
            Self::Pending => ("pending", &[C::Messages]),
            Self::Deliver { .. } => ("deliver", &[C::Messages]),
            Self::Lose { .. } => ("lose", &[C::Messages]),
            Self::Duplicate { .. } => ("duplicate", &[C::Messages]),
            Self::Append { .. } => ("append", &[C::Quorum]),
            Self::Resign { .. } => ("resign", &[C::Resign]),
            Self::View { .. } => ("view", &[C::Quorum]),
            Self::Forge { .. } => ("forge", &[C::Forgeries]),
            Self::Events => ("events", &[C::Events]),
            Self::Bye => ("bye", &[]),
            Self::Ground(act) => promise(act.clone().into()),
            Self::Cluster(act) => promise(act.clone().into()),
            Self::Ensemble(act) => promise(act.clone().into()),
        }
    }
}

/// The promise of one of the suite's acts, in the capabilities of this module.
fn promise(act: protocol::Act) -> (&'static str, &'static [Capability]) {
    static LISTS: Mutex<BTreeMap<&str, &[Capability]>> = Mutex::new(BTreeMap::new());
    let (word, implied_by) = act.promise();
    // The result is static, so each act's list is made once and kept.
    let list = || &*Vec::from_iter(implied_by.iter().copied().filter_map(Capability::of)).leak();
    (word, LISTS.lock().unwrap_or_else(PoisonError::into_inner).entry(word).or_insert_with(list))
}

impl From<EnvironmentAct> for Act {
    fn from(act: EnvironmentAct) -> Self {
        Self::Ground(act)
    }
}

impl From<ClusterAct> for Act {
    fn from(act: ClusterAct) -> Self {
        Self::Cluster(act)
    }
}

impl From<EnsembleAct> for Act {
    fn from(act: EnsembleAct) -> Self {
        Self::Ensemble(act)
    }
}

/// See [`current::serve()`].
pub fn serve(builder: &mut dyn Builder, input: impl BufRead, output: impl Write) -> io::Result<()> {
    current::serve(&mut AsCurrent(builder), input, output)
}

/// The result of checking an adapter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Report {
    /// The system's name, if the adapter got as far as reporting it.
    pub name: Option<String>,
    /// The capabilities it declares.
    pub capabilities: BTreeSet<Capability>,
    /// One finding per act.
    pub findings: Vec<Finding>,
    /// The error that ended the check early.
    pub broke: Option<String>,
}

impl Report {
    /// Whether everything that the adapter declares passed the check.
    pub fn is_fine(&self) -> bool {
        self.broke.is_none() && self.wrong().count() == 0
    }

    /// The extensions it declares in addition to [`capabilities`](Self::capabilities), read from its first response.
    pub fn extensions(&self) -> BTreeSet<Extension> {
        let hello =
            self.findings.first().and_then(|first| first.came.parse::<Json>().ok()).unwrap_or_default();
        let words = hello["ok"]["capabilities"].as_array().into_iter().flatten();
        words.filter_map(|word| Extension::named(word.as_str()?)).collect()
    }

    /// The findings with an invalid response.
    pub fn wrong(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.judgement != Validity::Sense)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, capabilities, findings, broke } = self.clone();
        let capabilities = &capability::current(&capabilities) | &capability::current(&self.extensions());
        current::Report { name, capabilities, findings, broke }.fmt(f)
    }
}

/// See [`current::check()`].
pub fn check(command: &str, limits: Limits) -> Report {
    let current::Report { name, capabilities, findings, broke } = current::check(command, limits);
    Report { name, capabilities: Capability::among(&capabilities), findings, broke }
}
