//! The records that a controller writes and replays, and when it responds.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::controller::{
    ApplyError, Change, Controller, ControllerResponse, Image, MetadataRecord, MetadataVersion,
};
use highwater_core::partition::PartitionError;
use highwater_core::{Epoch, NodeId, Offset, Uuid};

use super::model::{Expected, Model, VERSION};

/// The first `metadata.version` that has transactions.
const TRANSACTIONS: i16 = 13;

/// The active controller appends a batch.
pub(crate) struct Batch<'a> {
    pub(crate) records: &'a [MetadataRecord],
    /// The epoch and `metadata.version` for which the batch is written.
    pub(crate) epoch: Epoch,
    pub(crate) version: MetadataVersion,
    /// Whether this batch or an earlier one of the same step begins a transaction.
    pub(crate) is_in_transaction: bool,
    pub(crate) leader_epoch: Epoch,
    pub(crate) records_max: usize,
    /// The controller's metadata.
    pub(crate) image: &'a Image,
}

fn batch_fits(&Batch { records, epoch, leader_epoch, records_max, .. }: &Batch<'_>) -> Outcome {
    ensure!(
        epoch == leader_epoch && (1..=records_max).contains(&records.len()),
        "1 to {records_max} records for epoch {leader_epoch}",
        "a batch of {} records for epoch {epoch}",
        records.len()
    );
    Ok(())
}

fn batch_has_current_version(&Batch { records, version, image, .. }: &Batch<'_>) -> Outcome {
    // The aborted transaction may be the one that would have set the level.
    ensure!(
        Some(version) == image.metadata_version() || matches!(records, [MetadataRecord::AbortTransaction(_)]),
        "the cluster's level",
        "records written for metadata.version {version}"
    );
    Ok(())
}

fn transaction_is_supported(&Batch { version, is_in_transaction, .. }: &Batch<'_>) -> Outcome {
    ensure!(
        !is_in_transaction || version.0 >= TRANSACTIONS,
        "none before level {TRANSACTIONS}",
        "a transaction at metadata.version {version}"
    );
    Ok(())
}

/// The batches that a request caused.
pub(crate) struct Written<'a> {
    /// Each with its end offset.
    pub(crate) batches: &'a [(Offset, Vec<MetadataRecord>)],
    pub(crate) version: Option<MetadataVersion>,
    pub(crate) validates_only: bool,
    /// What the model expects for each item of the request.
    pub(crate) expected: &'a [Expected],
}

fn decision_is_atomic(&Written { batches, version, .. }: &Written<'_>) -> Outcome {
    let is_atomic = match batches {
        [(_, records), _, ..] => matches!(records[0], MetadataRecord::BeginTransaction(_)),
        _ => true,
    };
    ensure!(
        is_atomic || version.is_none_or(|version| version.0 < TRANSACTIONS),
        "one batch, or a transaction",
        "several batches without a transaction"
    );
    Ok(())
}

fn validation_writes_nothing(&Written { batches, validates_only, .. }: &Written<'_>) -> Outcome {
    ensure!(!validates_only || batches.is_empty(), "none", "records for a request that only validates");
    Ok(())
}

fn rejection_writes_nothing(&Written { batches, expected, .. }: &Written<'_>) -> Outcome {
    let changes_partition = |codes: &[i16]| {
        codes.contains(&(PartitionError::IneligibleReplica as i16))
            || codes == [PartitionError::NewLeaderElected as i16]
    };
    let is_rejected = expected.iter().all(|item| item.as_ref().is_err_and(|codes| !changes_partition(codes)));
    ensure!(!is_rejected || batches.is_empty(), "none", "records for a request that must be rejected");
    Ok(())
}

/// Records that a controller wrote are applied.
pub(crate) struct Replay<'a> {
    pub(crate) records: &'a [MetadataRecord],
    pub(crate) error: Option<&'a ApplyError>,
}

