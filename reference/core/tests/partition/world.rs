//! Brokers with one replica each, and a controller. The test chooses every step.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_core::partition::{
    Acks, AlterPartition, AlterPartitionResult, Config, Effect, Partition, PartitionError, PartitionFetch,
    PartitionFetched, Reader, Role, Rules, Timer,
};
use highwater_core::{Epoch, NodeId, Offset, Token};
use highwater_lab::host::{PartitionHost, PartitionRecord};
use highwater_lab::{Cluster, Driver, Lab};

use crate::partition::controller::Controller;
use crate::partition::show;

/// The settings of a run.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) replicas: usize,
    pub(crate) min_isr: usize,
    pub(crate) wait_for_joining: bool,
    /// The most records in one fetch response.
    pub(crate) answer_max: usize,
    pub(crate) rules: Rules,
}

/// A produced value, with the leader epoch in which it was appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) epoch: Epoch,
    pub(crate) value: char,
}

impl PartitionRecord for Record {
    fn epoch(&self) -> Epoch {
        self.epoch
    }
}

/// A broker, up or down.
#[derive(Debug, Clone)]
pub(crate) struct Broker {
    pub(crate) id: NodeId,
    pub(crate) epoch: i64,
    pub(crate) host: PartitionHost<Record>,
    /// The last metadata change that it applied.
    pub(crate) known: usize,
    /// Its last AlterPartition request.
    pub(crate) request: Option<AlterPartition>,
    /// The proposal that the controller rejected as outdated.
    pub(crate) outdated: Option<AlterPartition>,
    /// The last high watermark that it reported.
    pub(crate) high_watermark: Offset,
    /// It stopped uncleanly and has not been in the ISR since.
    pub(crate) unclean: bool,
}

/// A message in flight.
#[derive(Debug, Clone)]
pub(crate) enum Message {
    Fetch {
        from: NodeId,
        to: NodeId,
        broker_epoch: i64,
        fetch: PartitionFetch,
    },
    Fetched {
        from: NodeId,
        to: NodeId,
        broker_epoch: i64,
        request: PartitionFetch,
        answer: PartitionFetched,
        records: Vec<Record>,
    },
    Alter {
        request: AlterPartition,
    },
    Altered {
        request: AlterPartition,
        result: Option<AlterPartitionResult>,
    },
}

/// A sender or receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Broker(NodeId),
    Controller,
}

#[derive(Debug, Clone)]
pub(crate) struct World {
    pub(crate) settings: Settings,
    pub(crate) lab: Lab<usize, Message>,
    pub(crate) brokers: Vec<Broker>,
    pub(crate) controller: Controller,
    pub(crate) acknowledged: BTreeSet<char>,
    pub(crate) read: BTreeSet<char>,
    /// Deleted by retention, so no replica needs to hold them.
    pub(crate) deleted: BTreeSet<char>,
    /// Ghost variable: properties that a step violated, but that no state shows.
    pub(crate) violated: Vec<&'static str>,
    tokens: Token,
    producers: BTreeMap<Token, Vec<char>>,
}

impl Message {
    pub(crate) fn ends(&self) -> (End, End) {
        match self {
            Message::Fetch { from, to, .. } | Message::Fetched { from, to, .. } => {
                (End::Broker(*from), End::Broker(*to))
            }
            Message::Alter { request } => (End::Broker(request.leader), End::Controller),
            Message::Altered { request: requested, .. } => (End::Controller, End::Broker(requested.leader)),
        }
    }
}

impl Broker {
    pub(crate) fn leads(&self) -> bool {
        self.host.core.as_ref().is_some_and(|core| core.role() == Role::Leader)
    }
}

impl World {
    /// All brokers are up and in the ISR, n1 leads epoch 1, and all logs are empty.
    pub(crate) fn new(settings: Settings) -> Self {
        let controller = Controller::new(settings.replicas, settings.min_isr);
        let mut world = Self {
            lab: Lab::new(0),
            brokers: Vec::new(),
            controller,
            acknowledged: BTreeSet::new(),
            read: BTreeSet::new(),
            deleted: BTreeSet::new(),
            violated: Vec::new(),
            tokens: 0,
            producers: BTreeMap::new(),
            settings,
        };
        for index in 0..world.settings.replicas {
            world.brokers.push(Broker {
                id: NodeId(index as i32 + 1),
                epoch: 1,
                host: PartitionHost::default(),
                known: 0,
                request: None,
                outdated: None,
                high_watermark: 0,
                unclean: false,
            });
            world.open(index);
            world.learn(index, 0);
        }
        world
    }

    pub(crate) fn index(id: NodeId) -> usize {
        id.0 as usize - 1
    }

    pub(crate) fn running(&mut self, index: usize) -> &mut Partition {
        self.brokers[index].host.core.as_mut().expect("a running broker")
    }

