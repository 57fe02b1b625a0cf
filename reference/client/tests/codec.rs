//! Tests compression and decompression, in the framings that Kafka's clients use.

use highwater_client::codec::{CodecError, check_framing, compress, compressed, decompress, readable};
use highwater_core::batch::{BatchBuilder, Codec, RecordBatch};
use proptest::prelude::*;

const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn any_bytes_come_back_from_every_codec(bytes in proptest::collection::vec(0..4_u8, 0..200_000)) {
        for codec in CODECS {
            let small = compress(codec, &bytes).expect("compresses");
            let back = decompress(codec, &small, bytes.len()).expect("decompresses");
            prop_assert!(back == bytes, "{codec:?}");
        }
    }

    #[test]
    fn any_bytes_that_are_not_compressed_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        for codec in CODECS {
            let _ = decompress(codec, &bytes, 1 << 16);
        }
    }
}

#[test]
fn snappy_begins_as_snappy_java_does() {
    let bytes = compress(Codec::Snappy, &[7; 40_000]).expect("compresses");
    assert_eq!(bytes[..16], *b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01");
    let first = u32::from_be_bytes([bytes[16], bytes[17], bytes[18], bytes[19]]) as usize;
    let second = &bytes[20 + first..];
    assert_eq!(u32::from_be_bytes([second[0], second[1], second[2], second[3]]) as usize, second.len() - 4);
}

#[test]
fn lz4_and_zstd_begin_with_their_magic() {
    assert_eq!(compress(Codec::Lz4, b"a").expect("compresses")[..4], 0x184d_2204_u32.to_le_bytes());
    assert_eq!(compress(Codec::Zstd, b"a").expect("compresses")[..4], 0xfd2f_b528_u32.to_le_bytes());
}

#[test]
fn one_byte_more_than_the_limit_is_refused() {
    for codec in &CODECS[1..] {
        let bytes = compress(*codec, &[0; 1000]).expect("compresses");
        assert!(matches!(decompress(*codec, &bytes, 999), Err(CodecError::TooLarge { .. })), "{codec:?}");
    }
}

#[test]
fn compressed_batch_is_sound_and_reads_as_before() {
    let mut builder = BatchBuilder::default();
    for number in 0..100 {
        builder.record(number, Some(b"key"), Some(b"the same value"));
    }
    let plain = builder.build();
    for codec in CODECS {
        let batch = compressed(plain.clone(), codec).expect("compresses");
        let parsed = RecordBatch::parse(&batch).expect("a sound batch");
        assert_eq!((parsed.header().codec(), parsed.header().count), (codec, 100));
        let back = readable(&batch, codec, true, 1 << 20).expect("readable");
        assert_eq!(back, plain, "{codec:?}");
    }
}

/// An LZ4 frame with a compressed and an uncompressed block. Only its lengths are valid.
fn lz4_frame(flags: u8) -> Vec<u8> {
    let field = |flag: u8, size: usize| vec![0xff; if flags & flag == 0 { 0 } else { size }];
    let block = |length: u32| [&length.to_le_bytes()[..], b"abc", &field(0x10, 4)].concat();
    let descriptor = [&[0x04, 0x22, 0x4d, 0x18, flags, 0x40][..], &field(0x08, 8), &[0xff]].concat();
    [descriptor, block(3), block(1 << 31 | 3), vec![0; 4], field(0x04, 4)].concat()
}

#[test]
fn only_a_whole_lz4_frame_has_kafkas_framing() {
    let optional_fields = (0..8).map(|fields| lz4_frame(0x60 | fields << 2));
    for frame in optional_fields.chain([compress(Codec::Lz4, &[7; 150_000]).expect("compresses").to_vec()]) {
        check_framing(Codec::Lz4, &frame).expect("a whole frame");
        for length in 0..frame.len() {
            assert!(check_framing(Codec::Lz4, &frame[..length]).is_err(), "{length} bytes of {frame:x?}");
        }
    }
}

#[test]
fn linked_lz4_blocks_and_the_legacy_format_are_refused() {
    let legacy = b"\x02\x21\x4c\x18\x02\0\0\0\x10x".to_vec();
    for (frame, cause) in [(lz4_frame(0x40), "linked blocks"), (legacy, "magic number")] {
        let error = check_framing(Codec::Lz4, &frame).expect_err(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }
}
