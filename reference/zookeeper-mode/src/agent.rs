//! Everything that one broker does through ZooKeeper.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use highwater_core::controller::{
    BrokerStatus, ConfigKey, ControllerError, ControllerRequest, ControllerResponse, Heartbeat,
    RegisterBroker,
};
use highwater_core::{Instant, NodeId, Rng, Token, Uuid};
use highwater_node::NodeConfig;
use highwater_node::message::MetadataUpdate;
use highwater_wire::{ErrorCode, Str};

use crate::broker::Subject;
use crate::elected::{Elected, not_controller};
use crate::member::{self, ControllerLookup, ControllerOwner};
use crate::message::{Effect, Input, Node, Order, RemainingPartitions, Watched, ZkRequest, ZkResponse};
use crate::rules::Rules;
use crate::tree;

/// The delay before a retry.
const RETRY: Duration = Duration::from_millis(50);

/// An agent's configuration.
#[derive(Debug, Clone)]
pub struct Config {
    /// The configuration of the broker's node.
    pub node: NodeConfig,
    /// The listener that brokers use to reach each other.
    pub inter_broker_listener: String,
}

/// An agent's outgoing effects, and its messages to itself.
#[derive(Debug, Default)]
pub(crate) struct Out {
    effects: VecDeque<Effect>,
    number: u64,
    /// Orders that this broker, as the controller, sends to itself.
    pub(crate) own_orders: VecDeque<Order>,
    /// The response to its own controlled shutdown request.
    own_still_led: Option<RemainingPartitions>,
}

impl Out {
    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    pub(crate) fn report(&mut self, what: String) {
        self.push(Effect::Report(what));
    }

    /// Sends a request to ZooKeeper. Returns the number that the response will carry.
    pub(crate) fn ask(&mut self, ask: ZkRequest) -> u64 {
        self.number += 1;
        self.push(Effect::Ask { number: self.number, ask });
        self.number
    }

    /// Responds to a controlled shutdown request. Without a token, the request is this broker's own.
    pub(crate) fn still_led(&mut self, token: Option<Token>, still_led: RemainingPartitions) {
        match token {
            Some(token) => self.push(Effect::Shutdown { token, still_led }),
            None => self.own_still_led = Some(still_led),
        }
    }
}

/// The purpose of a request to ZooKeeper.
#[derive(Debug)]
enum Purpose {
    /// To create this broker's znode.
    Register(Token),
    /// To check who owns that znode.
    SeeRegistration(Token),
    /// To become the controller.
    Race,
    /// To find the controller.
    SeeController,
    /// To read all configuration of this kind.
    AllConfigs(i8),
    /// To read the configuration change notifications.
    Notices,
    /// To read the configuration of these resources.
    Configs(Vec<ConfigKey>),
}

/// A broker's role in a ZooKeeper-mode cluster.
///
/// - `registered` and `elected` belong to `session`.
/// - An order is applied only after the configuration of every new topic in it has been read.
#[derive(Debug)]
pub struct Agent {
    config: Config,
    rules: Rules,
    rng: Rng,
    now: Instant,
    session: Option<i64>,
    pending: BTreeMap<u64, Purpose>,
    /// The broker's details, from its last registration request.
    broker: tree::Broker,
    registered: Option<i64>,
    controller_owner: ControllerOwner,
    elected: Option<Elected>,
    subject: Subject,
    orders: VecDeque<(Option<Token>, Order)>,
    /// Configuration reads in flight that block orders: the initial load, or a read for the first order.
    unread_configs: BTreeSet<u64>,
    last_notice: Option<String>,
    topics: BTreeSet<Uuid>,
    /// The heartbeat that requested shutdown and is waiting for the controller.
    stopping: Option<Token>,
    retry_at: Option<Instant>,
    out: Out,
}

