//! Fetch for the quorum's log, and FetchSnapshot (KIP-595, KIP-630).

use bytes::Bytes;
use highwater_core::quorum::{
    FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, ReplicaKey, SnapshotId,
};
use highwater_core::{EpochEnd, NodeId, Uuid};
use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic, ReplicaState};
use highwater_wire::messages::fetch::response::{
    EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, PartitionData,
};
use highwater_wire::messages::{fetch, fetch_snapshot};

use super::election::{
    METADATA_TOPIC, code, elsewhere, last_epoch, leader, leader_id, only, only_partition, quorum_error, whole,
};
use super::{SenderInfo, Untranslatable};

/// A fetch without a session (KIP-227).
pub const NO_SESSION: i32 = -1;

/// The fetching replica and its broker epoch, or `None` for a consumer. Before version 15 the id is in
/// another field and there is no epoch.
pub fn fetcher(request: &fetch::FetchRequest) -> Option<(NodeId, i64)> {
    let ReplicaState { replica_id, replica_epoch } = request.replica_state;
    if replica_id >= 0 {
        Some((NodeId(replica_id), replica_epoch))
    } else {
        (request.replica_id >= 0).then_some((NodeId(request.replica_id), -1))
    }
}

/// Whether a fetch is for the metadata log.
pub fn is_of_metadata(request: &fetch::FetchRequest) -> bool {
    let is = |topic: &FetchTopic| topic.topic_id == Uuid::METADATA || topic.topic == METADATA_TOPIC;
    request.topics.first().is_some_and(is)
}

/// Encodes a wait in milliseconds for the wire.
pub fn milliseconds(wait: u32) -> i32 {
    i32::try_from(wait).unwrap_or(i32::MAX)
}

/// Decodes a signed wire value, treating negatives as 0.
pub fn unsigned(number: i32) -> u32 {
    u32::try_from(number).unwrap_or(0)
}

/// Encodes a follower's truncation point for the wire.
pub fn diverging(end: Option<EpochEnd>) -> EpochEndOffset {
    end.map_or_else(Default::default, |end| EpochEndOffset { epoch: end.epoch, end_offset: end.end })
}

/// Decodes a follower's truncation point, if there is one.
pub fn diverged(end: &EpochEndOffset) -> Option<EpochEnd> {
    (end.end_offset >= 0).then_some(EpochEnd { epoch: end.epoch, end: end.end_offset })
}

// ---- metadata log ----

/// Builds the wire request.
pub fn quorum(request: &FetchRequest, sender_info: &SenderInfo) -> fetch::FetchRequest {
    let partition = FetchPartition {
        partition: 0,
        current_leader_epoch: request.epoch,
        fetch_offset: request.offset,
        last_fetched_epoch: last_epoch(request.last_epoch),
        log_start_offset: 0,
        partition_max_bytes: i32::MAX,
        replica_directory_id: request.replica.directory,
        high_watermark: request.high_watermark.unwrap_or(-1),
    };
    fetch::FetchRequest {
        max_wait_ms: milliseconds(request.max_wait_ms),
        // Kafka's leader would otherwise send a whole segment, which may not arrive within the fetch timeout.
        max_bytes: 1 << 20,
        session_epoch: NO_SESSION,
        topics: vec![FetchTopic {
            topic_id: Uuid::METADATA,
            partitions: vec![partition],
            ..Default::default()
        }],
        cluster_id: Some(sender_info.cluster.clone()),
        replica_state: ReplicaState { replica_id: request.replica.id.0, replica_epoch: -1 },
        ..Default::default()
    }
}

/// Parses the wire request.
pub fn parse_quorum(request: fetch::FetchRequest) -> Result<FetchRequest, Untranslatable> {
    let (id, _) =
        fetcher(&request).ok_or_else(|| Untranslatable("Fetch does not identify its sender".to_owned()))?;
    let max_wait_ms = unsigned(request.max_wait_ms);
    let is_metadata = is_of_metadata(&request);
    let partition = only(request.topics).filter(|_| is_metadata).and_then(|topic| only(topic.partitions));
    let partition =
        partition.filter(|partition| partition.partition == 0).ok_or_else(|| elsewhere("Fetch"))?;
    Ok(FetchRequest {
        replica: ReplicaKey { id, directory: partition.replica_directory_id },
        epoch: partition.current_leader_epoch,
        offset: partition.fetch_offset,
        last_epoch: partition.last_fetched_epoch,
        // If omitted, the field defaults to the maximum, so the sender never counts as behind.
        high_watermark: (partition.high_watermark >= 0).then_some(partition.high_watermark),
        max_wait_ms,
    })
}

/// Builds the wire response with the record bytes.
pub fn quorum_answer(answer: &FetchResponse, records: Bytes) -> fetch::FetchResponse {
    let snapshot = answer.snapshot.map_or_else(Default::default, |snapshot| fetch::response::SnapshotId {
        end_offset: snapshot.end,
        epoch: snapshot.epoch,
    });
    let partition = PartitionData {
        partition_index: 0,
        error_code: code(answer.error),
        high_watermark: answer.high_watermark.unwrap_or(-1),
        last_stable_offset: -1,
        log_start_offset: answer.log_start,
        records: Some(records),
        diverging_epoch: diverging(answer.diverging),
        current_leader: LeaderIdAndEpoch { leader_id: leader_id(answer.leader), leader_epoch: answer.epoch },
        snapshot_id: snapshot,
        ..Default::default()
    };
    let topic = FetchableTopicResponse {
        topic: METADATA_TOPIC,
        topic_id: Uuid::METADATA,
        partitions: vec![partition],
    };
    fetch::FetchResponse { responses: vec![topic], ..Default::default() }
}

