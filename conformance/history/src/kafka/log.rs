//! Reconstructs a partition's committed log from acknowledgements and reads.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry as Slot;
use std::fmt;

use rustc_hash::{FxHashMap, FxHashSet};

use super::end_offsets::{self, EndOffset};
use super::index::{All, Index, PartitionOperations, Seen, TopicOperations, ok};
use super::transaction::Transaction;
use super::{DeleteRecords, Fetch, LATEST, Metadata, Produce, Record, Topic};
use crate::faults::Faults;
use crate::operation::Time;

/// Kafka's default for `delete.retention.ms`. No history is that long.
const DAY_MS: i64 = 86_400_000;

/// What a topic's settings permit.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub(super) struct Settings {
    pub(super) is_compacted: bool,
    drops_tombstones: bool,
    has_retention: bool,
    is_unclean: bool,
    pub(super) has_append_time: bool,
    is_deleted: bool,
    pub(super) min_isr: usize,
}

impl Settings {
    fn of(topic: &TopicOperations<'_>, produces: &[Seen<'_, Produce>]) -> Self {
        let has = |key: &str, test: &dyn Fn(&str) -> bool| topic.values(key).any(test);
        let is_below =
            |limit: i64| move |value: &str| value.parse().is_ok_and(|value| (0..limit).contains(&value));
        let is_always_set =
            topic.creations.iter().all(|one| one.op.config.contains_key("min.insync.replicas"));
        let min_isr = topic.values("min.insync.replicas").filter_map(|value| value.parse().ok()).min();
        Self {
            is_compacted: has("cleanup.policy", &|policy| policy.contains("compact")),
            drops_tombstones: has("delete.retention.ms", &is_below(DAY_MS)),
            has_retention: has("retention.ms", &is_below(DAY_MS))
                || has("retention.bytes", &is_below(i64::MAX)),
            is_unclean: has("unclean.leader.election.enable", &|value| value.eq_ignore_ascii_case("true")),
            has_append_time: has("message.timestamp.type", &|value| value == "LogAppendTime"),
            is_deleted: !topic.deletions.is_empty(),
            min_isr: described_min_isr(topic, produces).or(min_isr.filter(|_| is_always_set)).unwrap_or(1),
        }
    }
}

/// The value of a topic's only change, if every node that got a write had described it before the first write.
fn described_min_isr(topic: &TopicOperations<'_>, produces: &[Seen<'_, Produce>]) -> Option<usize> {
    const KEY: &str = "min.insync.replicas";
    let ([change], Some(first)) = (&topic.changes[..], produces.first()) else { return None };
    let value = change.op.config.get(KEY)?;
    let has_it = |one: &Seen<'_, Topic>| one.ended() < first.start && one.op.config.get(KEY) == Some(value);
    let nodes: Vec<_> = ok(&topic.descriptions).filter(has_it).filter_map(|one| one.node).collect();
    value
        .parse()
        .ok()
        .filter(|_| produces.iter().all(|one| one.node.is_some_and(|node| nodes.contains(&node))))
}

/// Records that were sent together, and all attempts to send them.
#[derive(Debug)]
pub(super) struct Batch<'a> {
    pub(super) attempts: All<'a, Produce>,
    /// The attempt that was first acknowledged to `acks=all`.
    pub(super) acknowledged: Option<Seen<'a, Produce>>,
    /// Where it is in the log, and the operation that shows this.
    pub(super) stored: Option<(i64, usize)>,
    pub(super) transaction: Option<&'a Transaction<'a>>,
}

impl<'a> Batch<'a> {
    pub(super) fn first(&self) -> Seen<'a, Produce> {
        self.attempts[0]
    }

    pub(super) fn len(&self) -> i64 {
        self.first().op.records.len() as i64
    }

    pub(super) fn may_be_stored(&self) -> bool {
        !self.attempts.iter().all(|attempt| attempt.is_failed())
    }
}

/// A committed record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<'a> {
    pub(super) offset: i64,
    /// As it was first read, or else as it was sent.
    pub(super) record: &'a Record,
    pub(super) acknowledged: Option<Seen<'a, Produce>>,
    pub(super) read: Option<Seen<'a, Fetch>>,
    /// Its transaction, and the position of the request that shows this.
    pub(super) transaction: Option<&'a Transaction<'a>>,
    produce: Option<usize>,
    /// Whether compaction may have removed it for a later record.
    pub(super) is_replaced: bool,
    /// Whether it may be missing for that reason, or as part of an aborted transaction.
    pub(super) is_obsolete: bool,
}

