//! The interface to a system under test: small traits, grouped by capability.
//!
//! To test a system, implement [`Builder`], which creates a fresh [`System`] for each scenario, and whichever
//! of the traits below the system supports. Other languages do the same over standard input and output
//! ([`adapter`](crate::adapter)). The suite builds everything else from these, from elections to invariants.
//!
//! | trait | acts |
//! |---|---|
//! | [`Lifecycle`] | kill a process, crash a machine, restart a node, wipe a disk |
//! | [`Timers`] | fire an election timeout, run a node's periodic work |
//! | [`Messages`] | list the messages in flight, and deliver, drop or duplicate one |
//! | [`Quorum`] | append a record, make a leader resign, read a node's state and log |
//! | [`Live`](live::Live) | a library that runs its own timers: proposals, and what each node has applied |
//! | [`Voters`](voters::Voters) | add or remove a voter, read a node's voter sets |
//! | [`Events`] | the steps that nodes record themselves |
//! | [`Probes`](probe::Probes) | send a crafted request to a node and get its response |
//! | [`Servers`](ensemble::Servers), [`Sessions`](ensemble::Sessions), [`Candidates`](ensemble::Candidates), [`Lines`](ensemble::Lines) | for a coordination service |
//! | [`Partitions`](cluster::Partitions), [`Clients`](cluster::Clients), [`Clock`](cluster::Clock), [`Links`](cluster::Links), [`Pauses`](cluster::Pauses), [`HeldMessages`](cluster::HeldMessages) | for a cluster of brokers |
//!
//! # Errors
//! An error is **definite** ([`Fault::Refused`]) only if it is known that nothing happened. Otherwise it is
//! indefinite ([`Fault::InDoubt`]). [`Fault::Unsupported`] means that the system lacks the feature. It is
//! always legal, and skips the scenario with the reason. The scenario fails on [`Fault::Violated`], from a
//! system that checks its own invariants, and on [`Fault::Misbehaved`], from an adapter that breaks the
//! protocol. Anything else ([`Fault::Broken`]) is a failure of the target, not a verdict on it.

pub mod cluster;
#[doc(hidden)]
pub mod controllers;
pub mod design;
pub mod ensemble;
pub mod events;
pub mod live;
pub mod probe;
pub mod voters;
pub mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::scenario::Capability;

use crate::scenario::{Kind, Member, Role, ScenarioKind, Value};
use events::Event;

/// Why an act failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", content = "message", rename_all = "kebab-case")]
pub enum Fault {
    /// The system lacks a feature. Holds what is missing.
    Unsupported(String),
    /// The system refused, and nothing happened. Holds the system's message.
    Refused(String),
    /// The act may have taken effect, or may still do so.
    InDoubt(String),
    /// The target failed or did something nonsensical.
    Broken(String),
    /// An invariant that the system checks itself does not hold. Holds the invariant, what was found and what
    /// was expected.
    Violated(String),
    /// The target is an adapter that broke the protocol, which fails the scenario ([`adapter`](crate::adapter)).
    Misbehaved {
        /// What was sent and what came back.
        found: String,
        /// What was expected.
        expected: String,
    },
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unsupported(what) => write!(f, "unsupported: {what}"),
            Self::Refused(why) => write!(f, "refused: {why}"),
            Self::InDoubt(why) => write!(f, "in doubt: {why}"),
            Self::Broken(why) => write!(f, "the target is broken: {why}"),
            Self::Violated(what) => write!(f, "violated: {what}"),
            Self::Misbehaved { found, expected } => write!(f, "found {found}, expected {expected}"),
        }
    }
}

impl std::error::Error for Fault {}

/// The initial system of a scenario: a quorum, a cluster of brokers, or an ensemble of coordination servers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Setup {
    /// The voters, all initially running on empty disks. Empty for a cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorum: Vec<Member>,
    /// The brokers, each also a controller, all initially running on empty disks. Empty for a quorum.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster: Vec<Member>,
    /// The servers of a coordination service, all initially running with no client-created znodes. The last
    /// voter leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ensemble: Vec<Member>,
    /// The servers that do not vote ([`Capability::Observers`]). In a quorum or cluster whose voters change,
    /// the nodes that are not initially voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observers: Vec<Member>,
    /// The brokers that are also controllers, or empty if all are ([`Capability::BrokersAlone`]).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub controllers: Vec<Member>,
    /// Settings for all nodes, under Kafka's or ZooKeeper's names, such as `unclean.leader.election.enable`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, String>,
    /// Whether candidates use pre-vote.
    #[serde(default)]
    pub pre_vote: bool,
    /// Seeds all randomness in the system.
    pub seed: u64,
}

