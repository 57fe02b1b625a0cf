//! Records in all three of Kafka's formats: message sets (v0 and v1, before Kafka 0.11) and batches (v2), compressed or not.

use highwater_client::codec::{self, DECOMPRESSED_MAX};
use highwater_core::batch::{BatchBuilder, Codec, Record, RecordBatch, Records};

/// The key of records that only pad a batch.
const PADDING: &[u8] = b"padding";

/// Every format begins with an offset and a length, and has its version at the same position.
const PREFIX: usize = 12;
const MAGIC_AT: usize = 16;

/// Bits in a message's attributes.
const CODEC_MASK: u8 = 0x07;
const LOG_APPEND_TIME: u8 = 0x08;

/// A client record in a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) offset: i64,
    /// The leader epoch, or -1 in a message set.
    pub(crate) epoch: i32,
    /// The timestamp, or -1 in v0.
    pub(crate) time: i64,
    pub(crate) value: String,
}

/// A record as it was fetched.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Decoded<'a> {
    pub(crate) offset: i64,
    /// The leader epoch, or -1 in a message set.
    pub(crate) epoch: i32,
    /// The timestamp, or -1 in v0.
    pub(crate) time: i64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    /// The value of its first header.
    pub(crate) header: Option<&'a [u8]>,
}

/// Takes each record. An error ends the decoding.
type Visit<'v> = &'v mut dyn FnMut(Decoded<'_>) -> Result<(), String>;

/// A record to be sent.
#[derive(Debug)]
pub(crate) struct Draft<'a> {
    pub(crate) value: &'a str,
    pub(crate) time: i64,
    /// The number of padding records before it, which consumers skip.
    pub(crate) padding: u8,
    /// Whether the value names its key: `a2` has the key `a`, and `a0` is a tombstone for it.
    pub(crate) is_keyed: bool,
    /// The id, epoch and sequence number of an idempotent producer.
    pub(crate) producer: Option<(i64, i16, i32)>,
}

impl Draft<'_> {
    /// Encodes it in the format that this version of Produce carries.
    pub(crate) fn bytes(&self, version: i16) -> Vec<u8> {
        let padding = (0..self.padding).map(|_| (Some(PADDING), None));
        let (key, number) =
            self.value.split_at(self.value.trim_end_matches(|c: char| c.is_ascii_digit()).len());
        let key = self.is_keyed.then_some(key.as_bytes());
        let value = (key.is_none() || number != "0").then_some(self.value.as_bytes());
        let records = padding.chain([(key, value)]);
        if version < 3 {
            let time = (version == 2).then_some(self.time);
            return (0..)
                .zip(records)
                .flat_map(|(offset, (key, value))| message(offset, 0, time, key, value))
                .collect();
        }
        let mut batch = BatchBuilder::default();
        if let Some((id, epoch, sequence)) = self.producer {
            batch = batch.producer(id, epoch, sequence);
        }
        for (key, value) in records {
            batch.record(self.time, key, value);
        }
        batch.build()
    }
}

/// Encodes a v1 message, or a v0 message if there is no timestamp.
pub(crate) fn message(
    offset: i64,
    attributes: u8,
    time: Option<i64>,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
) -> Vec<u8> {
    let length = |bytes: usize| i32::try_from(bytes).unwrap_or(i32::MAX);
    let mut body = vec![u8::from(time.is_some()), attributes];
    body.extend(time.into_iter().flat_map(i64::to_be_bytes));
    for field in [key, value] {
        body.extend(field.map_or(-1, |bytes| length(bytes.len())).to_be_bytes());
        body.extend(field.unwrap_or_default());
    }
    let crc = crc32fast::hash(&body).to_be_bytes();
    [&offset.to_be_bytes()[..], &length(crc.len() + body.len()).to_be_bytes(), &crc, &body].concat()
}

/// Returns the client records in fetched bytes, and the offset after the last complete batch. A truncated
/// last batch is ignored.
pub(crate) fn read(bytes: &[u8]) -> Result<(Vec<Stored>, Option<i64>), String> {
    let mut found = Vec::new();
    let next = decode(bytes, &mut |Decoded { offset, epoch, time, key, value, .. }| {
        found.extend((key != Some(PADDING)).then(|| Stored { offset, epoch, time, value: text(key, value) }));
        Ok(())
    })?;
    Ok((found, next))
}

/// Like [`read`], but hands over each record whole.
pub(crate) fn decode(bytes: &[u8], visit: Visit<'_>) -> Result<Option<i64>, String> {
    let mut next = None;
    for entry in entries(bytes) {
        let entry = entry?;
        next = Some(match entry.get(MAGIC_AT) {
            Some(0 | 1) => read_message(entry, visit)?,
            _ => read_batch(entry, visit)?,
        });
    }
    Ok(next)
}

/// The complete batches or messages.
fn entries(mut bytes: &[u8]) -> impl Iterator<Item = Result<&[u8], String>> {
    std::iter::from_fn(move || {
        let length = i32::from_be_bytes(*bytes.get(PREFIX - 4..)?.first_chunk()?);
        let Ok(length) = usize::try_from(length) else {
            bytes = &[];
            return Some(Err(format!("a length of {length}")));
        };
        let (entry, rest) = bytes.split_at_checked(PREFIX + length)?;
        bytes = rest;
        Some(Ok(entry))
    })
}

