//! Scripts that write, read and look up records.

use std::time::Duration;

use highwater_client::codec;
use highwater_conformance_history::kafka::{ALL, EARLIEST, LATEST, MAX_TIMESTAMP, Record};
use highwater_core::batch::{self, BatchBuilder, Codec};
use highwater_wire::messages::delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic};
use highwater_wire::messages::describe_producers::request::TopicRequest;
use highwater_wire::messages::describe_producers::response::ProducerState;
use highwater_wire::messages::fetch::request::ForgottenTopic;
use highwater_wire::messages::fetch::response::PartitionData;
use highwater_wire::messages::list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic};
use highwater_wire::messages::offset_for_leader_epoch::request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use highwater_wire::messages::produce::request::{PartitionProduceData, TopicProduceData};
use highwater_wire::messages::{
    DeleteRecordsRequest, DescribeProducersRequest, FetchRequest, FetchResponse, InitProducerIdRequest,
    ListOffsetsRequest, OffsetForLeaderEpochRequest, ProduceRequest,
};
use highwater_wire::{ErrorCode, Uuid};
use tokio::time::Instant;

use super::script::{HOUR_MS, LONG_MS, Script};
use crate::client::now;
use crate::wire::CONSUMER;
use crate::workload::kafka::readers::{self, Position};
use crate::workload::kafka::view::OFFSETS_TOPIC;
use crate::workload::kafka::{SESSION_SLOTS, read_committed};
use crate::workload::scripts::{End, Stage, Step, eventually, is_current, same, sleep_ms};

/// The size of each record's value. Two batches of one record fit into 1 KiB.
const VALUE_BYTES: usize = 350;

/// The last version of Produce and Fetch that names topics.
pub(super) const BY_NAME: i16 = 12;

/// The times of ListOffsets for the first local record (KIP-405), and for the last one in tiered storage (KIP-1005).
const EARLIEST_LOCAL: i64 = -4;
pub(super) const LATEST_TIERED: i64 = -5;

/// The replica id with which ListOffsets may ask a follower.
pub(super) const DEBUGGING: i32 = -2;

/// The replica id of a future replica (KIP-113). Its fetches read uncommitted records, and confirm none.
pub(super) const FUTURE_REPLICA: i32 = -3;

/// Records with this key only fill segments.
pub(super) const FILLER: &str = "-";

/// A batch with a record for each timestamp.
pub(super) fn batch_from(mut batch: BatchBuilder, key: &str, timestamps: &[i64]) -> Vec<u8> {
    for timestamp in timestamps {
        batch.record(
            *timestamp,
            Some(key.as_bytes()).filter(|key| !key.is_empty()),
            Some(&[b'v'; VALUE_BYTES]),
        );
    }
    batch.build()
}

pub(super) fn batch_of(key: &str, timestamps: &[i64]) -> Vec<u8> {
    batch_from(BatchBuilder::default(), key, timestamps)
}

pub(super) fn compressed(batch: Vec<u8>, codec: Codec) -> Vec<u8> {
    codec::compressed(batch, codec).expect("the suite's own batch is valid")
}

fn partitions(response: FetchResponse) -> impl Iterator<Item = PartitionData> {
    response.responses.into_iter().flat_map(|topic| topic.partitions)
}

pub(super) fn decode(data: &PartitionData, from: i64) -> Step<(Vec<Record>, Option<i64>)> {
    read_committed::decode(data, from)
        .map_err(|found| End::Wrong { step: "the fetched batches".to_owned(), found })
}

/// Each partition in a response, with its number of whole batches.
pub(super) fn batch_counts(response: FetchResponse) -> Vec<(i32, usize)> {
    partitions(response).map(|it| (it.partition_index, read_committed::whole_batches(&it).count())).collect()
}

impl Script {
    pub(super) fn produce(&self, batch: Vec<u8>) -> ProduceRequest {
        let partition_data =
            vec![PartitionProduceData { index: self.partition.index, records: Some(batch.into()) }];
        let topic = TopicProduceData {
            name: self.partition.name.clone(),
            topic_id: self.partition.id,
            partition_data,
        };
        ProduceRequest { transactional_id: None, acks: ALL, timeout_ms: LONG_MS, topic_data: vec![topic] }
    }

