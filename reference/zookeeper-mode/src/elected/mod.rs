//! The ZooKeeper-elected controller. It restores its state, decides, writes and notifies brokers, in that
//! order.
//!
//! | state | event | next state | action |
//! |---|---|---|---|
//! | restoring | the whole tree is read | active | moves leaderships off dead brokers; sends all brokers the full state |
//! | restoring | the connection is lost | restoring | reads again |
//! | active | a request arrives, or a broker joins or leaves | active | decides, and writes once the previous write is done |
//! | active | a write succeeds | active | notifies brokers, then responds |
//! | active | a write hits a version mismatch, or its outcome is unknown | restoring | responds with NotController, so that senders retry |
//! | any | `/controller_epoch` has changed | deposed | responds with NotController |
//!
//! The controller core runs ahead of the writes, and bases each decision on the previous one. `image` lags
//! behind it, and matches the tree once the write in flight succeeds. All decisions made in the meantime form
//! the next write.

mod notify;
pub(crate) mod restore;
mod size;
mod write;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use highwater_core::controller::{
    self, ConfigKey, Controller, ControllerError, ControllerRequest, ControllerResponse, Effect as Decided,
    Heartbeat, Image, MetadataRecord, NO_LEADER, PartitionRecord, PartitionRegistration, TopicReference,
};
use highwater_core::{Epoch, Extent, Instant, NodeId, Offset, Rng, Token, Uuid};
use highwater_wire::ErrorCode;

use crate::agent::{Config, Out};
use crate::member::Win;
use crate::message::{Effect, Op, RemainingPartitions, Watched, ZkRequest, ZkResponse};
use crate::rules::{EpochSource, Rules, StaleVersion, TreeFence};
use crate::tree;
use notify::{Changes, RequestBuilder};
use restore::{Restore, Restored};
use write::{UntrackedZnodes, Writer, transactions};

/// The delay before the tree is reloaded after a failure.
const RETRY: Duration = Duration::from_millis(50);

/// ZooKeeper sessions decide whether brokers are alive, so the core's own sessions never expire.
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The age at which a configuration change notification may be deleted. As in Kafka, every broker has read it
/// by then.
const NOTICE_MAX_MS: i64 = 15 * 60 * 1000;

/// A live broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Live {
    /// The creation zxid of its znode.
    pub(crate) epoch: i64,
    pub(crate) broker: tree::Broker,
}

/// The sender of a request that is waiting for the core.
#[derive(Debug, Clone, Copy)]
enum Requester {
    /// An external sender, which the driver identifies by this token.
    Outside(Token),
    /// A broker in controlled shutdown. Without a token, it is this broker.
    Stopping(Option<Token>, NodeId),
    /// The controller itself.
    Nobody,
}

/// A controller.
#[derive(Debug)]
pub(crate) struct Elected {
    rules: Rules,
    win: Win,
    rng: Rng,
    state: State,
    retry_at: Option<Instant>,
    /// In the flawed protocol, the request that rereads the epoch.
    adopting: Option<u64>,
}

#[derive(Debug)]
enum State {
    Restoring(Box<Restore>),
    Active(Box<Active>),
}

/// Another controller has taken over.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Deposed;

/// An active controller.
///
/// - `image` matches the tree once `writing` completes. `queue` holds the decisions made since.
#[derive(Debug)]
struct Active {
    core: Controller,
    image: Image,
    notes: UntrackedZnodes,
    live: BTreeMap<NodeId, Live>,
    waits_for_brokers: bool,
    queue: VecDeque<Vec<MetadataRecord>>,
    /// Operations that do not come from the core's decisions.
    repairs: Vec<Op>,
    /// The end offset of the decisions so far.
    decided: Offset,
    writing: Option<Writing>,
    changes: Changes,
    waiting: BTreeMap<Token, Requester>,
    next_token: Token,
    /// Reads in flight, each with the number of writes issued before it.
    reading: BTreeMap<u64, (Watched, u64)>,
    writes: u64,
}