fn text(key: Option<&[u8]>, value: Option<&[u8]>) -> String {
    match (key, value) {
        (Some(key), None) => format!("{}0", String::from_utf8_lossy(key)),
        _ => String::from_utf8_lossy(value.unwrap_or_default()).into_owned(),
    }
}

fn read_batch(bytes: &[u8], visit: Visit<'_>) -> Result<i64, String> {
    let batch = RecordBatch::parse(bytes).map_err(|error| error.to_string())?;
    let header = batch.header();
    codec::check_framing(header.codec(), batch.payload()).map_err(|error| error.to_string())?;
    if !header.is_control() {
        let payload = codec::decompress(header.codec(), batch.payload(), DECOMPRESSED_MAX);
        for record in Records::new(header, &payload.map_err(|error| error.to_string())?) {
            let record = record.map_err(|error| error.to_string())?;
            let Record { offset, timestamp: time, key, value, .. } = record;
            let first_header = record.headers.iter().next().and_then(|header| header.value);
            visit(Decoded { offset, epoch: header.leader_epoch, time, key, value, header: first_header })?;
        }
    }
    Ok(header.end_offset())
}

/// A v0 or v1 message.
struct Message<'a> {
    offset: i64,
    attributes: u8,
    time: Option<i64>,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

impl<'a> Message<'a> {
    fn parse(bytes: &'a [u8]) -> Result<Self, String> {
        let (message, crc) = Self::fields(bytes).ok_or("a message shorter than its fields")?;
        if crc != crc32fast::hash(&bytes[MAGIC_AT..]) {
            return Err(format!("a wrong checksum at offset {}", message.offset));
        }
        Ok(message)
    }

    fn fields(mut bytes: &'a [u8]) -> Option<(Self, u32)> {
        fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
            bytes.split_off(..N)?.try_into().ok()
        }
        let offset = i64::from_be_bytes(take(&mut bytes)?);
        take::<4>(&mut bytes)?;
        let crc = u32::from_be_bytes(take(&mut bytes)?);
        let [magic, attributes] = take(&mut bytes)?;
        let time = if magic == 0 { None } else { Some(i64::from_be_bytes(take(&mut bytes)?)) };
        let [mut key, mut value] = [None, None];
        for field in [&mut key, &mut value] {
            if let Ok(length) = usize::try_from(i32::from_be_bytes(take(&mut bytes)?)) {
                *field = Some(bytes.split_off(..length)?);
            }
        }
        Some((Self { offset, attributes, time, key, value }, crc))
    }

    fn decoded(&self) -> Decoded<'a> {
        let Self { offset, time, key, value, .. } = *self;
        Decoded { offset, epoch: -1, time: time.unwrap_or(-1), key, value, header: None }
    }
}

fn read_message(bytes: &[u8], visit: Visit<'_>) -> Result<i64, String> {
    let outer = Message::parse(bytes)?;
    let next = outer.offset.saturating_add(1);
    let codec = match outer.attributes & CODEC_MASK {
        0 => {
            visit(outer.decoded())?;
            return Ok(next);
        }
        1 => Codec::Gzip,
        2 => Codec::Snappy,
        3 => Codec::Lz4,
        other => return Err(format!("the codec {other} in a message set")),
    };
    // A compressed message wraps a message set, and has the offset of its last message.
    let set = codec::decompress(codec, outer.value.unwrap_or_default(), DECOMPRESSED_MAX);
    let set = set.map_err(|error| error.to_string())?;
    let inner: Vec<Message<'_>> =
        entries(&set).map(|entry| Message::parse(entry?)).collect::<Result<_, _>>()?;
    let shift = inner.last().map_or(0, |last| outer.offset.saturating_sub(last.offset));
    for message in inner {
        let time = if outer.attributes & LOG_APPEND_TIME == 0 { message.time } else { outer.time };
        visit(Message { offset: message.offset.saturating_add(shift), time, ..message }.decoded())?;
    }
    Ok(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(bytes: &[u8]) -> (Vec<(i64, String)>, Option<i64>) {
        let (found, next) = read(bytes).expect("records");
        (found.into_iter().map(|record| (record.offset, record.value)).collect(), next)
    }

    #[test]
    fn each_format_is_read_back_without_its_padding_and_its_cut_off_tail() {
        for (version, magic) in [(1, 0), (2, 1), (3, 2)] {
            let mut bytes =
                Draft { value: "a", time: 7, padding: 2, is_keyed: false, producer: None }.bytes(version);
            assert_eq!(bytes[MAGIC_AT], magic);
            bytes.extend_from_within(..20);
            assert_eq!(values(&bytes), (vec![(2, "a".to_owned())], Some(3)), "Produce v{version}");
        }
    }

    #[test]
    fn compressed_message_counts_back_from_its_own_offset() {
        let set =
            [message(0, 0, Some(1), None, Some(b"a")), message(1, 0, Some(2), None, Some(b"b"))].concat();
        let packed = codec::compress(Codec::Gzip, &set).expect("gzip");
        let bytes = message(11, 1, Some(2), None, Some(&packed));
        assert_eq!(values(&bytes), (vec![(10, "a".to_owned()), (11, "b".to_owned())], Some(12)));
    }

    #[test]
    fn damaged_message_is_an_error() {
        let mut bytes = message(4, 0, Some(1), None, Some(b"a"));
        *bytes.last_mut().expect("its value") ^= 1;
        assert_eq!(read(&bytes), Err("a wrong checksum at offset 4".to_owned()));
    }
}
