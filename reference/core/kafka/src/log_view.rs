//! A core's view of a log: its bounds and where its leader epochs begin.

use alloc::vec::Vec;

use crate::{Epoch, NO_EPOCH, Offset};

/// A non-empty run of records from one leader epoch, from `base` to `end` (exclusive).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Extent {
    /// The leader epoch in which they were appended.
    pub epoch: Epoch,
    /// The offset of the first record.
    pub base: Offset,
    /// The offset after the last record.
    pub end: Offset,
}

/// Where a leader epoch begins in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EpochStart {
    /// The epoch.
    pub epoch: Epoch,
    /// The offset of its first record.
    pub start: Offset,
}

/// The end of a leader epoch in a log. A leader returns this to a reader that has diverged (KIP-279,
/// KIP-595).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EpochEnd {
    /// The log's largest epoch at or below the requested one, or [`NO_EPOCH`] if there is none.
    pub epoch: Epoch,
    /// The offset after its last record.
    pub end: Offset,
}

/// The leader epochs of a log and where each begins.
///
/// - Epochs and offsets are both strictly increasing.
/// - From the first entry on, each record belongs to the last entry at or before its offset.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct EpochCache {
    starts: Vec<EpochStart>,
}

/// Records that cannot be appended at the end of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutOfOrder {
    /// The rejected records.
    pub extent: Extent,
    /// The end of the log.
    pub end: Offset,
    /// The last epoch of the log.
    pub last_epoch: Epoch,
}

/// The shape of a log, without its records.
///
/// - `start <= flushed <= end`.
/// - `epochs` begins at `start` and has no entry at or above `end`. It is empty if and only if the log is.
/// - `base_epoch` is the epoch of the record before `start`, or [`NO_EPOCH`] if that is unknown or there was
///   no such record.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LogView {
    start: Offset,
    end: Offset,
    flushed: Offset,
    base_epoch: Epoch,
    epochs: EpochCache,
}

impl Default for LogView {
    fn default() -> Self {
        Self::empty_from(0, NO_EPOCH)
    }
}

impl EpochCache {
    /// Builds a cache from these entries. Returns `None` unless epochs and offsets are both strictly
    /// increasing.
    pub fn from_starts(starts: Vec<EpochStart>) -> Option<Self> {
        let grows = |pair: &[EpochStart]| pair[0].epoch < pair[1].epoch && pair[0].start < pair[1].start;
        starts.windows(2).all(grows).then_some(Self { starts })
    }

    /// The entries, oldest first.
    pub fn starts(&self) -> &[EpochStart] {
        &self.starts
    }

    /// The newest epoch, or [`NO_EPOCH`].
    pub fn last_epoch(&self) -> Epoch {
        self.starts.last().map_or(NO_EPOCH, |last| last.epoch)
    }

    /// The epoch of the record at `offset`, if the cache reaches back that far. Does not check the end of the
    /// log.
    pub fn epoch_at(&self, offset: Offset) -> Option<Epoch> {
        let after = self.starts.partition_point(|entry| entry.start <= offset);
        after.checked_sub(1).map(|index| self.starts[index].epoch)
    }

    /// The largest epoch at or below `epoch`, and its end in a log that ends at `log_end`.
    ///
    /// If all epochs are larger, returns [`NO_EPOCH`] with the start of the first known epoch, or with the
    /// log's end if none is known.
    pub fn end_of(&self, epoch: Epoch, log_end: Offset) -> EpochEnd {
        let after = self.starts.partition_point(|entry| entry.epoch <= epoch);
        let end = self.starts.get(after).map_or(log_end, |next| next.start);
        let known = after.checked_sub(1).map_or(NO_EPOCH, |index| self.starts[index].epoch);
        EpochEnd { epoch: known, end }
    }

    fn assign(&mut self, epoch: Epoch, start: Offset) {
        if epoch > self.last_epoch() {
            self.starts.push(EpochStart { epoch, start });
        }
    }

    fn truncate_to(&mut self, end: Offset) {
        let kept = self.starts.partition_point(|entry| entry.start < end);
        self.starts.truncate(kept);
    }

    /// Drops epochs that ended at or before `start`, and makes the epoch containing `start` begin there.
    fn forget_before(&mut self, start: Offset) {
        let after = self.starts.partition_point(|entry| entry.start <= start);
        if let Some(holding) = after.checked_sub(1) {
            self.starts.drain(..holding);
            self.starts[0].start = start;
        }
    }
}

impl LogView {
    /// The view of an empty log that continues at `start`, after a record of `base_epoch` (a snapshot's last
    /// record).
    pub fn empty_from(start: Offset, base_epoch: Epoch) -> Self {
        Self { start, end: start, flushed: start, base_epoch, epochs: EpochCache::default() }
    }