impl Setup {
    /// Checks that there are no settings, for builders whose systems cannot be configured.
    ///
    /// # Errors
    /// [`Fault::Unsupported`] if there are any.
    pub fn without_config(&self) -> Result<(), Fault> {
        match self.config.first_key_value() {
            None => Ok(()),
            Some((key, value)) => {
                Err(Fault::Unsupported(format!("it has no settings, but {key}={value} is needed")))
            }
        }
    }
}

/// Builds systems. This is the entry point for a system under test.
pub trait Builder {
    /// Its name in reports.
    fn name(&self) -> String;

    /// What its systems can do.
    fn capabilities(&self) -> BTreeSet<Capability>;

    /// Those of its capabilities that cost a system of its own, such as new processes behind proxies. A system has them
    /// only on [`request`](Self::request), and the random search does without them.
    fn capabilities_on_request(&self) -> BTreeSet<Capability> {
        BTreeSet::new()
    }

    /// Tells it what the scenario needs for which the next system is built.
    fn request(&mut self, _needs: &BTreeSet<Capability>) {}

    /// Builds a fresh system.
    ///
    /// # Errors
    /// If no system can be built. [`Fault::Unsupported`] if the setup is of the wrong kind, such as a cluster
    /// for a quorum-only builder.
    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault>;

    /// Builds a fresh system for a scenario with `needs: live`. Only a target with both [`Capability::Live`]
    /// and [`Capability::Quorum`] has to distinguish this from [`build`](Self::build). Its live groups run in
    /// simulated time.
    ///
    /// # Errors
    /// As [`build`](Self::build).
    fn build_live(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.build(setup)
    }

    /// Builds a fresh quorum or cluster whose voters can change ([`Capability::VoterChanges`]). All nodes
    /// except [`Setup::observers`] are initially voters.
    ///
    /// # Errors
    /// As [`build`](Self::build).
    fn build_dynamic(&mut self, _setup: &Setup) -> Result<Box<dyn System>, Fault> {
        Err(Fault::Unsupported("voters that change".to_owned()))
    }

    /// How its quorums differ from textbook Raft. Do not override this: a [`Target`](crate::suite::Target)
    /// detects it.
    fn design(&self) -> design::Design {
        design::Design::default()
    }

    /// How many of its systems can run at once on this machine, each with its own builder. `asked` is the user's
    /// wish. Called at most once, and only for a [`Target::of_processes`](crate::suite::Target::of_processes).
    ///
    /// # Errors
    /// Why its systems would disturb each other. They then run one at a time.
    fn at_once(&mut self, _asked: Option<usize>) -> Result<usize, String> {
        Ok(1)
    }

    /// Ends the processes that it has kept for its next system.
    #[doc(hidden)]
    fn stop_kept_processes(&mut self) {}

    /// Returns a reason if further cases would only repeat the last failure. A run then skips them.
    fn unusable(&self) -> Option<String> {
        None
    }

    /// Feeds a new core (`quorum`, `voters`, `partition`, `controller` or `zab`) random inputs derived from
    /// the seed, and checks each step.
    ///
    /// # Errors
    /// [`Fault::Violated`] in the form `CLAUSE: FOUND`, with the last inputs on further lines.
    /// [`Fault::Unsupported`] by default.
    fn fuzz(&mut self, _core: &str, _seed: u64) -> Result<(), Fault> {
        Err(Fault::Unsupported("cores that can be fuzzed".to_owned()))
    }

    /// Says before a run whether its workload can have dedicated controllers.
    ///
    /// # Errors
    /// What the user has to change.
    #[doc(hidden)]
    fn check_dedicated_controllers(&self, _nodes: Option<u8>) -> Result<(), String> {
        Err("the suite does not start Kafka nodes for this target; remove the flag".to_owned())
    }

    /// Runs concurrent clients on this kind of system while faults are injected, and checks their history.
    ///
    /// # Errors
    /// If no system can be built. [`Fault::Unsupported`] by default.
    fn workload(
        &mut self,
        _about: ScenarioKind,
        _request: &workload::WorkloadRequest<'_>,
    ) -> Result<workload::WorkloadReport, Fault> {
        Err(Fault::Unsupported("servers that the suite's clients can connect to".to_owned()))
    }
}

