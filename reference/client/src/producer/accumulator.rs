//! Tracks each partition's open, closed and in-flight batches. Does no I/O and reads no clock.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use highwater_core::batch::{self, BatchBuilder, Codec};
use tokio::sync::watch;

use super::partitioner::Partitioner;
use super::{ProducerConfig, Record};
use crate::cluster::{Topic, TopicPartition};
use crate::codec;
use crate::error::ClientError;

/// How many batches a broker remembers per producer and partition, to detect duplicates.
const BATCHES_KNOWN: usize = 5;

/// A batch's base offset and append time, or the reason it failed. `None` while pending.
pub(super) type Outcome = Option<Result<(i64, i64), ClientError>>;

/// The producer's identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) id: i64,
    pub(super) epoch: i16,
}

/// A batch that still accepts records.
struct Open {
    builder: BatchBuilder,
    /// The buffer space that its records reserved.
    room: usize,
    began: Instant,
    outcome: watch::Sender<Outcome>,
}

/// A batch that accepts no more records.
pub(super) struct Closed {
    /// Batches are numbered in the order in which they were closed.
    number: u64,
    pub(super) partition: TopicPartition,
    bytes: Bytes,
    pub(super) count: i32,
    pub(super) room: usize,
    /// When its first record was appended.
    began: Instant,
    /// Its producer identity and base sequence, once assigned.
    pub(super) sequence: Option<(Identity, i32)>,
    /// How many times it has been sent.
    pub(super) attempts: u32,
    /// The error from an attempt that may have been written, if any.
    pub(super) in_doubt: Option<ClientError>,
    /// The last attempt's error.
    pub(super) last: Option<ClientError>,
    /// Do not send before this time.
    not_before: Option<Instant>,
    outcome: watch::Sender<Outcome>,
}

impl Closed {
    pub(super) fn bytes(&self) -> Bytes {
        self.bytes.clone()
    }

    pub(super) fn size(&self) -> usize {
        self.bytes.len()
    }

    fn identity(&self) -> Option<Identity> {
        self.sequence.map(|(identity, _)| identity)
    }

    /// Stamps the batch with a producer identity and base sequence.
    fn place(&mut self, identity: Identity, sequence: i32) {
        let mut bytes = Vec::from(std::mem::take(&mut self.bytes));
        bytes[43..51].copy_from_slice(&identity.id.to_be_bytes());
        bytes[51..53].copy_from_slice(&identity.epoch.to_be_bytes());
        bytes[53..57].copy_from_slice(&sequence.to_be_bytes());
        batch::seal(&mut bytes);
        self.bytes = Bytes::from(bytes);
        self.sequence = Some((identity, sequence));
    }
}

/// One partition's batches, oldest first.
#[derive(Default)]
struct Lane {
    open: Option<Open>,
    ready: VecDeque<Closed>,
    /// The numbers of the batches in flight.
    under_way: Vec<u64>,
    /// The producer epoch that `next_sequence` belongs to.
    epoch: Option<Identity>,
    next_sequence: i32,
    /// Whether the broker would refuse a new batch that overtakes those in flight. It must know the producer
    /// for that, and they must all be of `epoch`.
    is_ordered: bool,
}

/// The batches of all partitions.
pub(super) struct Accumulator {
    batch_bytes: usize,
    compression: Codec,
    linger: Duration,
    delivery_timeout: Duration,
    idempotence: bool,
    partitioner: Partitioner,
    /// Whether records with a key are spread like those without.
    pub(super) ignores_keys: bool,
    lanes: BTreeMap<TopicPartition, Lane>,
    flushing: bool,
    closed: bool,
    /// The number of batches closed so far.
    numbers: u64,
    /// The number of batches that have not completed.
    left: usize,
    pub(super) identity: Option<Identity>,
}

impl Accumulator {
    pub(super) fn new(config: &ProducerConfig) -> Self {
        Self {
            batch_bytes: config.batch_bytes,
            compression: config.compression,
            linger: config.linger,
            delivery_timeout: config.delivery_timeout,
            idempotence: config.idempotence,
            partitioner: Partitioner::new(config.spread),
            ignores_keys: false,
            lanes: BTreeMap::new(),
            flushing: false,
            closed: false,
            numbers: 0,
            left: 0,
            identity: None,
        }
    }

