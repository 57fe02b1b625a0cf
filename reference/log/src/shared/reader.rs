//! Reads a log concurrently with its owner.

use std::fmt;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use highwater_core::Offset;

use super::published::{Bounds, Published};
use crate::LogError;
use crate::disk::{Access, Disk, QueuedDisk};
use crate::index::{Frozen, OffsetEntry};
use crate::segment::{Segment, SegmentFile};
use crate::sync::{RwLock, moment};

/// Reads a log that another thread owns. Clones read the same log.
#[derive(Debug)]
pub struct LogReader<D: Disk> {
    shared: AssertUnwindSafe<Arc<dyn Reads>>,
    disk: PhantomData<D>,
}

/// [`Shared`] without its disk's type.
trait Reads: fmt::Debug + Send + Sync {
    fn bounds(&self) -> Bounds;
    fn batches(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Bytes, LogError>;
}

/// The state that a log's owner shares with readers.
#[derive(Debug)]
pub(crate) struct Shared<D: Disk> {
    table: RwLock<Table<D>>,
}

#[derive(Debug)]
struct Table<D: Disk> {
    /// The log's segments, oldest first.
    segments: Vec<PublishedSegment<D>>,
    start: Offset,
    published: Arc<Published>,
    /// Incremented at the start and end of each truncation, so it is odd while bytes are changing. A position
    /// found at another count may be stale.
    truncations: u64,
    /// The log failed, or its owner is gone.
    is_closed: bool,
}

/// A segment as readers see it.
#[derive(Debug)]
struct PublishedSegment<D: Disk> {
    log: Arc<SegmentFile<D>>,
    size: u64,
    index: PublishedIndex<D>,
}

/// A segment's offset index.
#[derive(Debug)]
enum PublishedIndex<D: Disk> {
    /// The in-memory index of the active segment.
    Growing(Vec<OffsetEntry>),
    /// The index file of a sealed segment.
    Frozen(Frozen<OffsetEntry, D>),
}

/// Where a read starts, and the state that must be unchanged when it ends.
struct Found<D: Disk> {
    log: Arc<SegmentFile<D>>,
    near: u64,
    size: u64,
    end: Offset,
    /// Where the next segment begins.
    next: Option<Offset>,
    truncations: u64,
}

impl<D: Disk> Clone for LogReader<D> {
    fn clone(&self) -> Self {
        Self { shared: AssertUnwindSafe(self.shared.clone()), disk: PhantomData }
    }
}

impl<D: Disk> LogReader<QueuedDisk<D>> {
    /// The same reader, under the type of the wrapped disk.
    pub fn of_inner(self) -> LogReader<D> {
        LogReader { shared: self.shared, disk: PhantomData }
    }
}

impl<D: Disk> LogReader<D> {
    pub(crate) fn new(shared: Arc<Shared<D>>) -> Self {
        Self { shared: AssertUnwindSafe(shared), disk: PhantomData }
    }

    /// The log's bounds.
    pub fn bounds(&self) -> Bounds {
        self.shared.bounds()
    }

    /// Like [`Log::read`](crate::Log::read). Fails with [`LogError::Truncated`] if the owner truncated during
    /// the read, which makes the bytes unreliable.
    pub fn read(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Bytes, LogError> {
        self.shared.batches(from, limit, bytes_max)
    }
}

impl<D: Disk> Reads for Shared<D> {
    fn bounds(&self) -> Bounds {
        loop {
            let published = self.read(|table| table.published.clone());
            // Bounds are always replaced before they are retired.
            if let Some(bounds) = published.bounds() {
                return bounds;
            }
        }
    }

