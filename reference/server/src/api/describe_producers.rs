//! DescribeProducers: the producers and open transactions of any replica (KIP-664).

use highwater_core::producer::Producer;
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_node::message::TopicPartition;
use highwater_wire::ErrorCode;
use highwater_wire::messages::describe_producers::request::TopicRequest;
use highwater_wire::messages::describe_producers::response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use highwater_wire::messages::{DescribeProducersRequest, DescribeProducersResponse};

use super::{Call, Handled, budget, cluster};
use crate::authorizer::Access;

/// Answers DescribeProducers.
pub(super) async fn respond(
    call: Call<'_>,
    request: DescribeProducersRequest,
) -> Handled<DescribeProducersResponse> {
    let (api, topics) = (call.header.api, request.topics);
    budget::partitions(api, topics.iter().map(|topic| (topic.name.len(), topic.partition_indexes.len())))?;
    let named = topics.iter().flat_map(|topic| topic.partition_indexes.iter().map(|at| (&topic.name, *at)));
    budget::repeats(api, named)?;
    let access = call.access.clone();
    let topics = call
        .context
        .node
        .look(move |node| topics.into_iter().map(|topic| describe(node, &access, topic)).collect());
    Ok(DescribeProducersResponse { topics: topics.await?, ..Default::default() })
}

fn describe(node: &Node<RealDisk>, access: &Access, mut topic: TopicRequest) -> TopicResponse {
    // Deduplicate, since the response is many times larger than the request.
    topic.partition_indexes.sort_unstable();
    topic.partition_indexes.dedup();
    let is_denied = cluster::is_valid_name(&topic.name) && access.topic(&topic.name).is_err();
    let id = node.image().topic_id(&topic.name);
    let partitions = topic.partition_indexes.into_iter().map(|index| {
        let producers = match id {
            _ if is_denied => Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            None => Err(cluster::absent(&topic.name)),
            Some(id) => producers(node, TopicPartition { topic: id, partition: index }),
        };
        PartitionResponse {
            partition_index: index,
            error_code: producers.as_ref().err().copied().unwrap_or_default().0,
            error_message: None,
            active_producers: producers.unwrap_or_default(),
        }
    });
    TopicResponse { partitions: partitions.collect(), name: topic.name }
}

fn producers(node: &Node<RealDisk>, id: TopicPartition) -> Result<Vec<ProducerState>, ErrorCode> {
    if node.image().partition(id.topic, id.partition).is_none() {
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    let producers = node.producers(id).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
    let state = |(id, producer): (i64, &Producer)| ProducerState {
        producer_id: id,
        producer_epoch: producer.epoch().into(),
        last_sequence: producer.last_sequence(),
        last_timestamp: producer.last_timestamp(),
        coordinator_epoch: producer.coordinator_epoch(),
        current_txn_start_offset: producer.transaction_start().unwrap_or(-1),
    };
    Ok(producers.iter().map(state).collect())
}
