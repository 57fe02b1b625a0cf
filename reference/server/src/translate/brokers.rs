//! Brokers' requests to their controller: BrokerRegistration and BrokerHeartbeat (KIP-631), UnregisterBroker,
//! AlterPartition (KIP-497, KIP-903) and AllocateProducerIds (KIP-730).

use std::collections::{BTreeMap, HashMap};

use highwater_core::collect::CollectTree;
use highwater_core::controller::{
    BrokerStatus, ControllerError, ControllerResponse, Endpoint, Heartbeat, RegisterBroker,
};
use highwater_core::partition::{
    AlterPartition, AlterPartitionResult, LeaderRecovery, PartitionError, PartitionState,
};
use highwater_core::{NodeId, Uuid};
use highwater_wire::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterPartitionRequest, AlterPartitionResponse,
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse,
    UnregisterBrokerRequest, UnregisterBrokerResponse, alter_partition, broker_registration,
};

use super::quorum::{leader, leader_id};
use super::{Untranslatable, accepted, codes, partition_error, untranslatable};

/// A broker's requested change to one partition.
pub(crate) type RequestedChange = (Uuid, i32, AlterPartition);

// ---- BrokerRegistration ----

/// Builds the wire request.
pub(crate) fn register(request: &RegisterBroker) -> BrokerRegistrationRequest {
    use broker_registration::request::{Feature, Listener};
    let listener = |endpoint: &Endpoint| Listener {
        name: endpoint.name.clone().into(),
        host: endpoint.host.clone().into(),
        port: endpoint.port,
        security_protocol: endpoint.security_protocol,
    };
    let feature = |(name, (lowest, highest)): (&String, &(i16, i16))| Feature {
        name: name.clone().into(),
        min_supported_version: *lowest,
        max_supported_version: *highest,
    };
    BrokerRegistrationRequest {
        broker_id: request.id.0,
        cluster_id: request.cluster.clone().into(),
        incarnation_id: request.incarnation,
        listeners: request.listeners.iter().map(listener).collect(),
        features: request.features.iter().map(feature).collect(),
        rack: request.rack.clone().map(Into::into),
        is_migrating_zk_broker: false,
        log_dirs: request.directories.clone(),
        previous_broker_epoch: request.previous_broker_epoch,
    }
}

/// Parses the wire request.
pub(crate) fn parse_register(request: BrokerRegistrationRequest) -> RegisterBroker {
    let endpoint = |listener: broker_registration::request::Listener| Endpoint {
        name: listener.name.to_string(),
        host: listener.host.to_string(),
        port: listener.port,
        security_protocol: listener.security_protocol,
    };
    let features: BTreeMap<String, (i16, i16)> = request
        .features
        .into_iter()
        .map(|feature| {
            (feature.name.to_string(), (feature.min_supported_version, feature.max_supported_version))
        })
        .collect_tree();
    RegisterBroker {
        id: NodeId(request.broker_id),
        cluster: request.cluster_id.to_string(),
        incarnation: request.incarnation_id,
        previous_broker_epoch: request.previous_broker_epoch,
        listeners: request.listeners.into_iter().map(endpoint).collect(),
        features,
        rack: request.rack.map(|rack| rack.to_string()),
        directories: request.log_dirs,
    }
}

/// Builds the wire response.
pub(crate) fn register_answer(answer: &ControllerResponse) -> BrokerRegistrationResponse {
    let mut response = BrokerRegistrationResponse::default();
    match answer {
        ControllerResponse::RegisterBroker(Ok(epoch)) => response.broker_epoch = *epoch,
        ControllerResponse::RegisterBroker(Err(error)) => response.error_code = error.code,
        _ => response.error_code = -1,
    }
    response
}

/// Parses the wire response.
pub(crate) fn registered(response: &BrokerRegistrationResponse) -> ControllerResponse {
    ControllerResponse::RegisterBroker(accepted(response.error_code).map(|()| response.broker_epoch))
}

// ---- BrokerHeartbeat ----

/// Builds the wire request. The wire has the offset of the last applied record, the core the one after it.
pub(crate) fn heartbeat(request: &Heartbeat) -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest {
        broker_id: request.id.0,
        broker_epoch: request.broker_epoch,
        current_metadata_offset: request.metadata_offset - 1,
        want_fence: request.want_fence,
        want_shut_down: request.want_shut_down,
        ..Default::default()
    }
}