impl<'a> Entry<'a> {
    fn new(offset: i64, record: &'a Record) -> Self {
        Self {
            offset,
            record,
            acknowledged: None,
            read: None,
            transaction: None,
            produce: None,
            is_replaced: false,
            is_obsolete: false,
        }
    }

    /// The operations that show it and its transaction.
    pub(super) fn witnesses(&self) -> Vec<usize> {
        self.witness().into_iter().chain(self.produce).collect()
    }

    /// An operation that shows it.
    pub(super) fn witness(&self) -> Option<usize> {
        self.acknowledged.map(|one| one.at).or(self.read.map(|one| one.at))
    }
}

impl DeleteRecords {
    /// The highest offset that it may have deleted up to.
    pub(super) fn highest_end(&self) -> i64 {
        if self.offset == LATEST { self.low_watermark.unwrap_or(i64::MAX) } else { self.offset }
    }
}

/// What identifies a record.
pub(super) type Content<'a> = (Option<&'a str>, Option<&'a str>);

pub(super) fn content(record: &Record) -> Content<'_> {
    (record.key.as_deref(), record.value.as_deref())
}

/// One partition.
#[derive(Debug)]
pub(super) struct Log<'a> {
    name: (&'a str, i32),
    pub(super) operations: &'a PartitionOperations<'a>,
    pub(super) faults: &'a Faults,
    pub(super) settings: Settings,
    /// Operations that started earlier say nothing about the log, because an unclean election may have followed.
    since: Time,
    /// In the order of their first attempts.
    pub(super) batches: Vec<Batch<'a>>,
    /// The batches that have a record, each with its place in the batch.
    pub(super) sent: FxHashMap<Content<'a>, Vec<(usize, usize)>>,
    /// Sorted. Where operations disagree about an offset, it has the first acknowledged record, or else the first that was read.
    pub(super) entries: Vec<Entry<'a>>,
    /// The ranges of offsets that were read, sorted and merged.
    read: Vec<(i64, i64)>,
    /// The start of each DeleteRecords, and the highest offset that it or an earlier one may have deleted up to.
    deleted: Vec<(Time, i64)>,
    /// The first sighting of each leader epoch that has a leader.
    pub(super) leaders: BTreeMap<i32, Seen<'a, Metadata>>,
    /// By the position of an operation: how far the log of its node must reach.
    pub(super) end_offsets: FxHashMap<usize, EndOffset>,
}

impl fmt::Display for Log<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.name.0, self.name.1)
    }
}

impl<'a> Log<'a> {
    pub(super) fn new(
        index: &'a Index<'a>,
        name: (&'a str, i32),
        operations: &'a PartitionOperations<'a>,
    ) -> Self {
        let settings = index
            .topics
            .get(name.0)
            .map(|topic| Settings::of(topic, &operations.produces))
            .unwrap_or_default();
        let mut log = Self {
            name,
            operations,
            faults: &index.faults,
            since: if settings.is_unclean { index.faults.recovered.unwrap_or(Time::MAX) } else { 0 },
            settings,
            batches: Vec::new(),
            sent: FxHashMap::default(),
            entries: Vec::new(),
            read: Vec::new(),
            deleted: Vec::new(),
            leaders: BTreeMap::new(),
            end_offsets: FxHashMap::default(),
        };
        for view in ok(&operations.metadata).filter(|view| view.op.leader.is_some()) {
            view.op.leader_epoch.into_iter().for_each(|epoch| _ = log.leaders.entry(epoch).or_insert(view));
        }
        log.add_deletions();
        log.add_batches(index);
        log.add_entries();
        log.locate_batches();
        log.add_transactions(index);
        log.mark_obsolete();
        log.end_offsets = end_offsets::of(&log);
        log
    }

    pub(super) fn topic(&self) -> &'a str {
        self.name.0
    }

    /// Whether an operation that started at this time says something about the log.
    pub(super) fn is_binding(&self, start: Time) -> bool {
        start >= self.since
    }

