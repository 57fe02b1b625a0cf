//! Code that the fuzzers, the trials and the monitors share: parts of clauses, and messages with default
//! fields. It follows `specs/`, and calls none of the rules that it is used to check.

use highwater_core::controller::{Image, NewTopic};
use highwater_core::partition::{
    AlterPartition, LeaderRecovery, PartitionError, PartitionFetch, PartitionFetched, PartitionState, Role,
};
use highwater_core::quorum::{FetchResponse, FetchSnapshotResponse, SnapshotId};
use highwater_core::{Epoch, EpochEnd, LogView, NO_EPOCH, NodeId, Offset};

/// The last epoch of a replica that has this log up to `offset`.
pub(super) fn epoch_before(log: &LogView, offset: Offset) -> Epoch {
    log.epochs().epoch_at(offset - 1).unwrap_or(log.base_epoch())
}

pub(super) fn same_members(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}

pub(super) fn is_active(image: &Image, broker: NodeId) -> bool {
    image.broker(broker).is_some_and(|broker| !broker.fenced && !broker.in_controlled_shutdown)
}

/// The role of a replica that is assigned to the partition.
pub(super) fn role_of(node: NodeId, state: &PartitionState) -> Role {
    match state.leader {
        Some(leader) if leader == node => Role::Leader,
        Some(leader) => Role::Follower { leader },
        None => Role::Leaderless,
    }
}

/// A partition fetch's position relative to a log.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Located {
    Within,
    Diverging(EpochEnd),
    Refused(PartitionError),
}

/// Where an epoch ends in a replica's log. A leader knows its own epoch before it has a record in it.
pub(super) fn end_of(log: &LogView, state: &PartitionState, role: Role, epoch: Epoch) -> EpochEnd {
    let is_own = role == Role::Leader && epoch == state.leader_epoch;
    if is_own { EpochEnd { epoch, end: log.end() } } else { log.end_of(epoch) }
}

pub(super) fn locate(log: &LogView, state: &PartitionState, role: Role, fetch: &PartitionFetch) -> Located {
    let outside = Located::Refused(PartitionError::OffsetOutOfRange);
    if fetch.offset < log.start() || fetch.last_epoch > state.leader_epoch {
        return outside;
    }
    let mut shared = end_of(log, state, role, fetch.last_epoch);
    if shared.epoch == NO_EPOCH && log.start() > 0 && log.base_epoch() == NO_EPOCH {
        // The epochs of deleted records are unknown.
        shared.epoch = fetch.last_epoch;
    }
    if fetch.last_epoch >= 0 && (shared.epoch < fetch.last_epoch || shared.end < fetch.offset) {
        Located::Diverging(shared)
    } else if fetch.offset > log.end() {
        outside
    } else {
        Located::Within
    }
}

/// The errors for a proposal that does not fit the partition's state, each with whether it applies.
pub(super) fn proposal_errors(
    state: &PartitionState,
    proposal: &AlterPartition,
) -> [(bool, PartitionError); 4] {
    let AlterPartition { leader, leader_epoch, partition_epoch, ref isr, recovery, .. } = *proposal;
    let count = |node| isr.iter().filter(|(id, _)| *id == node).count();
    let is_invalid = state.leader != Some(leader)
        || count(leader) == 0
        || isr.iter().any(|(id, _)| count(*id) > 1 || !state.replicas.contains(id))
        || recovery == LeaderRecovery::Recovering && (isr.len() > 1 || recovery != state.recovery);
    let is_ahead = leader_epoch > state.leader_epoch || partition_epoch > state.partition_epoch;
    [
        (is_ahead, PartitionError::NotController),
        (leader_epoch < state.leader_epoch, PartitionError::FencedLeaderEpoch),
        (partition_epoch < state.partition_epoch, PartitionError::InvalidUpdateVersion),
        (is_invalid, PartitionError::InvalidRequest),
    ]
}

/// A quorum's fetch response with only its epoch.
pub(super) fn fetch_response(epoch: Epoch) -> FetchResponse {
    FetchResponse {
        error: None,
        epoch,
        leader: None,
        high_watermark: None,
        log_start: 0,
        diverging: None,
        snapshot: None,
        records: Vec::new(),
    }
}

/// A response with one byte of a snapshot of `size` bytes.
pub(super) fn snapshot_byte(
    epoch: Epoch,
    snapshot: SnapshotId,
    position: u64,
    size: u64,
) -> FetchSnapshotResponse {
    FetchSnapshotResponse { error: None, epoch, leader: None, snapshot, size, position, length: 1 }
}

/// A partition's fetch response with no error and no records.
pub(super) fn fetched(leader_epoch: Epoch, high_watermark: Offset, log_start: Offset) -> PartitionFetched {
    let records = Vec::new();
    PartitionFetched { error: None, leader_epoch, high_watermark, log_start, diverging: None, records }
}

/// A topic with no settings, whose replicas the controller places.
pub(super) fn new_topic(name: String, partitions: i32, replication_factor: i16) -> NewTopic {
    NewTopic { name, partitions, replication_factor, assignments: Vec::new(), configs: Vec::new() }
}
