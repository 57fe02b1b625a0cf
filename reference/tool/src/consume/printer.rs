//! Prints records as Kafka's `DefaultMessageFormatter` does.

use std::io::Write;

use bytes::Bytes;
use highwater_client::consumer::ConsumedRecord;
use highwater_core::batch::TimestampType;
use highwater_wire::Str;

use super::ConsumeArgs;
use crate::ToolError;
use crate::settings::Settings;

/// How records are printed.
#[derive(Debug)]
pub(super) struct Printer {
    timestamp: bool,
    partition: bool,
    offset: bool,
    epoch: bool,
    headers: bool,
    key: bool,
    value: bool,
    key_separator: String,
    line_separator: String,
    headers_separator: String,
    null: String,
    key_decoder: Decoder,
    value_decoder: Decoder,
}

impl Printer {
    pub(super) fn new(args: &ConsumeArgs, err: &mut dyn Write) -> Result<Self, ToolError> {
        let mut settings = Settings::load(args.formatter_config.as_deref(), &args.formatter_property)?;
        let mut flag = |key: &str, default: bool| settings.flag(key).map(|flag| flag.unwrap_or(default));
        let printer = Self {
            timestamp: flag("print.timestamp", false)?,
            partition: flag("print.partition", false)?,
            offset: flag("print.offset", false)?,
            epoch: flag("print.epoch", false)?,
            headers: flag("print.headers", false)?,
            key: flag("print.key", false)?,
            value: flag("print.value", true)?,
            key_separator: settings.verbatim("key.separator").unwrap_or_else(|| "\t".to_owned()),
            line_separator: settings.verbatim("line.separator").unwrap_or_else(|| "\n".to_owned()),
            headers_separator: settings.verbatim("headers.separator").unwrap_or_else(|| ",".to_owned()),
            null: settings.verbatim("null.literal").unwrap_or_else(|| "null".to_owned()),
            key_decoder: decoder(args.key_deserializer.clone().or(settings.text("key.deserializer")), err)?,
            value_decoder: decoder(
                args.value_deserializer.clone().or(settings.text("value.deserializer")),
                err,
            )?,
        };
        settings.done(err)?;
        Ok(printer)
    }

    /// Prints a record. If it cannot be decoded, prints nothing and returns [`ToolError::Refused`].
    pub(super) fn print(&self, record: &ConsumedRecord, out: &mut dyn Write) -> Result<(), ToolError> {
        let mut parts: Vec<Vec<u8>> = Vec::new();
        if self.timestamp {
            parts.push(match (record.timestamp, record.timestamp_type) {
                (..0, _) => b"NO_TIMESTAMP".to_vec(),
                (at, TimestampType::CreateTime) => format!("CreateTime:{at}").into_bytes(),
                (at, TimestampType::LogAppendTime) => format!("LogAppendTime:{at}").into_bytes(),
            });
        }
        if self.partition {
            parts.push(format!("Partition:{}", record.partition.partition).into_bytes());
        }
        if self.offset {
            parts.push(format!("Offset:{}", record.offset).into_bytes());
        }
        if self.epoch {
            parts.push(format!("Epoch:{}", record.leader_epoch).into_bytes());
        }
        let or_null = |bytes: &Option<Bytes>| bytes.as_deref().unwrap_or(self.null.as_bytes()).to_vec();
        if self.headers && record.headers.is_empty() {
            parts.push(b"NO_HEADERS".to_vec());
        } else if self.headers {
            let header =
                |(name, value): &(Str, Option<Bytes>)| [name[..].as_bytes(), b":", &or_null(value)].concat();
            let headers: Vec<Vec<u8>> = record.headers.iter().map(header).collect();
            parts.push(headers.join(self.headers_separator.as_bytes()));
        }
        let decoded = |bytes: &Option<Bytes>, decoder: Decoder| match bytes {
            None => Ok(or_null(bytes)),
            Some(bytes) => decoder(bytes).ok_or_else(|| {
                ToolError::Refused(format!(
                    "offset {} of {}: the deserializer cannot decode {} bytes; choose another one",
                    record.offset,
                    record.partition,
                    bytes.len()
                ))
            }),
        };
        if self.key {
            parts.push(decoded(&record.key, self.key_decoder)?);
        }
        if self.value {
            parts.push(decoded(&record.value, self.value_decoder)?);
        }
        out.write_all(&parts.join(self.key_separator.as_bytes()))?;
        Ok(out.write_all(self.line_separator.as_bytes())?)
    }
}

/// Formats a key or value for printing. Returns `None` if it has the wrong length.
type Decoder = fn(&[u8]) -> Option<Vec<u8>>;

/// The decoder for one of Kafka's deserializer classes.
fn decoder(class: Option<String>, err: &mut dyn Write) -> Result<Decoder, ToolError> {
    let raw: Decoder = |bytes| Some(bytes.to_vec());
    let class = class.unwrap_or_default();
    Ok(match class.trim_start_matches("org.apache.kafka.common.serialization.") {
        "" | "StringDeserializer" | "ByteArrayDeserializer" => raw,
        "ShortDeserializer" => |bytes| number(bytes, i16::from_be_bytes),
        "IntegerDeserializer" => |bytes| number(bytes, i32::from_be_bytes),
        "LongDeserializer" => |bytes| number(bytes, i64::from_be_bytes),
        "FloatDeserializer" => |bytes| number(bytes, f32::from_be_bytes),
        "DoubleDeserializer" => |bytes| number(bytes, f64::from_be_bytes),
        _ => {
            writeln!(
                err,
                "warning: the deserializer {class} is not supported; printing the bytes as they are"
            )?;
            raw
        }
    })
}

fn number<const N: usize, T: std::fmt::Debug>(bytes: &[u8], read: fn([u8; N]) -> T) -> Option<Vec<u8>> {
    Some(format!("{:?}", read(bytes.try_into().ok()?)).into_bytes())
}
