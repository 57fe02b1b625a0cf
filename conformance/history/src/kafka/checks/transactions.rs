//! A transaction commits or aborts as a whole, as its producer asked, and consumers wait for that.

use std::collections::BTreeMap;

use crate::anomaly::{Checked, ensure};
use crate::kafka::LATEST;
use crate::kafka::index::ok;
use crate::kafka::log::Entry;
use crate::kafka::reads::{Observed, Read, Reads};
use crate::kafka::transaction::Transaction;

fn is_committed_by(transaction: &Transaction<'_>, read: Option<&Read>) -> Checked {
    let Some(read) = read else { return Ok(()) };
    let state = match (transaction.aborted, transaction.requested) {
        (Some(abort), _) if abort.start <= read.ended => "which was aborted",
        (Some(_), _) => "which was still open, and later aborted",
        (None, None) => "which its producer never committed",
        (None, Some(commit)) if commit.start > read.ended => "which was still open",
        (None, Some(_)) => return Ok(()),
    };
    ensure!(
        false,
        [transaction.witnesses(), read.witnesses.clone()] at read.offset,
        "that read_committed consumers see only what committed transactions wrote",
        "{}, from transaction {}, {state}",
        read.text,
        transaction.name
    );
    Ok(())
}

pub(super) fn only_committed_records_are_read(transaction: &Transaction<'_>, reads: &Reads) -> Checked {
    is_committed_by(transaction, reads.record.as_ref())
}

pub(super) fn aborted_transactions_are_listed(observed: &Observed<'_>) -> Checked {
    let mut all = observed.index.transactions.all.iter();
    all.try_for_each(|one| is_committed_by(one, observed.reads(one).unlisted.as_ref()))
}

pub(super) fn only_committed_offsets_are_read(transaction: &Transaction<'_>, reads: &Reads) -> Checked {
    is_committed_by(transaction, reads.offset.as_ref())
}

pub(super) fn transaction_is_not_torn(transaction: &Transaction<'_>, reads: &Reads) -> Checked {
    let (Some(read), Some(skip)) = (reads.any(), &reads.skip) else { return Ok(()) };
    ensure!(
        false,
        [transaction.witnesses(), read.witnesses.clone(), skip.witnesses.clone()] at skip.offset,
        "that read_committed consumers see all of a transaction, or nothing",
        "transaction {} is torn: {}, but {}",
        transaction.name,
        read.text,
        skip.text
    );
    Ok(())
}

pub(super) fn committed_transaction_is_not_lost(transaction: &Transaction<'_>, reads: &Reads) -> Checked {
    let Some(skip) = &reads.skip else { return Ok(()) };
    ensure!(
        transaction.committed.is_none(),
        [transaction.witnesses(), skip.witnesses.clone()] at skip.offset,
        "that read_committed consumers get every record of a committed transaction",
        "{}, although transaction {} was committed",
        skip.text,
        transaction.name
    );
    Ok(())
}

pub(super) fn decision_is_final(transaction: &Transaction<'_>, _: &Reads) -> Checked {
    ensure!(
        transaction.committed.is_none() || transaction.aborted.is_none(),
        [transaction.witnesses()],
        "INVALID_TXN_STATE for one of them",
        "both a commit and an abort of transaction {} succeeded",
        transaction.name
    );
    Ok(())
}

/// A transaction that commits was open until its producer asked for that. Any other may have timed out.
pub(super) fn stable_offset_stops_at_open_transactions(observed: &Observed<'_>) -> Checked {
    for log in observed.logs.values() {
        // Records by offset, each open for longer than all before it.
        let mut open: Vec<_> = log
            .entries
            .iter()
            .filter_map(|entry| {
                let transaction = entry.transaction.filter(|one| observed.is_committed(one))?;
                Some((transaction.requested?.start, entry, transaction))
            })
            .collect();
        open.dedup_by(|later, earlier| later.0 <= earlier.0);
        let fetches = log.fetches().filter_map(|one| Some((one.at, one.line, one.stable_offset()?)));
        let lookups = log.binding(&log.operations.stable_lookups).filter_map(|one| match one.op.timestamp {
            LATEST => Some((one.at, one.line, one.op.offset?)),
            0.. => Some((one.at, one.line, one.op.offset?.saturating_add(1))),
            _ => None,
        });
        for (at, read, stable) in fetches.chain(lookups) {
            let below = &open[..open.partition_point(|(_, entry, _)| entry.offset < stable)];
            let Some(&(until, entry, transaction)) = below.last() else { continue };
            ensure!(
                until <= read.ended() || entry.offset < log.deleted_by(read.ended()),
                [observed.witnesses(transaction), entry.witnesses(), at] at entry.offset,
                "a last stable offset at or below the first record of each open transaction",
                "{} took {log} to be stable below offset {stable}, while transaction {} was open at offset {}",
                read.place(),
                transaction.name,
                entry.offset
            );
        }
    }
    Ok(())
}