    /// The view of a recovered, fully flushed log, or `None` if the arguments are inconsistent.
    ///
    /// See [`LogView::base_epoch`] for `base_epoch`. Epochs that ended before the start are dropped, as by
    /// [`LogView::forget_before`]. An entry that covers the record before the start overrides `base_epoch`.
    pub fn recovered(start: Offset, end: Offset, base_epoch: Epoch, epochs: EpochCache) -> Option<Self> {
        let mut epochs = epochs;
        let base_epoch = epochs.epoch_at(start.saturating_sub(1)).unwrap_or(base_epoch);
        let is_inside = epochs.starts.last().is_none_or(|last| last.start < end);
        epochs.forget_before(start);
        epochs.truncate_to(end);
        let begins = match epochs.starts.first() {
            Some(first) => first.start == start && base_epoch <= first.epoch,
            None => start == end,
        };
        let view = Self { start, end, flushed: end, base_epoch, epochs };
        (0 <= start && start <= end && is_inside && begins).then_some(view)
    }

    /// The offset of the first record.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// The log end offset (LEO), which the next record will get.
    pub fn end(&self) -> Offset {
        self.end
    }

    /// The offset below which records survive a machine crash.
    pub fn flushed(&self) -> Offset {
        self.flushed
    }

    /// The leader epochs.
    pub fn epochs(&self) -> &EpochCache {
        &self.epochs
    }

    /// The epoch of the record before [`LogView::start`], or [`NO_EPOCH`].
    pub fn base_epoch(&self) -> Epoch {
        self.base_epoch
    }

    /// The epoch of the last record, even if it survives only in a snapshot, or [`NO_EPOCH`].
    pub fn last_epoch(&self) -> Epoch {
        self.epochs.last_epoch().max(self.base_epoch)
    }

    /// Like [`EpochCache::end_of`], but treats the base epoch as ending at the log's start.
    pub fn end_of(&self, epoch: Epoch) -> EpochEnd {
        let known = self.epochs.end_of(epoch, self.end);
        if known.epoch == NO_EPOCH && self.base_epoch != NO_EPOCH && self.base_epoch <= epoch {
            return EpochEnd { epoch: self.base_epoch, end: self.start };
        }
        known
    }

    /// Whether this log matches, below `offset`, a log whose last record before `offset` has `last_epoch`.
    pub fn holds(&self, offset: Offset, last_epoch: Epoch) -> bool {
        if offset < self.start || offset > self.end {
            return false;
        }
        if offset == self.start {
            return offset == 0 || self.base_epoch == NO_EPOCH || self.base_epoch == last_epoch;
        }
        self.epochs.epoch_at(offset - 1) == Some(last_epoch)
    }

    /// The log's records between `from` and `to`, as one extent per epoch.
    pub fn extents(&self, from: Offset, to: Offset) -> Vec<Extent> {
        let starts = &self.epochs.starts;
        let (mut base, to) = (from.max(self.start), to.min(self.end));
        let mut next = starts.partition_point(|entry| entry.start <= base);
        let mut extents = Vec::new();
        while base < to {
            let end = starts.get(next).map_or(to, |entry| entry.start.min(to));
            extents.push(Extent { epoch: starts[next - 1].epoch, base, end });
            base = end;
            next += 1;
        }
        extents
    }

    /// Appends records. Their base must be the log's end, and their epoch must not be below the last epoch.
    pub fn append(&mut self, extent: Extent) -> Result<(), OutOfOrder> {
        let last_epoch = self.last_epoch();
        if extent.base != self.end || extent.end <= extent.base || extent.epoch < last_epoch.max(0) {
            return Err(OutOfOrder { extent, end: self.end, last_epoch });
        }
        self.epochs.assign(extent.epoch, extent.base);
        self.end = extent.end;
        Ok(())
    }

    /// Removes the records at and after `end`, if there are any.
    pub fn truncate_to(&mut self, end: Offset) {
        if end < self.end {
            self.end = end.max(self.start);
            self.flushed = self.flushed.min(self.end);
            self.epochs.truncate_to(self.end);
        }
    }

    /// Drops the records before `start` (for retention or a snapshot), which must not be beyond the end.
    pub fn forget_before(&mut self, start: Offset) {
        if start > self.start {
            self.start = start.min(self.end);
            self.base_epoch = self.epochs.epoch_at(self.start - 1).unwrap_or(self.base_epoch);
            self.flushed = self.flushed.max(self.start);
            self.epochs.forget_before(self.start);
            self.epochs.truncate_to(self.end);
        }
    }

    /// Marks the records from `through` on as possibly unflushed. For a log that was just recovered.
    pub fn flushed_only_to(&mut self, through: Offset) {
        self.flushed = self.flushed.min(through.max(self.start));
    }

    /// Marks everything below `through` as flushed.
    pub fn flush_to(&mut self, through: Offset) {
        self.flushed = self.flushed.max(through.min(self.end));
    }
}
