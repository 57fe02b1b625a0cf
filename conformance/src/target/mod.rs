//! What the suite asks of a system: small traits, by what a system can do.
//!
//! Whoever wants a system tested implements [`Builder`], which makes a fresh [`System`] for each scenario, and those of the traits below that the
//! system can honour; in another language, the same over standard input and output ([`exec`]). All the rest, from elections to
//! invariants, the suite makes out of these.
//!
//! | trait | acts |
//! |---|---|
//! | [`Lifecycle`] | a process ends, a machine fails, a node comes back, a disk is lost |
//! | [`Timers`] | an election timer runs out; a node does what it does from time to time |
//! | [`Messages`] | what is under way; one arrives, is lost, arrives twice |
//! | [`Quorum`] | a record is given to a node, a leader gives up; what a node is, and what is in its log |
//! | [`Live`](live::Live) | a library that runs its own timers: proposals, and what each node has applied |
//! | [`Voters`](voters::Voters) | a voter is added or removed; the voter sets of a node |
//! | [`Events`] | what nodes write down of their own steps |
//! | [`Probes`](probe::Probes) | a crafted request goes to a node, and is answered |
//! | [`Servers`](ensemble::Servers), [`Sessions`](ensemble::Sessions), [`Candidates`](ensemble::Candidates), [`Lines`](ensemble::Lines) | of a coordination service |
//! | [`Partitions`](cluster::Partitions), [`Clients`](cluster::Clients), [`Clock`](cluster::Clock), [`Links`](cluster::Links), [`Pauses`](cluster::Pauses), [`Letters`](cluster::Letters) | of a cluster of brokers |
//!
//! # Errors
//! An error is **definite** only where it is known that nothing happened: [`Fault::Refused`]; else it is indefinite, [`Fault::InDoubt`]. [`Fault::Unsupported`] says that the system has no such
//! thing, and is always legal: the scenario is skipped, with the reason. A system that watches itself may find that an
//! invariant does not hold: [`Fault::Violated`] fails the scenario, and so does an adapter that breaks its protocol, [`Fault::Misbehaved`]. All
//! else ([`Fault::Broken`]) is a failure of the target, not a verdict about it.

mod capability;
pub mod cluster;
pub mod design;
pub mod ensemble;
pub mod exec;
mod extension;
pub mod live;
pub mod model;
pub mod probe;
pub mod reference;
pub mod textbook;
pub mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use capability::Capability;
pub use extension::Extension;

use crate::admission::Event;
use crate::scenario::{Kind, Member, Role, Value};

/// Why something was not done.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", content = "message", rename_all = "kebab-case")]
pub enum Fault {
    /// The system has no such thing: what it is that it has not.
    Unsupported(String),
    /// The system refused, and nothing happened: in its words.
    Refused(String),
    /// It may have been done, or may be done still.
    InDoubt(String),
    /// The target failed, or what it did makes no sense.
    Broken(String),
    /// The system watches invariants of its own, and one does not hold: which, what was found, what was expected.
    Violated(String),
    /// The target is an adapter that does not keep to its protocol, which fails the scenario ([`exec`]).
    Misbehaved {
        /// What was sent and what came.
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

/// What a scenario begins with: a quorum, a cluster of brokers, or an ensemble of a coordination service's servers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Setup {
    /// The voters, all of them to be up, on blank disks; none if a cluster is asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorum: Vec<Member>,
    /// The brokers, each a controller as well, all of them to be up, on blank disks; none if a quorum is asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster: Vec<Member>,
    /// The servers of a coordination service, all of them to be up, without nodes that clients have made. The last of them that votes leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ensemble: Vec<Member>,
    /// Those of them that have no vote ([`Capability::Observers`]). In a quorum or cluster whose voters change, the nodes that are not voters at first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observers: Vec<Member>,
    /// The only ones of them that are controllers; none if all are ([`Capability::BrokersAlone`]).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub controllers: Vec<Member>,
    /// Configuration of all nodes, in Kafka's or ZooKeeper's names: `unclean.leader.election.enable` and the like.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, String>,
    /// Whether candidates ask for the promise of votes first.
    #[serde(default)]
    pub pre_vote: bool,
    /// For all chance in the system.
    pub seed: u64,
}

impl Setup {
    /// For builders whose systems cannot be configured.
    ///
    /// # Errors
    /// [`Fault::Unsupported`] if they are to be.
    pub fn without_config(&self) -> Result<(), Fault> {
        match self.config.first_key_value() {
            None => Ok(()),
            Some((key, value)) => {
                Err(Fault::Unsupported(format!("it has no settings, but {key}={value} is needed")))
            }
        }
    }
}

/// Makes systems: the entry of whoever wants one tested.
pub trait Builder {
    /// What it is called in reports.
    fn name(&self) -> String;

