//! A cluster of the reference in simulated time: the shipped nodes, each both controller and broker, on
//! simulated disks and a simulated network.
//!
//! The simulation's invariants and the rules in `watch` are checked after every step of a node. A violation
//! fails the scenario ([`Fault::Violated`]). Client requests take virtual time. Inspecting state takes none.
//!
//! # Not here
//! Transactions and groups. Broker settings other than `min.insync.replicas` and
//! `unclean.leader.election.enable`. Brokers and controllers in separate processes.

mod applications;
mod clients;
mod held_messages;
mod probes;
mod watch;

use std::collections::BTreeSet;
use std::fmt::{Debug, Display};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_core::controller::{
    ConfigChange, ConfigOperation, ConfigResource, ControllerError, ControllerRequest, ControllerResponse,
    ElectionKind, NewTopic, TopicReference,
};
use highwater_core::{Instant, NodeId};
use highwater_log::disk::SimulatedDisk;
use highwater_node::message::{ClientRequest, ClientResponse, TopicPartition};
use highwater_node::{Node, Role};
use highwater_simulation::Violation;
use highwater_simulation::scenario::Tail;
use highwater_simulation::stage::{NoStage, Reply, Stage, StageSetup};

use super::errors;
use super::oracle::new_topic;
use super::trial::Trials;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::cluster::{
    Clients, Clock, Election, HeldMessages, Links, PartitionView, Partitions, Pauses, ReplicaView, Topic,
};
use highwater_conformance_suite::targets::probe::Probes;
use highwater_conformance_suite::targets::{Builder, Capability, Fault, Lifecycle, Setup, System};
use watch::Watch;

const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";
const CONTROLLER: &str = "the controller";
/// The timeout for a controller request.
const DECISION: Duration = Duration::from_secs(5);

/// Builds clusters of the reference.
#[derive(Debug, Clone, Default)]
pub struct ReferenceCluster {
    flaw: Option<String>,
}

impl ReferenceCluster {
    /// The reference with a flaw in its quorum, partitions or controller.
    ///
    /// # Errors
    /// If it has no flaw with this id.
    #[cfg(feature = "flaws")]
    pub fn with_flaw(id: &str) -> Result<Self, String> {
        if highwater_simulation::flaws().any(|(known, _)| known == id) {
            Ok(Self { flaw: Some(id.to_owned()) })
        } else {
            Err(format!("the reference has no flaw {id}"))
        }
    }
}

impl Builder for ReferenceCluster {
    fn name(&self) -> String {
        "reference".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        use Capability as C;
        [
            C::Processes,
            C::LostTails,
            C::LostDisks,
            C::GracefulStop,
            C::Cluster,
            C::Links,
            C::Pauses,
            C::EligibleLeaders,
            C::DirectoryIds,
            C::BrokersAlone,
            C::LateMessages,
            C::FollowerReads,
            C::Probes,
        ]
        .into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let ids = |members: &[Member]| members.iter().map(|member| member.0.into()).collect();
        let controllers = if setup.controllers.is_empty() { &setup.cluster } else { &setup.controllers };
        let mut stage_setup = StageSetup {
            nodes: ids(&setup.cluster),
            controllers: ids(controllers),
            seed: setup.seed,
            flaw: self.flaw.clone(),
            min_insync_replicas: 1,
            unclean: false,
        };
        for (key, value) in &setup.config {
            let wrong = || Fault::Unsupported(format!("{key}={value} of the brokers"));
            match key.as_str() {
                MIN_ISR => stage_setup.min_insync_replicas = value.parse().map_err(|_| wrong())?,
                UNCLEAN => stage_setup.unclean = value.parse().map_err(|_| wrong())?,
                _ => return Err(wrong()),
            }
        }
        let mut stage = Stage::new(&stage_setup).map_err(|error| match error {
            NoStage::Violated(violation) => violated(violation),
            NoStage::Flaw(unknown) => Fault::Broken(unknown.to_string()),
        })?;
        let watch = Arc::new(Mutex::new(Watch::default()));
        stage.monitor(watch.clone());
        Ok(Box::new(Cluster {
            stage,
            watch,
            members: setup.cluster.clone(),
            paused: BTreeSet::new(),
            trials: Trials::default(),
            next_producer: None,
        }))
    }
}

