//! The metadata of played snapshots: brokers that do not exist, and their topics.

use highwater_core::NodeId;
use highwater_core::batch::{BatchBuilder, ControlRecord, Voter, control_batch};
use highwater_core::controller::{
    ConfigRecord, Endpoint, FeatureLevelRecord, FenceBrokerRecord, MetadataRecord, MetadataVersion,
    NO_LEADER, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord, RegisterControllerRecord,
    SupportedFeature, TopicRecord, UnfenceBrokerRecord,
};
use highwater_wire::Uuid;

use super::messages::LogEnd;
use super::{Cluster, FAR, played_uuid};
use crate::client::now;
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::scripts::BROKER;
use crate::workload::kafka::topics::MIN_ISR;

/// The brokers' ids.
pub(super) const ACTIVE: [i32; 3] = [8_990, 8_991, 8_992];
pub(super) const FENCED: [i32; 2] = [8_993, 8_994];
pub(super) const STOPPING: i32 = 8_995;
const FIRST_OLD: i32 = 8_800;

/// The epochs of all brokers and partitions.
pub(super) const BROKER_EPOCH: i64 = 5;
pub(super) const LEADER_EPOCH: i32 = 7;
pub(super) const PARTITION_EPOCH: i32 = 9;

pub(super) const NEXT_PRODUCER_ID: i64 = FAR;