    /// What its systems can do.
    fn capabilities(&self) -> BTreeSet<Capability>;

    /// A fresh system.
    ///
    /// # Errors
    /// If there is none to be had, or none of this setup: [`Fault::Unsupported`] of who builds quorums alone, or clusters alone.
    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault>;

    /// A fresh system for a scenario with `needs: live`. Only a target that has both [`Extension::Live`] and [`Capability::Quorum`] has to tell
    /// this from [`build`](Self::build); its live groups run in simulated time.
    ///
    /// # Errors
    /// As [`build`](Self::build).
    fn build_live(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.build(setup)
    }

    /// A fresh quorum or cluster whose voters can change ([`Extension::VoterChanges`]). All nodes but [`Setup::observers`] are its first voters.
    ///
    /// # Errors
    /// As [`build`](Self::build).
    fn build_dynamic(&mut self, _setup: &Setup) -> Result<Box<dyn System>, Fault> {
        Err(Fault::Unsupported("voters that change".to_owned()))
    }

    /// What its systems can do beyond [`capabilities`](Self::capabilities).
    fn extensions(&self) -> BTreeSet<Extension> {
        BTreeSet::new()
    }

    /// How its quorums differ from textbook Raft. Leave this alone: a [`Target`](crate::suite::Target) finds it out.
    fn design(&self) -> design::Design {
        design::Design::default()
    }

    /// Why further cases would only repeat the last failure, if that is so. A run skips them then.
    fn unusable(&self) -> Option<String> {
        None
    }

    /// Gives a new core (`quorum`, `voters`, `partition`, `controller` or `zab`) the random inputs that the seed determines, and judges each step.
    ///
    /// # Errors
    /// [`Fault::Violated`] in the form `CLAUSE: FOUND`, with the last inputs on further lines. [`Fault::Unsupported`] by default.
    fn fuzz(&mut self, _core: &str, _seed: u64) -> Result<(), Fault> {
        Err(Fault::Unsupported("cores that can be fuzzed".to_owned()))
    }
}

/// A system under test, by what it can do. Each default says that it cannot.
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

    /// See [`cluster::Letters`].
    fn letters(&mut self) -> Option<&mut dyn cluster::Letters> {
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

/// Nodes end and begin.
pub trait Lifecycle {
    /// The process ends at once; what it has written stays.
    ///
    /// # Errors
    /// As all here: see [`Fault`].
    fn kill(&mut self, node: Member) -> Result<(), Fault>;

    /// It ends in good order: leaderships are moved away first, as far as the system does that.
    ///
    /// # Errors
    /// See [`Fault`].
    fn stop(&mut self, node: Member) -> Result<(), Fault> {
        Err(Fault::Unsupported(format!("a graceful stop of {node}")))
    }

    /// The machine fails: what was not flushed is lost.
    ///
    /// # Errors
    /// See [`Fault`].
    fn crash(&mut self, node: Member) -> Result<(), Fault>;

    /// A node that is down comes up, over what is on its disk.
    ///
    /// # Errors
    /// See [`Fault`].
    fn start(&mut self, node: Member) -> Result<(), Fault>;

    /// A node loses its disk, and is up on a blank one afterwards.
    ///
    /// # Errors
    /// See [`Fault`].
    fn wipe(&mut self, node: Member) -> Result<(), Fault>;
}

/// Time, as far as it decides something.
pub trait Timers {
    /// The election timer of a node runs out: it campaigns, or begins to; of a leader: it looks whether a majority still hears it.
    ///
    /// # Errors
    /// See [`Fault`].
    fn expire(&mut self, node: Member) -> Result<(), Fault>;

    /// The node does what it does from time to time, short of an election: a follower that pulls fetches, a leader that pushes sends a
    /// heartbeat, whoever was not answered asks again.
    ///
    /// # Errors
    /// See [`Fault`].
    fn beat(&mut self, node: Member) -> Result<(), Fault>;
}

/// A message under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Envelope {
    /// Names it: never used again for another.
    pub id: u64,
    /// What it is.
    pub kind: Kind,
    /// Who sent it.
    pub from: Member,
    /// To whom.
    pub to: Member,
    /// What it says, for people.
    #[serde(default)]
    pub text: String,
}

/// The network.
pub trait Messages {
    /// What is under way, oldest first.
    ///
    /// # Errors
    /// See [`Fault`].
    fn pending(&mut self) -> Result<Vec<Envelope>, Fault>;