impl Agent {
    /// Creates an agent without a session. `seed` determines topic ids and replica placement.
    pub fn new(config: Config, rules: Rules, seed: u64, now: Instant) -> Self {
        Self {
            config,
            rules,
            rng: Rng::new(seed),
            now,
            session: None,
            pending: BTreeMap::new(),
            broker: tree::Broker::default(),
            registered: None,
            controller_owner: ControllerOwner::Unknown,
            elected: None,
            subject: Subject::default(),
            orders: VecDeque::new(),
            unread_configs: BTreeSet::new(),
            last_notice: None,
            topics: BTreeSet::new(),
            stopping: None,
            retry_at: None,
            out: Out::default(),
        }
    }

    /// Sets the wall-clock time at `now`, in milliseconds since 1970, for the timestamps in znodes.
    pub fn set_clock(&mut self, now: Instant, wall_ms: i64) {
        self.config.node.set_clock(now, wall_ms);
    }

    /// Handles an input at time `now`, which never goes backwards.
    pub fn handle(&mut self, now: Instant, input: Input) {
        self.now = self.now.max(now);
        match input {
            Input::Session(session) => self.begin(session),
            Input::Expired => self.expire(),
            Input::Answer { number, answer } => self.answered(number, answer),
            Input::Changed(watched) => self.changed(watched),
            Input::OfNode { token, request } => self.ask_for_node(token, request),
            Input::OfOthers { token, request } => self.ask_controller(token, request),
            Input::ControlledShutdown { token, broker, broker_epoch } => {
                self.stop_broker(Some(token), broker, broker_epoch);
            }
            Input::StillLed(still_led) => self.out.own_still_led = Some(still_led),
            Input::Order { token, order } => self.orders.push_back((Some(token), order)),
        }
        self.settle();
    }

    /// Takes the oldest pending effect.
    pub fn poll(&mut self) -> Option<Effect> {
        self.out.effects.pop_front()
    }

    /// When [`Agent::elapse`] should be called next.
    pub fn deadline(&self) -> Option<Instant> {
        self.retry_at.into_iter().chain(self.elected.as_ref().and_then(Elected::deadline)).min()
    }

    /// Fires the timers that are due.
    pub fn elapse(&mut self, now: Instant) {
        self.now = self.now.max(now);
        if self.retry_at.is_some_and(|at| at <= self.now) {
            self.retry_at = None;
            self.look_at_controller();
        }
        if let Some(elected) = &mut self.elected {
            elected.elapse(self.now, &self.config, &mut self.out);
        }
        self.settle();
    }

    /// The epoch in which this broker is, or is about to be, the controller.
    pub fn controller_epoch(&self) -> Option<i32> {
        self.elected.as_ref().map(Elected::epoch)
    }

    /// The broker epoch, if it is registered.
    pub fn broker_epoch(&self) -> Option<i64> {
        self.registered
    }

    // ---- sessions ----

    fn begin(&mut self, session: i64) {
        self.expire();
        self.session = Some(session);
        self.ask(ZkRequest::Children(tree::CONFIG_CHANGES.to_owned()), Purpose::Notices);
        [ConfigKey::TOPIC, ConfigKey::BROKER].into_iter().for_each(|kind| self.read_all_configs(kind));
    }

    /// Drops all state that belongs to the session (zk-controller/session/2).
    fn expire(&mut self) {
        for (_, purpose) in std::mem::take(&mut self.pending) {
            if let Purpose::Register(token) | Purpose::SeeRegistration(token) = purpose {
                let refusal = not_registered("the ZooKeeper session has ended");
                self.out.push(registration(token, Err(refusal)));
            }
        }
        self.unread_configs.clear();
        (self.session, self.registered, self.last_notice) = (None, None, None);
        self.resign();
    }

    fn resign(&mut self) {
        self.controller_owner = ControllerOwner::Unknown;
        if let Some(elected) = self.elected.take() {
            self.out.report(format!("no longer the controller; was controller in epoch {}", elected.epoch()));
            elected.end(self.now, &mut self.out);
        }
    }

    // ---- ZooKeeper ----

    fn ask(&mut self, ask: ZkRequest, purpose: Purpose) -> u64 {
        let number = self.out.ask(ask);
        self.pending.insert(number, purpose);
        number
    }

    fn timestamp_ms(&self) -> i64 {
        self.config.node.timestamp_ms(self.now)
    }