/// A system under test, with one accessor per capability. Each defaults to unsupported.
pub trait System {
    /// Checks what only the system itself can see, without changing its state. Called after the steps of a scenario with `judge: invariants`.
    ///
    /// # Errors
    /// [`Fault::Violated`], best in the form `CLAUSE: found X; expected Y`.
    fn self_check(&mut self) -> Result<(), Fault> {
        Ok(())
    }

    /// See [`Lifecycle`].
    fn lifecycle(&mut self) -> Option<&mut dyn Lifecycle> {
        None
    }

    /// See [`Timers`].
    fn timers(&mut self) -> Option<&mut dyn Timers> {
        None
    }

    /// See [`Messages`].
    fn messages(&mut self) -> Option<&mut dyn Messages> {
        None
    }

    /// See [`Quorum`].
    fn quorum(&mut self) -> Option<&mut dyn Quorum> {
        None
    }

    /// See [`live::Live`].
    fn live(&mut self) -> Option<&mut dyn live::Live> {
        None
    }

    /// See [`voters::Voters`].
    fn voters(&mut self) -> Option<&mut dyn voters::Voters> {
        None
    }

    /// See [`Events`].
    fn events(&mut self) -> Option<&mut dyn Events> {
        None
    }

    /// See [`cluster::Partitions`].
    fn partitions(&mut self) -> Option<&mut dyn cluster::Partitions> {
        None
    }

    /// See [`cluster::Clients`].
    fn clients(&mut self) -> Option<&mut dyn cluster::Clients> {
        None
    }

    /// See [`cluster::Clock`].
    fn clock(&mut self) -> Option<&mut dyn cluster::Clock> {
        None
    }

    /// See [`cluster::Links`].
    fn links(&mut self) -> Option<&mut dyn cluster::Links> {
        None
    }

    /// See [`cluster::Pauses`].
    fn pauses(&mut self) -> Option<&mut dyn cluster::Pauses> {
        None
    }

    /// See [`cluster::HeldMessages`].
    fn letters(&mut self) -> Option<&mut dyn cluster::HeldMessages> {
        None
    }

    /// For real servers behind the suite's proxies.
    #[doc(hidden)]
    fn controllers(&mut self) -> Option<&mut dyn controllers::Controllers> {
        None
    }

    /// See [`ensemble::Servers`].
    fn servers(&mut self) -> Option<&mut dyn ensemble::Servers> {
        None
    }

    /// See [`ensemble::Sessions`].
    fn sessions(&mut self) -> Option<&mut dyn ensemble::Sessions> {
        None
    }

    /// See [`ensemble::Candidates`].
    fn candidates(&mut self) -> Option<&mut dyn ensemble::Candidates> {
        None
    }

    /// See [`ensemble::Lines`].
    fn lines(&mut self) -> Option<&mut dyn ensemble::Lines> {
        None
    }

    /// See [`probe::Probes`].
    fn probes(&mut self) -> Option<&mut dyn probe::Probes> {
        None
    }

    /// See [`probe::Forgeries`].
    fn forgeries(&mut self) -> Option<&mut dyn probe::Forgeries> {
        None
    }
}

/// Writes the accessors of a [`System`] that implements the traits itself. An accessor with `where` returns
/// `None` unless that predicate holds for the system. Exported only for `conformance/servers`.
#[doc(hidden)]
#[macro_export]
macro_rules! accessors {
    ($($name:ident: $interface:path $(where $predicate:expr)?;)*) => {$(
        fn $name(&mut self) -> Option<&mut dyn $interface> {
            $(let is_supported: fn(&Self) -> bool = $predicate;
            if !is_supported(self) {
                return None;
            })?
            Some(self)
        }
    )*};
}

/// Stopping and starting nodes.
pub trait Lifecycle {
    /// Kills the process. Everything it wrote survives.
    fn kill(&mut self, node: Member) -> Result<(), Fault>;

    /// Shuts the node down gracefully, first moving its leaderships away if the system does that.
    fn stop(&mut self, node: Member) -> Result<(), Fault> {
        Err(Fault::Unsupported(format!("a graceful stop of {node}")))
    }

    /// Crashes the machine. Unflushed data is lost.
    fn crash(&mut self, node: Member) -> Result<(), Fault>;

    /// Restarts a down node from its disk.
    fn start(&mut self, node: Member) -> Result<(), Fault>;