    /// Appends a record. Returns its partition, its index in the batch, a receiver for the outcome, and
    /// whether to wake the sender. Returns `None` if the producer is closed.
    pub(super) fn append(
        &mut self,
        record: &Record,
        topic: &Topic,
        timestamp: i64,
        size: usize,
        now: Instant,
    ) -> Option<(TopicPartition, u32, watch::Receiver<Outcome>, bool)> {
        if self.closed {
            return None;
        }
        let chosen = record.partition;
        let key = record.key.as_deref().filter(|_| !self.ignores_keys);
        let by_itself = chosen.is_none() && key.is_none();
        let mut index = chosen.unwrap_or_else(|| self.partitioner.choose(&record.topic, topic, key));
        let mut is_news = false;
        let full = |lane: Option<&Lane>, batch_bytes: usize| {
            let open = lane.and_then(|lane| lane.open.as_ref());
            open.is_some_and(|open| open.builder.size() + size > batch_bytes)
        };
        let mut partition = TopicPartition::new(record.topic.clone(), index);
        if full(self.lanes.get(&partition), self.batch_bytes) {
            self.close_batch(&partition);
            is_news = true;
            if by_itself {
                self.partitioner.closed(&record.topic, topic, index);
                index = self.partitioner.choose(&record.topic, topic, None);
                partition = TopicPartition::new(record.topic.clone(), index);
                if full(self.lanes.get(&partition), self.batch_bytes) {
                    self.close_batch(&partition);
                }
            }
        }
        let lane = self.lanes.entry(partition.clone()).or_default();
        let open = match &mut lane.open {
            Some(open) => open,
            none => {
                self.left += 1;
                is_news = true;
                none.insert(Open {
                    builder: BatchBuilder::default(),
                    room: 0,
                    began: now,
                    outcome: watch::Sender::new(None),
                })
            }
        };
        let number = open.builder.count();
        if record.headers.is_empty() {
            open.builder.record(timestamp, record.key.as_deref(), record.value.as_deref());
        } else {
            let headers: Vec<(&str, Option<&[u8]>)> =
                record.headers.iter().map(|(name, value)| (&**name, value.as_deref())).collect();
            open.builder.record_with_headers(
                timestamp,
                record.key.as_deref(),
                record.value.as_deref(),
                &headers,
            );
        }
        open.room += size;
        let outcome = open.outcome.subscribe();
        if open.builder.size() >= self.batch_bytes {
            self.close_batch(&partition);
            is_news = true;
            if by_itself {
                self.partitioner.closed(&record.topic, topic, index);
            }
        }
        Some((partition, number, outcome, is_news))
    }

    fn close_batch(&mut self, partition: &TopicPartition) {
        let Some(lane) = self.lanes.get_mut(partition) else { return };
        let Some(open) = lane.open.take() else { return };
        let count = open.builder.count();
        let plain = open.builder.build();
        // Compressing into memory should not fail. If it does, send the batch uncompressed.
        let bytes = match self.compression {
            Codec::None => plain,
            codec => codec::compressed(plain.clone(), codec).unwrap_or(plain),
        };
        self.numbers += 1;
        lane.ready.push_back(Closed {
            number: self.numbers,
            partition: partition.clone(),
            bytes: Bytes::from(bytes),
            count: i32::try_from(count).unwrap_or(i32::MAX),
            room: open.room,
            began: open.began,
            sequence: None,
            attempts: 0,
            in_doubt: None,
            last: None,
            not_before: None,
            outcome: open.outcome,
        });
    }

    /// Disables lingering until all batches have completed.
    pub(super) fn flush(&mut self) {
        self.flushing = true;
        let lingering: Vec<TopicPartition> =
            self.lanes.iter().filter(|(_, lane)| lane.open.is_some()).map(|(of, _)| of.clone()).collect();
        for partition in lingering {
            self.close_batch(&partition);
        }
    }

    pub(super) fn close(&mut self) {
        self.closed = true;
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed
    }

    pub(super) fn is_empty(&self) -> bool {
        self.left == 0
    }

    /// Closes the batches whose linger time has passed.
    pub(super) fn lingered(&mut self, now: Instant) {
        let linger = if self.flushing || self.closed { Duration::ZERO } else { self.linger };
        let due: Vec<TopicPartition> = self
            .lanes
            .iter()
            .filter(|(_, lane)| lane.open.as_ref().is_some_and(|open| now >= open.began + linger))
            .map(|(of, _)| of.clone())
            .collect();
        for partition in due {
            self.close_batch(&partition);
        }
    }

