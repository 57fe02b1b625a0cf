//! Kafka's record batch, version 2: validated views over bytes, a builder, and KRaft's control records.
//!
//! Logs, produce requests, fetch responses and snapshots all hold the same bytes, a sequence of batches.
//! Batches are read in place and never unpacked, so a consumer gets exactly what the producer sent.
//!
//! ```text
//!  0 base offset i64 | 8 length i32 | 12 leader epoch i32 | 16 magic i8 | 17 CRC-32C u32 | 21 attributes i16
//! 23 last offset delta i32 | 27 base timestamp i64 | 35 max timestamp i64 | 43 producer id i64
//! 51 producer epoch i16 | 53 base sequence i32 | 57 count i32 | 61 records
//! ```
//! All fields are big-endian. The length counts from the leader epoch, and the checksum starts at the
//! attributes. An appender can therefore set the base offset and leader epoch in place ([`assign`]) without
//! recomputing the checksum.
//!
//! # What is checked, and when
//! | by | checks |
//! |---|---|
//! | [`BatchHeader::parse`] | magic, length, offsets, codec, and the count against the last offset delta and the length |
//! | [`RecordBatch::parse`] | the header, that the batch is complete, the checksum |
//! | [`RecordBatch::records`] | each record's lengths, increasing offset deltas and header count; no trailing bytes |
//! | [`produced`] | for a produce request: complete, dense, non-control batches, and their records if uncompressed |
//! | [`extents`] | for fetched bytes and logs: complete batches, contiguous offsets, non-decreasing leader epochs |
//!
//! No allocation is sized by a count or length from the input. If a buffer ends in the middle of a batch (a
//! fetch cut off by its byte limit, or a file's torn tail), the last item of [`Batches`] is
//! [`BatchError::Truncated`], which has no other cause. [`whole`] returns the part before it.
//!
//! # Invariants
//! - A `RecordBatch` has been validated, so every accessor is total.
//! - Magic 0 and 1 (message sets from before Kafka 0.11) are rejected with a specific error.
//! - A batch's end offset never overflows.
//!
//! # Sources
//! KIP-98 (format v2), KIP-595 (LeaderChange), KIP-630 (snapshot header and footer), KIP-853 (KRaft version
//! and voters).
//!
//! # Not implemented
//! - Decompression. Compressed batches are passed through and their checksums verified, but their records
//!   cannot be iterated.
//! - Compaction, including the delete horizon. Compacted batches can be read, though.

mod builder;
mod control;
mod crc;
mod error;
mod header;
mod record;
#[cfg(test)]
mod tests;
mod view;
pub(crate) mod wire;

pub use builder::BatchBuilder;
pub use control::{ControlRecord, ControlRecordError, Voter, VoterEndpoint, control_batch};
pub use crc::crc32c;
pub use error::{BatchError, RecordError};
pub use header::{BatchHeader, Codec, HEADER_SIZE, SIZE_FIELD_END, TimestampType};
pub use record::{Header, Headers, Record, Records};
pub use view::{
    Batches, RecordBatch, assign, batches, extents, produced, seal, set_max_timestamp, stamp, whole,
};
