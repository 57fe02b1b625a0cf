//! The start and end of the log, and lookups by time and by epoch.

use std::collections::BTreeMap;

use crate::anomaly::{Checked, ensure};
use crate::kafka::end_offsets::EndOffset;
use crate::kafka::index::Seen;
use crate::kafka::log::{Entry, Log, content};
use crate::kafka::{EARLIEST, LATEST, MAX_TIMESTAMP, Metadata, Op};
use crate::operation::{Node, Operation, Time};

pub(super) fn end_offset_never_decreases(log: &Log<'_>) -> Checked {
    for lookup in log.binding(&log.operations.lookups).filter(|one| one.op.timestamp == LATEST) {
        let Some(&EndOffset { offset: earlier, witness }) = log.end_offsets.get(&lookup.at) else { continue };
        let offset = lookup.op.offset.unwrap_or(-1);
        ensure!(
            offset >= earlier,
            [witness, lookup] at earlier - 1,
            "an end offset that covers all committed records, or a retriable error",
            "{} gave {offset} as the end of {log}, after {earlier} records were committed",
            lookup.place()
        );
    }
    Ok(())
}

/// Each log start offset that a node gave, with the operation and its position.
fn log_starts<'a>(log: &'a Log<'a>) -> Vec<(i64, usize, &'a Operation<Op>)> {
    let is_binding = |one: &&Operation<Op>| one.is_ok() && log.is_binding(one.start);
    let lookups = log
        .operations
        .lookups
        .iter()
        .filter(|one| one.op.timestamp == EARLIEST)
        .map(|one| (one.op.offset, one.at, &**one));
    let fetches = log.operations.fetches.iter().map(|one| (one.op.log_start_offset, one.at, &**one));
    lookups
        .chain(fetches)
        .filter(|(_, _, one)| is_binding(one))
        .filter_map(|(start, at, one)| Some((start?, at, one)))
        .collect()
}

pub(super) fn only_deleted_records_are_gone(log: &Log<'_>) -> Checked {
    for (start, at, operation) in log_starts(log) {
        let deleted = log.deleted_by(operation.ended());
        let Some(entry) = log.between(deleted, start).iter().find(|entry| !entry.is_obsolete) else {
            continue;
        };
        ensure!(
            false,
            [entry.witness(), at] at entry.offset,
            "that the log start offset moves only as far as DeleteRecords or retention asks",
            "{log} starts at offset {start} on {}, although nobody deleted {} at offset {}",
            operation.place(),
            entry.record,
            entry.offset
        );
    }
    Ok(())
}

pub(super) fn committed_offsets_are_in_range(log: &Log<'_>) -> Checked {
    let refused = log
        .operations
        .fetches
        .iter()
        .filter(|one| one.has_error("OFFSET_OUT_OF_RANGE") && log.is_binding(one.start));
    for fetch in refused {
        // A follower may be behind.
        let view = fetch
            .op
            .leader_epoch
            .and_then(|epoch| log.leaders.get(&epoch))
            .filter(|view| view.op.leader == fetch.node);
        let (Some(view), Some(end)) = (view, log.end_offsets.get(&fetch.at)) else { continue };
        let offset = fetch.op.offset;
        ensure!(
            log.settings.is_compacted || !(log.deleted_by(fetch.ended())..=end.offset).contains(&offset),
            [*view, end.witness, *fetch] at offset,
            "OFFSET_OUT_OF_RANGE only outside the log, since it makes a consumer reset its position",
            "the leader {} called offset {offset} of {log} out of range, after {} records were committed",
            fetch.place(),
            end.offset
        );
    }
    Ok(())
}

