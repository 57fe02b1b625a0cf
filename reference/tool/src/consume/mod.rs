//! `consume`: modelled on Kafka's `ConsoleConsumer`. Prints records.
//!
//! | property | prints before the value | default |
//! |---|---|---|
//! | `print.timestamp` | `CreateTime:…` or `LogAppendTime:…` | false |
//! | `print.partition`, `print.offset`, `print.epoch` | `Partition:…`, `Offset:…`, `Epoch:…` | false |
//! | `print.headers` | `a:1,b:2`, or `NO_HEADERS` | false |
//! | `print.key`, `print.value` | the key; the value | false, true |
//! | `key.separator`, `line.separator`, `headers.separator`, `null.literal` | | tab, newline, `,`, `null` |
//!
//! It exits after `--max-messages`, after `--timeout-ms` without a record, or when its output is closed. It
//! then reports the number of records printed on standard error.
//!
//! # Where it differs from Kafka
//! - Without `--group` it joins no group, whereas Kafka generates one. It reads all partitions that exist
//!   when it starts.
//! - `--isolation-level read_committed` is rejected, because there are no transactions.

mod printer;

use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use highwater_client::admin::{Admin, OffsetSpec};
use highwater_client::assign::Assignor;
use highwater_client::consumer::OffsetReset;
use highwater_client::{Cluster, Consumer, ConsumerConfig, TopicPartition};
use highwater_wire::{ErrorCode, Str};

use self::printer::Printer;
use crate::online::{self, block_on, pair};
use crate::settings::{Settings, set};
use crate::{ExitKind, ToolError};

/// How long past `--timeout-ms` a broker may take to answer before it counts as hung.
const GRACE: Duration = Duration::from_secs(5);

/// How often to check for a topic that does not exist yet.
const TOPIC_INTERVAL: Duration = Duration::from_millis(100);

/// The arguments of `consume`.
#[derive(Debug, Clone, Args)]
#[command(group(clap::ArgGroup::new("what").required(true).multiple(false).args(["topic", "include"])))]
#[command(infer_long_args = true)]
pub struct ConsumeArgs {
    /// The brokers to connect to, as a comma-separated list of HOST:PORT
    #[arg(long, value_name = "HOST:PORT,…")]
    bootstrap_server: String,
    /// The topic
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Topics, as a regular expression
    #[arg(long, alias = "whitelist", value_name = "PATTERN")]
    include: Option<String>,
    /// The consumer group to join
    #[arg(long, value_name = "ID")]
    group: Option<String>,
    /// Read only this partition
    #[arg(long, value_name = "N", requires = "topic", conflicts_with = "group")]
    partition: Option<i32>,
    /// Where to start: an offset, earliest or latest
    #[arg(long, value_name = "OFFSET", requires = "partition", conflicts_with = "from_beginning")]
    offset: Option<String>,
    /// Start at the earliest record if the group has no committed offset
    #[arg(long)]
    from_beginning: bool,
    /// Exit after this many records; -1 for no limit
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = limit)]
    max_messages: Option<u64>,
    /// Exit if no record arrives for this many ms; -1 for no limit
    #[arg(long, value_name = "MS", allow_negative_numbers = true, value_parser = limit)]
    timeout_ms: Option<u64>,
    /// The Kafka deserializer class for keys, such as org.apache.kafka.common.serialization.LongDeserializer
    #[arg(long, value_name = "CLASS")]
    key_deserializer: Option<String>,
    /// The Kafka deserializer class for values
    #[arg(long, value_name = "CLASS")]
    value_deserializer: Option<String>,
    /// Report a record that cannot be decoded, and continue
    #[arg(long)]
    skip_message_on_error: bool,
    /// The formatter class; only Kafka's default is supported
    #[arg(long, hide = true, value_parser = ["org.apache.kafka.tools.consumer.DefaultMessageFormatter", "kafka.tools.DefaultMessageFormatter"])]
    formatter: Option<String>,
    /// A formatter property, such as print.key=true; may be repeated
    #[arg(long = "formatter-property", visible_alias = "property", value_name = "KEY=VALUE", value_parser = pair)]
    formatter_property: Vec<(String, String)>,
    /// A file of formatter properties
    #[arg(long, value_name = "FILE")]
    formatter_config: Option<PathBuf>,
    /// A consumer property, such as fetch.min.bytes=100; may be repeated
    #[arg(long = "command-property", visible_alias = "consumer-property", value_name = "KEY=VALUE", value_parser = pair)]
    command_property: Vec<(String, String)>,
    /// A file of consumer properties
    #[arg(long = "command-config", visible_alias = "consumer.config", value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Only read_uncommitted is supported
    #[arg(long, value_name = "LEVEL", default_value = "read_uncommitted", ignore_case = true, value_parser = ["read_uncommitted"])]
    isolation_level: String,
}

