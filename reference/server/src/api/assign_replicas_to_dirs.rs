//! AssignReplicasToDirs: a broker says which of its log directories holds each replica (KIP-858).

use std::sync::Arc;

use highwater_core::NodeId;
use highwater_core::controller::ControllerError;
use highwater_wire::messages::assign_replicas_to_dirs::response::{DirectoryData, PartitionData, TopicData};
use highwater_wire::messages::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};

use super::{Context, ListenerKind, controller};

/// Answers once the assignments are committed. Only then does Kafka's broker delete a replica's former copy.
pub(super) async fn respond(
    context: Arc<Context>,
    _: ListenerKind,
    request: AssignReplicasToDirsRequest,
) -> AssignReplicasToDirsResponse {
    let mut errors = match assign(&context, &request).await {
        Ok(errors) => errors.into_iter(),
        Err(error) => return AssignReplicasToDirsResponse { error_code: error.code, ..Default::default() },
    };
    let mut response = AssignReplicasToDirsResponse::default();
    for directory in request.directories {
        let mut topics = Vec::new();
        for topic in directory.topics {
            let partitions = topic.partitions.iter().zip(&mut errors).map(|(partition, error_code)| {
                PartitionData { partition_index: partition.partition_index, error_code }
            });
            topics.push(TopicData { topic_id: topic.topic_id, partitions: partitions.collect() });
        }
        response.directories.push(DirectoryData { id: directory.id, topics });
    }
    response
}

/// Returns an error code for each partition, in request order.
async fn assign(
    context: &Context,
    request: &AssignReplicasToDirsRequest,
) -> Result<Vec<i16>, ControllerError> {
    let mut replicas = Vec::new();
    for directory in &request.directories {
        for topic in &directory.topics {
            let replica = |partition_index| (topic.topic_id, partition_index, directory.id);
            replicas.extend(topic.partitions.iter().map(|partition| replica(partition.partition_index)));
        }
    }
    let (broker, broker_epoch) = (NodeId(request.broker_id), request.broker_epoch);
    let results = controller::commit(context, move |node, now| {
        node.assign_directories(now, broker, broker_epoch, &replicas)
    })
    .await?;
    Ok(results.into_iter().map(|result| result.err().map_or(0, |error| error as i16)).collect())
}
