//! Where Kafka 4.3.1 may leave an aborted transaction out of a fetch response.
//!
//! A follower appends many batches at once. If they have two aborted transactions of one producer, and then another producer's,
//! it stores the start of that one as the last stable offset of the first. A search that ends before it then stops at the first.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::Fetch;
use super::log::{Entry, Log};

fn producer(entry: &Entry<'_>) -> Option<i64> {
    entry.transaction?.producer.map(|(id, _)| id)
}

pub(super) struct Unlisted<'l, 'a> {
    log: &'l Log<'a>,
    /// For each producer, its first transaction that may have been aborted. Empty if the log has no followers.
    first_aborted: FxHashMap<i64, usize>,
    /// For each producer, the offset of its last transactional record.
    last_offsets: FxHashMap<i64, i64>,
}

impl<'l, 'a> Unlisted<'l, 'a> {
    pub(super) fn of(log: &'l Log<'a>) -> Self {
        let (mut first_aborted, mut last_offsets) = (FxHashMap::default(), FxHashMap::default());
        let writers = log.operations.produces.iter().map(|one| one.node);
        let nodes: BTreeSet<_> = writers.chain(log.fetches().map(|one| one.node)).collect();
        for entry in log.entries.iter().filter(|_| nodes.len() > 1) {
            let Some((id, transaction)) = producer(entry).zip(entry.transaction) else { continue };
            last_offsets.insert(id, entry.offset);
            if !transaction.is_committed() {
                first_aborted.entry(id).or_insert(transaction.number);
            }
        }
        Self { log, first_aborted, last_offsets }
    }

    /// Whether this fetch may have returned this record although its transaction was aborted.
    pub(super) fn may_be(&self, fetch: &Fetch, entry: &Entry<'_>) -> bool {
        let Some((id, transaction)) = producer(entry).zip(entry.transaction) else { return false };
        let end = fetch.next();
        !transaction.is_committed()
            && self.first_aborted.get(&id).is_some_and(|first| *first < transaction.number)
            && self.last_offsets.iter().any(|(other, offset)| *other != id && *offset >= end)
            && self.log.between(entry.offset, end).iter().filter_map(producer).all(|other| other == id)
    }
}
