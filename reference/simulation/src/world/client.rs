//! Clients produce, consume and administer, one request at a time. They never retry a request that may have taken effect, unless they are idempotent
//! producers.

use std::collections::VecDeque;

use bytes::Bytes;
use highwater_core::batch::{self, BatchBuilder};
use highwater_core::controller::{
    ConfigChange, ConfigOperation, ConfigResource, ControllerRequest, ElectionKind, MorePartitions, NewTopic,
    TopicReference,
};
use highwater_core::partition::{Acks, PartitionFetch};
use highwater_core::{Epoch, NO_EPOCH, NodeId, Offset, Rng};
use highwater_node::message::{
    ClientRequest, ClientResponse, ClusterView, Fetch, FetchPartition, FetchReader, FetchedPartition,
    Produce, TopicPartition,
};
use rustc_hash::FxHashMap;

use super::event::Event;
use super::external_client::EXTERNAL_CLIENT;
use super::idempotent::Producer;
use super::{Part, World};
use crate::ledger::{Batch, LogIndex};
use crate::random::{Draw, Purpose, keyed};
use crate::scenario::Operation;
use crate::violation::Check;
use crate::{Invariant, Violation, invariant};

/// How many operations a busy client queues.
const WAITING_MAX: usize = 4;
/// How many bytes a consumer asks for.
const FETCH_BYTES: u32 = 4096;

/// A client.
#[derive(Debug, Default)]
pub(super) struct Client {
    /// Also its index.
    pub(super) id: u32,
    /// Its metadata, or `None` if it must fetch them.
    pub(super) view: Option<ClusterView>,
    waiting: VecDeque<Operation>,
    /// The request in flight.
    asking: Option<InFlightRequest>,
    /// Counts requests.
    pub(super) number: u64,
    /// Its read positions.
    pub(super) positions: FxHashMap<LogIndex, Offset>,
    /// Its idempotent producer state, if it has any.
    pub(super) producer: Option<Producer>,
}

#[derive(Debug)]
struct InFlightRequest {
    number: u64,
    since_us: u64,
    wants: ClientGoal,
}

#[derive(Debug)]
pub(super) enum ClientGoal {
    /// Metadata, needed for this operation.
    View(Operation),
    /// Metadata, needed to retry the batch in flight.
    ViewAgain,
    /// An append of batch `batch`.
    Append { batch: u64, log: LogIndex, acks: i8 },
    /// Records starting at `from`.
    Records { log: LogIndex, from: Offset },
    /// A controller's response.
    Change,
}

impl Client {
    pub(super) fn new(id: u32, is_idempotent: bool) -> Self {
        Self { id, producer: is_idempotent.then(|| Producer::new(id)), ..Self::default() }
    }

    /// Drops its request in flight and its queued operations.
    pub(super) fn rest(&mut self) {
        self.waiting.clear();
        self.asking = None;
        self.view = None;
    }

    pub(super) fn is_idle(&self) -> bool {
        self.asking.is_none() && self.waiting.is_empty()
    }

    /// All partitions that it knows, with their leaders and epochs.
    fn partitions(&self) -> Vec<(TopicPartition, Option<NodeId>, Epoch)> {
        let topics = self.view.iter().flat_map(|view| &view.topics);
        topics
            .flat_map(|(_, topic, partitions)| {
                (0..).zip(partitions).map(move |(partition, (leader, epoch))| {
                    (TopicPartition { topic: *topic, partition }, *leader, *epoch)
                })
            })
            .collect()
    }
}

impl World {
    /// Queues an operation for a client.
    pub(super) fn operate(&mut self, client: u32, wants: Operation) {
        let Some(known) = self.clients.get_mut(client as usize) else { return };
        if known.waiting.len() < WAITING_MAX {
            known.waiting.push_back(wants);
        }
        if let Some(producer) = &mut known.producer {
            producer.wake();
        }
        self.go_on(client as usize);
    }

    /// An RNG for one of the decisions that a client makes between two requests.
    pub(super) fn rng_of(&self, index: usize, decision: u64) -> Rng {
        let Client { id, number, .. } = self.clients[index];
        keyed(self.scenario.seed, Purpose::Clients, decision << 32 | u64::from(id), number)
    }

    /// A request to append these records.
    pub(super) fn produce_request(
        &self,
        acks: Acks,
        partition: TopicPartition,
        records: Bytes,
    ) -> ClientRequest {
        let timeout_ms = u32::try_from(self.scenario.shape.timing.client_timeout / 2).unwrap_or(u32::MAX);
        ClientRequest::Produce(Produce { acks, timeout_ms, partitions: vec![(partition, records)] })
    }

