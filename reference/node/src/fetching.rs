//! Serves fetches from consumers, followers without a session, and debugging clients.
//!
//! A fetch is answered immediately if its minimum bytes are available, if any partition has an error or a
//! divergence to report, or if it may not wait. Otherwise it waits in its partitions' cores. When one of them
//! wakes it, only that partition is rechecked.
//!
//! The minimum is compared with what the logs hold, not with the size of one response. A response has whole
//! batches from only one segment, so it can stay below the minimum however long the fetch waits.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::controller::Image;
use highwater_core::partition::{Partition, PartitionError, PartitionFetch, PartitionFetched, Reader, Role};
use highwater_core::{Instant, NO_EPOCH, NodeId, Offset, Token};
use highwater_log::disk::Disk;
use highwater_log::{Records, records};

use crate::broker::Broker;
use crate::config::NodeConfig;
use crate::message::{
    ClientResponse, Fetch, FetchPartition, FetchReader, FetchedPartition, PeerResponse, ReplicaFetch,
    ReplicaFetched, TopicPartition,
};
use crate::ports::{Fatal, Ports};
use crate::ranges::FetchRanges;
use crate::reads::Parked;
use crate::replica::Replica;
use crate::room::{ByteBudget, FetchReads};
use crate::transactions::{FetchTransactions, IsolationLevel};
use crate::unreplicated::Unreplicated;
use crate::waiting::{DelayedFetch, Requester};

/// A leader's response to a follower for one partition, with its record bytes.
pub(crate) type PartitionResponse = (TopicPartition, PartitionFetched, Bytes);

/// The response that a fetch would get now.
struct Evaluated {
    answers: Vec<FetchedPartition>,
    ranges: FetchRanges,
    transactions: FetchTransactions,
    /// Whether there is an error or a divergence to report.
    says: bool,
    /// Each partition's [`estimate`].
    estimates: Vec<u64>,
    /// The response lacks records if any reads were queued for it.
    room: ByteBudget,
}

impl Evaluated {
    fn answer<D: Disk>(self, broker: &mut Broker<D>, ports: &mut Ports, reading: &DelayedFetch) {
        if let Reader::Replica { id, .. } = reading.reader {
            broker.record_sent(ports.now, id, &self.answers);
        }
        if !self.ranges.is_empty() {
            ports.ranges.insert(reading.token, self.ranges);
        }
        if !self.transactions.is_empty() {
            ports.transactions.insert(reading.token, self.transactions);
        }
        answer(ports, reading, self.answers);
    }
}

impl<D: Disk> Broker<D> {
    /// Handles a fetch. Responds immediately if there is enough to send or it may not wait, and otherwise
    /// parks it.
    pub(crate) fn fetch(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        image: &Image,
        reading: DelayedFetch,
        max_wait_ms: u32,
    ) -> Result<(), Fatal> {
        let deadline = ports.now + Duration::from_millis(max_wait_ms.into());
        self.fetch_until(ports, config, image, reading, deadline, FetchReads::new())
    }

    /// Like [`Broker::fetch`], with the reads of its earlier attempts.
    pub(crate) fn fetch_until(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        image: &Image,
        reading: DelayedFetch,
        deadline: Instant,
        reads: FetchReads,
    ) -> Result<(), Fatal> {
        let evaluated = self.evaluate(ports, image, &reading, reads)?;
        if !evaluated.room.begun.is_empty() {
            self.await_reads(reading, deadline, evaluated.room);
            return Ok(());
        }
        let parts = || reading.partitions.iter().zip(evaluated.estimates.iter().copied());
        let enough = evaluated.says
            || evaluated.room.total >= reading.min_bytes as usize
            || evaluated.room.total > 0
                && self.holds_minimum((reading.reader, reading.isolation), parts(), reading.min_bytes)?;
        if enough
            || deadline <= ports.now
            || reading.partitions.is_empty()
            || self.waiting.len() >= config.waiting_requests_max
        {
            evaluated.answer(self, ports, &reading);
            return Ok(());
        }
        let mut available = BTreeMap::new();
        for (part, estimate) in parts() {
            let Some(replica) = self.replicas.get_mut(&part.partition) else { continue };
            if let bytes @ 1.. = wait(replica, &reading, part)?.or(estimate) {
                available.insert(part.partition, bytes);
            }
        }
        self.waiting.insert(reading, available, deadline, ports);
        Ok(())
    }