    fn answered(&mut self, number: u64, answer: ZkResponse) {
        let Some(session) = self.session else { return };
        let Some(purpose) = self.pending.remove(&number) else {
            if let Some(elected) = &mut self.elected
                && elected.answer(self.now, number, answer, &self.config, &mut self.out).is_err()
            {
                self.resign();
                self.look_at_controller();
            }
            return;
        };
        let id = self.config.node.node_id;
        let blocks_orders = self.unread_configs.remove(&number);
        match purpose {
            Purpose::Register(token) => {
                // Whatever the result, what counts is who owns the znode.
                self.ask(ZkRequest::Get(vec![tree::broker(id)]), Purpose::SeeRegistration(token));
            }
            Purpose::SeeRegistration(token) => {
                let registered = match &answer {
                    ZkResponse::Nodes(nodes) => {
                        let node = nodes.first().and_then(Option::as_ref);
                        member::registered(self.rules, id, session, node)
                    }
                    _ => Err(not_registered("ZooKeeper did not respond")),
                };
                self.registered = registered.as_ref().ok().copied();
                self.out.push(registration(token, registered));
            }
            Purpose::Race => self.look_at_controller(),
            Purpose::SeeController => self.see_controller(session, &answer),
            Purpose::AllConfigs(kind) => {
                // Retry on failure, because all orders wait for this read.
                let ZkResponse::Children(nodes) = answer else { return self.read_all_configs(kind) };
                let configs = nodes.into_iter().map(|(name, node)| {
                    let name = if kind == ConfigKey::TOPIC { &name } else { tree::configured_broker(&name) };
                    (ConfigKey { kind, name: name.to_owned() }, Some(node))
                });
                self.tell_configs(configs.collect());
            }
            Purpose::Notices => self.take_notices(answer),
            Purpose::Configs(keys) => match answer {
                ZkResponse::Nodes(nodes) => self.tell_configs(keys.into_iter().zip(nodes).collect()),
                _ => {
                    let again = self.read_configs(keys);
                    self.unread_configs.extend(blocks_orders.then_some(again));
                }
            },
        }
    }

    fn changed(&mut self, watched: Watched) {
        if self.session.is_none() {
            return;
        }
        match watched {
            Watched::Controller => self.look_at_controller(),
            Watched::Configs => {
                self.ask(ZkRequest::Children(tree::CONFIG_CHANGES.to_owned()), Purpose::Notices);
            }
            _ => {}
        }
        if let Some(elected) = &mut self.elected {
            elected.changed(watched, &mut self.out);
        }
    }

    // ---- the race ----

    fn look_at_controller(&mut self) {
        if self.session.is_some() {
            self.ask(member::look(), Purpose::SeeController);
        }
    }

    fn see_controller(&mut self, session: i64, answer: &ZkResponse) {
        let id = self.config.node.node_id;
        match member::looked(self.rules, id, session, self.timestamp_ms(), answer) {
            Ok(ControllerLookup::Won(win)) => {
                if self.controller_owner != ControllerOwner::Own {
                    self.controller_owner = ControllerOwner::Own;
                    let rng = Rng::new(self.rng.roll());
                    self.elected = Some(Elected::new(self.rules, win, rng, &mut self.out));
                }
            }
            Ok(ControllerLookup::Lost(other)) => {
                self.resign();
                self.controller_owner = ControllerOwner::Of(other);
            }
            Ok(ControllerLookup::Try(ops)) => {
                self.resign();
                self.ask(ZkRequest::Write(vec![ops]), Purpose::Race);
            }
            Err(why) => {
                self.out.report(format!("looking for the controller: {why}"));
                self.retry_at = Some(self.now + RETRY);
            }
        }
    }

    // ---- requests from the node ----

    fn ask_for_node(&mut self, token: Token, request: ControllerRequest) {
        match request {
            ControllerRequest::RegisterBroker(requested) => self.register(token, requested),
            ControllerRequest::Heartbeat(heartbeat) => self.heartbeat(token, heartbeat),
            request => match self.controller_owner {
                ControllerOwner::Own => self.ask_controller(token, request),
                ControllerOwner::Of(to) => self.out.push(Effect::Forward { token, to, request }),
                ControllerOwner::Unknown => self.out.push(Effect::Reply { token, response: None }),
            },
        }
    }

