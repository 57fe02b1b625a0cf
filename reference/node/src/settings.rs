//! The effective topic configuration on this node: where each value comes from, and what it means for a
//! replica.
//!
//! Sources take precedence in Kafka's order: the topic's own configuration, this broker's, the default for
//! all brokers (all three in the metadata), the node's file, Kafka's default. Broker-level settings have
//! their own names ([`TopicConfigKey::synonyms`]).
//!
//! # Settings with no effect
//! These are stored and described, but ignored:
//! - `file.delete.delay.ms`: files are removed at once, and open readers can keep reading.
//! - `preallocate` and `segment.jitter.ms`.
//! - The lz4 and zstd levels, and the tiered storage keys.

use std::ops::RangeInclusive;
use std::time::Duration;

use highwater_core::batch::{Codec, TimestampType};
use highwater_core::controller::{
    ConfigKey, ConfigKind, ConfigResource, INTERNAL_SEGMENT_BYTES, INTERNAL_TOPICS, Image, MIN_ISR,
    OFFSETS_TOPIC, TOPIC_CONFIG, TopicConfigKey, UNCLEAN_ELECTION, topic_config_key, topic_config_of_broker,
};
use highwater_log::{Compaction, FlushPolicy, LogConfig, Retention};

use crate::config::NodeConfig;
use crate::throttle::ThrottledReplicas;

/// The source of a value. The discriminants are the protocol's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum ConfigSource {
    /// `DYNAMIC_TOPIC_CONFIG`: the topic's own configuration.
    Topic = 1,
    /// `DYNAMIC_BROKER_CONFIG`: one broker's configuration.
    Broker = 2,
    /// `DYNAMIC_DEFAULT_BROKER_CONFIG`: the default for all brokers.
    AllBrokers = 3,
    /// `STATIC_BROKER_CONFIG`: the node's configuration file.
    File = 4,
    /// `DEFAULT_CONFIG`: Kafka's default.
    Default = 5,
}

/// One source's value for a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigValue {
    /// The source.
    pub source: ConfigSource,
    /// The name it is set under, topic-level or broker-level.
    pub name: &'static str,
    /// The value as given.
    pub value: String,
}

/// A topic configuration key and its effective value.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicConfigEntry {
    /// Its name, kind and default.
    pub key: &'static TopicConfigKey,
    /// The effective value.
    pub value: String,
    /// Every source that sets the key, highest precedence first (Kafka's synonyms). Never empty: the last is
    /// the default.
    pub said: Vec<ConfigValue>,
}

impl TopicConfigEntry {
    /// The source of the effective value.
    pub fn source(&self) -> ConfigSource {
        self.said.first().map_or(ConfigSource::Default, |said| said.source)
    }
}

/// The whole configuration of a topic on this node, by key.
pub(crate) fn topic_config(config: &NodeConfig, image: &Image, topic: &str) -> Vec<TopicConfigEntry> {
    let topic = ConfigKey::topic(topic);
    let internal = image.config(&topic, INTERNAL_SEGMENT_BYTES.name).map(|_| INTERNAL_SEGMENT_BYTES);
    TOPIC_CONFIG.iter().chain(internal).map(|key| resolve(config, image, &topic, key)).collect()
}

/// A warning for each setting of a topic or broker that is accepted here but refused by Kafka.
pub(crate) fn warnings(image: &Image, resource: &ConfigKey) -> Vec<String> {
    let key_of = |name: &str| match resource.kind {
        ConfigKey::TOPIC => topic_config_key(name),
        _ => topic_config_of_broker(name).map(|(key, _)| key),
    };
    let lag = |name| image.config(resource, name)?.trim().parse::<i64>().ok();
    let warning = |(name, value): (&String, &String)| {
        let expected = match name.as_str() {
            "min.compaction.lag.ms" if lag("min.compaction.lag.ms")? > lag("max.compaction.lag.ms")? => {
                "at most max.compaction.lag.ms"
            }
            _ => key_of(name)?.kafka_expects(value)?,
        };
        let owner = match (resource.kind, resource.name.as_str()) {
            (ConfigKey::TOPIC, topic) => format!("topic {topic}"),
            (_, "") => "all brokers".to_owned(),
            (_, id) => format!("broker {id}"),
        };
        Some(format!("{owner}: {name}={value} is accepted here, but Kafka refuses it and expects {expected}"))
    };
    image.configs().get(resource).into_iter().flatten().filter_map(warning).collect()
}