    fn await_reads(&mut self, reading: DelayedFetch, deadline: Instant, room: ByteBudget) {
        let numbers: Vec<u64> = room.begun.iter().map(|(number, _)| *number).collect();
        self.reads.park(reading.token, Parked::Fetch(reading, deadline, room.reads), &numbers);
    }

    /// Whether the logs already hold a fetch's minimum of bytes. Each partition comes with its [`estimate`].
    pub(crate) fn holds_minimum<'a>(
        &self,
        reader: (Reader, Option<IsolationLevel>),
        parts: impl IntoIterator<Item = (&'a FetchPartition, u64)>,
        min_bytes: u32,
    ) -> Result<bool, Fatal> {
        let mut bytes = 0;
        for (part, estimate) in parts {
            if let Some(replica) = self.replicas.get(&part.partition) {
                bytes += available(replica, reader, part, min_bytes)?.or(estimate);
            }
        }
        Ok(bytes >= u64::from(min_bytes))
    }

    /// Rechecks a waiting fetch after a partition woke it, and responds if there is enough to send.
    pub(crate) fn wake(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        image: &Image,
        token: Token,
        by: TopicPartition,
    ) -> Result<(), Fatal> {
        let Some(waiting) = self.waiting.get_mut(token) else { return Ok(()) };
        let DelayedFetch { min_bytes, isolation, .. } = waiting.reading;
        // The high watermark wakes `read_committed` too, though the last stable offset may not have moved.
        if (min_bytes > 1 || isolation == Some(IsolationLevel::ReadCommitted))
            && let Some(replica) = self.replicas.get_mut(&by)
            && let Some(part) = waiting.reading.partitions.iter().find(|part| part.partition == by)
            && (min_bytes > 1 || replica.consumer_end(isolation) <= part.fetch.offset)
            && says_nothing_else(
                &replica.core,
                waiting.reading.reader,
                waiting.reading.leaders_only,
                &part.fetch,
            )
        {
            match wait(replica, &waiting.reading, part)? {
                Available::Bytes(bytes) if !waiting.note(by, bytes) => return Ok(()),
                Available::Unknown => {
                    let deadline = waiting.deadline().unwrap_or(ports.now);
                    let Some(reading) = self.forget_fetch(ports, token) else { return Ok(()) };
                    return self.fetch_until(ports, config, image, reading, deadline, FetchReads::new());
                }
                Available::Bytes(_) | Available::OutOfRange => {}
            }
        }
        self.answer_waiting(ports, image, token)
    }

    /// Answers a waiting fetch with whatever is available, on timeout or when forced.
    pub(crate) fn answer_waiting(
        &mut self,
        ports: &mut Ports,
        image: &Image,
        token: Token,
    ) -> Result<(), Fatal> {
        if let Some(follower) = self.sessions.waits_under(token) {
            return self.answer_waiting_in_session(ports, image, follower);
        }
        let Some(reading) = self.forget_fetch(ports, token) else { return Ok(()) };
        let evaluated = self.evaluate(ports, image, &reading, FetchReads::new())?;
        if evaluated.room.begun.is_empty() {
            evaluated.answer(self, ports, &reading);
        } else {
            self.await_reads(reading, ports.now, evaluated.room);
        }
        Ok(())
    }

    /// Removes a waiting fetch.
    pub(crate) fn forget_fetch(&mut self, ports: &mut Ports, token: Token) -> Option<DelayedFetch> {
        if let Some(follower) = self.sessions.waits_under(token) {
            self.sessions.stop_waiting(follower, ports);
            return None;
        }
        let reading = self.waiting.take(token, ports)?;
        for part in &reading.partitions {
            if let Some(replica) = self.replicas.get_mut(&part.partition) {
                replica.core.forget(token);
            }
        }
        Some(reading)
    }

