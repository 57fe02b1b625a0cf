//! `produce`: modelled on Kafka's `ConsoleProducer`. Each line of standard input is a record.
//!
//! | property | meaning | default |
//! |---|---|---|
//! | `parse.key` | a line has a key before its value | false |
//! | `key.separator` | separates the key from the value | tab |
//! | `parse.headers` | a line begins with headers, such as `a:1,b:2` | false |
//! | `headers.delimiter`, `headers.separator`, `headers.key.separator` | after the headers, between them, within each | tab, `,`, `:` |
//! | `null.marker` | stands for a null key, value or header | none |
//! | `ignore.error` | a line without a key is a value | false |
//!
//! A record that could not be written is reported on standard error. The tool continues, and exits with 1 at
//! the end.
//!
//! # Where it differs from Kafka
//! Kafka exits with 0 even if writes failed. Kafka keeps a byte-order mark as part of the first record.

use std::collections::VecDeque;
use std::io::{BufRead, ErrorKind, Write};
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use highwater_client::producer::{Acks, Delivery, Record, Spread};
use highwater_client::{ClientError, Cluster, Producer, ProducerConfig};
use highwater_wire::Str;

use crate::input::Lines;
use crate::online::{block_on, pair};
use crate::settings::{Settings, set};
use crate::{ExitKind, ToolError};

/// The most records in flight whose results have not been checked.
const DELIVERIES_MAX: usize = 10_000;

/// The arguments of `produce`.
#[derive(Debug, Clone, Args)]
#[command(infer_long_args = true)]
pub struct ProduceArgs {
    /// The brokers to connect to, as a comma-separated list of HOST:PORT
    #[arg(long, alias = "broker-list", value_name = "HOST:PORT,…")]
    bootstrap_server: String,
    /// The topic
    #[arg(long, value_name = "NAME")]
    topic: String,
    /// A line reader property, such as parse.key=true; may be repeated
    #[arg(long = "reader-property", visible_alias = "property", value_name = "KEY=VALUE", value_parser = pair)]
    reader_property: Vec<(String, String)>,
    /// A file of line reader properties
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,
    /// A producer property, such as linger.ms=10; may be repeated
    #[arg(long = "command-property", visible_alias = "producer-property", value_name = "KEY=VALUE", value_parser = pair)]
    command_property: Vec<(String, String)>,
    /// A file of producer properties
    #[arg(long = "command-config", visible_alias = "producer.config", value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// none, gzip, snappy, lz4 or zstd; gzip if given without a value
    #[arg(long, value_name = "CODEC", num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// The required acknowledgements: 0, 1, -1 or all
    #[arg(
        long = "request-required-acks",
        visible_alias = "acks",
        value_name = "ACKS",
        allow_hyphen_values = true
    )]
    acks: Option<String>,
    /// Wait for each record to be acknowledged before sending the next
    #[arg(long)]
    sync: bool,
    /// The maximum batch size, in bytes
    #[arg(long, visible_alias = "max-partition-memory-bytes", value_name = "BYTES")]
    batch_size: Option<usize>,
    /// How long to wait for a batch to fill, in ms
    #[arg(long, visible_alias = "linger-ms", value_name = "MS")]
    timeout: Option<u64>,
    /// How long to wait for a response, in ms
    #[arg(long, value_name = "MS")]
    request_timeout_ms: Option<u64>,
    /// How long to wait for buffer space and topic metadata, in ms
    #[arg(long, value_name = "MS")]
    max_block_ms: Option<u64>,
    /// The size of the producer's buffer, in bytes
    #[arg(long, value_name = "BYTES")]
    max_memory_bytes: Option<usize>,
    /// The maximum number of retries per batch
    #[arg(long, value_name = "N")]
    message_send_max_retries: Option<u32>,
    /// The delay before a retry, in ms
    #[arg(long, value_name = "MS")]
    retry_backoff_ms: Option<u64>,
    /// The maximum age of metadata, in ms
    #[arg(long, value_name = "MS")]
    metadata_expiry_ms: Option<u64>,
}

