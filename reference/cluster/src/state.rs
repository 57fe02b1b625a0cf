//! The cluster's state as seen from outside, which the view and `status` show.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::layout::Layout;
use crate::links::{Link, Traffic};

/// The number of events kept.
const EVENTS_MAX: usize = 200;

/// What is known of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterState {
    /// `cluster.id`.
    pub cluster_id: String,
    /// The nodes, in id order.
    pub nodes: Vec<NodeState>,
    /// The links that are cut, as (sender, receiver).
    pub cuts: BTreeSet<Link>,
    /// The metadata quorum, as its leader reports it.
    pub quorum: Option<QuorumState>,
    /// In ZooKeeper mode: the ensemble's leader and the controller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zookeeper: Option<ZooKeeperState>,
    /// The partitions, by topic and index.
    pub partitions: Vec<PartitionState>,
    /// Whether there are more partitions than those listed.
    pub more_partitions: bool,
    /// Bytes sent between nodes since the cluster started; zero if they connect directly.
    #[serde(default)]
    pub traffic: Traffic,
    /// Recent events, oldest first.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub events: VecDeque<Event>,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// `node.id`.
    pub id: i32,
    /// `process.roles`.
    pub roles: String,
    /// Its client address; `None` if it is not a broker.
    pub address: Option<SocketAddr>,
    /// The state of its process.
    pub process: ProcessState,
    /// Its process id, if it has a process.
    pub pid: Option<u32>,
    /// Its view of the quorum; `None` if it does not respond.
    pub quorum: Option<QuorumView>,
    /// The state of its coordination server; `None` if it has none, or that does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coordination: Option<ServerState>,
}

/// The state of a node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProcessState {
    /// It is running, but not yet serving.
    Starting,
    /// It is serving.
    Running,
    /// It is stopped with SIGSTOP.
    Paused,
    /// It is shutting down.
    Stopping,
    /// It shut down cleanly.
    Stopped,
    /// It was killed.
    Killed,
    /// It exited unexpectedly.
    Failed,
}

impl ProcessState {
    /// Whether there is a process.
    pub fn is_alive(self) -> bool {
        matches!(self, Self::Starting | Self::Running | Self::Paused | Self::Stopping)
    }
}

impl fmt::Display for ProcessState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
            Self::Killed => "killed",
            Self::Failed => "failed",
        })
    }
}

/// A node's view of who leads the quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumView {
    /// The leader, if it knows of one.
    pub leader: Option<i32>,
    /// Its epoch.
    pub epoch: i32,
}

/// The metadata quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumState {
    /// The source of this state: the leader with the highest epoch.
    pub leader: i32,
    /// Its epoch.
    pub epoch: i32,
    /// The high watermark of the metadata log.
    pub high_watermark: i64,
    /// The voters' log end offsets, as known to the leader.
    pub ends: BTreeMap<i32, i64>,
}

/// A coordination server's state, as it reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerState {
    /// Its role in the ensemble.
    pub mode: ServerMode,
    /// Its last transaction: an epoch and a counter.
    pub zxid: u64,
}

/// A coordination server's role in its ensemble.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerMode {
    /// It is the leader.
    Leader,
    /// It is a follower.
    Follower,
    /// It is the only server.
    Standalone,
    /// It is looking for a leader, and serves no clients.
    Looking,
}

impl ServerState {
    /// The epoch of the last transaction.
    pub fn epoch(&self) -> u64 {
        self.zxid >> 32
    }

    /// Whether it is the leader or standalone.
    pub fn leads(&self) -> bool {
        matches!(self.mode, ServerMode::Leader | ServerMode::Standalone)
    }
}

impl fmt::Display for ServerMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Standalone => "standalone",
            Self::Looking => "looking",
        })
    }
}

/// The ensemble and the controller of a cluster in ZooKeeper mode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZooKeeperState {
    /// The broker that is the controller, or `None` if no broker knows of one.
    pub controller: Option<i32>,
    /// The leader of the built-in ensemble; `None` if no server reports that it leads, or the ensemble is
    /// external.
    pub leader: Option<i32>,
    /// That leader's epoch.
    pub epoch: Option<u64>,
}

impl fmt::Display for ZooKeeperState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.controller {
            Some(controller) => write!(f, "controller {controller}")?,
            None => write!(f, "no controller")?,
        }
        match (self.leader, self.epoch) {
            (Some(leader), Some(epoch)) => write!(f, ", ensemble led by {leader} in epoch {epoch}"),
            _ => Ok(()),
        }
    }
}

/// A partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// The leader, if any.
    pub leader: Option<i32>,
    /// Its epoch.
    pub leader_epoch: i32,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// The eligible leader replicas.
    pub elr: Vec<i32>,
    /// All replicas, in assignment order.
    pub replicas: Vec<ReplicaState>,
}

