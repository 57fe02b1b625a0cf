//! What a node is told of the cluster where no quorum has a log of it.

use std::collections::BTreeMap;

use highwater_core::controller::{ConfigKey, Endpoint};
use highwater_core::partition::PartitionState;
use highwater_core::{NodeId, Uuid};

/// What a controller that ZooKeeper elected tells, as a change of what the node knows; what it does not name stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Told {
    /// The controller that says so.
    pub controller: Option<NodeId>,
    /// All brokers that live, if it says so: others are gone.
    pub brokers: Option<ToldBrokers>,
    /// Partitions as they are now. What is older than what the node knows, by leader epoch and partition epoch, is passed over.
    pub topics: Vec<ToldTopic>,
    /// Topics that were deleted, by name.
    pub removed: Vec<String>,
    /// All configuration of these resources.
    pub configs: Vec<(ConfigKey, BTreeMap<String, String>)>,
    /// It names every topic that there is: what the node knows besides, and what it holds of others, is deleted.
    pub is_complete: bool,
}

/// The brokers that live.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ToldBrokers {
    /// The broker epoch in which the controller knows this node's own broker.
    pub own_epoch: i64,
    /// Each with its listeners and its rack.
    pub alive: BTreeMap<NodeId, (Vec<Endpoint>, Option<String>)>,
}

/// A topic, and some of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ToldTopic {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: Uuid,
    /// The partitions, by index.
    pub partitions: Vec<(i32, PartitionState)>,
}
