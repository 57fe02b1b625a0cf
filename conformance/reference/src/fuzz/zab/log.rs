//! A log as a plain list of zxids.

use highwater_core::Zxid;
use highwater_core::zab::{History, Run};

use super::{Chance, CheckResult};

#[derive(Debug, Default)]
pub(super) struct Log {
    pub(super) base: Zxid,
    pub(super) entries: Vec<Zxid>,
    pub(super) flushed: Zxid,
}

pub(super) fn single(zxid: Zxid) -> Run {
    Run { epoch: zxid.epoch, first: zxid.counter, last: zxid.counter }
}

pub(super) fn zxids(run: Run) -> impl Iterator<Item = Zxid> {
    (run.first..=run.last).map(move |counter| Zxid { epoch: run.epoch, counter })
}

/// The last zxid of a run, if the run is valid.
pub(super) fn end_of(run: Run) -> Option<Zxid> {
    (1..=run.last).contains(&run.first).then_some(Zxid { epoch: run.epoch, counter: run.last })
}

impl Log {
    pub(super) fn last(&self) -> Zxid {
        self.entries.last().copied().unwrap_or(self.base)
    }

    pub(super) fn between(&self, after: Zxid, through: Zxid) -> Vec<Zxid> {
        self.entries.iter().copied().filter(|zxid| after < *zxid && *zxid <= through).collect()
    }

    pub(super) fn at_or_before(&self, zxid: Zxid) -> Option<Zxid> {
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

    /// The history as a driver would read it from disk.
    pub(super) fn history(&self) -> CheckResult<History> {
        let mut history = History::empty_from(self.base);
        for zxid in &self.entries {
            rule!(history.append(Run::one(*zxid)).is_ok(), "zab/log/2", "{zxid} rejected at startup");
        }
        history.flush_to(self.last());
        Ok(history)
    }

    pub(super) fn compare(&self, history: &History, chance: &mut Chance) -> CheckResult {
        let is_same =
            (history.base(), history.last(), history.flushed()) == (self.base, self.last(), self.flushed);
        rule!(is_same, "zab/log/1", "{history:?} instead of {self:?}");
        if !chance.one_in(10) {
            return Ok(());
        }
        // The queries that a driver uses to read transactions and to choose between a DIFF and a snapshot.
        let listed: Vec<Zxid> = history.runs().iter().flat_map(|run| run.zxids()).collect();
        let count: u64 = history.runs().iter().map(|run| run.count()).sum();
        rule!(
            listed == self.entries && count == listed.len() as u64,
            "zab/log/1",
            "{history:?} instead of {self:?}"
        );
        let back = chance.below(listed.len() + 2);
        let (found, expected) =
            (history.before_last(back as u32), listed.iter().nth_back(back).unwrap_or(&self.base));
        rule!(found == *expected, "zab/sync/17", "{found} before the last {back} of {self:?}");
        let [first, last] =
            [(); 2].map(|()| Zxid { epoch: chance.below(2) as u32, counter: chance.below(3) as u32 });
        let run = Run { epoch: first.epoch, first: first.counter, last: last.counter };
        let expected = (end_of(run) == Some(last)).then_some(run);
        rule!(Run::new(first, last) == expected, "zab/broadcast/1", "a wrong run from {first} to {last}");
        Ok(())
    }
}
