//! Reads of a log.

use bytes::Bytes;
use highwater_core::Offset;
use highwater_core::batch::BatchHeader;

use super::Log;
use crate::disk::Disk;
use crate::segment::Segment;
use crate::{LogError, Records};

/// The first batch of a read: its segment, position and header.
type First<'a, D> = (&'a Segment<D>, u64, BatchHeader);

impl<D: Disk> Log<D> {
    /// Reads whole batches, starting with the one that holds `from`. They end at or before `limit` and take at most
    /// `bytes_max` bytes, except that the first may be larger. The result is empty if no batch ends by `limit`.
    pub fn read(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Bytes, LogError> {
        let limit = limit.min(self.view.end());
        let Some((segment, position, first)) = self.first(from, limit)? else { return Ok(Bytes::new()) };
        segment.log.read(position, &first, segment.size, limit, bytes_max)
    }

    /// Like [`Log::read`], but leaves a large result in its file if the disk can send it to a socket from there.
    pub fn read_or_range(&self, from: Offset, limit: Offset, bytes_max: usize) -> Result<Records, LogError> {
        let limit = limit.min(self.view.end());
        let Some((segment, position, first)) = self.first(from, limit)? else {
            return Ok(Records::Bytes(Bytes::new()));
        };
        match segment.range(position, &first, limit, bytes_max)? {
            Some(range) => Ok(Records::Range(range)),
            None => segment.log.read(position, &first, segment.size, limit, bytes_max).map(Records::Bytes),
        }
    }

    fn first(&self, from: Offset, limit: Offset) -> Result<Option<First<'_, D>>, LogError> {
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
            if let Some((position, header)) = segment.locate(from)? {
                return Ok((header.end_offset() <= limit).then_some((segment, position, header)));
            }
        }
        Ok(None)
    }

    /// The size in bytes of the batches from the one that holds `from` up to, but without, the one that holds `to`.
    pub fn bytes_between(&self, from: Offset, to: Offset) -> Result<u64, LogError> {
        self.sound()?;
        Ok(self.position(to)?.saturating_sub(self.position(from)?))
    }

    /// The number of bytes before the batch that holds `offset`.
    fn position(&self, offset: Offset) -> Result<u64, LogError> {
        let mut before = 0;
        for (index, segment) in self.segments.iter().enumerate() {
            let is_in = self.segments.get(index + 1).is_none_or(|next| offset < next.base());
            if is_in && offset < segment.end {
                return Ok(before + segment.locate(offset)?.map_or(segment.size, |(position, _)| position));
            }
            before += segment.size;
        }
        Ok(before)
    }
}