    fn register(&mut self, token: Token, request: RegisterBroker) {
        if self.session.is_none() {
            // The node will retry soon.
            return self.out.push(Effect::Reply { token, response: None });
        }
        self.broker = tree::Broker { endpoints: request.listeners, rack: request.rack };
        let ask = member::register(self.config.node.node_id, &self.broker, self.timestamp_ms());
        self.ask(ask, Purpose::Register(token));
    }

    /// A broker is alive as long as its session is. Before it shuts down, its leaderships are moved.
    fn heartbeat(&mut self, token: Token, heartbeat: Heartbeat) {
        if self.registered != Some(heartbeat.broker_epoch) {
            let refusal = not_registered("its ZooKeeper session has ended");
            let response = Some(ControllerResponse::Heartbeat(Err(refusal)));
            return self.out.push(Effect::Reply { token, response });
        }
        if !heartbeat.want_shut_down {
            return self.out.push(heartbeat_reply(token, heartbeat.want_fence, false));
        }
        self.stopping = Some(token);
        match self.controller_owner {
            ControllerOwner::Own => self.stop_broker(None, self.config.node.node_id, heartbeat.broker_epoch),
            ControllerOwner::Of(to) => {
                self.out.push(Effect::AskToStop { to, broker_epoch: heartbeat.broker_epoch });
            }
            ControllerOwner::Unknown => self.out.own_still_led = Some(Err(ErrorCode::NOT_CONTROLLER)),
        }
    }

    // ---- as the controller ----

    fn ask_controller(&mut self, token: Token, request: ControllerRequest) {
        match &mut self.elected {
            Some(elected) => elected.ask(self.now, token, request, &self.config, &mut self.out),
            None => {
                let response = Some(request.refused(not_controller()));
                self.out.push(Effect::Reply { token, response });
            }
        }
    }

    fn stop_broker(&mut self, token: Option<Token>, broker: NodeId, broker_epoch: i64) {
        match &mut self.elected {
            Some(elected) => {
                let broker = (broker, broker_epoch);
                elected.stop_broker(self.now, token, broker, &self.config, &mut self.out);
            }
            None => self.out.still_led(token, Err(ErrorCode::NOT_CONTROLLER)),
        }
    }

    // ---- under a controller ----

    /// Does the follow-up work after a step.
    fn settle(&mut self) {
        if let Some(still_led) = self.out.own_still_led.take()
            && let Some(token) = self.stopping.take()
        {
            let effect = match still_led {
                Ok(led) => heartbeat_reply(token, false, led.is_empty()),
                Err(code) => {
                    let message = format!("the controller did not move its partition leaderships: {code}");
                    let refusal = ControllerError { code: ErrorCode::NOT_CONTROLLER.0, message };
                    let response = Some(ControllerResponse::Heartbeat(Err(refusal)));
                    Effect::Reply { token, response }
                }
            };
            self.out.push(effect);
        }
        let own = std::mem::take(&mut self.out.own_orders);
        self.orders.extend(own.into_iter().map(|order| (None, order)));
        while self.unread_configs.is_empty() {
            let Some((token, order)) = self.orders.pop_front() else { return };
            let new = self.new_topics(&order);
            if !new.is_empty() && self.session.is_some() {
                let number = self.read_configs(new);
                self.unread_configs.insert(number);
                return self.orders.push_front((token, order));
            }
            let error = match self.subject.take(self.rules, self.registered, &order) {
                Ok(update) => {
                    self.out.push(Effect::Tell(update));
                    ErrorCode::NONE
                }
                Err(error) => error,
            };
            if let Some(token) = token {
                self.out.push(Effect::Obeyed { token, error });
            }
        }
    }

