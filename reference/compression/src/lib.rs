//! Record compression and decompression, in the framings that Kafka's clients write.
//!
//! | codec | written | read |
//! |---|---|---|
//! | gzip | one member | concatenated members |
//! | snappy | snappy-java (xerial) framing, 32 KiB blocks | the same, or one raw block as other clients write |
//! | lz4 | the LZ4 frame format, independent 64 KiB blocks | the LZ4 frame format |
//! | zstd | one frame, at the fastest level | concatenated frames |
//!
//! # Invariants
//! - Output never exceeds the caller's limit. One byte more is an error.
//! - No input causes a panic, a hang, or an allocation of more than a constant times that limit.

mod lz4;

use std::borrow::Cow;
use std::fmt;
use std::io::{self, Read, Write};
use std::panic::{UnwindSafe, catch_unwind};

use highwater_core::batch::{self, BatchError, Codec, HEADER_SIZE, RecordBatch};

/// The maximum decompressed size of a batch's records, far more than any broker accepts.
pub const DECOMPRESSED_MAX: usize = 256 << 20;

/// The maximum uncompressed size of a block, as snappy-java writes them.
const XERIAL_BLOCK: usize = 32 << 10;

/// The magic bytes of snappy-java. Two 4-byte versions follow.
const XERIAL: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER: usize = 16;

const ATTRIBUTES_AT: usize = 21;
const LENGTH_AT: usize = 8;
const CODEC_MASK: u8 = 0x07;

/// Why records cannot be decompressed.
#[derive(Debug)]
pub enum CodecError {
    /// The data is not valid for the codec.
    Malformed {
        /// The codec.
        codec: Codec,
        /// The decoder's error message.
        because: String,
    },
    /// The output exceeds the limit.
    TooLarge {
        /// The codec.
        codec: Codec,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The output is not a valid batch.
    Batch(BatchError),
}

impl fmt::Display for CodecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed { codec, because } => {
                write!(f, "the records are not {} as expected: {because}", name(*codec))
            }
            Self::TooLarge { codec, limit } => {
                write!(f, "the records take more than {limit} bytes without {}", name(*codec))
            }
            Self::Batch(error) => write!(f, "{error}"),
        }
    }
}

impl std::error::Error for CodecError {}

/// Kafka's name for a codec.
pub fn name(codec: Codec) -> &'static str {
    match codec {
        Codec::None => "none",
        Codec::Gzip => "gzip",
        Codec::Snappy => "snappy",
        Codec::Lz4 => "lz4",
        Codec::Zstd => "zstd",
    }
}

/// The codec with this name.
pub fn named(name: &str) -> Option<Codec> {
    CODECS.into_iter().find(|codec| self::name(*codec) == name)
}

const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// Compresses `bytes`.
///
/// # Errors
/// If the codec's library fails, which is not expected.
pub fn compress(codec: Codec, bytes: &[u8]) -> Result<Cow<'_, [u8]>, CodecError> {
    guarded(codec, || encode(codec, None, bytes))
}

/// Converts a panic in a codec's library into an error, because brokers run these libraries on client input.
fn guarded<T>(
    codec: Codec,
    run: impl FnOnce() -> Result<T, CodecError> + UnwindSafe,
) -> Result<T, CodecError> {
    catch_unwind(run)
        .unwrap_or_else(|_| Err(CodecError::Malformed { codec, because: "its library panicked".to_owned() }))
}