/// Runs the tool.
///
/// # Errors
/// If the operation fails.
pub fn run(args: &ConsumeArgs, out: &mut dyn Write, err: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let printer = Printer::new(args, err)?;
    let mut settings = Settings::load(args.command_config.as_deref(), &args.command_property)?;
    let mut config = args.consumer(&mut settings)?;
    let cluster = settings.into_cluster(&args.bootstrap_server, err)?;
    let mut printed = 0;
    let done = block_on(async {
        let cluster = args.bounded("connecting", Cluster::connect(cluster)).await?;
        if let (Some(topic), true) = (&args.topic, config.group_id.is_none() || args.partition.is_some()) {
            match await_topic(args, &cluster, &topic.as_str().into(), err).await? {
                Presence::There => {}
                // Everything in the topic was written after this tool started.
                Presence::Appeared => config.auto_offset_reset = OffsetReset::Earliest,
                Presence::Missing => return Ok(()),
            }
        }
        let mut consumer = args.bounded("looking up offsets", begin(args, cluster, config)).await?;
        let read = read(args, &mut consumer, &printer, out, err, &mut printed).await;
        let closed = args.bounded("committing and leaving the group", consumer.close()).await;
        read.and(closed)
    });
    writeln!(err, "Processed a total of {printed} messages")?;
    done.map(|()| ExitKind::Success)
}

/// A count, or -1 for no limit.
fn limit(text: &str) -> Result<u64, std::num::ParseIntError> {
    if text == "-1" { Ok(u64::MAX) } else { text.parse() }
}

/// The result of waiting for a topic.
enum Presence {
    There,
    Appeared,
    Missing,
}

/// Waits for a topic until `--timeout-ms` expires. Without that option, exceeding `default.api.timeout.ms` is
/// an error.
async fn await_topic(
    args: &ConsumeArgs,
    cluster: &Cluster,
    name: &Str,
    err: &mut dyn Write,
) -> Result<Presence, ToolError> {
    let look = || async {
        match cluster.topic(name).await {
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(false),
            found => found.map(|_| true),
        }
    };
    let exists = || args.bounded("looking up the topic", cluster.retry("Metadata", true, look));
    if exists().await? {
        return Ok(Presence::There);
    }
    writeln!(err, "warning: topic {name} does not exist; waiting for it")?;
    let (began, patience) = (Instant::now(), args.patience().unwrap_or(cluster.config().api_timeout));
    while let Some(left) = patience.checked_sub(began.elapsed()) {
        tokio::time::sleep(left.min(TOPIC_INTERVAL)).await;
        if exists().await? {
            return Ok(Presence::Appeared);
        }
    }
    match args.timeout_ms {
        Some(_) => Ok(Presence::Missing),
        None => Err(ToolError::Refused(format!(
            "topic {name} still does not exist after {patience:?}; create it, or correct --topic"
        ))),
    }
}

/// Creates a consumer for the requested topics or partition.
async fn begin(args: &ConsumeArgs, cluster: Cluster, config: ConsumerConfig) -> Result<Consumer, ToolError> {
    let admin = Admin::new(cluster.clone());
    let topics: Vec<Str> = match (&args.topic, &args.include) {
        (_, Some(pattern)) => {
            let pattern = online::names(pattern)?;
            let topics = admin.topics(None).await?.topics.into_iter().filter(|topic| !topic.is_internal);
            topics.filter_map(|topic| topic.name).filter(|name| pattern.is_match(name)).collect()
        }
        (Some(topic), _) => vec![topic.as_str().into()],
        (None, None) => Vec::new(),
    };
    let in_group = config.group_id.is_some() && args.partition.is_none();
    let reset = config.auto_offset_reset;
    let mut consumer = Consumer::new(cluster.clone(), config)?;
    if in_group {
        consumer.subscribe(topics)?;
        return Ok(consumer);
    }
    let mut partitions = Vec::new();
    for name in topics {
        let topic = cluster.retry("Metadata", true, || cluster.topic(&name)).await?;
        partitions
            .extend(topic.partitions.keys().map(|partition| TopicPartition::new(name.clone(), *partition)));
    }
    if let Some(partition) = args.partition {
        partitions.retain(|of| of.partition == partition);
        if partitions.is_empty() {
            let topic = args.topic.clone().unwrap_or_default();
            return Err(ToolError::Refused(format!("topic {topic} has no partition {partition}")));
        }
    }
    consumer.assign(partitions.clone())?;
    // Resolve positions now, so that records written from here on are read however late the first poll is.
    let spec = match args.offset.as_deref().map(str::to_ascii_lowercase).as_deref() {
        None if reset == OffsetReset::Earliest => OffsetSpec::Earliest,
        Some("earliest") => OffsetSpec::Earliest,
        None | Some("latest") => OffsetSpec::Latest,
        Some(offset) => {
            let offset: i64 = offset.parse().ok().filter(|offset| *offset >= 0).ok_or_else(|| {
                ToolError::Usage(format!(
                    "--offset: found '{offset}', expected an offset, earliest or latest"
                ))
            })?;
            for partition in &partitions {
                consumer.seek(partition, offset)?;
            }
            return Ok(consumer);
        }
    };
    let specs = partitions.into_iter().map(|partition| (partition, spec)).collect();
    for (partition, found) in admin.list_offsets(&specs).await? {
        consumer.seek(&partition, found?.offset)?;
    }
    Ok(consumer)
}

