//! The epochs of a transactional id: an older one is refused, and the current one is not.

use rustc_hash::FxHashMap;

use super::commits::SECOND;
use crate::anomaly::{Checked, ensure};
use crate::kafka::index::{All, Index, Seen, ok};
use crate::kafka::reads::Observed;
use crate::kafka::transaction::Transaction;
use crate::kafka::{InitTransactions, Op};
use crate::operation::{Outcome, Time};

/// The errors with which a coordinator gives a transaction up.
const FATAL: [&str; 4] =
    ["PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH", "INVALID_PRODUCER_ID_MAPPING", "INVALID_TXN_STATE"];

/// The epoch below which a successful InitProducerId fences, that request, and the one that gave a producer id which it replaces.
type Fence<'a> = (i32, Seen<'a, InitTransactions>, Option<usize>);

/// For each producer id, in the order of their ends. The epochs increase.
struct Fences<'a>(FxHashMap<i64, Vec<Fence<'a>>>);

impl<'a> Fences<'a> {
    fn of(index: &Index<'a>) -> Self {
        let mut all: FxHashMap<_, Vec<_>> = FxHashMap::default();
        for inits in index.inits.values() {
            let mut last: Option<(i64, Seen<'a, InitTransactions>)> = None;
            for (init, (id, epoch)) in ok(inits).filter_map(|init| Some((init, init.op.producer()?))) {
                all.entry(id).or_default().push((i32::from(epoch), init, None));
                // A new producer id fences all epochs of the former one.
                if let Some((former, given)) =
                    last.filter(|(former, given)| *former != id && given.ended() < init.start)
                {
                    all.entry(former).or_default().push((i32::MAX, init, Some(given.at)));
                }
                last = Some((id, init));
            }
        }
        for fences in all.values_mut() {
            fences.sort_by_key(|(_, init, _)| init.end);
            fences.dedup_by(|later, earlier| later.0 <= earlier.0);
        }
        Self(all)
    }

    /// The first InitProducerId that fenced an epoch, if it had ended by this time, and the operations that show it.
    fn before(&self, id: i64, epoch: i32, time: Time) -> Option<(&'a InitTransactions, Vec<usize>)> {
        let fences = self.0.get(&id)?;
        let (_, init, given) = fences.get(fences.partition_point(|(below, ..)| *below <= epoch))?;
        (init.ended() < time).then(|| (init.op, given.iter().copied().chain([init.at]).collect()))
    }
}

pub(super) fn zombies_are_fenced(observed: &Observed<'_>) -> Checked {
    let (index, fences) = (observed.index, Fences::of(observed.index));
    let check = |transaction: &Transaction<'_>, start: Time, what: &str, witnesses: &[usize]| -> Checked {
        let Some((id, epoch)) = transaction.producer else { return Ok(()) };
        let Some((init, fence)) = fences.before(id, epoch.into(), start) else { return Ok(()) };
        ensure!(
            false,
            [fence, observed.witnesses(transaction), witnesses.to_vec()],
            "PRODUCER_FENCED or INVALID_PRODUCER_EPOCH",
            "producer {id} {what} transaction {} with epoch {epoch}, after its successor had taken over {}",
            transaction.name,
            init.transactional_id
        );
        Ok(())
    };
    for batch in observed.logs.values().flat_map(|log| &log.batches) {
        let first = batch.first();
        if let Some((transaction, (_, witness))) = index.transactions.of(&first).zip(batch.stored) {
            check(transaction, first.start, "wrote a new batch in", &[first.at, witness])?;
        }
    }
    for commit in index.registers_with_transactions().flat_map(|register| ok(&register.writes)) {
        if let Some(transaction) = index.transactions.of(&commit) {
            check(transaction, commit.start, "wrote an offset in", &[commit.at])?;
        }
    }
    for transaction in index.transactions.all.iter().filter(|one| observed.is_committed(one)) {
        transaction
            .requested
            .iter()
            .try_for_each(|commit| check(transaction, commit.start, "committed", &[]))?;
    }
    Ok(())
}

