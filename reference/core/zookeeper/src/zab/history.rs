//! The Zab core's view of a log: which transactions it holds, without their contents.

use alloc::vec::Vec;

use crate::Zxid;

/// A non-empty run of consecutive transactions from one epoch, with counters `first` to `last` inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Run {
    /// The epoch in which they were proposed.
    pub epoch: u32,
    /// The first transaction's counter.
    pub first: u32,
    /// The last transaction's counter.
    pub last: u32,
}

/// The shape of a transaction log.
///
/// - Each run is from a later epoch than the one before. Within an epoch, counters have no gaps.
/// - `flushed <=` the last zxid.
/// - Everything up to `base` exists only in a snapshot, if at all.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct History {
    base: Zxid,
    runs: Vec<Run>,
    flushed: Zxid,
}

/// Transactions that do not follow the end of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The rejected run.
    pub run: Run,
    /// The end of the log.
    pub last: Zxid,
}

impl Run {
    /// The run from `first` to `last`. Returns `None` if they are from different epochs or out of order, or
    /// if the run includes counter 0.
    pub fn new(first: Zxid, last: Zxid) -> Option<Self> {
        let run = Self { epoch: first.epoch, first: first.counter, last: last.counter };
        (first.epoch == last.epoch && run.is_valid()).then_some(run)
    }

    /// The run of one transaction.
    pub fn one(zxid: Zxid) -> Self {
        Self { epoch: zxid.epoch, first: zxid.counter, last: zxid.counter }
    }

    /// The first zxid.
    pub fn begin(self) -> Zxid {
        Zxid { epoch: self.epoch, counter: self.first }
    }

    /// The last zxid.
    pub fn end(self) -> Zxid {
        Zxid { epoch: self.epoch, counter: self.last }
    }

    /// The number of transactions.
    pub fn count(self) -> u64 {
        u64::from(self.last - self.first) + 1
    }

    /// Their zxids, in order.
    pub fn zxids(self) -> impl DoubleEndedIterator<Item = Zxid> {
        (self.first..=self.last).map(move |counter| Zxid { epoch: self.epoch, counter })
    }

    /// Whether the counters are non-zero and in order.
    pub(super) fn is_valid(self) -> bool {
        0 < self.first && self.first <= self.last
    }
}

impl History {
    /// An empty log that continues after `base`, which is [`Zxid::ZERO`] or a snapshot's zxid.
    pub fn empty_from(base: Zxid) -> Self {
        Self { base, runs: Vec::new(), flushed: base }
    }

    /// The last zxid, or the snapshot's if the log is empty.
    pub fn last(&self) -> Zxid {
        self.runs.last().map_or(self.base, |run| run.end())
    }

    /// The last zxid that would survive a crash.
    pub fn flushed(&self) -> Zxid {
        self.flushed
    }

    /// The last zxid that exists only in a snapshot.
    pub fn base(&self) -> Zxid {
        self.base
    }

    /// The log's runs, oldest first.
    pub fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// Appends transactions. The first must be either the next in the last epoch or the first in a later one.
    ///
    /// # Errors
    /// If they would leave a gap or repeat a transaction.
    pub fn append(&mut self, run: Run) -> Result<(), Gap> {
        let last = self.last();
        let follows = if run.epoch == last.epoch {
            last.counter.checked_add(1) == Some(run.first)
        } else {
            run.epoch > last.epoch && run.first == 1
        };
        if !run.is_valid() || !follows {
            return Err(Gap { run, last });
        }
        match self.runs.last_mut() {
            Some(end) if end.epoch == run.epoch => end.last = run.last,
            _ => self.runs.push(run),
        }
        Ok(())
    }

    /// Appends without checks. Unless `remembers` is set, keeps only the run's last transaction, to model
    /// losing those received while joining (flaw C16).
    #[cfg(feature = "flaws")]
    pub(super) fn append_unchecked(&mut self, run: Run, remembers: bool) {
        let first = if remembers { run.first } else { run.last };
        match self.runs.last_mut() {
            Some(end) if remembers && end.epoch == run.epoch && end.last + 1 == run.first => {
                end.last = run.last
            }
            _ => self.runs.push(Run { first, ..run }),
        }
    }

    /// The log's transactions after `after`, up to and including `through`. Neither bound needs to be in the
    /// log.
    pub fn between(&self, after: Zxid, through: Zxid) -> impl Iterator<Item = Run> {
        let from = self.runs.partition_point(|run| run.end() <= after);
        self.runs[from..].iter().filter_map(move |&run| {
            let first = if run.epoch == after.epoch { run.first.max(after.counter + 1) } else { run.first };
            let last = if run.epoch == through.epoch { run.last.min(through.counter) } else { run.last };
            (run.epoch <= through.epoch && first <= last).then_some(Run { first, last, ..run })
        })
    }

    /// The zxid just before the last `count` transactions, or the base if the log has no more than that.
    pub fn before_last(&self, mut count: u32) -> Zxid {
        for run in self.runs.iter().rev() {
            let length = run.last - run.first + 1;
            if count < length {
                return Zxid { epoch: run.epoch, counter: run.last - count };
            }
            count -= length;
        }
        self.base
    }

    /// The last transaction at or before `zxid`, or `None` if `zxid` is before the log's base.
    pub fn at_or_before(&self, zxid: Zxid) -> Option<Zxid> {
        let after = self.runs.partition_point(|run| run.begin() <= zxid);
        match after.checked_sub(1) {
            Some(index) => Some(self.runs[index].end().min(zxid)),
            None => (self.base <= zxid).then_some(self.base),
        }
    }

    /// Removes the transactions after `through`, if there are any.
    pub fn truncate_after(&mut self, through: Zxid) {
        let kept = self.runs.partition_point(|run| run.begin() <= through);
        self.runs.truncate(kept);
        if let Some(last) = self.runs.last_mut()
            && last.epoch == through.epoch
        {
            last.last = last.last.min(through.counter);
        }
        self.flushed = self.flushed.min(self.last());
    }

    /// Drops the transactions up to `base`, which a snapshot holds. The driver has deleted the files or is
    /// about to.
    pub fn forget_through(&mut self, base: Zxid) {
        let base = base.min(self.last());
        if base <= self.base {
            return;
        }
        let gone = self.runs.partition_point(|run| run.end() <= base);
        self.runs.drain(..gone);
        if let Some(first) = self.runs.first_mut()
            && first.epoch == base.epoch
        {
            first.first = first.first.max(base.counter + 1);
        }
        self.base = base;
        self.flushed = self.flushed.max(base);
    }

    /// Marks everything up to `through` as flushed.
    pub fn flush_to(&mut self, through: Zxid) {
        self.flushed = self.flushed.max(through.min(self.last()));
    }
}