    /// Starts the next queued operation, if the client is idle.
    fn go_on(&mut self, index: usize) {
        while self.clients[index].asking.is_none() {
            if self.clients[index].producer.as_ref().is_some_and(Producer::is_due) {
                if self.clients[index].view.is_some() {
                    self.send_again(index);
                    continue;
                }
                let Some(node) = self.any_broker(index) else { return };
                self.ask(index, node, ClientRequest::Metadata, ClientGoal::ViewAgain);
                return;
            }
            let Some(wants) = self.clients[index].waiting.pop_front() else { return };
            if self.clients[index].view.is_none() {
                let Some(node) = self.any_broker(index) else { return };
                self.ask(index, node, ClientRequest::Metadata, ClientGoal::View(wants));
            } else {
                self.begin(index, wants);
            }
        }
    }

    /// Picks a random broker for a client to contact.
    fn any_broker(&mut self, index: usize) -> Option<usize> {
        let brokers: Vec<usize> =
            (0..self.nodes.len()).filter(|&node| self.scenario.shape.nodes[node].broker).collect();
        (!brokers.is_empty()).then(|| *self.rng_of(index, 1).one_of(&brokers))
    }

    pub(super) fn ask(&mut self, index: usize, node: usize, request: ClientRequest, wants: ClientGoal) {
        let client = &mut self.clients[index];
        client.number += 1;
        let (id, number) = (client.id, client.number);
        let waits = !matches!(wants, ClientGoal::Append { acks: 0, .. });
        client.asking = waits.then_some(InFlightRequest { number, since_us: self.lab.now.0, wants });
        self.send_client(
            id,
            number,
            Event::Requested { to: node, client: id, number, request: request.into() },
        );
        if waits {
            let timeout = self.scenario.shape.timing.client_timeout * 1_000;
            self.lab.schedule_in(timeout, Event::GivesUp { client: id, number });
        }
    }

    /// Sends an operation's request, if its destination is known.
    fn begin(&mut self, index: usize, wants: Operation) {
        match wants {
            Operation::Produce { partition, acks, records } => self.produce(index, partition, acks, records),
            Operation::Consume { partition, from_start } => self.consume(index, partition, from_start),
            other => {
                if let Some(request) = self.administrate(index, other)
                    && let Some(node) = self.any_broker(index)
                {
                    self.ask(index, node, ClientRequest::Controller(request), ClientGoal::Change);
                }
            }
        }
    }

    /// The partition's leader according to the client's metadata.
    pub(super) fn leader_of(&mut self, index: usize, partition: TopicPartition) -> Option<usize> {
        let partitions = self.clients[index].partitions();
        let leader =
            partitions.into_iter().find(|(known, ..)| *known == partition).and_then(|(_, leader, _)| leader);
        let leader = leader.and_then(|leader| self.ledger.node(leader));
        if leader.is_none() {
            self.clients[index].view = None;
        }
        leader
    }

    /// Picks a partition, and returns it with its log and leader.
    pub(super) fn choose(
        &mut self,
        index: usize,
        partition: u32,
    ) -> Option<(TopicPartition, LogIndex, usize, Epoch)> {
        let (partition, leader, epoch) = *pick(&self.clients[index].partitions(), partition)?;
        let Some(leader) = leader.and_then(|leader| self.ledger.node(leader)) else {
            self.clients[index].view = None;
            return None;
        };
        Some((partition, self.ledger.partition(partition), leader, epoch))
    }

    fn produce(&mut self, index: usize, partition: u32, acks: i8, records: u32) {
        if let (Some(producer), -1) = (&self.clients[index].producer, acks) {
            if !producer.is_busy() {
                self.produce_idempotently(index, partition, records);
            }
            return;
        }
        let Some((partition, log, leader, _)) = self.choose(index, partition) else { return };
        let batch = self.history.send(log, acks, records);
        let acks_asked = match acks {
            0 => Acks::None,
            1 => Acks::Leader,
            _ => Acks::All,
        };
        let request =
            self.produce_request(acks_asked, partition, encode(batch, records, self.wall_ms(), None));
        self.ask(index, leader, request, ClientGoal::Append { batch, log, acks });
    }