    pub(super) fn produce_one(&self, key: &str) -> ProduceRequest {
        self.produce(batch_of(key, &[now()]))
    }

    pub(super) fn produce_tombstone(&self, key: &str) -> ProduceRequest {
        let mut batch = BatchBuilder::default();
        batch.record(now(), Some(key.as_bytes()), None);
        self.produce(batch.build())
    }

    /// Sends a batch that must be acknowledged with this offset.
    pub(super) async fn append(&mut self, request: ProduceRequest, offset: i64) -> Step {
        let step = format!("the batch at offset {offset}");
        same(&step, self.ok(&step, request).await?.base_offset, offset)
    }

    pub(super) fn fetch(&self, offset: i64) -> FetchRequest {
        self.fetch_at(Position { offset, epoch: None, bytes: 1 << 20 })
    }

    fn fetch_at(&self, position: Position) -> FetchRequest {
        FetchRequest {
            topics: vec![readers::topic(&self.partition, position)],
            min_bytes: 1,
            ..Default::default()
        }
    }

    pub(super) async fn read(&mut self, step: &str, request: FetchRequest) -> Step<PartitionData> {
        Ok(partitions(self.ok(step, request).await?).next().unwrap_or_default())
    }

    /// The keys that a consumer gets from the start of the log, without fillers.
    pub(super) async fn keys(&mut self, is_committed: bool) -> Step<String> {
        self.keys_from(0, 1 << 20, is_committed).await
    }

    pub(super) async fn keys_from(&mut self, offset: i64, bytes: i32, is_committed: bool) -> Step<String> {
        let records = self.keyed_records(offset, bytes, is_committed).await?;
        Ok(Vec::from_iter(records.into_iter().filter_map(|record| record.key)).join(" "))
    }

    /// The records with keys that a consumer gets from this offset on, without fillers.
    pub(super) async fn keyed_records(
        &mut self,
        mut offset: i64,
        bytes: i32,
        is_committed: bool,
    ) -> Step<Vec<Record>> {
        let (mut all, node) = (Vec::new(), self.node);
        // No script writes that many.
        while all.len() < 1000 {
            self.node = node;
            let request = self.fetch_at(Position { offset, epoch: None, bytes });
            let data = self
                .read("all records", FetchRequest { isolation_level: is_committed.into(), ..request })
                .await?;
            let (records, next) = decode(&data, offset)?;
            all.extend(
                records.into_iter().filter(|record| record.key.as_ref().is_some_and(|key| key != FILLER)),
            );
            let Some(next) = next.filter(|next| *next > offset) else { break };
            offset = next;
        }
        Ok(all)
    }

    pub(super) fn look_up(&self, timestamp: i64, current_leader_epoch: i32) -> ListOffsetsRequest {
        let partitions = vec![ListOffsetsPartition {
            partition_index: self.partition.index,
            current_leader_epoch,
            timestamp,
        }];
        let topics = vec![ListOffsetsTopic { name: self.partition.name.clone(), partitions }];
        ListOffsetsRequest { replica_id: CONSUMER, isolation_level: 0, topics, timeout_ms: LONG_MS }
    }

    pub(super) async fn offset(&mut self, timestamp: i64) -> Step<i64> {
        Ok(self.ok("an offset", self.look_up(timestamp, -1)).await?.offset)
    }

    pub(super) fn end_of(&self, leader_epoch: i32, current_leader_epoch: i32) -> OffsetForLeaderEpochRequest {
        let partitions = vec![OffsetForLeaderPartition {
            partition: self.partition.index,
            current_leader_epoch,
            leader_epoch,
        }];
        let topics = vec![OffsetForLeaderTopic { topic: self.partition.name.clone(), partitions }];
        OffsetForLeaderEpochRequest { replica_id: CONSUMER, topics }
    }

