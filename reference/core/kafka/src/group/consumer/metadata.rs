//! What consumer groups need to know of the cluster: its topics, and their own configuration.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::panic::RefUnwindSafe;
use core::time::Duration;

use super::TopicIdPartition;
use crate::{Offset, Uuid};

/// The topics and configurations at one offset of the metadata log.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[allow(unpredictable_function_pointer_comparisons, reason = "nothing depends on the comparison")]
pub struct MetadataImage {
    /// That offset. Groups look at the topics again only when it changes.
    pub version: Offset,
    /// The broker's configuration.
    pub config: ConsumerConfig,
    /// The groups that have a configuration of their own.
    pub group_configs: BTreeMap<String, ConsumerConfig>,
    /// Evaluates regular expressions. The default refuses them all.
    pub resolve_regex: RegexResolver,
    /// Whether a regular expression is resolved only once a heartbeat has brought its [`TopicFilter`].
    pub has_authorizer: bool,
    topics: BTreeMap<String, (Uuid, i32)>,
    names: BTreeMap<Uuid, String>,
}

/// Returns the topics whose whole names match a regular expression, or why it is invalid. Must be pure.
pub type RegexResolver = fn(&str, &MetadataImage) -> Result<BTreeSet<String>, String>;

impl Default for MetadataImage {
    fn default() -> Self {
        Self {
            version: 0,
            config: ConsumerConfig::default(),
            group_configs: BTreeMap::new(),
            resolve_regex: |_, _| Err("this coordinator has no regular expressions".into()),
            has_authorizer: false,
            topics: BTreeMap::new(),
            names: BTreeMap::new(),
        }
    }
}

impl MetadataImage {
    /// Adds or replaces a topic.
    pub fn set_topic(&mut self, name: &str, id: Uuid, partitions: i32) {
        self.remove_topic(name);
        self.topics.insert(name.into(), (id, partitions));
        self.names.insert(id, name.into());
    }

    /// Removes a topic, if it exists.
    pub fn remove_topic(&mut self, name: &str) {
        if let Some((id, _)) = self.topics.remove(name) {
            self.names.remove(&id);
        }
    }

    /// Each topic's id and partition count, by name.
    pub fn topics(&self) -> &BTreeMap<String, (Uuid, i32)> {
        &self.topics
    }

    pub(super) fn name(&self, id: Uuid) -> Option<&String> {
        self.names.get(&id)
    }

    /// A partition of a topic that exists.
    pub(super) fn partition(&self, topic: &str, index: i32) -> Option<TopicIdPartition> {
        self.topics.get(topic).map(|(id, _)| (*id, index))
    }

    pub(super) fn config_of(&self, group: &str) -> &ConsumerConfig {
        self.group_configs.get(group).unwrap_or(&self.config)
    }
}

/// The topics that a member may describe. Its regular expression matches no others.
#[derive(Clone)]
#[non_exhaustive]
pub struct TopicFilter {
    version: Offset,
    pub(super) allows: Arc<dyn Fn(&str) -> bool + Send + Sync + RefUnwindSafe>,
}

impl TopicFilter {
    /// A filter by the ACLs at this offset of the metadata log. Filters of one offset count as equal. `allows` must be pure.
    pub fn new(
        version: Offset,
        allows: impl Fn(&str) -> bool + Send + Sync + RefUnwindSafe + 'static,
    ) -> Self {
        Self { version, allows: Arc::new(allows) }
    }
}

impl fmt::Debug for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TopicFilter").field("version", &self.version).finish_non_exhaustive()
    }
}

impl PartialEq for TopicFilter {
    fn eq(&self, other: &Self) -> bool {
        self.version == other.version
    }
}

impl Eq for TopicFilter {}

impl Hash for TopicFilter {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.version.hash(state);
    }
}

/// The configuration of consumer groups.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ConsumerConfig {
    /// `group.consumer.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `group.consumer.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `group.consumer.assignment.interval.ms`: the shortest time between two target assignments.
    pub assignment_interval: Duration,
    /// `group.consumer.max.size`.
    pub max_size: usize,
    /// `group.consumer.assignors`. The first is the default.
    pub assignors: Vec<Assignor>,
    /// Whether `group.consumer.migration.policy` lets a classic group with members become a consumer group.
    pub upgrade: bool,
    /// Whether it allows the reverse.
    pub downgrade: bool,
}

impl Default for ConsumerConfig {
    /// Kafka's defaults.
    fn default() -> Self {
        Self {
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(5),
            assignment_interval: Duration::from_secs(1),
            max_size: i32::MAX as usize,
            assignors: Vec::from([Assignor::Uniform, Assignor::Range]),
            upgrade: true,
            downgrade: true,
        }
    }
}

/// An assignor that runs in the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Assignor {
    /// Balances all partitions and moves as few as it can: [`sticky`](crate::group::assign::sticky()).
    Uniform,
    /// Gives a member the same partitions of each topic: [`range`](crate::group::assign::range).
    Range,
}

impl Assignor {
    /// Its name in `group.remote.assignor`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }
}
