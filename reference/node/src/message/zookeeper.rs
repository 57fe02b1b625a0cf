//! Metadata updates for clusters that have no metadata quorum.

use std::collections::BTreeMap;

use highwater_core::controller::{ConfigKey, Endpoint};
use highwater_core::partition::PartitionState;
use highwater_core::{NodeId, Uuid};

/// An incremental update from a controller elected through ZooKeeper. Anything that it omits stays unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MetadataUpdate {
    /// The controller that sent it.
    pub controller: Option<NodeId>,
    /// All live brokers, if included. Any others are gone.
    pub brokers: Option<LiveBrokers>,
    /// Current partition states. One that is older than the node's, by leader epoch and partition epoch, is
    /// ignored.
    pub topics: Vec<TopicUpdate>,
    /// Topics that were deleted, by name.
    pub removed: Vec<String>,
    /// The complete configuration of each of these resources.
    pub configs: Vec<(ConfigKey, BTreeMap<String, String>)>,
    /// Whether it lists every topic. If so, the node deletes any other topics and their replicas.
    pub is_complete: bool,
}

/// The live brokers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LiveBrokers {
    /// This node's broker epoch, as the controller knows it.
    pub own_epoch: i64,
    /// Each broker's listeners and rack.
    pub alive: BTreeMap<NodeId, (Vec<Endpoint>, Option<String>)>,
}

/// A topic, and some of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicUpdate {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: Uuid,
    /// The partitions, by index.
    pub partitions: Vec<(i32, PartitionState)>,
}

// The former names.
#[doc(hidden)]
pub use {LiveBrokers as ToldBrokers, MetadataUpdate as Told, TopicUpdate as ToldTopic};