pub(super) fn stable_offset_advances(observed: &Observed<'_>) -> Checked {
    for wait in ok(&observed.index.stable_waits).filter(|wait| wait.op.last_stable_offset < wait.op.offset) {
        let (op, stable) = (wait.op, wait.op.last_stable_offset);
        let entry = observed.logs.get(&(op.topic.as_str(), op.partition)).and_then(|log| log.entry(stable));
        let transaction = entry.and_then(|entry| entry.transaction);
        ensure!(
            false,
            [entry.map(Entry::witnesses), transaction.map(Transaction::witnesses), wait] at stable,
            "that every transaction ends, at the latest after its timeout",
            "the last stable offset of {}-{} on {} is still {stable} after {} s, below offset {}{}",
            op.topic,
            op.partition,
            wait.place(),
            (wait.ended() - wait.start) / super::commits::SECOND,
            op.offset,
            transaction.map(|one| format!(": transaction {} hangs", one.name)).unwrap_or_default()
        );
    }
    Ok(())
}

/// A transaction's output stands or falls with it, so an input that two of them consumed is in the output twice.
pub(super) fn input_is_processed_exactly_once(observed: &Observed<'_>) -> Checked {
    for register in observed.index.registers_with_transactions() {
        // By offset: the commit that surely covers it, or `None` if one may.
        let mut consumed = BTreeMap::new();
        for commit in register.writes.iter().filter(|commit| !commit.is_failed()) {
            let may_commit = |one: &&Transaction<'_>| {
                one.may_get_other_marker() || one.may_commit() && observed.reads(one).skip.is_none()
            };
            let Some(transaction) = observed.index.transactions.of(commit).filter(may_commit) else {
                continue;
            };
            for &offset in commit.consumed() {
                let slot: &mut Option<_> = consumed.entry(offset).or_default();
                if !observed.is_committed(transaction) {
                    continue;
                }
                let (earlier, first) = *slot.get_or_insert((*commit, transaction));
                ensure!(
                    first.number == transaction.number,
                    [earlier, observed.witnesses(first), *commit, observed.witnesses(transaction)] at offset,
                    "that each input record is in the output once",
                    "{} processed offset {offset} of {}-{} twice: transactions {} and {} both committed",
                    commit.op.group,
                    commit.op.topic,
                    commit.op.partition,
                    first.name,
                    transaction.name
                );
            }
        }
        let surely: Vec<_> = consumed.iter().filter_map(|(offset, by)| Some((*offset, (*by)?))).collect();
        for pair in surely.windows(2) {
            let ((from, (before, first)), (to, (after, second))) = (pair[0], pair[1]);
            let Some(log) = observed.logs.get(&(after.op.topic.as_str(), after.op.partition)) else { break };
            let is_input = |entry: &&Entry<'_>| {
                !entry.is_obsolete && entry.transaction.is_none_or(|one| observed.is_committed(one))
            };
            for entry in log.between(from.max(log.deleted_by(after.start)), to).iter().filter(is_input) {
                let transactions = [Some(first), Some(second), entry.transaction].into_iter().flatten();
                ensure!(
                    consumed.contains_key(&entry.offset),
                    [before, after, entry.witnesses(), transactions.map(|one| observed.witnesses(one)).collect::<Vec<_>>()] at entry.offset,
                    "that each input record is in the output once",
                    "{} processed offsets {from} and {to} of {log}, but never {} at offset {}",
                    after.op.group,
                    entry.record,
                    entry.offset
                );
            }
        }
    }
    Ok(())
}