/// Parses the wire response and returns it with the record bytes, which the node parses.
pub fn quorum_answered(response: fetch::FetchResponse) -> Result<(FetchResponse, Bytes), Untranslatable> {
    whole("Fetch", response.error_code)?;
    let topic = only(response.responses).filter(|topic| topic.topic_id == Uuid::METADATA);
    let partition = topic.and_then(|topic| only(topic.partitions)).filter(|one| one.partition_index == 0);
    let partition = partition.ok_or_else(|| elsewhere("the response to Fetch"))?;
    let snapshot = &partition.snapshot_id;
    let answer = FetchResponse {
        error: quorum_error(partition.error_code)?,
        epoch: partition.current_leader.leader_epoch,
        leader: leader(partition.current_leader.leader_id),
        high_watermark: (partition.high_watermark >= 0).then_some(partition.high_watermark),
        log_start: partition.log_start_offset,
        diverging: diverged(&partition.diverging_epoch),
        snapshot: (snapshot.end_offset >= 0)
            .then_some(SnapshotId { end: snapshot.end_offset, epoch: snapshot.epoch }),
        records: Vec::new(),
    };
    Ok((answer, partition.records.unwrap_or_default()))
}

// ---- snapshots ----

/// Builds the wire request.
pub fn snapshot(
    request: &FetchSnapshotRequest,
    sender_info: &SenderInfo,
) -> fetch_snapshot::FetchSnapshotRequest {
    use fetch_snapshot::request::{FetchSnapshotRequest, PartitionSnapshot, SnapshotId, TopicSnapshot};
    let partition = PartitionSnapshot {
        partition: 0,
        current_leader_epoch: request.epoch,
        snapshot_id: SnapshotId { end_offset: request.snapshot.end, epoch: request.snapshot.epoch },
        position: i64::try_from(request.position).unwrap_or(i64::MAX),
        replica_directory_id: request.replica.directory,
    };
    FetchSnapshotRequest {
        replica_id: request.replica.id.0,
        max_bytes: sender_info.snapshot_bytes_max,
        topics: vec![TopicSnapshot { name: METADATA_TOPIC, partitions: vec![partition] }],
        cluster_id: Some(sender_info.cluster.clone()),
    }
}

/// Parses the wire request.
pub fn parse_snapshot(
    request: fetch_snapshot::FetchSnapshotRequest,
) -> Result<FetchSnapshotRequest, Untranslatable> {
    let id = NodeId(request.replica_id);
    let partition = only_partition!("FetchSnapshot", request.topics, name, partition)?;
    let position = u64::try_from(partition.position).map_err(|_| {
        Untranslatable(format!("FetchSnapshot from position {}, expected 0 or more", partition.position))
    })?;
    Ok(FetchSnapshotRequest {
        replica: ReplicaKey { id, directory: partition.replica_directory_id },
        epoch: partition.current_leader_epoch,
        snapshot: SnapshotId { end: partition.snapshot_id.end_offset, epoch: partition.snapshot_id.epoch },
        position,
    })
}

/// Builds the wire response with the snapshot bytes.
pub fn snapshot_answer(
    answer: &FetchSnapshotResponse,
    bytes: Bytes,
) -> fetch_snapshot::FetchSnapshotResponse {
    use fetch_snapshot::response::{
        FetchSnapshotResponse, LeaderIdAndEpoch, PartitionSnapshot, SnapshotId, TopicSnapshot,
    };
    let partition = PartitionSnapshot {
        index: 0,
        error_code: code(answer.error),
        snapshot_id: SnapshotId { end_offset: answer.snapshot.end, epoch: answer.snapshot.epoch },
        size: i64::try_from(answer.size).unwrap_or(i64::MAX),
        position: i64::try_from(answer.position).unwrap_or(i64::MAX),
        unaligned_records: bytes,
        current_leader: LeaderIdAndEpoch { leader_id: leader_id(answer.leader), leader_epoch: answer.epoch },
    };
    let topics = vec![TopicSnapshot { name: METADATA_TOPIC, partitions: vec![partition] }];
    FetchSnapshotResponse { topics, ..Default::default() }
}

/// Parses the wire response and returns it with the snapshot bytes.
pub fn snapshot_answered(
    response: fetch_snapshot::FetchSnapshotResponse,
) -> Result<(FetchSnapshotResponse, Bytes), Untranslatable> {
    whole("FetchSnapshot", response.error_code)?;
    let partition = only_partition!("the response to FetchSnapshot", response.topics, name, index)?;
    let size = |number: i64| {
        let found =
            || Untranslatable(format!("the response to FetchSnapshot has a size or position of {number}"));
        u64::try_from(number).map_err(|_| found())
    };
    let answer = FetchSnapshotResponse {
        error: quorum_error(partition.error_code)?,
        epoch: partition.current_leader.leader_epoch,
        leader: leader(partition.current_leader.leader_id),
        snapshot: SnapshotId { end: partition.snapshot_id.end_offset, epoch: partition.snapshot_id.epoch },
        size: size(partition.size)?,
        position: size(partition.position)?,
        length: partition.unaligned_records.len() as u64,
    };
    Ok((answer, partition.unaligned_records))
}

// The former names.
#[doc(hidden)]
pub use {parse_quorum as quorum_asked, parse_snapshot as snapshot_asked};