/// A replica's state, as it reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaState {
    /// Its node.
    pub node: i32,
    /// Its log end offset; `None` if it does not respond.
    pub log_end: Option<i64>,
    /// Its high watermark; `None` if it does not respond.
    pub high_watermark: Option<i64>,
}

/// An event in the cluster's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Milliseconds since the start.
    pub at_ms: u64,
    /// Its description.
    pub what: String,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>5}.{:03} {}", self.at_ms / 1000, self.at_ms % 1000, self.what)
    }
}

/// The result of polling all nodes once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observation {
    /// Each node's view of the quorum.
    pub beliefs: BTreeMap<i32, QuorumView>,
    /// The quorum, as reported by the leader with the highest epoch.
    pub quorum: Option<QuorumState>,
    /// Coordination servers, by node.
    pub servers: BTreeMap<i32, ServerState>,
    /// The controller that ZooKeeper elected, as the brokers report it.
    pub controller: Option<i32>,
    /// The partitions; `None` if no node reported them.
    pub partitions: Option<Vec<PartitionState>>,
    /// Whether there are more partitions.
    pub more_partitions: bool,
}

impl ClusterState {
    pub(crate) fn new(layout: &Layout) -> Self {
        let node = |plan: &crate::layout::NodePlan| NodeState {
            id: plan.id,
            roles: plan.roles().to_owned(),
            address: plan.address(),
            process: ProcessState::Stopped,
            pid: None,
            quorum: None,
            coordination: None,
        };
        Self {
            cluster_id: layout.cluster_id.clone(),
            nodes: layout.nodes.iter().map(node).collect(),
            zookeeper: layout.is_on_zookeeper().then(ZooKeeperState::default),
            ..Self::default()
        }
    }

    /// The node with this id.
    pub fn node(&self, id: i32) -> Option<&NodeState> {
        self.nodes.iter().find(|node| node.id == id)
    }

    pub(crate) fn node_mut(&mut self, id: i32) -> Option<&mut NodeState> {
        self.nodes.iter_mut().find(|node| node.id == id)
    }

    pub(crate) fn tell(&mut self, event: Event) {
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        self.events.push_back(event);
    }

    /// Applies an observation, and records an event for each change.
    pub fn observe(&mut self, seen: Observation) -> Vec<String> {
        let mut text = Vec::new();
        for node in &mut self.nodes {
            node.quorum = seen.beliefs.get(&node.id).copied();
            node.coordination = seen.servers.get(&node.id).copied();
        }
        if let Some(before) = self.zookeeper {
            // A deposed leader that does not know it yet has an older epoch.
            let leads = seen.servers.iter().filter(|(_, server)| server.leads());
            let leader = leads.max_by_key(|(_, server)| server.epoch());
            let now = ZooKeeperState {
                controller: seen.controller,
                leader: leader.map(|(id, _)| *id),
                epoch: leader.map(|(_, server)| server.epoch()),
            };
            if now != before {
                text.push(format!("zookeeper: {now}"));
            }
            self.zookeeper = Some(now);
        }
        if let Some(quorum) = seen.quorum {
            let before = self.quorum.as_ref().map(|before| (before.leader, before.epoch));
            if before != Some((quorum.leader, quorum.epoch)) {
                text.push(format!("quorum: node {} leads in epoch {}", quorum.leader, quorum.epoch));
            }
            self.quorum = Some(quorum);
        } else if self.quorum.take().is_some() {
            text.push("quorum: no node reports that it leads".to_owned());
        }
        if let Some(partitions) = seen.partitions {
            for partition in &partitions {
                let name = (partition.topic.as_str(), partition.partition);
                let before =
                    self.partitions.iter().find(|before| (before.topic.as_str(), before.partition) == name);
                text.extend(changes(before, partition));
            }
            self.partitions = partitions;
            self.more_partitions = seen.more_partitions;
        } else {
            // No node reported, so all replica offsets are unknown.
            for replica in self.partitions.iter_mut().flat_map(|partition| &mut partition.replicas) {
                (replica.log_end, replica.high_watermark) = (None, None);
            }
        }
        text
    }
}

