//! Errors from parsing batches and records.

use core::fmt;

use super::Codec;
use crate::{Epoch, Offset};

/// Why bytes are not a valid batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum BatchError {
    /// The input ends before the batch does. The bytes that are present showed no other error.
    Truncated {
        /// The batch's size in bytes, as far as it is known.
        needed: usize,
        /// The number of bytes available.
        found: usize,
    },
    /// The length field is too small even for an empty batch.
    Length {
        /// The length field, which counts from byte 12.
        found: i32,
    },
    /// Magic 0 or 1, a message set from before Kafka 0.11.
    OldMagic {
        /// The magic.
        found: u8,
    },
    /// An unknown magic.
    UnknownMagic {
        /// The magic.
        found: u8,
    },
    /// The checksum does not match.
    Checksum {
        /// The checksum stored in the batch.
        found: u32,
        /// The checksum computed from its bytes.
        computed: u32,
    },
    /// An unknown codec.
    UnknownCodec {
        /// Its number.
        found: u8,
    },
    /// The base offset is negative, or the end offset overflows.
    OffsetRange {
        /// The base offset.
        base: Offset,
        /// The last offset delta.
        last_offset_delta: i32,
    },
    /// The leader epoch is below -1, or is negative where it must have been assigned.
    EpochRange {
        /// The leader epoch.
        found: Epoch,
    },
    /// The record count is inconsistent with the last offset delta or the size of the record data.
    Count {
        /// The record count in the header.
        count: i32,
        /// The last offset delta.
        last_offset_delta: i32,
        /// The number of bytes after the header.
        record_bytes: usize,
    },
    /// The batch is empty or has fewer records than offsets, which only compaction may cause.
    Sparse {
        /// The record count.
        count: i32,
        /// The last offset delta.
        last_offset_delta: i32,
    },
    /// A client sent a control batch, which is not allowed.
    Control,
    /// The records are compressed, and cannot be iterated.
    Compressed {
        /// The codec.
        codec: Codec,
    },
    /// A record is invalid.
    Record {
        /// The record's index, from 0.
        index: u32,
        /// The cause.
        error: RecordError,
    },
    /// The batch does not start where the previous one ended.
    Gap {
        /// The expected base offset.
        expected: Offset,
        /// The actual base offset.
        found: Offset,
    },
    /// The leader epoch is lower than the previous batch's.
    EpochFell {
        /// The previous batch's epoch.
        before: Epoch,
        /// This batch's epoch.
        found: Epoch,
    },
    /// The input is empty, but at least one batch is required.
    Empty,
}

/// Why bytes are not a valid record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RecordError {
    /// The input ends before the record does.
    Truncated,
    /// The record's length does not match its fields.
    Length,
    /// The offset delta is out of sequence, or exceeds the last offset delta.
    OffsetDelta {
        /// The delta.
        found: i32,
    },
    /// The header count is negative or too large for the data, or a header's key is missing.
    Headers,
    /// Bytes remain after the last record.
    Leftover {
        /// The number of extra bytes.
        bytes: usize,
    },
}

impl fmt::Display for BatchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated { needed, found } => {
                write!(f, "the batch is truncated: {found} of {needed} bytes are there")
            }
            Self::Length { found } => {
                write!(f, "the batch length is {found}, expected at least {}", super::header::LENGTH_MIN)
            }
            Self::OldMagic { found } => {
                write!(f, "message format {found} (Kafka before 0.11), expected record batch format 2")
            }
            Self::UnknownMagic { found } => write!(f, "magic is {found}, expected 2"),
            Self::Checksum { found, computed } => {
                write!(f, "the checksum is {found:#010x}, but the bytes give {computed:#010x}")
            }
            Self::UnknownCodec { found } => write!(f, "codec is {found}, expected 0 to 4"),
            Self::OffsetRange { base, last_offset_delta } => {
                write!(f, "base offset {base} with last offset delta {last_offset_delta} is out of range")
            }
            Self::EpochRange { found } => write!(f, "leader epoch {found} is out of range"),
            Self::Count { count, last_offset_delta, record_bytes } => write!(
                f,
                "{count} records do not fit last offset delta {last_offset_delta} and {record_bytes} bytes of records"
            ),
            Self::Sparse { count, last_offset_delta } => {
                write!(
                    f,
                    "{count} records with last offset delta {last_offset_delta}, expected one for each offset"
                )
            }
            Self::Control => write!(f, "a control batch, which clients must not write"),
            Self::Compressed { codec } => write!(f, "the records are compressed ({codec:?})"),
            Self::Record { index, error } => write!(f, "record {index}: {error}"),
            Self::Gap { expected, found } => {
                write!(f, "the batch begins at offset {found}, expected {expected}")
            }
            Self::EpochFell { before, found } => {
                write!(f, "the batch is of leader epoch {found}, expected at least {before}")
            }
            Self::Empty => write!(f, "no batch at all"),
        }
    }
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => write!(f, "the bytes end before the record does"),
            Self::Length => write!(f, "its length is not that of its fields"),
            Self::OffsetDelta { found } => write!(f, "its offset delta {found} is out of order"),
            Self::Headers => write!(f, "its headers are malformed"),
            Self::Leftover { bytes } => write!(f, "{bytes} bytes are left after the last record"),
        }
    }
}

impl core::error::Error for BatchError {}
impl core::error::Error for RecordError {}
