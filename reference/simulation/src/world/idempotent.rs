//! Idempotent producers (KIP-98): clients that retry unacknowledged batches.
//!
//! Such a client has one batch in flight, uses acks=all, and resends the same bytes to the leader that it knows until the batch is
//! acknowledged. Duplicates arrive late and out of order. Each of its batches must be in the log
//! once, and all in the order in which they were sent ([`History`](crate::history::History)).
//!
//! Sometimes it gives up a batch and bumps its producer epoch, as Kafka's clients do after `delivery.timeout.ms` (KIP-360).
//! That batch may or may not be in the log, but never after one that was sent later.

use bytes::Bytes;
use highwater_core::partition::{Acks, PartitionError};
use highwater_node::message::TopicPartition;
use rustc_hash::FxHashMap;

use super::client::{Client, ClientGoal, encode};
use super::event::Event;
use super::{Part, World};
use crate::ledger::LogIndex;
use crate::random::Draw;
use crate::scenario::bound_us;
use crate::{Invariant, Violation};

/// How often a failed attempt makes the client abandon its batch.
const GIVES_UP_PERMILLE: u32 = 30;

/// The state of an idempotent producer.
#[derive(Debug)]
pub(super) struct Producer {
    id: i64,
    epoch: i16,
    /// The next sequence number for each log.
    next: FxHashMap<LogIndex, i32>,
    open: Option<Unacknowledged>,
}

/// A batch in flight.
#[derive(Debug)]
struct Unacknowledged {
    batch: u64,
    log: LogIndex,
    partition: TopicPartition,
    records: Bytes,
    count: u32,
    attempts: u64,
    /// Whether the retry waits for the client's next operation.
    rests: bool,
}

impl Producer {
    pub(super) fn new(client: u32) -> Self {
        Self { id: 1_000 + i64::from(client), epoch: 0, next: FxHashMap::default(), open: None }
    }

    /// Whether a retry is due.
    pub(super) fn is_due(&self) -> bool {
        self.open.as_ref().is_some_and(|open| !open.rests)
    }

    /// Whether a batch is in flight.
    pub(super) fn is_busy(&self) -> bool {
        self.open.is_some()
    }

    /// Makes a waiting retry due.
    pub(super) fn wake(&mut self) {
        if let Some(open) = &mut self.open {
            open.rests = false;
        }
    }

    /// Abandons the batch in flight, and bumps the epoch.
    fn bump(&mut self) {
        self.epoch += 1;
        self.next.clear();
        self.open = None;
    }
}

impl World {
    /// A client's batch in flight.
    fn open_batch(&mut self, index: usize) -> Option<&mut Unacknowledged> {
        self.clients[index].producer.as_mut()?.open.as_mut()
    }

    /// Sends an idempotent producer's next batch to the partition's leader.
    pub(super) fn produce_idempotently(&mut self, index: usize, partition: u32, records: u32) {
        let Some((partition, log, leader, _)) = self.choose(index, partition) else { return };
        let (client, wall_ms) = (self.clients[index].id, self.wall_ms());
        let Some(producer) = &mut self.clients[index].producer else { return };
        let batch = self.history.send(log, -1, records);
        self.history.in_order_of(batch, client);
        let sequence = producer.next.get(&log).copied().unwrap_or(0);
        let bytes = encode(batch, records, wall_ms, Some((producer.id, producer.epoch, sequence)));
        let count = records.max(1);
        producer.open =
            Some(Unacknowledged { batch, log, partition, records: bytes, count, attempts: 0, rests: false });
        self.send_open(index, leader);
    }

    /// Resends the batch in flight, if the leader is known.
    pub(super) fn send_again(&mut self, index: usize) {
        let Some(partition) = self.open_batch(index).map(|open| open.partition) else { return };
        match self.leader_of(index, partition) {
            Some(leader) => self.send_open(index, leader),
            None => self.rest(index),
        }
    }

    fn send_open(&mut self, index: usize, leader: usize) {
        let Some(open) = self.open_batch(index) else { return };
        open.attempts += 1;
        let (batch, log, partition, records) = (open.batch, open.log, open.partition, open.records.clone());
        let request = self.produce_request(Acks::All, partition, records);
        self.ask(index, leader, request.clone(), ClientGoal::Append { batch, log, acks: -1 });
        let (rates, mut rng) = (&self.scenario.shape.rates, self.rng_of(index, 2));
        if rng.permille(rates.copies_permille) {
            let Client { id: client, number, .. } = self.clients[index];
            let copy = Event::Requested { to: leader, client, number, request: request.into() };
            self.lab.schedule_in(rng.below(bound_us(rates.copies_ms_max)), copy);
        }
    }

    /// Handles the acknowledgement of a batch.
    pub(super) fn open_acknowledged(&mut self, index: usize, batch: u64) {
        let Some(producer) = &mut self.clients[index].producer else { return };
        if let Some(open) = producer.open.take_if(|open| open.batch == batch) {
            let next = producer.next.entry(open.log).or_insert(0);
            *next += open.count.cast_signed();
            self.counts.repeated += u64::from(open.attempts > 1);
        }
    }

    /// Handles a rejected batch. Returns whether it belongs to an idempotent producer, which will retry it.
    pub(super) fn open_refused(
        &mut self,
        index: usize,
        batch: u64,
        error: PartitionError,
    ) -> Result<bool, Violation> {
        let Some(producer) = &mut self.clients[index].producer else { return Ok(false) };
        let Some(open) = producer.open.as_ref().filter(|open| open.batch == batch) else { return Ok(false) };
        match error {
            // No other client has this id, and this one never returns to an older epoch.
            PartitionError::InvalidProducerEpoch
            | PartitionError::InvalidRecord
            | PartitionError::InvalidTxnState => {
                return Invariant::History.fails(
                    format!("producer {} is rejected with {error:?}", producer.id),
                    "success, or an error about leadership or something missing",
                );
            }
            // The preceding batch was lost in a way that the protocol allows.
            PartitionError::OutOfOrderSequenceNumber if self.ledger.logs[open.log].tainted.is_some() => {
                producer.bump();
            }
            _ => self.rest(index),
        }
        Ok(true)
    }

    /// Handles a failed attempt. The retry comes with the client's next operation, or at once if faults have ended.
    pub(super) fn rest(&mut self, index: usize) {
        let settling = self.part == Part::Settling;
        let mut rng = self.rng_of(index, 3);
        let Some(producer) = &mut self.clients[index].producer else { return };
        let Some(open) = &mut producer.open else { return };
        open.rests = !settling;
        if !settling && rng.permille(GIVES_UP_PERMILLE) {
            producer.bump();
        }
    }
}