/// Describes the changes to a partition.
fn changes(before: Option<&PartitionState>, now: &PartitionState) -> Vec<String> {
    let name = format!("{}-{}", now.topic, now.partition);
    let epoch = now.leader_epoch;
    let leads = || match now.leader {
        Some(leader) => format!("{name}: node {leader} leads in epoch {epoch}"),
        None => format!("{name}: no leader in epoch {epoch}"),
    };
    let Some(before) = before else { return vec![leads()] };
    let mut text = Vec::new();
    if (before.leader, before.leader_epoch) != (now.leader, now.leader_epoch) {
        text.push(leads());
    }
    let set = |nodes: &[i32]| nodes.iter().copied().collect::<BTreeSet<i32>>();
    let (was, is) = (set(&before.isr), set(&now.isr));
    if was != is {
        let verb = match (is.is_subset(&was), was.is_subset(&is)) {
            (true, _) => "shrank",
            (_, true) => "grew",
            _ => "changed",
        };
        text.push(format!("{name}: ISR {verb} to {}", listed(&now.isr)));
    }
    text
}

/// Formats a list like `[1,2,3]`.
pub(crate) fn listed(nodes: &[i32]) -> String {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    format!("[{}]", nodes.join(","))
}

// The former name.
#[doc(hidden)]
pub use QuorumView as QuorumBelief;

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(leader: Option<i32>, leader_epoch: i32, isr: &[i32]) -> PartitionState {
        PartitionState {
            topic: "orders".to_owned(),
            partition: 0,
            leader,
            leader_epoch,
            isr: isr.to_vec(),
            elr: Vec::new(),
            replicas: vec![ReplicaState { node: 1, log_end: Some(5), high_watermark: Some(5) }],
        }
    }

    fn seen(partition: PartitionState) -> Observation {
        Observation { partitions: Some(vec![partition]), ..Observation::default() }
    }

    #[test]
    fn leader_that_moves_and_isr_that_changes_are_reported_once() {
        let mut state = ClusterState::default();
        assert_eq!(
            state.observe(seen(partition(Some(1), 0, &[1, 2, 3]))),
            ["orders-0: node 1 leads in epoch 0"]
        );
        assert!(state.observe(seen(partition(Some(1), 0, &[3, 2, 1]))).is_empty());
        assert_eq!(state.observe(seen(partition(Some(1), 0, &[1, 2]))), ["orders-0: ISR shrank to [1,2]"]);
        assert_eq!(
            state.observe(seen(partition(Some(2), 1, &[2]))),
            ["orders-0: node 2 leads in epoch 1", "orders-0: ISR shrank to [2]"]
        );
        assert_eq!(state.observe(seen(partition(Some(2), 1, &[2, 3]))), ["orders-0: ISR grew to [2,3]"]);
        assert_eq!(state.observe(seen(partition(None, 2, &[2, 3]))), ["orders-0: no leader in epoch 2"]);
    }

    #[test]
    fn offsets_that_nobody_says_any_more_are_not_known() {
        let mut state = ClusterState::default();
        state.observe(seen(partition(Some(1), 0, &[1])));
        state.observe(Observation::default());
        let replica = state.partitions[0].replicas[0];
        assert_eq!((replica.log_end, replica.high_watermark), (None, None));
    }

    #[test]
    fn quorum_that_falls_silent_is_reported() {
        let mut state = ClusterState::default();
        let quorum = QuorumState { leader: 2, epoch: 7, high_watermark: 9, ends: BTreeMap::new() };
        let seen = Observation { quorum: Some(quorum), ..Observation::default() };
        assert_eq!(state.observe(seen.clone()), ["quorum: node 2 leads in epoch 7"]);
        assert!(state.observe(seen).is_empty());
        assert_eq!(state.observe(Observation::default()), ["quorum: no node reports that it leads"]);
        assert_eq!(state.quorum, None);
    }

    #[test]
    fn new_controller_and_new_ensemble_leader_are_reported_and_who_is_deposed_is_not_believed() {
        let mut state =
            ClusterState { zookeeper: Some(ZooKeeperState::default()), ..ClusterState::default() };
        let server = |mode, epoch: u64| ServerState { mode, zxid: epoch << 32 };
        let mut seen = Observation {
            controller: Some(2),
            servers: [(1, server(ServerMode::Leader, 3)), (2, server(ServerMode::Follower, 3))].into(),
            ..Observation::default()
        };
        assert_eq!(state.observe(seen.clone()), ["zookeeper: controller 2, ensemble led by 1 in epoch 3"]);
        assert!(state.observe(seen.clone()).is_empty());
        seen.servers.insert(2, server(ServerMode::Leader, 4));
        assert_eq!(state.observe(seen), ["zookeeper: controller 2, ensemble led by 2 in epoch 4"]);
        assert_eq!(state.observe(Observation::default()), ["zookeeper: no controller"]);
    }

    #[test]
    fn events_are_bounded() {
        let mut state = ClusterState::default();
        for at_ms in 0..1_000 {
            state.tell(Event { at_ms, what: String::new() });
        }
        assert_eq!(
            (state.events.len(), state.events.back().map(|event| event.at_ms)),
            (EVENTS_MAX, Some(999))
        );
    }
}
