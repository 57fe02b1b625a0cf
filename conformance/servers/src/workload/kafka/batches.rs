//! The records that the clients send, and how they read them back.
//!
//! A history has only a record's short unique value. On the wire the value is followed by padding, and some records have a
//! header. Both follow from the value, so a reader can tell whether they were changed.

use std::hash::{DefaultHasher, Hash, Hasher};

use fastrand::Rng;
use highwater_client::codec;
use highwater_conformance_history::kafka::{Producer, Record};
use highwater_core::batch::{BatchBuilder, Codec};

use super::client::{Client, Failure};
use super::topics::{Partition, Policy};
use crate::records::{self, Decoded};

/// The first versions of Produce with record batches, and with Zstandard.
pub(super) const PRODUCE_BATCHES: i16 = 3;
const PRODUCE_ZSTD: i16 = 7;

/// How many keys a compacted partition's records mostly have. The others are written once, or a few times.
const HOT_KEYS: u32 = 8;
const COLD_KEYS: u32 = 400;

/// A response with more records or bytes than this did not come from what these clients wrote.
pub(super) const RECORDS_MAX: usize = 500_000;
const BYTES_MAX: usize = 256 << 20;

/// How much of a changed key or value a history keeps.
const SHOWN_MAX: usize = 40;

/// The end of a value that is larger than a server's buffers for files and sockets.
const LARGE: &str = "-large";

/// One in so many batches of a topic with large segments has such a value.
const LARGE_ONE_IN: u8 = 48;

/// Its size is between two neighbouring powers of two in this range. The script `cluster_default` limits a batch to 500,000 bytes.
const LARGE_POWERS: std::ops::Range<u32> = 12..18;

/// Draws the records of a batch. Their timestamps are not in order.
pub(super) fn draw(client: &mut Client, partition: &Partition) -> Vec<Record> {
    let policy = partition.policy;
    let count = if client.rng.u8(..8) == 0 { client.rng.usize(4..12) } else { client.rng.usize(1..=2) };
    let now = crate::client::now();
    let record = |_| {
        let keys = if client.rng.bool() { HOT_KEYS } else { COLD_KEYS };
        let key = (policy == Policy::Compacted || client.rng.u8(..4) == 0)
            .then(|| format!("k{}", client.rng.u32(..keys)));
        let is_tombstone = policy == Policy::Compacted && client.rng.u8(..6) == 0;
        let timestamp = Some(now - client.rng.i64(0..600));
        Record { key, value: (!is_tombstone).then(|| client.unique()), timestamp, ..Record::default() }
    };
    let mut records = Vec::from_iter((0..count).map(record));
    // Someone else's cluster may have any `message.max.bytes`.
    if partition.has_one_segment()
        && !client.shared.context.is_shared
        && client.rng.u8(..LARGE_ONE_IN) == 0
        && let Some(value) = &mut records[client.rng.usize(..count)].value
    {
        value.push_str(LARGE);
    }
    records
}

