//! ListPartitionReassignments: reassignments in progress (KIP-455).

use std::collections::HashSet;

use highwater_core::controller::{ControllerError, Image};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::Str;
use highwater_wire::messages::list_partition_reassignments::request::ListPartitionReassignmentsTopics;
use highwater_wire::messages::list_partition_reassignments::response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use highwater_wire::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

use super::forwarded::Forwarded;
use super::{Call, Handled};
use crate::translate::ids;

impl Forwarded for ListPartitionReassignmentsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<Self::Response> {
        let response = call.context.node.look(move |node| {
            let topics = ongoing(node.image(), self.topics.as_deref());
            ListPartitionReassignmentsResponse { error_message: None, topics, ..Default::default() }
        });
        Ok(response.await?)
    }

    fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    fn is_for_any_controller(&self) -> bool {
        true
    }

    fn refused(&self, error: &ControllerError) -> Self::Response {
        let error_message = Some(error.message.as_str().into());
        ListPartitionReassignmentsResponse { error_code: error.code, error_message, ..Default::default() }
    }

    fn codes(response: &Self::Response) -> Vec<i16> {
        vec![response.error_code]
    }

    /// A tool that finds a reassignment completed asks for the new replicas next.
    fn is_applied(&self, response: &Self::Response, node: &Node<RealDisk>) -> bool {
        let count = |topics: &[OngoingTopicReassignment]| {
            topics.iter().map(|topic| topic.partitions.len()).sum::<usize>()
        };
        response.error_code != 0
            || count(&ongoing(node.image(), self.topics.as_deref())) <= count(&response.topics)
    }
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
            partition.is_reassigning()
                && requested.as_ref().is_none_or(|requested| requested.contains(&(&name, **index)))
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
