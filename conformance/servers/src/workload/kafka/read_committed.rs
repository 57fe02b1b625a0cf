//! What a `read_committed` consumer gets, and the waits for the last stable offset.

use std::collections::BTreeSet;

use highwater_conformance_history::kafka::{AwaitStableOffset, LATEST, Op, Record};
use highwater_conformance_history::operation::{Operation, Outcome};
use highwater_core::batch::{RecordBatch, batches};
use highwater_wire::messages::fetch::response::PartitionData;

use super::client::{Client, Failure};
use super::lookups::{list_offset, stable_offset};
use super::topics::Partition;
use crate::workload::recorder::lock;
use crate::workload::{Nemesis, Requirement, Stop};

pub(super) const ENDS_TRANSACTIONS: Requirement =
    ("transactions/liveness/1", "that every transaction ends, at the latest after its timeout");

/// The control record that ends a transaction.
#[derive(Debug, Clone, Copy)]
pub(super) struct Marker {
    offset: i64,
    pub(super) is_commit: bool,
    pub(super) producer_epoch: i16,
    pub(super) coordinator_epoch: i32,
}

impl Marker {
    /// Its key and its value begin with a version.
    fn of(batch: &RecordBatch<'_>) -> Option<Self> {
        let header = Some(batch.header()).filter(|header| header.is_control())?;
        let record = batch.records().ok()?.next()?.ok()?;
        let &[_, _, 0, kind @ (0 | 1), ..] = record.key? else { return None };
        let epoch = record.value.and_then(|value| value.get(2..)?.first_chunk().copied());
        Some(Self {
            offset: header.base_offset,
            is_commit: kind == 1,
            producer_epoch: header.producer_epoch,
            coordinator_epoch: epoch.map_or(0, i32::from_be_bytes),
        })
    }
}

/// The last one may be cut off. [`super::batches::decode`] reports any other damage.
pub(super) fn whole_batches(data: &PartitionData) -> impl Iterator<Item = RecordBatch<'_>> {
    batches(data.records.as_deref().unwrap_or_default()).map_while(Result::ok)
}

/// Keeps each producer's last marker.
pub(super) fn note_markers(partition: &Partition, data: &PartitionData) {
    for batch in whole_batches(data) {
        let Some(marker) = Marker::of(&batch) else { continue };
        let mut all = lock(&partition.markers);
        let known = all.entry(batch.header().producer_id).or_insert(marker);
        *known = std::cmp::max_by_key(*known, marker, |one| one.offset);
    }
}

/// A listed transaction covers its producer's batches from its first offset to the next abort marker (KIP-98).
pub(super) fn drop_aborted(records: &mut Vec<Record>, data: &PartitionData) {
    let listed: BTreeSet<_> =
        data.aborted_transactions.iter().flatten().map(|one| (one.first_offset, one.producer_id)).collect();
    let (mut listed, mut aborting, mut ranges) = (listed.into_iter().peekable(), BTreeSet::new(), Vec::new());
    for batch in whole_batches(data) {
        let header = batch.header();
        while let Some((_, producer)) = listed.next_if(|(first, _)| *first <= header.last_offset()) {
            aborting.insert(producer);
        }
        if Marker::of(&batch).is_some_and(|marker| !marker.is_commit) {
            aborting.remove(&header.producer_id);
        } else if header.is_transactional() && aborting.contains(&header.producer_id) {
            ranges.push(header.base_offset..header.end_offset());
        }
    }
    records.retain(|record| {
        let offset = record.offset.unwrap_or(-1);
        ranges
            .get(ranges.partition_point(|range| range.end <= offset))
            .is_none_or(|range| range.start > offset)
    });
}

/// Like [`super::batches::decode`], without aborted records.
pub(super) fn decode(data: &PartitionData, from: i64) -> Result<(Vec<Record>, Option<i64>), String> {
    let (mut records, next) = super::batches::decode(data.records.as_deref().unwrap_or_default(), from)?;
    drop_aborted(&mut records, data);
    Ok((records, next))
}

/// Waits until the last stable offset has reached `goal`, or the end of the log. A wait in vain goes into the history.
pub(super) async fn await_stable(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
    partition: &Partition,
    mut goal: i64,
) -> Result<(), Stop> {
    if !partition.is_transactional(client) {
        return Ok(());
    }
    let (recorder, mut last) = (client.shared.context.recorder.clone(), None);
    let start = recorder.now();
    let is_stable = async || {
        last = None;
        let look_up = async {
            let (node, epoch) = partition.known_leader(client)?;
            goal = goal.min(list_offset(client, node, partition, LATEST, epoch).await?.unwrap_or(0));
            Ok::<_, Failure>((node, stable_offset(client, node, partition, epoch).await?))
        };
        let (node, stable) =
            *last.insert(look_up.await.map_err(|failure| format!("ListOffsets: {failure}"))?);
        (stable >= goal).then_some(()).ok_or_else(|| format!("it is {stable} on n{node}, below {goal}"))
    };
    let result = nemesis
        .require(ENDS_TRANSACTIONS, &format!("the last stable offset of {partition}"), is_stable)
        .await;
    if let (Err(Stop::Violated(ENDS_TRANSACTIONS, _)), Some((node, stable))) = (&result, last) {
        let op = Op::AwaitStableOffset(AwaitStableOffset::new(
            partition.topic.clone(),
            partition.index,
            goal,
            stable,
        ));
        let (client, end) = (client.name.clone(), Some(recorder.now()));
        recorder.add(Operation {
            client,
            start,
            end,
            node: Some(node),
            outcome: Outcome::Ok,
            error: None,
            op,
        });
    }
    result
}