    /// A message arrives.
    ///
    /// # Errors
    /// See [`Fault`].
    fn deliver(&mut self, id: u64) -> Result<(), Fault>;

    /// A message is lost.
    ///
    /// # Errors
    /// See [`Fault`].
    fn lose(&mut self, id: u64) -> Result<(), Fault>;

    /// A message arrives, and a copy of it stays under way.
    ///
    /// # Errors
    /// See [`Fault`].
    fn duplicate(&mut self, id: u64) -> Result<(), Fault>;
}

/// A replicated log with a leader.
pub trait Quorum {
    /// Gives a client's record to a node, and does not wait until it is committed. [`Fault::Refused`] if it does not lead.
    ///
    /// # Errors
    /// See [`Fault`].
    fn append(&mut self, node: Member, value: &Value) -> Result<(), Fault>;

    /// A leader gives up in good order.
    ///
    /// # Errors
    /// See [`Fault`].
    fn resign(&mut self, node: Member) -> Result<(), Fault>;

    /// What a node is, and what is in its log; nothing of one that is down.
    ///
    /// # Errors
    /// See [`Fault`].
    fn view(&mut self, node: Member) -> Result<Option<NodeView>, Fault>;

    /// The node takes a snapshot of what it has applied, and discards its log before that ([`Extension::Snapshots`]).
    ///
    /// # Errors
    /// See [`Fault`].
    fn snapshot(&mut self, _node: Member) -> Result<(), Fault> {
        Err(Fault::Unsupported("snapshots on request".to_owned()))
    }

    /// How far a node has got with its records, where that is told; nothing of one that is down.
    ///
    /// # Errors
    /// See [`Fault`].
    fn progress(&mut self, _node: Member) -> Result<Option<Progress>, Fault> {
        Ok(None)
    }
}

/// What nodes of a quorum write down of their own steps, for [`admission`](crate::admission). Of a system that has no such thing the suite notes what it sees after each act.
pub trait Events {
    /// The steps of all nodes since this was last asked, in an order that is possible. A node writes down a step once what it tells is persistent.
    ///
    /// # Errors
    /// See [`Fault`].
    fn events(&mut self) -> Result<Vec<Event>, Fault>;
}

/// How far a node has got with its records: offsets, below which it is so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// In its latest snapshot; 0 if it has none.
    pub snapshot: u64,
    /// In its state machine.
    pub applied: u64,
    /// Committed as far as it knows, be it by its snapshot alone.
    pub committed: u64,
}

/// What can be seen of a node that is up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct NodeView {
    /// What it is.
    pub role: Role,
    /// The epoch (term) that it is in.
    pub epoch: u64,
    /// Whom it takes for the leader of its epoch.
    #[serde(default)]
    pub leader: Option<Member>,
    /// For whom it voted in its epoch, where that is told ([`Capability::Votes`]).
    #[serde(default)]
    pub voted: Option<Member>,
    /// The offset of the first entry of `log`.
    #[serde(default)]
    pub log_start: u64,
    /// Its log.
    pub log: Vec<Entry>,
    /// Entries below this offset are committed as far as it knows: the high watermark.
    pub committed: u64,
}

/// A record in a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Entry {
    /// The epoch of the leader that appended it.
    pub epoch: u64,
    /// The client's value; none of a record of the protocol's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
}

impl NodeView {
    /// The clients' values in its log.
    pub fn values(&self) -> Vec<Value> {
        self.log.iter().filter_map(|entry| entry.value.clone()).collect()
    }

    /// Those of them that are committed as far as it knows.
    pub fn committed_values(&self) -> Vec<Value> {
        let known = usize::try_from(self.committed.saturating_sub(self.log_start)).unwrap_or(usize::MAX);
        self.log.iter().take(known).filter_map(|entry| entry.value.clone()).collect()
    }

    /// The offset behind its last entry.
    pub fn log_end(&self) -> u64 {
        self.log_start + self.log.len() as u64
    }
}