    pub(super) fn delete_records(&self, offset: i64) -> DeleteRecordsRequest {
        let partitions = vec![DeleteRecordsPartition { partition_index: self.partition.index, offset }];
        DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic { name: self.partition.name.clone(), partitions }],
            timeout_ms: LONG_MS,
        }
    }

    pub(super) async fn producer_id(&mut self) -> Step<i64> {
        self.node = Some(self.client.any_node());
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        Ok(self.ok("an idempotent producer", request).await?.producer_id)
    }

    /// If there is only one, a follower's session takes it.
    pub(super) fn has_session_slots(&self) -> bool {
        self.client.shared.context.settings.get(SESSION_SLOTS).is_none_or(|slots| slots != "1")
    }

    pub(super) fn describe_producers(&self) -> DescribeProducersRequest {
        let topics = vec![TopicRequest {
            name: self.partition.name.clone(),
            partition_indexes: vec![self.partition.index],
        }];
        DescribeProducersRequest { topics }
    }

    /// What the leader knows of a producer.
    pub(super) async fn producer_state(&mut self, id: i64) -> Step<Option<ProducerState>> {
        let all = self.ok("a partition", self.describe_producers()).await?.active_producers;
        Ok(all.into_iter().find(|one| one.producer_id == id))
    }
}

/// Every version of Produce, Fetch and ListOffsets, with timestamps that repeat and go back, in several segments.
pub(super) async fn versions(s: &mut Script) -> Step {
    s.create(&[("index.interval.bytes", "1"), ("segment.index.bytes", "48")]).await?;
    same("the largest timestamp of an empty log", s.offset(MAX_TIMESTAMP).await?, -1)?;
    let (base, mut times) = (now() - HOUR_MS, Vec::new());
    let codecs = [Codec::None, Codec::Gzip, Codec::None, Codec::Snappy, Codec::Lz4].into_iter().cycle();
    for ((version, time), codec) in (3..=13).zip([0, 10, 5, 10, 30, 20, 40, 60, 50, 60, 15]).zip(codecs) {
        let own = [2, 4, 0].map(|more| base + time + more);
        s.version = Some(version);
        let found = s.ok("a batch", s.produce(compressed(batch_of("k", &own), codec))).await?;
        let found = (found.base_offset, found.log_append_time_ms, found.log_start_offset);
        same(
            "the offset, append time and log start",
            found,
            (times.len() as i64, -1, if version < 5 { -1 } else { 0 }),
        )?;
        times.extend(own);
    }
    let end = times.len() as i64;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "the end offset", s.offset(LATEST).await?, end);
        for (version, offset) in (4..=18).zip((0..).step_by(2)) {
            s.version = Some(version);
            let data = s.read("records", s.fetch(offset)).await?;
            let first = decode(&data, offset)?.0.first().and_then(|it| it.offset.zip(it.timestamp));
            same("the first record", first, Some((offset, times[offset as usize])))?;
            let found = (data.high_watermark, data.last_stable_offset, data.log_start_offset);
            same(
                "the high watermark, stable offset and log start",
                found,
                (end, end, if version < 5 { -1 } else { 0 }),
            )?;
        }
        let wanted =
            times.iter().skip(1).step_by(3).flat_map(|time| [*time, time + 1]).chain([0]).collect::<Vec<_>>();
        for (version, time) in (1..=11).cycle().zip(wanted) {
            s.version = Some(version);
            let found = s.ok("a time", s.look_up(time, -1)).await?;
            // Kafka may find no offset on a node that has restarted and followed (specs/verdicts/workloads.md).
            if stage == Stage::Healthy || found.offset >= 0 || s.broker_ids().len() == 1 {
                let expected = (0..).zip(times.iter().copied()).find(|(_, own)| *own >= time);
                same(
                    "the first record since a time",
                    (found.offset, found.timestamp),
                    expected.unwrap_or((-1, -1)),
                )?;
            }
        }
        if stage == Stage::Healthy {
            same("the first record with the largest timestamp", s.offset(MAX_TIMESTAMP).await?, 22)?;
        }
    }
    s.gets("an offset after the end", s.fetch(end + 1), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    s.gets("a negative offset", s.fetch(-1), ErrorCode::OFFSET_OUT_OF_RANGE).await.map(drop)
}