#[derive(Debug)]
struct Writing {
    number: u64,
    end: Offset,
}

/// The record that creates a partition in its current state.
pub(crate) fn registration(
    topic: Uuid,
    partition: i32,
    registration: &PartitionRegistration,
) -> PartitionRecord {
    let state = &registration.state;
    PartitionRecord {
        partition,
        topic,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        removing: registration.removing.clone(),
        adding: registration.adding.clone(),
        leader: state.leader.map_or(NO_LEADER, |leader| leader.0),
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        directories: Vec::new(),
        recovery: state.recovery as i8,
        elr: None,
        last_known_elr: None,
    }
}

impl Elected {
    pub(crate) fn new(rules: Rules, win: Win, rng: Rng, out: &mut Out) -> Self {
        let state = State::Restoring(Box::new(Restore::begin(out)));
        Self { rules, win, rng, state, retry_at: None, adopting: None }
    }

    /// The epoch that it won.
    pub(crate) fn epoch(&self) -> i32 {
        self.win.epoch
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let core = match &self.state {
            State::Active(active) => active.core.deadline(),
            State::Restoring(_) => None,
        };
        core.into_iter().chain(self.retry_at).min()
    }

    pub(crate) fn elapse(&mut self, now: Instant, config: &Config, out: &mut Out) {
        if self.retry_at.is_some_and(|at| at <= now) {
            self.retry_at = None;
            self.state = State::Restoring(Box::new(Restore::begin(out)));
        }
        if let State::Active(active) = &mut self.state {
            active.core.elapse(now);
        }
        self.pump(now, config, out);
    }

    /// Reloads the tree after a delay. Pending requests are rejected, so that their senders retry.
    fn restore_again(&mut self, now: Instant, why: &str, out: &mut Out) {
        out.report(format!("the controller of epoch {} is reloading the tree: {why}", self.win.epoch));
        self.refuse_all(now, out);
        // With no request in flight, every response is ignored.
        self.state = State::Restoring(Box::default());
        self.retry_at = Some(now + RETRY);
    }

    /// Rejects all pending requests with NotController.
    fn refuse_all(&mut self, now: Instant, out: &mut Out) {
        let State::Active(active) = &mut self.state else { return };
        active.core.unlead(now);
        active.answer(out);
    }

    /// Steps down as the controller.
    pub(crate) fn end(mut self, now: Instant, out: &mut Out) {
        self.refuse_all(now, out);
        out.push(Effect::ForgetAll);
    }

    /// Handles a response from ZooKeeper.
    pub(crate) fn answer(
        &mut self,
        now: Instant,
        number: u64,
        answer: ZkResponse,
        config: &Config,
        out: &mut Out,
    ) -> Result<(), Deposed> {
        if self.adopting == Some(number) {
            self.adopt(now, &answer, out);
            return Ok(());
        }
        match &mut self.state {
            State::Restoring(restore) => match restore.take(number, answer, &mut self.rng, out) {
                Ok(None) => {}
                Ok(Some(restored)) => self.begin(now, restored, config, out),
                Err(why) => self.restore_again(now, &why, out),
            },
            State::Active(active) if active.reading.contains_key(&number) => {
                let restores = active.read(now, number, answer, config, out);
                if let Err(why) = restores {
                    self.restore_again(now, &why, out);
                }
            }
            State::Active(active)
                if active.writing.as_ref().is_some_and(|writing| writing.number == number) =>
            {
                return self.written(now, answer, config, out);
            }
            State::Active(_) => {}
        }
        self.pump(now, config, out);
        Ok(())
    }

