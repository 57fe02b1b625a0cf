//! Truncation, and the reads that it needs, which may run beforehand on another thread.

use highwater_core::batch::BatchHeader;
use highwater_core::producer::Producers;
use highwater_core::{EpochEnd, Offset};

use super::Log;
use crate::cleaner::placeholder;
use crate::disk::Disk;
use crate::segment::Remainder;
use crate::{LogError, records};

/// What a follower must read before it truncates, from [`LogProducers::queue_truncation`](crate::LogProducers::queue_truncation).
#[derive(Debug, Clone)]
pub struct Truncation {
    /// The leader's answer, [aligned](records::align).
    diverging: Option<EpochEnd>,
    /// The log's start, end and active segment when it was read.
    bounds: [Offset; 3],
    /// Where the log will end.
    pub(crate) end: Offset,
    found: Option<(u64, BatchHeader)>,
    remainder: Remainder,
    /// The producers below `end`, if they were rebuilt.
    pub(crate) producers: Option<Producers>,
}

impl Truncation {
    pub(crate) fn read<D: Disk>(log: &Log<D>, diverging: EpochEnd) -> Result<Self, LogError> {
        let mut diverging = Some(diverging);
        records::align(log, &mut diverging)?;
        let end = diverging.map_or(log.view.end(), |it| it.end.min(log.view.end_of(it.epoch).end));
        let end = end.max(log.view.start());
        let segment = &log.segments[log.kept_by(end) - 1];
        let found = segment.locate(end)?;
        let position = found.map_or(segment.size, |(position, _)| position);
        let remainder = segment.copy(&log.disk).remainder(position, end)?;
        Ok(Self { diverging, bounds: log.bounds(), end, found, remainder, producers: None })
    }

    /// Whether the log has neither grown, rolled nor lost its front since.
    pub fn fits<D: Disk>(&self, log: &Log<D>) -> bool {
        self.bounds == log.bounds()
    }

    /// The leader's answer, [aligned](records::align).
    pub fn diverging(&self) -> Option<EpochEnd> {
        self.diverging
    }
}

impl<D: Disk> Log<D> {
    /// Cuts the log at `end`, durably, and says where it ends now: that is before `end` if a batch would have to be torn apart.
    pub fn truncate(&mut self, end: Offset) -> Result<Offset, LogError> {
        self.truncate_with(end, None)
    }

    /// Like [`Log::truncate`], but reads nothing if `read` is for this offset. That must come from a read that is not
    /// [stale](crate::ReadState::Stale).
    pub fn truncate_with(&mut self, end: Offset, read: Option<&Truncation>) -> Result<Offset, LogError> {
        self.sound()?;
        let read = read.filter(|read| read.end == end && read.fits(self));
        if end >= self.view.end() {
            return Ok(self.view.end());
        }
        if end < self.view.start() {
            let (start, log_end) = (self.view.start(), self.view.end());
            return Err(LogError::OutOfRange { offset: end, start, end: log_end });
        }
        self.truncations += 1;
        self.changing_bytes(|log| log.cut(end, read))
    }

    fn cut(&mut self, end: Offset, read: Option<&Truncation>) -> Result<Offset, LogError> {
        let kept = self.kept_by(end);
        let found = match read {
            Some(read) => read.found,
            None => self.segments[kept - 1].locate(end)?,
        };
        let end = found.map_or(end, |(_, header)| header.base_offset.min(end));
        if end <= self.view.start() {
            // The log start may be inside a batch that must be removed. The next batch then begins at the log
            // start.
            let (start, base_epoch) = (self.view.start(), self.view.base_epoch());
            self.drop_all(start, base_epoch)?;
            return Ok(start);
        }
        self.settle()?;
        self.reopening(self.segments[kept - 1].base())?;
        self.lower_recorded(end)?;
        while self.segments.len() > kept {
            if let Some(last) = self.segments.pop() {
                self.remove_files(last.base())?;
            }
        }
        let active = self.active_mut();
        let position = found.map_or(active.size, |(position, _)| position);
        let remainder = read.filter(|read| read.end == end).map(|read| &read.remainder);
        let ends_in_gap = active.truncate(position, end, remainder)? < end;
        self.view.truncate_to(end);
        if ends_in_gap {
            // `compaction/replica/2`: only a batch tells recovery, followers and consumers where the log ends.
            let batch = placeholder(end - 1, self.view.last_epoch());
            self.view.truncate_to(end - 1);
            self.write(&batch)?;
            self.active().sync()?;
        }
        // The truncation has flushed the segment up to here, even if it was not before.
        self.view.flush_to(end);
        self.epochs_changed = true;
        self.save_epochs()?;
        self.dirty_since_ms = None;
        Ok(end)
    }

    fn bounds(&self) -> [Offset; 3] {
        [self.view.start(), self.view.end(), self.active().base()]
    }

    /// How many segments a truncation at `end` keeps.
    fn kept_by(&self, end: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base() < end).max(1)
    }
}
