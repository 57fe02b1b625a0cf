//! Scans the batches of a file sequentially.

use std::io;

use highwater_core::batch::{BatchError, BatchHeader, HEADER_SIZE, RecordBatch};

use crate::disk::{Access, File};

/// A buffered cursor in a file of batches.
///
/// - `position <= end`, and bytes after `end` are never read.
#[derive(Debug)]
pub(crate) struct Scan<'f, F: File> {
    file: &'f F,
    end: u64,
    position: u64,
    buffer: Vec<u8>,
    /// The file position of the buffer.
    buffered_from: u64,
    chunk: usize,
    access: Access,
}

/// Why a scan cannot continue.
#[derive(Debug)]
pub(crate) enum ScanError {
    /// An I/O error.
    Io(io::Error),
    /// The data is not a valid batch.
    Batch(BatchError),
}

impl<'f, F: File> Scan<'f, F> {
    /// Scans from `position` to `end`, reading about `chunk` bytes at a time.
    pub(crate) fn new(file: &'f F, position: u64, end: u64, chunk: usize) -> Self {
        let position = position.min(end);
        Self {
            file,
            end,
            position,
            buffer: Vec::new(),
            buffered_from: position,
            chunk: chunk.max(HEADER_SIZE),
            access: Access::Blocking,
        }
    }

    pub(crate) fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// The current position.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Returns the header of the current batch, or `None` at the end. Checks that the whole batch is before
    /// the end, but not its checksum.
    pub(crate) fn header(&mut self) -> Result<Option<BatchHeader>, ScanError> {
        if self.position >= self.end {
            return Ok(None);
        }
        let left = self.end - self.position;
        let header = BatchHeader::parse(self.bytes(HEADER_SIZE)?).map_err(ScanError::Batch)?;
        if header.size as u64 > left {
            let found = usize::try_from(left).unwrap_or(usize::MAX);
            return Err(ScanError::Batch(BatchError::Truncated { needed: header.size, found }));
        }
        Ok(Some(header))
    }

    /// Returns the current batch after verifying its checksum, or `None` at the end.
    pub(crate) fn batch(&mut self) -> Result<Option<RecordBatch<'_>>, ScanError> {
        let Some(header) = self.header()? else { return Ok(None) };
        RecordBatch::parse(self.bytes(header.size)?).map(Some).map_err(ScanError::Batch)
    }

    /// Advances past a batch of this size.
    pub(crate) fn pass(&mut self, size: usize) {
        self.position = self.position.saturating_add(size as u64).min(self.end);
    }

    /// Returns `count` bytes at the current position, or fewer at the end.
    fn bytes(&mut self, count: usize) -> Result<&[u8], ScanError> {
        let left = usize::try_from(self.end - self.position).unwrap_or(usize::MAX);
        let count = count.min(left);
        let behind = usize::try_from(self.position - self.buffered_from).unwrap_or(usize::MAX);
        if behind.saturating_add(count) > self.buffer.len() {
            let wanted = self.chunk.max(count).min(left);
            self.buffer.resize(wanted, 0);
            let read =
                self.access.read_at(self.file, self.position, &mut self.buffer).map_err(ScanError::Io)?;
            self.buffer.truncate(read);
            self.buffered_from = self.position;
            return Ok(&self.buffer[..count.min(read)]);
        }
        Ok(&self.buffer[behind..behind + count])
    }
}