    /// Wipes a node's disk. Afterwards the node is running on an empty one.
    fn wipe(&mut self, node: Member) -> Result<(), Fault>;
}

/// The timers that drive the protocol.
pub trait Timers {
    /// Fires a node's election timeout, so that it starts to campaign. A leader instead checks whether it is
    /// still in contact with a majority.
    fn expire(&mut self, node: Member) -> Result<(), Fault>;

    /// Runs a node's periodic work other than elections: a pulling follower fetches, a pushing leader sends a
    /// heartbeat, and unanswered requests are retried.
    fn beat(&mut self, node: Member) -> Result<(), Fault>;
}

/// A message in flight.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Envelope {
    /// A unique id, never reused.
    pub id: u64,
    /// The message kind.
    pub kind: Kind,
    /// The sender.
    pub from: Member,
    /// The receiver.
    pub to: Member,
    /// A human-readable description.
    #[serde(default)]
    pub text: String,
}

/// The network.
pub trait Messages {
    /// Returns the messages in flight, oldest first.
    fn pending(&mut self) -> Result<Vec<Envelope>, Fault>;

    /// Delivers a message.
    fn deliver(&mut self, id: u64) -> Result<(), Fault>;

    /// Drops a message.
    fn lose(&mut self, id: u64) -> Result<(), Fault>;

    /// Delivers a message and leaves a copy in flight.
    fn duplicate(&mut self, id: u64) -> Result<(), Fault>;
}

/// A replicated log with a leader.
pub trait Quorum {
    /// Submits a client record to a node, without waiting for it to commit. Fails with [`Fault::Refused`] if
    /// the node does not lead.
    fn append(&mut self, node: Member, value: &Value) -> Result<(), Fault>;

    /// Makes a leader resign gracefully.
    fn resign(&mut self, node: Member) -> Result<(), Fault>;

    /// Returns a node's state and log, or `None` if it is down.
    fn view(&mut self, node: Member) -> Result<Option<NodeView>, Fault>;

    /// The node takes a snapshot of what it has applied, and discards its log before that ([`Capability::Snapshots`]).
    fn snapshot(&mut self, _node: Member) -> Result<(), Fault> {
        Err(Fault::Unsupported("snapshots on request".to_owned()))
    }

    /// Returns a node's progress through its log, or `None` if it is down or does not report this.
    fn progress(&mut self, _node: Member) -> Result<Option<Progress>, Fault> {
        Ok(None)
    }
}

/// The steps that a quorum's nodes record themselves, for [`admission`](crate::admission). For a system
/// without them, the suite records what it observes after each act.
pub trait Events {
    /// Returns the steps of all nodes since the last call, in an order in which they could have happened. A
    /// node records a step once the state it reports is durable.
    fn events(&mut self) -> Result<Vec<Event>, Fault>;
}

/// A node's progress through its log, as exclusive end offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The end of its latest snapshot, or 0 if it has none.
    pub snapshot: u64,
    /// The end of what its state machine has applied.
    pub applied: u64,
    /// The end of what it knows to be committed, even if only from its snapshot.
    pub committed: u64,
}

/// The observable state of a running node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct NodeView {
    /// Its role.
    pub role: Role,
    /// Its current epoch (term).
    pub epoch: u64,
    /// The leader that it recognizes in its epoch.
    #[serde(default)]
    pub leader: Option<Member>,
    /// Its vote in its epoch, if reported ([`Capability::Votes`]).
    #[serde(default)]
    pub voted: Option<Member>,
    /// The offset of the first entry of `log`.
    #[serde(default)]
    pub log_start: u64,
    /// Its log.
    pub log: Vec<Entry>,
    /// The high watermark: it knows that entries below this offset are committed.
    pub committed: u64,
}

/// A record in a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Entry {
    /// The epoch of the leader that appended it.
    pub epoch: u64,
    /// The client's value. Absent for a control record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
}

impl NodeView {
    /// The client values in its log.
    pub fn values(&self) -> Vec<Value> {
        self.log.iter().filter_map(|entry| entry.value.clone()).collect()
    }

    /// The client values that it knows to be committed.
    pub fn committed_values(&self) -> Vec<Value> {
        let known = usize::try_from(self.committed.saturating_sub(self.log_start)).unwrap_or(usize::MAX);
        self.log.iter().take(known).filter_map(|entry| entry.value.clone()).collect()
    }

    /// The offset after its last entry.
    pub fn log_end(&self) -> u64 {
        self.log_start + self.log.len() as u64
    }
}