    fn consume(&mut self, index: usize, partition: u32, from_start: bool) {
        let Some((partition, log, leader, epoch)) = self.choose(index, partition) else { return };
        let position = self.clients[index].positions.entry(log).or_default();
        if from_start {
            *position = 0;
        }
        let from = *position;
        let fetch = PartitionFetch { leader_epoch: epoch, offset: from, last_epoch: NO_EPOCH };
        let partitions = vec![FetchPartition { partition, fetch, max_bytes: FETCH_BYTES }];
        let reader = FetchReader::Consumer;
        // When latency is being measured, a consumer waits for new records.
        let is_fault_free = self.scenario.shape.limits.answer_us.is_some() || self.watch.is_some();
        let max_wait_ms =
            if is_fault_free { self.scenario.shape.timing.client_timeout as u32 / 2 } else { 20 };
        let fetch = Fetch { reader, max_wait_ms, min_bytes: 1, max_bytes: FETCH_BYTES, partitions };
        let request = ClientRequest::Fetch(fetch);
        self.ask(index, leader, request, ClientGoal::Records { log, from });
    }

    fn administrate(&mut self, index: usize, wants: Operation) -> Option<ControllerRequest> {
        let client = &self.clients[index];
        let topics = client.view.as_ref().map_or(&[][..], |view| &view.topics);
        let name = |number: u32| pick(topics, number).map(|(name, _, _)| name.clone());
        Some(match wants {
            Operation::CreateTopic { partitions } => {
                let topic = NewTopic {
                    name: format!("topic-{}", client.number),
                    partitions: partitions as i32,
                    replication_factor: self.scenario.shape.topics.replication_factor,
                    assignments: Vec::new(),
                    configs: Vec::new(),
                };
                ControllerRequest::CreateTopics { topics: vec![topic], validate_only: false }
            }
            Operation::DeleteTopic { .. } if topics.len() < 2 => return None,
            Operation::DeleteTopic { topic } => {
                ControllerRequest::DeleteTopics(vec![TopicReference::Name(name(topic)?)])
            }
            Operation::GrowTopic { topic } => {
                let count = pick(topics, topic)?.2.len() as i32 + 1;
                let more = MorePartitions { name: name(topic)?, count, assignments: Vec::new() };
                ControllerRequest::CreatePartitions { topics: vec![more], validate_only: false }
            }
            Operation::Elect { partition, unclean } => {
                let all: Vec<(String, i32)> = topics
                    .iter()
                    .flat_map(|(name, _, partitions)| {
                        (0..partitions.len() as i32).map(move |partition| (name.clone(), partition))
                    })
                    .collect();
                let kind = if unclean { ElectionKind::Unclean } else { ElectionKind::Preferred };
                ControllerRequest::ElectLeaders {
                    kind,
                    partitions: Some(vec![pick(&all, partition)?.clone()]),
                }
            }
            Operation::Configure { topic, retention_ms } => {
                let operation = ConfigOperation::Set(retention_ms.to_string());
                let change = ConfigChange { key: "retention.ms".to_owned(), operation };
                let changes = vec![(ConfigResource::Topic(name(topic)?), vec![change])];
                ControllerRequest::AlterConfigs { changes, validate_only: false }
            }
            Operation::Produce { .. } | Operation::Consume { .. } => return None,
        })
    }

    /// Checks a response to a client against the node's state at the moment it is sent.
    pub(super) fn answering(
        &mut self,
        node: usize,
        client: u32,
        number: u64,
        response: &ClientResponse,
    ) -> Check {
        if client == EXTERNAL_CLIENT {
            return self.check_external_response(node, number, response);
        }
        let asking = self.clients[client as usize].asking.as_ref().filter(|asking| asking.number == number);
        match (asking.map(|asking| &asking.wants), response) {
            (Some(&ClientGoal::Append { batch, log, acks }), ClientResponse::Produce(answers)) => {
                let [(_, Ok(produced))] = answers.as_slice() else { return Ok(()) };
                let epoch = self.ledger.replica(node, log).map_or(-1, |replica| replica.epoch);
                self.history.answered_by(batch, epoch);
                if acks != -1 {
                    return Ok(());
                }
                invariant::acknowledged(&mut self.ledger, node, log, produced.base)
            }
            (Some(&ClientGoal::Records { log, .. }), ClientResponse::Fetch(answers)) => {
                self.gives(node, log, answers)
            }
            _ => Ok(()),
        }
    }

    /// Checks records that a node returns to a consumer.
    pub(super) fn gives(&mut self, node: usize, log: LogIndex, parts: &[FetchedPartition]) -> Check {
        for batch in parts.iter().flat_map(|part| batch::batches(&part.records)) {
            let batch = batch.map_err(|error| {
                let found = format!("{} sends a consumer invalid data: {error}", self.ledger.ids[node]);
                Violation::new(Invariant::ReadStability, found, "valid batches")
            })?;
            invariant::read(&mut self.ledger, node, log, Batch::of(batch.header()))?;
        }
        Ok(())
    }