pub(super) type Topic = (&'static str, Uuid);

/// It is on all active brokers, and the first leads it.
pub(super) const WIDE: Topic = ("played-wide", played_uuid(1));

/// The third active broker leads it, and the second follows.
pub(super) const COMPACTED: Topic = ("played-compacted", played_uuid(2));

/// One partition is being moved after an unclean election, and the other has no leader.
const DEGRADED: Topic = ("played-degraded", played_uuid(3));

pub(super) const ELIGIBLE_LEADERS: &str = "eligible.leader.replicas.version";

pub(super) const RETENTION: &str = "retention.ms";
pub(super) const POLICY: &str = "cleanup.policy";

const RECORDS_PER_BATCH: usize = 7;

pub(super) fn setting(resource_type: i8, name: &str, key: &str, value: Option<&str>) -> MetadataRecord {
    let (resource_name, key, value) = (name.to_owned(), key.to_owned(), value.map(str::to_owned));
    ConfigRecord { resource_type, resource_name, key, value }.into()
}

pub(super) fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn topic((name, topic): Topic) -> MetadataRecord {
    TopicRecord { name: name.to_owned(), topic }.into()
}

fn partition((_, topic): Topic, replicas: &[i32]) -> PartitionRecord {
    PartitionRecord {
        partition: 0,
        topic,
        replicas: nodes(replicas),
        isr: nodes(replicas),
        removing: Vec::new(),
        adding: Vec::new(),
        leader: replicas[0],
        leader_epoch: LEADER_EPOCH,
        partition_epoch: PARTITION_EPOCH,
        directories: replicas.iter().copied().map(played_uuid).collect(),
        recovery: 0,
        elr: None,
        last_known_elr: None,
    }
}

/// Gives two records that mean the same one form.
pub(super) fn normalized(mut record: MetadataRecord) -> MetadataRecord {
    match &mut record {
        MetadataRecord::Partition(it) => {
            it.elr.take_if(|all| all.is_empty());
            it.last_known_elr.take_if(|all| all.is_empty());
        }
        MetadataRecord::RegisterBroker(it) => {
            it.features.sort();
            it.cordoned_directories.take_if(|all| all.is_empty());
        }
        MetadataRecord::RegisterController(it) => it.features.sort(),
        MetadataRecord::ProducerIds(it) => (it.broker, it.broker_epoch) = (NodeId(-1), -1),
        _ => {}
    }
    record
}

/// A controller may fill in the directories that an old record lacks.
pub(super) fn without_directories(mut record: MetadataRecord) -> MetadataRecord {
    match &mut record {
        MetadataRecord::Partition(it) => it.directories.clear(),
        MetadataRecord::RegisterBroker(it) => it.directories.clear(),
        _ => {}
    }
    record
}

impl Cluster {
    pub(super) fn level(&self, feature: &str) -> i16 {
        self.features.iter().find(|it| it.name == feature).map_or(0, |it| it.min_supported_version)
    }

    pub(super) fn metadata_version(&self) -> MetadataVersion {
        MetadataVersion(self.level(MetadataVersion::FEATURE))
    }

    /// Only the features are the real cluster's.
    pub(super) fn image(&self) -> Vec<MetadataRecord> {
        let mut features = Vec::from_iter(self.features.iter().map(|it| &*it.name));
        features.retain(|name| self.level(name) > 0 && *name != "kraft.version");
        features.sort_by_key(|name| *name != MetadataVersion::FEATURE);
        let feature =
            |name: &str| FeatureLevelRecord { name: name.to_owned(), level: self.level(name) }.into();
        let brokers =
            [&ACTIVE[..], &FENCED, &[STOPPING]].concat().into_iter().map(|id| self.broker(id).into());

        let moving = PartitionRecord {
            isr: nodes(&[ACTIVE[0]]),
            adding: nodes(&[FENCED[0]]),
            removing: nodes(&[STOPPING]),
            recovery: 1,
            ..partition(DEGRADED, &[ACTIVE[0], FENCED[0], STOPPING])
        };
        let mut offline = PartitionRecord { partition: 1, leader: NO_LEADER, ..partition(DEGRADED, &FENCED) };
        offline.isr.truncate(1);
        if self.level(ELIGIBLE_LEADERS) > 0 {
            (offline.elr, offline.last_known_elr) =
                (Some(offline.isr.split_off(0)), Some(nodes(&FENCED[1..])));
        }
        let rest = [
            topic(WIDE),
            partition(WIDE, &ACTIVE).into(),
            topic(COMPACTED),
            partition(COMPACTED, &[ACTIVE[2], ACTIVE[1]]).into(),
            topic(DEGRADED),
            moving.into(),
            offline.into(),
            setting(BROKER, "", MIN_ISR, Some("1")),
            setting(TOPIC, WIDE.0, RETENTION, Some("-1")),
            setting(TOPIC, COMPACTED.0, POLICY, Some("compact")),
            ProducerIdsRecord { broker: NodeId(-1), broker_epoch: -1, next: NEXT_PRODUCER_ID }.into(),
        ];
        features.into_iter().map(feature).chain(brokers).chain(rest).collect()
    }

    /// Records that the cluster's own controllers may never write, and what a snapshot makes of them.
    pub(super) fn rare_records(&self) -> [Vec<MetadataRecord>; 2] {
        let [leaving, joining, controller] = [1, 2, 3].map(|place| STOPPING + place);
        let broker = |id, fenced| MetadataRecord::from(RegisterBrokerRecord { fenced, ..self.broker(id) });
        let RegisterBrokerRecord {
            broker: controller, incarnation, endpoints, features, broker_epoch, ..
        } = self.broker(controller);
        let controller = MetadataRecord::from(RegisterControllerRecord {
            controller,
            incarnation,
            is_ready_to_migrate: false,
            endpoints,
            features,
        });
        let written = vec![
            broker(leaving, false),
            broker(joining, true),
            FenceBrokerRecord { broker: NodeId(leaving), broker_epoch }.into(),
            UnfenceBrokerRecord { broker: NodeId(joining), broker_epoch }.into(),
            controller.clone(),
        ];
        [written, vec![broker(leaving, true), broker(joining, false), controller]]
    }

    /// The log of a cluster that was upgraded has records of earlier versions. These are for each level that changes one.
    pub(super) fn old_records(&self) -> Vec<(MetadataVersion, [MetadataRecord; 3])> {
        let lowest = self.oldest_metadata.max(MetadataVersion::LOWEST);
        let mut all = Vec::from_iter((lowest.0..self.metadata_version().0).map(|level| {
            let (name, id) = (format!("played-level-{level}"), FIRST_OLD + i32::from(level));
            let records: [MetadataRecord; 3] = [
                RegisterBrokerRecord { fenced: true, ..self.broker(id) }.into(),
                TopicRecord { name, topic: played_uuid(id) }.into(),
                PartitionRecord { topic: played_uuid(id), ..partition(WIDE, &ACTIVE) }.into(),
            ];
            (MetadataVersion(level), records)
        }));
        all.dedup_by_key(|(level, records)| records.each_ref().map(|record| level.of(record)));
        all
    }

    pub(super) fn broker(&self, id: i32) -> RegisterBrokerRecord {
        let features = self.features.iter().map(|it| SupportedFeature {
            name: it.name.to_string(),
            lowest: it.min_supported_version,
            highest: it.max_supported_version,
        });
        let (name, host) = (self.listener.name.to_string(), self.listener.host.to_string());
        RegisterBrokerRecord {
            broker: NodeId(id),
            is_migrating: false,
            incarnation: played_uuid(id),
            broker_epoch: BROKER_EPOCH,
            endpoints: vec![Endpoint { name, host, port: self.listener.port, security_protocol: 0 }],
            features: features.collect(),
            rack: Some(format!("rack-{id}")),
            fenced: FENCED.contains(&id),
            in_controlled_shutdown: id == STOPPING,
            directories: vec![played_uuid(id)],
            cordoned_directories: None,
        }
    }

    /// The file of a snapshot with the [image](Self::image) and `more`. A static quorum has no `voters`.
    pub(super) fn snapshot(&self, epoch: i32, voters: &[Voter], more: &[MetadataRecord]) -> Vec<u8> {
        let mut head = vec![ControlRecord::SnapshotHeader { last_contained_timestamp: now() }];
        if !voters.is_empty() {
            head.extend([ControlRecord::KRaftVersion { version: 1 }, ControlRecord::Voters(voters.to_vec())]);
        }
        let (mut bytes, mut offset) = (control_batch(0, epoch, now(), &head), head.len() as i64);
        for records in [&self.image(), more].concat().chunks(RECORDS_PER_BATCH) {
            bytes.extend(self.batch_of((epoch, offset), records));
            offset += records.len() as i64;
        }
        [bytes, control_batch(offset, epoch, now(), &[ControlRecord::SnapshotFooter])].concat()
    }

    /// Continues a log in its last epoch.
    pub(super) fn batch_of(&self, end: LogEnd, records: &[MetadataRecord]) -> Vec<u8> {
        batch_at(self.metadata_version(), end, records)
    }
}

/// A batch as a controller writes it at this level.
pub(super) fn batch_at(
    level: MetadataVersion,
    (epoch, offset): LogEnd,
    records: &[MetadataRecord],
) -> Vec<u8> {
    // Kafka exits at a batch whose records have different timestamps.
    let (mut batch, time) = (BatchBuilder::new(offset, epoch), now());
    for record in records {
        let mut value = Vec::new();
        record.encode(level.of(record), &mut value);
        batch.record(time, None, Some(&value));
    }
    batch.build()
}
