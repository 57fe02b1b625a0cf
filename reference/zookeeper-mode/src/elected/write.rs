//! Converts the controller core's records into ZooKeeper transactions.
//!
//! - A partition change is conditional on the znode's previous version, which is its partition epoch. So each
//!   such record is a separate operation, in order.
//! - Topics and configuration are written whole, as they are after the decision.
//! - Records that only concern brokers are not written, because the brokers' own znodes cover that.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::controller::{ApplyError, ConfigKey, Image, MetadataRecord};
use highwater_core::{NodeId, Uuid};

use super::notify::Changes;
use crate::message::{Mode, Op};
use crate::tree;

/// The limits on a transaction's operations and approximate size. ZooKeeper accepts one mebibyte
/// (`jute.maxbuffer`).
const OPS_MAX: usize = 1_000;
const BYTES_MAX: usize = 256 << 10;

/// The size of a producer id block in Kafka.
const PRODUCER_IDS: i64 = 1_000;

/// Existing znodes that the image does not track.
#[derive(Debug, Clone, Default)]
pub(crate) struct UntrackedZnodes {
    /// Topics that have a configuration znode.
    pub(crate) topic_configs: BTreeSet<String>,
    /// Brokers that have a configuration znode. The empty name stands for all brokers.
    pub(crate) broker_configs: BTreeSet<String>,
    /// Topics that have a deletion marker.
    pub(crate) deletions: BTreeSet<String>,
}

/// Converts records to operations.
pub(crate) struct Writer<'a> {
    pub(crate) image: &'a mut Image,
    pub(crate) notes: &'a mut UntrackedZnodes,
    pub(crate) changes: &'a mut Changes,
    pub(crate) controller_epoch: i32,
    pub(crate) ops: Vec<Op>,
}

