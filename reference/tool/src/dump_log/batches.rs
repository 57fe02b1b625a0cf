//! Reads a file's batches, keeping one in memory at a time.

use std::borrow::Cow;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use highwater_compression::{CodecError, DECOMPRESSED_MAX};
use highwater_core::batch::{BatchError, BatchHeader, HEADER_SIZE, RecordBatch};

/// A file of batches.
#[derive(Debug)]
pub(crate) struct BatchFile {
    file: File,
    size: u64,
}

/// A batch with a valid header. Its checksum may be wrong.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) position: u64,
    pub(crate) header: BatchHeader,
    pub(crate) bytes: Vec<u8>,
    /// Whether the checksum matches.
    pub(crate) is_sound: bool,
}

impl Batch {
    /// The batch, decompressed and with a checksum that lets its records be parsed.
    pub(crate) fn readable(&self) -> Result<Cow<'_, [u8]>, CodecError> {
        highwater_compression::readable(&self.bytes, self.header.codec(), self.is_sound, DECOMPRESSED_MAX)
    }
}

/// The result of reading at a position.
#[derive(Debug)]
pub(crate) enum Found {
    Batch(Batch),
    /// The end of the file, or a truncated batch.
    End,
    /// Data that is not a valid batch.
    Foreign(BatchError),
}

impl BatchFile {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let size = file.metadata()?.len();
        Ok(Self { file, size })
    }

    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// Reads the batch at `position`, treating `end` as the end of the file.
    pub(crate) fn read(&self, position: u64, end: u64) -> io::Result<Found> {
        let end = end.min(self.size);
        let left = end.saturating_sub(position);
        let mut fixed = vec![0; usize::try_from(left).unwrap_or(usize::MAX).min(HEADER_SIZE)];
        self.file.read_exact_at(&mut fixed, position)?;
        let header = match BatchHeader::parse(&fixed) {
            Ok(header) if header.size as u64 <= left => header,
            Ok(_) | Err(BatchError::Truncated { .. }) => return Ok(Found::End),
            Err(error) => return Ok(Found::Foreign(error)),
        };
        // Bounded by the file's size.
        let mut bytes = vec![0; header.size];
        self.file.read_exact_at(&mut bytes, position)?;
        let is_sound = RecordBatch::parse(&bytes).is_ok();
        Ok(Found::Batch(Batch { position, header, bytes, is_sound }))
    }
}
