//! Where batches end up, and what producers are told.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::anomaly::{Checked, ensure};
use crate::kafka::Producer;
use crate::kafka::index::{Index, ok};
use crate::kafka::log::{Batch, Content, Entry, Log, content};
use crate::operation::Time;

/// How many of a producer's last batches a leader recognises.
const BATCHES_KNOWN: usize = 5;

pub(super) fn records_are_stored_once(log: &Log<'_>) -> Checked {
    let mut copies: FxHashMap<Content<'_>, (usize, &Entry<'_>)> = FxHashMap::default();
    for entry in &log.entries {
        let (count, first) = copies.entry(content(entry.record)).or_insert((0, entry));
        let stored_by = entry.acknowledged.map(|one| one.ended()).or(entry.read.map(|one| one.ended()));
        // A replica that never had a deleted batch cannot recognise its retry.
        if *count > 0 && first.offset < log.deleted_by(stored_by.unwrap_or(Time::MAX)) {
            (*count, *first) = (0, entry);
        }
        *count += 1;
        let Some(sent) = log.sent.get(&content(entry.record)).filter(|sent| *count > sent.len()) else {
            continue;
        };
        ensure!(
            false,
            [log.batches[sent[0].0].attempts.clone(), first.witness(), entry.witness()] at entry.offset,
            "that a record is stored once, however often an idempotent producer retries it",
            "{} is at offsets {} and {} of {log}",
            entry.record,
            first.offset,
            entry.offset
        );
    }
    Ok(())
}

pub(super) fn batches_are_whole(log: &Log<'_>) -> Checked {
    for batch in &log.batches {
        let Some((base, witness)) = batch.stored else { continue };
        for (offset, record) in (base..).zip(&batch.first().op.records) {
            let Some(entry) = log.entry(offset) else { continue };
            ensure!(
                content(entry.record) == content(record),
                [batch.first(), witness, entry.witness()] at offset,
                "that a batch is stored whole, in order and at consecutive offsets",
                "a batch begins at offset {base} of {log}, but offset {offset} has {} in place of {record}",
                entry.record
            );
        }
        // A record that was acknowledged to acks=1 may be lost, but cannot move.
        let Some(produce) = ok(&batch.attempts).find(|one| !one.op.is_durable() && batch.attempts.len() == 1)
        else {
            continue;
        };
        let offset = produce.op.offset.unwrap_or(base);
        ensure!(
            offset == base,
            [produce, witness] at base,
            "that a producer is told the offset of its batch",
            "{} acknowledged a batch at offset {offset} of {log}, but it is at {base}",
            produce.place()
        );
    }
    Ok(())
}

pub(super) fn later_batches_get_higher_offsets(log: &Log<'_>) -> Checked {
    let mut acknowledged: Vec<_> =
        log.batches.iter().filter_map(|batch| Some((batch.acknowledged?, batch.stored?))).collect();
    acknowledged.sort_by_key(|(produce, _)| produce.end);
    let (mut acknowledged, mut highest) = (acknowledged.into_iter().peekable(), None);
    for batch in &log.batches {
        while let Some((produce, stored)) =
            acknowledged.next_if(|(produce, _)| produce.ended() < batch.first().start)
        {
            highest = highest.max(Some((stored, produce.at)));
        }
        let (Some((offset, witness)), Some(((earlier, shown), produce))) = (batch.stored, highest) else {
            continue;
        };
        ensure!(
            offset > earlier,
            [produce, shown, batch.first(), witness] at offset,
            "that a batch comes after all that were acknowledged before it was sent",
            "a batch is at offset {offset} of {log}, but was sent after offset {earlier} was acknowledged"
        );
    }
    Ok(())
}

fn producer<'a>(batch: &Batch<'a>) -> Option<&'a Producer> {
    batch.first().op.producer.as_ref()
}