fn records_can_be_applied(&Replay { records, error }: &Replay<'_>) -> Outcome {
    ensure!(error.is_none(), "records that can be applied", "{records:?}, which fails with {error:?}");
    Ok(())
}

/// The metadata before and after a record, and the changes that applying it reported.
pub(crate) struct ReportedChanges<'a> {
    pub(crate) before: &'a Image,
    pub(crate) after: &'a Image,
    pub(crate) changes: &'a [Change],
}

fn reports_changed_partitions(&ReportedChanges { before, after, changes }: &ReportedChanges<'_>) -> Outcome {
    for (&id, topic) in before.topics() {
        for (&index, partition) in &topic.partitions {
            ensure!(
                after.partition(id, index) == Some(&partition.state)
                    || changes.contains(&Change::Partition(id, index)),
                "the record to say which partitions it changes",
                "a change that is not sent to the brokers"
            );
        }
    }
    Ok(())
}

/// The active controller between two steps, and the metadata built from its records.
pub(crate) struct Standby<'a> {
    pub(crate) core: &'a Controller,
    pub(crate) image: &'a Image,
    /// The end offset of those records.
    pub(crate) end: Offset,
}

fn metadata_follows_records(&Standby { core, image, end }: &Standby<'_>) -> Outcome {
    ensure!(
        core.image() == image && core.applied() == end && !image.is_in_transaction(),
        "a standby to reach the same metadata",
        "metadata that does not follow from its records"
    );
    Ok(())
}

/// An image's indexes of names, hosts and leaders, and a model with the same topics.
pub(crate) struct Indexes<'a> {
    pub(crate) image: &'a Image,
    pub(crate) model: &'a Model,
}

fn indexes_agree_with_topics(&Indexes { image, model }: &Indexes<'_>) -> Outcome {
    let names = model.topics.iter().map(|(id, topic)| (topic.name.clone(), *id)).collect();
    let is_led =
        |&(topic, index): &(Uuid, i32)| model.state(topic, index).is_some_and(|it| it.leader.is_some());
    ensure!(
        *image.topic_names() == names
            && image.leaderless().eq(model.partitions().into_iter().filter(|it| !is_led(it)))
            && (0..5).map(NodeId).all(|id| image.hosted_by(id).eq(model.hosted_by(id))),
        "indexes that agree with its topics",
        "a stale index of topics or partitions"
    );
    Ok(())
}

/// A controller sends a response.
pub(crate) struct Reply<'a> {
    pub(crate) response: &'a ControllerResponse,
    /// The end of the records that it depends on. `None` if no request waits for it.
    pub(crate) depends_on: Option<Offset>,
    pub(crate) committed: Offset,
}

fn responds_once_after_commit(&Reply { response, depends_on, committed }: &Reply<'_>) -> Outcome {
    ensure!(depends_on.is_some(), "one response", "a second response: {response:?}");
    ensure!(depends_on <= Some(committed), "it to wait", "a response before the commit: {response:?}");
    Ok(())
}

/// A request still waits after a step.
pub(crate) struct WaitingRequest {
    /// The end of the records that its response depends on.
    pub(crate) depends_on: Offset,
    pub(crate) committed: Offset,
}

fn responds_at_commit(&WaitingRequest { depends_on, committed }: &WaitingRequest) -> Outcome {
    ensure!(depends_on > committed, "a response", "no response after the commit");
    Ok(())
}

/// A controller responds to a request when it is deposed, with the request's records not committed.
pub(crate) struct DeposedReply<'a> {
    pub(crate) response: &'a ControllerResponse,
    /// Its response if they are committed instead.
    pub(crate) if_committed: Option<&'a ControllerResponse>,
}

fn deposed_controller_reports_no_decision(
    &DeposedReply { response, if_committed }: &DeposedReply<'_>,
) -> Outcome {
    ensure!(Some(response) != if_committed, "NOT_CONTROLLER", "an uncommitted decision in {response:?}");
    Ok(())
}

