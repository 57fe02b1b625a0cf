//! The lab's driver for brokers' agents around one znode tree. Messages arrive at once, except at a paused broker.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::controller::{
    ControllerRequest, ControllerResponse, Endpoint, Heartbeat, NewTopic, RegisterBroker,
};
use highwater_core::partition::{AlterPartition, AlterPartitionResult, LeaderRecovery, PartitionState};
use highwater_core::{Instant, NodeId, Token, Uuid};
use highwater_lab::{Driver, Lab};
use highwater_node::message::MetadataUpdate;
use highwater_node::{NodeConfig, Roles};
use highwater_wire::ErrorCode;
use highwater_zookeeper_mode::{Agent, Config, Effect, Input, Order, Rules, Watched, ZkResponse, tree};

use crate::tree::Tree;

/// More steps than this indicate a livelock.
const STEPS_MAX: usize = 10_000;

/// The metadata that a broker's node would have.
#[derive(Debug, Default)]
pub(crate) struct Known {
    pub(crate) partitions: BTreeMap<(String, i32), PartitionState>,
    pub(crate) ids: BTreeMap<String, Uuid>,
    pub(crate) alive: BTreeSet<i32>,
    pub(crate) configs: BTreeMap<String, BTreeMap<String, String>>,
}

/// A broker.
pub(crate) struct Broker {
    pub(crate) agent: Agent,
    pub(crate) session: i64,
    pub(crate) known: Known,
    pub(crate) replies: BTreeMap<Token, Option<ControllerResponse>>,
    /// The broker epoch of its last registration.
    pub(crate) epoch: Option<i64>,
    seen: BTreeMap<Watched, Vec<(String, i64)>>,
}

pub(crate) struct World {
    pub(crate) tree: Tree,
    pub(crate) brokers: BTreeMap<i32, Broker>,
    /// The results of the controller's requests, by controller epoch.
    pub(crate) obeyed: Vec<(i32, ErrorCode)>,
    /// The response to this broker's next transaction is lost.
    pub(crate) loses_answer_of: Option<i32>,
    /// A suspended broker receives nothing, from ZooKeeper or from other brokers.
    pub(crate) lab: Lab<i32, (i32, Input)>,
    next_session: i64,
    orders: BTreeMap<Token, i32>,
}

impl World {
    pub(crate) fn new() -> Self {
        Self {
            tree: Tree::new(),
            brokers: BTreeMap::new(),
            obeyed: Vec::new(),
            loses_answer_of: None,
            lab: Lab::new(0),
            next_session: 0x100,
            orders: BTreeMap::new(),
        }
    }

    /// Registers `count` brokers in turn. The first becomes the controller.
    pub(crate) fn with_brokers(count: i32, rules: Rules) -> Self {
        let mut world = Self::new();
        for id in 1..=count {
            world.start(id, rules);
        }
        world
    }

    /// Starts a broker without registering it.
    pub(crate) fn add(&mut self, id: i32, rules: Rules) {
        let mut node = NodeConfig::new(NodeId(id), Roles::BROKER, "cluster", Uuid(id as u128), Vec::new());
        node.zookeeper = true;
        node.default_replication_factor = 3;
        node.leader_rebalance_interval = None;
        let config = Config { node, inter_broker_listener: "PLAINTEXT".into() };
        let broker = Broker {
            agent: Agent::new(config, rules, 7 + id as u64, self.lab.now),
            session: 0,
            known: Known::default(),
            replies: BTreeMap::new(),
            epoch: None,
            seen: BTreeMap::new(),
        };
        self.brokers.insert(id, broker);
        self.lab.crash(id);
        self.lab.start(id);
        self.connect(id);
    }

    pub(crate) fn start(&mut self, id: i32, rules: Rules) {
        self.add(id, rules);
        self.settle();
        self.register(id);
    }

    /// Gives a broker a new session.
    pub(crate) fn connect(&mut self, id: i32) {
        self.next_session += 1;
        let session = self.next_session;
        let broker = self.broker(id);
        (broker.session, broker.seen) = (session, BTreeMap::new());
        self.give(id, Input::Session(session));
        // Each watch fires once when it is set.
        Watched::ALL.into_iter().for_each(|watched| self.give(id, Input::Changed(watched)));
    }

    pub(crate) fn broker(&mut self, id: i32) -> &mut Broker {
        self.brokers.get_mut(&id).expect("a broker")
    }

    /// Kills a broker's process, and ends its session.
    pub(crate) fn kill(&mut self, id: i32) {
        self.lab.crash(id);
        self.end_session(id);
        self.settle();
    }

    /// Ends a broker's session without notifying it.
    pub(crate) fn end_session(&mut self, id: i32) {
        let session = self.broker(id).session;
        self.tree.end(session);
    }