    /// The successful operations that say something about the log.
    pub(super) fn binding<T>(
        &self,
        all: &'a [Seen<'a, T>],
    ) -> impl Iterator<Item = Seen<'a, T>> + use<'a, T> {
        ok(&all[all.partition_point(|one| one.start < self.since)..])
    }

    pub(super) fn fetches(&self) -> impl Iterator<Item = Seen<'a, Fetch>> + use<'a> {
        self.binding(&self.operations.fetches)
    }

    /// Each record that was acknowledged to `acks=all` with an offset.
    pub(super) fn acknowledged(
        &self,
    ) -> impl Iterator<Item = (Seen<'a, Produce>, i64, &'a Record)> + use<'a> {
        let all = self.binding(&self.operations.produces).filter(|one| one.op.is_durable());
        all.filter_map(|one| Some((one, one.op.offset?))).flat_map(|(one, base)| {
            (base..).zip(&one.op.records).map(move |(offset, record)| (one, offset, record))
        })
    }

    /// Each record that was read.
    pub(super) fn fetched(&self) -> impl Iterator<Item = (Seen<'a, Fetch>, i64, &'a Record)> + use<'a> {
        self.fetches().flat_map(|one| {
            one.op.records.iter().filter_map(move |record| Some((one, record.offset?, record)))
        })
    }

    pub(super) fn entry(&self, offset: i64) -> Option<&Entry<'a>> {
        self.between(offset, offset.saturating_add(1)).first()
    }

    /// The entries from one offset up to another, exclusive.
    pub(super) fn between(&self, from: i64, to: i64) -> &[Entry<'a>] {
        let rest = &self.entries[self.entries.partition_point(|entry| entry.offset < from)..];
        &rest[..rest.partition_point(|entry| entry.offset < to)]
    }

    /// Whether fetches covered all offsets from one up to another, exclusive.
    pub(super) fn was_read(&self, from: i64, to: i64) -> bool {
        let range = self.read[..self.read.partition_point(|(start, _)| *start <= from)].last();
        from >= to || range.is_some_and(|(_, end)| *end >= to)
    }

    /// The offset below which records may have been deleted by this time.
    pub(super) fn deleted_by(&self, time: Time) -> i64 {
        if self.settings.has_retention {
            return i64::MAX;
        }
        self.deleted[..self.deleted.partition_point(|(start, _)| *start <= time)]
            .last()
            .map_or(0, |(_, offset)| *offset)
    }

    /// Those of some sorted entries that a fetch passed over, although they were not deleted.
    pub(super) fn skipped_by<'e>(
        &self,
        fetch: Seen<'_, Fetch>,
        entries: &[&'e Entry<'a>],
    ) -> Vec<&'e Entry<'a>> {
        let (from, to) = (fetch.op.offset.max(self.deleted_by(fetch.ended())), fetch.op.next());
        let mut returned: Vec<i64> = fetch.op.records.iter().filter_map(|record| record.offset).collect();
        returned.sort_unstable();
        let rest = entries[entries.partition_point(|entry| entry.offset < from)..].iter().copied();
        rest.take_while(|entry| entry.offset < to && fetch.op.undecodable.is_none())
            .filter(|entry| returned.binary_search(&entry.offset).is_err())
            .collect()
    }

    /// The acknowledged records that must still be there, but that no fetch covered.
    pub(super) fn unread(&self) -> usize {
        let stay = self.between(self.deleted_by(Time::MAX), i64::MAX).iter();
        let stay = stay.filter(|entry| entry.transaction.is_none_or(Transaction::is_committed));
        let unread =
            stay.filter(|entry| !entry.is_obsolete && !self.was_read(entry.offset, entry.offset + 1));
        if self.settings.is_deleted { 0 } else { unread.count() }
    }

    fn add_deletions(&mut self) {
        let mut highest = 0;
        for one in self.operations.deletions.iter().filter(|one| !one.is_failed()) {
            highest = one.op.highest_end().max(highest);
            self.deleted.push((one.start, highest));
        }
    }

    fn add_batches(&mut self, index: &'a Index<'a>) {
        let mut of_producers = FxHashMap::default();
        for &attempt in &self.operations.produces {
            let (next, records) = (self.batches.len(), &attempt.op.records);
            let id = attempt
                .op
                .producer
                .as_ref()
                .map(|it| (it.id, it.epoch, it.sequence, records.first().map(content)));
            let number = id.map_or(next, |id| *of_producers.entry(id).or_insert(next));
            if number == next {
                self.batches.push(Batch {
                    attempts: Vec::new(),
                    acknowledged: None,
                    stored: None,
                    transaction: index.transactions.of(&attempt),
                });
                for (place, record) in records.iter().enumerate() {
                    self.sent.entry(content(record)).or_default().push((number, place));
                }
            }
            let is_acknowledged =
                attempt.is_ok() && attempt.op.is_durable() && self.is_binding(attempt.start);
            let batch = &mut self.batches[number];
            batch.attempts.push(attempt);
            if is_acknowledged && batch.acknowledged.is_none_or(|earlier| earlier.end > attempt.end) {
                batch.acknowledged = Some(attempt);
            }
        }
    }

    fn add_entries(&mut self) {
        let mut entries: FxHashMap<i64, Entry<'a>> = FxHashMap::default();
        for (produce, offset, record) in self.acknowledged() {
            entries
                .entry(offset)
                .or_insert(Entry { acknowledged: Some(produce), ..Entry::new(offset, record) });
        }
        for (fetch, offset, record) in self.fetched() {
            match entries.entry(offset) {
                Slot::Vacant(slot) => {
                    _ = slot.insert(Entry { read: Some(fetch), ..Entry::new(offset, record) })
                }
                Slot::Occupied(slot) => {
                    let entry = slot.into_mut();
                    if entry.read.is_none() && content(entry.record) == content(record) {
                        (entry.record, entry.read) = (record, Some(fetch));
                    }
                }
            }
        }
        self.entries = entries.into_values().collect();
        self.entries.sort_unstable_by_key(|entry| entry.offset);

        let decoded = self.fetches().filter(|one| one.op.undecodable.is_none());
        let mut ranges: Vec<(i64, i64)> = decoded.map(|one| (one.op.offset, one.op.next())).collect();
        ranges.sort_unstable();
        for (from, to) in ranges {
            match self.read.last_mut().filter(|(_, end)| *end >= from) {
                Some((_, end)) => *end = to.max(*end),
                None => self.read.push((from, to)),
            }
        }
    }

    /// A batch is where it was acknowledged, or else where a record that no other batch has was read.
    fn locate_batches(&mut self) {
        for batch in &mut self.batches {
            batch.stored = batch.acknowledged.and_then(|one| Some((one.op.offset?, one.at)));
        }
        for entry in &self.entries {
            if let (Some(&[(number, place)]), Some(witness)) =
                (self.sent.get(&content(entry.record)).map(Vec::as_slice), entry.witness())
            {
                self.batches[number].stored.get_or_insert((entry.offset - place as i64, witness));
            }
        }
    }

    /// A record that was only read, and that several batches have, may be from any of them.
    fn add_transactions(&mut self, index: &'a Index<'a>) {
        let batches = self.batches.iter().filter(|batch| batch.transaction.is_some());
        let transactional: FxHashSet<_> =
            batches.flat_map(|batch| &batch.first().op.records).map(content).collect();
        for entry in self.entries.iter_mut().filter(|entry| transactional.contains(&content(entry.record))) {
            let produce = entry.acknowledged.or_else(|| match self.sent[&content(entry.record)][..] {
                [(number, _)] => Some(self.batches[number].first()),
                _ => None,
            });
            entry.produce = produce.map(|one| one.at);
            entry.transaction = produce.and_then(|one| index.transactions.of(&one));
            entry.is_obsolete = produce.is_none()
                || self.settings.is_compacted && entry.transaction.is_some_and(|one| !one.is_committed());
        }
    }

    /// The cleaner removes a record if a later one has its key. One that was never read may be anywhere in a range that no fetch covered.
    fn mark_obsolete(&mut self) {
        if !self.settings.is_compacted {
            return;
        }
        let end = self.fetches().filter_map(|one| one.op.high_watermark).max().unwrap_or(i64::MAX);
        let unlocated = self.batches.iter().filter(|batch| batch.stored.is_none() && batch.may_be_stored());
        let mut has_later: FxHashMap<Option<&str>, bool> = unlocated
            .flat_map(|batch| &batch.first().op.records)
            .map(|record| (record.key.as_deref(), false))
            .collect();
        for at in (0..self.entries.len()).rev() {
            let Entry { offset, record, transaction, .. } = self.entries[at];
            if !transaction.is_none_or(Transaction::may_commit) {
                continue;
            }
            self.entries[at].is_replaced = match has_later.insert(record.key.as_deref(), true) {
                _ if record.value.is_none() && self.settings.drops_tombstones => true,
                Some(is_known) => is_known || !self.was_read(offset + 1, end),
                None => false,
            };
            self.entries[at].is_obsolete |= self.entries[at].is_replaced;
        }
    }
}
