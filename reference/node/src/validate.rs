//! Validates a producer's batch and converts it to its stored form.
//!
//! The header is not trusted: every record is read, compressed or not. The batch is stored unchanged unless
//! its maximum timestamp is wrong, the topic requires another codec, or its compressed records are
//! misnumbered.

use std::borrow::Cow;

use highwater_compression::{CodecError, DECOMPRESSED_MAX};
use highwater_core::batch::{
    self, BatchBuilder, BatchError, BatchHeader, Codec, RecordBatch, RecordError, Records, TimestampType,
};
use highwater_core::partition::PartitionError;

use crate::message::Refusal;
use crate::settings::TopicSettings;

/// No timestamp.
pub(crate) const NO_TIMESTAMP: i64 = -1;

/// A batch that may be appended once it has its offsets.
pub(crate) struct Valid<'a> {
    pub(crate) bytes: Cow<'a, [u8]>,
    pub(crate) count: u32,
}

/// The remaining bytes that one request's batches may decompress to. Bounds the time the node spends on a
/// request.
#[derive(Debug)]
pub(crate) struct Budget(usize);

impl Default for Budget {
    fn default() -> Self {
        Self(DECOMPRESSED_MAX)
    }
}

impl Budget {
    fn decompress<'a>(&mut self, batch: &RecordBatch<'a>) -> Result<Cow<'a, [u8]>, Refusal> {
        let (codec, stream) = (batch.header().codec(), batch.payload());
        // The batch may be stored as it is, and consumers could not get past it.
        highwater_compression::check_framing(codec, stream)
            .map_err(|error| refused(PartitionError::InvalidRecord, error))?;
        match highwater_compression::decompress(codec, stream, self.0) {
            Ok(payload) => {
                self.0 = self.0.saturating_sub(payload.len());
                Ok(payload)
            }
            Err(CodecError::TooLarge { .. }) => {
                self.0 = 0;
                let message = format!(
                    "the records of this request take more than {DECOMPRESSED_MAX} bytes uncompressed; send smaller requests"
                );
                Err(refused(PartitionError::MessageTooLarge, message))
            }
            Err(error) => {
                // We don't know how much was decoded before the error. Halving bounds the total and leaves
                // room for other batches.
                self.0 /= 2;
                Err(refused(PartitionError::InvalidRecord, error))
            }
        }
    }
}

/// Validates a producer's data for one partition. It must be a single batch, as Kafka requires since format
/// 2.
pub(crate) fn validate<'a>(
    sent: &'a [u8],
    settings: &TopicSettings,
    now_ms: i64,
    budget: &mut Budget,
) -> Result<Valid<'a>, Refusal> {
    let batch = one_batch(sent)?;
    let header = batch.header();
    let sent = &sent[..header.size];
    check_size(header.size, settings, "")?;
    check_header(header)?;
    let payload = budget.decompress(&batch)?;
    let records = Records::new(header, &payload);
    let codec = settings.compression.unwrap_or(header.codec());
    let is_misnumbered = |record| matches!(record, Err(RecordError::OffsetDelta { .. }));
    let (mut bytes, latest) = match check_records(records.clone(), settings, now_ms) {
        Ok(latest) if codec == header.codec() => (Cow::Borrowed(sent), latest),
        Ok(latest) => (compress(sent, &payload, codec, settings)?, latest),
        // Some old clients leave the offset deltas of compressed records at 0. Kafka renumbers them too.
        Err(_) if header.codec() != Codec::None && records.clone().any(is_misnumbered) => {
            let latest = check_records(records.clone().renumbered(), settings, now_ms)?;
            let rebuilt = rebuild(header, records.renumbered());
            (compress(&rebuilt, &rebuilt[batch::HEADER_SIZE..], codec, settings)?, latest)
        }
        Err(refusal) => return Err(refusal),
    };
    if latest != header.max_timestamp {
        batch::set_max_timestamp(bytes.to_mut(), latest);
    }
    Ok(Valid { bytes, count: header.count.cast_unsigned() })
}

/// Returns the batch at the start of `sent`. As in Kafka, a trailing partial batch is dropped.
fn one_batch(sent: &[u8]) -> Result<RecordBatch<'_>, Refusal> {
    let mut batches = batch::batches(sent);
    let batch = batches.next().unwrap_or(Err(BatchError::Empty)).map_err(unsound)?;
    match batches.next() {
        None | Some(Err(BatchError::Truncated { .. })) => Ok(batch),
        Some(Err(error)) => Err(unsound(error)),
        Some(Ok(_)) => {
            Err(refused(PartitionError::InvalidRecord, "found several batches, expected one per partition"))
        }
    }
}