/// Runs the tool on the lines of `input`.
///
/// # Errors
/// If the operation fails.
pub fn run(
    args: &ProduceArgs,
    input: &mut dyn BufRead,
    _out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<ExitKind, ToolError> {
    let reader = LineReader::new(args, err)?;
    let mut settings = Settings::load(args.command_config.as_deref(), &args.command_property)?;
    let config = args.producer(&mut settings)?;
    let mut cluster = settings.into_cluster(&args.bootstrap_server, err)?;
    set(&mut cluster.connection.request_timeout, args.request_timeout_ms.map(Duration::from_millis));
    set(&mut cluster.retry_backoff, args.retry_backoff_ms.map(Duration::from_millis));
    set(&mut cluster.metadata_max_age, args.metadata_expiry_ms.map(Duration::from_millis));
    let mut lines = Lines::new(input, config.request_bytes_max);
    block_on(async {
        let cluster = Cluster::connect(cluster).await?;
        let producer = Producer::new(cluster, config)?;
        let mut deliveries: VecDeque<Delivery> = VecDeque::new();
        let mut exit = ExitKind::Success;
        for number in 1_u64.. {
            let record = match lines.next() {
                Ok(Some(line)) => reader.record(line),
                Ok(None) => break,
                Err(error) if error.kind() == ErrorKind::QuotaExceeded => {
                    unwritten(&format!("line {number}: {error}; raise max.request.size"), &mut exit, err)?;
                    continue;
                }
                Err(error) => Err(format!("standard input cannot be read: {error}")),
            };
            let record = match record {
                Ok(record) => record,
                Err(why) => {
                    producer.close().await;
                    return Err(ToolError::Refused(format!("line {number}: {why}")));
                }
            };
            match producer.send(record).await {
                Ok(delivery) => deliveries.push_back(delivery),
                Err(error) => {
                    unwritten(&error, &mut exit, err)?;
                    if matches!(error, ClientError::TimedOut { .. }) || !error.is_retriable() {
                        continue;
                    }
                }
            }
            let left = if args.sync { 0 } else { DELIVERIES_MAX };
            while deliveries.len() > left {
                let Some(delivery) = deliveries.pop_front() else { break };
                if let Err(error) = delivery.wait().await {
                    unwritten(&error, &mut exit, err)?;
                }
            }
        }
        producer.close().await;
        for delivery in deliveries {
            if let Err(error) = delivery.wait().await {
                unwritten(&error, &mut exit, err)?;
            }
        }
        Ok(exit)
    })
}

fn unwritten(
    error: &dyn std::fmt::Display,
    exit: &mut ExitKind,
    err: &mut dyn Write,
) -> Result<(), ToolError> {
    *exit = ExitKind::Problems;
    writeln!(err, "a record was not written: {error}")?;
    Ok(())
}

impl ProduceArgs {
    fn producer(&self, settings: &mut Settings) -> Result<ProducerConfig, ToolError> {
        let mut config = ProducerConfig::default();
        let acks = self.acks.clone().or(settings.text("acks")).map(|acks| acks.to_ascii_lowercase());
        config.acks = match acks.as_deref() {
            None | Some("all" | "-1") => Acks::All,
            Some("1") => Acks::Leader,
            Some("0") => Acks::None,
            Some(other) => {
                return Err(ToolError::Usage(format!("acks: found '{other}', expected 0, 1, -1 or all")));
            }
        };
        config.idempotence =
            settings.flag("enable.idempotence")?.unwrap_or(config.acks == Acks::All && config.idempotence);
        let codec = self.compression_codec.clone().or(settings.text("compression.type"));
        if let Some(name) = codec {
            config.compression =
                highwater_client::codec::named(&name.to_ascii_lowercase()).ok_or_else(|| {
                    ToolError::Usage(format!(
                        "found the codec '{name}', expected none, gzip, snappy, lz4 or zstd"
                    ))
                })?;
        }
        let millis = |value: Option<u64>| value.map(Duration::from_millis);
        set(&mut config.linger, settings.millis("linger.ms")?);
        set(&mut config.linger, millis(self.timeout));
        set(&mut config.max_block, settings.millis("max.block.ms")?);
        set(&mut config.max_block, millis(self.max_block_ms));
        set(&mut config.delivery_timeout, settings.millis("delivery.timeout.ms")?);
        set(&mut config.batch_bytes, settings.value("batch.size")?);
        set(&mut config.batch_bytes, self.batch_size);
        set(&mut config.request_bytes_max, settings.value("max.request.size")?);
        set(&mut config.buffer_memory, settings.value("buffer.memory")?);
        set(&mut config.buffer_memory, self.max_memory_bytes);
        set(&mut config.in_flight_max, settings.value("max.in.flight.requests.per.connection")?);
        config.retries =
            self.message_send_max_retries.or(settings.value("retries")?).unwrap_or(config.retries);
        match settings.text("partitioner.class").as_deref() {
            None => {}
            Some("org.apache.kafka.clients.producer.RoundRobinPartitioner" | "roundrobin") => {
                config.spread = Spread::RoundRobin;
            }
            Some(other) => {
                return Err(ToolError::Usage(format!(
                    "partitioner.class={other}: expected org.apache.kafka.clients.producer.RoundRobinPartitioner, or nothing"
                )));
            }
        }
        if settings.text("transactional.id").is_some() {
            return Err(ToolError::Usage(
                "transactional.id: transactions are not supported; remove it".into(),
            ));
        }
        Ok(config)
    }
}

/// Parses lines into records.
#[derive(Debug)]
struct LineReader {
    topic: Str,
    parse_key: bool,
    key_separator: String,
    parse_headers: bool,
    headers_delimiter: String,
    headers_separator: String,
    headers_key_separator: String,
    null_marker: Option<String>,
    ignore_error: bool,
}

impl LineReader {
    fn new(args: &ProduceArgs, err: &mut dyn Write) -> Result<Self, ToolError> {
        let mut settings = Settings::load(args.reader_config.as_deref(), &args.reader_property)?;
        let reader = Self {
            topic: args.topic.as_str().into(),
            parse_key: settings.flag("parse.key")?.unwrap_or(false),
            key_separator: settings.verbatim("key.separator").unwrap_or_else(|| "\t".to_owned()),
            parse_headers: settings.flag("parse.headers")?.unwrap_or(false),
            headers_delimiter: settings.verbatim("headers.delimiter").unwrap_or_else(|| "\t".to_owned()),
            headers_separator: settings.verbatim("headers.separator").unwrap_or_else(|| ",".to_owned()),
            headers_key_separator: settings
                .verbatim("headers.key.separator")
                .unwrap_or_else(|| ":".to_owned()),
            null_marker: settings.verbatim("null.marker"),
            ignore_error: settings.flag("ignore.error")?.unwrap_or(false),
        };
        settings.done(err)?;
        Ok(reader)
    }

    fn part(&self, bytes: &[u8]) -> Option<Bytes> {
        let null = self.null_marker.as_ref().is_some_and(|marker| marker.as_bytes() == bytes);
        (!null).then(|| Bytes::copy_from_slice(bytes))
    }

    fn record(&self, line: &[u8]) -> Result<Record, String> {
        let mut record = Record { topic: self.topic.clone(), ..Record::default() };
        let mut rest = line;
        if self.parse_headers {
            match cut(rest, &self.headers_delimiter) {
                Some((headers, behind)) => {
                    record.headers = self.headers(headers)?;
                    rest = behind;
                }
                None if self.ignore_error => {}
                None => {
                    return Err(format!("no header delimiter found, expected '{}'", self.headers_delimiter));
                }
            }
        }
        if self.parse_key {
            match cut(rest, &self.key_separator) {
                Some((key, behind)) => {
                    record.key = self.part(key);
                    rest = behind;
                }
                None if self.ignore_error => {}
                None => return Err(format!("no key separator found, expected '{}'", self.key_separator)),
            }
        }
        record.value = self.part(rest);
        Ok(record)
    }

    fn headers(&self, text: &[u8]) -> Result<Vec<(Str, Option<Bytes>)>, String> {
        let mut headers = Vec::new();
        let mut rest = Some(text).filter(|text| !text.is_empty());
        while let Some(text) = rest {
            let (item, behind) = match cut(text, &self.headers_separator) {
                Some((item, behind)) => (item, Some(behind)),
                None => (text, None),
            };
            rest = behind;
            let (key, value) = match cut(item, &self.headers_key_separator) {
                Some((key, value)) => (key, self.part(value)),
                None if self.ignore_error => (item, None),
                None => {
                    return Err(format!(
                        "no header key separator found, expected '{}'",
                        self.headers_key_separator
                    ));
                }
            };
            let key = std::str::from_utf8(key).map_err(|_| "a header name is not valid UTF-8".to_owned())?;
            headers.push((Str::from(key), value));
        }
        Ok(headers)
    }
}

/// Splits the bytes at the first `separator`.
fn cut<'a>(bytes: &'a [u8], separator: &str) -> Option<(&'a [u8], &'a [u8])> {
    let separator = separator.as_bytes();
    if separator.is_empty() {
        return None;
    }
    let at = bytes.windows(separator.len()).position(|window| window == separator)?;
    Some((&bytes[..at], &bytes[at + separator.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader() -> LineReader {
        LineReader {
            topic: "t".into(),
            parse_key: true,
            key_separator: ":".to_owned(),
            parse_headers: true,
            headers_delimiter: "\t".to_owned(),
            headers_separator: ",".to_owned(),
            headers_key_separator: "=".to_owned(),
            null_marker: Some("NULL".to_owned()),
            ignore_error: false,
        }
    }

    #[test]
    fn line_with_headers_key_and_value_is_taken_apart() {
        let record = reader().record(b"a=1,b=NULL\tkey:value:more").expect("a record");
        assert_eq!(record.headers, [("a".into(), Some(Bytes::from_static(b"1"))), ("b".into(), None)]);
        assert_eq!(record.key, Some(Bytes::from_static(b"key")));
        assert_eq!(record.value, Some(Bytes::from_static(b"value:more")));
    }

    #[test]
    fn line_without_key_is_refused_with_the_separator() {
        let refused = reader().record(b"a=1\tvalue").expect_err("no key");
        assert_eq!(refused, "no key separator found, expected ':'");
    }
}