    fn open(&mut self, index: usize) {
        let broker = &mut self.brokers[index];
        let config = Config {
            me: broker.id,
            broker_epoch: broker.epoch,
            min_isr: self.settings.min_isr,
            replica_lag_max: Duration::from_millis(100),
            alter_retry: Duration::from_millis(10),
            wait_for_joining: self.settings.wait_for_joining,
        };
        broker.high_watermark = broker.host.open(config, self.settings.rules, self.lab.now).high_watermark();
        self.lab.start(index);
    }

    // ---- clients ----

    /// A producer sends records; they are refused or appended at once.
    pub(crate) fn produce(
        &mut self,
        index: usize,
        values: &[char],
        acks: Acks,
        timeout: Duration,
    ) -> Result<Offset, PartitionError> {
        let (now, token) = (self.lab.now, self.tokens);
        self.tokens += 1;
        let core = self.running(index);
        let extent = core.produce(now, token, acks, values.len() as u32, now + timeout)?;
        let broker = &mut self.brokers[index];
        broker.host.records.extend(values.iter().map(|&value| Record { epoch: extent.epoch, value }));
        if acks == Acks::All {
            self.producers.insert(token, values.to_vec());
        }
        self.carry_out(index, &[]);
        Ok(extent.base)
    }

    /// A producer retries the records from `base` up to `end`.
    pub(crate) fn repeat(
        &mut self,
        index: usize,
        (base, end): (Offset, Offset),
        acks: Acks,
        timeout: Duration,
    ) -> Result<(), PartitionError> {
        let (now, token) = (self.lab.now, self.tokens);
        self.tokens += 1;
        let held = self.brokers[index].host.records.iter().skip(base as usize).take((end - base) as usize);
        let values: Vec<char> = held.map(|record| record.value).collect();
        self.running(index).repeat(token, acks, (base, end), now + timeout)?;
        if acks == Acks::All {
            self.producers.insert(token, values);
        }
        self.carry_out(index, &[]);
        Ok(())
    }

    /// A consumer fetches. The records count as read.
    pub(crate) fn consume(
        &mut self,
        index: usize,
        fetch: &PartitionFetch,
    ) -> (PartitionFetched, Vec<Record>) {
        let now = self.lab.now;
        let mut answer = self.running(index).fetch(now, Reader::Consumer, fetch);
        let records = self.host(index).read(&mut answer, usize::MAX);
        self.read.extend(records.iter().map(|record| record.value));
        self.carry_out(index, &[]);
        (answer, records)
    }

    /// A fetch waits for records at its offset.
    pub(crate) fn wait(&mut self, index: usize, token: Token, reader: Reader, fetch: &PartitionFetch) {
        self.act(index, &[], |core, _| core.wait(token, reader, fetch));
    }

    // ---- the network ----

    /// A follower sends its next fetch. Returns false if it has no leader.
    pub(crate) fn fetch(&mut self, index: usize) -> bool {
        let broker = &self.brokers[index];
        let Some((leader, fetch)) = broker.host.core.as_ref().and_then(Partition::position) else {
            return false;
        };
        let message = Message::Fetch { from: broker.id, to: leader, broker_epoch: broker.epoch, fetch };
        self.lab.story.tell(|| show::message(&message));
        self.lab.send(message);
        true
    }

    /// Sends the controller's response. `None` means that the outcome is unknown.
    pub(crate) fn decided(&mut self, request: AlterPartition, result: Option<AlterPartitionResult>) {
        let message = Message::Altered { request, result };
        self.lab.story.tell(|| show::message(&message));
        self.lab.send(message);
    }

    fn serve(&mut self, index: usize, from: NodeId, broker_epoch: i64, fetch: PartitionFetch) {
        if self.brokers[index].host.core.is_none() {
            return;
        }
        let now = self.lab.now;
        let to = self.brokers[index].id;
        let reader = Reader::Replica { id: from, broker_epoch };
        let mut answer = self.running(index).fetch(now, reader, &fetch);
        let records = self.host(index).read(&mut answer, self.settings.answer_max);
        self.carry_out(index, &[]);
        let message = Message::Fetched { from: to, to: from, broker_epoch, request: fetch, answer, records };
        self.lab.story.tell(|| show::message(&message));
        self.lab.send(message);
    }

    // ---- metadata ----

    /// A broker learns the metadata up to this change.
    pub(crate) fn learn(&mut self, index: usize, change: usize) {
        self.brokers[index].known = change;
        let metadata = self.controller.published[change].clone();
        self.act(index, &[], |core, now| {
            core.set_brokers(&metadata.brokers);
            core.assign(now, &metadata.state);
        });
    }

    // ---- faults ----