fn resolve(
    config: &NodeConfig,
    image: &Image,
    topic: &ConfigKey,
    key: &'static TopicConfigKey,
) -> TopicConfigEntry {
    let mut said = Vec::new();
    let mut holds = None;
    let mut say = |source, name, value: &str, converted: String| {
        said.push(ConfigValue { source, name, value: value.to_owned() });
        holds.get_or_insert(converted);
    };
    if let Some(value) = image.config(topic, key.name) {
        say(ConfigSource::Topic, key.name, value, value.to_owned());
    }
    let mine = ConfigKey::from(&ConfigResource::Broker(Some(config.node_id)));
    let dynamic = [(ConfigSource::Broker, mine), (ConfigSource::AllBrokers, ConfigKey::brokers())];
    for (source, resource) in &dynamic {
        for synonym in key.synonyms {
            if let Some(value) = image.config(resource, synonym.name) {
                say(*source, synonym.name, value, synonym.convert(value));
            }
        }
    }
    let mut is_in_file = false;
    for synonym in key.synonyms {
        if let Some(value) = config.topic_defaults.get(synonym.name) {
            is_in_file = true;
            say(ConfigSource::File, synonym.name, value, synonym.convert(value));
        }
    }
    let name = key.synonyms.first().map_or(key.name, |synonym| synonym.name);
    if !is_in_file
        && let Some(value) = of_file(config, key.name)
        && value != key.default
    {
        say(ConfigSource::File, name, &value, value.clone());
    }
    say(ConfigSource::Default, name, key.default, key.default.to_owned());
    TopicConfigEntry { key, value: key.canonical(&holds.unwrap_or_default()), said }
}

/// Returns a broker-level setting from this broker's dynamic configuration, the default for all brokers, or
/// the file. Skips values that do not parse.
pub(crate) fn of_broker(config: &NodeConfig, image: &Image, name: &str) -> Option<f64> {
    broker_values(config, image, name).find_map(|value| value.parse().ok())
}

/// `transaction.partition.verification.enable`.
pub(crate) fn verifies_transactions(config: &NodeConfig, image: &Image) -> bool {
    let value = broker_values(config, image, "transaction.partition.verification.enable").next();
    !value.is_some_and(|value| value.eq_ignore_ascii_case("false"))
}

fn broker_values<'a>(config: &'a NodeConfig, image: &'a Image, name: &str) -> impl Iterator<Item = &'a str> {
    let mine = ConfigKey::from(&ConfigResource::Broker(Some(config.node_id)));
    let in_file = config.topic_defaults.get(name).map(String::as_str);
    let values = [image.config(&mine, name), image.config(&ConfigKey::brokers(), name), in_file];
    values.into_iter().flatten().map(str::trim)
}

/// `producer.id.expiration.ms`.
pub(crate) fn producer_id_expiration(config: &NodeConfig, image: &Image) -> Duration {
    let set = of_broker(config, image, "producer.id.expiration.ms");
    set.map_or(config.producer_id_expiration, |ms| Duration::from_millis(ms as u64))
}

/// Returns the value that the node's own configuration has for a topic key.
fn of_file(config: &NodeConfig, key: &str) -> Option<String> {
    Some(match key {
        "max.message.bytes" => config.message_max_bytes.to_string(),
        "segment.bytes" => config.log_segment_bytes.to_string(),
        "index.interval.bytes" => config.log_index_interval_bytes.to_string(),
        "retention.bytes" => config.log_retention_bytes.map_or("-1".to_owned(), |bytes| bytes.to_string()),
        "retention.ms" => {
            config.log_retention.map_or("-1".to_owned(), |retention| retention.as_millis().to_string())
        }
        "flush.messages" => config.log_flush_interval_messages.unwrap_or(i64::MAX as u64).to_string(),
        MIN_ISR => config.min_insync_replicas.to_string(),
        UNCLEAN_ELECTION => config.unclean_leader_election_enable.to_string(),
        _ => return None,
    })
}

/// A topic's effective settings for its replicas on this node.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct TopicSettings {
    /// `min.insync.replicas`.
    pub(crate) min_isr: usize,
    /// `max.message.bytes`.
    pub(crate) max_message_bytes: usize,
    /// `message.timestamp.type`.
    pub(crate) timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub(crate) timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub(crate) timestamp_after_max_ms: i64,
    /// Whether `cleanup.policy` allows DeleteRecords.
    pub(crate) deletes: bool,
    /// How the topic is compacted, if it is. Its records then need keys.
    pub(crate) compaction: Option<Compaction>,
    /// `compression.type`; `None` keeps the producer's.
    pub(crate) compression: Option<Codec>,
    /// `compression.gzip.level`; `None` for the default.
    pub(crate) gzip_level: Option<u32>,
    /// `flush.ms`: how long records may stay unflushed. `None` for no limit.
    pub(crate) flush_after: Option<Duration>,
    /// `leader.replication.throttled.replicas`.
    pub(crate) leader_throttled: ThrottledReplicas,
    /// `follower.replication.throttled.replicas`.
    pub(crate) follower_throttled: ThrottledReplicas,
    /// Segments, indexes, retention and flushes.
    pub(crate) log: LogConfig,
}

