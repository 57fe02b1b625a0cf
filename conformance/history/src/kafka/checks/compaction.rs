//! What the cleaner may remove, and from when.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::records::skipped;
use crate::anomaly::{Checked, ensure};
use crate::kafka::Fetch;
use crate::kafka::index::Seen;
use crate::kafka::log::{Batch, Entry, Log, content};
use crate::kafka::transaction::Transaction;
use crate::operation::Time;

pub(super) fn compaction_keeps_the_latest_records(log: &Log<'_>) -> Checked {
    if !log.settings.is_compacted {
        return Ok(());
    }
    let Some((fetch, entry)) = skipped(log).or_else(|| skipped_too_soon(log)) else { return Ok(()) };
    let Entry { offset, record, .. } = *entry;
    ensure!(
        false,
        [entry.witness(), entry.transaction.map(Transaction::witnesses), fetch] at offset,
        "that compaction keeps the latest record of each key, and a tombstone for delete.retention.ms",
        "{} skipped {record} at offset {offset} of {log}, the latest record of its key",
        fetch.place()
    );
    Ok(())
}

/// A record that a fetch passed over before any that replaces it was sent.
fn skipped_too_soon<'a>(log: &'a Log<'a>) -> Option<(Seen<'a, Fetch>, &'a Entry<'a>)> {
    let mut replaced = replaced(log);
    replaced.sort_by_key(|(time, _)| Reverse(*time));
    let mut latest = BTreeMap::from_iter(replaced.iter().map(|(_, entry)| (entry.offset, *entry)));
    let mut fetches = Vec::from_iter(log.fetches());
    fetches.sort_by_key(|fetch| fetch.ended());
    fetches.into_iter().find_map(|fetch| {
        while let Some((_, entry)) = replaced.pop_if(|(time, _)| *time <= fetch.ended()) {
            latest.remove(&entry.offset);
        }
        let covered = latest.range(fetch.op.offset..fetch.op.next().max(fetch.op.offset));
        Some((fetch, *log.skipped_by(fetch, &Vec::from_iter(covered.map(|(_, entry)| *entry))).first()?))
    })
}

/// The plain records that only a later one can remove, each with the time at which the first such one was sent.
fn replaced<'a>(log: &'a Log<'a>) -> Vec<(Time, &'a Entry<'a>)> {
    let mut writes = Vec::new();
    for batch in log.batches.iter().filter(|batch| batch.may_be_stored()) {
        let (first, base) = (batch.first(), only_offset(batch).unwrap_or(i64::MAX));
        for (place, record) in (0..).zip(&first.op.records) {
            writes.push((base.saturating_add(place), record.key.as_deref(), first.start));
        }
    }
    let batches = |entry: &Entry<'a>| {
        log.sent.get(&content(entry.record)).into_iter().flatten().map(|(number, _)| &log.batches[*number])
    };
    // A client may have repeated a batch without saying so.
    for entry in &log.entries {
        let sent = batches(entry).next().map_or(0, |batch| batch.first().start);
        writes.push((entry.offset, entry.record.key.as_deref(), sent));
    }
    writes.sort_unstable_by_key(|(offset, ..)| *offset);

    let (mut first_later, mut replaced) = (FxHashMap::<_, Time>::default(), Vec::new());
    for entry in log.entries.iter().rev().filter(|entry| entry.is_replaced && entry.record.value.is_some()) {
        while let Some((_, key, sent)) = writes.pop_if(|(offset, ..)| *offset > entry.offset) {
            first_later.entry(key).and_modify(|time| *time = sent.min(*time)).or_insert(sent);
        }
        let mut sources = batches(entry);
        if sources.next().is_some_and(|batch| batch.transaction.is_none()) && sources.next().is_none() {
            replaced.extend(first_later.get(&entry.record.key.as_deref()).map(|time| (*time, entry)));
        }
    }
    replaced
}

/// Where a batch is, if it is in the log. `None` if it may be anywhere.
fn only_offset(batch: &Batch<'_>) -> Option<i64> {
    let first = batch.first();
    let unreplicated = first.op.offset.filter(|_| first.is_ok() && batch.attempts.len() == 1);
    batch.stored.map(|(base, _)| base).or(unreplicated)
}
