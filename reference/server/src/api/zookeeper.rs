//! The ZooKeeper-mode APIs between controller and brokers: LeaderAndIsr, UpdateMetadata, StopReplica,
//! ControlledShutdown. Kafka 4 has removed them all.

use highwater_core::NodeId;
use highwater_wire::ErrorCode;
use highwater_wire::messages::controlled_shutdown::response::RemainingPartition;
use highwater_wire::messages::{
    ControlledShutdownRequest, ControlledShutdownResponse, LeaderAndIsrRequest, LeaderAndIsrResponse,
    StopReplicaRequest, StopReplicaResponse, UpdateMetadataRequest, UpdateMetadataResponse, leader_and_isr,
    stop_replica,
};
use highwater_zookeeper_mode::Order;

use super::{Call, Context, Handled, ResponseAction};
use crate::runtime::Stopped;
use crate::zookeeper::Handle;

fn agent(context: &Context) -> Handled<&Handle> {
    context
        .zookeeper
        .as_ref()
        .ok_or_else(|| ResponseAction::Close("this cluster runs in KRaft mode".to_owned()))
}

async fn apply_request(context: &Context, order: Order) -> Handled<ErrorCode> {
    agent(context)?.order(order).await.ok_or_else(|| Stopped.into())
}

/// `LeaderAndIsr`.
pub(super) async fn leader_and_isr(
    call: Call<'_>,
    request: LeaderAndIsrRequest,
) -> Handled<LeaderAndIsrResponse> {
    use leader_and_isr::response::{PartitionError, TopicError};
    let error_code = apply_request(call.context, Order::LeaderAndIsr(request.clone())).await?.0;
    let mut response = LeaderAndIsrResponse { error_code, ..Default::default() };
    if error_code == 0 {
        // No per-partition errors: a disk failure stops the node, so it shows up later as silence.
        for topic in request.topic_states {
            let done = |partition_index: i32| PartitionError { partition_index, ..Default::default() };
            let partitions = topic.partition_states.iter().map(|partition| done(partition.partition_index));
            if call.header.version >= 5 {
                let partition_errors = partitions.collect();
                response.topics.push(TopicError { topic_id: topic.topic_id, partition_errors });
            } else {
                let topic_name = topic.topic_name;
                response.partition_errors.extend(
                    partitions
                        .map(|partition| PartitionError { topic_name: topic_name.clone(), ..partition }),
                );
            }
        }
    }
    Ok(response)
}

/// `UpdateMetadata`.
pub(super) async fn update_metadata(
    call: Call<'_>,
    request: UpdateMetadataRequest,
) -> Handled<UpdateMetadataResponse> {
    let error_code = apply_request(call.context, Order::UpdateMetadata(request)).await?.0;
    Ok(UpdateMetadataResponse { error_code })
}

/// `StopReplica`.
pub(super) async fn stop_replica(
    call: Call<'_>,
    request: StopReplicaRequest,
) -> Handled<StopReplicaResponse> {
    use stop_replica::response::PartitionError;
    let error_code = apply_request(call.context, Order::StopReplica(request.clone())).await?.0;
    let mut response = StopReplicaResponse { error_code, ..Default::default() };
    if error_code == 0 {
        for topic in request.topic_states {
            response.partition_errors.extend(topic.partition_states.iter().map(|partition| PartitionError {
                topic_name: topic.topic_name.clone(),
                partition_index: partition.partition_index,
                error_code: 0,
            }));
        }
    }
    Ok(response)
}

/// `ControlledShutdown`.
pub(super) async fn controlled_shutdown(
    call: Call<'_>,
    request: ControlledShutdownRequest,
) -> Handled<ControlledShutdownResponse> {
    let still_led = agent(call.context)?.shut_down(NodeId(request.broker_id), request.broker_epoch).await;
    let response = match still_led.ok_or(Stopped)? {
        Ok(led) => {
            let partition = |(topic, partition_index): (String, i32)| RemainingPartition {
                topic_name: topic.into(),
                partition_index,
            };
            let remaining_partitions = led.into_iter().map(partition).collect();
            ControlledShutdownResponse { error_code: 0, remaining_partitions }
        }
        Err(error) => ControlledShutdownResponse { error_code: error.0, ..Default::default() },
    };
    Ok(response)
}
