//! Code that the fuzzers and the trials share: messages with default fields, and the replay of metadata.

use std::fmt::Display;

use highwater_conformance_suite::checks::{Observation, Violation};
use highwater_core::controller::{Change, Image, MetadataRecord, NewTopic};
use highwater_core::partition::PartitionFetched;
use highwater_core::quorum::{FetchResponse, FetchSnapshotResponse, SnapshotId};
use highwater_core::{Epoch, LogView, Offset};

use crate::checks::controller::log::{Replay, Snapshot};

/// The last epoch of a replica that has this log up to `offset`.
pub(super) fn epoch_before(log: &LogView, offset: Offset) -> Epoch {
    log.epochs().epoch_at(offset - 1).unwrap_or(log.base_epoch())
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

/// Applies a record that a controller wrote.
pub(super) fn apply(image: &mut Image, record: &MetadataRecord) -> Result<Change, Violation> {
    let result = image.apply(record);
    Replay { records: std::slice::from_ref(record), error: result.as_ref().err() }.check()?;
    Ok(result.unwrap_or(Change::Nothing))
}

pub(super) fn replay(image: &mut Image, records: &[MetadataRecord]) -> Result<(), Violation> {
    records.iter().try_for_each(|record| apply(image, record).map(drop))
}

/// Takes a snapshot of an image, and restores it.
pub(super) fn from_snapshot(image: &Image) -> Result<Image, Violation> {
    let (records, mut restored) = (image.records(), Image::default());
    replay(&mut restored, &records)?;
    Snapshot { image, records: &records, restored: &restored }.check()?;
    Ok(restored)
}

/// Adds to what was found where or when that was.
pub(super) fn with_context(violation: Violation, context: impl Display) -> Violation {
    Violation { found: format!("{}, {context}", violation.found), ..violation }
}