    /// Becomes active once the tree has been read.
    fn begin(&mut self, now: Instant, restored: Restored, config: &Config, out: &mut Out) {
        let Restored { image, live, gone, notes, repairs, deletions, waits_for_brokers } = restored;
        let settings = controller_config(config);
        let rng = Rng::new(self.rng.roll());
        let mut core = Controller::open(settings, controller::Rules::default(), image.clone(), 0, rng, now)
            .without_reassignment();
        core.lead(now, Epoch::from(self.win.epoch), 0);
        core.committed(now, 1);
        let mut active = Active {
            core,
            image,
            notes,
            live,
            waits_for_brokers,
            queue: VecDeque::new(),
            repairs,
            decided: 1,
            writing: None,
            changes: Changes { everything: true, ..Changes::default() },
            waiting: BTreeMap::new(),
            next_token: 0,
            reading: BTreeMap::new(),
            writes: 0,
        };
        out.report(format!(
            "controller of epoch {}: {} brokers, {} topics",
            self.win.epoch,
            active.live.len(),
            active.image.topics().len()
        ));
        for broker in gone {
            active.ask(now, Requester::Nobody, ControllerRequest::UnregisterBroker(broker));
        }
        active.delete(now, deletions);
        self.state = State::Active(Box::new(active));
        // Changes during the restore were ignored, so check for them.
        for watched in [Watched::Brokers, Watched::Topics, Watched::Deletions] {
            self.changed(watched, out);
        }
        self.pump(now, config, out);
    }

    /// Handles the response to a write.
    fn written(
        &mut self,
        now: Instant,
        answer: ZkResponse,
        config: &Config,
        out: &mut Out,
    ) -> Result<(), Deposed> {
        let State::Active(active) = &mut self.state else { return Ok(()) };
        match answer {
            ZkResponse::Written => active.done(now, config, self.win.epoch, out),
            ZkResponse::Refused { path, by_version: true } if path == tree::CONTROLLER_EPOCH => {
                match self.rules.epoch_source() {
                    EpochSource::OwnWin => return Err(Deposed),
                    EpochSource::Watched => {
                        self.refuse_all(now, out);
                        self.state = State::Restoring(Box::default());
                        self.adopting =
                            Some(out.ask(ZkRequest::Get(vec![tree::CONTROLLER_EPOCH.to_owned()])));
                    }
                }
            }
            ZkResponse::Refused { path, by_version: true }
                if self.rules.stale_version() == StaleVersion::IsKept =>
            {
                out.report(format!("{path} has a different version; the request is rejected"));
                active.take_back(now, self.win.epoch, out);
            }
            ZkResponse::Refused { path, by_version } => {
                let found = if by_version { "another version" } else { "other nodes" };
                self.restore_again(now, &format!("{path} has {found} than expected"), out);
            }
            _ => self.restore_again(now, "the outcome of the last write is unknown", out),
        }
        self.pump(now, config, out);
        Ok(())
    }

    /// The flaw: continues in whatever epoch is in the tree.
    fn adopt(&mut self, now: Instant, answer: &ZkResponse, out: &mut Out) {
        self.adopting = None;
        if let ZkResponse::Nodes(nodes) = answer
            && let [Some(node)] = &nodes[..]
            && let Ok(epoch) = tree::decode_epoch(&node.data)
        {
            self.win = Win { epoch, version: node.stat.version };
        }
        self.restore_again(now, "the tree has a different controller epoch", out);
    }

    /// Handles a possible change to a watched path.
    pub(crate) fn changed(&mut self, watched: Watched, out: &mut Out) {
        let State::Active(active) = &mut self.state else { return };
        let ask = match watched {
            Watched::Brokers => ZkRequest::Children(tree::BROKER_IDS.to_owned()),
            Watched::Topics => ZkRequest::Names(tree::TOPICS.to_owned()),
            Watched::Deletions => ZkRequest::Names(tree::DELETE_TOPICS.to_owned()),
            Watched::Directories => ZkRequest::Names(tree::DIRECTORY_EVENTS.to_owned()),
            Watched::Configs => ZkRequest::Children(tree::CONFIG_CHANGES.to_owned()),
            Watched::Controller => return,
        };
        let number = out.ask(ask);
        active.reading.insert(number, (watched, active.writes));
    }