struct Cluster {
    stage: Stage,
    watch: Arc<Mutex<Watch>>,
    members: Vec<Member>,
    paused: BTreeSet<Member>,
    trials: Trials,
    /// From the first self-check on, each record comes from a new idempotent producer.
    next_producer: Option<i64>,
}

fn violated(violation: Violation) -> Fault {
    Fault::Violated(violation.to_string())
}

fn member_of(id: NodeId) -> Result<Member, Fault> {
    u8::try_from(id.0).map(Member).map_err(|_| Fault::Broken(format!("a node with the id {}", id.0)))
}

fn members_of(ids: &[NodeId]) -> Result<Vec<Member>, Fault> {
    let mut members: Vec<Member> = ids.iter().map(|id| member_of(*id)).collect::<Result<_, _>>()?;
    members.sort_unstable();
    Ok(members)
}

impl Cluster {
    fn watch(&self) -> MutexGuard<'_, Watch> {
        // The stage reports a panic in the watch as a violation.
        self.watch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn running(&self) -> Vec<Member> {
        let runs = |node: &&Member| self.stage.is_up(node.0.into()) && !self.paused.contains(node);
        self.members.iter().filter(runs).copied().collect()
    }

    /// A node that is running and not paused.
    fn awake(&self, node: Member) -> Option<&Node<SimulatedDisk>> {
        self.stage.node(node.0.into()).filter(|_| !self.paused.contains(&node))
    }

    /// A topic's partition, according to a node.
    fn partition_of(&self, node: Member, topic: &str) -> Option<TopicPartition> {
        let topic = self.stage.node(node.0.into())?.image().topic_id(topic)?;
        Some(TopicPartition { topic, partition: 0 })
    }

    /// The node to send controller requests to: the one that believes it leads the quorum's newest epoch, or
    /// else any running node.
    fn adviser(&self) -> Result<Member, Fault> {
        let status = |node: &Member| {
            let view = self.stage.node(node.0.into())?.metadata();
            Some((view.role == Role::Leader, view.epoch))
        };
        let running = self.running();
        let best = running.into_iter().max_by_key(|node| status(node));
        best.ok_or_else(|| Fault::InDoubt("no node is running".to_owned()))
    }

    /// Sends a client request to a node and returns its response. `if_down` makes the fault for a node that
    /// is not running.
    fn request(
        &mut self,
        node: Member,
        request: ClientRequest,
        within: Duration,
        if_down: fn(String) -> Fault,
    ) -> Result<ClientResponse, Fault> {
        match self.stage.ask(node.0.into(), request, within).map_err(violated)? {
            Reply::Answer(response) => Ok(*response),
            Reply::NobodyListens => Err(if_down(format!("{node} is not running"))),
            Reply::Silence => Err(Fault::InDoubt(format!("{node} does not respond"))),
        }
    }

    /// Sends a request to the controller.
    fn decide(&mut self, request: ControllerRequest) -> Result<ControllerResponse, Fault> {
        let node = self.adviser()?;
        let unreachable = || Fault::InDoubt(format!("{node} cannot reach the controller"));
        match self.request(node, ClientRequest::Controller(request), DECISION, Fault::Refused)? {
            ClientResponse::Controller(response) => response.ok_or_else(unreachable),
            other => unexpected(node, &other),
        }
    }
}

/// Extracts the controller's result for a request with a single item.
fn decided<T>(answer: Result<Vec<Result<T, ControllerError>>, ControllerError>) -> Result<T, Fault> {
    let refused = |error: ControllerError| Fault::Refused(errors::describe(error.code, &error.message));
    only(CONTROLLER, answer.map_err(refused)?)?.map_err(refused)
}