impl Writer<'_> {
    /// Applies a decision to the image, and adds the operations that write it.
    pub(crate) fn decision(&mut self, records: &[MetadataRecord]) -> Result<(), ApplyError> {
        let (mut created, mut extended) = (BTreeSet::new(), BTreeSet::new());
        let mut added: Vec<(Uuid, i32)> = Vec::new();
        let mut configured = BTreeSet::new();
        let first = self.ops.len();
        for record in records {
            if let MetadataRecord::RemoveTopic(record) = record {
                self.remove(record.topic);
            }
            self.image.apply(record)?;
            match record {
                MetadataRecord::Topic(record) => {
                    created.insert(record.topic);
                }
                MetadataRecord::Partition(record) => {
                    if !created.contains(&record.topic) {
                        extended.insert(record.topic);
                    }
                    added.push((record.topic, record.partition));
                    self.changes.partitions.insert((record.topic, record.partition), true);
                }
                MetadataRecord::PartitionChange(record) => {
                    let is_led = record.leader != highwater_core::controller::NO_LEADER_CHANGE;
                    *self.changes.partitions.entry((record.topic, record.partition)).or_default() |= is_led;
                    self.change(record.topic, record.partition);
                }
                MetadataRecord::Config(record) => {
                    let (kind, name) = (record.resource_type, record.resource_name.clone());
                    configured.insert(ConfigKey { kind, name });
                }
                MetadataRecord::ProducerIds(record) => {
                    let first = record.next - PRODUCER_IDS;
                    let data = tree::encode_producer_ids(record.broker, first, record.next - 1);
                    self.ops.push(Op::Set { path: tree::PRODUCER_IDS.to_owned(), data, version: None });
                }
                MetadataRecord::RegisterBroker(_)
                | MetadataRecord::UnregisterBroker(_)
                | MetadataRecord::BrokerRegistrationChange(_) => self.changes.brokers = true,
                _ => {}
            }
        }
        let changed = self.ops.split_off(first);
        self.write_topics(&created, &extended, &added);
        self.write_configs(&configured, &created);
        self.ops.extend(changed);
        Ok(())
    }

    fn name(&self, topic: Uuid) -> String {
        self.image.topic(topic).map(|topic| topic.name.clone()).unwrap_or_default()
    }

    fn change(&mut self, topic: Uuid, index: i32) {
        let Some(state) = self.image.partition(topic, index) else { return };
        let data = tree::encode_state(state, self.controller_epoch);
        let version = Some(state.partition_epoch - 1);
        self.ops.push(Op::Set { path: tree::state(&self.name(topic), index), data, version });
    }

    fn write_topics(&mut self, created: &BTreeSet<Uuid>, extended: &BTreeSet<Uuid>, added: &[(Uuid, i32)]) {
        let create = |path: String, data: Vec<u8>| Op::Create { path, data, mode: Mode::Persistent };
        for &id in created.iter().chain(extended) {
            let Some(topic) = self.image.topic(id) else { continue };
            let data =
                tree::encode_topic(id, topic.partitions.iter().map(|(index, partition)| (*index, partition)));
            let path = tree::topic(&topic.name);
            if !created.contains(&id) {
                self.ops.push(Op::Set { path, data, version: None });
                continue;
            }
            self.ops.push(create(path, data));
            self.ops.push(create(tree::partitions(&topic.name), Vec::new()));
            let values =
                self.image.configs().get(&ConfigKey::topic(&topic.name)).cloned().unwrap_or_default();
            let (path, data) = (tree::topic_config(&topic.name), tree::encode_config(&values));
            // The znode may be left over from an earlier topic that was not fully deleted.
            self.ops.push(match self.notes.topic_configs.insert(topic.name.clone()) {
                true => create(path, data),
                false => Op::Set { path, data, version: None },
            });
        }
        for &(id, index) in added {
            let (Some(topic), Some(state)) = (self.image.topic(id), self.image.partition(id, index)) else {
                continue;
            };
            self.ops.push(create(tree::partition(&topic.name, index), Vec::new()));
            let data = tree::encode_state(state, self.controller_epoch);
            self.ops.push(create(tree::state(&topic.name, index), data));
        }
    }

    /// Writes configuration, and notifies brokers. They read a new topic's configuration without a
    /// notification.
    fn write_configs(&mut self, configured: &BTreeSet<ConfigKey>, created: &BTreeSet<Uuid>) {
        for key in configured {
            let is_new = self.image.topic_id(&key.name).is_some_and(|id| created.contains(&id));
            if key.kind == ConfigKey::TOPIC && is_new {
                continue;
            }
            let values: BTreeMap<_, _> = self.image.configs().get(key).cloned().unwrap_or_default();
            let data = tree::encode_config(&values);
            let (path, is_there) = match key.kind {
                ConfigKey::TOPIC => {
                    (tree::topic_config(&key.name), !self.notes.topic_configs.insert(key.name.clone()))
                }
                _ => (tree::broker_config(&key.name), !self.notes.broker_configs.insert(key.name.clone())),
            };
            let entity = path.trim_start_matches("/config/").to_owned();
            self.ops.push(match is_there {
                true => Op::Set { path, data, version: None },
                false => Op::Create { path, data, mode: Mode::Persistent },
            });
            self.ops.push(Op::Create {
                path: format!("{}/config_change_", tree::CONFIG_CHANGES),
                data: tree::encode_config_change(&entity),
                mode: Mode::Sequential,
            });
        }
    }

    /// Deletes all znodes of a topic that is still in the image.
    fn remove(&mut self, id: Uuid) {
        let Some(topic) = self.image.topic(id) else { return };
        let name = topic.name.clone();
        let partitions: Vec<(i32, Vec<NodeId>, i32)> = topic
            .partitions
            .iter()
            .map(|(index, each)| (*index, each.state.replicas.clone(), each.state.leader_epoch))
            .collect();
        let mut delete = |path: String| self.ops.push(Op::Delete { path });
        for (index, ..) in &partitions {
            delete(tree::state(&name, *index));
            delete(tree::partition(&name, *index));
        }
        delete(tree::partitions(&name));
        delete(tree::topic(&name));
        if self.notes.topic_configs.remove(&name) {
            delete(tree::topic_config(&name));
        }
        if self.notes.deletions.remove(&name) {
            delete(tree::deletion(&name));
        }
        self.changes.partitions.retain(|(topic, _), _| *topic != id);
        self.changes.removed.push((name, id, partitions));
    }
}

/// Splits operations into transactions small enough for ZooKeeper. Each starts with `before`.
pub(crate) fn transactions(ops: Vec<Op>, before: Option<&Op>) -> Vec<Vec<Op>> {
    let size = |op: &Op| match op {
        Op::Create { path, data, .. } | Op::Set { path, data, .. } => path.len() + data.len() + 64,
        Op::Delete { path } | Op::Check { path, .. } => path.len() + 32,
    };
    let (mut transactions, mut bytes) = (Vec::<Vec<Op>>::new(), 0);
    for op in ops {
        bytes += size(&op);
        match transactions.last_mut() {
            Some(last) if last.len() < OPS_MAX && bytes <= BYTES_MAX => last.push(op),
            _ => {
                bytes = size(&op);
                transactions.push(before.cloned().into_iter().chain([op]).collect());
            }
        }
    }
    transactions
}
