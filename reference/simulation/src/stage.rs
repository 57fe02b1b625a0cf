//! A simulated cluster that the caller, such as the conformance suite, drives step by step.
//!
//! This is the world of [`run`](crate::run), with the same nodes, network, disks, ledger and invariants, but
//! without random faults or clients. Virtual time passes only while the caller waits. Every invariant is
//! checked after every step of a node. The first violation ends the stage, and every later call returns it.
//!
//! # Not supported
//! Disk faults and clock jumps (seeded worlds have those), and holding individual quorum messages other than
//! fetches.

mod held_messages;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_core::{NodeId, Uuid};
use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_node::Node;
use highwater_node::message::{ClientRequest, ClientResponse, PeerRequest, PeerResponse, TopicPartition};

use crate::Violation;
use crate::rules::{UnknownFlaw, rules};
use crate::run::without_panic;
use crate::scenario::{Fault, SCENARIO_VERSION, Scenario, Script, Shape, Tail, Timing};
use crate::violation::Check;
use crate::world::World;
pub use crate::world::{Delivery, MessageKind, Moment, Monitor, Snapshot};

// The former names.
#[doc(hidden)]
pub use {MessageKind as Letter, StageSetup as Cast};

/// The downtime of a node that must not restart by itself.
const NEVER_US: u64 = 1 << 60;

/// The initial setup of a stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StageSetup {
    /// The nodes. All are brokers.
    pub nodes: Vec<i32>,
    /// The nodes that are also controllers.
    pub controllers: Vec<i32>,
    /// The seed for delays and the nodes' RNGs.
    pub seed: u64,
    /// A flaw to enable.
    pub flaw: Option<String>,
    /// The default `min.insync.replicas` for topics.
    pub min_insync_replicas: usize,
    /// The default `unclean.leader.election.enable` for topics.
    pub unclean: bool,
}

/// Why a stage could not be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoStage {
    /// The flaw cannot be enabled.
    Flaw(UnknownFlaw),
    /// An invariant was violated while the cluster formed.
    Violated(Violation),
}

/// The result of a request.
#[derive(Debug, Clone)]
pub enum Reply {
    /// The node responded.
    Answer(Box<ClientResponse>),
    /// The node is not running.
    NobodyListens,
    /// The request timed out, or the node exited.
    Silence,
}

/// A simulated cluster under the caller's control.
pub struct Stage {
    world: World,
    violation: Option<Violation>,
}

impl Stage {
    /// Creates a cluster with all nodes up and registered.
    ///
    /// # Errors
    /// See [`NoStage`].
    pub fn new(setup: &StageSetup) -> Result<Self, NoStage> {
        let rules = rules(setup.flaw.as_deref()).map_err(NoStage::Flaw)?;
        let mut world = World::new(scenario(setup), rules, false);
        for running in &mut world.nodes {
            // Leaders move only on request.
            running.config.leader_rebalance_interval = None;
        }
        let mut stage = Self { world, violation: None };
        stage.act(World::form).map_err(NoStage::Violated)?;
        Ok(stage)
    }

    /// Reports every further step to a monitor.
    pub fn monitor(&mut self, monitor: Arc<Mutex<dyn Monitor>>) {
        self.world.monitor(monitor);
    }

    /// Virtual time since the first start.
    pub fn now(&self) -> Duration {
        Duration::from_micros(self.world.lab.now.0)
    }

    /// Advances virtual time.
    ///
    /// # Errors
    /// The violated invariant. The methods below fail in the same way.
    pub fn pass(&mut self, time: Duration) -> Result<(), Violation> {
        self.act(|world| world.wait(micros(time), |_| false))
    }

    /// Whether a node is running or paused.
    pub fn is_up(&self, node: i32) -> bool {
        self.world.up(node).is_some()
    }

