//! What `read_committed` consumers saw of each transaction.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::index::{Index, Register, Seen, ok};
use super::log::{Entry, Log, content};
use super::transaction::Transaction;
use super::unlisted::Unlisted;
use super::{Fetch, words};
use crate::operation::Time;

/// A read that returned or passed over a transaction's write.
#[derive(Debug, Clone)]
pub(super) struct Read {
    pub(super) witnesses: Vec<usize>,
    pub(super) ended: Time,
    pub(super) offset: i64,
    /// Such as `n1 returned a at offset 0 of t-0`.
    pub(super) text: String,
}

/// The earliest read of each kind.
#[derive(Debug, Clone, Default)]
pub(super) struct Reads {
    pub(super) record: Option<Read>,
    pub(super) offset: Option<Read>,
    pub(super) skip: Option<Read>,
    /// Of a record that Kafka may return [even if it was aborted](super::unlisted), so that it shows no commit.
    pub(super) unlisted: Option<Read>,
}

impl Reads {
    /// A read that shows the transaction as committed.
    pub(super) fn any(&self) -> Option<&Read> {
        self.record.as_ref().or(self.offset.as_ref())
    }
}

/// The transactions of a history, with the logs that they wrote to.
pub(super) struct Observed<'a> {
    pub(super) index: &'a Index<'a>,
    pub(super) logs: BTreeMap<(&'a str, i32), Log<'a>>,
    reads: Vec<Reads>,
}

impl<'a> Observed<'a> {
    pub(super) fn new(index: &'a Index<'a>, logs: BTreeMap<(&'a str, i32), Log<'a>>) -> Self {
        let mut reads = vec![Reads::default(); index.transactions.all.len()];
        logs.values().for_each(|log| add_fetches(&mut reads, log));
        index
            .registers_with_transactions()
            .for_each(|register| add_offset_fetches(&mut reads, index, register));
        Self { index, logs, reads }
    }

    pub(super) fn reads(&self, transaction: &Transaction<'_>) -> &Reads {
        &self.reads[transaction.number]
    }

    /// Whether its producer or a consumer saw it commit.
    pub(super) fn is_committed(&self, transaction: &Transaction<'_>) -> bool {
        transaction.is_committed()
            || !transaction.may_get_other_marker()
                && transaction.may_commit()
                && self.reads(transaction).any().is_some()
    }

    /// The operations that show how it ended.
    pub(super) fn witnesses(&self, transaction: &Transaction<'_>) -> Vec<usize> {
        let read = self.reads(transaction).any().filter(|_| transaction.committed.is_none());
        [transaction.witnesses(), read.map(|read| read.witnesses.clone()).unwrap_or_default()].concat()
    }
}

fn is_earlier(ended: Time, than: Option<&Read>) -> bool {
    than.is_none_or(|read| ended < read.ended)
}

fn add_fetches(all: &mut [Reads], log: &Log<'_>) {
    let note = |slot: &mut Option<Read>, fetch: Seen<'_, Fetch>, verb: &str, entry: &Entry<'_>| {
        if is_earlier(fetch.ended(), slot.as_ref()) {
            let Entry { offset, record, .. } = *entry;
            let text = format!("{} {verb} {record} at offset {offset} of {log}", fetch.place());
            let witnesses = [entry.witnesses(), vec![fetch.at]].concat();
            *slot = Some(Read { witnesses, ended: fetch.ended(), offset, text });
        }
    };
    let staying: Vec<&Entry<'_>> = log
        .entries
        .iter()
        .filter(|entry| !entry.is_replaced && entry.transaction.is_some_and(Transaction::may_commit))
        .collect();
    let unlisted = Unlisted::of(log);
    for fetch in log.fetches().filter(|fetch| fetch.is_read_committed()) {
        for record in &fetch.op.records {
            if let Some(entry @ Entry { transaction: Some(transaction), .. }) = record
                .offset
                .and_then(|offset| log.entry(offset))
                .filter(|entry| content(entry.record) == content(record))
            {
                let reads = &mut all[transaction.number];
                let slot =
                    if unlisted.may_be(fetch.op, entry) { &mut reads.unlisted } else { &mut reads.record };
                note(slot, fetch, "returned", entry);
            }
        }
        for entry in log.skipped_by(fetch, &staying) {
            if let Some(transaction) = entry.transaction {
                note(&mut all[transaction.number].skip, fetch, "skipped", entry);
            }
        }
    }
}

fn add_offset_fetches(all: &mut [Reads], index: &Index<'_>, register: &Register<'_>) {
    // The transaction that wrote each value, and its write. `None` if anything else wrote that value too.
    let mut writers = FxHashMap::default();
    for write in register.writes.iter().filter(|write| !write.is_failed()) {
        let number = index.transactions.of(write).map(|transaction| transaction.number);
        let (known, _) = writers.entry(write.op.value()).or_insert((number, write.at));
        *known = number.filter(|_| *known == number);
    }
    for read in ok(&register.reads) {
        let Some(&(Some(number), write)) = writers.get(&read.op.value()) else { continue };
        if is_earlier(read.ended(), all[number].offset.as_ref()) {
            let (op, node) = (read.op, read.place());
            all[number].offset = Some(Read {
                witnesses: vec![write, read.at],
                ended: read.ended(),
                offset: op.offset.unwrap_or_default(),
                text: format!(
                    "{node} returned {} for {}-{} in {}",
                    words::committed(op),
                    op.topic,
                    op.partition,
                    op.group
                ),
            });
        }
    }
}
