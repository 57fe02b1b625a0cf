//! Workloads: clients that run concurrently while faults are injected, judged by their history (`specs/workloads.md`).
//!
//! ```text
//! rounds ──► round ──► Workload: clients ──► recorder ──► history ──► checks
//!              └─────► schedule ──► nemesis ──► nodes
//! ```
//! The clients are tasks on a runtime of their own. The nemesis runs on the calling thread, because starting and stopping processes blocks.
//! A simulated cluster runs on the calling thread too, with its clients and proxies.
//!
//! # Invariants
//! - Every request that may have left is in the history, also one that was still waiting when the round ended.
//! - Every wait ends. Time in which the machine was overloaded does not count against a server.

mod cluster;
mod corruption;
mod crash_points;
mod deadline;
mod disk;
mod disk_errors;
mod early_end;
mod files;
mod kafka;
mod left_out;
mod message_rules;
mod nemesis;
mod own_rule;
mod read_errors;
mod recorder;
mod resets;
mod round;
mod rounds;
mod schedule;
mod scripts;
mod sequences;
mod servers;
mod shape;
mod slow_disk;
mod status;
mod throttle;
mod transcript;
mod zookeeper;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use highwater_client::Connector;
use highwater_conformance_history::operation::{Node, Protocol};
use highwater_conformance_suite::play::SLOW;
use highwater_conformance_suite::scenario::ScenarioKind;
use highwater_conformance_suite::targets::workload::{WorkloadReport, WorkloadRequest};
use highwater_conformance_suite::targets::{Capability, Fault};
use highwater_net::simulation;
use highwater_supervisor::FileChange;

use crate::launch::scope::LaterSettings;
use crate::nodes::KEEPS_RUNNING;
use crate::{Launch, Simulated};
use left_out::Reason;
use nemesis::Nemesis;
use recorder::Recorder;
pub(crate) use rounds::SIMULATED_ROUND;
pub(crate) use shape::{Shape, size_with_controllers};
use status::Statuses;

/// The clusters that a workload runs on.
pub(crate) enum Clusters {
    /// A new one for each round.
    Launched(Arc<Launch>),
    /// A simulated one for each round.
    Simulated(Simulated),
    /// Kafka's brokers, by id, which get no faults.
    Brokers(BTreeMap<Node, String>, Connector),
    /// ZooKeeper's servers, which get no faults.
    Servers(Vec<String>),
}

/// Runs the workload for this kind of system, if the clusters are of that kind.
pub(crate) fn run(
    clusters: &Clusters,
    about: ScenarioKind,
    request: &WorkloadRequest<'_>,
) -> Result<WorkloadReport, Fault> {
    let is_ensemble = match clusters {
        Clusters::Launched(launch) | Clusters::Simulated(Simulated { launch, .. }) => launch.is_ensemble(),
        Clusters::Brokers(..) => false,
        Clusters::Servers(_) => true,
    };
    match (about, is_ensemble) {
        (ScenarioKind::Cluster, false) => rounds::run::<kafka::Kafka>(clusters, request),
        (ScenarioKind::Ensemble, true) => rounds::run::<zookeeper::ZooKeeper>(clusters, request),
        (_, true) => Err(Fault::Unsupported("brokers".to_owned())),
        (_, false) => Err(Fault::Unsupported("ZooKeeper servers".to_owned())),
    }
}

/// The sequences of faults that a workload can draw.
pub fn sequence_names() -> Vec<&'static str> {
    let own = kafka::Kafka::OWN_SEQUENCES.iter().chain(zookeeper::ZooKeeper::OWN_SEQUENCES);
    sequences::SEQUENCES.iter().map(|it| it.1).chain(own.map(|it| it.0)).collect()
}

/// A clause, and what it expects.
type Requirement = (&'static str, &'static str);

const RECOVERS: Requirement =
    ("clients/recovery/1", "that the cluster serves again once all faults have ended");
const SERVES: Requirement = ("clients/recovery/7", "that a new cluster without faults serves its clients");
const NEVER_SERVED: &str = "a client was never served, even without faults";
const FAILS_OVER: Requirement = ("clients/recovery/3", "that the other nodes take over");
const DROPS_FOLLOWER: Requirement =
    ("clients/recovery/4", "that leaders stop waiting for a follower that does not replicate");
const DROPS_CLIENTS: Requirement = (
    "clients/recovery/5",
    "that a server without a leader closes its connections, since their sessions expire elsewhere",
);
const RESIGNS: Requirement = ("kraft/check-quorum/1", "that a leader resigns if no majority fetches from it");
const DELETES_OFFSETS: Requirement = (
    "clients/group/6",
    "no offset, or a consumer would skip the first records of a new topic with that name",
);

/// Why a round ends early.
#[derive(Debug, Clone)]
enum Stop {
    /// A clause about progress is broken, which no operation shows.
    Violated(Requirement, String),
    /// There is no verdict.
    Inconclusive(String),
    /// There is none, but there may be one with more of the machine.
    Overloaded(String),
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Broken(why) if why.starts_with(SLOW) => Self::Overloaded(why),
            fault => Self::Inconclusive(fault.to_string()),
        }
    }
}

