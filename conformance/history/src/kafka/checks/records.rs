//! What consumers read.

use crate::anomaly::{Checked, ensure};
use crate::kafka::Fetch;
use crate::kafka::index::{Seen, ok};
use crate::kafka::log::{Entry, Log, content};
use crate::operation::Time;

pub(super) fn acknowledged_records_keep_their_offsets(log: &Log<'_>) -> Checked {
    let acknowledged =
        log.acknowledged().map(|(one, offset, record)| (one.at, one.node, "acknowledged", offset, record));
    let read = log.fetched().map(|(one, offset, record)| (one.at, one.node, "returned", offset, record));
    for (at, node, verb, offset, record) in acknowledged.chain(read) {
        let Some(Entry { acknowledged: Some(produce), record: first, .. }) = log.entry(offset) else {
            continue;
        };
        ensure!(
            content(first) == content(record),
            [*produce, at] at offset,
            "that a record acknowledged to acks=all is never lost",
            "{} acknowledged {first} at offset {offset} of {log}, but {} {verb} {record} there",
            produce.place(),
            node.map_or_else(|| "a node".to_owned(), |node| format!("n{node}"))
        );
    }
    Ok(())
}

pub(super) fn reads_agree(log: &Log<'_>) -> Checked {
    for (fetch, offset, record) in log.fetched() {
        let Some(Entry { acknowledged: None, read: Some(earlier), record: first, .. }) = log.entry(offset)
        else {
            continue;
        };
        ensure!(
            content(first) == content(record),
            [*earlier, fetch] at offset,
            "that consumers read only committed records, which are the same on all replicas",
            "{} returned {first} at offset {offset} of {log}, but {} returned {record}",
            earlier.place(),
            fetch.place()
        );
    }
    Ok(())
}

pub(super) fn only_sent_records_are_read(log: &Log<'_>) -> Checked {
    for fetch in log.fetches() {
        ensure!(
            fetch.op.undecodable.is_none(),
            [fetch],
            "record batches",
            "{} returned bytes for {log} that cannot be decoded: {}",
            fetch.place(),
            fetch.op.undecodable.as_deref().unwrap_or_default()
        );
    }
    // This holds across unclean elections too.
    for fetch in ok(&log.operations.fetches) {
        for record in &fetch.op.records {
            let offset = record.offset.unwrap_or_default();
            let batches = || {
                log.sent.get(&content(record)).into_iter().flatten().map(|(number, _)| &log.batches[*number])
            };
            let first = batches().next();
            ensure!(
                first.is_some_and(|batch| batch.first().start <= fetch.ended()),
                [fetch, first.map(|batch| batch.first())] at offset,
                "only records that a producer sent to that partition, unchanged",
                "{} returned {record} at offset {offset} of {log}, which nobody had sent there",
                fetch.place()
            );
            ensure!(
                batches().any(|batch| batch.may_be_stored()),
                [fetch, first.map(|batch| batch.attempts.clone())] at offset,
                "that a refused record is not stored",
                "{} returned {record} at offset {offset} of {log}, although sending it had failed",
                fetch.place()
            );
        }
    }
    Ok(())
}

/// A record that must still be in the log, and that a fetch passed over.
fn skipped<'a>(log: &'a Log<'a>) -> Option<(Seen<'a, Fetch>, &'a Entry<'a>)> {
    // Reads of a compacted log pass over many obsolete records.
    let staying: Vec<&Entry<'_>> = log.entries.iter().filter(|entry| !entry.is_obsolete).collect();
    log.fetches().filter(|fetch| fetch.op.undecodable.is_none()).find_map(|fetch| {
        let (from, to) = (fetch.op.offset.max(log.deleted_by(fetch.ended())), fetch.op.next());
        let mut returned: Vec<i64> = fetch.op.records.iter().filter_map(|record| record.offset).collect();
        returned.sort_unstable();
        let rest = staying[staying.partition_point(|entry| entry.offset < from)..].iter();
        let missing = rest
            .take_while(|entry| entry.offset < to)
            .find(|entry| returned.binary_search(&entry.offset).is_err());
        missing.map(|entry| (fetch, *entry))
    })
}

pub(super) fn no_record_is_skipped(log: &Log<'_>) -> Checked {
    let Some((fetch, entry)) = skipped(log).filter(|_| !log.settings.is_compacted) else { return Ok(()) };
    let Entry { offset, record, .. } = *entry;
    ensure!(
        false,
        [entry.witness(), fetch] at offset,
        "that a committed record is never lost",
        "{} skipped {record} at offset {offset} of {log}",
        fetch.place()
    );
    Ok(())
}

pub(super) fn compaction_keeps_the_latest_records(log: &Log<'_>) -> Checked {
    let Some((fetch, entry)) = skipped(log).filter(|_| log.settings.is_compacted) else { return Ok(()) };
    let Entry { offset, record, .. } = *entry;
    ensure!(
        false,
        [entry.witness(), fetch] at offset,
        "that compaction keeps the latest record of each key, and a tombstone for delete.retention.ms",
        "{} skipped {record} at offset {offset} of {log}, the latest record of its key",
        fetch.place()
    );
    Ok(())
}

/// For acknowledgements without an offset. A batch that was sent afterwards marks how far to look.
pub(super) fn acknowledged_batches_are_in_the_log(log: &Log<'_>) -> Checked {
    if log.settings.is_compacted || log.deleted_by(Time::MAX) > 0 {
        return Ok(());
    }
    let Some((later, (end, witness))) =
        log.batches.iter().rev().find_map(|batch| Some((batch.first(), batch.stored?)))
    else {
        return Ok(());
    };
    for batch in log.batches.iter().filter(|batch| batch.stored.is_none()) {
        let Some(produce) = batch.acknowledged.filter(|one| one.ended() < later.start) else { continue };
        // Only a record that no other batch has can be located.
        let unique = produce
            .op
            .records
            .iter()
            .find(|record| log.sent.get(&content(record)).is_some_and(|all| all.len() == 1));
        let Some(record) = unique else { continue };
        ensure!(
            !log.was_read(0, end),
            [produce, later, witness],
            "that a record acknowledged to acks=all is never lost",
            "{} acknowledged {record}, but it is not among the {end} records of {log} before a later one",
            produce.place()
        );
    }
    Ok(())
}

pub(super) fn fetches_are_in_order(log: &Log<'_>) -> Checked {
    for fetch in log.fetches() {
        for pair in fetch.op.records.windows(2) {
            let [first, second] = [&pair[0], &pair[1]].map(|record| record.offset.unwrap_or_default());
            ensure!(
                first < second,
                [fetch] at second,
                "increasing offsets",
                "{} returned offset {second} of {log} after offset {first}",
                fetch.place()
            );
        }
    }
    Ok(())
}

pub(super) fn reads_are_below_the_high_watermark(log: &Log<'_>) -> Checked {
    for (fetch, offset, record) in log.fetched() {
        let Some(high_watermark) = fetch.op.high_watermark else { continue };
        ensure!(
            offset < high_watermark,
            [fetch] at offset,
            "only records below the high watermark",
            "{} returned {record} at offset {offset} of {log}, with a high watermark of {high_watermark}",
            fetch.place()
        );
    }
    Ok(())
}
