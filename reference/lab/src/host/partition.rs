//! The host of a partition core.

use highwater_core::partition::{Config, Effect, Partition, PartitionFetched, Rules};
use highwater_core::{Epoch, Instant, NO_EPOCH, Offset};

use super::{Host, index, read_extents};
use crate::log_view;

/// A record of a partition's log.
pub trait PartitionRecord: Clone {
    /// The leader epoch in which it was appended.
    fn epoch(&self) -> Epoch;
}

/// A [`Partition`] and its disk. Replication, not a flush, makes records safe, so a crash may lose any tail of the log.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct PartitionHost<R> {
    /// The core, while the process runs.
    pub core: Option<Partition>,
    /// The log start offset.
    pub start: Offset,
    /// The records from `start` on.
    pub records: Vec<R>,
    /// The records that retention has deleted.
    pub deleted: Vec<R>,
    /// The high watermark saved by a clean shutdown. 0 while the process runs, and after a crash.
    pub checkpoint: Offset,
}

impl<R> Default for PartitionHost<R> {
    /// A stopped process with a blank disk.
    fn default() -> Self {
        Self { core: None, start: 0, records: Vec::new(), deleted: Vec::new(), checkpoint: 0 }
    }
}

impl<R: PartitionRecord> PartitionHost<R> {
    /// Starts the core from the disk.
    pub fn open(&mut self, config: Config, rules: Rules, now: Instant) -> &Partition {
        let view = log_view(self.start, NO_EPOCH, self.records.iter().map(R::epoch));
        self.core.insert(Partition::open(config, rules, view, std::mem::take(&mut self.checkpoint), now))
    }

    /// Stops the process cleanly.
    pub fn shut_down(&mut self) {
        self.checkpoint = self.core.take().map_or(0, |core| core.high_watermark());
    }

    /// Stops the process, which keeps its log below `end`.
    pub fn crash(&mut self, end: Offset) {
        (self.core, self.checkpoint) = (None, 0);
        self.truncate(end);
    }

    /// The log end offset.
    pub fn end(&self) -> Offset {
        self.start + self.records.len() as Offset
    }

    /// The records from `from` to `to`.
    pub fn slice(&self, from: Offset, to: Offset) -> &[R] {
        &self.records[index(from - self.start)..index(to - self.start)]
    }

    /// Reads the records that a response carries, and shortens it to `batch` of them.
    pub fn read(&self, response: &mut PartitionFetched, batch: usize) -> Vec<R> {
        read_extents(&self.records, self.start, R::epoch, &mut response.records, batch)
    }

    fn truncate(&mut self, end: Offset) {
        self.records.truncate(index((end - self.start).max(0)));
    }
}

impl<R: PartitionRecord> Host for PartitionHost<R> {
    type Core = Partition;
    type Record = R;
    type Effect = Effect;

    fn core(&self) -> Option<&Partition> {
        self.core.as_ref()
    }

    fn core_mut(&mut self) -> Option<&mut Partition> {
        self.core.as_mut()
    }

    fn deadline(&self) -> Option<Instant> {
        self.core.as_ref()?.deadline()
    }

    fn elapse(&mut self, now: Instant) {
        let core = self.core.as_mut().expect("a running process");
        core.elapse(now);
        assert!(core.deadline().is_none_or(|at| at > now), "a timer is still due: {core:?}");
    }

    /// Once there are no more effects, asserts that the core's view matches the log.
    fn poll(&mut self, _now: Instant, arrived: &[R]) -> Option<Effect> {
        let core = self.core.as_mut()?;
        let Some(effect) = core.poll() else {
            let (core, log) = (&*core, core.log());
            assert_eq!((log.start(), log.end() - log.start()), (self.start, self.records.len() as Offset));
            for (record, offset) in self.records.iter().zip(self.start..) {
                assert_eq!(log.epochs().epoch_at(offset), Some(record.epoch()), "{core:?}");
            }
            assert!((log.start()..=log.end()).contains(&core.high_watermark()), "{core:?}");
            return None;
        };
        match effect {
            Effect::Truncate { end } => self.truncate(end),
            Effect::Restart { start } => (self.start, self.records) = (start, Vec::new()),
            Effect::AppendFetched { from, end } => {
                assert_eq!((from, end), (self.end(), from + arrived.len() as Offset), "appends the response");
                self.records.extend_from_slice(arrived);
            }
            Effect::ForgetBefore { start } => {
                self.deleted.extend(self.records.drain(..index(start - self.start)));
                self.start = start;
            }
            Effect::AlterPartition(_)
            | Effect::Produced { .. }
            | Effect::HighWatermark(_)
            | Effect::Wake { .. } => {}
        }
        Some(effect)
    }

    fn flush(&mut self, _now: Instant) -> bool {
        let Some(core) = &mut self.core else { return false };
        let is_pending = core.log().flushed() < core.log().end();
        core.flushed(core.log().end());
        is_pending
    }
}