    /// Sends a request from a broker's node to its agent.
    pub(crate) fn ask(&mut self, id: i32, request: ControllerRequest) -> Option<ControllerResponse> {
        let token = self.lab.token();
        self.give(id, Input::OfNode { token, request });
        self.settle();
        self.broker(id).replies.remove(&token).flatten()
    }

    pub(crate) fn register(&mut self, id: i32) -> Option<ControllerResponse> {
        let endpoint = Endpoint {
            name: "PLAINTEXT".into(),
            host: "h".into(),
            port: 9000 + id as u16,
            security_protocol: 0,
        };
        let request = RegisterBroker {
            id: NodeId(id),
            cluster: "cluster".into(),
            incarnation: Uuid(1),
            previous_broker_epoch: -1,
            listeners: vec![endpoint],
            features: BTreeMap::new(),
            rack: None,
            directories: Vec::new(),
        };
        let response = self.ask(id, ControllerRequest::RegisterBroker(request));
        if let Some(ControllerResponse::RegisterBroker(Ok(epoch))) = &response {
            self.broker(id).epoch = Some(*epoch);
        }
        response
    }

    pub(crate) fn heartbeat(&mut self, id: i32, want_shut_down: bool) -> Option<ControllerResponse> {
        let heartbeat = Heartbeat {
            id: NodeId(id),
            broker_epoch: self.broker(id).epoch.expect("registered"),
            metadata_offset: 0,
            want_fence: false,
            want_shut_down,
        };
        self.ask(id, ControllerRequest::Heartbeat(heartbeat))
    }

    /// Creates a topic through a broker, with a partition for each list of replicas.
    pub(crate) fn create(&mut self, id: i32, name: &str, replicas: &[&[i32]]) -> Option<ControllerResponse> {
        let topic = NewTopic {
            name: name.into(),
            partitions: -1,
            replication_factor: -1,
            assignments: replicas.iter().map(|ids| ids.iter().copied().map(NodeId).collect()).collect(),
            configs: Vec::new(),
        };
        self.ask(id, ControllerRequest::CreateTopics { topics: vec![topic], validate_only: false })
    }

    /// Sends an AlterPartition from a leader, based on its own metadata.
    pub(crate) fn alter(&mut self, leader: i32, topic: &str, isr: &[i32]) -> Option<AlterPartitionResult> {
        let broker = self.broker(leader);
        let state = broker.known.partitions[&(topic.to_owned(), 0)].clone();
        let ask = AlterPartition {
            leader: NodeId(leader),
            broker_epoch: broker.epoch.expect("registered"),
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr: isr.iter().map(|id| (NodeId(*id), -1)).collect(),
            recovery: LeaderRecovery::Recovered,
        };
        let id = broker.known.ids[topic];
        match self.ask(leader, ControllerRequest::AlterPartitions(vec![(id, 0, ask)])) {
            Some(ControllerResponse::AlterPartitions(Ok(mut results))) => {
                results.pop().map(|(_, _, result)| result)
            }
            _ => None,
        }
    }

    /// Makes a broker miss the changes so far on one watch.
    #[cfg(feature = "flaws")]
    pub(crate) fn misses(&mut self, id: i32, watched: Watched) {
        let now = self.tree.seen(watched);
        self.broker(id).seen.insert(watched, now);
    }

    /// Delivers a forged request from a controller.
    #[cfg(feature = "flaws")]
    pub(crate) fn order(&mut self, id: i32, order: Order) {
        let from = NodeId(id);
        self.carry_out(id, Effect::Order { to: from, broker_epoch: -1, address: Default::default(), order });
        self.settle();
    }

    /// The brokers that act as controller, with their epochs.
    pub(crate) fn controllers(&self) -> Vec<(i32, i32)> {
        let alive = self.brokers.iter().filter(|(id, _)| self.lab.is_up(**id));
        alive.filter_map(|(id, broker)| Some((*id, broker.agent.controller_epoch()?))).collect()
    }

    /// The leader and ISR of a topic's partition 0, according to the tree.
    pub(crate) fn state(&self, topic: &str) -> (i64, Vec<i64>) {
        let state = self.tree.json(&tree::state(topic, 0));
        let isr =
            state["isr"].as_array().expect("an ISR").iter().filter_map(serde_json::Value::as_i64).collect();
        (state["leader"].as_i64().expect("a leader"), isr)
    }

    /// Runs until nothing is left to do.
    pub(crate) fn settle(&mut self) {
        assert!(!self.is_restless(STEPS_MAX), "it never comes to rest");
    }

    /// Takes up to `steps` steps. Returns whether it could take them all.
    pub(crate) fn is_restless(&mut self, steps: usize) -> bool {
        (0..steps).all(|_| {
            self.fire_watches();
            self.step()
        })
    }

