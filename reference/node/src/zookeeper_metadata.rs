//! Metadata without a quorum: converts updates from a ZooKeeper-elected controller into the records a
//! quorum's log would contain.
//!
//! The node works from an [`Image`], and records are what change an image. So everything downstream of the
//! image, from replicas to client responses, is the same in both kinds of cluster. The differences:
//!
//! - The node's quorum core is dormant: it is never woken, its log is empty, and it has no leader.
//! - Other brokers' epochs are unknown, since UpdateMetadata carries none. Followers are treated as if they
//!   had sent no broker epoch, and AlterPartition gives none for its members. As in Kafka, KIP-903 applies
//!   only to clusters with a quorum.
//! - Requests for the active controller go to the driver ([`ELECTED`]), which either knows where the
//!   controller is or runs it.
//! - A replica of a topic that no update has mentioned is left alone until the node has received the complete
//!   topic list.

use std::collections::BTreeSet;

use highwater_core::collect::CollectTree;
use highwater_core::controller::{
    ConfigKey, ConfigRecord, Image, MetadataRecord, NO_LEADER, PartitionRecord, RegisterBrokerRecord,
    RemoveTopicRecord, TopicRecord, UnregisterBrokerRecord,
};
use highwater_core::partition::PartitionState;
use highwater_core::{NO_EPOCH, NodeId};
use highwater_log::disk::Disk;

use crate::message::{LiveBrokers, MetadataUpdate, ReplicaFetch, TopicUpdate};
use crate::node::Node;
use crate::ports::Fatal;

/// The destination of controller requests from a node without a quorum. The driver resolves it to the active
/// controller.
pub const ELECTED: NodeId = NodeId(-1);

impl<D: Disk> Node<D> {
    /// Applies a controller's update.
    pub(crate) fn apply_metadata_update(&mut self, update: &MetadataUpdate) -> Result<(), Fatal> {
        if !self.config.zookeeper {
            return Err(Fatal::new(
                "the driver supplied metadata",
                "this node gets its metadata from the quorum",
            ));
        }
        if update.controller.is_some() {
            self.metadata.elected = update.controller;
        }
        for name in &update.removed {
            if let Some(topic) = self.metadata.image.topic_id(name) {
                self.learn(RemoveTopicRecord { topic }.into())?;
            } else if let Some(broker) = &mut self.broker {
                // It was deleted while this broker was away. Kafka's controller never sends a complete list.
                let replicas = broker.replicas.iter().filter(|(_, replica)| replica.topic == *name);
                broker.dirty.removed.extend(replicas.map(|(id, _)| id.topic));
            }
        }
        if let Some(brokers) = &update.brokers {
            for record in changed_brokers(&self.metadata.image, brokers, self.config.node_id) {
                self.learn(record)?;
            }
        }
        for topic in &update.topics {
            self.learn_topic(topic)?;
        }
        if update.is_complete {
            let named: BTreeSet<_> = update.topics.iter().map(|topic| topic.id).collect_tree();
            let gone: Vec<_> =
                self.metadata.image.topics().keys().filter(|id| !named.contains(id)).copied().collect();
            for topic in gone {
                self.learn(RemoveTopicRecord { topic }.into())?;
            }
            self.metadata.is_complete = true;
            if let Some(broker) = &mut self.broker {
                broker.dirty.all = true;
            }
        }
        for (key, values) in &update.configs {
            let old = self.metadata.image.configs().get(key).cloned().unwrap_or_default();
            let deleted = old.keys().filter(|name| !values.contains_key(*name)).map(|name| (name, None));
            let set = values.iter().filter(|(name, value)| old.get(*name) != Some(value));
            for (name, value) in deleted.chain(set.map(|(name, value)| (name, Some(value.clone())))) {
                let record = ConfigRecord {
                    resource_type: key.kind,
                    resource_name: key.name.clone(),
                    key: name.clone(),
                    value,
                };
                self.learn(record.into())?;
            }
        }
        self.metadata.applied += 1;
        Ok(())
    }

