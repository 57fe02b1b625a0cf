//! OffsetCommit (KIP-320, KIP-345, KIP-848).

use highwater_core::group::{GroupRequest, OffsetCommit, OffsetCommitPartition, OffsetCommitTopic};
use highwater_wire::messages::offset_commit::request::OffsetCommitRequestPartition;
use highwater_wire::messages::offset_commit::response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use highwater_wire::messages::{OffsetCommitRequest, OffsetCommitResponse};
use highwater_wire::{ErrorCode, Uuid};

use super::groups::{self, CommitResults, FoundTopic, NamedTopic, ask, owned};
use super::topics::Denials;
use super::{Call, Handled, ResponseAction, ready};

/// The first version that reports a missing group as such.
const MISSING_IS_ERROR_SINCE: i16 = 9;
/// The first version that identifies topics by id.
const IDS_SINCE: i16 = 10;

/// Hands the offsets of existing partitions to the group's coordinator.
pub(super) async fn begin(call: Call<'_>, request: OffsetCommitRequest) -> Handled<ResponseAction> {
    let uses_ids = call.header.version >= IDS_SINCE;
    let named = request.topics.iter().map(|topic| NamedTopic {
        name: topic.name.clone(),
        id: topic.topic_id,
        partitions: topic.partitions.iter().map(|partition| partition.partition_index).collect(),
    });
    let named: Vec<_> = named.collect();
    groups::check_budgets(call.header.api, &request.group_id, &named)?;
    let denials = match call.access.group(&request.group_id) {
        Ok(()) => Denials::of(call, uses_ids, &named, |topic| (&topic.name, topic.id)).await?,
        Err(error) => Denials::all(error, named.len()),
    };
    let found = groups::find_topics(call.context, uses_ids, named).await?;
    let found = denials.hide(found);
    let (mut requested, mut answers) = (Vec::new(), Vec::new());
    for (topic, found) in request.topics.iter().zip(found) {
        let refusal = denials.get(answers.len()).unwrap_or(groups::unknown(uses_ids, &found));
        let mut known = Vec::new();
        let partitions = topic.partitions.iter().enumerate().map(|(place, partition)| {
            let is_known = found.as_ref().is_some_and(|found| found.partitions[place]);
            if is_known {
                known.push(to_commit(partition));
            }
            (partition.partition_index, (!is_known).then_some(refusal))
        });
        answers.push((topic.name.clone(), topic.topic_id, partitions.collect::<Vec<_>>()));
        if let Some(FoundTopic { name, .. }) = found
            && !known.is_empty()
        {
            let topic_id = if uses_ids { topic.topic_id } else { Uuid::ZERO };
            requested.push(OffsetCommitTopic { name, topic_id, partitions: known });
        }
    }
    let respond = move |mut results: CommitResults| {
        let topics = answers.into_iter().map(|(name, topic_id, partitions)| {
            let partitions = partitions.into_iter().map(|(partition_index, refusal)| {
                let error_code = refusal.unwrap_or_else(|| results.take()).0;
                OffsetCommitResponsePartition { partition_index, error_code }
            });
            OffsetCommitResponseTopic { name, topic_id, partitions: partitions.collect() }
        });
        OffsetCommitResponse { topics: topics.collect(), ..Default::default() }
    };
    if requested.is_empty() {
        return ready::<OffsetCommitRequest>(call.header, &respond(CommitResults::all(ErrorCode::NONE)));
    }
    let commit = OffsetCommit {
        group_id: request.group_id.to_string(),
        generation_id: request.generation_id_or_member_epoch,
        member_id: request.member_id.to_string(),
        group_instance_id: owned(&request.group_instance_id),
        retention_time_ms: request.retention_time_ms,
        names_missing_group: call.header.version >= MISSING_IS_ERROR_SINCE,
        topics: requested,
    };
    call.context.state.coordinators.forget_deleted_topics().await?;
    let reply = ask(call.context, &request.group_id, GroupRequest::OffsetCommit(commit)).await;
    call.defer::<OffsetCommitRequest>(async move { Ok(respond(CommitResults::of(reply.get().await?)?)) })
}

fn to_commit(partition: &OffsetCommitRequestPartition) -> OffsetCommitPartition {
    OffsetCommitPartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        committed_metadata: owned(&partition.committed_metadata),
    }
}
