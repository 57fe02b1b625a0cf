//! Scripts with compressed batches as other clients write them: in other formats of each codec, and with much more in them.

use std::io::Write;

use highwater_core::batch::{BatchBuilder, Codec, HEADER_SIZE};
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use super::malformed_batches::refilled;
use super::records::{batch_of, compressed};
use super::rewrites::contents;
use super::script::Script;
use crate::client::now;
use crate::workload::scripts::{Stage, Step, same};

/// The magic number and the two versions of snappy-java's stream.
const XERIAL: &[u8] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";

fn raw_snappy(bytes: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(bytes).expect("a few records")
}

fn snappy_blocks(bytes: &[u8]) -> Vec<u8> {
    let blocks = bytes.chunks(100).map(raw_snappy);
    let framed = blocks.flat_map(|block| [(block.len() as u32).to_be_bytes().into(), block]);
    std::iter::once(XERIAL.to_vec()).chain(framed).flatten().collect()
}

fn lz4(bytes: &[u8], info: FrameInfo) -> Vec<u8> {
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(bytes).expect("a write to memory");
    encoder.finish().expect("a write to memory")
}

/// A single segment with its size and no checksum, as libzstd writes for one call. Its only block is not compressed.
fn zstd_with_size(bytes: &[u8]) -> Vec<u8> {
    let size = bytes.len() as u32;
    [b"\x28\xb5\x2f\xfd\xa0", &size.to_le_bytes()[..], &(size << 3 | 1).to_le_bytes()[..3], bytes].concat()
}

/// The batch with this in place of its records.
fn with_payload(plain: &[u8], codec: Codec, payload: &[u8]) -> Vec<u8> {
    refilled(&compressed(plain.to_vec(), codec), payload)
}

/// The batch in a valid LZ4 frame that Kafka's Java consumer cannot read.
pub(super) fn with_linked_blocks(plain: &[u8]) -> Vec<u8> {
    with_payload(
        plain,
        Codec::Lz4,
        &lz4(&plain[HEADER_SIZE..], FrameInfo::new().block_mode(BlockMode::Linked)),
    )
}

fn plain_batch() -> Vec<u8> {
    let mut batch = BatchBuilder::default();
    for key in [b"a", b"b", b"c"] {
        batch.record(now(), Some(key), Some(&key.repeat(90)));
    }
    batch.build()
}

fn formats(plain: &[u8]) -> [(&'static str, Vec<u8>); 5] {
    let records = &plain[HEADER_SIZE..];
    let large = FrameInfo::new().block_size(BlockSize::Max4MB).content_checksum(true);
    let sized = FrameInfo::new().content_size(Some(records.len() as u64)).block_checksums(true);
    [
        ("snappy without snappy-java's framing", Codec::Snappy, raw_snappy(records)),
        ("snappy in several blocks", Codec::Snappy, snappy_blocks(records)),
        ("LZ4 with blocks of 4 MiB and a content checksum", Codec::Lz4, lz4(records, large)),
        ("LZ4 with its content size and block checksums", Codec::Lz4, lz4(records, sized)),
        ("Zstandard with its content size", Codec::Zstd, zstd_with_size(records)),
    ]
    .map(|(name, codec, payload)| (name, with_payload(plain, codec, &payload)))
}

/// The topic's codec makes the leader decompress each batch.
pub(super) async fn codec_formats(s: &mut Script) -> Step {
    s.create_as(s.topic(1, 1, &[("compression.type", "uncompressed")])).await?;
    let plain = plain_batch();
    for (step, bytes) in formats(&plain) {
        let offset = s.ok(step, s.produce(bytes)).await?.base_offset;
        let stored = s.read(step, s.fetch(offset)).await?.records.unwrap_or_default();
        same(&format!("the records of {step}"), contents(&stored, offset), contents(&plain, 0))?;
    }
    Ok(())
}

/// `max.message.bytes` limits a batch as it is sent, and not its records.
pub(super) async fn large_payloads(s: &mut Script) -> Step {
    /// These have about 1.6 MB.
    const RECORDS: i64 = 4400;
    let node = s.client.any_node();
    s.create_replicas(&[node], &[("max.message.bytes", "500000"), ("segment.bytes", "1048576")]).await?;
    s.await_stage(Stage::Busy).await?;
    let began = now();
    for (number, codec) in (0..).zip([Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd]) {
        let last = began + 2 * number + 1;
        let times = [vec![last - 1; RECORDS as usize - 1], vec![last]].concat();
        s.append(s.produce(compressed(batch_of("k", &times), codec)), number * RECORDS).await?;
        same("the offset of a large batch's last record", s.offset(last).await?, (number + 1) * RECORDS - 1)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_format_has_the_same_records() {
        let plain = plain_batch();
        assert_eq!(contents(&plain, 0).map(|all| all.len()), Ok(3));
        for (name, bytes) in formats(&plain) {
            assert_eq!(contents(&bytes, 0), contents(&plain, 0), "{name}");
        }
    }

    #[test]
    fn reader_refuses_linked_lz4_blocks() {
        let error = contents(&with_linked_blocks(&plain_batch()), 0).unwrap_err();
        assert!(error.contains("linked blocks"), "{error}");
    }
}
