//! Topic configuration: every key with its type, bounds and default, and the broker keys that it falls back
//! to.
//!
//! Controllers use this table to validate values, and brokers use it to resolve and describe them. It matches
//! Kafka 4.3. `specs/topic-settings.md` says what each key does here.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// The values that a key accepts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ConfigKind {
    /// A 32-bit integer within these bounds.
    Int(i64, i64),
    /// A 64-bit integer within these bounds.
    Long(i64, i64),
    /// A number within these bounds.
    Double(f64, f64),
    /// `true` or `false`.
    Boolean,
    /// One of these.
    Choice(&'static [&'static str]),
    /// A list of these values, or of any values if none are given.
    List(&'static [&'static str]),
}

/// A broker key that supplies the default for a topic key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// Its name.
    pub name: &'static str,
    /// The factor that converts its value to the topic key's unit, such as hours or minutes to milliseconds.
    pub unit: i64,
}

/// A topic configuration key.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TopicConfigKey {
    /// Its name.
    pub name: &'static str,
    /// The values that it accepts.
    pub kind: ConfigKind,
    /// The default value.
    pub default: &'static str,
    /// The broker keys that it falls back to. The first one that is set wins.
    pub synonyms: &'static [ConfigSynonym],
    /// If this implementation supports only one value, that value and the reason.
    supported: Option<(&'static str, &'static str)>,
}

/// Parses a number as Java does, allowing a type suffix as in `0.5f`.
fn double(value: &str) -> Option<f64> {
    value.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(value).parse().ok()
}

/// How many replicas must be in the ISR for `acks=all`.
pub const MIN_ISR: &str = "min.insync.replicas";

/// Whether to elect a replica that may lack records if no other is available.
pub const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

const INT: i64 = i32::MAX as i64;
const LONG: i64 = i64::MAX;
const LONGEST: &str = "9223372036854775807";
const CODECS: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
const HOURS: i64 = 3_600_000;
const MINUTES: i64 = 60_000;

/// Declares a key and its synonyms.
macro_rules! key {
    ($name:expr, $kind:expr, $default:expr, [$($synonym:expr $(, $unit:expr)?);*]) => {
        TopicConfigKey {
            name: $name,
            kind: $kind,
            default: $default,
            synonyms: &[$(ConfigSynonym { name: $synonym, unit: 1 $(* $unit)? }),*],
            supported: None,
        }
    };
}

use ConfigKind::{Boolean, Choice, Double, Int, List, Long};

/// All keys, by name.
pub const TOPIC_CONFIG: &[TopicConfigKey] = &[
    key!("cleanup.policy", List(&["compact", "delete"]), "delete", ["log.cleanup.policy"]),
    key!("compression.gzip.level", Int(-1, 9), "-1", ["compression.gzip.level"]),
    key!("compression.lz4.level", Int(1, 17), "9", ["compression.lz4.level"]),
    key!("compression.type", Choice(CODECS), "producer", ["compression.type"]),
    key!("compression.zstd.level", Int(-131_072, 22), "3", ["compression.zstd.level"]),
    key!("delete.retention.ms", Long(0, LONG), "86400000", ["log.cleaner.delete.retention.ms"]),
    key!("file.delete.delay.ms", Long(0, LONG), "60000", ["log.segment.delete.delay.ms"]),
    key!("flush.messages", Long(1, LONG), LONGEST, ["log.flush.interval.messages"]),
    key!("flush.ms", Long(0, LONG), LONGEST, ["log.flush.interval.ms"; "log.flush.scheduler.interval.ms"]),
    key!("follower.replication.throttled.replicas", List(&[]), "", []),
    key!("index.interval.bytes", Int(0, INT), "4096", ["log.index.interval.bytes"]),
    key!("leader.replication.throttled.replicas", List(&[]), "", []),
    key!("local.retention.bytes", Long(-2, LONG), "-2", ["log.local.retention.bytes"]),
    key!("local.retention.ms", Long(-2, LONG), "-2", ["log.local.retention.ms"]),
    key!("max.compaction.lag.ms", Long(1, LONG), LONGEST, ["log.cleaner.max.compaction.lag.ms"]),
    key!("max.message.bytes", Int(0, INT), "1048588", ["message.max.bytes"]),
    key!("message.timestamp.after.max.ms", Long(0, LONG), "3600000", ["log.message.timestamp.after.max.ms"]),
    key!("message.timestamp.before.max.ms", Long(0, LONG), LONGEST, ["log.message.timestamp.before.max.ms"]),
    key!(
        "message.timestamp.type",
        Choice(&["CreateTime", "LogAppendTime"]),
        "CreateTime",
        ["log.message.timestamp.type"]
    ),
    key!("min.cleanable.dirty.ratio", Double(0.0, 1.0), "0.5", ["log.cleaner.min.cleanable.ratio"]),
    key!("min.compaction.lag.ms", Long(0, LONG), "0", ["log.cleaner.min.compaction.lag.ms"]),
    key!(MIN_ISR, Int(1, INT), "1", [MIN_ISR]),
    key!("preallocate", Boolean, "false", ["log.preallocate"]),
    key!("remote.log.copy.disable", Boolean, "false", []),
    key!("remote.log.delete.on.disable", Boolean, "false", []),
    TopicConfigKey {
        supported: Some(("false", "there is no tiered storage")),
        ..key!("remote.storage.enable", Boolean, "false", [])
    },
    key!("retention.bytes", Long(i64::MIN, LONG), "-1", ["log.retention.bytes"]),
    key!(
        "retention.ms",
        Long(-1, LONG),
        "604800000",
        ["log.retention.ms"; "log.retention.minutes", MINUTES; "log.retention.hours", HOURS]
    ),
    key!("segment.bytes", Int(14, INT), "1073741824", ["log.segment.bytes"]),
    key!("segment.index.bytes", Int(4, INT), "10485760", ["log.index.size.max.bytes"]),
    key!("segment.jitter.ms", Long(0, LONG), "0", ["log.roll.jitter.ms"; "log.roll.jitter.hours", HOURS]),
    key!("segment.ms", Long(1, LONG), "604800000", ["log.roll.ms"; "log.roll.hours", HOURS]),
    key!(UNCLEAN_ELECTION, Boolean, "false", [UNCLEAN_ELECTION]),
];