    fn learn(&mut self, record: MetadataRecord) -> Result<(), Fatal> {
        let applied = self.metadata.image.apply(&record);
        let change = applied.map_err(|error| Fatal::new("applying the controller's update", error))?;
        if let Some(broker) = &mut self.broker {
            broker.dirty.note(change);
        }
        Ok(())
    }

    fn learn_topic(&mut self, update: &TopicUpdate) -> Result<(), Fatal> {
        if self.metadata.image.topic(update.id).is_none() {
            // An earlier topic with this name was deleted without this node being told.
            if let Some(topic) = self.metadata.image.topic_id(&update.name) {
                // Settings arrive before their topic, so these belong to the new topic and must outlive the
                // old one.
                let resource = ConfigKey::topic(&update.name);
                let settings = self.metadata.image.configs().get(&resource).cloned().unwrap_or_default();
                self.learn(RemoveTopicRecord { topic }.into())?;
                for (key, value) in settings {
                    let (resource_type, resource_name) = (resource.kind, resource.name.clone());
                    self.learn(
                        ConfigRecord { resource_type, resource_name, key, value: Some(value) }.into(),
                    )?;
                }
            }
            self.learn(TopicRecord { name: update.name.clone(), topic: update.id }.into())?;
        }
        for (index, state) in &update.partitions {
            let known = self.metadata.image.partition(update.id, *index);
            let age = |state: &PartitionState| (state.leader_epoch, state.partition_epoch);
            if known.is_none_or(|known| age(known) < age(state)) {
                self.learn(partition(update, *index, state).into())?;
            }
        }
        Ok(())
    }
}

/// Normalizes a follower's fetch, which may come from a Kafka broker, so that it can be served.
pub(crate) fn normalize_fetch(fetch: &mut ReplicaFetch) {
    // There is nothing to compare it with.
    fetch.broker_epoch = -1;
    for partition in &mut fetch.partitions {
        // Kafka's epoch cache keeps epochs in which a leader wrote nothing. Logs cannot diverge before the
        // first offset.
        if partition.fetch.offset == 0 {
            partition.fetch.last_epoch = NO_EPOCH;
        }
    }
}

/// The records that add, update and remove brokers.
fn changed_brokers(image: &Image, update: &LiveBrokers, me: NodeId) -> Vec<MetadataRecord> {
    let mut records: Vec<MetadataRecord> = Vec::new();
    for (&broker, known) in image.brokers() {
        if !update.alive.contains_key(&broker) {
            records.push(UnregisterBrokerRecord { broker, broker_epoch: known.epoch }.into());
        }
    }
    for (&broker, (endpoints, rack)) in &update.alive {
        let broker_epoch = if broker == me { update.own_epoch } else { -1 };
        let is_known = image.broker(broker).is_some_and(|known| {
            known.epoch == broker_epoch && known.endpoints == *endpoints && known.rack == *rack
        });
        if !is_known {
            let record = RegisterBrokerRecord {
                broker,
                is_migrating: false,
                incarnation: highwater_core::Uuid::ZERO,
                broker_epoch,
                endpoints: endpoints.clone(),
                features: Vec::new(),
                rack: rack.clone(),
                fenced: false,
                in_controlled_shutdown: false,
                directories: Vec::new(),
                cordoned_directories: None,
            };
            records.push(record.into());
        }
    }
    records
}

fn partition(topic: &TopicUpdate, partition: i32, state: &PartitionState) -> PartitionRecord {
    PartitionRecord {
        partition,
        topic: topic.id,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        removing: Vec::new(),
        adding: Vec::new(),
        leader: state.leader.map_or(NO_LEADER, |leader| leader.0),
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        directories: Vec::new(),
        recovery: state.recovery as i8,
        elr: None,
        last_known_elr: None,
    }
}