/// A valid record that only Kafka's controllers write is applied.
pub(crate) struct ForeignRecord<'a> {
    pub(crate) result: &'a Result<Change, ApplyError>,
    /// What it changes, according to its schema.
    pub(crate) change: &'a Change,
}

fn foreign_record_is_applied(&ForeignRecord { result, change }: &ForeignRecord<'_>) -> Outcome {
    ensure!(result.as_ref() == Ok(change), "{change:?}", "{result:?}");
    Ok(())
}

/// A record that contradicts the metadata is offered to an image.
pub(crate) struct InconsistentRecord<'a> {
    pub(crate) record: &'a MetadataRecord,
    pub(crate) result: &'a Result<Change, ApplyError>,
    pub(crate) before: &'a Image,
    pub(crate) after: &'a Image,
}

fn inconsistent_record_changes_nothing(inconsistent: &InconsistentRecord<'_>) -> Outcome {
    let InconsistentRecord { record, result, before, after } = *inconsistent;
    ensure!(result.is_err() && after == before, "an error, and no change", "{record:?} applied");
    Ok(())
}

/// The metadata before a transaction, and after it is aborted.
pub(crate) struct AbortedTransaction<'a> {
    pub(crate) before: &'a Image,
    pub(crate) after: &'a Image,
}

fn aborted_transaction_changes_nothing(
    &AbortedTransaction { before, after }: &AbortedTransaction<'_>,
) -> Outcome {
    ensure!(after == before, "no change", "part of an aborted transaction in effect");
    Ok(())
}

/// The records of a snapshot of `image`, and the metadata that they restore.
pub(crate) struct Snapshot<'a> {
    pub(crate) image: &'a Image,
    pub(crate) records: &'a [MetadataRecord],
    pub(crate) restored: &'a Image,
}

fn snapshot_restores_metadata(&Snapshot { image, restored, .. }: &Snapshot<'_>) -> Outcome {
    ensure!(restored == image, "the same metadata", "a snapshot that restores to different metadata");
    Ok(())
}

fn snapshot_begins_with_version(&Snapshot { records, .. }: &Snapshot<'_>) -> Outcome {
    let Some(first) = records.first() else { return Ok(()) };
    ensure!(
        matches!(first, MetadataRecord::FeatureLevel(it) if it.name == VERSION),
        "{VERSION}",
        "a snapshot that begins with {first:?}"
    );
    Ok(())
}

checks! {
    Batch<'_>: [
        "controller/log/1" => batch_fits,
        "controller/features/1" => batch_has_current_version,
        "controller/log/1" => transaction_is_supported,
    ];
    Written<'_>: [
        "controller/log/1" => decision_is_atomic,
        "controller/log/4" => validation_writes_nothing,
        "controller/log/4" => rejection_writes_nothing,
    ];
    Replay<'_>: ["controller/log/2" => records_can_be_applied];
    ReportedChanges<'_>: ["controller/log/2" => reports_changed_partitions];
    Standby<'_>: ["controller/log/2" => metadata_follows_records];
    Indexes<'_>: ["controller/log/2" => indexes_agree_with_topics];
    Reply<'_>: ["controller/log/3" => responds_once_after_commit];
    WaitingRequest: ["controller/log/3" => responds_at_commit];
    DeposedReply<'_>: ["controller/log/3" => deposed_controller_reports_no_decision];
    ForeignRecord<'_>: ["controller/log/5" => foreign_record_is_applied];
    InconsistentRecord<'_>: ["controller/log/5" => inconsistent_record_changes_nothing];
    AbortedTransaction<'_>: ["controller/log/1" => aborted_transaction_changes_nothing];
    Snapshot<'_>: [
        "kraft/snapshot/2" => snapshot_restores_metadata,
        "controller/features/1" => snapshot_begins_with_version,
    ];
}
