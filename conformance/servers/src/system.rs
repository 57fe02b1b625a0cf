//! A cluster as a system under test: the wire connections, and the nodes that the suite started, if any.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use highwater_conformance_suite::scenario::{Member, Step, Value};
use highwater_conformance_suite::targets::cluster::application::Applications;
use highwater_conformance_suite::targets::cluster::{
    Acks, Clients, Clock, Election, HeldMessages, Links, PartitionView, Partitions, Pauses, ReplicaView,
    Topic,
};
use highwater_conformance_suite::targets::controllers::Controllers;
use highwater_conformance_suite::targets::probe::{ProbeParameter, ProbeRequest, ProbeResponse, Probes};
use highwater_conformance_suite::targets::voters::Voters;
use highwater_conformance_suite::targets::{Fault, Lifecycle, System};
use highwater_proxy::Messages;
use tokio::runtime::{Builder, Runtime};

use crate::adapted::Injector;
use crate::controllers::Stopped;
use crate::faults::{Injection, impl_faults};
use crate::held_messages::Holds;
use crate::launch::CONTROLLER;
use crate::nodes::Nodes;
use crate::ready::{LOOK, unready, wait_for_brokers};
use crate::settings::ClientSettings;
use crate::wire::Wire;

/// How long an adapter's nodes may take to start serving.
const SERVING: Duration = Duration::from_secs(60);

/// Nodes left over from one scenario for the next, and the topics that remain on them.
pub(crate) type ReusableNodes = Rc<RefCell<Option<(Nodes, Vec<String>)>>>;

/// A cluster of real processes.
pub(crate) struct Cluster {
    // Dropped before the nodes, so that no connection is open when they stop.
    wire: Wire,
    runtime: Runtime,
    holds: Option<Holds>,
    pub(crate) stopped: Option<Stopped>,
    nodes: Option<Nodes>,
    /// Injects the faults if an adapter started the nodes.
    adapter: Option<Injector>,
    /// The real names of the scenario's topics.
    topics: BTreeMap<String, String>,
    /// Whether the nodes can be reused for another scenario.
    is_clean: bool,
    kept: ReusableNodes,
}

pub(crate) fn runtime(builder: &mut Builder) -> Result<Runtime, Fault> {
    builder
        .max_blocking_threads(4)
        .enable_all()
        .build()
        .map_err(|error| Fault::Broken(format!("no runtime: {error}")))
}

impl Cluster {
    /// Creates a cluster. `nodes` are those that the suite started, if any.
    pub(crate) fn new(wire: Wire, nodes: Option<Nodes>, kept: ReusableNodes) -> Result<Self, Fault> {
        let runtime = runtime(&mut Builder::new_current_thread())?;
        let holds = Holds::on(nodes.as_ref(), false);
        Ok(Self {
            wire,
            runtime,
            holds,
            stopped: None,
            nodes,
            adapter: None,
            topics: BTreeMap::new(),
            is_clean: true,
            kept,
        })
    }

    pub(crate) fn with_clients(mut self, settings: ClientSettings) -> Self {
        // These settings leave topics that a later scenario could run into.
        self.is_clean &= !settings.exact_names && !settings.auto_create;
        self.wire.settings = settings;
        self.nodes.iter_mut().for_each(Nodes::begin_use);
        self
    }

    /// Waits until all nodes respond, know each other and agree on the active controller.
    pub(crate) fn serve(&mut self) -> Result<(), Fault> {
        let Some(nodes) = &mut self.nodes else { return Ok(()) };
        let served = wait_for_brokers(&self.runtime, &mut self.wire, nodes);
        self.is_clean &= served.is_ok();
        served
    }

    /// Waits for nodes that an adapter started, and leaves the faults to it.
    pub(crate) fn behind(mut self, adapter: Injector) -> Result<Self, Fault> {
        self.adapter = Some(adapter);
        let deadline = Instant::now() + SERVING;
        while let Some((node, why)) = self.now(async |wire| unready(wire, None).await)? {
            if Instant::now() >= deadline {
                return Err(Fault::Broken(format!("{node} is not ready {SERVING:?} after `build`: {why}")));
            }
            std::thread::sleep(LOOK);
        }
        Ok(self)
    }

    pub(crate) fn members(&self) -> Vec<Member> {
        self.wire.members()
    }

    pub(crate) fn proxies(&self) -> Option<Messages> {
        self.nodes.as_ref()?.messages()
    }

    fn has_faults(&self) -> bool {
        self.nodes.is_some() || self.adapter.is_some()
    }