    /// Builds the response that a fetch would get now.
    fn evaluate(
        &mut self,
        ports: &mut Ports,
        image: &Image,
        reading: &DelayedFetch,
        reads: FetchReads,
    ) -> Result<Evaluated, Fatal> {
        let mut answers = Vec::with_capacity(reading.partitions.len());
        let (mut says, mut room) = (false, ByteBudget::new(reading.max_bytes, reads));
        // Only committed records stay in files: the others are truncated at every change of leader.
        room.takes_ranges = reading.reader == Reader::Consumer && ports.ranges.contains_key(&reading.token);
        let (mut ranges, mut estimates) = (Vec::new(), Vec::with_capacity(answers.capacity()));
        room.isolation = reading.isolation;
        let mut transactions = Vec::new();
        for part in &reading.partitions {
            let before = room.total;
            let (seen, end) =
                self.look(ports, image, (reading.reader, reading.leaders_only), part, &mut room)?;
            estimates.push(estimate(part, &seen, end, room.total - before));
            says |= seen.answer.error.is_some() || seen.answer.diverging.is_some();
            ranges.extend(room.range.take().map(|range| (answers.len(), range)));
            transactions.extend(room.transactions.take().map(|found| (answers.len(), found)));
            answers.push(seen);
        }
        Ok(Evaluated { answers, ranges, transactions, says, estimates, room })
    }

    /// Builds the response for one partition. Also returns where its records end, if it has any, even if they are
    /// not sent. For a follower, this records its progress.
    pub(crate) fn look(
        &mut self,
        ports: &mut Ports,
        image: &Image,
        (reader, leaders_only): (Reader, bool),
        part: &FetchPartition,
        room: &mut ByteBudget,
    ) -> Result<(FetchedPartition, Option<Offset>), Fatal> {
        let id = part.partition;
        let Some(replica) = self.replicas.get_mut(&id) else { return Ok((absent(image, id), None)) };
        let mut fetched = replica.core.fetch(ports.now, reader, &part.fetch);
        // A consumer that heard OFFSET_OUT_OF_RANGE from a lagging follower would reset its position.
        let is_from_log = matches!(fetched.error, None | Some(PartitionError::OffsetOutOfRange));
        if leaders_only && is_from_log && replica.core.role() != Role::Leader {
            fetched = refused(PartitionError::NotLeaderOrFollower, replica.core.leader_epoch());
        }
        if room.isolation == Some(IsolationLevel::ReadCommitted) {
            records::cut(&mut fetched.records, replica.consumer_end(room.isolation));
        }
        let mut bytes = Bytes::new();
        let end = fetched.records.last().map(|last| last.end);
        let throttle = self.throttles.leader.filter(|_| replica.throttles(id, reader, part.fetch.offset));
        if throttle.is_some_and(|throttle| throttle.is_exceeded(ports.now, room.throttled)) {
            fetched.records.clear();
        }
        if let (Some(first), Some(end)) = (fetched.records.first(), end) {
            let failed = |error| Fatal::new(format!("reading {}-{}", replica.topic, id.partition), error);
            let kept = |max| self.unreplicated.read(id, &replica.core, (first.base, end), max);
            match room.read(&replica.log, part, first.base, end, kept).map_err(failed)? {
                Some(Records::Bytes(read)) => bytes = read,
                Some(Records::Range(range)) => room.range = Some(range),
                None => {}
            }
        }
        room.throttled += throttle.map_or(0, |_| bytes.len());
        let sent = room.range.as_ref().map(|range| range.end()).or_else(|| records::end(&bytes));
        records::cut(&mut fetched.records, sent.unwrap_or(Offset::MIN));
        if let (Some(isolation), None) = (room.isolation, fetched.error) {
            room.transactions = replica.fetched_transactions(isolation, part.fetch.offset, sent);
        }
        let leader = replica.core.state().leader;
        self.drain(ports, id, &Bytes::new())?;
        Ok((FetchedPartition { partition: id, answer: fetched, leader, records: bytes }, end))
    }
}