/// Kafka writes the log start offset to disk only now and then, so this holds only until the node crashes.
pub(super) fn deleted_records_stay_deleted(log: &Log<'_>) -> Checked {
    let mut by_node: BTreeMap<Option<Node>, Vec<_>> = BTreeMap::new();
    for deletion in log.binding(&log.operations.deletions) {
        let low_watermark = deletion.op.low_watermark.unwrap_or(deletion.op.offset);
        ensure!(
            low_watermark >= deletion.op.offset,
            [deletion],
            "that DeleteRecords succeeds only once the records are deleted",
            "{} deleted {log} up to offset {low_watermark}, when asked for {}",
            deletion.place(),
            deletion.op.offset
        );
        // The leader waits for all followers that it takes to be alive, as it does those in its ISR.
        let views = &log.operations.metadata;
        let (earlier, later) = views.split_at(views.partition_point(|view| view.start <= deletion.ended()));
        let is_leaders =
            |view: &&Seen<'_, Metadata>| view.is_ok() && view.node.is_some() && view.node == deletion.node;
        let before = earlier.iter().rev().find(is_leaders).filter(|view| view.ended() < deletion.start);
        let around = before
            .zip(later.iter().find(is_leaders))
            .map(|(before, after)| vec![*before, *after])
            .unwrap_or_default();
        let followers =
            around.iter().take(1).flat_map(|view| &view.op.isr).filter(|node| Some(**node) != deletion.node);
        // A follower can be fenced and return within one epoch, and another node may have shown that.
        let stays = |node: &&Node| {
            let from = views.partition_point(|view| view.start < around[0].start);
            let between = views[from..].iter().take_while(|view| view.start <= around[1].start);
            around[0].op.leader_epoch == around[1].op.leader_epoch
                && between.filter(|view| view.is_ok()).all(|view| view.op.isr.contains(node))
        };
        for follower in followers.filter(stays) {
            by_node.entry(Some(*follower)).or_default().push((deletion, around.clone()));
        }
        by_node.entry(deletion.node).or_default().push((deletion, Vec::new()));
    }
    by_node.values_mut().for_each(|all| all.sort_by_key(|(one, _)| one.end));
    for (start, at, operation) in log_starts(log) {
        let Some(all) = by_node.get(&operation.node) else { continue };
        // The last deletion may have asked for less than the one before it.
        let earlier = all[..all.partition_point(|(one, _)| one.ended() < operation.start)].iter();
        let Some((deletion, views)) = earlier.rev().take(2).max_by_key(|(one, _)| (one.op.offset, one.end))
        else {
            continue;
        };
        ensure!(
            start >= deletion.op.offset
                || log.faults.may_crash(operation.node, deletion.start, operation.ended())
                || !views.is_empty()
                    && log.faults.may_restart(operation.node, deletion.start, operation.ended()),
            [*deletion, views.clone(), at],
            "that deleted records stay deleted",
            "{log} starts at offset {start} on {}, after it was deleted up to {}",
            operation.place(),
            deletion.op.offset
        );
    }
    Ok(())
}

pub(super) fn records_keep_their_timestamps(log: &Log<'_>) -> Checked {
    for (fetch, offset, record) in log.fetched() {
        let sent = match log.sent.get(&content(record)).map(Vec::as_slice) {
            Some(&[(batch, place)]) if !log.settings.has_append_time => {
                let produce = log.batches[batch].first();
                Some((Some(produce.at), &produce.op.records[place]))
            }
            _ => log
                .entry(offset)
                .filter(|entry| content(entry.record) == content(record))
                .map(|entry| (entry.read.map(|one| one.at), entry.record)),
        };
        let Some((witness, (Some(before), Some(now)))) =
            sent.map(|(at, other)| (at, (other.timestamp, record.timestamp)))
        else {
            continue;
        };
        ensure!(
            before == now,
            [witness, fetch] at offset,
            "that a record keeps its timestamp",
            "{} returned {record} at offset {offset} of {log} with the timestamp {now}, not {before}",
            fetch.place()
        );
    }
    Ok(())
}

/// The records that cannot have been compacted, each with the largest timestamp up to it.
fn with_largest_timestamps<'a>(log: &'a Log<'a>) -> Vec<(i64, &'a Entry<'a>)> {
    let known = log
        .entries
        .iter()
        .filter(|entry| !entry.is_obsolete && (entry.read.is_some() || !log.settings.has_append_time));
    let mut largest = i64::MIN;
    let with_largest = |entry: &'a Entry<'a>| {
        largest = entry.record.timestamp?.max(largest);
        Some((largest, entry))
    };
    known.filter_map(with_largest).collect()
}

pub(super) fn lookups_find_the_first_record(log: &Log<'_>) -> Checked {
    lookups_by_time(log, true)
}

pub(super) fn lookups_find_the_first_record_on_all_nodes(log: &Log<'_>) -> Checked {
    lookups_by_time(log, false)
}

fn lookups_by_time(log: &Log<'_>, excuses_kafka: bool) -> Checked {
    let records = with_largest_timestamps(log);
    // With `read_committed`, an open transaction may hide the record.
    let stable = log.binding(&log.operations.stable_lookups).filter(|one| one.op.offset.is_some());
    for lookup in log.binding(&log.operations.lookups).chain(stable).filter(|one| one.op.timestamp >= 0) {
        let (time, deleted) = (lookup.op.timestamp, log.deleted_by(lookup.ended()));
        if let Some(entry) =
            lookup.op.offset.and_then(|offset| log.entry(offset)).filter(|entry| entry.read.is_some())
        {
            let has = entry.record.timestamp.unwrap_or(time);
            ensure!(
                has >= time && lookup.op.found_timestamp.is_none_or(|found| found == has),
                [entry.read, lookup] at entry.offset,
                "the first record at or after that time, with its timestamp",
                "{} gave offset {} of {log} for the time {time}{}, but its record has the timestamp {has}",
                lookup.place(),
                entry.offset,
                lookup.op.found_timestamp.map(|found| format!(", with the timestamp {found}")).unwrap_or_default()
            );
        }
        let end = log.end_offsets.get(&lookup.at);
        let limit = match lookup.op.offset {
            Some(offset) => offset,
            // Kafka looks in one segment only, whose matching records may be gone.
            None if log.settings.is_compacted || deleted > 0 => continue,
            // It may also look in a segment that it truncated after a restart, and that has lost its largest timestamp.
            None if excuses_kafka
                && log.faults.may_restart(lookup.node, 0, lookup.ended())
                && log.leaders.values().any(|view| view.op.leader != lookup.node) =>
            {
                continue;
            }
            None => end.map_or(0, |end| end.offset),
        };
        let from = records.partition_point(|(largest, entry)| *largest < time || entry.offset < deleted);
        let mut before =
            records[from..].iter().map(|(_, entry)| entry).take_while(|entry| entry.offset < limit);
        let Some(entry) = before.find(|entry| entry.record.timestamp >= Some(time)) else { continue };
        ensure!(
            false,
            [entry.witness(), end.map(|end| end.witness).filter(|_| lookup.op.offset.is_none()), lookup] at entry.offset,
            "the first record at or after that time",
            "{} gave {} of {log} for the time {time}, but offset {} has the timestamp {}",
            lookup.place(),
            lookup.op.offset.map_or_else(|| "no offset".to_owned(), |offset| format!("offset {offset}")),
            entry.offset,
            entry.record.timestamp.unwrap_or_default()
        );
    }
    Ok(())
}