    /// Prevents the nodes from being reused.
    pub(crate) fn give_up(&mut self) {
        self.is_clean = false;
    }

    /// Deletes topics that an earlier scenario left.
    pub(crate) fn sweep(&mut self, topics: &[String]) -> Result<(), Fault> {
        self.with_awake(async |wire| wire.delete(topics).await)
    }

    pub(crate) fn now<T>(&mut self, what: impl AsyncFnOnce(&mut Wire) -> T) -> T {
        self.runtime.block_on(what(&mut self.wire))
    }

    fn checked<T>(&mut self, what: impl AsyncFnOnce(&mut Wire) -> Result<T, Fault>) -> Result<T, Fault> {
        self.now(async |wire| wire.checked(what).await).map_err(|fault| self.spoiled(fault))
    }

    /// Passes a fault through, and prevents reuse of the nodes if it shows that the target is broken or has failed.
    fn spoiled(&mut self, fault: Fault) -> Fault {
        self.is_clean &= !matches!(fault, Fault::Broken(_) | Fault::Violated(_));
        fault
    }

    /// # Errors
    /// If a node exited unexpectedly, or has sent a message that it must not.
    fn check(&mut self) -> Result<(), Fault> {
        self.holds.iter().try_for_each(Holds::check).inspect_err(|_| self.is_clean = false)?;
        self.nodes.as_mut().map_or(Ok(()), Nodes::check).map_err(|fault| self.spoiled(fault))
    }

    fn is_awake(&self, node: Member) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.is_awake(node.0.into()))
            && self.adapter.as_ref().is_none_or(|adapter| adapter.is_awake(node))
    }

    /// Where the other nodes reach a node's controller.
    pub(crate) fn advertised_controller(&self, node: Member) -> Result<(String, u16), Fault> {
        let place = self.nodes.as_ref().and_then(|nodes| nodes.advertised(node.0.into(), CONTROLLER));
        place.ok_or_else(|| Fault::Unsupported(format!("{node} has no controller address")))
    }

    /// A topic's real name. A topic that the scenario did not create keeps its name.
    pub(crate) fn real(&self, topic: &str) -> String {
        self.topics.get(topic).cloned().unwrap_or_else(|| topic.to_owned())
    }

    fn inject(&mut self, node: Member, injection: Injection) -> Result<(), Fault> {
        self.is_clean &= !matches!(injection, Injection::Wipe | Injection::Crash);
        if let Injection::Cut(to) | Injection::Heal(to) = injection {
            self.wire.broker_id(to)?;
        }
        self.check()?;
        self.wire.broker_id(node)?;
        let done = match (&mut self.nodes, &mut self.adapter) {
            (Some(nodes), _) => nodes.inject(node, injection),
            (None, Some(adapter)) => adapter.inject(node, injection),
            (None, None) => Err(Fault::Unsupported("processes".to_owned())),
        };
        self.wire.forget(node);
        done.map_err(|fault| self.spoiled(fault))
    }

    /// Runs an operation against the nodes that are awake.
    pub(crate) fn with_awake<T>(
        &mut self,
        what: impl AsyncFnOnce(&mut Wire) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.check()?;
        self.wire.awake = self.wire.members().into_iter().filter(|node| self.is_awake(*node)).collect();
        self.checked(what)
    }

    /// Queries a node. Returns `None` if it is down or paused.
    pub(crate) fn of_node<T>(
        &mut self,
        node: Member,
        what: impl AsyncFnOnce(&mut Wire) -> Result<Option<T>, Fault>,
    ) -> Result<Option<T>, Fault> {
        self.check()?;
        self.wire.broker_id(node)?;
        if !self.is_awake(node) {
            return Ok(None);
        }
        self.checked(what)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let left: Vec<String> = self.topics.values().cloned().collect();
        match self.nodes.take() {
            Some(nodes) if self.is_clean => *self.kept.borrow_mut() = Some((nodes, left)),
            Some(_) => {}
            None if self.adapter.is_some() => {}
            // Leave an existing cluster as it was found, as long as it still responds.
            None => {
                self.members().into_iter().for_each(|node| self.wire.forget(node));
                drop(self.sweep(&left));
            }
        }
    }
}

impl System for Cluster {
    highwater_conformance_suite::accessors! {
        lifecycle: Lifecycle where Self::has_faults;
        partitions: Partitions;
        clients: Clients;
        clock: Clock;
        links: Links where |it| it.adapter.is_some() || it.nodes.as_ref().is_some_and(Nodes::is_linked);
        pauses: Pauses where Self::has_faults;
        voters: Voters;
        controllers: Controllers where |it| it.proxies().is_some() && it.wire.has_controller_port();
        probes: Probes;
    }