/// Requests in the wrong epoch, at the wrong node and for the wrong partition.
pub(super) async fn leader_epochs(s: &mut Script) -> Step {
    s.create(&[]).await?;
    s.append(s.produce_one("k"), 0).await?;
    let first = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    s.await_stage(Stage::Restarted).await?;
    let epoch = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    same(
        "the end of an epoch without records",
        s.ok("the current epoch", s.end_of(epoch, -1)).await?.end_offset,
        1,
    )?;
    let mut request = s.fetch(1);
    request.topics[0].partitions[0].last_fetched_epoch = epoch;
    let found = s.read("an epoch without records", request).await?.diverging_epoch;
    same("where an epoch without records diverges", (found.epoch, found.end_offset), (-1, -1))?;
    s.append(s.produce_one("k"), 1).await?;
    for time in [EARLIEST, 0] {
        same("the first record's epoch", s.ok("the start", s.look_up(time, -1)).await?.leader_epoch, first)?;
    }
    let mut ends = vec![(epoch, (epoch, 2)), (epoch.saturating_add(100), (-1, -1))];
    let mut wrong = vec![(epoch.saturating_add(100), ErrorCode::UNKNOWN_LEADER_EPOCH)];
    if first < epoch {
        ends.push((first, (first, 1)));
        wrong.extend([first, epoch - 1].map(|older| (older, ErrorCode::FENCED_LEADER_EPOCH)));
        let mut request = s.fetch(2);
        request.topics[0].partitions[0].last_fetched_epoch = first;
        let found = s.read("an offset beyond its epoch", request).await?.diverging_epoch;
        same("the diverging epoch", (found.epoch, found.end_offset), (first, 1))?;
    }
    for (asked, expected) in ends {
        let found = s.ok("an epoch", s.end_of(asked, -1)).await?;
        same("an epoch and its end", (found.leader_epoch, found.end_offset), expected)?;
    }
    for (epoch, code) in wrong {
        s.gets("another epoch", s.fetch_at(Position { offset: 0, epoch: Some(epoch), bytes: 1 }), code)
            .await?;
        s.gets("another epoch", s.look_up(LATEST, epoch), code).await?;
        s.gets("another epoch", s.end_of(first, epoch), code).await?;
        // A follower compares the epochs before it refuses what only a leader serves.
        for id in s.replicas().await?.swap_remove(0) {
            (s.node, s.version) = (s.client.node_of(id), Some(readers::FROM_FOLLOWERS - 1));
            s.gets(
                "another epoch at each replica",
                s.fetch_at(Position { offset: 0, epoch: Some(epoch), bytes: 1 }),
                code,
            )
            .await?;
        }
    }
    let leader = s.partition.leader(&s.client).map(|(node, _)| node);
    for node in s.client.shared.context.nodes() {
        let (step, index, code) = match Some(node) == leader {
            true => ("an unknown partition", 1, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            false => ("another leader's partition", 0, ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };
        (s.partition.index, s.node) = (index, Some(node));
        let named = s.gets(step, s.produce_one("k"), code).await?.current_leader;
        if index == 0 {
            same(
                "the current leader",
                (s.client.node_of(named.leader_id), named.leader_epoch),
                (leader, epoch),
            )?;
        }
        (s.node, s.version) = (Some(node), Some(readers::FROM_FOLLOWERS - 1));
        s.gets(step, s.fetch(0), code).await?;
        s.node = Some(node);
        s.gets(step, s.look_up(LATEST, -1), code).await?;
        s.node = Some(node);
        s.gets(step, s.end_of(first, -1), code).await?;
        s.node = Some(node);
        s.gets(step, s.delete_records(1), code).await?;
    }
    Ok(())
}

pub(super) async fn fetch_limits(s: &mut Script) -> Step {
    s.create(&[]).await?;
    for offset in 0..4 {
        s.append(s.produce_one("k"), offset).await?;
    }
    let size = batch_of("k", &[0]).len() as i32;
    for (bytes, count) in [(1, 1), (2 * size - 1, 1), (2 * size, 2), (9 * size, 3)] {
        let of_partition = s.fetch_at(Position { offset: 1, epoch: None, bytes });
        for request in [of_partition, FetchRequest { max_bytes: bytes, ..s.fetch(1) }] {
            same(
                "the batches within a limit",
                batch_counts(s.ok("a limit", request).await?),
                vec![(0, count)],
            )?;
        }
    }
    for (offset, count) in [(4, 0), (3, 1)] {
        let (since, request) =
            (Instant::now(), FetchRequest { max_wait_ms: 300, min_bytes: size + 1, ..s.fetch(offset) });
        same(
            "the batches after max_wait_ms",
            batch_counts(s.ok("too few bytes", request).await?),
            vec![(0, count)],
        )?;
        same("whether it waited for min_bytes", since.elapsed() > Duration::from_millis(200), true)?;
    }
    let waiting =
        |s: &Script, offset| FetchRequest { max_wait_ms: LONG_MS, min_bytes: 2 * size, ..s.fetch(offset) };
    s.ok("exactly min_bytes", waiting(s, 2)).await?;
    s.ok("min_bytes above max_bytes", FetchRequest { max_bytes: size, ..waiting(s, 3) }).await?;
    s.gets("a wait after the end", waiting(s, 9), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    // Followers wake their consumers too.
    let replicas = s.partition.newest(&s.client).map(|view| view.replicas).unwrap_or_default();
    for (node, end) in replicas.into_iter().take(2).zip([4, 6]) {
        eventually!(
            s,
            "a replica's high watermark",
            {
                s.node = Some(node);
                s.read("a replica", s.fetch(0)).await?.high_watermark.min(end)
            },
            end
        );
        let (mut consumer, request) = (s.fork(), waiting(s, end));
        consumer.node = Some(node);
        tokio::try_join!(consumer.ok("min_bytes in two batches", request), async {
            for offset in [end, end + 1] {
                sleep_ms(100).await;
                s.append(s.produce_one("k"), offset).await?;
            }
            Ok(())
        })?;
    }
    let end = s.offset(LATEST).await?;
    s.append(s.produce(batch_of("large", &[now(); 900])), end).await?;
    same(
        "the records of a large batch",
        decode(&s.read("a large batch", s.fetch(end)).await?, 0)?.0.len(),
        900,
    )
}

pub(super) async fn fetch_session(s: &mut Script) -> Step {
    s.create_partitions(2).await?;
    let mut full = FetchRequest { session_epoch: 0, ..s.fetch(0) };
    s.partition.index = 1;
    full.topics[0].partitions.append(&mut s.fetch(0).topics[0].partitions);
    let response = s.ok("a new session", full).await?;
    let session_id = response.session_id;
    same("a full response", batch_counts(response), vec![(0, 0), (1, 0)])?;
    // A broker may decline a session.
    if session_id == 0 || !s.has_session_slots() {
        return Ok(());
    }
    let next = |session_epoch| FetchRequest { session_id, session_epoch, ..Default::default() };
    same("a response without changes", batch_counts(s.ok("a session", next(1)).await?), vec![])?;
    for epoch in [1, 3] {
        s.gets("a wrong session epoch", next(epoch), ErrorCode::INVALID_FETCH_SESSION_EPOCH).await?;
    }
    for index in [0, 1] {
        s.partition.index = index;
        s.append(s.produce_one("k"), 0).await?;
    }
    for (epoch, expected) in [(2, vec![(0, 1), (1, 0)]), (3, vec![(1, 1)]), (4, vec![(0, 1)])] {
        let response = s.ok("a session", FetchRequest { max_bytes: 1, ..next(epoch) }).await?;
        same("the partitions that take turns within max_bytes", batch_counts(response), expected)?;
    }
    let forgotten = ForgottenTopic { topic: s.name.clone(), topic_id: s.partition.id, partitions: vec![0] };
    let request =
        FetchRequest { forgotten_topics_data: vec![forgotten], topics: s.fetch(1).topics, ..next(5) };
    same("a forgotten partition", batch_counts(s.ok("a session", request).await?), vec![])?;
    s.ok("all records", s.delete_records(1)).await?;
    same("a new log start in a session", s.read("a session", next(6)).await?.log_start_offset, 1)?;
    s.gets(
        "a deleted offset in a session",
        FetchRequest { topics: s.fetch(0).topics, ..next(7) },
        ErrorCode::OFFSET_OUT_OF_RANGE,
    )
    .await?;
    s.gets("the same offset again", next(8), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    same("the id of a closed session", s.ok("closing a session", next(-1)).await?.session_id, 0)?;
    s.gets("a closed session", next(9), ErrorCode::FETCH_SESSION_ID_NOT_FOUND).await.map(drop)
}

/// Batches that a leader must refuse or change.
pub(super) async fn validation(s: &mut Script) -> Step {
    let (time, hour) = (now(), HOUR_MS.to_string());
    let (valid, limit) = (batch_of("k", &[time]), batch_of("k", &[time; 3]).len().to_string());
    let config = [
        ("cleanup.policy", "compact"),
        ("max.message.bytes", &limit),
        ("message.timestamp.before.max.ms", &hour),
        ("message.timestamp.after.max.ms", &hour),
    ];
    s.create(&config).await?;
    let changed = |place: usize, bits: u8, is_sealed: bool| {
        let mut bytes = valid.clone();
        bytes[place] ^= bits;
        if is_sealed {
            batch::seal(&mut bytes);
        }
        bytes
    };
    let invalid = [
        ("a wrong checksum", changed(100, 1, false), ErrorCode::CORRUPT_MESSAGE),
        ("a base offset", changed(7, 1, true), ErrorCode::INVALID_RECORD),
        ("a control batch", changed(22, 0x20, true), ErrorCode::INVALID_RECORD),
        ("a wrong last offset", changed(26, 1, true), ErrorCode::INVALID_RECORD),
        ("two batches", valid.repeat(2), ErrorCode::INVALID_RECORD),
        ("no key in a compacted topic", batch_of("", &[time]), ErrorCode::INVALID_RECORD),
        (
            "no key in a compressed batch",
            compressed(batch_of("", &[time]), Codec::Lz4),
            ErrorCode::INVALID_RECORD,
        ),
        ("a batch above max.message.bytes", batch_of("kk", &[time; 3]), ErrorCode::MESSAGE_TOO_LARGE),
        ("an early timestamp", batch_of("k", &[time, time - 2 * HOUR_MS]), ErrorCode::INVALID_TIMESTAMP),
        ("a late timestamp", batch_of("k", &[time + 2 * HOUR_MS, time]), ErrorCode::INVALID_TIMESTAMP),
    ];
    for (step, batch, code) in invalid.clone() {
        s.gets(step, s.produce(batch), code).await?;
    }
    s.gets("acks=2", ProduceRequest { acks: 2, ..s.produce_one("k") }, ErrorCode::INVALID_REQUIRED_ACKS)
        .await?;
    s.version = Some(6);
    s.gets(
        "zstd in version 6",
        s.produce(compressed(valid.clone(), Codec::Zstd)),
        ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
    )
    .await?;
    s.append(s.produce(batch_of("k", &[time; 3])), 0).await?;
    let mut understated = batch_of("k", &[time + 9, time]);
    batch::set_max_timestamp(&mut understated, time);
    s.append(s.produce(understated), 3).await?;
    same("a time above the header's largest", s.offset(time + 5).await?, 3)?;

    let mut other = s.other("rewritten");
    other.create(&[("message.timestamp.type", "LogAppendTime"), ("compression.type", "gzip")]).await?;
    let appended = other.ok("a batch", other.produce(batch_of("k", &[1, 2]))).await?.log_append_time_ms;
    is_current("the append time", appended)?;
    let data = other.read("a batch", other.fetch(0)).await?;
    let stored = read_committed::whole_batches(&data)
        .next()
        .map(|it| (it.header().codec(), it.header().max_timestamp));
    same("the stored codec and timestamp", stored, Some((Codec::Gzip, appended)))?;
    same("the record at the append time", other.offset(appended).await?, 0)?;

    s.await_stage(Stage::Restarted).await?;
    for (step, batch, code) in invalid {
        s.gets(step, s.produce(batch), code).await?;
    }
    s.append(s.produce(valid), 5).await
}

/// An idempotent producer, whose batches have two records.
pub(super) async fn sequences(s: &mut Script) -> Step {
    s.create(&[]).await?;
    let (id, other, time) = (s.producer_id().await?, s.producer_id().await?, now());
    let from = |id, epoch, sequence| {
        batch_from(BatchBuilder::default().producer(id, epoch, sequence), "k", &[time; 2])
    };
    // Then the last five are retried.
    for sequence in (0..12).step_by(2).chain((2..12).step_by(2)) {
        s.append(s.produce(from(id, 0, sequence)), sequence.into()).await?;
    }
    for (step, epoch, sequence) in [
        ("the sixth last batch", 0, 0),
        ("an overlap", 0, 11),
        ("a gap", 0, 13),
        ("a new epoch's gap", 1, 12),
    ] {
        s.gets(step, s.produce(from(id, epoch, sequence)), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER).await?;
    }
    let shorter = batch_from(BatchBuilder::default().producer(id, 0, 10), "k", &[time]);
    s.gets("a part of the last batch", s.produce(shorter), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER).await?;
    for (batch, offset) in
        [(from(id, 1, 0), 12), (from(id, 1, 2), 14), (from(id, 1, 4), 16), (from(other, 0, i32::MAX), 18)]
    {
        s.append(s.produce(batch), offset).await?;
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.gets("an older epoch", s.produce(from(id, 0, 12)), ErrorCode::INVALID_PRODUCER_EPOCH).await?;
        s.append(s.produce(from(id, 1, 4)), 16).await?;
        s.append(s.produce(from(other, 0, i32::MAX)), 18).await?;
        let state = s.producer_state(id).await?;
        let state = state
            .map(|it| (it.producer_epoch, it.last_sequence, it.last_timestamp, it.current_txn_start_offset));
        same("the producer's epoch, sequence, time and transaction", state, Some((1, 5, time, -1)))?;
    }
    let last = s.producer_id().await?;
    let batches =
        [from(id, 1, 6), from(other, 0, 1), from(id, 2, 0), from(last, 0, i32::MAX - 1), from(last, 0, 0)];
    for (batch, offset) in batches.into_iter().zip((20..).step_by(2)) {
        s.append(s.produce(batch), offset).await?;
    }
    same("whether a producer id was given twice", last == id || last == other, false)
}

/// Writes that are refused before their records are read, or for their producer's fields.
pub(super) async fn invalid_writes(s: &mut Script) -> Step {
    s.create(&[]).await?;
    let id = s.producer_id().await?;
    let from = |batch: BatchBuilder| batch_from(batch, "k", &[now()]);
    let invalid = [
        ("no batch", Vec::new(), ErrorCode::INVALID_RECORD),
        (
            "a producer without a sequence",
            from(BatchBuilder::default().producer(id, 0, -1)),
            ErrorCode::INVALID_RECORD,
        ),
        (
            "a transaction without its id",
            from(BatchBuilder::default().producer(id, 0, 0).transactional()),
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ),
    ];
    for (step, batch, code) in invalid {
        s.gets(step, s.produce(batch), code).await?;
    }
    let mut unknown = s.other("unknown");
    (unknown.partition.name, unknown.partition.id.0) = (unknown.name.clone(), !s.partition.id.0);
    for (version, code) in
        [(BY_NAME, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), (BY_NAME + 1, ErrorCode::UNKNOWN_TOPIC_ID)]
    {
        s.version = Some(version);
        s.gets("an unknown topic", unknown.produce_one("k"), code).await?;
        s.version = Some(version);
        s.gets("an unknown topic", unknown.fetch(0), code).await?;
    }
    let mut without_id = s.fork();
    without_id.partition.id = Uuid::ZERO;
    s.gets("the topic id 0", without_id.produce_one("k"), ErrorCode::UNKNOWN_TOPIC_ID).await?;
    s.gets("the topic id 0", without_id.fetch(0), ErrorCode::UNKNOWN_TOPIC_ID).await?;
    s.gets("an unknown topic", unknown.look_up(LATEST, -1), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.gets("an unknown topic", unknown.end_of(0, -1), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.gets("an unknown topic", unknown.delete_records(0), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    if s.client.shared.context.statuses.was_served(&crate::workload::kafka::commits::committer(1)) {
        (unknown.partition.name, s.version) = (OFFSETS_TOPIC.into(), Some(BY_NAME));
        s.gets("an internal topic", unknown.produce_one("k"), ErrorCode::INVALID_TOPIC_EXCEPTION).await?;
        s.gets("an internal topic", unknown.delete_records(0), ErrorCode::INVALID_TOPIC_EXCEPTION).await?;
        if let Ok(count) = s.drawn::<i32>("offsets.topic.num.partitions") {
            let (step, code) =
                ("a partition that an internal topic lacks", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
            (unknown.partition.index, s.version) = (count, Some(BY_NAME));
            s.gets(step, unknown.produce_one("k"), code).await?;
            s.gets(step, unknown.delete_records(0), code).await?;
        }
    }
    for (step, first, second) in [
        ("names in a session with ids", BY_NAME + 1, BY_NAME),
        ("ids in a session with names", BY_NAME, BY_NAME + 1),
    ] {
        s.version = Some(first);
        let request = FetchRequest { session_epoch: 0, ..s.fetch(0) };
        let session_id = s.ok("a new session", request).await?.session_id;
        if session_id != 0 && s.has_session_slots() {
            s.version = Some(second);
            let request = FetchRequest { session_id, session_epoch: 1, ..s.fetch(0) };
            s.gets(step, request, ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR).await?;
        }
    }
    s.version = Some(7);
    s.append(s.produce(compressed(batch_of("k", &[now()]), Codec::Zstd)), 0).await
}

/// Lookups in a log that starts in the middle of a batch.
pub(super) async fn special_offsets(s: &mut Script) -> Step {
    s.create(&[]).await?;
    let (base, codec) = (
        now() - HOUR_MS,
        if s.client.shared.context.addresses.len() == 3 { Codec::None } else { Codec::Zstd },
    );
    s.append(s.produce(compressed(batch_of("k", &[base + 5, base, base + 1, base + 6]), codec)), 0).await?;
    s.append(s.produce(batch_of("k", &[base + 2, base + 9, base + 9, base + 3])), 4).await?;
    same("the low watermark", s.ok("a part of a batch", s.delete_records(1)).await?.low_watermark, 1)?;
    for (time, offset) in
        [(EARLIEST, 1), (EARLIEST_LOCAL, 1), (LATEST_TIERED, -1), (MAX_TIMESTAMP, 5), (0, 1), (base + 4, 3)]
    {
        same(
            &format!(
                "the offset for {}",
                if time > 0 { "a deleted time".to_owned() } else { time.to_string() }
            ),
            s.offset(time).await?,
            offset,
        )?;
    }
    for (time, version) in [(MAX_TIMESTAMP, 6), (EARLIEST_LOCAL, 7), (LATEST_TIERED, 8), (-99, 9)] {
        s.version = Some(version);
        s.gets("a time that its version lacks", s.look_up(time, -1), ErrorCode::UNSUPPORTED_VERSION).await?;
    }
    for (time, version) in [(MAX_TIMESTAMP, 7), (EARLIEST_LOCAL, 8), (LATEST_TIERED, 9)] {
        s.version = Some(version);
        s.ok("a time in its first version", s.look_up(time, -1)).await?;
    }
    let mut twice = s.look_up(LATEST, -1);
    twice.topics[0].partitions.extend_from_within(..);
    s.gets("one partition twice", twice, ErrorCode::INVALID_REQUEST).await?;
    let data = s.read("the log start", s.fetch(1)).await?;
    same(
        "the log start and the batches",
        (data.log_start_offset, read_committed::whole_batches(&data).count()),
        (1, 2),
    )?;
    for node in s.partition.newest(&s.client).map(|view| view.replicas).unwrap_or_default() {
        for (time, offset) in [(EARLIEST, 1), (LATEST, 8)] {
            eventually!(
                s,
                "a replica's own offset",
                {
                    s.node = Some(node);
                    s.ok("any replica", ListOffsetsRequest { replica_id: DEBUGGING, ..s.look_up(time, -1) })
                        .await?
                        .offset
                },
                offset
            );
        }
    }
    Ok(())
}
