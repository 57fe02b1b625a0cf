//! What a transaction's producer asked for, and what it was told.

use rustc_hash::FxHashMap;

use super::index::{All, Seen};
use super::{Metadata, Op, Txn};
use crate::operation::{NEVER, Operation, Time};

#[derive(Debug, Default)]
pub(super) struct Transaction<'a> {
    pub(super) name: &'a str,
    /// Its place among all transactions.
    pub(super) number: usize,
    /// The position and the start of its first operation.
    first: usize,
    pub(super) start: Time,
    /// Whether that is a `begin-txn`, so that its timeout cannot have started earlier.
    pub(super) has_begin: bool,
    /// Its producer's id and epoch.
    pub(super) producer: Option<(i64, i16)>,
    /// Its first acknowledged write of records or offsets.
    pub(super) written: Option<usize>,
    /// All requests to commit or abort it.
    pub(super) ends: All<'a, Txn>,
    /// The first commit that was not refused.
    pub(super) requested: Option<Seen<'a, Txn>>,
    /// The first commit and the first abort that were acknowledged.
    pub(super) committed: Option<Seen<'a, Txn>>,
    pub(super) aborted: Option<Seen<'a, Txn>>,
    /// The older markers that were repeated while it was open.
    markers: Vec<usize>,
    /// An EndTxn of an earlier transaction with the same epoch that may have ended this one, and that transaction's first operation.
    pub(super) late_end: Option<(Seen<'a, Txn>, usize)>,
    /// When its producer began the next transaction, and when a later one first wrote, which shows this one to be complete.
    pub(super) next_start: Option<Time>,
    pub(super) completed_by: Option<Time>,
    /// One for each of its partitions that may have had no leader when it ended.
    pub(super) leaderless: Vec<&'a Metadata>,
}

impl Transaction<'_> {
    /// Whether, on Kafka too, it may have got the marker of another transaction.
    pub(super) fn may_get_other_marker(&self) -> bool {
        self.late_end.is_some() || !self.leaderless.is_empty() && self.next_start.is_some()
    }

    /// Whether consumers must get its records.
    pub(super) fn is_committed(&self) -> bool {
        self.committed.is_some() && !self.may_get_other_marker()
    }

    /// Whether consumers may get them.
    pub(super) fn may_commit(&self) -> bool {
        self.requested.is_some() && self.aborted.is_none() || self.may_get_other_marker()
    }

    /// The operations that show how it began and ended.
    pub(super) fn witnesses(&self) -> Vec<usize> {
        let refused = self.ends.last().copied().filter(|_| self.committed.or(self.aborted).is_none());
        let ends = [self.requested, self.committed, self.aborted, refused].into_iter().flatten();
        let late = self.late_end.into_iter().flat_map(|(end, first)| [end.at, first]);
        ends.map(|end| end.at).chain([self.first]).chain(self.markers.iter().copied()).chain(late).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Transactions<'a> {
    /// In the order of their starts.
    pub(super) all: Vec<Transaction<'a>>,
    numbers: FxHashMap<&'a str, usize>,
}

impl<'a> Transactions<'a> {
    /// The transaction that an operation belongs to.
    pub(super) fn of(&self, line: &Operation<Op>) -> Option<&Transaction<'a>> {
        Some(&self.all[*self.numbers.get(line.op.transaction()?)?])
    }

    /// Takes the operations in the order of their starts.
    pub(super) fn add(&mut self, at: usize, line: &'a Operation<Op>) {
        let Some(name) = line.op.transaction() else { return };
        let number = *self.numbers.entry(name).or_insert(self.all.len());
        if number == self.all.len() {
            let (start, has_begin) = (line.start, matches!(line.op, Op::BeginTxn(_)));
            self.all.push(Transaction {
                name,
                number,
                first: at,
                start,
                has_begin,
                ..Transaction::default()
            });
        }
        let one = &mut self.all[number];
        one.producer = one.producer.or(match &line.op {
            Op::BeginTxn(op) | Op::CommitTxn(op) | Op::AbortTxn(op) => op.producer_id.zip(op.producer_epoch),
            Op::TxnProduce(op) => op.produce.producer.as_ref().map(|it| (it.id, it.epoch)),
            _ => None,
        });
        match &line.op {
            Op::CommitTxn(op) => {
                let seen = Seen { at, line, op };
                one.ends.push(seen);
                one.requested = one.requested.or((!line.is_failed()).then_some(seen));
                one.committed = one.committed.or(line.is_ok().then_some(seen));
            }
            Op::AbortTxn(op) => {
                let seen = Seen { at, line, op };
                one.ends.push(seen);
                one.aborted = one.aborted.or(line.is_ok().then_some(seen));
            }
            Op::WriteTxnMarker(_) if !line.is_failed() => one.markers.push(at),
            Op::TxnProduce(_) | Op::TxnOffsetCommit(_) if line.is_ok() => _ = one.written.get_or_insert(at),
            _ => {}
        }
    }

    pub(super) fn find_successors(&mut self, operations: &[Operation<Op>]) {
        let mut later = FxHashMap::<i64, (Option<Time>, Option<Time>)>::default();
        for one in self.all.iter_mut().rev() {
            let Some((id, _)) = one.producer else { continue };
            let later = later.entry(id).or_default();
            (one.next_start, one.completed_by) = *later;
            *later = (Some(one.start), one.written.map(|at| operations[at].ended()).or(later.1));
        }
    }

    /// An EndTxn names only a producer id and epoch, so it ends whichever of their transactions is open when it arrives.
    pub(super) fn find_late_ends(&mut self) {
        let arrived_by = |end: &Seen<'_, Txn>| if end.is_ok() { end.ended() } else { NEVER };
        let mut latest = FxHashMap::<_, Option<(Seen<'a, Txn>, usize)>>::default();
        for one in self.all.iter_mut().filter(|one| one.producer.is_some()) {
            let latest = latest.entry(one.producer).or_default();
            one.late_end = latest.filter(|(end, _)| arrived_by(end) > one.start);
            let own = one.ends.iter().filter(|end| !end.is_failed()).map(|end| (*end, one.first));
            *latest = latest.iter().copied().chain(own).max_by_key(|(end, _)| arrived_by(end));
        }
    }
}
