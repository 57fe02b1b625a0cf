//! What the clauses read from the controller's metadata.

use highwater_core::NodeId;
use highwater_core::controller::{BrokerRegistration, Image, MIN_ISR};
use highwater_core::partition::PartitionState;
use highwater_node::message::TopicPartition;

/// A registered broker's epoch, and whether it is neither fenced nor in controlled shutdown.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Registration {
    pub(crate) epoch: i64,
    pub(crate) is_active: bool,
}

impl Registration {
    pub(crate) fn of(broker: &BrokerRegistration) -> Self {
        Self { epoch: broker.epoch, is_active: !broker.fenced && !broker.in_controlled_shutdown }
    }

    /// Whether a request that states this broker epoch can be from the registered process.
    pub(crate) fn is_current(self, stated: i64) -> bool {
        stated == -1 || stated == self.epoch
    }

    /// Whether the broker may join an ISR under this broker epoch.
    pub(crate) fn is_eligible(self, stated: i64) -> bool {
        self.is_active && self.is_current(stated)
    }
}

pub(crate) fn registration(image: &Image, broker: NodeId) -> Option<Registration> {
    image.broker(broker).map(Registration::of)
}

pub(crate) fn is_active(image: &Image, broker: NodeId) -> bool {
    registration(image, broker).is_some_and(|broker| broker.is_active)
}

pub(crate) fn broker_epoch(image: &Image, broker: NodeId) -> i64 {
    image.broker(broker).map_or(-1, |broker| broker.epoch)
}

pub(crate) fn state_of(image: &Image, id: TopicPartition) -> Option<&PartitionState> {
    image.partition(id.topic, id.partition)
}

pub(crate) fn setting<'a>(image: &'a Image, id: TopicPartition, key: &str) -> Option<&'a str> {
    image.topic_config(&image.topic(id.topic)?.name, key).map(str::trim)
}

/// The effective `min.insync.replicas`. The suite sets it on every topic.
pub(crate) fn min_isr(image: &Image, id: TopicPartition) -> usize {
    let configured = setting(image, id, MIN_ISR).and_then(|value| value.parse().ok()).unwrap_or(1);
    state_of(image, id).map_or(1, |state| state.replicas.len()).min(configured)
}

pub(crate) fn same_members(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}
