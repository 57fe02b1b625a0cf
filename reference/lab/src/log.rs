//! In-memory logs, for cores that leave storage to their driver.

use highwater_core::{Epoch, Extent, LogView, Offset};

/// A log whose unflushed tail is lost in a crash.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Log<R> {
    /// All records, flushed or not.
    pub records: Vec<R>,
    /// How many of them are flushed.
    pub flushed: usize,
}

impl<R> Default for Log<R> {
    fn default() -> Self {
        Self::flushed(Vec::new())
    }
}

impl<R> Log<R> {
    /// A log with these records, all flushed.
    pub fn flushed(records: Vec<R>) -> Self {
        Self { flushed: records.len(), records }
    }

    /// The records that would survive a crash.
    pub fn durable(&self) -> &[R] {
        &self.records[..self.flushed]
    }

    /// Keeps the first `count` records.
    pub fn truncate(&mut self, count: usize) {
        self.records.truncate(count);
        self.flushed = self.flushed.min(count);
    }

    /// Removes and returns the unflushed tail.
    pub fn crash(&mut self) -> Vec<R> {
        self.crash_keeping(self.flushed)
    }

    /// Like [`Log::crash`], but the first `count` records survive, whether or not they were flushed.
    pub fn crash_keeping(&mut self, count: usize) -> Vec<R> {
        self.flushed = count;
        self.records.split_off(count)
    }
}

/// A core's view of a flushed log that begins at `start`, after a record of `base_epoch`, and has records of these epochs. Panics if they decrease.
pub fn log_view(start: Offset, base_epoch: Epoch, epochs: impl IntoIterator<Item = Epoch>) -> LogView {
    let mut view = LogView::empty_from(start, base_epoch);
    for (epoch, base) in epochs.into_iter().zip(start..) {
        view.append(Extent { epoch, base, end: base + 1 }).expect("the epochs of a log never decrease");
    }
    view.flush_to(view.end());
    view
}