fn check_size(size: usize, settings: &TopicSettings, when: &str) -> Result<(), Refusal> {
    let largest = settings.max_message_bytes;
    if size <= largest {
        return Ok(());
    }
    let message = format!(
        "found a batch of {size} bytes{when}, expected at most {largest} (max.message.bytes of the topic)"
    );
    Err(refused(PartitionError::MessageTooLarge, message))
}

fn check_header(header: &BatchHeader) -> Result<(), Refusal> {
    if header.is_control() {
        return Err(unsound(BatchError::Control));
    }
    if !header.is_dense() {
        return Err(unsound(BatchError::Sparse {
            count: header.count,
            last_offset_delta: header.last_offset_delta,
        }));
    }
    if header.base_offset != 0 {
        let message = format!("found base offset {}, expected 0 from a producer", header.base_offset);
        return Err(refused(PartitionError::InvalidRecord, message));
    }
    if header.timestamp_type() == TimestampType::LogAppendTime {
        let message = "found timestamp type LogAppendTime, expected CreateTime from a producer";
        return Err(refused(PartitionError::InvalidTimestamp, message));
    }
    Ok(())
}

/// Checks every record, and returns the largest timestamp. As in Kafka, a bad timestamp outranks another record's missing key.
fn check_records(records: Records<'_>, settings: &TopicSettings, now_ms: i64) -> Result<i64, Refusal> {
    let allowed = settings.timestamps_around(now_ms);
    let checks_time = settings.timestamp_type == TimestampType::CreateTime;
    let (mut latest, mut keyless) = (NO_TIMESTAMP, None);
    for (index, record) in (0..).zip(records) {
        let record = record.map_err(|error| unsound(BatchError::Record { index, error }))?;
        let timestamp = record.timestamp;
        if settings.compaction.is_some() && record.key.is_none() {
            keyless.get_or_insert(index);
        } else if checks_time && timestamp != NO_TIMESTAMP && !allowed.contains(&timestamp) {
            let (from, to) = allowed.into_inner();
            let message = format!(
                "record {index}: found timestamp {timestamp}, expected {from} to {to} (message.timestamp.before.max.ms, message.timestamp.after.max.ms)"
            );
            return Err(refused(PartitionError::InvalidTimestamp, message));
        }
        latest = latest.max(timestamp);
    }
    let Some(index) = keyless else { return Ok(latest) };
    let message =
        format!("record {index}: found no key, expected one in a topic with cleanup.policy=compact");
    Err(refused(PartitionError::InvalidRecord, message))
}

/// Builds an uncompressed batch from these validated records, keeping the producer fields.
fn rebuild(header: &BatchHeader, records: Records<'_>) -> Vec<u8> {
    let mut batch =
        BatchBuilder::default().producer(header.producer_id, header.producer_epoch, header.base_sequence);
    if header.is_transactional() {
        batch = batch.transactional();
    }
    for record in records.flatten() {
        let headers: Vec<_> = record.headers.iter().map(|header| (header.key, header.value)).collect();
        batch.record_with_headers(record.timestamp, record.key, record.value, &headers);
    }
    batch.build()
}

/// Builds a batch from the header of `batch` and these records, compressed.
fn compress(
    batch: &[u8],
    records: &[u8],
    codec: Codec,
    settings: &TopicSettings,
) -> Result<Cow<'static, [u8]>, Refusal> {
    let header = batch.first_chunk().ok_or_else(|| unsound(BatchError::Empty))?;
    let bytes = highwater_compression::assemble(header, records, codec, settings.gzip_level);
    let bytes = bytes.map_err(|error| refused(PartitionError::InvalidRecord, error))?;
    check_size(bytes.len(), settings, " in the topic's compression.type")?;
    Ok(bytes.into())
}

pub(crate) fn refused(error: PartitionError, message: impl ToString) -> Refusal {
    Refusal { error, message: Some(message.to_string().into()) }
}

/// The refusal for bytes that are not a valid producer batch.
fn unsound(error: BatchError) -> Refusal {
    let code = match error {
        BatchError::UnknownCodec { .. } => PartitionError::UnsupportedCompressionType,
        BatchError::Length { .. } | BatchError::Checksum { .. } => PartitionError::CorruptMessage,
        _ => PartitionError::InvalidRecord,
    };
    refused(code, error)
}