/// Kafka may name an uncommitted, deleted or compacted record, so this is checked only where there are none.
pub(super) fn largest_timestamp_is_found(log: &Log<'_>) -> Checked {
    let lookups = log
        .binding(&log.operations.lookups)
        .filter(|one| one.op.timestamp == MAX_TIMESTAMP && log.faults.is_recovered(one.start));
    let records = with_largest_timestamps(log);
    for lookup in lookups.filter(|_| !log.settings.is_compacted && log.deleted_by(Time::MAX) == 0) {
        let Some(end) = log.end_offsets.get(&lookup.at) else { continue };
        let Some(&(largest, _)) =
            records[..records.partition_point(|(_, entry)| entry.offset < end.offset)].last()
        else {
            continue;
        };
        let found = lookup.op.offset.and_then(|offset| log.entry(offset));
        let (_, entry) = records[records.partition_point(|(other, _)| *other < largest)];
        ensure!(
            lookup.op.offset.is_some() && found.and_then(|found| found.record.timestamp).is_none_or(|has| has >= largest),
            [entry.witness(), found.and_then(Entry::witness), end.witness, lookup] at entry.offset,
            "the record with the largest timestamp",
            "{} gave offset {} of {log} for the largest timestamp, but offset {} has a larger one",
            lookup.place(),
            lookup.op.offset.unwrap_or(-1),
            entry.offset
        );
    }
    Ok(())
}

fn with_epochs<'a>(log: &'a Log<'a>) -> Vec<(i32, &'a Entry<'a>)> {
    log.entries.iter().filter_map(|entry| Some((entry.record.leader_epoch?, entry))).collect()
}

pub(super) fn leader_epochs_follow_the_log(log: &Log<'_>) -> Checked {
    for (fetch, offset, record) in log.fetched() {
        let Some(entry) = log.entry(offset) else { continue };
        let (Some(before), Some(now)) = (entry.record.leader_epoch, record.leader_epoch) else { continue };
        ensure!(
            before == now,
            [entry.read, fetch] at offset,
            "that a record keeps its leader epoch",
            "{} returned offset {offset} of {log} with leader epoch {now}, not {before}",
            fetch.place()
        );
    }
    for pair in with_epochs(log).windows(2) {
        let ((before, first), (after, second)) = (pair[0], pair[1]);
        ensure!(
            before <= after,
            [first.read, second.read] at second.offset,
            "that leader epochs never decrease along the log",
            "offset {} of {log} has leader epoch {after}, after epoch {before} at offset {}",
            second.offset,
            first.offset
        );
    }
    Ok(())
}

pub(super) fn epochs_end_after_their_last_record(log: &Log<'_>) -> Checked {
    let records = with_epochs(log);
    for lookup in log.binding(&log.operations.epoch_lookups).filter(|one| log.faults.is_recovered(one.start))
    {
        let (epoch, end) = (lookup.op.epoch, lookup.op.end_offset.unwrap_or(-1));
        let (up_to, later) = records.split_at(records.partition_point(|(other, _)| *other <= epoch));
        // The current epoch has no end yet. A replica forgets epochs whose records are deleted or compacted.
        let (Some((_, last)), Some((_, next))) = (up_to.last(), later.first()) else { continue };
        let is_forgotten = log.settings.is_compacted || last.offset < log.deleted_by(lookup.ended());
        ensure!(
            is_forgotten || (last.offset + 1..=next.offset).contains(&end),
            [last.read, next.read, lookup] at next.offset,
            "that an epoch ends after its last record, or consumers conclude that the log was truncated",
            "{} ends epoch {epoch} of {log} at offset {end}, but its last record is at {} and the next at {}",
            lookup.place(),
            last.offset,
            next.offset
        );
    }
    Ok(())
}