    /// The next linger, retry or delivery deadline.
    pub(super) fn next_look(&self, now: Instant) -> Option<Instant> {
        let lanes = self.lanes.values();
        let looks = lanes.flat_map(|lane| {
            let lingers = lane.open.as_ref().map(|open| open.began + self.linger);
            let waits = lane.ready.iter().filter_map(|batch| batch.not_before).filter(|at| *at > now);
            let expires = lane.ready.iter().map(|batch| batch.began + self.delivery_timeout);
            lingers.into_iter().chain(waits).chain(expires)
        });
        looks.min()
    }

    /// The partitions with a batch that can be sent now.
    pub(super) fn sendable(&self, now: Instant) -> Vec<TopicPartition> {
        let lanes = self.lanes.iter().filter(|(_, lane)| {
            lane.ready
                .front()
                .is_some_and(|batch| batch.not_before.is_none_or(|at| now >= at) && self.may_go(lane, batch))
        });
        lanes.map(|(of, _)| of.clone()).collect()
    }

    fn may_go(&self, lane: &Lane, batch: &Closed) -> bool {
        match (self.idempotence, batch.sequence) {
            (false, _) => true,
            // A retry is sent only if no older batch is in flight.
            (true, Some(_)) => lane.under_way.iter().all(|other| batch.number < *other),
            (true, None) => {
                lane.under_way.len() < BATCHES_KNOWN
                    && self.identity.is_some()
                    && (lane.under_way.is_empty() || lane.is_ordered && lane.epoch == self.identity)
            }
        }
    }

    /// Takes a partition's next batch for sending, if it is no larger than `limit`.
    pub(super) fn take(&mut self, partition: &TopicPartition, limit: usize, now: Instant) -> Option<Closed> {
        let lane = self.lanes.get(partition)?;
        let front = lane.ready.front()?;
        let fits = front.size() <= limit && front.not_before.is_none_or(|at| now >= at);
        if !fits || !self.may_go(lane, front) {
            return None;
        }
        let identity = self.identity;
        let lane = self.lanes.get_mut(partition)?;
        let mut batch = lane.ready.pop_front()?;
        if self.idempotence && batch.sequence.is_none() {
            if lane.epoch != identity {
                lane.epoch = identity;
                lane.next_sequence = 0;
            }
            batch.place(identity?, lane.next_sequence);
            lane.next_sequence = add(lane.next_sequence, batch.count);
        }
        lane.is_ordered &= batch.identity() == lane.epoch;
        batch.attempts += 1;
        batch.not_before = None;
        lane.under_way.push(batch.number);
        Some(batch)
    }

    /// Requeues a batch for a retry.
    pub(super) fn again(&mut self, mut batch: Closed, not_before: Instant) {
        self.landed(&batch);
        batch.not_before = Some(not_before);
        let Some(lane) = self.lanes.get_mut(&batch.partition) else { return };
        let at = lane.ready.iter().take_while(|other| other.number < batch.number).count();
        lane.ready.insert(at, batch);
    }

    /// Completes a batch. Returns the buffer space that it frees.
    pub(super) fn end(&mut self, batch: Closed, outcome: Result<(i64, i64), ClientError>) -> usize {
        self.landed(&batch);
        if let Some(lane) = self.lanes.get_mut(&batch.partition) {
            lane.is_ordered = outcome.is_ok() && batch.identity() == lane.epoch;
        }
        self.finish(batch, outcome)
    }

    fn finish(&mut self, batch: Closed, outcome: Result<(i64, i64), ClientError>) -> usize {
        // There may be no receivers.
        batch.outcome.send_replace(Some(outcome));
        self.left -= 1;
        self.flushing &= self.left > 0;
        batch.room
    }

    fn landed(&mut self, batch: &Closed) {
        if let Some(lane) = self.lanes.get_mut(&batch.partition) {
            lane.under_way.retain(|other| *other != batch.number);
        }
    }

    /// Whether this in-flight batch is its partition's oldest incomplete batch.
    pub(super) fn is_oldest(&self, batch: &Closed) -> bool {
        let Some(lane) = self.lanes.get(&batch.partition) else { return true };
        let waiting = lane.ready.iter().map(|other| other.number);
        lane.under_way.iter().copied().chain(waiting).all(|other| batch.number <= other)
    }

