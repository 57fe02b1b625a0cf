//! ListPartitionReassignments: reassignments in progress (KIP-455). This broker starts none, but a log
//! written by Kafka may contain some.

use std::collections::HashSet;

use highwater_core::controller::Image;
use highwater_wire::Str;
use highwater_wire::messages::list_partition_reassignments::request::ListPartitionReassignmentsTopics;
use highwater_wire::messages::list_partition_reassignments::response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use highwater_wire::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

use super::{Call, Handled};
use crate::translate::ids;

/// Answers ListPartitionReassignments.
pub(super) async fn respond(
    call: Call<'_>,
    request: ListPartitionReassignmentsRequest,
) -> Handled<ListPartitionReassignmentsResponse> {
    let topics = call.context.node.look(move |node| ongoing(node.image(), request.topics.as_deref())).await?;
    Ok(ListPartitionReassignmentsResponse { error_message: None, topics, ..Default::default() })
}

fn ongoing(
    image: &Image,
    requested: Option<&[ListPartitionReassignmentsTopics]>,
) -> Vec<OngoingTopicReassignment> {
    let requested: Option<HashSet<(&Str, i32)>> = requested.map(|requested| {
        requested
            .iter()
            .flat_map(|topic| topic.partition_indexes.iter().map(|index| (&topic.name, *index)))
            .collect()
    });
    let topics = image.topics().values().filter_map(|topic| {
        let name = Str::from(topic.name.as_str());
        let partitions = topic.partitions.iter().filter(|(index, partition)| {
            let is_ongoing = !partition.adding.is_empty() || !partition.removing.is_empty();
            is_ongoing && requested.as_ref().is_none_or(|requested| requested.contains(&(&name, **index)))
        });
        let partitions: Vec<_> = partitions
            .map(|(index, partition)| OngoingPartitionReassignment {
                partition_index: *index,
                replicas: ids(&partition.state.replicas),
                adding_replicas: ids(&partition.adding),
                removing_replicas: ids(&partition.removing),
            })
            .collect();
        (!partitions.is_empty()).then_some(OngoingTopicReassignment { name, partitions })
    });
    topics.collect()
}