async fn read(
    args: &ConsumeArgs,
    consumer: &mut Consumer,
    printer: &Printer,
    out: &mut dyn Write,
    err: &mut dyn Write,
    printed: &mut u64,
) -> Result<(), ToolError> {
    let patience = args.patience();
    let mut last = Instant::now();
    loop {
        if args.max_messages.is_some_and(|max| *printed >= max) {
            return Ok(());
        }
        let wait = match patience {
            None => Duration::from_secs(1),
            Some(patience) if last.elapsed() >= patience => return Ok(()),
            Some(patience) => patience.saturating_sub(last.elapsed()).min(Duration::from_secs(1)),
        };
        let records = args.bounded("fetching", consumer.poll(wait)).await?;
        for (at, record) in records.iter().enumerate() {
            // Records that were not printed must not be committed.
            let mut rewind = || {
                records[at..]
                    .iter()
                    .rev()
                    .try_for_each(|record| consumer.seek(&record.partition, record.offset))
            };
            if args.max_messages.is_some_and(|max| *printed >= max) {
                rewind()?;
                break;
            }
            match printer.print(record, out) {
                Ok(()) => {}
                Err(ToolError::Refused(why)) if args.skip_message_on_error => writeln!(err, "skipped {why}")?,
                Err(ToolError::Output(error)) if error.kind() == ErrorKind::BrokenPipe => {
                    return Ok(rewind()?);
                }
                Err(error) => {
                    rewind()?;
                    return Err(error);
                }
            }
            *printed += 1;
            last = Instant::now();
        }
        match out.flush() {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
            flushed => flushed?,
        }
    }
}

impl ConsumeArgs {
    fn patience(&self) -> Option<Duration> {
        self.timeout_ms.map(Duration::from_millis)
    }

    /// Runs a step that would otherwise retry for a minute, whatever `--timeout-ms` says.
    async fn bounded<T, E: Into<ToolError>>(
        &self,
        doing: &str,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, ToolError> {
        let limit = self.patience().map_or(Duration::MAX, |patience| patience + GRACE);
        match tokio::time::timeout(limit, step).await {
            Ok(result) => result.map_err(Into::into),
            Err(_) => Err(ToolError::Refused(format!(
                "{doing} took more than {limit:?}; check the brokers at {}, or raise --timeout-ms",
                self.bootstrap_server
            ))),
        }
    }

    fn consumer(&self, settings: &mut Settings) -> Result<ConsumerConfig, ToolError> {
        let mut config = ConsumerConfig::default();
        settings.only("isolation.level", "read_uncommitted", "Transactions are not supported: remove it.")?;
        settings.only("group.protocol", "classic", "Only classic groups are supported: remove it.")?;
        set(&mut config.create_topics, settings.flag("allow.auto.create.topics")?);
        let group = self.group.clone().or(settings.text("group.id"));
        config.group_id = group.map(Str::from);
        config.group_instance_id = settings.text("group.instance.id").map(Str::from);
        config.rack = settings.text("client.rack").map(Str::from);
        let reset = settings.word("auto.offset.reset");
        config.auto_offset_reset = match reset.as_deref() {
            _ if self.from_beginning => OffsetReset::Earliest,
            None | Some("latest") => OffsetReset::Latest,
            Some("earliest") => OffsetReset::Earliest,
            Some("none") => OffsetReset::None,
            Some(other) => {
                return Err(ToolError::Usage(format!(
                    "auto.offset.reset={other}: expected earliest, latest or none"
                )));
            }
        };
        if let Some(names) = settings.text("partition.assignment.strategy") {
            let assignor = |name: &str| {
                Assignor::named(name.trim()).ok_or_else(|| {
                    ToolError::Usage(format!(
                        "partition.assignment.strategy: found '{name}', expected range, roundrobin or sticky"
                    ))
                })
            };
            config.assignors = names.split(',').map(assignor).collect::<Result<_, _>>()?;
        }
        set(&mut config.session_timeout, settings.millis("session.timeout.ms")?);
        set(&mut config.heartbeat_interval, settings.millis("heartbeat.interval.ms")?);
        set(&mut config.max_poll_interval, settings.millis("max.poll.interval.ms")?);
        set(&mut config.fetch_wait, settings.millis("fetch.max.wait.ms")?);
        let interval = settings.millis("auto.commit.interval.ms")?.unwrap_or(Duration::from_secs(5));
        let commits = settings.flag("enable.auto.commit")?.unwrap_or(true) && config.group_id.is_some();
        config.auto_commit = commits.then_some(interval);
        set(&mut config.fetch_bytes_min, settings.value("fetch.min.bytes")?);
        set(&mut config.fetch_bytes_max, settings.value("fetch.max.bytes")?);
        set(&mut config.partition_bytes_max, settings.value("max.partition.fetch.bytes")?);
        set(&mut config.max_poll_records, settings.value("max.poll.records")?);
        Ok(config)
    }
}