    /// A running node, for inspection.
    pub fn node(&self, node: i32) -> Option<&Node<SimulatedDisk>> {
        self.world.nodes[self.world.index(node)?].node.as_ref()
    }

    /// Kills a node, keeping or losing its unflushed writes.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn end(&mut self, node: i32, tail: Tail) -> Result<(), Violation> {
        self.act_on(node, |world, node| {
            if tail == Tail::Lost {
                world.note_losses(node);
            }
            world.stop(node, if tail == Tail::Lost { Loss::Everything } else { Loss::Nothing }, false);
            Ok(())
        })
    }

    /// Shuts a node down cleanly, and waits until it has stopped.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn stop(&mut self, node: i32) -> Result<(), Violation> {
        self.act_on(node, |world, index| {
            // A paused node would never see the request. A node that does not stop is eventually killed.
            world.resume(index);
            world.fault(Fault::ShutDown { node, down_us: NEVER_US })?;
            world.wait(NEVER_US / 2, |world| !world.nodes[index].is_up())
        })
    }

    /// Starts a node that is down.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn start(&mut self, node: i32) -> Result<(), Violation> {
        self.act_on(node, World::start)
    }

    /// Wipes a node's disk, and restarts the node on a blank one.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn wipe(&mut self, node: i32) -> Result<(), Violation> {
        self.act_on(node, |world, node| {
            world.wipe(node);
            world.start(node)
        })
    }

    /// Pauses a node. Messages to it are queued.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn pause(&mut self, node: i32) -> Result<(), Violation> {
        self.act_on(node, |world, node| {
            world.lab.suspend(node);
            Ok(())
        })
    }

    /// Resumes a paused node.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn resume(&mut self, node: i32) -> Result<(), Violation> {
        self.act_on(node, |world, node| {
            world.resume(node);
            Ok(())
        })
    }

    /// Adds or removes one cut on the link from one node to another.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn link(&mut self, from: i32, to: i32, cut: bool) -> Result<(), Violation> {
        let Some(to) = self.world.index(to) else { return Ok(()) };
        self.act_on(from, |world, from| {
            world.cut(&[from], &[to], false, cut);
            Ok(())
        })
    }

    /// Sends a client request to a node, and waits up to `within` for the response. Cuts do not affect
    /// clients.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn ask(&mut self, node: i32, request: ClientRequest, within: Duration) -> Result<Reply, Violation> {
        let Some(node) = self.world.up(node) else { return Ok(Reply::NobodyListens) };
        let answer = self.act(|world| world.send_external_request(node, request, micros(within)))?;
        Ok(answer.map_or(Reply::Silence, |response| Reply::Answer(Box::new(response))))
    }

    /// Sends a request to a node on behalf of another node, ignoring cuts, and waits up to `within` for the
    /// response. Returns `None` on a timeout or if the node is not running. The request is taken at face
    /// value: a follower's fetch implies that it has all earlier records.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn ask_as(
        &mut self,
        from: i32,
        node: i32,
        request: PeerRequest,
        within: Duration,
    ) -> Result<Option<PeerResponse>, Violation> {
        let Some(node) = self.world.up(node) else { return Ok(None) };
        self.act(|world| world.ask_as_peer(node, NodeId(from), request, micros(within)))
    }

    /// The directory id by which the quorum identifies a node's disk (KIP-853).
    pub fn directory(&self, node: i32) -> Option<Uuid> {
        self.world.index(node).map(|node| self.world.nodes[node].config.directory_id)
    }

    /// Allows unclean elections from here on, whether by topic configuration or on request. After an unclean
    /// election, log matching is the only property checked for that partition.
    pub fn allow_unclean(&mut self) {
        self.world.unclean_allowed = true;
    }

    /// Records that this partition overrides `min.insync.replicas`.
    pub fn needs_in_sync(&mut self, partition: TopicPartition, count: usize) {
        let log = self.world.ledger.partition(partition);
        self.world.ledger.logs[log].min_isr = Some(count);
    }

    /// Why the protocol allows this partition to have lost records, if it does.
    pub fn lost_by_right(&mut self, partition: TopicPartition) -> Option<&'static str> {
        let log = self.world.ledger.partition(partition);
        self.world.ledger.logs[log].tainted
    }

    fn act_on(&mut self, node: i32, act: impl FnOnce(&mut World, usize) -> Check) -> Check {
        self.world.index(node).map_or(Ok(()), |node| self.act(|world| act(world, node)))
    }

    fn act<T>(&mut self, act: impl FnOnce(&mut World) -> Result<T, Violation>) -> Result<T, Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let result = without_panic(|| act(&mut self.world));
        result.inspect_err(|violation| self.violation = Some(violation.clone()))
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX / 4)
}