/// Parses the wire request.
pub(crate) fn parse_heartbeat(request: &BrokerHeartbeatRequest) -> Heartbeat {
    Heartbeat {
        id: NodeId(request.broker_id),
        broker_epoch: request.broker_epoch,
        metadata_offset: request.current_metadata_offset.saturating_add(1).max(0),
        want_fence: request.want_fence,
        want_shut_down: request.want_shut_down,
    }
}

/// Builds the wire response.
pub(crate) fn heartbeat_answer(answer: &ControllerResponse) -> BrokerHeartbeatResponse {
    let mut response = BrokerHeartbeatResponse::default();
    match answer {
        ControllerResponse::Heartbeat(Ok(status)) => {
            response.is_caught_up = status.caught_up;
            response.is_fenced = status.fenced;
            response.should_shut_down = status.should_shut_down;
        }
        ControllerResponse::Heartbeat(Err(error)) => response.error_code = error.code,
        _ => response.error_code = -1,
    }
    response
}

/// Parses the wire response.
pub(crate) fn heard(response: &BrokerHeartbeatResponse) -> ControllerResponse {
    ControllerResponse::Heartbeat(accepted(response.error_code).map(|()| BrokerStatus {
        caught_up: response.is_caught_up,
        fenced: response.is_fenced,
        should_shut_down: response.should_shut_down,
    }))
}

// ---- UnregisterBroker ----

/// Builds the wire request.
pub(crate) fn unregister(broker: NodeId) -> UnregisterBrokerRequest {
    UnregisterBrokerRequest { broker_id: broker.0 }
}

/// Builds the wire response.
pub(crate) fn unregister_answer(answer: &ControllerResponse) -> UnregisterBrokerResponse {
    let (error_code, error_message) = match answer {
        ControllerResponse::UnregisterBroker(result) => codes(result.clone()),
        _ => (-1, None),
    };
    UnregisterBrokerResponse { error_code, error_message, ..Default::default() }
}

/// Parses the wire response.
pub(crate) fn unregistered(response: &UnregisterBrokerResponse) -> ControllerResponse {
    ControllerResponse::UnregisterBroker(accepted(response.error_code).map_err(|error| ControllerError {
        message: response.error_message.clone().map_or(error.message, String::from),
        ..error
    }))
}

// ---- AlterPartition ----

/// The newest broker epoch among the changes, which is the only one that can still be valid.
fn newest_epoch(requested: &[RequestedChange]) -> i64 {
    requested.iter().map(|(_, _, ask)| ask.broker_epoch).max().unwrap_or(-1)
}

/// Builds the wire request.
pub(crate) fn alter_partitions(requested: &[RequestedChange]) -> AlterPartitionRequest {
    use alter_partition::request::{BrokerState, PartitionData, TopicData};
    let broker_epoch = newest_epoch(requested);
    let mut topics: Vec<TopicData> = Vec::new();
    for (topic, index, ask) in requested.iter().filter(|(_, _, ask)| ask.broker_epoch == broker_epoch) {
        let member = |(id, epoch): &(NodeId, i64)| BrokerState { broker_id: id.0, broker_epoch: *epoch };
        let partition = PartitionData {
            partition_index: *index,
            leader_epoch: ask.leader_epoch,
            new_isr_with_epochs: ask.isr.iter().map(member).collect(),
            leader_recovery_state: ask.recovery as i8,
            partition_epoch: ask.partition_epoch,
            ..Default::default()
        };
        match topics.last_mut() {
            Some(last) if last.topic_id == *topic => last.partitions.push(partition),
            _ => topics.push(TopicData { topic_id: *topic, partitions: vec![partition] }),
        }
    }
    let broker_id = requested.first().map_or(-1, |(_, _, ask)| ask.leader.0);
    AlterPartitionRequest { broker_id, broker_epoch, topics }
}

/// Parses the wire request.
pub(crate) fn parse_alter_partitions(
    request: AlterPartitionRequest,
) -> Result<Vec<RequestedChange>, Untranslatable> {
    let (broker, broker_epoch) = (NodeId(request.broker_id), request.broker_epoch);
    let mut requested = Vec::new();
    for topic in request.topics {
        for partition in topic.partitions {
            let with_epochs = partition
                .new_isr_with_epochs
                .iter()
                .map(|member| (NodeId(member.broker_id), member.broker_epoch));
            let without = partition.new_isr.iter().map(|id| (NodeId(*id), -1));
            let ask = AlterPartition {
                leader: broker,
                broker_epoch,
                leader_epoch: partition.leader_epoch,
                partition_epoch: partition.partition_epoch,
                isr: with_epochs.chain(without).collect(),
                recovery: recovery(partition.leader_recovery_state)?,
            };
            requested.push((topic.topic_id, partition.partition_index, ask));
        }
    }
    Ok(requested)
}

