//! Flushing, either by the log's owner or on another thread while the owner continues.

use std::fmt;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use highwater_core::Offset;

use super::Log;
use crate::LogError;
use crate::disk::{Backlog, Disk, File, QueuedDisk};
use crate::segment::SegmentFile;

/// Makes durable what a log held when the flusher was created. It can run on any thread while the log is in
/// use.
///
/// - It holds only the segment that was active then, since earlier segments were flushed when they rolled.
#[derive(Debug)]
pub struct Flusher<D: Disk> {
    segment: AssertUnwindSafe<Arc<dyn Syncs>>,
    through: Offset,
    log: Arc<()>,
    truncations: u64,
    disk: PhantomData<D>,
}

/// A segment file without its disk's type.
trait Syncs: fmt::Debug + Send + Sync {
    fn sync(&self) -> Result<(), LogError>;
}

impl<D: Disk> Syncs for SegmentFile<D> {
    fn sync(&self) -> Result<(), LogError> {
        self.file.flush().map_err(LogError::io(&self.path, "sync it"))
    }
}

impl<D: Disk> Flusher<QueuedDisk<D>> {
    /// The same flusher, under the type of the wrapped disk.
    pub fn of_inner(self) -> Flusher<D> {
        let Self { segment, through, log, truncations, .. } = self;
        Flusher { segment, through, log, truncations, disk: PhantomData }
    }
}

/// The result of a [`Flusher`], for [`Log::flushed`].
#[derive(Debug, Clone)]
pub struct Flushed {
    through: Offset,
    log: Arc<()>,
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
        Flushed {
            through: self.through,
            log: self.log,
            truncations: self.truncations,
            failed: self.segment.sync().err(),
        }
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
        self.begin_flush().map(Some)
    }

    /// Flushes a log on a [`QueuedDisk`]. Pass the result to [`Log::flushed`] once [`QueuedDisk::has_flushed`].
    pub fn queue_flush(&mut self) -> Result<Flushed, LogError> {
        self.sound()?;
        self.begin_flush().map(Flusher::flush)
    }

    /// What its disk has queued for it.
    pub fn backlog(&self) -> Backlog {
        self.disk.backlog(&self.directory)
    }

    fn begin_flush(&mut self) -> Result<Flusher<D>, LogError> {
        self.poisoning(|log| {
            log.settle()?;
            log.save_epochs()
        })?;
        let (through, truncations) = (self.view.end(), self.truncations);
        let segment: Arc<dyn Syncs> = self.active().log.clone();
        Ok(Flusher {
            segment: AssertUnwindSafe(segment),
            through,
            log: self.identity.clone(),
            truncations,
            disk: PhantomData,
        })
    }

    /// Records the result of one of this log's flushers, and returns the flushed offset. A flush that started
    /// before a truncation is ignored: the truncation flushed what it kept, and later appends are not
    /// covered. So is that of another log, such as a deleted replica of the same partition.
    ///
    /// # Errors
    /// If the flush failed. The log's contents are then unknown, and it is unusable.
    pub fn flushed(&mut self, flushed: Flushed) -> Result<Offset, LogError> {
        self.sound()?;
        if let Some(error) = flushed.failed {
            return self.poisoning(|_| Err(error));
        }
        let is_valid = Arc::ptr_eq(&flushed.log, &self.identity) && flushed.truncations == self.truncations;
        if is_valid {
            self.view.flush_to(flushed.through);
            if self.view.flushed() == self.view.end() {
                self.dirty_since_ms = None;
            }
        }
        // On a queued disk the view also counts syncs that are not done yet.
        Ok(match (self.disk.is_queued(), is_valid) {
            (false, _) => self.view.flushed(),
            (true, true) => flushed.through,
            (true, false) => 0,
        })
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
