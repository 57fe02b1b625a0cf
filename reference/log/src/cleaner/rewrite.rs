//! Rewrites a batch with a subset of its records. Offsets, timestamps, the producer and its sequence numbers
//! are preserved.

use highwater_core::batch::{
    BatchBuilder, BatchHeader, Codec, HEADER_SIZE, RecordBatch, SIZE_FIELD_END, TimestampType, seal,
};
use highwater_core::{Epoch, Offset};

use super::Compression;

const CODEC_MASK: i16 = 0x07;
/// The attribute that makes the base timestamp a delete horizon (KIP-534).
const DELETE_HORIZON: i16 = 0x40;
const NO_TIMESTAMP: i64 = -1;

/// When a batch's tombstones may be removed, in milliseconds since 1970.
pub(crate) fn delete_horizon(header: &BatchHeader) -> Option<i64> {
    (header.attributes & DELETE_HORIZON != 0).then_some(header.base_timestamp)
}

/// Builds an empty batch that occupies one offset.
pub(crate) fn placeholder(offset: Offset, epoch: Epoch) -> Vec<u8> {
    let mut builder = BatchBuilder::new(offset, epoch);
    builder.record(NO_TIMESTAMP, None, None);
    let mut batch = builder.build();
    batch.truncate(HEADER_SIZE);
    finish(&mut batch, 0, [NO_TIMESTAMP; 2], 0);
    batch
}

/// A batch and the changes to make to it.
pub(super) struct Rewriter<'a> {
    pub(super) batch: &'a RecordBatch<'a>,
    /// Its records, decompressed and checked.
    pub(super) payload: &'a [u8],
    /// For each record, whether it is kept.
    pub(super) stays: &'a [bool],
    pub(super) horizon: Option<i64>,
}

impl Rewriter<'_> {
    /// Appends the new batch to `out` (`compaction/keep/2`).
    pub(super) fn write(&self, codecs: &dyn Compression, out: &mut Vec<u8>) -> Result<(), String> {
        let header = self.batch.header();
        let (mut rest, mut records, mut delta) = (self.payload, Vec::new(), Vec::new());
        let (mut base, mut latest, mut count) = (self.horizon, NO_TIMESTAMP, 0);
        for stays in self.stays {
            // A record is its length, an attribute byte, its timestamp delta, and fields that do not change.
            let length = take_varlong(&mut rest) as usize;
            let record;
            (record, rest) = rest.split_at(length);
            if *stays {
                let mut fields = &record[1..];
                let timestamp = header.base_timestamp.wrapping_add(take_varlong(&mut fields));
                delta.clear();
                put_varlong(&mut delta, timestamp.wrapping_sub(*base.get_or_insert(timestamp)));
                put_varlong(&mut records, (1 + delta.len() + fields.len()) as i64);
                for part in [&record[..1], &delta, fields] {
                    records.extend_from_slice(part);
                }
                (latest, count) = (latest.max(timestamp), count + 1);
            }
        }
        let mut attributes = header.attributes | if self.horizon.is_some() { DELETE_HORIZON } else { 0 };
        if count == 0 {
            attributes &= !(CODEC_MASK | DELETE_HORIZON);
            base = None;
        } else if header.codec() != Codec::None {
            records = codecs.compress(header.codec(), &records)?;
        }
        // An empty batch's max timestamp determines when its producer expires.
        if count == 0 || header.timestamp_type() == TimestampType::LogAppendTime {
            latest = header.max_timestamp;
        }
        let at = out.len();
        out.extend_from_slice(&self.batch.bytes()[..HEADER_SIZE]);
        out.extend_from_slice(&records);
        finish(&mut out[at..], attributes, [base.unwrap_or(NO_TIMESTAMP), latest], count);
        Ok(())
    }
}

/// Sets these fields of a batch's header, its length and its checksum.
fn finish(batch: &mut [u8], attributes: i16, [base_timestamp, max_timestamp]: [i64; 2], count: i32) {
    let length = (batch.len() - SIZE_FIELD_END) as u32;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[21..23].copy_from_slice(&attributes.to_be_bytes());
    batch[27..35].copy_from_slice(&base_timestamp.to_be_bytes());
    batch[35..43].copy_from_slice(&max_timestamp.to_be_bytes());
    batch[57..61].copy_from_slice(&count.to_be_bytes());
    seal(batch);
}

/// Reads a zigzag varint that has already been validated.
fn take_varlong(bytes: &mut &[u8]) -> i64 {
    let (mut value, mut shift) = (0_u64, 0);
    while let Some((byte, rest)) = bytes.split_first() {
        *bytes = rest;
        value |= u64::from(byte & 0x7f).wrapping_shl(shift);
        shift += 7;
        if byte & 0x80 == 0 {
            break;
        }
    }
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}

fn put_varlong(bytes: &mut Vec<u8>, value: i64) {
    let mut value = (value << 1 ^ value >> 63).cast_unsigned();
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}
