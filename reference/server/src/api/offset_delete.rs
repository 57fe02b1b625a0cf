//! OffsetDelete (KIP-496).

use highwater_core::group::{GroupRequest, GroupResponse, OffsetDelete, Response};
use highwater_wire::messages::offset_delete::response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use highwater_wire::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use highwater_wire::{ErrorCode, Uuid};

use super::groups::{self, NamedTopic, ask, code, other};
use super::topics::Denials;
use super::{Call, Handled, ResponseAction, ready};

/// Asks the group's coordinator to delete the offsets of existing partitions.
pub(super) async fn begin(call: Call<'_>, request: OffsetDeleteRequest) -> Handled<ResponseAction> {
    if let Err(error) = call.access.group(&request.group_id) {
        let response = OffsetDeleteResponse { error_code: error.0, ..Default::default() };
        return ready::<OffsetDeleteRequest>(call.header, &response);
    }
    let named = request.topics.iter().map(|topic| NamedTopic {
        name: topic.name.clone(),
        id: Uuid::ZERO,
        partitions: topic.partitions.iter().map(|partition| partition.partition_index).collect(),
    });
    let named: Vec<_> = named.collect();
    groups::check_budgets(call.header.api, &request.group_id, &named)?;
    let denials = Denials::of(call, false, &named, |topic| (&topic.name, topic.id)).await?;
    let found = groups::find_topics(call.context, false, named).await?;
    let found = denials.hide(found);
    let (mut requested, mut answers) = (Vec::new(), Vec::new());
    for (topic, found) in request.topics.into_iter().zip(found) {
        let mut known = Vec::new();
        let partitions = topic.partitions.iter().enumerate().map(|(place, partition)| {
            let is_known = found.as_ref().is_some_and(|found| found.partitions[place]);
            if is_known {
                known.push(partition.partition_index);
            }
            (partition.partition_index, is_known)
        });
        answers.push((topic.name.clone(), partitions.collect::<Vec<_>>()));
        if !known.is_empty() {
            requested.push((topic.name.to_string(), known));
        }
    }
    let delete = OffsetDelete { group_id: request.group_id.to_string(), topics: requested };
    let reply = ask(call.context, &request.group_id, GroupRequest::OffsetDelete(delete)).await;
    call.defer::<OffsetDeleteRequest>(async move {
        let Response::Classic(GroupResponse::OffsetDelete(response)) = reply.get().await? else {
            return other();
        };
        if response.error.is_some() {
            return Ok(OffsetDeleteResponse { error_code: code(response.error), ..Default::default() });
        }
        let mut results = response.topics.into_iter().flat_map(|(_, partitions)| partitions);
        let topics = answers.into_iter().enumerate().map(|(place, (name, partitions))| {
            let partitions = partitions.into_iter().map(|(partition_index, is_known)| {
                let error_code = if is_known {
                    results.next().map_or(ErrorCode::UNKNOWN_SERVER_ERROR.0, |(_, error)| code(error))
                } else {
                    denials.get(place).unwrap_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).0
                };
                OffsetDeleteResponsePartition { partition_index, error_code }
            });
            OffsetDeleteResponseTopic { name, partitions: partitions.collect() }
        });
        Ok(OffsetDeleteResponse { topics: topics.collect(), ..Default::default() })
    })
}