    fn batches(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Bytes, LogError> {
        let mut next = Some(from);
        while let Some(from) = next {
            let Some(found) = self.read(|table| table.find(from))? else { break };
            let bytes = found.read(from, limit, bytes_max);
            if !self.read(|table| table.truncations == found.truncations && !table.is_closed) {
                return Err(LogError::Truncated);
            }
            if !bytes.as_ref().is_ok_and(Bytes::is_empty) {
                return bytes;
            }
            // The segment may end in a gap.
            next = found.next.filter(|next| *next < limit);
        }
        Ok(Bytes::new())
    }
}

impl<D: Disk> Found<D> {
    fn read(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Bytes, LogError> {
        let limit = limit.min(self.end);
        moment();
        let located = self.log.locate(Access::Blocking, self.near, self.size, from)?;
        moment();
        match located {
            Some((position, header)) if header.end_offset() <= limit => {
                self.log.read(Access::Blocking, position, &header, self.size, limit, bytes_max)
            }
            _ => Ok(Bytes::new()),
        }
    }
}

impl<D: Disk> Table<D> {
    fn find(&self, from: Offset) -> Result<Option<Found<D>>, LogError> {
        let Bounds { end, .. } = self.published.bounds().unwrap_or(Bounds { high_watermark: 0, end: 0 });
        if self.is_closed || !self.truncations.is_multiple_of(2) {
            return Err(LogError::Truncated);
        }
        if from < self.start || from > end {
            return Err(LogError::OutOfRange { offset: from, start: self.start, end });
        }
        if from == end {
            return Ok(None);
        }
        let after = self.segments.partition_point(|segment| segment.log.base <= from);
        let Some(segment) = self.segments.get(after.saturating_sub(1)) else { return Ok(None) };
        let relative = u32::try_from(from - segment.log.base).unwrap_or(u32::MAX);
        let near = match &segment.index {
            PublishedIndex::Growing(entries) => {
                let after = entries.partition_point(|entry| entry.relative <= relative);
                after.checked_sub(1).map(|index| entries[index])
            }
            PublishedIndex::Frozen(index) => index.last_before(|entry| entry.relative > relative)?,
        };
        let near = near.map_or(0, |entry| u64::from(entry.position));
        let (log, truncations) = (segment.log.clone(), self.truncations);
        let next = self.segments.get(after).map(|next| next.log.base);
        Ok(Some(Found { log, near, size: segment.size, end, next, truncations }))
    }
}

impl<D: Disk> Shared<D> {
    /// Creates the shared state of a log with these segments.
    pub(crate) fn new(segments: &[Segment<D>], start: Offset, end: Offset) -> Self {
        let published = Arc::new(Published::new(Bounds { high_watermark: start.min(end), end }));
        let segments = shown(segments);
        Self { table: RwLock::new(Table { segments, start, published, truncations: 0, is_closed: false }) }
    }

    fn read<T>(&self, look: impl FnOnce(&Table<D>) -> T) -> T {
        look(&self.table.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn write<T>(&self, change: impl FnOnce(&mut Table<D>) -> T) -> T {
        change(&mut self.table.write().unwrap_or_else(PoisonError::into_inner))
    }

    /// Publishes an append that did not roll the active segment. The log now ends at `end`.
    pub(crate) fn grown(&self, active: &Segment<D>, end: Offset) {
        self.write(|table| {
            if let Some(last) = table.segments.last_mut() {
                last.size = active.size;
                if let PublishedIndex::Growing(entries) = &mut last.index {
                    entries.extend(active.offsets.entries_from(entries.len()));
                }
            }
            table.published.set_end(end);
        });
    }

    /// Publishes that segments were added, or removed from the front.
    pub(crate) fn rearranged(&self, segments: &[Segment<D>], start: Offset, end: Offset) {
        self.write(|table| {
            table.segments = shown(segments);
            table.start = start;
            table.published.set_end(end);
        });
    }

    /// Called before the log's bytes change. Invalidates reads in progress.
    pub(crate) fn truncating(&self) {
        self.write(|table| table.truncations += 1);
    }

    /// Called after the log was truncated or restarted.
    pub(crate) fn truncated(&self, segments: &[Segment<D>], start: Offset, end: Offset) {
        self.write(|table| {
            table.segments = shown(segments);
            table.start = start;
            table.truncations += 1;
            let high_watermark = table.published.bounds().map_or(start, |bounds| bounds.high_watermark);
            if end < high_watermark {
                let retired = std::mem::replace(
                    &mut table.published,
                    Arc::new(Published::new(Bounds { high_watermark: end, end })),
                );
                retired.retire();
            } else {
                table.published.set_end(end);
            }
        });
    }

    pub(crate) fn raise_high_watermark(&self, high_watermark: Offset) {
        self.read(|table| table.published.raise_high_watermark(high_watermark));
    }

    /// Marks the log as failed, since the contents of its files are unknown.
    pub(crate) fn close(&self) {
        self.write(|table| table.is_closed = true);
    }
}

fn shown<D: Disk>(segments: &[Segment<D>]) -> Vec<PublishedSegment<D>> {
    let show = |segment: &Segment<D>| {
        let index = match segment.offsets.frozen() {
            Some(Ok(frozen)) => PublishedIndex::Frozen(frozen),
            // Without an index, reads scan from the start of the segment, which is slower but correct.
            Some(Err(_)) => PublishedIndex::Growing(Vec::new()),
            None => PublishedIndex::Growing(segment.offsets.entries_from(0).collect()),
        };
        PublishedSegment { log: segment.log.clone(), size: segment.size, index }
    };
    segments.iter().map(show).collect()
}