/// A race in a real server may give a fatal error for a valid request. So one counts only if it comes in this many different seconds.
const FATAL_SECONDS: usize = 5;

/// Whether a sequence of faults was played to its end, or why not.
type Completed = Result<(), Reason>;

/// What the clients of a round share. Clones share it too.
#[derive(Debug, Clone)]
struct Context<T> {
    seed: u64,
    recorder: Recorder<T>,
    connector: Connector,
    statuses: Statuses,
    /// Where clients reach each node, without proxies.
    addresses: Arc<BTreeMap<Node, String>>,
    /// The voters' controller ports, likewise, if the launch file names them.
    controllers: Arc<BTreeMap<Node, String>>,
    /// Each node's id in its protocol. Those of ZooKeeper's servers are known only from a launch file.
    ids: Arc<BTreeMap<Node, i32>>,
    /// How many of the nodes vote. The others, with the highest numbers, are only brokers or observers.
    voters: usize,
    /// The settings that the nodes were given.
    settings: Arc<BTreeMap<String, String>>,
    later_settings: LaterSettings,
    /// Unique to the round. All topics, groups or znodes begin with it.
    prefix: String,
    /// Whether the cluster is someone else's, so that the workload must remove what it made.
    is_shared: bool,
    /// Whether nodes may lose their disks in this round, or data that they have acknowledged without a flush.
    has_wipes: bool,
    /// Whether nodes are killed during the scripts, rather than stopped cleanly or left running.
    has_crashes: bool,
    /// Whether the round ends with changes of the voters.
    has_voter_changes: bool,
    /// Whether the coordinators' topics need all their replicas during the faults.
    has_strict_coordinators: bool,
    /// Whether the servers are known to give rejected writes and pings the zxids that ZooKeeper does. If not, the history
    /// gets none of those. No client relies on them.
    has_exact_zxids: bool,
    /// The real clusters of a run share it.
    crash_points: crash_points::Played,
    /// `None` if each cluster plays all scripts.
    shares: Option<scripts::shares::Shares>,
    /// Whether real clusters run one at a time.
    is_alone: bool,
    /// Clients wait this many times longer between requests, for servers that need much CPU time.
    slowdown: u32,
}

impl<T> Context<T> {
    /// The nodes that serve clients.
    fn nodes(&self) -> Vec<Node> {
        self.addresses.keys().copied().collect()
    }

    /// The same without this one.
    fn nodes_except(&self, node: Node) -> Vec<Node> {
        self.addresses.keys().copied().filter(|other| *other != node).collect()
    }

    /// Also those that are only controllers, which come first.
    fn all_nodes(&self) -> Vec<Node> {
        self.dedicated_controllers().into_iter().chain(self.nodes()).collect()
    }

    fn is_only_controller(&self, node: Node) -> bool {
        self.controllers.contains_key(&node) && !self.addresses.contains_key(&node)
    }

    /// None, or all voters.
    fn dedicated_controllers(&self) -> Vec<Node> {
        self.controllers.keys().copied().filter(|node| self.is_only_controller(*node)).collect()
    }

    fn has_dedicated_controllers(&self) -> bool {
        !self.dedicated_controllers().is_empty()
    }

    /// Whether the scripts' restart stops the nodes in turn, rather than kill them together.
    fn restarts_cleanly(&self) -> bool {
        !self.has_crashes && self.addresses.len() <= 3
    }

    /// Draws the time between two requests, which at full speed is up to this many milliseconds.
    fn pause(&self, rng: &mut Rng, at_most_ms: u64) -> Duration {
        let pause = Duration::from_millis(rng.u64(1..=at_most_ms)) * self.slowdown;
        if simulation::is_active() {
            return pause;
        }
        // A lone cluster's clients are slow already.
        if self.is_alone { pause } else { throttle::for_load(pause) }.max(throttle::shortest_pause())
    }
}

/// The clients of one protocol. They run as tasks until the round's runtime is dropped.
trait Workload: Sized {
    type Op: Protocol;

    /// More clusters than this on each core would be starved.
    const CLUSTERS_PER_CORE: usize;

    /// How many simulated clusters a default run has.
    const SIMULATED_CLUSTERS: u32;

    /// Rules for single messages between nodes. `LEADER_NODE` and `FOLLOWER_NODE` stand for a leader and another node.
    const MESSAGE_FAULTS: &[(&str, message_rules::Cause)];

    /// The messages between nodes at which [`resets`] may close a connection, as rules without their action.
    const RESETS: &[&str];

    /// The key in [`Self::leaders`] of the node that the voters elect.
    const QUORUM_ROLE: &str = schedule::MAIN_ROLE;

    /// The names that [`Self::play_own_sequence`] takes, each with its weight.
    const OWN_SEQUENCES: &[(&str, usize)] = &[];

    /// A rule that slows replication down, so that many writes are uncommitted at any time.
    const SLOW_REPLICATION: &str;

    /// A rule under which `FOLLOWER_NODE` reaches its leaders, and gets no writes from them.
    const STALLED_FOLLOWER: &str;

