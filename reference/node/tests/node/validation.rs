//! Every record of a batch is validated, in every codec, and stored as the topic requires.

use highwater_compression::{compressed, readable};
use highwater_core::batch::{BatchBuilder, Codec, HEADER_SIZE, RecordBatch, seal};
use highwater_core::partition::{Acks, PartitionError};

use crate::cluster::{batch_request, produced, settled_with};

const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
const NOW: i64 = 1_700_000_000_000;

/// Creates a topic with these settings. The closure produces a batch and returns it as stored.
fn topic(configs: &[(&str, &str)]) -> impl FnMut(Vec<u8>) -> Result<Vec<u8>, PartitionError> + use<> {
    let mut cluster = settled_with(|config| config.clock_origin_ms = NOW);
    let partition = cluster.create_topic_with(1, "t", &[&[1, 2]], configs)[0];
    move |bytes| {
        let offset = produced(cluster.ask(1, batch_request(partition, Acks::All, 5_000, bytes.into())))?;
        Ok(cluster.fetch(1, partition, offset, 0).1.to_vec())
    }
}

/// Records with these timestamps and keys.
fn batch(records: &[(i64, Option<&str>)], codec: Codec) -> Vec<u8> {
    let mut batch = BatchBuilder::default();
    for (timestamp, key) in records {
        batch.record(*timestamp, key.map(str::as_bytes), Some(&[b'x'; 40]));
    }
    compressed(batch.build(), codec).expect("compressed")
}

/// A batch's codec and everything its checksum covers, decompressed.
fn opened(bytes: &[u8]) -> (Codec, Vec<u8>) {
    let codec = RecordBatch::parse(bytes).expect("sound").header().codec();
    (codec, readable(bytes, codec, true, 1 << 20).expect("readable")[21..].to_vec())
}

#[test]
fn maximum_timestamp_is_that_of_the_records() {
    let mut store = topic(&[]);
    for codec in CODECS {
        let right = batch(&[(5, None), (9, None), (7, None)], codec);
        for claimed in [9, -1, 7, i64::MAX] {
            let mut sent = right.clone();
            sent[35..43].copy_from_slice(&claimed.to_be_bytes());
            seal(&mut sent);
            assert_eq!(store(sent).expect("stored")[17..], right[17..], "{codec:?}, {claimed}");
        }
    }
}

#[test]
fn every_record_needs_a_timestamp_in_range_and_in_a_compacted_topic_a_key() {
    let mut store =
        topic(&[("message.timestamp.before.max.ms", "60000"), ("cleanup.policy", "delete, compact")]);
    let key = Some("");
    for codec in CODECS {
        for (records, expected) in [
            ([(1_000, key), (NOW, key)], Some(PartitionError::InvalidTimestamp)),
            ([(NOW, key), (NOW, None)], Some(PartitionError::InvalidRecord)),
            ([(NOW, None), (2 * NOW, key)], Some(PartitionError::InvalidTimestamp)),
            ([(-1, key), (NOW, key)], None),
        ] {
            assert_eq!(store(batch(&records, codec)).err(), expected, "{codec:?}, {records:?}");
        }
    }
}

#[test]
fn compressed_batch_that_consumers_could_not_read_is_refused() {
    let mut store = topic(&[]);
    for codec in &CODECS[1..] {
        let mut not_compressed = batch(&[(1, None)], Codec::None);
        not_compressed[22] |= *codec as u8;
        let mut claims_two = batch(&[(1, None)], *codec);
        (claims_two[26], claims_two[60]) = (1, 2);
        for mut sent in [not_compressed, claims_two] {
            seal(&mut sent);
            assert_eq!(store(sent), Err(PartitionError::InvalidRecord), "{codec:?}");
        }
    }
}

#[test]
fn oddities_that_kafka_accepts_are_accepted() {
    let mut store = topic(&[]);
    let right = batch(&[(1, None), (1, None)], Codec::None);
    let second = batch(&[(1, None)], Codec::None).len();
    let mut misnumbered = right.clone();
    misnumbered[second + 3] = 0;
    let stored = store(compressed(misnumbered, Codec::Gzip).expect("compressed")).expect("stored");
    assert_eq!(opened(&stored).1, right[21..]);

    let frame = |part| highwater_compression::compress(Codec::Zstd, part).expect("compressed");
    let skippable = [0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9];
    let mut frames =
        [&right[..HEADER_SIZE], &frame(&right[HEADER_SIZE..second]), &skippable, &frame(&right[second..])]
            .concat();
    let length = frames.len() as u32 - 12;
    frames[8..12].copy_from_slice(&length.to_be_bytes());
    frames[22] |= Codec::Zstd as u8;
    seal(&mut frames);
    assert_eq!(opened(&store(frames).expect("stored")).1, right[21..]);

    let mut builder = BatchBuilder::default();
    builder.record_with_headers(1, None, None, &[("k", None)]);
    let mut latin1 = builder.build();
    *latin1.iter_mut().nth_back(1).expect("the header's key") = 0xe4;
    seal(&mut latin1);
    assert_eq!(store(latin1.clone()).expect("stored")[17..], latin1[17..]);
}

#[test]
fn batches_are_stored_in_the_codec_of_the_topic() {
    for (name, wanted) in ["uncompressed", "gzip", "snappy", "lz4", "zstd"].into_iter().zip(CODECS) {
        let mut store = topic(&[("compression.type", name)]);
        for codec in CODECS {
            let sent = batch(&[(5, Some("k")), (3, None)], codec);
            assert_eq!(opened(&store(sent.clone()).expect("stored")), (wanted, opened(&sent).1));
        }
    }
}

#[test]
fn size_limit_holds_after_recompression_too() {
    let sent = batch(&[(1, None); 50], Codec::Gzip);
    assert!(sent.len() < 1_000);
    let mut store = topic(&[("compression.type", "uncompressed"), ("max.message.bytes", "1000")]);
    assert_eq!(store(sent), Err(PartitionError::MessageTooLarge));
}
