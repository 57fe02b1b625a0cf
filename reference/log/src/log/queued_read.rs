//! Reads of a log on another thread, while its owner goes on.
//!
//! Such a read works on a copy of the log's state, which shares the files. The owner may truncate, replace or remove
//! those meanwhile, so neither a result nor an error counts unless the segments are still as they were.

use std::fmt::Debug;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};

use highwater_core::Offset;

use super::{Cleaning, Log};
use crate::LogError;
use crate::disk::{Disk, QueuedRead};
use crate::segment::Segment;

/// A segment's base offset, and its file without the disk's type.
type Identity = (Offset, Weak<dyn Debug + Send + Sync>);

/// A read of a log on another thread. Dropping it cancels the read, unless that has begun.
#[derive(Debug)]
pub struct LogRead<T> {
    read: QueuedRead<T>,
    truncations: u64,
    segments: AssertUnwindSafe<Vec<Identity>>,
}

/// How far a [`LogRead`] has got.
#[derive(Debug)]
#[non_exhaustive]
pub enum ReadState<'a, T> {
    /// It has not ended.
    Running,
    /// Its result.
    Done(&'a T),
    /// The log has changed under it, so it must be repeated.
    Stale,
}

impl<T> LogRead<T> {
    /// The number of its [`DiskRead`](crate::disk::DiskRead).
    pub fn number(&self) -> u64 {
        self.read.number()
    }

    /// How far it has got.
    ///
    /// # Errors
    /// If it failed, and the log has not changed under it.
    pub fn state<D: Disk>(&self, log: &Log<D>) -> Result<ReadState<'_, T>, LogError> {
        let is_there = |(base, file): &Identity| {
            let found = log.segments.binary_search_by_key(base, Segment::base);
            found.is_ok_and(|index| std::ptr::addr_eq(Arc::as_ptr(&log.segments[index].log), file.as_ptr()))
        };
        if self.truncations != log.truncations || !self.segments.iter().all(is_there) {
            return Ok(ReadState::Stale);
        }
        Ok(self.read.result()?.map_or(ReadState::Running, ReadState::Done))
    }
}

impl<D: Disk> Log<D> {
    /// Whether its owner leaves reads that may wait to other threads ([`Disk::queues_reads`]).
    pub fn queues_reads(&self) -> bool {
        self.disk.queues_reads()
    }

    /// Queues any reads of the log as it is now.
    pub fn queue_search<T: Send + Sync + 'static>(
        &self,
        search: impl FnOnce(&Self) -> Result<T, LogError> + Send + 'static,
    ) -> LogRead<T> {
        let disk = self.disk.for_reader();
        self.queue_on(self.segments.iter().map(|segment| segment.copy(&disk)).collect(), search)
    }

    /// Like [`Log::queue_search`], for one read from this offset. It copies only what that needs.
    pub(super) fn queue_at<T: Send + Sync + 'static>(
        &self,
        from: Offset,
        read: impl FnOnce(&Self) -> Result<T, LogError> + Send + 'static,
    ) -> LogRead<T> {
        let first = self.segments.partition_point(|segment| segment.base() <= from).saturating_sub(1);
        // Compaction may have removed the rest of the first segment.
        let next = self.segments[first + 1..].iter().find(|segment| segment.size > 0);
        let (disk, segments) = (self.disk.for_reader(), std::iter::once(&self.segments[first]).chain(next));
        self.queue_on(segments.map(|segment| segment.copy_near(&disk, from)).collect(), read)
    }

    fn queue_on<T: Send + Sync + 'static>(
        &self,
        segments: Vec<Segment<D>>,
        read: impl FnOnce(&Self) -> Result<T, LogError> + Send + 'static,
    ) -> LogRead<T> {
        let identity = |segment: &Segment<D>| -> Identity {
            let file: Arc<dyn Debug + Send + Sync> = segment.log.clone();
            (segment.base(), Arc::downgrade(&file))
        };
        let identities = AssertUnwindSafe(segments.iter().map(identity).collect());
        let copy = Self {
            disk: self.disk.for_reader(),
            directory: self.directory.clone(),
            config: self.config.clone(),
            segments,
            view: self.view.clone(),
            poison: self.poison.clone(),
            dirty_since_ms: None,
            shared: None,
            cleaning: Cleaning::default(),
            identity: self.identity.clone(),
            ..*self
        };
        let read = QueuedRead::begin(&self.disk, &self.directory, move |_| read(&copy));
        LogRead { read, truncations: self.truncations, segments: identities }
    }
}