fn unexpected<T>(from: impl Display, response: &impl Debug) -> Result<T, Fault> {
    Err(Fault::Broken(format!("unexpected response from {from}: {response:?}")))
}

/// The only item of a response.
fn only<T>(from: impl Display, mut items: Vec<T>) -> Result<T, Fault> {
    items.pop().ok_or_else(|| Fault::Broken(format!("found an empty response from {from}")))
}

impl System for Cluster {
    fn self_check(&mut self) -> Result<(), Fault> {
        self.next_producer.get_or_insert(0);
        let now = Instant(0) + self.stage.now();
        for member in &self.members {
            if let Some(node) = self.stage.node(member.0.into()) {
                self.trials.node(node, now).map_err(Fault::Violated)?;
            }
        }
        Ok(())
    }

    highwater_conformance_suite::accessors! {
        lifecycle: Lifecycle;
        partitions: Partitions;
        clients: Clients;
        clock: Clock;
        links: Links;
        pauses: Pauses;
        letters: HeldMessages;
        probes: Probes;
    }
}

impl Lifecycle for Cluster {
    fn kill(&mut self, node: Member) -> Result<(), Fault> {
        self.paused.remove(&node);
        self.stage.end(node.0.into(), Tail::Kept).map_err(violated)
    }

    fn stop(&mut self, node: Member) -> Result<(), Fault> {
        self.paused.remove(&node);
        self.stage.stop(node.0.into()).map_err(violated)
    }

    fn crash(&mut self, node: Member) -> Result<(), Fault> {
        self.paused.remove(&node);
        self.stage.end(node.0.into(), Tail::Lost).map_err(violated)
    }

    fn start(&mut self, node: Member) -> Result<(), Fault> {
        self.stage.start(node.0.into()).map_err(violated)
    }

    fn wipe(&mut self, node: Member) -> Result<(), Fault> {
        self.paused.remove(&node);
        self.stage.wipe(node.0.into()).map_err(violated)
    }
}

impl Clock for Cluster {
    fn pass(&mut self, time: Duration) -> Result<(), Fault> {
        self.stage.pass(time).map_err(violated)
    }

    fn elapsed(&mut self) -> Option<Duration> {
        Some(self.stage.now())
    }
}

impl Links for Cluster {
    fn cut(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.stage.link(from.0.into(), to.0.into(), true).map_err(violated)
    }

    fn heal(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.stage.link(from.0.into(), to.0.into(), false).map_err(violated)
    }
}

impl Pauses for Cluster {
    fn pause(&mut self, node: Member) -> Result<(), Fault> {
        self.paused.insert(node);
        self.stage.pause(node.0.into()).map_err(violated)
    }

    fn resume(&mut self, node: Member) -> Result<(), Fault> {
        self.paused.remove(&node);
        self.stage.resume(node.0.into()).map_err(violated)
    }
}

impl Partitions for Cluster {
    fn create(&mut self, topic: &Topic) -> Result<(), Fault> {
        let mut configs = vec![(MIN_ISR.to_owned(), topic.min_isr.to_string())];
        if let Some(unclean) = topic.unclean {
            configs.push((UNCLEAN.to_owned(), unclean.to_string()));
        }
        if topic.unclean == Some(true) {
            self.stage.allow_unclean();
        }
        let replicas = topic.replicas.iter().map(|member| NodeId(member.0.into())).collect();
        let new = NewTopic { assignments: vec![replicas], configs, ..new_topic(topic.name.clone(), -1, -1) };
        match self.decide(ControllerRequest::CreateTopics { topics: vec![new], validate_only: false })? {
            ControllerResponse::CreateTopics(answer) => {
                let topic_id = decided(answer)?;
                let partition = TopicPartition { topic: topic_id, partition: 0 };
                self.stage.needs_in_sync(partition, topic.replicas.len().min(topic.min_isr.into()));
                Ok(())
            }
            other => unexpected(CONTROLLER, &other),
        }
    }