fn encode(codec: Codec, gzip_level: Option<u32>, bytes: &[u8]) -> Result<Cow<'_, [u8]>, CodecError> {
    let malformed =
        |because: &dyn fmt::Display| CodecError::Malformed { codec, because: because.to_string() };
    let io = |error: io::Error| malformed(&error);
    match codec {
        Codec::None => Ok(Cow::Borrowed(bytes)),
        Codec::Gzip => {
            let level = gzip_level.map(|level| flate2::Compression::new(level.min(9))).unwrap_or_default();
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), level);
            encoder.write_all(bytes).map_err(io)?;
            encoder.finish().map(Cow::Owned).map_err(io)
        }
        Codec::Snappy => {
            let mut out = XERIAL.to_vec();
            // The format version, and the oldest compatible version.
            out.extend_from_slice(&1_i32.to_be_bytes());
            out.extend_from_slice(&1_i32.to_be_bytes());
            let mut encoder = snap::raw::Encoder::new();
            for block in bytes.chunks(XERIAL_BLOCK) {
                let block = encoder.compress_vec(block).map_err(|error| malformed(&error))?;
                // A 32 KiB block compresses to at most twice that size.
                out.extend_from_slice(&(block.len() as u32).to_be_bytes());
                out.extend_from_slice(&block);
            }
            Ok(Cow::Owned(out))
        }
        Codec::Lz4 => {
            let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(
                lz4_flex::frame::FrameInfo::new()
                    .block_size(lz4_flex::frame::BlockSize::Max64KB)
                    .block_mode(lz4_flex::frame::BlockMode::Independent),
                Vec::new(),
            );
            encoder.write_all(bytes).map_err(io)?;
            encoder.finish().map(Cow::Owned).map_err(|error| malformed(&error))
        }
        Codec::Zstd => {
            let level = ruzstd::encoding::CompressionLevel::Fastest;
            Ok(Cow::Owned(ruzstd::encoding::compress_to_vec(bytes, level)))
        }
    }
}

/// Compresses the records of an uncompressed batch, and updates its checksum.
///
/// # Errors
/// If the codec's library fails.
pub fn compressed(batch: Vec<u8>, codec: Codec) -> Result<Vec<u8>, CodecError> {
    match batch.split_first_chunk() {
        Some((header, records)) if codec != Codec::None => assemble(header, records, codec, None),
        _ => Ok(batch),
    }
}

/// Builds a batch from a header and uncompressed records, compressing them with `codec` regardless of the
/// header. Sets the length and checksum. Only gzip supports a level.
///
/// # Errors
/// If the codec's library fails.
pub fn assemble(
    header: &[u8; HEADER_SIZE],
    records: &[u8],
    codec: Codec,
    gzip_level: Option<u32>,
) -> Result<Vec<u8>, CodecError> {
    let payload = guarded(codec, || encode(codec, gzip_level, records))?;
    let mut out = Vec::with_capacity(HEADER_SIZE + payload.len());
    out.extend_from_slice(header);
    out.extend_from_slice(&payload);
    let length = i32::try_from(out.len() - LENGTH_AT - 4);
    let length = length.map_err(|_| CodecError::TooLarge { codec, limit: i32::MAX as usize })?;
    out[LENGTH_AT..LENGTH_AT + 4].copy_from_slice(&length.to_be_bytes());
    out[ATTRIBUTES_AT + 1] = out[ATTRIBUTES_AT + 1] & !CODEC_MASK | codec as u8;
    batch::seal(&mut out);
    Ok(out)
}

/// Decompresses `bytes` to at most `limit` bytes.
///
/// # Errors
/// If the data is not valid for the codec, or exceeds the limit.
pub fn decompress(codec: Codec, bytes: &[u8], limit: usize) -> Result<Cow<'_, [u8]>, CodecError> {
    guarded(codec, || match codec {
        Codec::None => Ok(Cow::Borrowed(bytes)),
        Codec::Gzip => read(codec, flate2::read::MultiGzDecoder::new(bytes), limit),
        Codec::Snappy => snappy(bytes, limit).map(Cow::Owned),
        Codec::Lz4 => read(codec, lz4_flex::frame::FrameDecoder::new(bytes), limit),
        Codec::Zstd => zstd(bytes, limit).map(Cow::Owned),
    })
}

/// Checks what Kafka's Java client demands of a stream beyond [`decompress`]. An LZ4 frame must have
/// independent blocks and an end mark, and cannot be in the legacy format.
///
/// # Errors
/// If that client cannot read it.
#[doc(hidden)]
pub fn check_framing(codec: Codec, bytes: &[u8]) -> Result<(), CodecError> {
    match codec {
        Codec::Lz4 => lz4::check_frame(bytes)
            .map_err(|because| CodecError::Malformed { codec, because: because.to_owned() }),
        Codec::None | Codec::Gzip | Codec::Snappy | Codec::Zstd => Ok(()),
    }
}