/// A producer that bumps its own epoch may get the same one again, as a retry (KIP-360).
pub(super) fn new_producer_gets_a_new_epoch(observed: &Observed<'_>) -> Checked {
    let (fences, mut used) = (Fences::of(observed.index), FxHashMap::default());
    for transaction in &observed.index.transactions.all {
        used.entry(transaction.producer).or_insert(transaction);
    }
    for init in observed.index.inits.values().flat_map(|inits| ok(inits)) {
        let (Some((id, epoch)), name) = (init.op.producer(), &init.op.transactional_id) else { continue };
        if let Some(own) = init.op.current_epoch {
            let fence =
                fences.before(id, own.into(), init.start).filter(|(by, _)| by.current_epoch.is_none());
            ensure!(
                fence.is_none(),
                [fence.map(|(_, witnesses)| witnesses), init],
                "PRODUCER_FENCED",
                "{} let a producer with epoch {own} take {name} back from its successor",
                init.place()
            );
            continue;
        }
        let given = fences.before(id, i32::from(epoch) - 1, init.start).map(|(_, witnesses)| witnesses);
        let in_use =
            used.get(&Some((id, epoch))).filter(|one| one.start < init.start && one.written.is_some());
        ensure!(
            given.is_none() && in_use.is_none(),
            [given, in_use.map(|one| one.witnesses()), in_use.and_then(|one| one.written), init],
            "an epoch that fences all earlier producers",
            "{} gave epoch {epoch} to a new producer of {name}, although an earlier one had reached it",
            init.place()
        );
    }
    Ok(())
}

/// A deposed coordinator may refuse anything. An InitProducerId that succeeds there at once shows that it was not deposed.
pub(super) fn commit_is_refused_only_for_a_cause(observed: &Observed<'_>) -> Checked {
    let index = observed.index;
    // For each producer id, the requests of its transactional id until one that may still arrive.
    let mut by_producer = FxHashMap::default();
    for inits in index.inits.values() {
        let has_arrived = |init: &&Seen<'_, _>| {
            init.outcome != Outcome::Unknown
                || ["CONCURRENT_TRANSACTIONS", "NOT_COORDINATOR"].iter().any(|error| init.has_error(error))
        };
        let inits = &inits[..inits.iter().take_while(has_arrived).count()];
        if inits.windows(2).all(|pair| pair[0].ended() <= pair[1].start) {
            by_producer.extend(ok(inits).filter_map(|init| Some((init.op.producer_id?, inits))));
        }
    }
    let mut next_starts = FxHashMap::default();
    for transaction in index.transactions.all.iter().rev() {
        let Some((id, epoch)) = transaction.producer else { continue };
        let next_start = next_starts.insert(id, transaction.start).unwrap_or(Time::MAX);
        let mut commits = transaction.ends.iter().take_while(|end| matches!(end.line.op, Op::CommitTxn(_)));
        let refusal = commits.find(|end| FATAL.iter().any(|error| end.has_error(error)));
        let (Some(refusal), Some(inits), Some(written)) =
            (refusal, by_producer.get(&id), transaction.written)
        else {
            continue;
        };
        let (earlier, later) = inits.split_at(inits.partition_point(|init| init.start < refusal.ended()));
        let at_once: All<'_, _> =
            later.iter().copied().take_while(|init| init.ended() - refusal.start < SECOND).collect();
        let (Some(own), Some(next)) = (earlier.last(), ok(&at_once).next()) else { continue };
        let timeout = own.op.timeout.unwrap_or(0);
        let is_current = own.is_ok()
            && own.ended() <= transaction.start
            && own.op.producer().is_some_and(|given| given.0 == id && given.1 <= epoch)
            && next_start >= refusal.ended()
            && transaction.late_end.is_none();
        let is_in_time =
            transaction.has_begin && refusal.ended() - transaction.start < Time::from(timeout) * 500;
        let is_coordinator = next.node.is_some()
            && next.node == refusal.node
            && !index.faults.change(refusal.start, next.ended());
        ensure!(
            !(is_current && is_in_time && is_coordinator),
            [*own, transaction.witnesses(), written, *refusal, next],
            "that the current producer can commit within its timeout, and retry that",
            "{} refused to commit transaction {} with {} after {} ms, although its timeout is {timeout} ms",
            refusal.place(),
            transaction.name,
            refusal.error.as_deref().unwrap_or_default(),
            (refusal.ended() - transaction.start) / 1000
        );
    }
    Ok(())
}