fn hash(value: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn padded(value: &[u8]) -> Vec<u8> {
    let hash = hash(value);
    let padding = if value.ends_with(LARGE.as_bytes()) {
        large_padding(Rng::with_seed(hash))
    } else {
        let length = (hash >> 8) % if hash.is_multiple_of(16) { 280 } else { 40 };
        hash.to_le_bytes().repeat(length as usize / 8)
    };
    [value, b" ", &padding].concat()
}

/// Random bytes, so that a compressed batch is as large.
fn large_padding(mut rng: Rng) -> Vec<u8> {
    let least = 1 << rng.u32(LARGE_POWERS);
    let mut padding = vec![0; rng.usize(least..2 * least)];
    rng.fill(&mut padding);
    padding
}

fn header(value: &[u8]) -> Option<&[u8]> {
    hash(value).is_multiple_of(3).then_some(value)
}

/// Encodes records for this version of Produce, with a random codec.
pub(super) fn encode(
    client: &mut Client,
    records: &[Record],
    producer: Option<&Producer>,
    is_transactional: bool,
    version: i16,
) -> Result<Vec<u8>, Failure> {
    let (mut batch, mut messages) = (BatchBuilder::default(), Vec::new());
    if let Some(producer) = producer {
        batch = batch.producer(producer.id, producer.epoch, producer.sequence);
    }
    if is_transactional {
        batch = batch.transactional();
    }
    for (offset, record) in (0..).zip(records) {
        let (key, value) =
            (record.key.as_deref().map(str::as_bytes), record.value.as_deref().map(str::as_bytes));
        if version < PRODUCE_BATCHES {
            messages.extend(records::message(
                offset,
                0,
                record.timestamp.filter(|_| version == 2),
                key,
                value.map(padded).as_deref(),
            ));
        } else {
            let headers = Vec::from_iter(value.and_then(header).map(|header| ("h", Some(header))));
            batch.record_with_headers(
                record.timestamp.unwrap_or(-1),
                key,
                value.map(padded).as_deref(),
                &headers,
            );
        }
    }
    if version < PRODUCE_BATCHES {
        return Ok(messages);
    }
    let codec = match client.rng.u8(..24) {
        0 => Codec::Gzip,
        1 | 2 => Codec::Snappy,
        3 | 4 => Codec::Lz4,
        5 if version >= PRODUCE_ZSTD => Codec::Zstd,
        _ => Codec::None,
    };
    codec::compressed(batch.build(), codec).map_err(|error| Failure::Unsent(error.to_string()))
}

fn shown(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(SHOWN_MAX)]).into_owned()
}

/// The records from this offset on, and the offset after the last whole batch.
pub(super) fn decode(bytes: &[u8], from: i64) -> Result<(Vec<Record>, Option<i64>), String> {
    let (mut found, mut count, mut size) = (Vec::new(), 0, 0);
    let next = records::decode(bytes, &mut |record: Decoded<'_>| {
        (count, size) =
            (count + 1, size + record.value.map_or(0, <[u8]>::len) + record.key.map_or(0, <[u8]>::len));
        if count > RECORDS_MAX || size > BYTES_MAX || !(0..1 << 62).contains(&record.offset) {
            return Err(format!(
                "record {count} of the response has the offset {}, after {size} bytes",
                record.offset
            ));
        }
        let value = |bytes: &[u8]| {
            let value = bytes.split(|byte| *byte == b' ').next().unwrap_or_default();
            // Message sets have neither leader epochs nor headers.
            match (bytes == padded(value), record.epoch < 0 || record.header == header(value)) {
                (true, true) => shown(value),
                (true, false) => format!("{} with other headers", shown(value)),
                (false, _) => format!("{} with other bytes", shown(value)),
            }
        };
        if record.offset >= from {
            found.push(Record {
                offset: Some(record.offset),
                key: record.key.map(shown),
                value: record.value.map(value),
                timestamp: (record.time >= 0).then_some(record.time),
                leader_epoch: (record.epoch >= 0).then_some(record.epoch),
            });
        }
        Ok(())
    })?;
    Ok((found, next))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_back(bytes: &[u8]) -> String {
        let mut batch = BatchBuilder::default();
        batch.record_with_headers(1, None, Some(bytes), &[]);
        decode(&batch.build(), 0).unwrap().0.remove(0).value.unwrap()
    }

    #[test]
    fn large_values_have_every_size_from_4_to_256_kib() {
        let powers = (0..200).map(|number| padded(format!("p1.{number}{LARGE}").as_bytes()).len().ilog2());
        let found = std::collections::BTreeSet::from_iter(powers);
        assert_eq!(Vec::from_iter(found), [12, 13, 14, 15, 16, 17]);
    }

    #[test]
    fn reader_notices_a_large_value_that_is_cut_off_or_has_its_parts_swapped() {
        let mut names = (0..).map(|number| format!("p1.{number}{LARGE}"));
        let name = names.find(|name| header(name.as_bytes()).is_none()).unwrap();
        let whole = padded(name.as_bytes());
        assert_eq!(read_back(&whole), name);
        let mut swapped = whole.clone();
        swapped[2048..4096].rotate_left(1024);
        for changed in [&whole[..4096], &swapped] {
            assert_eq!(read_back(changed), format!("{name} with other bytes"));
        }
    }
}
