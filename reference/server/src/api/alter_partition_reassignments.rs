//! AlterPartitionReassignments: starts, changes or cancels reassignments (KIP-455).

use highwater_core::NodeId;
use highwater_core::controller::{ControllerError, Reassignment};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::messages::alter_partition_reassignments::response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use highwater_wire::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};

use super::controller::{self, Checked};
use super::forwarded::Forwarded;
use super::{Call, Handled, budget};
use crate::translate::codes;

impl Forwarded for AlterPartitionReassignmentsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<Self::Response> {
        if self.topics.is_empty() {
            return Ok(AlterPartitionReassignmentsResponse::default());
        }
        let request = self.clone();
        let results = controller::commit(call.context, move |node, now| {
            controller::check_parts(request.topics.iter().map(|topic| topic.partitions.len()).sum())?;
            let all: Vec<_> = reassignments(&request).collect();
            node.alter_reassignments(now, &all, request.allow_replication_factor_change)
        });
        Ok(match results.await {
            Ok(results) => response(&self, Ok(()), results.into_iter()),
            Err(error) => self.refused(&error),
        })
    }

    fn check_size(&self, call: Call<'_>) -> Handled<()> {
        budget::partitions(
            call.header.api,
            self.topics.iter().map(|topic| (topic.name.len(), topic.partitions.len())),
        )
    }

    fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    fn is_for_any_controller(&self) -> bool {
        self.topics.is_empty()
    }

    fn refused(&self, error: &ControllerError) -> Self::Response {
        response(self, Err(error.clone()), std::iter::repeat(Err(error.clone())))
    }

    fn codes(response: &Self::Response) -> Vec<i16> {
        vec![response.error_code]
    }

    fn is_applied(&self, response: &Self::Response, node: &Node<RealDisk>) -> bool {
        let (image, results) = (node.image(), response.responses.iter().flat_map(|topic| &topic.partitions));
        reassignments(self).zip(results).all(|((name, index, target), result)| {
            let partition = image.topic_id(name).and_then(|id| image.registration(id, index));
            result.error_code != 0
                || partition.is_some_and(|partition| match target {
                    Some(target) => {
                        partition.target_replicas() == target || partition.state.replicas == target
                    }
                    None => !partition.is_reassigning(),
                })
        })
    }
}

fn reassignments(request: &AlterPartitionReassignmentsRequest) -> impl Iterator<Item = Reassignment<'_>> {
    request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let target = partition.replicas.as_ref().map(|ids| ids.iter().copied().map(NodeId).collect());
            (&*topic.name, partition.partition_index, target)
        })
    })
}

/// `results` has one for each partition, in request order.
fn response(
    request: &AlterPartitionReassignmentsRequest,
    whole: Checked<()>,
    mut results: impl Iterator<Item = Checked<()>>,
) -> AlterPartitionReassignmentsResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut results).map(|(partition, result)| {
            let (error_code, error_message) = codes(result);
            ReassignablePartitionResponse {
                partition_index: partition.partition_index,
                error_code,
                error_message,
            }
        });
        ReassignableTopicResponse { name: topic.name.clone(), partitions: partitions.collect() }
    });
    let (error_code, error_message) = codes(whole);
    AlterPartitionReassignmentsResponse {
        throttle_time_ms: 0,
        // Kafka echoes it only if the request as a whole succeeds.
        allow_replication_factor_change: request.allow_replication_factor_change || error_code != 0,
        error_code,
        error_message,
        responses: topics.collect(),
    }
}
