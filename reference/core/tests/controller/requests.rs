//! Requests to a controller. The example `metadata_segment` includes this file.

use std::collections::BTreeMap;

use highwater_core::controller::{
    ConfigChange, ConfigOperation, ConfigResource, ControllerRequest, Endpoint, Image, MetadataVersion,
    NewTopic, RegisterBroker,
};
use highwater_core::partition::{AlterPartition, LeaderRecovery, PartitionState};
use highwater_core::{NodeId, Uuid};

/// The cluster id used by all tests.
pub(crate) const CLUSTER: &str = "highwater-test";

pub(crate) fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// The epoch of a broker's registration, or -1.
pub(crate) fn broker_epoch(image: &Image, id: NodeId) -> i64 {
    image.broker(id).map_or(-1, |broker| broker.epoch)
}

/// The registration request of broker `id` in this incarnation.
pub(crate) fn registration(id: i32, incarnation: u128, previous_broker_epoch: i64) -> RegisterBroker {
    RegisterBroker {
        id: NodeId(id),
        cluster: CLUSTER.into(),
        incarnation: Uuid(incarnation),
        previous_broker_epoch,
        listeners: vec![Endpoint {
            name: "PLAINTEXT".into(),
            host: "localhost".into(),
            port: 9092,
            security_protocol: 0,
        }],
        features: BTreeMap::from([
            (MetadataVersion::FEATURE.into(), (MetadataVersion::LOWEST.0, MetadataVersion::HIGHEST.0)),
            ("eligible.leader.replicas.version".into(), (0, 1)),
        ]),
        rack: None,
        directories: vec![Uuid(1000 + id as u128)],
    }
}

/// The request that a partition's leader, or else broker 1, would send to get this ISR.
pub(crate) fn alter_partition(image: &Image, state: &PartitionState, isr: &[NodeId]) -> AlterPartition {
    let leader = state.leader.unwrap_or(NodeId(1));
    AlterPartition {
        leader,
        broker_epoch: broker_epoch(image, leader),
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        isr: isr.iter().map(|&id| (id, broker_epoch(image, id))).collect(),
        recovery: LeaderRecovery::Recovered,
    }
}

/// A topic whose replicas the controller places.
pub(crate) fn placed_topic(name: &str, partitions: i32, replication_factor: i16) -> NewTopic {
    NewTopic { name: name.into(), partitions, replication_factor, assignments: vec![], configs: vec![] }
}

/// A topic with these replicas for each partition.
pub(crate) fn assigned_topic(name: &str, assignments: &[&[i32]]) -> NewTopic {
    NewTopic { assignments: assignments.iter().map(|ids| nodes(ids)).collect(), ..placed_topic(name, -1, -1) }
}

pub(crate) fn create_topic(topic: NewTopic) -> ControllerRequest {
    ControllerRequest::CreateTopics { topics: vec![topic], validate_only: false }
}

pub(crate) fn set_config(resource: ConfigResource, key: &str, value: &str) -> ControllerRequest {
    let change = ConfigChange { key: key.into(), operation: ConfigOperation::Set(value.into()) };
    ControllerRequest::AlterConfigs { changes: vec![(resource, vec![change])], validate_only: false }
}
