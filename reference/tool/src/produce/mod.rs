//! `produce`: modelled on Kafka's `ConsoleProducer`. Each line of standard input is a record.
//!
//! A record that could not be written is reported on standard error. The tool continues, unless `--sync` is given,
//! and exits with 1 at the end.

mod reader;

use std::collections::VecDeque;
use std::io::{self, BufRead, ErrorKind, IsTerminal, Write};
use std::path::PathBuf;

use clap::Args;
use highwater_client::producer::{Acks, Delivery, Spread};
use highwater_client::{Producer, ProducerConfig};

use self::reader::LineReader;
use crate::input::Lines;
use crate::online::{block_on, connect, pair};
use crate::options::LikeKafka;
use crate::print::Printable;
use crate::settings::{Settings, set};
use crate::unsupported::{self, CLIENT};
use crate::{ExitKind, ToolError};

/// The most records in flight whose results have not been checked.
const DELIVERIES_MAX: usize = 10_000;

/// The arguments of `produce`.
#[derive(Debug, Clone, Args)]
#[command(like_kafka("produce"))]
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
    #[arg(long, value_name = "BYTES")]
    batch_size: Option<usize>,
    /// The older name of --batch-size, which it overrides
    #[arg(long, value_name = "BYTES")]
    max_partition_memory_bytes: Option<usize>,
    /// The size of the socket's send buffer, in bytes; -1 for the system's
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true)]
    socket_buffer_size: Option<i32>,
    /// The class that reads lines; Java classes cannot be loaded, so only Kafka's own
    #[arg(long, value_name = "CLASS", value_parser = ["org.apache.kafka.tools.LineMessageReader", "kafka.tools.ConsoleProducer$LineMessageReader"])]
    line_reader: Option<String>,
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
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<ExitKind, ToolError> {
    let err = &mut Printable(err);
    let mut properties = Settings::load(args.reader_config.as_deref(), &args.reader_property)?;
    // As in Kafka, the property overrides --topic only if it is on the command line.
    let named =
        properties.text("topic").filter(|_| args.reader_property.iter().any(|(key, _)| key == "topic"));
    let reader = LineReader::new(named.as_ref().unwrap_or(&args.topic), properties, err)?;
    let mut settings = args.settings()?;
    let config = producer(&mut settings)?;
    // Kafka's round-robin partitioner does not look at keys either.
    let ignores_keys =
        settings.flag("partitioner.ignore.keys")? == Some(true) || config.spread == Spread::RoundRobin;
    let cluster = settings.into_cluster(&args.bootstrap_server, err)?;
    let prompts = io::stdin().is_terminal() && io::stdout().is_terminal();
    let mut lines = Lines::new(input, config.request_bytes_max);
    block_on(async {
        let producer = Producer::new(connect(cluster).await?, config)?;
        if ignores_keys {
            producer.ignore_keys();
        }
        let mut deliveries: VecDeque<Delivery> = VecDeque::new();
        let mut exit = ExitKind::Success;
        for number in 1_u64.. {
            if args.sync && exit == ExitKind::Problems {
                break;
            }
            if prompts {
                write!(out, ">").and_then(|()| out.flush())?;
            }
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
                Err(error) => unwritten(&error, &mut exit, err)?,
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
    /// The producer's properties, which the options override.
    fn settings(&self) -> Result<Settings, ToolError> {
        let mut settings = Settings::load(self.command_config.as_deref(), &self.command_property)?;
        settings.or("client.id", "console-producer");
        let codec =
            self.compression_codec.as_deref().map(|codec| if codec.is_empty() { "gzip" } else { codec });
        settings.put("compression.type", codec);
        settings.put("acks", self.acks.as_ref());
        settings.put("batch.size", self.max_partition_memory_bytes.or(self.batch_size));
        settings.put("linger.ms", self.timeout);
        settings.put("request.timeout.ms", self.request_timeout_ms);
        settings.put("max.block.ms", self.max_block_ms);
        settings.put("buffer.memory", self.max_memory_bytes);
        settings.put("retries", self.message_send_max_retries);
        settings.put("retry.backoff.ms", self.retry_backoff_ms);
        settings.put("metadata.max.age.ms", self.metadata_expiry_ms);
        settings.put("send.buffer.bytes", self.socket_buffer_size);
        Ok(settings)
    }
}

fn producer(settings: &mut Settings) -> Result<ProducerConfig, ToolError> {
    let mut config = ProducerConfig::default();
    let acks = settings.word("acks");
    config.acks = match acks.as_deref() {
        None | Some("all" | "-1") => Acks::All,
        Some("1") => Acks::Leader,
        Some("0") => Acks::None,
        Some(other) => {
            return Err(ToolError::Usage(format!("acks: found '{other}', expected 0, 1, -1 or all")));
        }
    };
    set(&mut config.retries, settings.value("retries")?);
    config.idempotence =
        settings.flag("enable.idempotence")?.unwrap_or(config.acks == Acks::All && config.retries > 0);
    if let Some(name) = settings.text("compression.type") {
        config.compression = highwater_client::codec::named(&name.to_ascii_lowercase()).ok_or_else(|| {
            ToolError::Usage(format!("found the codec '{name}', expected none, gzip, snappy, lz4 or zstd"))
        })?;
    }
    set(&mut config.linger, settings.millis("linger.ms")?);
    set(&mut config.max_block, settings.millis("max.block.ms")?);
    set(&mut config.delivery_timeout, settings.millis("delivery.timeout.ms")?);
    set(&mut config.batch_bytes, settings.value("batch.size")?);
    set(&mut config.request_bytes_max, settings.value("max.request.size")?);
    set(&mut config.buffer_memory, settings.value("buffer.memory")?);
    // A record must fit in both.
    config.request_bytes_max = config.request_bytes_max.min(config.buffer_memory);
    set(&mut config.in_flight_max, settings.value("max.in.flight.requests.per.connection")?);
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
        unsupported::check(CLIENT, "transactional.id")?;
    }
    Ok(config)
}