    /// Bumps the epoch after the sequence of `was` broke in some partition. New sequence numbers then use the
    /// new epoch.
    pub(super) fn next_epoch(&mut self, was: Identity) {
        if self.identity == Some(was) {
            // If the epoch overflows, the sender requests a new identity.
            self.identity = was.epoch.checked_add(1).map(|epoch| Identity { epoch, ..was });
        }
    }

    /// Fails the batches that exceeded the delivery timeout. Returns the buffer space that this frees.
    pub(super) fn expire(&mut self, now: Instant) -> usize {
        let limit = self.delivery_timeout;
        let mut expired = Vec::new();
        for lane in self.lanes.values_mut() {
            while lane.ready.front().is_some_and(|batch| now >= batch.began + limit) {
                expired.extend(lane.ready.pop_front());
            }
        }
        let mut room = 0;
        let mut gaps = Vec::new();
        for batch in expired {
            if let Some((identity, _)) = batch.sequence {
                gaps.push(identity);
            }
            let what = format!("Produce of {} records to {}", batch.count, batch.partition);
            let last = batch.in_doubt.clone().or_else(|| batch.last.clone()).map(Box::new);
            room += self.finish(batch, Err(ClientError::TimedOut { what, after: limit, last }));
        }
        for identity in gaps {
            self.next_epoch(identity);
        }
        room
    }

    /// Fails all queued batches because the producer cannot continue. Returns the buffer space that this
    /// frees.
    pub(super) fn give_up(&mut self, why: &ClientError) -> usize {
        self.flush();
        let mut batches = Vec::new();
        for lane in self.lanes.values_mut() {
            batches.extend(lane.ready.drain(..));
        }
        batches.into_iter().map(|batch| self.finish(batch, Err(why.clone()))).sum()
    }

    /// Whether there is something to send, but no producer id yet.
    pub(super) fn wants_identity(&self) -> bool {
        self.idempotence && self.identity.is_none() && self.lanes.values().any(|lane| !lane.ready.is_empty())
    }
}

/// Sequence numbers wrap around to 0 (KIP-98).
fn add(sequence: i32, count: i32) -> i32 {
    let sum = i64::from(sequence) + i64::from(count);
    i32::try_from(sum % (i64::from(i32::MAX) + 1)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Identity = Identity { id: 7, epoch: 0 };

    fn with_batches(count: usize) -> Accumulator {
        let mut all = Accumulator::new(&ProducerConfig { batch_bytes: 1, ..ProducerConfig::default() });
        all.identity = Some(FIRST);
        let asked = Instant::now();
        let topic = Topic { id: Default::default(), is_internal: false, partitions: BTreeMap::new(), asked };
        for _ in 0..count {
            all.append(&Record::new("t", "v").partition(0), &topic, 0, 1, asked).unwrap();
        }
        all
    }

    fn next(all: &mut Accumulator) -> Option<Closed> {
        all.take(&TopicPartition::new("t", 0), usize::MAX, Instant::now())
    }

    fn deliver(all: &mut Accumulator) {
        let batch = next(all).unwrap();
        all.end(batch, Ok((0, -1)));
    }

    /// A broker that refuses it, such as one that does not lead yet, would accept the second with any sequence.
    #[test]
    fn first_batch_goes_alone() {
        let mut all = with_batches(9);
        let first = next(&mut all).unwrap();
        assert!(next(&mut all).is_none());
        all.end(first, Ok((0, -1)));
        assert_eq!(std::iter::from_fn(|| next(&mut all)).count(), BATCHES_KNOWN);
    }

    /// The broker would refuse the retry for its epoch, and accept the new batch.
    #[test]
    fn new_batch_waits_for_a_retry_from_the_last_epoch() {
        let mut all = with_batches(4);
        deliver(&mut all);
        let (mut refused, unanswered) = (next(&mut all).unwrap(), next(&mut all).unwrap());
        all.next_epoch(FIRST);
        refused.sequence = None;
        all.again(refused, Instant::now());
        all.again(unanswered, Instant::now());
        deliver(&mut all);

        let mut retry = next(&mut all).unwrap();
        assert_eq!(retry.identity(), Some(FIRST));
        assert!(next(&mut all).is_none());
        retry.sequence = None;
        all.again(retry, Instant::now());
        deliver(&mut all);
        assert_eq!(next(&mut all).unwrap().sequence, Some((Identity { epoch: 1, ..FIRST }, 2)));
    }
}
