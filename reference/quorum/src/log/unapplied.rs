//! The last batches of the log, kept in memory until they are applied, for an owner that must not wait for a read.

use std::collections::VecDeque;

use bytes::Bytes;
use highwater_core::Offset;
use highwater_core::batch::BatchHeader;
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::QuorumLog;

/// Beyond this size the oldest batches are dropped, and are read from the log.
const BYTES_MAX: usize = 64 << 20;

/// Batches in the order of the log, each with its base and end offset.
#[derive(Debug, Default)]
pub(super) struct Unapplied {
    batches: VecDeque<(Offset, Offset, Bytes)>,
    bytes: usize,
}

impl Unapplied {
    pub(super) fn append(&mut self, mut bytes: &[u8]) {
        while let Ok(header) = BatchHeader::parse(bytes)
            && let Some((batch, rest)) = bytes.split_at_checked(header.size)
        {
            self.batches.push_back((header.base_offset, header.end_offset(), Bytes::copy_from_slice(batch)));
            (self.bytes, bytes) = (self.bytes + batch.len(), rest);
        }
        while self.bytes > BYTES_MAX {
            self.pop_front();
        }
    }

    pub(super) fn truncate(&mut self, end: Offset) {
        self.batches.retain(|(_, batch_end, _)| *batch_end <= end);
        self.bytes = self.batches.iter().map(|(_, _, batch)| batch.len()).sum();
    }

    fn pop_front(&mut self) -> Option<Bytes> {
        let (_, _, batch) = self.batches.pop_front()?;
        self.bytes -= batch.len();
        Some(batch)
    }

    /// Takes the batch that begins at `from`, if it ends by `limit`. Drops the earlier ones.
    fn take(&mut self, from: Offset, limit: Offset) -> Option<Bytes> {
        while self.batches.front()?.0 < from {
            self.pop_front();
        }
        self.batches.front().filter(|(base, end, _)| *base == from && *end <= limit)?;
        self.pop_front()
    }
}

impl<D: Disk> QuorumLog<D> {
    /// Reads committed batches from an offset, for the state machine. On a disk that queues its reads, those that were
    /// appended since the log was opened come from memory.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn read_to_apply(&mut self, from: Offset, bytes_max: usize) -> Result<Bytes, LogError> {
        match self.unapplied.take(from, self.committed) {
            Some(batch) => Ok(batch),
            None => self.log.read(from, self.committed, bytes_max),
        }
    }
}