    /// Notifies each running broker of the changes that it has not seen.
    fn fire_watches(&mut self) {
        for (&id, broker) in &mut self.brokers {
            if self.lab.is_paused(id) {
                continue;
            }
            for watched in Watched::ALL {
                let state = self.tree.seen(watched);
                if broker.seen.insert(watched, state.clone()).is_some_and(|before| before != state) {
                    self.lab.schedule_for(id, self.lab.now, (id, Input::Changed(watched)));
                }
            }
        }
    }

    fn give(&mut self, id: i32, input: Input) {
        self.lab.schedule_for(id, self.lab.now, (id, input));
    }

    /// Calls an agent, and applies its effects.
    fn act(&mut self, id: i32, action: impl FnOnce(&mut Agent, Instant)) {
        let now = self.lab.now;
        action(&mut self.broker(id).agent, now);
        while let Some(effect) = self.broker(id).agent.poll() {
            self.carry_out(id, effect);
        }
    }

    fn carry_out(&mut self, id: i32, effect: Effect) {
        match effect {
            Effect::Ask { number, ask } => {
                let is_write = matches!(ask, highwater_zookeeper_mode::ZkRequest::Write(_));
                let session = self.broker(id).session;
                let mut answer = self.tree.ask(session, ask);
                if is_write && self.loses_answer_of == Some(id) {
                    self.loses_answer_of = None;
                    answer = ZkResponse::Lost;
                }
                self.give(id, Input::Answer { number, answer });
            }
            Effect::Tell(update) => self.broker(id).known.take(update),
            Effect::Reply { token, response } => {
                self.broker(id).replies.insert(token, response);
            }
            Effect::Forward { token, to, request } => {
                // The controller would respond directly to the node. Here the request is handled
                // synchronously.
                let inner = self.lab.token();
                self.give(to.0, Input::OfOthers { token: inner, request });
                self.settle();
                let response = self.broker(to.0).replies.remove(&inner).flatten();
                self.broker(id).replies.insert(token, response);
            }
            Effect::AskToStop { to, broker_epoch } => {
                let token = self.lab.token();
                self.orders.insert(token, id);
                let input = Input::ControlledShutdown { token, broker: NodeId(id), broker_epoch };
                self.give(to.0, input);
            }
            Effect::Shutdown { token, still_led } => {
                let asker = self.orders.remove(&token).expect("somebody asked");
                self.give(asker, Input::StillLed(still_led));
            }
            Effect::Order { to, order, .. } => {
                let epoch = match &order {
                    Order::LeaderAndIsr(request) => request.controller_epoch,
                    Order::UpdateMetadata(request) => request.controller_epoch,
                    Order::StopReplica(request) => request.controller_epoch,
                };
                let token = self.lab.token();
                self.orders.insert(token, epoch);
                self.give(to.0, Input::Order { token, order });
            }
            Effect::Obeyed { token, error } => {
                let epoch = self.orders.remove(&token).expect("it was ordered");
                self.obeyed.push((epoch, error));
            }
            Effect::Forget(_) | Effect::ForgetAll | Effect::Report(_) => {}
        }
    }
}

impl Driver for World {
    type Id = i32;
    type Event = (i32, Input);
    type Violation = String;

    fn lab(&mut self) -> &mut Lab<i32, (i32, Input)> {
        &mut self.lab
    }

    fn receive(&mut self, (id, input): (i32, Input)) {
        self.act(id, |agent, now| agent.handle(now, input));
    }

    /// Only retry timers fire. They are due within a second.
    fn deadline(&self, id: i32) -> Option<Instant> {
        self.brokers[&id].agent.deadline().filter(|at| *at < self.lab.after(1_000_000))
    }

    fn wake(&mut self, id: i32) {
        self.act(id, Agent::elapse);
    }

    fn is_ready(&self, index: usize) -> bool {
        !self.lab.is_paused(self.lab.queue[index].0)
    }
}

impl Known {
    /// Applies metadata as `highwater-node` does.
    fn take(&mut self, update: MetadataUpdate) {
        for name in update.removed {
            self.partitions.retain(|(topic, _), _| *topic != name);
            self.ids.remove(&name);
        }
        if let Some(brokers) = update.brokers {
            self.alive = brokers.alive.keys().map(|id| id.0).collect();
        }
        if update.is_complete {
            let named: BTreeSet<&String> = update.topics.iter().map(|topic| &topic.name).collect();
            self.partitions.retain(|(topic, _), _| named.contains(topic));
            self.ids.retain(|topic, _| named.contains(topic));
        }
        for topic in update.topics {
            self.ids.insert(topic.name.clone(), topic.id);
            for (index, state) in topic.partitions {
                let age = |state: &PartitionState| (state.leader_epoch, state.partition_epoch);
                let place = (topic.name.clone(), index);
                if self.partitions.get(&place).is_none_or(|known| age(known) < age(&state)) {
                    self.partitions.insert(place, state);
                }
            }
        }
        self.configs.extend(update.configs.into_iter().map(|(key, values)| (key.name, values)));
    }
}