    fn letters(&mut self) -> Option<&mut dyn HeldMessages> {
        Some(self.holds.as_mut()?)
    }
}

impl_faults!(Cluster);

impl Partitions for Cluster {
    fn create(&mut self, topic: &Topic) -> Result<(), Fault> {
        let prefix = self.nodes.as_ref().map_or("", Nodes::topic_prefix);
        let fresh = || match self.wire.settings.exact_names {
            true => topic.name.clone(),
            false => format!("{prefix}{}-{:08x}", topic.name, fastrand::u32(..)),
        };
        // Record the name before the request, so the topic is deleted even if its creation is never
        // confirmed, and a retry uses the same name.
        let real = self.topics.entry(topic.name.clone()).or_insert_with(fresh).clone();
        self.with_awake(async |wire| wire.create(topic, &real).await)
    }

    fn offers(&mut self, step: &Step) -> Result<(), Fault> {
        let topics = self.topics.clone();
        self.with_awake(async |wire| wire.offers(&topics, step).await)
    }

    fn delete(&mut self, topic: &str) -> Result<(), Fault> {
        let topic = self.real(topic);
        self.with_awake(async |wire| wire.delete(&[topic]).await)
    }

    fn partition(&mut self, node: Member, topic: &str) -> Result<Option<PartitionView>, Fault> {
        let topic = self.real(topic);
        self.of_node(node, async |wire| wire.partition(node, &topic).await)
    }

    fn replica(&mut self, node: Member, topic: &str) -> Result<Option<ReplicaView>, Fault> {
        let topic = self.real(topic);
        self.of_node(node, async |wire| wire.replica(node, &topic).await)
    }

    fn last_error(&mut self, node: Member) -> Option<String> {
        self.wire.errors.remove(&node)
    }

    fn elect(&mut self, topic: &str, election: Election) -> Result<(), Fault> {
        let topic = self.real(topic);
        self.with_awake(async |wire| wire.elect(&topic, election).await)
    }

    fn configure(&mut self, topic: &str, key: &str, value: &str) -> Result<(), Fault> {
        // After the topic is deleted, Kafka 4.3.1 still remembers who was eligible under the old value, and
        // never registers that broker again (IC-21b). That would fail a later scenario.
        self.is_clean = false;
        let topic = self.real(topic);
        self.with_awake(async |wire| wire.configure(&topic, key, value).await)
    }

    fn controller(&mut self, node: Member) -> Result<Option<Member>, Fault> {
        let known = self.of_node(node, async |wire| wire.controller(node).await)?;
        Ok(known.map(|(leader, _)| leader))
    }
}

impl Clients for Cluster {
    fn applications(&mut self) -> Option<&mut dyn Applications> {
        Some(self)
    }

    fn produce(
        &mut self,
        topic: &str,
        acks: Acks,
        values: &[Value],
        within: Duration,
    ) -> Result<Vec<u64>, Fault> {
        let topic = self.real(topic);
        self.with_awake(async |wire| wire.produce(None, (&topic, acks), values, within).await)
    }

    fn produce_to(
        &mut self,
        node: Member,
        topic: &str,
        acks: Acks,
        values: &[Value],
        within: Duration,
    ) -> Result<Vec<u64>, Fault> {
        let topic = self.real(topic);
        self.with_awake(async |wire| wire.produce(Some(node), (&topic, acks), values, within).await)
    }

    fn consume(&mut self, topic: &str, within: Duration) -> Result<Vec<(u64, Value)>, Fault> {
        let topic = self.real(topic);
        self.with_awake(async |wire| wire.consume(&topic, within).await)
    }
}

impl Probes for Cluster {
    fn ask(&mut self, node: Member, question: &ProbeRequest) -> Result<ProbeResponse, Fault> {
        self.holds.iter().for_each(Holds::stop_checking);
        let topic = question.topic().map(|topic| self.real(topic)).unwrap_or_default();
        let answer = self.of_node(node, async |wire| wire.probe(node, &topic, question).await.map(Some))?;
        answer.ok_or_else(|| Fault::InDoubt(format!("{node} is not running")))
    }

    fn landmark(
        &mut self,
        node: Member,
        topic: Option<&str>,
        parameter: &ProbeParameter,
    ) -> Result<Option<i64>, Fault> {
        let topic = topic.map(|topic| self.real(topic));
        self.of_node(node, async |wire| wire.landmark(node, topic.as_deref(), parameter).await)
    }
}
