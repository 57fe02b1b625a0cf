//! Flushing, either by the log's owner or on another thread while the owner continues.

use std::sync::Arc;

use highwater_core::Offset;

use super::Log;
use crate::LogError;
use crate::disk::{Disk, File};
use crate::segment::SegmentFile;

/// Makes durable what a log held when the flusher was created. It can run on any thread while the log is in
/// use.
///
/// - It holds only the segment that was active then, since earlier segments were flushed when they rolled.
#[derive(Debug)]
pub struct Flusher<D: Disk> {
    segment: Arc<SegmentFile<D>>,
    through: Offset,
    truncations: u64,
}

/// The result of a [`Flusher`], for [`Log::flushed`].
#[derive(Debug, Clone)]
pub struct Flushed {
    through: Offset,
    truncations: u64,
    failed: Option<LogError>,
}

impl<D: Disk> Flusher<D> {
    /// The offset up to which it flushes.
    pub fn through(&self) -> Offset {
        self.through
    }

    /// Flushes, blocking on the disk.
    pub fn flush(self) -> Flushed {
        let Self { segment, through, truncations } = self;
        let failed = segment.file.sync().map_err(LogError::io(&segment.path, "sync it")).err();
        Flushed { through, truncations, failed }
    }
}

impl Flushed {
    /// The flushed offset, which is valid if nothing has been truncated since, or the error.
    pub fn through(&self) -> Result<Offset, &LogError> {
        self.failed.as_ref().map_or(Ok(self.through), Err)
    }
}

impl<D: Disk> Log<D> {
    /// Returns a flusher for everything appended so far, or `None` if that is already durable. This call
    /// itself syncs the log's creation and any unsaved leader epochs, which happens once per epoch.
    pub fn flusher(&mut self) -> Result<Option<Flusher<D>>, LogError> {
        self.sound()?;
        if self.view.flushed() >= self.view.end() {
            return Ok(None);
        }
        self.poisoning(|log| {
            log.settle()?;
            log.save_epochs()
        })?;
        let (through, truncations) = (self.view.end(), self.truncations);
        Ok(Some(Flusher { segment: self.active().log.clone(), through, truncations }))
    }

    /// Records the result of one of this log's flushers, and returns the flushed offset. A flush that started
    /// before a truncation is ignored: the truncation flushed what it kept, and later appends are not
    /// covered.
    ///
    /// # Errors
    /// If the flush failed. The log's contents are then unknown, and it is unusable.
    pub fn flushed(&mut self, flushed: Flushed) -> Result<Offset, LogError> {
        self.sound()?;
        if let Some(error) = flushed.failed {
            return self.poisoning(|_| Err(error));
        }
        if flushed.truncations == self.truncations {
            self.view.flush_to(flushed.through);
            if self.view.flushed() == self.view.end() {
                self.dirty_since_ms = None;
            }
        }
        Ok(self.view.flushed())
    }

    /// Makes everything appended so far durable, and returns the flushed offset. During a deferral it becomes
    /// durable when the deferral ends.
    pub fn flush(&mut self) -> Result<Offset, LogError> {
        self.sound()?;
        if self.view.flushed() < self.view.end() || self.epochs_changed {
            self.poisoning(|log| {
                log.active().sync_soon()?;
                log.settle()?;
                log.save_epochs()
            })?;
        }
        self.view.flush_to(self.view.end());
        self.dirty_since_ms = None;
        Ok(self.view.flushed())
    }
}
