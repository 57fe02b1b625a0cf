//! Reads of a log.
//!
//! On a disk that [queues its reads](Disk::queues_reads), the `try_` methods read only the active segment, and only from
//! the page cache. Other segments are left to other threads even if they are cached, since their indexes have to be
//! opened, and no system can open a file without the risk of waiting.

use std::io;

use bytes::Bytes;
use highwater_core::Offset;
use highwater_core::batch::BatchHeader;

use super::{Log, LogRead};
use crate::disk::{Access, Disk};
use crate::segment::Segment;
use crate::{LogError, Records};

/// The first batch of a read: its segment, position and header.
type First<'a, D> = (&'a Segment<D>, u64, BatchHeader);

/// What a read may return.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReadLimits {
    /// The batches end at or before this offset.
    pub end: Offset,
    /// They take at most this many bytes.
    pub bytes_max: usize,
    /// Whether the first batch is returned even if it is larger.
    pub at_least_one: bool,
    /// Whether a large result may stay in its file.
    pub takes_range: bool,
}

impl ReadLimits {
    /// The limits of [`Log::read`].
    pub fn new(end: Offset, bytes_max: usize) -> Self {
        Self { end, bytes_max, at_least_one: true, takes_range: false }
    }
}

impl<D: Disk> Log<D> {
    /// Reads whole batches, starting with the one that holds `from`. They end at or before `limit` and take at most
    /// `bytes_max` bytes, except that the first may be larger. The result is empty if no batch ends by `limit`.
    pub fn read(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Bytes, LogError> {
        self.read_bytes(Access::Blocking, from, limit, bytes_max)
    }

    /// Like [`Log::read`], but returns `None` if the read must be [queued](Log::queue_read).
    pub fn try_read(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Option<Bytes>, LogError> {
        self.trying(|access| self.read_bytes(access, from, limit, bytes_max))
    }

    /// Queues a [`Log::read`].
    pub fn queue_read(&self, from: Offset, limit: Offset, bytes_max: usize) -> LogRead<Bytes> {
        self.queue_at(from, move |log| log.read(from, limit, bytes_max))
    }

    /// Like [`Log::read`], but leaves a large result in its file if the disk can send it to a socket from there.
    pub fn read_or_range(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Records, LogError> {
        self.records(
            Access::Blocking,
            from,
            ReadLimits { takes_range: true, ..ReadLimits::new(limit, bytes_max) },
        )
    }

    /// Reads whole batches, starting with the one that holds `from`. Returns `None` if the read must be
    /// [queued](Log::queue_records).
    pub fn try_records(&self, from: Offset, limits: ReadLimits) -> Result<Option<Records>, LogError> {
        self.trying(|access| self.records(access, from, limits))
    }

    /// Queues a read of whole batches, starting with the one that holds `from`.
    pub fn queue_records(&self, from: Offset, limits: ReadLimits) -> LogRead<Records> {
        self.queue_at(from, move |log| log.records(Access::Blocking, from, limits))
    }

    /// A generous guess at how many bytes a read from `from` can return, made without reading.
    pub fn bytes_expected(&self, from: Offset) -> usize {
        let segment = self.segments.get(self.segments.partition_point(|segment| segment.end <= from));
        let bytes = segment.map_or(0, |segment| {
            let (all, read) = (segment.end.abs_diff(segment.base()), segment.end.abs_diff(from));
            // Twice the segment's average, since records differ in size.
            segment.size.min(segment.size.div_ceil(all.max(1)).saturating_mul(2 * read))
        });
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    fn trying<T>(&self, read: impl FnOnce(Access) -> Result<T, LogError>) -> Result<Option<T>, LogError> {
        if !self.queues_reads() {
            return read(Access::Blocking).map(Some);
        }
        match read(Access::Cached) {
            Err(LogError::Io { error, .. }) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            read => read.map(Some),
        }
    }

    fn read_bytes(
        &self,
        access: Access,
        from: Offset,
        limit: Offset,
        bytes_max: usize,
    ) -> Result<Bytes, LogError> {
        let limit = limit.min(self.view.end());
        let Some((segment, position, first)) = self.first(access, from, limit)? else {
            return Ok(Bytes::new());
        };
        segment.log.read(access, position, &first, segment.size, limit, bytes_max)
    }

    fn records(&self, access: Access, from: Offset, limits: ReadLimits) -> Result<Records, LogError> {
        let (limit, bytes_max) = (limits.end.min(self.view.end()), limits.bytes_max);
        let fits = |(_, _, first): &First<'_, D>| limits.at_least_one || first.size <= bytes_max;
        let Some((segment, position, first)) = self.first(access, from, limit)?.filter(fits) else {
            return Ok(Records::Bytes(Bytes::new()));
        };
        if limits.takes_range
            && let Some(range) = segment.range(access, position, &first, limit, bytes_max)?
        {
            return Ok(Records::Range(range));
        }
        segment.log.read(access, position, &first, segment.size, limit, bytes_max).map(Records::Bytes)
    }

    fn locate(
        &self,
        access: Access,
        segment: &Segment<D>,
        offset: Offset,
    ) -> Result<Option<(u64, BatchHeader)>, LogError> {
        if access == Access::Cached && segment.base() < self.active().base() {
            return Err(LogError::io(&segment.log.path, "read it")(io::ErrorKind::WouldBlock.into()));
        }
        segment.locate_with(access, offset)
    }

    fn first(&self, access: Access, from: Offset, limit: Offset) -> Result<Option<First<'_, D>>, LogError> {
        self.sound()?;
        let (start, end) = (self.view.start(), self.view.end());
        if from < start || from > end {
            return Err(LogError::OutOfRange { offset: from, start, end });
        }
        if from >= limit {
            return Ok(None);
        }
        let after = self.segments.partition_point(|segment| segment.base() <= from);
        for segment in &self.segments[after.saturating_sub(1)..] {
            if let Some((position, header)) = self.locate(access, segment, from)? {
                return Ok((header.end_offset() <= limit).then_some((segment, position, header)));
            }
        }
        Ok(None)
    }

    /// The size in bytes of the batches from the one that holds `from` up to, but without, the one that holds `to`.
    pub fn bytes_between(&self, from: Offset, to: Offset) -> Result<u64, LogError> {
        self.distance(Access::Blocking, from, to)
    }

    /// Like [`Log::bytes_between`], but returns `None` if it might have to wait for a disk that queues its reads.
    pub fn try_bytes_between(&self, from: Offset, to: Offset) -> Result<Option<u64>, LogError> {
        self.trying(|access| self.distance(access, from, to))
    }

    fn distance(&self, access: Access, from: Offset, to: Offset) -> Result<u64, LogError> {
        self.sound()?;
        Ok(self.position(access, to)?.saturating_sub(self.position(access, from)?))
    }

    /// The number of bytes before the batch that holds `offset`.
    fn position(&self, access: Access, offset: Offset) -> Result<u64, LogError> {
        let mut before = 0;
        for (index, segment) in self.segments.iter().enumerate() {
            let is_in = self.segments.get(index + 1).is_none_or(|next| offset < next.base());
            if is_in && offset < segment.end {
                let found = self.locate(access, segment, offset)?;
                return Ok(before + found.map_or(segment.size, |(position, _)| position));
            }
            before += segment.size;
        }
        Ok(before)
    }
}