/// A world without random events. Session and lag timeouts match those used to test real clusters, and no
/// request timeout exceeds a session.
fn scenario(setup: &StageSetup) -> Scenario {
    let mut shape =
        Shape::plain("stage", setup.nodes.iter().map(|id| (*id, true, setup.controllers.contains(id))));
    shape.timing = Timing {
        quorum_election_backoff_max: 500,
        quorum_request_timeout: 1_000,
        broker_session_timeout: 3_000,
        broker_heartbeat_interval: 500,
        controller_request_timeout: 1_500,
        controlled_shutdown_timeout: 10_000,
        replica_lag_time_max: 3_000,
        replica_fetch_wait_max: 250,
        replica_fetch_backoff: 100,
        replica_socket_timeout: 1_000,
        client_timeout: 3_000,
        ..shape.timing
    };
    shape.topics.min_insync_replicas = setup.min_insync_replicas;
    shape.topics.unclean = setup.unclean;
    let script = Some(Script::default());
    Scenario { version: SCENARIO_VERSION, seed: setup.seed, flaw: setup.flaw.clone(), shape, script }
}

impl std::fmt::Display for NoStage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            NoStage::Flaw(unknown) => write!(f, "{unknown}"),
            NoStage::Violated(violation) => write!(f, "{violation}"),
        }
    }
}

impl std::error::Error for NoStage {}

#[cfg(test)]
mod tests {
    use highwater_core::controller::{ControllerRequest, ControllerResponse, NewTopic};

    use super::*;

    /// Three brokers, of which these are controllers too.
    pub(super) fn stage(controllers: &[i32]) -> Stage {
        let (nodes, controllers) = (vec![1, 2, 3], controllers.to_vec());
        let setup =
            StageSetup { nodes, controllers, seed: 1, flaw: None, min_insync_replicas: 1, unclean: false };
        Stage::new(&setup).expect("a cluster")
    }

    fn leader(stage: &Stage, at: i32) -> Option<NodeId> {
        stage.node(at).and_then(|node| node.metadata().leader)
    }

    /// Waits up to 30 s for a condition.
    pub(super) fn wait(stage: &mut Stage, what: &str, is_so: impl Fn(&Stage) -> bool) {
        for _ in 0..300 {
            if is_so(stage) {
                return;
            }
            stage.pass(Duration::from_millis(100)).expect("nothing is wrong");
        }
        panic!("{what} does not come");
    }

    #[test]
    fn quorum_elects_another_when_its_leader_ends_stands_still_or_is_cut_off() {
        for how in ["end", "stop", "pause", "cut"] {
            let mut stage = stage(&[1, 2, 3]);
            let first = leader(&stage, 1).expect("a leader");
            let others: Vec<i32> = [1, 2, 3].into_iter().filter(|&id| id != first.0).collect();
            let change = |stage: &mut Stage, break_it: bool| match (how, break_it) {
                ("end", true) => stage.end(first.0, Tail::Kept),
                ("stop", true) => stage.stop(first.0),
                ("pause", true) => stage.pause(first.0),
                ("end" | "stop", false) => stage.start(first.0),
                ("pause", false) => stage.resume(first.0),
                (_, cut) => others.iter().try_for_each(|&other| {
                    stage.link(first.0, other, cut).and_then(|()| stage.link(other, first.0, cut))
                }),
            };
            change(&mut stage, true).expect("nothing is wrong");
            wait(&mut stage, how, |stage| {
                let leads = leader(stage, others[0]);
                leads.is_some_and(|it| it != first) && leads == leader(stage, others[1])
            });
            change(&mut stage, false).expect("nothing is wrong");
            wait(&mut stage, how, |stage| {
                leader(stage, first.0).is_some() && leader(stage, first.0) == leader(stage, others[0])
            });
        }
    }

