//! OffsetForLeaderEpoch: the end offsets of leader epochs, which let clients detect truncation (KIP-101,
//! KIP-279, KIP-320).

use highwater_node::message::{ClientRequest, ClientResponse, EpochQuery, TopicPartition};
use highwater_wire::messages::offset_for_leader_epoch::response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use highwater_wire::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::topics::Denials;
use super::{Call, Handled, ResponseAction, WRONG_TYPE};

/// Answers OffsetForLeaderEpoch.
pub(super) async fn respond(
    call: Call<'_>,
    request: OffsetForLeaderEpochRequest,
) -> Handled<OffsetForLeaderEpochResponse> {
    let names: Vec<&Str> = request.topics.iter().map(|topic| &topic.topic).collect();
    let ids = call.context.state.topics.ids(&call.context.node, &names).await?;
    let denials = Denials::by_name(call, &names);
    let ids = denials.hide(ids);
    let known = request.topics.iter().zip(&ids).filter(|(_, id)| **id != Uuid::ZERO);
    let queries = known.flat_map(|(topic, id)| {
        topic.partitions.iter().map(|partition| EpochQuery {
            partition: TopicPartition { topic: *id, partition: partition.partition },
            current_leader_epoch: partition.current_leader_epoch,
            epoch: partition.leader_epoch,
        })
    });
    let requested = ClientRequest::OffsetsForLeaderEpoch(queries.collect());
    let ClientResponse::OffsetsForLeaderEpoch(ends) = call.context.node.ask(requested).await? else {
        return Err(ResponseAction::Close(WRONG_TYPE.to_owned()));
    };
    let mut ends = ends.into_iter().map(|(_, end)| end);
    let topics = request.topics.iter().zip(ids).enumerate().map(|(place, (topic, id))| {
        let partitions = topic.partitions.iter().map(|partition| {
            let end = if id == Uuid::ZERO { None } else { ends.next() };
            let mut answer = EpochEndOffset { partition: partition.partition, ..Default::default() };
            match end {
                Some(Ok(Some(end))) => {
                    answer.leader_epoch = end.epoch;
                    answer.end_offset = end.end;
                }
                Some(Ok(None)) => {}
                Some(Err(error)) => {
                    answer.error_code = call.context.state.topics.error(&topic.topic, error).0
                }
                None => {
                    answer.error_code = denials.get(place).unwrap_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).0
                }
            }
            answer
        });
        OffsetForLeaderTopicResult { topic: topic.topic.clone(), partitions: partitions.collect() }
    });
    Ok(OffsetForLeaderEpochResponse { topics: topics.collect(), ..Default::default() })
}
