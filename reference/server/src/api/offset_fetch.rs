//! OffsetFetch (KIP-447, KIP-709, KIP-848): groups' committed offsets.
//!
//! Before version 8 a request names a single group, which is handled here as a list of one.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::collect::CollectTree;
use highwater_core::group::{self, NO_OFFSET, OffsetFetch, OffsetFetchTopic, Request, Response};
use highwater_wire::acl::ResourceType;
use highwater_wire::messages::offset_fetch::request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use highwater_wire::messages::offset_fetch::response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use highwater_wire::messages::{OffsetFetchRequest, OffsetFetchResponse};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::groups::{self, NamedTopic, ask, other, owned};
use super::topics::Denials;
use super::{Call, Context, Handled, RequestOutcome, ResponseAction, budget};
use crate::group::Reply;
use crate::runtime::Stopped;

/// The first version with a group-level error.
const GROUP_ERROR_SINCE: i16 = 2;
/// The first version with multiple groups per request (KIP-709).
const SEVERAL_SINCE: i16 = 8;
/// The first version that identifies topics by id.
const IDS_SINCE: i16 = 10;

/// A group with a request in flight to its coordinator.
struct Open {
    request: OffsetFetchRequestGroup,
    /// Whether each topic requested by id exists.
    is_known: Vec<bool>,
    reply: Reply,
}

/// Sends the request to each group's coordinator.
pub(super) async fn begin(call: Call<'_>, request: OffsetFetchRequest) -> Handled<ResponseAction> {
    let version = call.header.version;
    let require_stable = request.require_stable;
    call.context.state.coordinators.forget_deleted_topics().await?;
    let (mut open, mut denied) = (Vec::new(), Vec::new());
    let groups = groups_of(request, version);
    let topics = groups.iter().flat_map(|group| group.topics.iter().flatten());
    budget::partitions(
        call.header.api,
        topics.map(|topic| (topic.name.len(), topic.partition_indexes.len())),
    )?;
    budget::repeats(call.header.api, groups.iter().map(|group| &group.group_id))?;
    for mut requested in groups {
        let named = requested.topics.iter().flatten().flat_map(|topic| {
            topic.partition_indexes.iter().map(|index| (&topic.name, topic.topic_id, *index))
        });
        budget::repeats(call.header.api, named)?;
        if let Err(error) = call.access.group(&requested.group_id) {
            let topics = refused(version, &requested, error);
            denied.push(OffsetFetchResponseGroup {
                group_id: requested.group_id,
                topics,
                error_code: error.0,
            });
            continue;
        }
        let denied_topics = take_denied(call, &mut requested).await?;
        open.push((begin_group(call.context, version, require_stable, requested).await?, denied_topics));
    }
    let (context, access) = (call.context.clone(), call.access.clone());
    call.defer::<OffsetFetchRequest>(async move {
        let mut groups = denied;
        for (open, denied_topics) in open {
            let found = open.reply.get().await?;
            let mut group = present(&context, version, &open.request, &open.is_known, found).await?;
            if open.request.topics.is_none() {
                group.topics.retain(|topic| access.includes(ResourceType::Topic, &topic.name));
            } else if group.error_code == 0 || version < GROUP_ERROR_SINCE {
                group.topics.extend(denied_topics);
            }
            groups.push(group);
        }
        Ok(response(version, groups))
    })
}

/// Removes the topics that the client may not describe, and returns their responses.
async fn take_denied(
    call: Call<'_>,
    group: &mut OffsetFetchRequestGroup,
) -> Handled<Vec<OffsetFetchResponseTopics>> {
    let Some(topics) = group.topics.as_mut().filter(|_| !call.access.is_full()) else {
        return Ok(Vec::new());
    };
    let by_ids = call.header.version >= IDS_SINCE;
    let denials = Denials::of(call, by_ids, topics, |topic| (&topic.name, topic.topic_id)).await?;
    let mut denied = Vec::new();
    for (place, topic) in std::mem::take(topics).into_iter().enumerate() {
        match denials.get(place) {
            None => topics.push(topic),
            Some(error) => denied.push(OffsetFetchResponseTopics {
                partitions: no_offsets(&topic.partition_indexes, error),
                name: topic.name,
                topic_id: topic.topic_id,
            }),
        }
    }
    Ok(denied)
}

/// The groups that a request names.
fn groups_of(request: OffsetFetchRequest, version: i16) -> Vec<OffsetFetchRequestGroup> {
    if version >= SEVERAL_SINCE {
        return request.groups;
    }
    let topics = request.topics.map(|topics| {
        let topics = topics.into_iter().map(|topic| OffsetFetchRequestTopics {
            name: topic.name,
            topic_id: Uuid::ZERO,
            partition_indexes: topic.partition_indexes,
        });
        topics.collect()
    });
    vec![OffsetFetchRequestGroup { group_id: request.group_id, topics, ..Default::default() }]
}

