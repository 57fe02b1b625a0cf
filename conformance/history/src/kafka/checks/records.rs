//! What consumers read.

use rustc_hash::FxHashMap;

use crate::anomaly::{Checked, ensure};
use crate::kafka::index::{Seen, ok};
use crate::kafka::log::{Entry, Log, content};
use crate::kafka::transaction::Transaction;
use crate::kafka::{Fetch, Op};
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
pub(super) fn skipped<'a>(log: &'a Log<'a>) -> Option<(Seen<'a, Fetch>, &'a Entry<'a>)> {
    // Reads of a compacted log pass over many obsolete records.
    let staying: Vec<&Entry<'_>> = log.entries.iter().filter(|entry| !entry.is_obsolete).collect();
    let plain: Vec<&Entry<'_>> =
        staying.iter().copied().filter(|entry| entry.transaction.is_none()).collect();
    log.fetches().find_map(|fetch| {
        let expected = if fetch.is_read_committed() { &plain } else { &staying };
        Some((fetch, *log.skipped_by(fetch, expected).first()?))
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
    let must_be_read =
        log.batches.iter().filter(|batch| batch.transaction.is_none_or(Transaction::is_committed));
    for batch in must_be_read.filter(|batch| batch.stored.is_none()) {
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
            [produce, batch.transaction.map(Transaction::witnesses), later, witness],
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
    reads_are_below(log, "high watermark", |fetch| fetch.op.high_watermark)
}

pub(super) fn committed_reads_are_below_the_stable_offset(log: &Log<'_>) -> Checked {
    reads_are_below(log, "last stable offset", |fetch| match &fetch.line.op {
        Op::FetchCommitted(op) => op.last_stable_offset,
        _ => None,
    })
}

/// Kafka takes a response's offsets before its records, so only a later response shows that a record was above the limit.
fn reads_are_below(log: &Log<'_>, name: &str, limit_of: fn(Seen<'_, Fetch>) -> Option<i64>) -> Checked {
    let mut ahead: FxHashMap<_, (Seen<'_, Fetch>, i64)> = FxHashMap::default();
    for fetch in log.fetches() {
        let (Some(epoch), Some(limit)) = (fetch.op.leader_epoch, limit_of(fetch)) else {
            continue;
        };
        if let Some(&(earlier, offset)) =
            ahead.get(&(fetch.node, epoch)).filter(|(earlier, _)| earlier.ended() < fetch.start)
        {
            ensure!(
                offset < limit || log.faults.may_restart(fetch.node, earlier.start, fetch.ended()),
                [earlier, fetch] at offset,
                "only records below the {name}",
                "{} returned offset {offset} of {log}, and afterwards had a {name} of {limit}",
                fetch.place()
            );
        }
        // A follower's high watermark may fall to that of a new leader, but not once it is past the start of that leader's epoch.
        let is_leader = log.leaders.get(&epoch).is_some_and(|view| view.op.leader == fetch.node);
        let last = fetch.op.records.last().filter(|last| is_leader || last.leader_epoch == Some(epoch));
        if let Some(offset) = last.and_then(|last| last.offset).filter(|offset| *offset >= limit) {
            ahead.insert((fetch.node, epoch), (fetch, offset));
        }
    }
    Ok(())
}