    fn delete(&mut self, topic: &str) -> Result<(), Fault> {
        let topics = vec![TopicReference::Name(topic.to_owned())];
        match self.decide(ControllerRequest::DeleteTopics(topics))? {
            ControllerResponse::DeleteTopics(answer) => decided(answer),
            other => unexpected(CONTROLLER, &other),
        }
    }

    fn partition(&mut self, node: Member, topic: &str) -> Result<Option<PartitionView>, Fault> {
        let Some(image) = self.awake(node).map(Node::image) else { return Ok(None) };
        let state = image.topic_id(topic).and_then(|topic| image.partition(topic, 0));
        let Some(state) = state else { return Ok(None) };
        Ok(Some(PartitionView {
            leader: state.leader.map(member_of).transpose()?,
            leader_epoch: u64::try_from(state.leader_epoch).unwrap_or(0),
            isr: members_of(&state.isr)?,
            elr: members_of(&state.elr)?,
        }))
    }

    fn replica(&mut self, node: Member, topic: &str) -> Result<Option<ReplicaView>, Fault> {
        let replica =
            self.partition_of(node, topic).and_then(|partition| self.awake(node)?.replica(partition));
        Ok(replica.map(|view| ReplicaView {
            log_end: u64::try_from(view.log.end()).ok(),
            high_watermark: view.high_watermark.and_then(|it| u64::try_from(it).ok()),
        }))
    }

    fn lost_by_right(&mut self, topic: &str) -> Option<String> {
        let partition = self.members.iter().find_map(|node| self.partition_of(*node, topic))?;
        self.stage.lost_by_right(partition).map(str::to_owned)
    }

    fn elect(&mut self, topic: &str, election: Election) -> Result<(), Fault> {
        let kind = match election {
            Election::Preferred => ElectionKind::Preferred,
            Election::Unclean => ElectionKind::Unclean,
        };
        if kind == ElectionKind::Unclean {
            self.stage.allow_unclean();
        }
        let partitions = Some(vec![(topic.to_owned(), 0)]);
        match self.decide(ControllerRequest::ElectLeaders { kind, partitions })? {
            ControllerResponse::ElectLeaders(answer) => {
                decided(answer.map(|all| all.into_iter().map(|(_, _, result)| result).collect()))
            }
            other => unexpected(CONTROLLER, &other),
        }
    }

    fn configure(&mut self, topic: &str, key: &str, value: &str) -> Result<(), Fault> {
        if key == UNCLEAN && value == "true" {
            self.stage.allow_unclean();
        }
        let change = ConfigChange { key: key.to_owned(), operation: ConfigOperation::Set(value.to_owned()) };
        let changes = vec![(ConfigResource::Topic(topic.to_owned()), vec![change])];
        match self.decide(ControllerRequest::AlterConfigs { changes, validate_only: false })? {
            ControllerResponse::AlterConfigs(answer) => decided(answer)?,
            other => return unexpected(CONTROLLER, &other),
        }
        if key == MIN_ISR
            && let Ok(count) = value.parse()
            && let Some(partition) = self.running().first().and_then(|node| self.partition_of(*node, topic))
        {
            let known = self.members.iter().filter_map(|node| self.stage.node(node.0.into()));
            let replicas = known.filter_map(|node| node.image().partition(partition.topic, 0));
            let effective = replicas.map(|state| state.replicas.len()).fold(count, usize::min);
            self.stage.needs_in_sync(partition, effective);
        }
        Ok(())
    }

    fn transitions(&mut self) -> Vec<String> {
        std::mem::take(&mut self.watch().classes).iter().map(ToString::to_string).collect()
    }

    fn controller(&mut self, node: Member) -> Result<Option<Member>, Fault> {
        // The player calls this after every step.
        if let Some(finding) = &self.watch().finding {
            return Err(Fault::Violated(finding.clone()));
        }
        self.awake(node).and_then(|node| node.metadata().leader).map(member_of).transpose()
    }
}
