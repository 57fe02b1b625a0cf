//! The broker's side of controller requests: which ones it accepts, and what they mean.

use std::collections::BTreeMap;

use highwater_core::collect::CollectTree;
use highwater_core::controller::Endpoint;
use highwater_core::partition::{LeaderRecovery, PartitionState};
use highwater_core::{NodeId, Uuid};
use highwater_node::message::{LiveBrokers, MetadataUpdate, TopicUpdate};
use highwater_wire::messages::{
    LeaderAndIsrRequest, StopReplicaRequest, UpdateMetadataRequest, leader_and_isr, update_metadata,
};
use highwater_wire::{ErrorCode, Str};

use crate::message::Order;
use crate::rules::{RequestFence, Rules};

/// The leader id that UpdateMetadata gives a partition whose topic is being deleted.
pub(crate) const LEADER_DURING_DELETE: i32 = -2;

/// Marks an UpdateMetadata request that lists all topics (KIP-866).
pub(crate) const FULL: i8 = 2;

/// What a broker remembers about its controllers.
///
/// - `epoch` is the highest controller epoch accepted. It never decreases while the process runs.
#[derive(Debug, Default)]
pub(crate) struct Subject {
    epoch: i32,
}

impl Subject {
    /// Interprets a request, or rejects it. `registered` is this broker's latest known epoch.
    pub(crate) fn take(
        &mut self,
        rules: Rules,
        registered: Option<i64>,
        order: &Order,
    ) -> Result<MetadataUpdate, ErrorCode> {
        let (epoch, broker_epoch) = match order {
            Order::LeaderAndIsr(request) => (request.controller_epoch, request.broker_epoch),
            Order::UpdateMetadata(request) => (request.controller_epoch, request.broker_epoch),
            Order::StopReplica(request) => (request.controller_epoch, request.broker_epoch),
        };
        if epoch < self.epoch && rules.request_fence() == RequestFence::ControllerEpoch {
            return Err(ErrorCode::STALE_CONTROLLER_EPOCH);
        }
        // A newer epoch is fine, because ZooKeeper's response may still be in flight.
        if broker_epoch != -1 && registered.is_some_and(|registered| broker_epoch < registered) {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }
        let update = match order {
            Order::LeaderAndIsr(request) => leader_and_isr(request)?,
            Order::UpdateMetadata(request) => update_metadata(request, registered)?,
            Order::StopReplica(request) => stop_replica(request),
        };
        self.epoch = self.epoch.max(epoch);
        Ok(update)
    }
}

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn leader(id: i32) -> Option<NodeId> {
    (id >= 0).then_some(NodeId(id))
}

/// Topics had no ids before 2.8. A controller assigns one before it sends a topic to brokers (KIP-516).
fn topic(name: &Str, id: Uuid, partitions: Vec<(i32, PartitionState)>) -> Result<TopicUpdate, ErrorCode> {
    if id == Uuid::ZERO {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    Ok(TopicUpdate { name: name.to_string(), id, partitions })
}

fn leader_and_isr(request: &LeaderAndIsrRequest) -> Result<MetadataUpdate, ErrorCode> {
    if !request.ungrouped_partition_states.is_empty() {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    let state = |partition: &leader_and_isr::request::PartitionState| {
        let state = PartitionState {
            replicas: nodes(&partition.replicas),
            isr: nodes(&partition.isr),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader: leader(partition.leader),
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            recovery: match partition.leader_recovery_state {
                0 => LeaderRecovery::Recovered,
                _ => LeaderRecovery::Recovering,
            },
        };
        (partition.partition_index, state)
    };
    let mut topics = Vec::with_capacity(request.topic_states.len());
    for update in &request.topic_states {
        let partitions = update.partition_states.iter().map(state).collect();
        topics.push(topic(&update.topic_name, update.topic_id, partitions)?);
    }
    Ok(MetadataUpdate {
        controller: Some(NodeId(request.controller_id)),
        topics,
        ..MetadataUpdate::default()
    })
}

fn update_metadata(
    request: &UpdateMetadataRequest,
    registered: Option<i64>,
) -> Result<MetadataUpdate, ErrorCode> {
    if !request.ungrouped_partition_states.is_empty() {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    let state = |partition: &update_metadata::request::PartitionState| {
        let state = PartitionState {
            replicas: nodes(&partition.replicas),
            isr: nodes(&partition.isr),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader: leader(partition.leader),
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.zk_version,
            recovery: LeaderRecovery::Recovered,
        };
        (partition.partition_index, state)
    };
    let (mut topics, mut removed) = (Vec::new(), Vec::new());
    for update in &request.topic_states {
        if update.partition_states.iter().any(|partition| partition.leader == LEADER_DURING_DELETE) {
            removed.push(update.topic_name.to_string());
            continue;
        }
        let partitions = update.partition_states.iter().map(state).collect();
        topics.push(topic(&update.topic_name, update.topic_id, partitions)?);
    }
    let endpoint = |endpoint: &update_metadata::request::Endpoint| Endpoint {
        name: endpoint.listener.to_string(),
        host: endpoint.host.to_string(),
        port: u16::try_from(endpoint.port).unwrap_or_default(),
        security_protocol: endpoint.security_protocol,
    };
    let alive: BTreeMap<_, _> = request
        .live_brokers
        .iter()
        .map(|broker| {
            let rack = broker.rack.as_ref().map(|rack| rack.to_string());
            (NodeId(broker.id), (broker.endpoints.iter().map(endpoint).collect(), rack))
        })
        .collect_tree();
    let own_epoch = match request.broker_epoch {
        -1 => registered.unwrap_or(-1),
        epoch => epoch,
    };
    Ok(MetadataUpdate {
        controller: Some(NodeId(request.controller_id)),
        brokers: Some(LiveBrokers { own_epoch, alive }),
        topics,
        removed,
        configs: Vec::new(),
        is_complete: request.kind == FULL,
    })
}

/// A replica is deleted because its topic was deleted or it was moved, and UpdateMetadata reports both. A
/// replica is merely stopped when its broker is about to shut down. So only deleted topics are left to
/// handle.
fn stop_replica(request: &StopReplicaRequest) -> MetadataUpdate {
    MetadataUpdate { controller: Some(NodeId(request.controller_id)), ..MetadataUpdate::default() }
}
