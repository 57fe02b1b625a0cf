//! A log as a plain list of zxids.

use highwater_core::Zxid;
use highwater_core::zab::Run;

#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) base: Zxid,
    pub(crate) entries: Vec<Zxid>,
    pub(crate) flushed: Zxid,
}

pub(crate) fn single(zxid: Zxid) -> Run {
    Run { epoch: zxid.epoch, first: zxid.counter, last: zxid.counter }
}

pub(super) fn zxids(run: Run) -> impl Iterator<Item = Zxid> {
    (run.first..=run.last).map(move |counter| Zxid { epoch: run.epoch, counter })
}

/// The last zxid of a run, if the run is valid.
pub(crate) fn end_of(run: Run) -> Option<Zxid> {
    (1..=run.last).contains(&run.first).then_some(Zxid { epoch: run.epoch, counter: run.last })
}

impl Log {
    pub(crate) fn last(&self) -> Zxid {
        self.entries.last().copied().unwrap_or(self.base)
    }

    pub(crate) fn between(&self, after: Zxid, through: Zxid) -> Vec<Zxid> {
        self.entries.iter().copied().filter(|zxid| after < *zxid && *zxid <= through).collect()
    }

    pub(crate) fn at_or_before(&self, zxid: Zxid) -> Option<Zxid> {
        self.entries.iter().copied().rev().chain([self.base]).find(|entry| *entry <= zxid)
    }

    pub(super) fn is_next(&self, zxid: Zxid) -> bool {
        let last = self.last();
        zxid > last && zxid.counter == if zxid.epoch == last.epoch { last.counter + 1 } else { 1 }
    }

    pub(super) fn forget_through(&mut self, base: Zxid) {
        self.base = self.base.max(base);
        self.entries.retain(|zxid| *zxid > base);
        self.flushed = self.flushed.max(self.base);
    }
}