    /// A rule under which its leaders do not hear what `FOLLOWER_NODE` has, while it stays a member of the cluster.
    const UNHEARD_FOLLOWER: &str;

    /// Whether a node may be killed at any step of catching up. ZooKeeper 3.9.5 may not start again.
    const SURVIVES_KILL_WHILE_JOINING: bool = false;

    /// Settings that are passed on only under their own names, and if the launch file has this capability.
    const SETTINGS_THAT_NEED: &[(&str, Capability)] = &[];

    /// Draws the settings for a cluster of this size. Those that the launch file does not admit are left out.
    fn settings(rng: &mut Rng, nodes: usize, seed: u64) -> Vec<(&'static str, String)>;

    /// Creates the topics or znodes, and starts the clients.
    async fn start(
        context: Context<Self::Op>,
        rng: Rng,
        nemesis: &mut Nemesis<'_, Self::Op>,
    ) -> Result<Self, Stop>;

    /// The node that has each role, such as the leader of a partition, as far as clients know. Faults aim at these.
    fn leaders(&self) -> BTreeMap<String, Node>;

    /// Whether all nodes serve and are in sync, by what they say now.
    async fn health(&self) -> Result<(), String>;

    async fn await_health(&self, nemesis: &mut Nemesis<'_, Self::Op>) -> Result<(), Stop> {
        nemesis.until("the cluster to recover", async || self.health().await).await
    }

    /// Called when the cluster has recovered from a sequence of faults, before any leader moves back. It must leave it healthy.
    async fn use_recovery(&self, _: &mut Nemesis<'_, Self::Op>) -> Result<(), Stop> {
        Ok(())
    }

    /// The clients that must be served while this node is lost, and all others run.
    fn served_without(&self, lost: Node) -> Vec<String>;

    /// A client that this node must stop serving once it is cut off from the others.
    fn dropped_by_isolated(_: Node) -> Option<String> {
        None
    }

    /// Whether this node, which has no quorum, says that it is the active controller.
    async fn is_still_controller(&self, _: Node) -> bool {
        false
    }

    /// For a node that is cut off from its quorum, unless the cut has turned out to leak.
    async fn await_resignation(&self, node: Node, nemesis: &mut Nemesis<'_, Self::Op>) -> Result<(), Stop> {
        let is_cut = nemesis.can(Capability::Links);
        let has_resigned = async || match is_cut && self.is_still_controller(node).await {
            true => Err("it still describes the quorum as its leader".to_owned()),
            false => Ok(()),
        };
        nemesis.require(RESIGNS, &format!("n{node} to resign in a minority"), has_resigned).await
    }

    /// Gives a controller that is cut off a longer log than its successor will have.
    async fn write_metadata(&self, _: Node) {}

    /// Whether the nodes send messages for this cause.
    fn sends(&self, _: message_rules::Cause) -> bool {
        true
    }

    /// Called on a healthy cluster. Waits for overdue work that no client waits for, and that the next fault could set going.
    async fn await_progress(&self, _: &mut Nemesis<'_, Self::Op>) -> Result<(), Stop> {
        Ok(())
    }

    /// About how long the sequences take that only some clusters end with.
    fn time_of_later_faults(&self) -> Duration {
        Duration::ZERO
    }

    /// Plays faults that only this protocol has, before the drawn ones. Leaves none in effect.
    async fn inject_own_faults(&self, _: &mut Nemesis<'_, Self::Op>) -> Result<(), Stop> {
        Ok(())
    }

    /// Whether the cluster has what one of [`Self::OWN_SEQUENCES`] needs.
    fn can_play(_name: &str, _: &Nemesis<'_, Self::Op>) -> Completed {
        Ok(())
    }

    /// Plays a drawn sequence that only this protocol has. It may leave faults in effect.
    async fn play_own_sequence(
        &self,
        _name: &str,
        _: &mut Nemesis<'_, Self::Op>,
        _: &mut Rng,
    ) -> Result<Completed, Stop> {
        Ok(Ok(()))
    }

    /// Called before a sequence of faults. Starts a limited amount of work that they are to interrupt.
    fn begin_faults(&self) {}

    /// For this long, the clients make the nodes create and remove more files than usual.
    fn churn_files(&self, _: Duration) {}

    /// Whether the node with this `{{dir}}` may be killed at this change of that file.
    fn survives_crash(_directory: &Path, _: FileChange, _file: &Path) -> bool {
        true
    }

    /// Whether opening this file may fail. The real server may take that for a missing file.
    fn survives_failed_open(_file: &Path) -> bool {
        true
    }

    /// Called after the last fault. The clients stop causing trouble of their own.
    fn end_faults(&self) {}

    /// Moves leaders without a fault, if the protocol can.
    async fn move_leaders(&self) {}

    /// Called once all faults have ended and each client has succeeded again. Stops the clients, records `recovered`, makes every
    /// node lead in turn, and reads everything from each.
    async fn finish(self, nemesis: &mut Nemesis<'_, Self::Op>) -> Result<(), Stop>;
}