/// The sequence number after a batch's last. Sequences wrap to 0.
fn next_sequence(batch: &Batch<'_>) -> i64 {
    (producer(batch).map_or(0, |producer| i64::from(producer.sequence)) + batch.len()) % (1 << 31)
}

pub(super) fn sequences_have_no_gaps(log: &Log<'_>) -> Checked {
    let mut stored: Vec<_> =
        log.batches.iter().filter_map(|batch| Some((producer(batch)?, batch.stored?, batch))).collect();
    stored.sort_by_key(|(producer, stored, _)| (producer.id, *stored));
    let deleted = log.deleted_by(Time::MAX);
    // The retry of a deleted batch may be stored again, and only its first place is known.
    let stored_again: FxHashSet<_> = stored
        .iter()
        .filter(|(_, (offset, _), batch)| *offset < deleted && batch.attempts.len() > 1)
        .map(|(producer, _, batch)| (producer.id, producer.epoch, next_sequence(batch)))
        .collect();
    for pair in stored.windows(2) {
        let ((before, (from, first_witness), first), (after, (to, witness), second)) = (pair[0], pair[1]);
        // A leader accepts any sequence from a producer whose batches are all deleted.
        if before.id != after.id || from < deleted {
            continue;
        }
        let expected = if after.epoch == before.epoch { next_sequence(first) } else { 0 };
        let is_next = i64::from(after.sequence) == expected;
        let may_hide_batches = stored_again.contains(&(after.id, after.epoch, after.sequence.into()))
            || log.settings.is_compacted
            || first.transaction.is_some()
            || !log.was_read(from + first.len(), to);
        let ahead = after.sequence.wrapping_sub(before.sequence) & i32::MAX;
        let is_later =
            after.epoch > before.epoch || after.epoch == before.epoch && (1..1 << 30).contains(&ahead);
        ensure!(
            is_next && after.epoch >= before.epoch || is_later && may_hide_batches,
            [first.first(), first_witness, second.first(), witness] at to,
            "that a leader refuses a gap in the sequence, and an older producer epoch",
            "producer {} has sequence {} of epoch {} at offset {to} of {log}, after {} records from sequence {} of epoch {}",
            after.id,
            after.sequence,
            after.epoch,
            first.len(),
            before.sequence,
            before.epoch
        );
    }
    Ok(())
}

pub(super) fn acknowledgements_need_enough_replicas(log: &Log<'_>) -> Checked {
    let mut views = ok(&log.operations.metadata).filter(|view| !view.op.replicas.is_empty());
    let Some(view) = views.next().filter(|first| views.all(|view| view.op.replicas == first.op.replicas))
    else {
        return Ok(());
    };
    let (replicas, needed) = (view.op.replicas.len(), log.settings.min_isr.min(view.op.replicas.len()));
    for batch in log.batches.iter().filter(|_| needed > 1) {
        let Some(produce) = batch.acknowledged else { continue };
        let absences = || {
            view.op
                .replicas
                .iter()
                .filter_map(|node| log.faults.absence(*node, batch.first().start, produce.ended()))
        };
        let running = replicas - absences().count();
        ensure!(
            running >= needed,
            [view, absences().collect::<Vec<_>>(), produce],
            "no acknowledgement to acks=all from fewer than min.insync.replicas={needed}",
            "{} acknowledged a batch for {log} while {running} of its {replicas} replicas ran",
            produce.place()
        );
    }
    Ok(())
}