    /// Returns the order's topics that this broker has not seen before, and marks them as seen.
    fn new_topics(&mut self, order: &Order) -> Vec<ConfigKey> {
        let new = |(id, name): (Uuid, &Str)| self.topics.insert(id).then(|| ConfigKey::topic(name));
        match order {
            Order::LeaderAndIsr(request) => {
                request.topic_states.iter().map(|it| (it.topic_id, &it.topic_name)).filter_map(new).collect()
            }
            Order::UpdateMetadata(request) => {
                request.topic_states.iter().map(|it| (it.topic_id, &it.topic_name)).filter_map(new).collect()
            }
            Order::StopReplica(_) => Vec::new(),
        }
    }

    // ---- configuration ----

    /// Reads all configuration of one kind. Orders wait for the response.
    fn read_all_configs(&mut self, kind: i8) {
        let path = if kind == ConfigKey::TOPIC { tree::TOPIC_CONFIGS } else { tree::BROKER_CONFIGS };
        let number = self.ask(ZkRequest::Children(path.to_owned()), Purpose::AllConfigs(kind));
        self.unread_configs.insert(number);
    }

    fn read_configs(&mut self, keys: Vec<ConfigKey>) -> u64 {
        let path = |key: &ConfigKey| match key.kind {
            ConfigKey::TOPIC => tree::topic_config(&key.name),
            _ => tree::broker_config(&key.name),
        };
        let paths = keys.iter().map(path).collect();
        self.ask(ZkRequest::Get(paths), Purpose::Configs(keys))
    }

    fn tell_configs(&mut self, found: Vec<(ConfigKey, Option<Node>)>) {
        let mut configs = Vec::with_capacity(found.len());
        for (key, node) in found {
            let values = match tree::decode_config(node.as_ref().map_or(&[], |node| &node.data)) {
                Ok(values) => values,
                Err(why) => {
                    self.out.report(format!("the configuration of {}: {why}", key.name));
                    continue;
                }
            };
            if let Some(elected) = &mut self.elected {
                elected.config_read(self.now, &key, &values, &mut self.out);
            }
            configs.push((key, values));
        }
        if !configs.is_empty() {
            self.out.push(Effect::Tell(MetadataUpdate { configs, ..MetadataUpdate::default() }));
        }
    }

    /// Reads the configuration that changed since the last notification processed.
    fn take_notices(&mut self, answer: ZkResponse) {
        let ZkResponse::Children(mut notices) = answer else { return };
        notices.sort_by(|one, other| one.0.cmp(&other.0));
        let last = notices.last().map(|(name, _)| name.clone());
        // The initial load covers changes from before this session.
        let Some(seen) = self.last_notice.take() else {
            self.last_notice = Some(last.unwrap_or_default());
            return;
        };
        let mut keys = BTreeSet::new();
        for (name, node) in notices.iter().filter(|(name, _)| *name > seen) {
            match tree::decode_config_change(&node.data) {
                Ok(entity) => match entity.split_once('/') {
                    Some(("topics", topic)) => _ = keys.insert(ConfigKey::topic(topic)),
                    Some(("brokers", broker)) => {
                        let name = tree::configured_broker(broker).to_owned();
                        keys.insert(ConfigKey { kind: ConfigKey::BROKER, name });
                    }
                    // Quotas for users, clients and addresses.
                    _ => {}
                },
                Err(why) => self.out.report(format!("{}/{name}: {why}", tree::CONFIG_CHANGES)),
            }
        }
        self.last_notice = Some(last.filter(|last| *last > seen).unwrap_or(seen));
        if !keys.is_empty() {
            self.read_configs(keys.into_iter().collect());
        }
    }
}

fn not_registered(why: &str) -> ControllerError {
    /// Kafka's error code BROKER_ID_NOT_REGISTERED.
    const NOT_REGISTERED: i16 = 102;
    ControllerError { code: NOT_REGISTERED, message: format!("the broker is not registered: {why}") }
}

fn registration(token: Token, registered: Result<i64, ControllerError>) -> Effect {
    Effect::Reply { token, response: Some(ControllerResponse::RegisterBroker(registered)) }
}

fn heartbeat_reply(token: Token, fenced: bool, should_shut_down: bool) -> Effect {
    let status = BrokerStatus { caught_up: true, fenced, should_shut_down };
    Effect::Reply { token, response: Some(ControllerResponse::Heartbeat(Ok(status))) }
}