fn recovery(found: i8) -> Result<LeaderRecovery, Untranslatable> {
    match found {
        0 => Ok(LeaderRecovery::Recovered),
        1 => Ok(LeaderRecovery::Recovering),
        _ => untranslatable(format!("AlterPartition has the leader recovery state {found}, expected 0 or 1")),
    }
}

/// Builds the wire response.
pub(crate) fn alter_partitions_answer(answer: &ControllerResponse) -> AlterPartitionResponse {
    use alter_partition::response::{PartitionData, TopicData};
    let refused = |error_code| AlterPartitionResponse { error_code, ..Default::default() };
    let results = match answer {
        ControllerResponse::AlterPartitions(Ok(results)) => results,
        ControllerResponse::AlterPartitions(Err(error)) => return refused(error.code),
        _ => return refused(-1),
    };
    let mut response = AlterPartitionResponse::default();
    for (topic, index, result) in results {
        let mut partition = PartitionData { partition_index: *index, ..Default::default() };
        match result {
            Ok(state) => {
                partition.leader_id = leader_id(state.leader);
                partition.leader_epoch = state.leader_epoch;
                partition.isr = state.isr.iter().map(|id| id.0).collect();
                partition.leader_recovery_state = state.recovery as i8;
                partition.partition_epoch = state.partition_epoch;
            }
            Err(error) => partition.error_code = *error as i16,
        }
        match response.topics.last_mut() {
            Some(last) if last.topic_id == *topic => last.partitions.push(partition),
            _ => response.topics.push(TopicData { topic_id: *topic, partitions: vec![partition] }),
        }
    }
    response
}

/// Parses the wire response into request order. It carries no replicas or ELR, so those stay empty.
pub(crate) fn altered(
    requested: &[RequestedChange],
    response: AlterPartitionResponse,
) -> Result<ControllerResponse, Untranslatable> {
    if let Err(error) = accepted(response.error_code) {
        return Ok(ControllerResponse::AlterPartitions(Err(error)));
    }
    let mut found: HashMap<(Uuid, i32), AlterPartitionResult> = HashMap::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let result = match partition_error(partition.error_code)? {
                Some(error) => Err(error),
                None => Ok(PartitionState {
                    replicas: Vec::new(),
                    isr: partition.isr.iter().copied().map(NodeId).collect(),
                    elr: Vec::new(),
                    last_known_elr: Vec::new(),
                    leader: leader(partition.leader_id),
                    leader_epoch: partition.leader_epoch,
                    partition_epoch: partition.partition_epoch,
                    recovery: recovery(partition.leader_recovery_state)?,
                }),
            };
            found.insert((topic.topic_id, partition.partition_index), result);
        }
    }
    let newest = newest_epoch(requested);
    let mut results = Vec::with_capacity(requested.len());
    for (topic, index, ask) in requested {
        let result = if ask.broker_epoch == newest {
            found.remove(&(*topic, *index)).ok_or_else(|| {
                Untranslatable(format!("the AlterPartition response lacks partition {index} of a topic"))
            })?
        } else {
            Err(PartitionError::StaleBrokerEpoch)
        };
        results.push((*topic, *index, result));
    }
    Ok(ControllerResponse::AlterPartitions(Ok(results)))
}

// ---- AllocateProducerIds ----

/// Builds the wire request.
pub(crate) fn allocate_producer_ids(broker: NodeId, broker_epoch: i64) -> AllocateProducerIdsRequest {
    AllocateProducerIdsRequest { broker_id: broker.0, broker_epoch }
}

/// Builds the wire response.
pub(crate) fn allocate_answer(answer: &ControllerResponse) -> AllocateProducerIdsResponse {
    let mut response = AllocateProducerIdsResponse::default();
    match answer {
        ControllerResponse::AllocateProducerIds(Ok((first, count))) => {
            response.producer_id_start = *first;
            response.producer_id_len = *count;
        }
        ControllerResponse::AllocateProducerIds(Err(error)) => response.error_code = error.code,
        _ => response.error_code = -1,
    }
    response
}

/// Parses the wire response.
pub(crate) fn allocated(response: &AllocateProducerIdsResponse) -> ControllerResponse {
    let block = (response.producer_id_start, response.producer_id_len);
    ControllerResponse::AllocateProducerIds(accepted(response.error_code).map(|()| block))
}
