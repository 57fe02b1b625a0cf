//! DeleteRecords: advances log start offsets (KIP-107).

use highwater_core::Offset;
use highwater_node::message::{ClientRequest, ClientResponse, DeleteRecords, TopicPartition};
use highwater_wire::messages::delete_records::response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use highwater_wire::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::topics::Denials;
use super::{Call, Handled, ResponseAction, WRONG_TYPE};

/// The requested offset that means the high watermark.
const HIGH_WATERMARK: Offset = -1;

/// Answers once all live replicas have deleted the records, or on timeout.
pub(super) async fn respond(call: Call<'_>, request: DeleteRecordsRequest) -> Handled<DeleteRecordsResponse> {
    let names: Vec<&Str> = request.topics.iter().map(|topic| &topic.name).collect();
    let ids = call.context.state.topics.ids(&call.context.node, &names).await?;
    let denials = Denials::by_name(call, &names);
    let ids = denials.hide(ids);
    let catalog = call.context.node.catalog();
    let refusal = |id: Uuid, partition: i32| match id {
        Uuid::ZERO => Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        _ if catalog.is_internal(id, partition) => Some(ErrorCode::INVALID_TOPIC_EXCEPTION),
        _ => None,
    };
    let mut requested = Vec::new();
    for (topic, id) in request.topics.iter().zip(&ids) {
        for partition in &topic.partitions {
            if refusal(*id, partition.partition_index).is_none() {
                let offset = Some(partition.offset).filter(|offset| *offset != HIGH_WATERMARK);
                requested.push((TopicPartition { topic: *id, partition: partition.partition_index }, offset));
            }
        }
    }
    let timeout_ms = request.timeout_ms.max(0).unsigned_abs();
    let requested = ClientRequest::DeleteRecords(DeleteRecords { timeout_ms, partitions: requested });
    let ClientResponse::DeleteRecords(results) = call.context.node.ask(requested).await? else {
        return Err(ResponseAction::Close(WRONG_TYPE.to_owned()));
    };
    let mut results = results.into_iter().map(|(_, result)| result);
    let topics = request.topics.iter().zip(ids).enumerate().map(|(place, (topic, id))| {
        let partitions = topic.partitions.iter().map(|partition| {
            let result = match refusal(id, partition.partition_index) {
                Some(error) => Err(denials.get(place).unwrap_or(error)),
                None => match results.next() {
                    Some(result) => {
                        result.map_err(|error| call.context.state.topics.error(&topic.name, error))
                    }
                    None => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
                },
            };
            DeleteRecordsPartitionResult {
                partition_index: partition.partition_index,
                low_watermark: result.unwrap_or(-1),
                error_code: result.err().unwrap_or_default().0,
            }
        });
        DeleteRecordsTopicResult { name: topic.name.clone(), partitions: partitions.collect() }
    });
    Ok(DeleteRecordsResponse { topics: topics.collect(), ..Default::default() })
}