    /// A broker crashes. It keeps its log below `keep`, and loses its high watermark.
    pub(crate) fn crash(&mut self, index: usize, keep: Offset) {
        self.host_mut(index).crash(keep);
        self.brokers[index].unclean = true;
    }

    /// A fenced broker restarts. It gets no metadata from before its registration.
    pub(crate) fn restart(&mut self, index: usize) {
        let broker = &self.brokers[index];
        let epoch = self.controller.register(broker.id, !broker.unclean);
        self.brokers[index].epoch = epoch;
        self.brokers[index].known = self.controller.newest() - 1;
        self.open(index);
    }

    /// A broker that is back in the ISR has recovered from its unclean shutdown.
    pub(crate) fn note_recovered(&mut self) {
        for broker in &mut self.brokers {
            let member = self.controller.state.isr.contains(&broker.id);
            broker.unclean &= !(member && broker.host.core.is_some());
        }
    }

    // ---- time ----

    /// Moves the clock in one jump, so that timers can fire late.
    pub(crate) fn elapse(&mut self, time: Duration) {
        self.lab.now = self.lab.now + time;
        for index in 0..self.brokers.len() {
            if self.deadline(index).is_some_and(|at| at <= self.lab.now) {
                self.wake(index);
            }
        }
    }

    pub(crate) fn expire(&mut self, index: usize, timer: Timer) {
        self.act(index, &[], |core, now| core.expire(now, timer));
    }
}

impl Cluster for World {
    type Id = usize;
    type Event = Message;
    type Host = PartitionHost<Record>;

    fn lab_mut(&mut self) -> &mut Lab<usize, Message> {
        &mut self.lab
    }

    fn host(&self, index: usize) -> &Self::Host {
        &self.brokers[index].host
    }

    fn host_mut(&mut self, index: usize) -> &mut Self::Host {
        &mut self.brokers[index].host
    }

    fn after_step(&mut self, index: usize) {
        assert!(self.core(index).is_some(), "only a running broker takes a step");
    }

    /// Nothing is ever flushed, because no acknowledgement may depend on it.
    fn has_slow_disk(&self, _: usize) -> bool {
        true
    }

    fn on_event(&mut self, message: Message) {
        match message {
            Message::Fetch { from, to, broker_epoch, fetch } => {
                self.serve(World::index(to), from, broker_epoch, fetch);
            }
            Message::Fetched { from, to, broker_epoch, request: requested, answer, records } => {
                let index = World::index(to);
                let broker = &self.brokers[index];
                if broker.host.core.is_some() && broker.epoch == broker_epoch {
                    self.act(index, &records, |core, now| core.fetched(now, from, &requested, &answer));
                }
            }
            Message::Alter { request } => {
                let result = Some(self.controller.alter(&request));
                self.decided(request, result);
            }
            Message::Altered { request: requested, result } => {
                let index = World::index(requested.leader);
                let broker = &self.brokers[index];
                if broker.host.core.is_some() && broker.epoch == requested.broker_epoch {
                    let is_open =
                        broker.host.core.as_ref().is_some_and(|core| core.proposal() == Some(&requested));
                    if is_open && result == Some(Err(PartitionError::InvalidUpdateVersion)) {
                        self.brokers[index].outdated = Some(requested.clone());
                    }
                    self.act(index, &[], |core, now| core.altered(now, &requested, result));
                }
            }
        }
        self.note_recovered();
    }

    fn on_effect(&mut self, index: usize, effect: Effect, _: &[Record]) {
        let broker = &mut self.brokers[index];
        let mut forbid = |property, is_violated: bool| self.violated.extend(is_violated.then_some(property));
        match &effect {
            Effect::Truncate { end } => {
                forbid("leader-append-only", broker.leads());
                forbid("no-truncation-below-high-watermark", *end < broker.high_watermark);
            }
            Effect::ForgetBefore { .. } => {
                self.deleted.extend(broker.host.deleted.iter().map(|record| record.value))
            }
            Effect::AlterPartition(request) => {
                let is_new = broker.request.as_ref() != Some(request);
                forbid("proposals-eligible", is_new && !self.controller.is_eligible(broker, request));
                forbid("refused-proposal-not-repeated", broker.outdated.as_ref() == Some(request));
                broker.request = Some(request.clone());
                self.lab.send(Message::Alter { request: request.clone() });
            }
            Effect::Produced { token, result } => {
                if let Some(values) = self.producers.remove(token)
                    && result.is_ok()
                {
                    self.acknowledged.extend(values);
                }
            }
            Effect::HighWatermark(offset) => {
                forbid("leader-high-watermark-monotone", broker.leads() && *offset < broker.high_watermark);
                broker.high_watermark = *offset;
            }
            Effect::Restart { .. } | Effect::AppendFetched { .. } | Effect::Wake { .. } => {}
        }
        self.lab.story.tell(|| show::effect(broker.id, &effect));
    }
}