/// What a partition counts towards a fetch's minimum if its log cannot say without waiting: the `size` that is sent,
/// or its maximum if records before `end` were left out.
pub(crate) fn estimate(
    part: &FetchPartition,
    seen: &FetchedPartition,
    end: Option<Offset>,
    size: usize,
) -> u64 {
    if seen.answer.records.last().map(|last| last.end) < end { part.max_bytes.into() } else { size as u64 }
}

/// What a partition counts towards a fetch's minimum.
enum Available {
    Bytes(u64),
    /// The fetch offset is not in the log.
    OutOfRange,
    /// Its log cannot say without waiting for the disk.
    Unknown,
}

impl Available {
    fn or(self, estimate: u64) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes,
            Self::OutOfRange => 0,
            Self::Unknown => estimate,
        }
    }
}

/// Whether a woken fetch's response would contain only records.
pub(crate) fn says_nothing_else(
    core: &Partition,
    reader: Reader,
    leaders_only: bool,
    fetch: &PartitionFetch,
) -> bool {
    let epoch = fetch.leader_epoch;
    let leads = core.role() == Role::Leader;
    let is_served = leads || !leaders_only && !matches!(reader, Reader::Replica { .. });
    is_served
        && core.role() != Role::Unassigned
        && (epoch < 0 || epoch == core.leader_epoch())
        && (core.log().start()..=core.log().end()).contains(&fetch.offset)
}

/// Returns the number of bytes between a follower's fetch offset and the log end, or `None` if that might
/// have to wait for the disk.
pub(crate) fn bytes_from<D: Disk>(
    replica: &mut Replica<D>,
    unreplicated: &Unreplicated,
    id: TopicPartition,
    fetch: &PartitionFetch,
) -> Result<Option<u64>, Fatal> {
    let (from, end) = (fetch.offset, replica.core.log().end());
    if from >= end {
        return Ok(Some(0));
    }
    if let Some(bytes) = unreplicated.bytes_from(id, &replica.core, from) {
        return Ok(Some(bytes));
    }
    let bytes = replica.log.try_bytes_between(from, end);
    bytes.map_err(|error| Fatal::new(format!("reading {}-{}", replica.topic, id.partition), error))
}

/// Makes a fetch wait for new data in one partition. Returns what is available now.
fn wait<D: Disk>(
    replica: &mut Replica<D>,
    reading: &DelayedFetch,
    part: &FetchPartition,
) -> Result<Available, Fatal> {
    let offset = part.fetch.offset.max(readable_end(&replica.core, reading.reader));
    replica.core.wait(reading.token, reading.reader, &PartitionFetch { offset, ..part.fetch });
    available(replica, (reading.reader, reading.isolation), part, reading.min_bytes)
}

fn readable_end(core: &Partition, reader: Reader) -> Offset {
    match reader {
        Reader::Consumer => core.high_watermark(),
        Reader::Replica { .. } | Reader::Debug => core.log().end(),
    }
}

fn available<D: Disk>(
    replica: &Replica<D>,
    (reader, isolation): (Reader, Option<IsolationLevel>),
    part: &FetchPartition,
    min_bytes: u32,
) -> Result<Available, Fatal> {
    let (from, limit) = (part.fetch.offset, readable_end(&replica.core, reader));
    let limit = if isolation.is_some() { replica.consumer_end(isolation) } else { limit };
    if from < replica.core.log().start() {
        return Ok(Available::OutOfRange);
    }
    if from >= limit {
        return Ok(Available::Bytes(0));
    }
    if replica.log.segment_bases().any(|base| from < base && base <= limit) {
        // The fetch reads a closed segment, which waiting cannot make longer.
        return Ok(Available::Bytes(min_bytes.into()));
    }
    let bytes = replica.log.try_bytes_between(from, limit);
    let bytes = bytes.map_err(|error| {
        Fatal::new(format!("reading {}-{}", replica.topic, part.partition.partition), error)
    })?;
    Ok(bytes.map_or(Available::Unknown, |bytes| Available::Bytes(bytes.min(part.max_bytes.into()))))
}