    /// Checks configuration that was read from the tree. If it differs from what this controller knows,
    /// another client wrote it.
    pub(crate) fn config_read(
        &mut self,
        now: Instant,
        key: &ConfigKey,
        values: &BTreeMap<String, String>,
        out: &mut Out,
    ) {
        let State::Active(active) = &self.state else { return };
        let known = active.image.configs().get(key);
        let is_known = known.map_or(values.is_empty(), |known| known == values);
        let is_topic_gone = key.kind == ConfigKey::TOPIC && active.image.topic_id(&key.name).is_none();
        if active.is_idle() && !is_known && !is_topic_gone {
            self.restore_again(now, "another client changed the configuration", out);
        }
    }

    /// Handles a request to the active controller.
    pub(crate) fn ask(
        &mut self,
        now: Instant,
        token: Token,
        request: ControllerRequest,
        config: &Config,
        out: &mut Out,
    ) {
        let refusal = match (&self.state, &request) {
            (State::Restoring(_), _) => Some(not_controller()),
            (_, ControllerRequest::UnregisterBroker(_) | ControllerRequest::UpdateFeatures { .. }) => {
                let message = "this is not supported in ZooKeeper mode".to_owned();
                Some(ControllerError { code: ErrorCode::UNSUPPORTED_VERSION.0, message })
            }
            (State::Active(active), _) => size::check(active.core.image(), &request).err(),
        };
        if let Some(refusal) = refusal {
            out.push(Effect::Reply { token, response: Some(request.refused(refusal)) });
            return;
        }
        if let State::Active(active) = &mut self.state {
            active.ask(now, Requester::Outside(token), request);
        }
        self.pump(now, config, out);
    }

    /// Moves the leaderships of a broker that is shutting down. Without a token, it is this controller's own
    /// broker.
    pub(crate) fn stop_broker(
        &mut self,
        now: Instant,
        token: Option<Token>,
        (broker, epoch): (NodeId, i64),
        config: &Config,
        out: &mut Out,
    ) {
        let State::Active(active) = &mut self.state else {
            return out.still_led(token, Err(ErrorCode::NOT_CONTROLLER));
        };
        let broker_epoch = match epoch {
            -1 => active.live.get(&broker).map_or(-1, |live| live.epoch),
            epoch => epoch,
        };
        let heartbeat = Heartbeat {
            id: broker,
            broker_epoch,
            metadata_offset: Offset::MAX,
            want_fence: false,
            want_shut_down: true,
        };
        active.ask(now, Requester::Stopping(token, broker), ControllerRequest::Heartbeat(heartbeat));
        self.pump(now, config, out);
    }

    /// Writes the queued decisions, unless a write is in flight.
    fn pump(&mut self, now: Instant, config: &Config, out: &mut Out) {
        while let State::Active(active) = &mut self.state {
            active.answer(out);
            let is_due = !active.queue.is_empty() || !active.repairs.is_empty() || active.changes.any();
            if active.writing.is_some() || !is_due {
                return;
            }
            match active.compose(self.win.epoch) {
                Err(why) => return self.restore_again(now, &why, out),
                Ok(ops) if ops.is_empty() => active.done(now, config, self.win.epoch, out),
                Ok(ops) => {
                    let path = tree::CONTROLLER_EPOCH.to_owned();
                    let fence = Op::Check { path, version: self.win.version };
                    let fence = (self.rules.tree_fence() == TreeFence::EpochVersion).then_some(&fence);
                    let number = out.ask(ZkRequest::Write(transactions(ops, fence)));
                    active.writing = Some(Writing { number, end: active.decided });
                    active.writes += 1;
                }
            }
        }
    }
}

pub(crate) fn not_controller() -> ControllerError {
    let message = "this broker is not the active controller".to_owned();
    ControllerError { code: ControllerError::NOT_CONTROLLER, message }
}

impl Active {
    /// Whether the image matches the tree.
    fn is_idle(&self) -> bool {
        self.writing.is_none() && self.queue.is_empty()
    }

    fn ask(&mut self, now: Instant, asker: Requester, request: ControllerRequest) {
        let token = self.next_token;
        self.next_token += 1;
        self.waiting.insert(token, asker);
        self.core.handle(now, token, request);
    }

