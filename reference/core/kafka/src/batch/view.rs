//! Reads and updates batches in a buffer.

use alloc::vec::Vec;

use super::crc::crc32c;
use super::header::{
    BatchHeader, CRC_AT, CRC_FROM, Codec, EPOCH_AT, HEADER_SIZE, LOG_APPEND_TIME, MAX_TIMESTAMP_AT,
};
use super::record::Records;
use super::{BatchError, RecordError};
use crate::{Epoch, Extent, Offset};

/// A complete batch with a valid header and checksum. Its records are validated as they are iterated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordBatch<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
}

/// An iterator that validates a buffer's batches as it goes. It stops after the first invalid one.
#[derive(Debug, Clone)]
pub struct Batches<'a> {
    rest: &'a [u8],
    position: usize,
}

impl<'a> RecordBatch<'a> {
    /// Parses and validates the batch at the start of `bytes`. More data may follow it.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let header = BatchHeader::parse(bytes)?;
        let Some(bytes) = bytes.get(..header.size) else {
            return Err(BatchError::Truncated { needed: header.size, found: bytes.len() });
        };
        let computed = crc32c(&bytes[CRC_FROM..]);
        if computed != header.checksum {
            return Err(BatchError::Checksum { found: header.checksum, computed });
        }
        Ok(Self { header, bytes })
    }

    /// The header.
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The bytes of the whole batch.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The bytes after the header, possibly compressed.
    pub fn payload(&self) -> &'a [u8] {
        &self.bytes[HEADER_SIZE..]
    }

    /// Iterates over the records, validating each. Fails if they are compressed.
    pub fn records(&self) -> Result<Records<'a>, BatchError> {
        match self.header.codec() {
            Codec::None => Ok(Records::new(&self.header, self.payload())),
            codec => Err(BatchError::Compressed { codec }),
        }
    }

    /// Validates all records, unless they are compressed.
    pub fn check_records(&self) -> Result<(), BatchError> {
        if self.header.codec() != Codec::None {
            return Ok(());
        }
        for (index, record) in (0..).zip(self.records()?) {
            record.map_err(|error: RecordError| BatchError::Record { index, error })?;
        }
        Ok(())
    }
}

impl Batches<'_> {
    /// The total size of the batches returned so far, in bytes.
    pub fn position(&self) -> usize {
        self.position
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<RecordBatch<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let parsed = RecordBatch::parse(self.rest);
        match &parsed {
            Ok(batch) => {
                self.position += batch.header.size;
                self.rest = &self.rest[batch.header.size..];
            }
            Err(_) => self.rest = &[],
        }
        Some(parsed)
    }
}

/// Iterates over the batches in `bytes`.
pub fn batches(bytes: &[u8]) -> Batches<'_> {
    Batches { rest: bytes, position: 0 }
}

/// Returns the prefix of `bytes` that holds complete batches, dropping a truncated one at the end. Any other
/// problem is an error.
pub fn whole(bytes: &[u8]) -> Result<&[u8], BatchError> {
    let mut batches = batches(bytes);
    loop {
        match batches.next() {
            Some(Ok(_)) => {}
            Some(Err(BatchError::Truncated { .. })) | None => return Ok(&bytes[..batches.position()]),
            Some(Err(error)) => return Err(error),
        }
    }
}

/// Validates a client's data for appending, which must be one or more complete, dense data batches. Returns
/// the total number of records.
pub fn produced(bytes: &[u8]) -> Result<u32, BatchError> {
    let mut count = 0_u32;
    for batch in batches(bytes) {
        let batch = batch?;
        let header = batch.header();
        let (of_batch, last_offset_delta) = (header.count, header.last_offset_delta);
        if header.is_control() {
            return Err(BatchError::Control);
        }
        if !header.is_dense() {
            return Err(BatchError::Sparse { count: of_batch, last_offset_delta });
        }
        batch.check_records()?;
        let too_many = BatchError::Count { count: of_batch, last_offset_delta, record_bytes: bytes.len() };
        count = count.checked_add(of_batch.cast_unsigned()).ok_or(too_many)?;
    }
    if count == 0 { Err(BatchError::Empty) } else { Ok(count) }
}