/// Answers a fetch.
fn answer(ports: &mut Ports, reading: &DelayedFetch, answers: Vec<FetchedPartition>) {
    match reading.requester {
        Requester::Peer => {
            let answers = answers.into_iter().map(|part| (part.partition, part.answer, part.records));
            let fetched = ReplicaFetched { session: 0, answers: answers.collect() };
            ports.reply(reading.token, PeerResponse::Fetch(Ok(fetched)));
        }
        Requester::Client => ports.answer(reading.token, ClientResponse::Fetch(answers)),
    }
}

/// Rejects a fetch sent to a node that is not a broker.
pub(crate) fn refuse(ports: &mut Ports, reading: &DelayedFetch) {
    answer(ports, reading, reading.partitions.iter().map(|part| not_here(part.partition)).collect());
}

/// The partition response of a node that is not a broker.
pub(crate) fn not_here(partition: TopicPartition) -> FetchedPartition {
    let answer = refused(PartitionError::NotLeaderOrFollower, NO_EPOCH);
    FetchedPartition { partition, answer, leader: None, records: Bytes::new() }
}

/// The error for a partition that this broker does not host.
pub(crate) fn absence(image: &Image, id: TopicPartition) -> PartitionError {
    match image.topic(id.topic) {
        None => PartitionError::UnknownTopicId,
        Some(topic) if topic.partitions.contains_key(&id.partition) => PartitionError::NotLeaderOrFollower,
        Some(_) => PartitionError::UnknownTopicOrPartition,
    }
}

/// The response for a partition that this broker does not host.
fn absent(image: &Image, id: TopicPartition) -> FetchedPartition {
    let state = image.partition(id.topic, id.partition);
    let epoch = state.map_or(NO_EPOCH, |state| state.leader_epoch);
    FetchedPartition {
        partition: id,
        answer: refused(absence(image, id), epoch),
        leader: state.and_then(|state| state.leader),
        records: Bytes::new(),
    }
}

/// A response that contains only an error.
fn refused(error: PartitionError, leader_epoch: i32) -> PartitionFetched {
    PartitionFetched {
        error: Some(error),
        leader_epoch,
        high_watermark: -1,
        log_start: -1,
        diverging: None,
        records: Vec::new(),
    }
}

/// Converts a follower's fetch to a `DelayedFetch` and its maximum wait.
pub(crate) fn of_replica(token: Token, from: NodeId, fetch: &ReplicaFetch) -> (DelayedFetch, u32) {
    let part = |part: &crate::message::ReplicaFetchPartition| FetchPartition {
        partition: part.partition,
        fetch: part.fetch,
        max_bytes: part.max_bytes,
    };
    let reading = DelayedFetch {
        token,
        requester: Requester::Peer,
        reader: Reader::Replica { id: from, broker_epoch: fetch.broker_epoch },
        isolation: None,
        leaders_only: true,
        partitions: fetch.partitions.iter().map(part).collect(),
        min_bytes: fetch.min_bytes,
        max_bytes: fetch.max_bytes,
    };
    (reading, fetch.max_wait_ms)
}

/// Converts a client's fetch to a `DelayedFetch` and its maximum wait.
pub(crate) fn of_client(
    token: Token,
    fetch: Fetch,
    isolation: Option<IsolationLevel>,
) -> (DelayedFetch, u32) {
    let (reader, leaders_only) = match fetch.reader {
        FetchReader::ConsumerOfLeader => (Reader::Consumer, true),
        FetchReader::Consumer => (Reader::Consumer, false),
        FetchReader::Debug => (Reader::Debug, false),
    };
    let Fetch { max_wait_ms, min_bytes, max_bytes, partitions, .. } = fetch;
    let requester = Requester::Client;
    let isolation = isolation.filter(|_| reader == Reader::Consumer);
    (
        DelayedFetch { token, requester, reader, isolation, leaders_only, partitions, min_bytes, max_bytes },
        max_wait_ms,
    )
}