    /// Handles a response that arrives at a client.
    pub(super) fn answered(&mut self, client: u32, number: u64, response: ClientResponse) -> Check {
        if client == EXTERNAL_CLIENT {
            self.external_client.answers.insert(number, response);
            return Ok(());
        }
        let index = client as usize;
        let Some(asking) = self.clients[index].asking.take_if(|asking| asking.number == number) else {
            return Ok(());
        };
        self.counts.operations += 1;
        let (now_us, since_us) = (self.lab.now.0, asking.since_us);
        self.expect_prompt(client, asking.since_us, &asking.wants, &response)?;
        match (asking.wants, response) {
            (ClientGoal::View(operation), ClientResponse::Metadata(view)) => {
                self.clients[index].view = Some(view);
                self.begin(index, operation);
            }
            (ClientGoal::ViewAgain, ClientResponse::Metadata(view)) => self.clients[index].view = Some(view),
            (ClientGoal::Append { batch, log, .. }, ClientResponse::Produce(answers)) => {
                for (_, result) in answers {
                    match result {
                        Ok(produced) => {
                            let tainted = self.ledger.logs[log].tainted.is_some();
                            self.open_acknowledged(index, batch);
                            if let Some(watch) = &mut self.watch {
                                watch.acknowledged(now_us, since_us);
                            }
                            self.history.acknowledge(client, batch, produced.base, tainted)?;
                            self.settling.acknowledged(log);
                        }
                        Err(refusal) => {
                            if !self.open_refused(index, batch, refusal.error)? {
                                self.history.refuse(batch, refusal.error);
                            }
                            self.clients[index].view = None;
                        }
                    }
                }
            }
            (ClientGoal::Records { log, from }, ClientResponse::Fetch(answers)) => {
                for answer in answers {
                    self.consumed(index, log, from, &answer)?;
                }
            }
            (ClientGoal::Change, _) => self.clients[index].view = None,
            _ => {}
        }
        self.go_on(index);
        Ok(())
    }

    /// Handles records that arrive at a consumer.
    fn consumed(&mut self, index: usize, log: LogIndex, from: Offset, part: &FetchedPartition) -> Check {
        let (now_us, tainted) = (self.lab.now.0, self.ledger.logs[log].tainted.is_some());
        if part.answer.error.is_some() {
            self.clients[index].view = None;
            if tainted {
                self.clients[index].positions.insert(log, 0);
            }
            return Ok(());
        }
        let mut position = from;
        for batch in batch::batches(&part.records).flatten() {
            position = batch.header().end_offset();
            let Ok(records) = batch.records() else { continue };
            for record in records.flatten().filter(|record| record.offset >= from) {
                let (number, place) = decode(record.value.unwrap_or_default());
                self.history.read(log, record.offset, number, place, tainted)?;
                self.settling.read(number);
                self.watch.as_mut().into_iter().for_each(|watch| watch.read(now_us));
            }
        }
        self.clients[index].positions.insert(log, position);
        self.settling.read_through(log, position);
        Ok(())
    }

    /// A client's request times out.
    pub(super) fn gives_up(&mut self, client: u32, number: u64) -> Check {
        let index = client as usize;
        let waiting = self.clients[index].asking.take_if(|asking| asking.number == number);
        if waiting.is_some() {
            self.check_request_timeout(client)?;
            self.clients[index].view = None;
            self.rest(index);
            if self.part != Part::Over {
                self.go_on(index);
            }
        }
        Ok(())
    }
}

/// The item with this index, modulo the number that exist.
fn pick<T>(items: &[T], index: u32) -> Option<&T> {
    items.get((index as usize).checked_rem(items.len())?)
}

/// Encodes a batch. Each record holds its batch number and position.
pub(super) fn encode(number: u64, records: u32, wall_ms: i64, producer: Option<(i64, i16, i32)>) -> Bytes {
    let mut builder = BatchBuilder::new(0, NO_EPOCH);
    if let Some((id, epoch, sequence)) = producer {
        builder = builder.producer(id, epoch, sequence);
    }
    for index in 0..records.max(1) {
        let mut value = [0; 12];
        value[..8].copy_from_slice(&number.to_be_bytes());
        value[8..].copy_from_slice(&index.to_be_bytes());
        builder.record(wall_ms, None, Some(&value));
    }
    Bytes::from(builder.build())
}

/// Reads the batch number and position of a record. A foreign record gets values that no client sent.
fn decode(value: &[u8]) -> (u64, u32) {
    match (value.first_chunk::<8>(), value.get(8..).and_then(|rest| rest.first_chunk::<4>())) {
        (Some(number), Some(index)) => (u64::from_be_bytes(*number), u32::from_be_bytes(*index)),
        _ => (u64::MAX, u32::MAX),
    }
}