/// Validates a range of a log, and returns one extent per epoch. The range must be zero or more complete
/// batches with contiguous offsets and assigned, non-decreasing leader epochs.
pub fn extents(bytes: &[u8]) -> Result<Vec<Extent>, BatchError> {
    let mut extents: Vec<Extent> = Vec::new();
    for batch in batches(bytes) {
        let batch = batch?;
        let header = batch.header();
        let (base, end, epoch) = (header.base_offset, header.end_offset(), header.leader_epoch);
        if epoch < 0 {
            return Err(BatchError::EpochRange { found: epoch });
        }
        match extents.last_mut() {
            Some(last) if last.end != base => {
                return Err(BatchError::Gap { expected: last.end, found: base });
            }
            Some(last) if last.epoch > epoch => {
                return Err(BatchError::EpochFell { before: last.epoch, found: epoch });
            }
            Some(last) if last.epoch == epoch => last.end = end,
            _ => extents.push(Extent { epoch, base, end }),
        }
    }
    Ok(extents)
}

/// Assigns consecutive offsets from `base`, and the leader epoch, in place. The buffer must have been
/// validated by [`produced`].
///
/// On an error the buffer is unchanged.
pub fn assign(bytes: &mut [u8], base: Offset, epoch: Epoch) -> Result<Extent, BatchError> {
    let mut end = base;
    let mut position = 0;
    while position < bytes.len() {
        let header = whole_header(&bytes[position..])?;
        let (from, last_offset_delta) = (end, header.last_offset_delta);
        let out_of_range = BatchError::OffsetRange { base: from, last_offset_delta };
        end = from.checked_add(i64::from(last_offset_delta) + 1).filter(|_| base >= 0).ok_or(out_of_range)?;
        position += header.size;
    }
    if position == 0 {
        return Err(BatchError::Empty);
    }
    if epoch < 0 {
        return Err(BatchError::EpochRange { found: epoch });
    }
    let (mut next, mut position) = (base, 0);
    while position < bytes.len() {
        let header = whole_header(&bytes[position..])?;
        bytes[position..position + 8].copy_from_slice(&next.to_be_bytes());
        bytes[position + EPOCH_AT..position + EPOCH_AT + 4].copy_from_slice(&epoch.to_be_bytes());
        next += i64::from(header.last_offset_delta) + 1;
        position += header.size;
    }
    Ok(Extent { epoch, base, end })
}

/// Stamps validated batches with their log append time, in milliseconds since 1970. Updates each batch's
/// attributes, max timestamp and checksum in place, and leaves the records' bytes unchanged.
pub fn stamp(bytes: &mut [u8], timestamp: i64) {
    let mut position = 0;
    while let Ok(header) = whole_header(&bytes[position..]) {
        let batch = &mut bytes[position..position + header.size];
        let attributes = header.attributes | LOG_APPEND_TIME;
        batch[CRC_FROM..CRC_FROM + 2].copy_from_slice(&attributes.to_be_bytes());
        batch[MAX_TIMESTAMP_AT..MAX_TIMESTAMP_AT + 8].copy_from_slice(&timestamp.to_be_bytes());
        seal(batch);
        position += header.size;
    }
}

/// Sets the max timestamp of the single batch in `bytes`, and updates its checksum. Does nothing if `bytes`
/// is too short.
pub fn set_max_timestamp(bytes: &mut [u8], timestamp: i64) {
    if bytes.len() >= HEADER_SIZE {
        bytes[MAX_TIMESTAMP_AT..MAX_TIMESTAMP_AT + 8].copy_from_slice(&timestamp.to_be_bytes());
        seal(bytes);
    }
}

fn whole_header(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = BatchHeader::parse(bytes)?;
    if header.size > bytes.len() {
        return Err(BatchError::Truncated { needed: header.size, found: bytes.len() });
    }
    Ok(header)
}

/// Recomputes the checksum of the single batch in `bytes`, after it was built or changed. Does nothing if
/// `bytes` is too short.
pub fn seal(bytes: &mut [u8]) {
    if bytes.len() >= HEADER_SIZE {
        let checksum = crc32c(&bytes[CRC_FROM..]);
        bytes[CRC_AT..CRC_FROM].copy_from_slice(&checksum.to_be_bytes());
    }
}