impl TopicSettings {
    /// Resolves a topic's settings.
    pub(crate) fn of(config: &NodeConfig, image: &Image, topic: &str) -> Self {
        let resource = ConfigKey::topic(topic);
        let text = |name: &str| {
            let key = topic_config_key(name);
            key.map_or_else(String::new, |key| resolve(config, image, &resource, key).value)
        };
        // Controllers and the file parser have validated the values. Any that is still invalid falls back to
        // the default.
        let number = |name: &str| {
            let default = topic_config_key(name).map_or("", |key| key.default);
            text(name).trim().parse::<i64>().or_else(|_| default.parse()).unwrap_or(0)
        };
        // Negative values and the maximum both mean unlimited.
        let bound = |name: &str| u64::try_from(number(name)).ok().filter(|bound| *bound < i64::MAX as u64);
        let size = |name: &str| u32::try_from(number(name)).unwrap_or(u32::MAX);
        let has_policy = |wanted| text("cleanup.policy").split(',').any(|policy| policy == wanted);
        let (deletes, compacts) = (has_policy("delete"), has_policy("compact"));
        // An internal topic that a client created without settings must not lose committed offsets to the brokers' default.
        let is_exempt =
            INTERNAL_TOPICS.contains(&topic) && image.config(&resource, "cleanup.policy").is_none();
        let compaction = (compacts || is_exempt && topic == OFFSETS_TOPIC).then(|| {
            let mut compaction = Compaction::default();
            let ratio = text("min.cleanable.dirty.ratio").trim().parse();
            compaction.min_dirty_ratio = ratio.unwrap_or(compaction.min_dirty_ratio);
            compaction.delete_retention_ms = number("delete.retention.ms");
            compaction.min_lag_ms = number("min.compaction.lag.ms");
            compaction.max_lag_ms = bound("max.compaction.lag.ms").map(u64::cast_signed);
            compaction
        });
        let max_lag_ms = compaction.and_then(|compaction| compaction.max_lag_ms).map(i64::cast_unsigned);
        let segment_key = match image.config(&resource, INTERNAL_SEGMENT_BYTES.name) {
            Some(_) => INTERNAL_SEGMENT_BYTES.name,
            None => "segment.bytes",
        };
        let retention = if deletes && !is_exempt {
            Retention { bytes: bound("retention.bytes"), ms: bound("retention.ms") }
        } else {
            Retention::default()
        };
        let throttled = |name| ThrottledReplicas::parse(&text(name), config.node_id);
        let stamps = text("message.timestamp.type").trim() == "LogAppendTime";
        Self {
            min_isr: usize::try_from(number(MIN_ISR)).unwrap_or(1),
            max_message_bytes: usize::try_from(number("max.message.bytes")).unwrap_or(0),
            timestamp_type: if stamps { TimestampType::LogAppendTime } else { TimestampType::CreateTime },
            timestamp_before_max_ms: number("message.timestamp.before.max.ms"),
            timestamp_after_max_ms: number("message.timestamp.after.max.ms"),
            deletes: deletes || !compacts,
            compaction,
            compression: match text("compression.type").as_str() {
                "uncompressed" => Some(Codec::None),
                name => highwater_compression::named(name),
            },
            gzip_level: u32::try_from(number("compression.gzip.level")).ok(),
            flush_after: bound("flush.ms").map(Duration::from_millis),
            leader_throttled: throttled("leader.replication.throttled.replicas"),
            follower_throttled: throttled("follower.replication.throttled.replicas"),
            log: LogConfig {
                segment_bytes: size(segment_key),
                segment_ms: bound("segment.ms").into_iter().chain(max_lag_ms).min(),
                index_interval_bytes: size("index.interval.bytes"),
                index_bytes_max: size("segment.index.bytes"),
                // The node's own timer handles time-based flushes.
                flush: FlushPolicy { records: bound("flush.messages"), interval_ms: None },
                retention,
            },
        }
    }

    /// The range of record timestamps allowed at `now_ms`.
    pub(crate) fn timestamps_around(&self, now_ms: i64) -> RangeInclusive<i64> {
        let earliest = now_ms.saturating_sub(self.timestamp_before_max_ms);
        earliest..=now_ms.saturating_add(self.timestamp_after_max_ms)
    }
}

/// The protocol's code for a config type, as DescribeConfigs reports it.
pub fn config_type(kind: ConfigKind) -> i8 {
    match kind {
        ConfigKind::Boolean => 1,
        ConfigKind::Choice(_) => 2,
        ConfigKind::Int(..) => 3,
        ConfigKind::Long(..) => 5,
        ConfigKind::Double(..) => 6,
        ConfigKind::List(_) => 7,
    }
}