async fn begin_group(
    context: &Context,
    version: i16,
    require_stable: bool,
    request: OffsetFetchRequestGroup,
) -> Handled<Open> {
    let (mut topics, mut is_known) = (None, Vec::new());
    if let Some(wanted) = &request.topics {
        let names: Vec<Option<Str>> = if version >= IDS_SINCE {
            let named = wanted.iter().map(|topic| NamedTopic { id: topic.topic_id, ..NamedTopic::default() });
            let found = groups::find_topics(context, true, named.collect()).await?;
            found.into_iter().map(|found| found.map(|found| found.name.into())).collect()
        } else {
            wanted.iter().map(|topic| Some(topic.name.clone())).collect()
        };
        is_known = names.iter().map(Option::is_some).collect();
        let known = wanted.iter().zip(&names).filter_map(|(topic, name)| {
            Some(OffsetFetchTopic {
                name: name.as_ref()?.to_string(),
                topic_id: topic.topic_id,
                partition_indexes: topic.partition_indexes.clone(),
            })
        });
        topics = Some(known.collect());
    }
    let fetch = OffsetFetch { group_id: request.group_id.to_string(), topics, require_stable };
    let names_member = request.member_id.is_some() || request.member_epoch >= 0;
    let member = names_member.then(|| (owned(&request.member_id).unwrap_or_default(), request.member_epoch));
    let reply = ask(context, &request.group_id, Request::OffsetFetch(fetch, member)).await;
    Ok(Open { request, is_known, reply })
}

/// Builds the response for a group.
async fn present(
    context: &Context,
    version: i16,
    request: &OffsetFetchRequestGroup,
    is_known: &[bool],
    found: Response,
) -> Result<OffsetFetchResponseGroup, RequestOutcome> {
    let mut answer = OffsetFetchResponseGroup { group_id: request.group_id.clone(), ..Default::default() };
    let found = match found {
        Response::OffsetFetch { response, unstable } => match response.error {
            None => Ok((response, unstable)),
            Some(error) => Err(error.code()),
        },
        Response::Refused(refusal) => Err(refusal.error.code()),
        _ => return other(),
    };
    let (found, unstable) = match found {
        Ok(found) => found,
        Err(error_code) => {
            let topics = refused(version, request, ErrorCode(error_code));
            return Ok(OffsetFetchResponseGroup { error_code, topics, ..answer });
        }
    };
    let offsets = |topic| offsets(topic, &unstable);
    let Some(wanted) = &request.topics else {
        let mut topics: Vec<OffsetFetchResponseTopics> = found.topics.into_iter().map(offsets).collect();
        if version >= IDS_SINCE {
            name_by_ids(context, &mut topics).await?;
        }
        answer.topics = topics;
        return Ok(answer);
    };
    let mut found = found.topics.into_iter();
    for (topic, is_known) in wanted.iter().zip(is_known) {
        let unknown = || OffsetFetchResponseTopics {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: no_offsets(&topic.partition_indexes, ErrorCode::UNKNOWN_TOPIC_ID),
        };
        let known = if *is_known { found.next().map(offsets) } else { None };
        answer.topics.push(known.unwrap_or_else(unknown));
    }
    Ok(answer)
}

/// Versions without a group-level error report it on each partition.
fn refused(
    version: i16,
    request: &OffsetFetchRequestGroup,
    error: ErrorCode,
) -> Vec<OffsetFetchResponseTopics> {
    if version >= GROUP_ERROR_SINCE {
        return Vec::new();
    }
    let topic = |topic: &OffsetFetchRequestTopics| OffsetFetchResponseTopics {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: no_offsets(&topic.partition_indexes, error),
    };
    request.topics.iter().flatten().map(topic).collect()
}

fn no_offsets(partitions: &[i32], error: ErrorCode) -> Vec<OffsetFetchResponsePartitions> {
    let partition = |index: &i32| OffsetFetchResponsePartitions {
        partition_index: *index,
        committed_offset: NO_OFFSET,
        error_code: error.0,
        ..Default::default()
    };
    partitions.iter().map(partition).collect()
}

fn offsets(
    topic: group::OffsetFetchResponseTopic,
    unstable: &BTreeSet<(String, i32)>,
) -> OffsetFetchResponseTopics {
    let is_unstable = |index| !unstable.is_empty() && unstable.contains(&(topic.name.clone(), index));
    let partition = |partition: group::OffsetFetchResponsePartition| OffsetFetchResponsePartitions {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        metadata: Some(partition.metadata.into()),
        error_code: if is_unstable(partition.partition_index) {
            ErrorCode::UNSTABLE_OFFSET_COMMIT.0
        } else {
            0
        },
    };
    OffsetFetchResponseTopics {
        name: topic.name.as_str().into(),
        topic_id: topic.topic_id,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    }
}

/// Fills in the ids of the topics with offsets. Deleted topics are dropped, since the client could not
/// identify them.
async fn name_by_ids(context: &Context, topics: &mut Vec<OffsetFetchResponseTopics>) -> Result<(), Stopped> {
    let named = topics.iter().map(|topic| NamedTopic { name: topic.name.clone(), ..NamedTopic::default() });
    let found = groups::find_topics(context, false, named.collect()).await?;
    let ids: BTreeMap<String, Uuid> =
        found.into_iter().flatten().map(|topic| (topic.name, topic.id)).collect_tree();
    topics.retain_mut(|topic| match ids.get(&*topic.name) {
        Some(id) if topic.topic_id == Uuid::ZERO || topic.topic_id == *id => {
            topic.topic_id = *id;
            true
        }
        _ => false,
    });
    Ok(())
}

fn response(version: i16, mut groups: Vec<OffsetFetchResponseGroup>) -> OffsetFetchResponse {
    if version >= SEVERAL_SINCE {
        return OffsetFetchResponse { groups, ..Default::default() };
    }
    let group = groups.pop().unwrap_or_default();
    let partition = |partition: OffsetFetchResponsePartitions| OffsetFetchResponsePartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        metadata: partition.metadata,
        error_code: partition.error_code,
    };
    let topic = |topic: OffsetFetchResponseTopics| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    };
    let topics = group.topics.into_iter().map(topic).collect();
    OffsetFetchResponse { topics, error_code: group.error_code, ..Default::default() }
}
