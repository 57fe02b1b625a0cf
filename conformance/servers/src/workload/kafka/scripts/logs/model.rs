//! The batches that a partition should have, and what follows from them.

use highwater_conformance_history::kafka::Producer;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    Transactional,
    Commit,
    Abort,
}

#[derive(Debug, Clone)]
pub(super) struct Batch {
    pub(super) base: i64,
    pub(super) kind: Kind,
    /// Those of its records, each unique in the log. A marker has none.
    pub(super) timestamps: Vec<i64>,
    pub(super) producer: Option<Producer>,
    /// As it was sent.
    pub(super) bytes: Vec<u8>,
}

impl Batch {
    pub(super) fn end(&self) -> i64 {
        self.base + self.timestamps.len().max(1) as i64
    }

    pub(super) fn is_marker(&self) -> bool {
        matches!(self.kind, Kind::Commit | Kind::Abort)
    }
}

/// A record's offset and timestamp.
pub(super) type Record = (i64, i64);

#[derive(Debug, Clone, Default)]
pub(super) struct Model {
    /// Also those before the start.
    pub(super) batches: Vec<Batch>,
    pub(super) start: i64,
    pub(super) high_watermark: i64,
}

impl Model {
    pub(super) fn end(&self) -> i64 {
        self.batches.last().map_or(self.start, Batch::end)
    }

    pub(super) fn truncate(&mut self, end: i64) {
        self.batches.retain(|batch| batch.end() <= end);
        self.high_watermark = self.end();
    }

    pub(super) fn batches_of(&self, id: i64) -> impl DoubleEndedIterator<Item = &Batch> {
        self.batches.iter().filter(move |batch| batch.producer.as_ref().is_some_and(|it| it.id == id))
    }

    /// The producer with the epoch and sequence of its next batch, if it has written.
    pub(super) fn next_of(&self, id: i64) -> Option<Producer> {
        let last = self.batches_of(id).rfind(|batch| !batch.is_marker())?;
        last.producer
            .clone()
            .map(|it| Producer { sequence: it.sequence + last.timestamps.len() as i32, ..it })
    }

    /// Where a producer's open transaction begins.
    pub(super) fn transaction_of(&self, id: i64) -> Option<i64> {
        self.batches_of(id).rev().take_while(|it| it.kind == Kind::Transactional).last().map(|it| it.base)
    }

    /// The marker that ends a batch's transaction.
    fn marker_of(&self, batch: &Batch) -> Option<&Batch> {
        self.batches_of(batch.producer.as_ref()?.id).find(|it| it.is_marker() && it.base > batch.base)
    }

    /// The offset that a consumer reads up to.
    pub(super) fn limit(&self, is_committed: bool) -> i64 {
        let is_unstable = |batch: &&Batch| {
            batch.kind == Kind::Transactional
                && self.marker_of(batch).is_none_or(|marker| marker.base >= self.high_watermark)
        };
        let first = self.batches.iter().find(is_unstable).filter(|_| is_committed);
        first.map_or(self.high_watermark, |batch| batch.base.min(self.high_watermark))
    }

    /// All that were written, without the aborted ones if `is_committed`.
    pub(super) fn records(&self, is_committed: bool) -> impl Iterator<Item = Record> {
        self.records_without_aborted_below(if is_committed { i64::MAX } else { i64::MIN })
    }

    pub(super) fn records_without_aborted_below(&self, offset: i64) -> impl Iterator<Item = Record> {
        let is_aborted = |batch: &Batch| self.marker_of(batch).is_some_and(|it| it.kind == Kind::Abort);
        let kept = self.batches.iter().filter(move |batch| !(batch.base < offset && is_aborted(batch)));
        kept.flat_map(|batch| (batch.base..).zip(batch.timestamps.iter().copied()))
    }

    /// The abort markers after which a follower of Kafka 4.3.1 may list no transaction, in a response that ends at `end`.
    /// No other producer has a transaction from there to that end, and one has a later transaction.
    pub(super) fn markers_that_may_end_the_list(&self, end: i64) -> impl Iterator<Item = i64> {
        let id = |batch: &Batch| batch.producer.as_ref().map(|it| it.id);
        let ends_list = move |marker: &&Batch| {
            let others =
                self.batches.iter().filter(|it| it.kind == Kind::Transactional && id(it) != id(marker));
            let mut open = others.filter(|it| self.marker_of(it).is_none_or(|own| own.base > marker.base));
            marker.kind == Kind::Abort && open.next().is_some_and(|it| it.base >= end)
        };
        self.batches.iter().filter(ends_list).map(|marker| marker.base)
    }
}

#[cfg(test)]
mod tests {
    use super::Kind::{Abort, Commit, Plain, Transactional};
    use super::*;

    fn model_of(kinds: [(Kind, i64); 5]) -> Model {
        let batches = (0..).zip(kinds).map(|(base, (kind, id))| Batch {
            base,
            kind,
            timestamps: Vec::from_iter(matches!(kind, Plain | Transactional).then_some(100 + base)),
            producer: Some(Producer { id, epoch: 0, sequence: 0 }),
            bytes: Vec::new(),
        });
        Model { batches: batches.collect(), start: 0, high_watermark: 5 }
    }

    #[test]
    fn list_may_end_only_before_another_producers_transaction() {
        let model =
            model_of([(Transactional, 1), (Abort, 1), (Transactional, 1), (Abort, 1), (Transactional, 2)]);
        assert_eq!(Vec::from_iter(model.markers_that_may_end_the_list(3)), [1, 3]);
        assert_eq!(Vec::from_iter(model.records_without_aborted_below(1)), [(2, 102), (4, 104)]);
        assert_eq!(model.markers_that_may_end_the_list(5).count(), 0);
    }

    #[test]
    fn transaction_is_stable_only_while_its_marker_is_committed() {
        let mut model =
            model_of([(Plain, 1), (Transactional, 2), (Transactional, 3), (Abort, 2), (Commit, 3)]);
        assert_eq!(model.records(true).collect::<Vec<_>>(), [(0, 100), (2, 102)]);
        let stable = [0, 3, 4, 5].map(|high_watermark| Model { high_watermark, ..model.clone() }.limit(true));
        assert_eq!(stable, [0, 1, 2, 5]);
        model.truncate(4);
        assert_eq!(
            (model.transaction_of(2), model.transaction_of(3), model.limit(false)),
            (None, Some(2), 4)
        );
    }
}