/// Returns the batch uncompressed and with a valid checksum, so that its records can be iterated. A batch
/// that is already uncompressed and sound is borrowed as is.
///
/// `bytes` must start with a validated header.
///
/// # Errors
/// If the data is not valid for the codec, exceeds the limit, or does not contain valid records.
pub fn readable(
    bytes: &[u8],
    codec: Codec,
    is_sound: bool,
    limit: usize,
) -> Result<Cow<'_, [u8]>, CodecError> {
    if codec == Codec::None && is_sound {
        return Ok(Cow::Borrowed(bytes));
    }
    let payload = decompress(codec, bytes.get(HEADER_SIZE..).unwrap_or_default(), limit)?;
    let mut batch = Vec::with_capacity(HEADER_SIZE + payload.len());
    batch.extend_from_slice(bytes.get(..HEADER_SIZE).unwrap_or_default());
    batch.extend_from_slice(&payload);
    let length = i32::try_from(batch.len().saturating_sub(LENGTH_AT + 4));
    let length = length.map_err(|_| CodecError::TooLarge { codec, limit })?;
    if let Some(field) = batch.get_mut(LENGTH_AT..LENGTH_AT + 4) {
        field.copy_from_slice(&length.to_be_bytes());
    }
    if let Some(attributes) = batch.get_mut(ATTRIBUTES_AT + 1) {
        *attributes &= !CODEC_MASK;
    }
    batch::seal(&mut batch);
    RecordBatch::parse(&batch).map_err(CodecError::Batch)?;
    Ok(Cow::Owned(batch))
}

fn read<'a>(codec: Codec, decoder: impl Read, limit: usize) -> Result<Cow<'a, [u8]>, CodecError> {
    let mut bytes = Vec::new();
    read_into(&mut bytes, codec, decoder, limit)?;
    Ok(Cow::Owned(bytes))
}

fn read_into(bytes: &mut Vec<u8>, codec: Codec, decoder: impl Read, limit: usize) -> Result<(), CodecError> {
    let read = decoder.take(((limit - bytes.len()) as u64).saturating_add(1)).read_to_end(bytes);
    read.map_err(|error: io::Error| CodecError::Malformed { codec, because: error.to_string() })?;
    if bytes.len() > limit {
        return Err(CodecError::TooLarge { codec, limit });
    }
    Ok(())
}

fn zstd(mut rest: &[u8], limit: usize) -> Result<Vec<u8>, CodecError> {
    use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
    let codec = Codec::Zstd;
    let malformed = |because: String| CodecError::Malformed { codec, because };
    let mut out = Vec::new();
    loop {
        let skipped = match ruzstd::decoding::StreamingDecoder::new(&mut rest) {
            Ok(decoder) => read_into(&mut out, codec, decoder, limit).map(|()| 0)?,
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length, ..
            })) => length as usize,
            Err(error) => return Err(malformed(error.to_string())),
        };
        rest = rest.get(skipped..).ok_or_else(|| malformed("a skippable frame is cut off".to_owned()))?;
        if rest.is_empty() {
            return Ok(out);
        }
    }
}

fn snappy(bytes: &[u8], limit: usize) -> Result<Vec<u8>, CodecError> {
    let codec = Codec::Snappy;
    let malformed =
        |because: &dyn fmt::Display| CodecError::Malformed { codec, because: because.to_string() };
    let mut out = Vec::new();
    let mut block = |bytes: &[u8]| {
        let length = snap::raw::decompress_len(bytes).map_err(|error| malformed(&error))?;
        // One byte of snappy expands to at most 64, so reject a larger declared length before allocating.
        if length > limit.saturating_sub(out.len()) {
            return Err(CodecError::TooLarge { codec, limit });
        }
        if length > bytes.len().saturating_mul(64) {
            return Err(malformed(&format!("{length} bytes are said to be in {}", bytes.len())));
        }
        let decoded = snap::raw::Decoder::new().decompress_vec(bytes).map_err(|error| malformed(&error))?;
        out.extend_from_slice(&decoded);
        Ok(())
    };
    if !bytes.starts_with(XERIAL) {
        block(bytes)?;
        return Ok(out);
    }
    let mut rest = bytes.get(XERIAL_HEADER..).ok_or_else(|| malformed(&"the header is cut off"))?;
    while let Some((length, behind)) = rest.split_first_chunk::<4>() {
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        let (chunk, behind) = length
            .and_then(|length| behind.split_at_checked(length))
            .ok_or_else(|| malformed(&"a block is cut off"))?;
        block(chunk)?;
        rest = behind;
    }
    if !rest.is_empty() {
        return Err(malformed(&"the length of a block is cut off"));
    }
    Ok(out)
}
