//! Retries that Kafka 4.3.1 may take for duplicates of batches that were never committed.
//!
//! A leader forgets where an epoch ended once that is below its log start offset. So a replica with an uncommitted tail truncates only
//! to the log start offset, and keeps the producers' state of the rest (`specs/verdicts/workloads.md`).

use rustc_hash::FxHashMap;

use crate::kafka::index::{Index, PartitionOperations};
use crate::kafka::{LATEST, Op};
use crate::operation::{Operation, Outcome};

/// The history in which their outcomes are unknown, if it has any.
pub(super) fn as_unknown(operations: &[Operation<Op>]) -> Option<Vec<Operation<Op>>> {
    let retries = Vec::from_iter(Index::of(operations).partitions.values().flat_map(find));
    let mut changed = (!retries.is_empty()).then(|| operations.to_vec())?;
    for at in retries {
        changed[at].outcome = Outcome::Unknown;
        if let Op::Produce(produce) = &mut changed[at].op {
            produce.offset = None;
        }
    }
    Some(changed)
}

/// The positions of successful retries at offsets that a leader has deleted since the first attempt. That leader got neither request.
fn find(partition: &PartitionOperations<'_>) -> Vec<usize> {
    let (mut firsts, mut found) = (FxHashMap::default(), Vec::new());
    for retry in partition.produces.iter().filter(|one| !one.is_failed()) {
        let Some(producer) = &retry.op.producer else { continue };
        let first = *firsts.entry((producer.id, producer.epoch, producer.sequence)).or_insert(retry);
        let Some(offset) = retry.op.offset.filter(|_| retry.is_ok() && first.at != retry.at) else {
            continue;
        };
        let is_deleted = partition.deletions.iter().filter(|one| !one.is_failed()).any(|one| {
            let end = if one.op.offset == LATEST { one.op.low_watermark } else { Some(one.op.offset) };
            (first.start..=retry.ended()).contains(&one.start)
                && ![first.node, retry.node].contains(&one.node)
                && end.is_none_or(|end| offset < end)
        });
        found.extend(is_deleted.then_some(retry.at));
    }
    found
}
