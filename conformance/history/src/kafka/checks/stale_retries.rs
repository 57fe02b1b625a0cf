//! Retries that Kafka 4.3.1 takes for duplicates of batches that were never committed.
//!
//! A leader forgets where an epoch ended once that is below its log start offset. So a replica with an uncommitted tail truncates only
//! to the log start offset, and keeps the producers' state of the rest (`specs/verdicts/workloads.md`).

use crate::Anomaly;
use crate::kafka::index::{Index, Seen};
use crate::kafka::log::{Log, content};
use crate::kafka::{Fetch, Op, Produce, Record};
use crate::operation::{Operation, Outcome};

/// The positions of all such retries, and a warning about the first of each partition.
pub(super) fn find(index: &Index<'_>) -> (Vec<usize>, Vec<Anomaly>) {
    let (mut positions, mut warnings) = (Vec::new(), Vec::new());
    for (name, operations) in index.partitions.iter().filter(|(_, it)| !it.deletions.is_empty()) {
        let log = Log::new(index, *name, operations);
        let mut found = Vec::new();
        for batch in &log.batches {
            let mut attempts = batch.attempts.iter().copied().filter(|one| !one.is_failed());
            let Some(first) = attempts.next() else { continue };
            found.extend(attempts.filter_map(|retry| Some((retry.at, warning(&log, first, retry)?))));
        }
        positions.extend(found.iter().map(|(at, _)| *at));
        warnings.extend(found.into_iter().next().map(|(_, warning)| warning));
    }
    (positions, warnings)
}

/// The history in which the outcomes of these retries are unknown.
pub(super) fn as_unknown(operations: &[Operation<Op>], retries: &[usize]) -> Vec<Operation<Op>> {
    let mut changed = operations.to_vec();
    for at in retries {
        changed[*at].outcome = Outcome::Unknown;
        if let Op::Produce(produce) = &mut changed[*at].op {
            produce.offset = None;
        }
    }
    changed
}

/// The retry must be acknowledged at an offset where clients saw something else, and a leader that got neither request must have
/// deleted that offset in between.
fn warning(log: &Log<'_>, first: Seen<'_, Produce>, retry: Seen<'_, Produce>) -> Option<Anomaly> {
    let base = retry.op.offset.filter(|_| retry.is_ok())?;
    (base..).zip(&retry.op.records).find_map(|(offset, record)| {
        let deletion = log.operations.deletions.iter().find(|one| {
            !one.is_failed()
                && (first.start..=retry.ended()).contains(&one.start)
                && ![first.node, retry.node].contains(&one.node)
                && offset < one.op.highest_end()
        })?;
        let (witness, other) = other_content(log, offset, record)?;
        Some(Anomaly {
            clause: "isr/safety/3",
            found: format!(
                "{} acknowledged a retry of {record} at offset {offset} of {log}, which had {other} until {} deleted it",
                retry.place(),
                deletion.place()
            ),
            expected: "that a record acknowledged to acks=all is never lost".to_owned(),
            operations: vec![first.at, witness, deletion.at, retry.at],
            offset: Some(offset),
            ..Anomaly::default()
        })
    })
}

/// An operation that shows something else at this offset, and what that is. A fetch passes over a transaction's marker.
fn other_content(log: &Log<'_>, offset: i64, record: &Record) -> Option<(usize, String)> {
    let acknowledged = log.acknowledged().map(|(one, offset, record)| (one.at, offset, record));
    let mut all = acknowledged.chain(log.fetched().map(|(one, offset, record)| (one.at, offset, record)));
    if let Some((at, _, other)) = all.find(|it| it.1 == offset && content(it.2) != content(record)) {
        return Some((at, other.to_string()));
    }
    let passes_over = |one: &Seen<'_, Fetch>| {
        (one.op.offset.max(log.deleted_by(one.ended()))..one.op.next()).contains(&offset)
            && one.op.records.iter().all(|other| other.offset != Some(offset))
    };
    log.fetches().find(passes_over).map(|one| (one.at, "nothing for consumers".to_owned()))
}