    /// Drains the core's effects: queues its decisions and sends its responses.
    fn answer(&mut self, out: &mut Out) {
        while let Some(effect) = self.core.poll() {
            match effect {
                Decided::Append { epoch, records, .. } => {
                    let end = self.decided + records.len() as Offset;
                    self.core.appended(Extent { epoch, base: self.decided, end });
                    self.decided = end;
                    self.queue.push_back(records);
                }
                Decided::Reply { token, response } => match self.waiting.remove(&token) {
                    Some(Requester::Outside(token)) => {
                        out.push(Effect::Reply { token, response: Some(response) });
                    }
                    Some(Requester::Stopping(token, broker)) => {
                        out.still_led(token, self.still_led(broker, &response));
                    }
                    Some(Requester::Nobody) | None => {}
                },
            }
        }
    }

    /// The partitions that a broker still leads and that others could lead. The decision is already written
    /// at this point.
    fn still_led(&self, broker: NodeId, response: &ControllerResponse) -> RemainingPartitions {
        if let ControllerResponse::Heartbeat(Err(error)) = response {
            return Err(ErrorCode(error.code));
        }
        let led = self.image.hosted_by(broker).filter_map(|(topic, index)| {
            let state = self.image.partition(topic, index)?;
            let is_led = state.leader == Some(broker) && state.replicas.len() > 1;
            is_led
                .then(|| (self.image.topic(topic).map(|topic| topic.name.clone()).unwrap_or_default(), index))
        });
        Ok(led.collect())
    }

    /// Applies all queued decisions, and returns the operations that write them.
    fn compose(&mut self, controller_epoch: i32) -> Result<Vec<Op>, String> {
        let ops = std::mem::take(&mut self.repairs);
        let (image, notes, changes) = (&mut self.image, &mut self.notes, &mut self.changes);
        let mut writer = Writer { image, notes, changes, controller_epoch, ops };
        for records in self.queue.drain(..) {
            writer.decision(&records).map_err(|error| error.to_string())?;
        }
        Ok(writer.ops)
    }

    /// Completes a write: notifies the brokers, then the senders of the requests.
    fn done(&mut self, now: Instant, config: &Config, epoch: i32, out: &mut Out) {
        let end = self.writing.take().map_or(self.decided, |writing| writing.end);
        let changes = std::mem::take(&mut self.changes);
        if changes.any() {
            let (me, listener) = (config.node.node_id, config.inter_broker_listener.as_str());
            let teller = RequestBuilder { image: &self.image, live: &self.live, me, epoch, listener };
            for (to, order) in teller.orders(&changes) {
                if to == me {
                    out.own_orders.push_back(order);
                } else if let (Some(address), Some(live)) = (teller.address(to), self.live.get(&to)) {
                    out.push(Effect::Order { to, broker_epoch: live.epoch, address, order });
                }
            }
        }
        self.core.committed(now, end);
    }

    /// The flaw: rolls back the decisions but keeps the stale versions.
    fn take_back(&mut self, now: Instant, epoch: i32, out: &mut Out) {
        self.core.unlead(now);
        self.answer(out);
        self.queue.clear();
        (self.writing, self.changes) = (None, Changes::default());
        self.image = self.core.image().clone();
        let start = self.core.applied();
        self.core.lead(now, Epoch::from(epoch), start);
        self.core.committed(now, start + 1);
        self.decided = start + 1;
    }

