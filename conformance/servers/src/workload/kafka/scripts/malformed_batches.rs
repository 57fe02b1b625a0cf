//! Batches that no consumer could read, and that a leader must refuse.

use highwater_core::batch::{self, BatchBuilder, Codec};
use highwater_wire::ErrorCode;

use super::codec_formats::with_linked_blocks;
use super::records::{batch_from, batch_of, compressed};
use super::rewrites::{COUNT, LAST_OFFSET_DELTA};
use super::script::{LONG_MS, Script};
use crate::client::now;
use crate::records;
use crate::workload::scripts::{Step, same};

/// Where a batch has its length, which counts the bytes after it.
const LENGTH: std::ops::Range<usize> = 8..batch::SIZE_FIELD_END;

/// The batch with this after its header, and with a correct length and checksum.
pub(super) fn refilled(bytes: &[u8], payload: &[u8]) -> Vec<u8> {
    let mut bytes = [&bytes[..batch::HEADER_SIZE], payload].concat();
    let length = (bytes.len() - LENGTH.end) as u32;
    bytes[LENGTH].copy_from_slice(&length.to_be_bytes());
    batch::seal(&mut bytes);
    bytes
}

/// Records with one wrong field each. As a varint, a small number is doubled, and 1 stands for -1.
fn malformed_records() -> [(&'static str, Vec<u8>); 12] {
    // The attributes and both deltas, a key or value of one byte, and no headers.
    const START: &[u8] = &[0, 0, 0];
    const FIELD: &[u8] = &[2, b'k'];
    const END: &[u8] = &[0];
    const OVERLONG: &[u8] = &[40, b'k'];
    let record = |fields: &[&[u8]]| [vec![2 * fields.concat().len() as u8], fields.concat()].concat();
    let sized = |length: u8| [&[length][..], START, FIELD, FIELD, END].concat();
    [
        ("a record that is longer than its length", sized(14)),
        ("a record that ends after its batch", sized(18)),
        ("a record with a negative length", sized(15)),
        ("a byte after a record's headers", record(&[START, FIELD, FIELD, END, END])),
        ("a key that ends after its record", record(&[START, OVERLONG, FIELD, END])),
        ("a value that ends after its record", record(&[START, FIELD, OVERLONG, END])),
        ("a negative number of headers", record(&[START, FIELD, FIELD, &[1]])),
        ("fewer headers than a record counts", record(&[START, FIELD, FIELD, &[4], FIELD, FIELD])),
        ("a header with a null key", record(&[START, FIELD, FIELD, &[2, 1], FIELD])),
        ("a header that ends after its record", record(&[START, FIELD, FIELD, &[2], FIELD, OVERLONG])),
        ("a varint of six bytes", record(&[START, &[0x82], &[0x80; 4], &[0, b'k'], FIELD, END])),
        ("a varlong of eleven bytes", record(&[&[0], &[0x80; 10], &[0, 0], FIELD, FIELD, END])),
    ]
}

/// A consumer could not get past any of these. Kafka reads a compressed record whole only if the topic has another codec.
pub(super) async fn refuse_malformed(s: &mut Script) -> Step {
    let (valid, invalid) = (batch_of("k", &[now()]), ErrorCode::INVALID_RECORD);
    for (step, record) in malformed_records() {
        for codec in [Codec::None, Codec::Gzip] {
            s.gets(step, s.produce(compressed(refilled(&valid, &record), codec)), invalid).await?;
        }
    }
    for (step, count, last_offset_delta) in [
        ("a batch without records", 0_i32, 0_i32),
        ("a batch without offsets", 0, -1),
        ("a negative number of records", -1, 0),
    ] {
        let mut header = valid.clone();
        header[COUNT - 3..=COUNT].copy_from_slice(&count.to_be_bytes());
        header[LAST_OFFSET_DELTA - 3..=LAST_OFFSET_DELTA].copy_from_slice(&last_offset_delta.to_be_bytes());
        s.gets(step, s.produce(refilled(&header, &[])), invalid).await?;
    }
    for time in [None, Some(now())] {
        let message = records::message(0, 0, time, Some(b"k"), Some(&[b'v'; 100]));
        s.gets("a message in an old format", s.produce(message), invalid).await?;
    }
    Ok(())
}

/// None of these adds a record, whatever its error is.
pub(super) async fn unreadable_batches(s: &mut Script) -> Step {
    /// Places in a batch: its format, and the low byte of its attributes.
    const MAGIC: usize = 16;
    const CODEC: usize = 22;
    s.attempt.rely_on_leader();
    let (node, id) = (s.client.any_node(), s.producer_id().await?);
    s.create_replicas(&[node], &[]).await?;
    let from = |sequence| batch_from(BatchBuilder::default().producer(id, 0, sequence), "k", &[now()]);
    s.append(s.produce(from(0)), 0).await?;
    let changed = |place: usize, value| {
        let mut bytes = from(1);
        bytes[place] = value;
        batch::seal(&mut bytes);
        bytes
    };
    let sized = |length: i32| {
        let mut bytes = from(1);
        bytes[LENGTH].copy_from_slice(&length.to_be_bytes());
        bytes
    };
    let cut = |codec, lost: usize| {
        let bytes = compressed(from(1), codec);
        refilled(&bytes, &bytes[batch::HEADER_SIZE..bytes.len() - lost])
    };
    let invalid = [
        ("a negative length", sized(-1)),
        ("a length that ends within its header", sized(20)),
        // All of its records can be read before the error shows.
        ("half a gzip trailer", cut(Codec::Gzip, 4)),
        ("a part of a snappy block", cut(Codec::Snappy, 1)),
        ("a part of an LZ4 block", cut(Codec::Lz4, 8)),
        ("a part of a Zstandard block", cut(Codec::Zstd, 8)),
        ("an LZ4 frame without its end mark", cut(Codec::Lz4, 4)),
        ("linked LZ4 blocks", with_linked_blocks(&from(1))),
        ("an unknown codec", changed(CODEC, 7)),
        ("an unknown format", changed(MAGIC, 3)),
        ("a second batch in an unknown format", [from(1), changed(MAGIC, 3)].concat()),
    ];
    for (step, bytes) in invalid {
        let code = s.once(node, s.produce(bytes), LONG_MS).await?.map(|(code, _)| code);
        same(&format!("whether a batch with {step} is accepted"), code == Some(ErrorCode::NONE), false)?;
    }
    s.append(s.produce(from(1)), 1).await
}