pub(super) fn leader_knows_the_producer(log: &Log<'_>) -> Checked {
    let mut by_producer: BTreeMap<(i64, i16), Vec<&Batch<'_>>> = BTreeMap::new();
    for batch in &log.batches {
        producer(batch)
            .into_iter()
            .for_each(|it| by_producer.entry((it.id, it.epoch)).or_default().push(batch));
    }
    for (&(id, epoch), batches) in &by_producer {
        let newer_epoch = by_producer
            .range((id, epoch)..)
            .nth(1)
            .filter(|((other, _), _)| *other == id)
            .map(|(_, all)| all[0].first().start);
        let by_next: FxHashMap<i64, &Batch<'_>> = batches
            .iter()
            .filter(|batch| batch.acknowledged.is_some())
            .map(|batch| (next_sequence(batch), *batch))
            .collect();
        // Kafka expects the lowest sequence that it has tried to verify, even that of a retry from an earlier transaction.
        let retried =
            batches.iter().find(|batch| batch.attempts.len() > 1).and_then(|batch| batch.transaction);
        for (place, batch) in batches.iter().enumerate() {
            if batch.transaction.zip(retried).is_some_and(|(own, retried)| own.number > retried.number) {
                break;
            }
            let sequence = producer(batch).map_or(0, |it| it.sequence);
            let Some(before) = by_next.get(&i64::from(sequence)) else { continue };
            let (Some(acknowledged), Some((offset, _))) = (before.acknowledged, before.stored) else {
                continue;
            };
            let errors = ["OUT_OF_ORDER_SEQUENCE_NUMBER", "UNKNOWN_PRODUCER_ID", "INVALID_PRODUCER_EPOCH"];
            // A coordinator may bump a transactional producer's epoch at any time.
            let errors = &errors[..if batch.transaction.is_some() { 2 } else { 3 }];
            for attempt in batch.attempts.iter().filter(|one| errors.iter().any(|error| one.has_error(error)))
            {
                let has_it = acknowledged.ended() < attempt.start
                    && log.end_offsets.get(&attempt.at).is_some_and(|end| end.offset > offset)
                    && offset >= log.deleted_by(attempt.ended())
                    && newer_epoch.is_none_or(|start| start > attempt.ended());
                let sent_later =
                    batches[place + 1..].iter().take_while(|later| later.first().start <= attempt.ended());
                let later = sent_later.filter(|later| later.may_be_stored()).take(BATCHES_KNOWN).count();
                // A leader that restarted or truncated knows only the last batch. Without epochs, it may have followed in between.
                let is_same_leader = batch.acknowledged.is_some_and(|one| {
                    one.ended() < attempt.start
                        && one.op.leader_epoch.is_some()
                        && (one.node, one.op.leader_epoch) == (attempt.node, attempt.op.leader_epoch)
                        && one.at == batch.first().at
                        && log.leaders.values().all(|view| {
                            view.op.leader_epoch <= one.op.leader_epoch || view.start > attempt.ended()
                        })
                        && !log.faults.may_restart(one.node, one.start, attempt.ended())
                });
                let must_know =
                    batch.attempts.len() == 1 || later == 0 || is_same_leader && later < BATCHES_KNOWN;
                // In Kafka 0.11, which tells no leader epochs, a marker takes the place of the last batch. No producer waits for such a retry.
                let is_late = attempt.op.leader_epoch.is_none()
                    && batch.acknowledged.is_some_and(|one| one.ended() < attempt.start)
                    && batch
                        .transaction
                        .is_some_and(|own| own.ends.iter().any(|end| end.start < attempt.ended()));
                ensure!(
                    !has_it || !must_know || is_late,
                    [
                        acknowledged,
                        log.end_offsets.get(&attempt.at).map(|end| end.witness),
                        batch.acknowledged,
                        *attempt
                    ],
                    "that a leader accepts a producer's next batch, and recognises a retry",
                    "{} refused sequence {sequence} of producer {id} for {log} with {}, although the batch before it was acknowledged",
                    attempt.place(),
                    attempt.error.as_deref().unwrap_or_default()
                );
            }
        }
    }
    Ok(())
}

pub(super) fn producer_ids_are_unique(index: &Index<'_>) -> Checked {
    let mut given = FxHashMap::default();
    for &(at, id) in &index.producer_ids {
        let earlier = given.insert(id, at);
        ensure!(
            earlier.is_none(),
            [earlier, at],
            "a new id for each producer",
            "two producers got the id {id}"
        );
    }
    Ok(())
}