    /// Handles a read triggered by a watch. An error gives the reason that the whole tree must be reloaded.
    fn read(
        &mut self,
        now: Instant,
        number: u64,
        answer: ZkResponse,
        config: &Config,
        out: &mut Out,
    ) -> Result<(), String> {
        let Some((watched, writes)) = self.reading.remove(&number) else { return Ok(()) };
        match (watched, answer) {
            (_, ZkResponse::Lost) => return Err("the connection to ZooKeeper was lost".to_owned()),
            (Watched::Brokers, ZkResponse::Children(nodes)) => {
                let live = restore::live(&nodes)?;
                let came = self.meet(now, live, out);
                if came && self.waits_for_brokers {
                    return Err("a broker joined that may lead new partitions".to_owned());
                }
            }
            (Watched::Topics, ZkResponse::Names(names)) => {
                if writes != self.writes || !self.is_idle() {
                    // The read came before or during the last write, so it is stale.
                    let number = out.ask(ZkRequest::Names(tree::TOPICS.to_owned()));
                    self.reading.insert(number, (watched, self.writes));
                } else if names.len() != self.image.topic_names().len()
                    || names.iter().any(|name| self.image.topic_id(name).is_none())
                {
                    return Err("another client changed the topics".to_owned());
                }
            }
            (Watched::Deletions, ZkResponse::Names(names)) => {
                let new = names.into_iter().filter(|name| !self.notes.deletions.contains(name)).collect();
                self.delete(now, new);
            }
            // The read may include znodes that are being deleted. Wait for the next change.
            (Watched::Directories | Watched::Configs, _) if writes != self.writes || !self.is_idle() => {}
            (Watched::Directories, ZkResponse::Names(names)) => {
                for name in names {
                    out.report(format!("{}/{name}: a broker has lost a disk", tree::DIRECTORY_EVENTS));
                    self.repairs.push(Op::Delete { path: format!("{}/{name}", tree::DIRECTORY_EVENTS) });
                }
            }
            (Watched::Configs, ZkResponse::Children(notices)) => {
                let now_ms = config.node.timestamp_ms(now);
                let old = notices.iter().filter(|(_, node)| now_ms - node.stat.ctime_ms > NOTICE_MAX_MS);
                let path = |name: &str| format!("{}/{name}", tree::CONFIG_CHANGES);
                self.repairs.extend(old.map(|(name, _)| Op::Delete { path: path(name) }));
            }
            _ => {}
        }
        Ok(())
    }

    /// Updates the set of live brokers. Returns whether any joined.
    fn meet(&mut self, now: Instant, live: BTreeMap<NodeId, Live>, out: &mut Out) -> bool {
        let old = std::mem::replace(&mut self.live, live);
        let went: Vec<NodeId> = old.keys().filter(|id| !self.live.contains_key(id)).copied().collect();
        for id in went {
            self.changes.brokers = true;
            out.push(Effect::Forget(id));
            self.ask(now, Requester::Nobody, ControllerRequest::UnregisterBroker(id));
        }
        let came: Vec<(NodeId, Live)> = self
            .live
            .iter()
            .filter(|(id, live)| old.get(id).is_none_or(|old| old.epoch != live.epoch))
            .map(|(id, live)| (*id, live.clone()))
            .collect();
        for (id, live) in &came {
            self.changes.newcomers.insert(*id);
            self.core.admit(now, live.record(*id));
        }
        !came.is_empty()
    }

    /// Deletes the topics that are marked for deletion in the tree. If a topic is already gone, deletes its
    /// marker.
    fn delete(&mut self, now: Instant, names: Vec<String>) {
        for name in names {
            if self.core.image().topic_id(&name).is_some() {
                self.notes.deletions.insert(name.clone());
                let topics = vec![TopicReference::Name(name)];
                self.ask(now, Requester::Nobody, ControllerRequest::DeleteTopics(topics));
            } else {
                self.notes.deletions.remove(&name);
                self.repairs.push(Op::Delete { path: tree::deletion(&name) });
            }
        }
    }
}

fn controller_config(config: &Config) -> controller::Config {
    let node = &config.node;
    controller::Config {
        cluster: node.cluster_id.clone(),
        session_timeout: NEVER,
        rebalance_interval: node.leader_rebalance_interval,
        default_partitions: node.num_partitions,
        default_replication_factor: node.default_replication_factor,
        min_isr: node.min_insync_replicas,
        unclean_election: node.unclean_leader_election_enable,
        last_known_leader: false,
        // A decision is a single batch. It is split into transactions later.
        records_per_batch_max: usize::MAX / 2,
        bootstrap_features: BTreeMap::new(),
    }
}