/// Kafka's unlisted override of `segment.bytes`, which has no lower bound. It has no default, and is
/// described only if set.
pub const INTERNAL_SEGMENT_BYTES: &TopicConfigKey =
    &key!("internal.segment.bytes", Int(-INT - 1, INT), "", []);

/// Looks up a key by name.
pub fn topic_config_key(name: &str) -> Option<&'static TopicConfigKey> {
    TOPIC_CONFIG.iter().chain([INTERNAL_SEGMENT_BYTES]).find(|key| key.name == name)
}

/// Looks up the topic key that a broker key is a synonym for. Returns the key and the synonym.
pub fn topic_config_of_broker(name: &str) -> Option<(&'static TopicConfigKey, ConfigSynonym)> {
    let found = |key: &'static TopicConfigKey| {
        let synonym = key.synonyms.iter().find(|synonym| synonym.name == name)?;
        Some((key, *synonym))
    };
    TOPIC_CONFIG.iter().find_map(found)
}

impl TopicConfigKey {
    /// Validates a value.
    ///
    /// # Errors
    /// What was expected, phrased to follow "is not".
    pub fn check(&self, value: &str) -> Result<(), String> {
        self.kind.check(value)?;
        match self.supported {
            Some((only, why)) if self.canonical(value) != only => Err(format!("{only} ({why})")),
            _ => Ok(()),
        }
    }

    /// What Kafka expects instead, if it would reject a value that [`TopicConfigKey::check`] accepts.
    pub fn kafka_expects(&self, value: &str) -> Option<&'static str> {
        let value = value.trim();
        let number = value.parse::<i64>().ok();
        let is_replica = |item: &str| {
            let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
            item.split_once(':').is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
        };
        let (is_refused, expected) = match self.name {
            "segment.bytes" => (number? < 1 << 20, "at least 1048576"),
            "compression.gzip.level" => (number? == 0, "1 to 9, or -1"),
            "cleanup.policy" => (
                !value.is_empty() && items(value).count() < value.split(',').count(),
                "a list without empty items",
            ),
            "leader.replication.throttled.replicas" | "follower.replication.throttled.replicas" => {
                (value != "*" && !items(value).all(is_replica), "a list of PARTITION:BROKER, or *")
            }
            _ => return None,
        };
        is_refused.then_some(expected)
    }

    /// Normalizes a value as Kafka does when describing it, by parsing and reformatting it.
    pub fn canonical(&self, value: &str) -> String {
        let value = value.trim();
        let written = match self.kind {
            Int(..) | Long(..) => value.parse::<i64>().ok().map(|number| number.to_string()),
            Double(..) => double(value).map(|number| format!("{number:?}")),
            Boolean => Some(value.to_ascii_lowercase()),
            Choice(_) => None,
            List(_) => {
                let mut seen = BTreeSet::new();
                Some(items(value).filter(|item| seen.insert(*item)).collect::<Vec<_>>().join(","))
            }
        };
        written.unwrap_or_else(|| value.to_string())
    }
}

impl ConfigSynonym {
    /// Validates a value of the broker key.
    ///
    /// # Errors
    /// As for [`TopicConfigKey::check`].
    pub fn check(&self, key: &TopicConfigKey, value: &str) -> Result<(), String> {
        if self.unit == 1 { key.check(value) } else { Int(-1, INT).check(value) }
    }

    /// Converts a value of the broker key to the topic key's unit.
    pub fn convert(&self, value: &str) -> String {
        match value.trim().parse::<i64>() {
            Ok(number) if self.unit != 1 && number >= 0 => number.saturating_mul(self.unit).to_string(),
            _ => value.to_string(),
        }
    }
}

impl ConfigKind {
    fn check(self, value: &str) -> Result<(), String> {
        let is_right = match self {
            Int(lowest, highest) | Long(lowest, highest) => {
                value.trim().parse::<i64>().is_ok_and(|number| (lowest..=highest).contains(&number))
            }
            Double(lowest, highest) => {
                double(value.trim()).is_some_and(|number| (lowest..=highest).contains(&number))
            }
            Boolean => ["true", "false"].iter().any(|word| word.eq_ignore_ascii_case(value.trim())),
            Choice(words) => words.contains(&value.trim()),
            List(words) => words.is_empty() || items(value).all(|item| words.contains(&item)),
        };
        if is_right { Ok(()) } else { Err(self.expected()) }
    }

    fn expected(self) -> String {
        match self {
            Int(lowest, highest) | Long(lowest, highest) => {
                format!("a whole number from {lowest} to {highest}")
            }
            Double(lowest, highest) => format!("a number from {lowest} to {highest}"),
            Boolean => "true or false".to_string(),
            Choice(words) => format!("one of {}", words.join(", ")),
            List(words) => format!("a list of some of {}", words.join(", ")),
        }
    }
}

/// The items of a list.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}