    #[test]
    fn request_is_answered_by_who_runs_and_by_nobody_else() {
        let mut stage = stage(&[1, 2, 3]);
        let topic = NewTopic {
            name: "t".to_owned(),
            partitions: 1,
            replication_factor: 3,
            assignments: Vec::new(),
            configs: Vec::new(),
        };
        let create = ControllerRequest::CreateTopics { topics: vec![topic], validate_only: false };
        let second = Duration::from_secs(1);
        let reply = stage.ask(1, ClientRequest::Controller(create), second).expect("nothing is wrong");
        let Reply::Answer(answer) = reply else { panic!("{reply:?}") };
        let ClientResponse::Controller(Some(ControllerResponse::CreateTopics(Ok(created)))) = *answer else {
            panic!("{answer:?}")
        };
        assert!(created[0].is_ok(), "{created:?}");
        stage.pause(2).expect("nothing is wrong");
        let before = stage.now();
        let reply = stage.ask(2, ClientRequest::Metadata, second).expect("nothing is wrong");
        assert!(matches!(reply, Reply::Silence), "{reply:?}");
        assert_eq!(stage.now() - before, second);
        stage.end(3, Tail::Lost).expect("nothing is wrong");
        let reply = stage.ask(3, ClientRequest::Metadata, second).expect("nothing is wrong");
        assert!(matches!(reply, Reply::NobodyListens), "{reply:?}");
    }

    #[test]
    fn request_in_another_s_name_is_answered_by_who_runs_whatever_is_cut() {
        use highwater_core::quorum::{QuorumError, ReplicaKey, Request, Response, VoteRequest};

        let mut stage = stage(&[1, 2, 3]);
        let key = |stage: &Stage, id: i32| ReplicaKey {
            id: NodeId(id),
            directory: stage.directory(id).expect("a node"),
        };
        let vote = VoteRequest {
            epoch: 0,
            candidate: key(&stage, 1),
            voter: key(&stage, 2),
            last_epoch: -1,
            last_offset: 0,
            pre_vote: false,
        };
        let request = PeerRequest::Quorum(Request::Vote(vote));
        stage.link(1, 2, true).expect("nothing is wrong");
        let second = Duration::from_secs(1);
        let answer = stage.ask_as(1, 2, request.clone(), second).expect("nothing is wrong");
        let Some(PeerResponse::Quorum(Response::Vote(vote), _)) = answer else { panic!("{answer:?}") };
        assert_eq!(vote.error, Some(QuorumError::FencedLeaderEpoch));
        stage.end(2, Tail::Kept).expect("nothing is wrong");
        assert!(stage.ask_as(1, 2, request, second).expect("nothing is wrong").is_none());
    }

    #[test]
    fn wiped_node_comes_back_on_a_blank_disk() {
        let mut stage = stage(&[1, 2, 3]);
        let first = leader(&stage, 1).expect("a leader");
        let other = if first.0 == 1 { 2 } else { 1 };
        stage.wipe(other).expect("nothing is wrong");
        wait(&mut stage, "the metadata", |stage| {
            let applied = |id| stage.node(id).map(Node::metadata_applied);
            leader(stage, other).is_some() && applied(other) == applied(first.0)
        });
    }
}
