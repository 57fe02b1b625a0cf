//! ConsumerGroupHeartbeat (KIP-848, KIP-1082).

use highwater_core::collect::CollectTree;
use highwater_core::group::{self, ConsumerGroupHeartbeat, Refusal, Request, Response, TopicIdPartition};
use highwater_wire::ErrorCode;
use highwater_wire::messages::consumer_group_heartbeat::request;
use highwater_wire::messages::consumer_group_heartbeat::response::{Assignment, TopicPartitions};
use highwater_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::groups::{ask, client_host, consumer_groups_disabled, other, owned, text};
use super::{CONNECTION, Call, Handled, ResponseAction, budget, ready};

/// The first version in which the client chooses its member id.
const OWN_ID_SINCE: i16 = 1;

/// Hands the request to the group's coordinator.
pub(super) async fn begin(call: Call<'_>, request: ConsumerGroupHeartbeatRequest) -> Handled<ResponseAction> {
    let respond = |response| ready::<ConsumerGroupHeartbeatRequest>(call.header, &response);
    if let error_message @ Some(_) = consumer_groups_disabled(call.context) {
        let error_code = ErrorCode::UNSUPPORTED_VERSION.0;
        return respond(ConsumerGroupHeartbeatResponse { error_code, error_message, ..Default::default() });
    }
    let partitions = request.topic_partitions.iter().flatten().map(|topic| (0, topic.partitions.len()));
    let names = request.subscribed_topic_names.iter().flatten().map(|name| (name.len(), 1));
    budget::partitions(call.header.api, partitions.chain(names))?;
    let mut subscribed = request.subscribed_topic_names.iter().flatten();
    if let Err(error) = call
        .access
        .group(&request.group_id)
        .and_then(|()| subscribed.try_for_each(|name| call.access.topic(name)))
    {
        return respond(ConsumerGroupHeartbeatResponse { error_code: error.0, ..Default::default() });
    }
    let (heartbeat, coordinators) = (to_heartbeat(&call, &request), &call.context.state.coordinators);
    if let Err(refusal) = heartbeat.check(&coordinators.image().config) {
        return respond(refused(refusal));
    }
    coordinators.forget_deleted_topics().await?;
    let reply = ask(call.context, &request.group_id, Request::ConsumerGroupHeartbeat(heartbeat)).await;
    call.defer::<ConsumerGroupHeartbeatRequest>(async move {
        match reply.get().await? {
            Response::ConsumerGroupHeartbeat(response) => Ok(present(response)),
            Response::Refused(refusal) => Ok(refused(refusal)),
            _ => other(),
        }
    })
}

fn to_heartbeat(call: &Call<'_>, request: &ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeat {
    let partitions = |topics: &[request::TopicPartitions]| {
        topics.iter().flat_map(|of| of.partitions.iter().map(|index| (of.topic_id, *index))).collect_tree()
    };
    let names = request.subscribed_topic_names.as_ref();
    let mut heartbeat = ConsumerGroupHeartbeat::default();
    heartbeat.group_id = request.group_id.to_string();
    heartbeat.member_id = request.member_id.to_string();
    heartbeat.generates_member_id = call.header.version < OWN_ID_SINCE;
    heartbeat.member_epoch = request.member_epoch;
    heartbeat.instance_id = owned(&request.instance_id);
    heartbeat.rack_id = owned(&request.rack_id);
    heartbeat.rebalance_timeout_ms = Some(request.rebalance_timeout_ms).filter(|timeout| *timeout != -1);
    heartbeat.subscribed_topic_names =
        names.map(|names| names.iter().map(ToString::to_string).collect_tree());
    heartbeat.subscribed_topic_regex = owned(&request.subscribed_topic_regex);
    heartbeat.server_assignor = owned(&request.server_assignor);
    heartbeat.owned = request.topic_partitions.as_deref().map(partitions);
    heartbeat.client_id = owned(&call.header.client).unwrap_or_default();
    heartbeat.client_host = client_host(call.client);
    heartbeat.filter = call.access.topic_filter(call.context);
    // A program that calls `api::answer` itself counts as one connection.
    heartbeat.connection = CONNECTION.try_with(|number| *number).unwrap_or_default();
    heartbeat
}

fn present(response: group::ConsumerGroupHeartbeatResponse) -> ConsumerGroupHeartbeatResponse {
    let topic = |partitions: &[TopicIdPartition]| TopicPartitions {
        topic_id: partitions[0].0,
        partitions: partitions.iter().map(|(_, index)| *index).collect(),
    };
    ConsumerGroupHeartbeatResponse {
        member_id: Some(response.member_id.into()),
        member_epoch: response.member_epoch,
        heartbeat_interval_ms: i32::try_from(response.heartbeat_interval.as_millis()).unwrap_or(i32::MAX),
        assignment: response.assignment.map(|sorted| Assignment {
            topic_partitions: sorted.chunk_by(|one, next| one.0 == next.0).map(topic).collect(),
        }),
        ..Default::default()
    }
}

fn refused(refusal: Refusal) -> ConsumerGroupHeartbeatResponse {
    let (error_code, error_message) = (refusal.error.code(), text(refusal.message));
    ConsumerGroupHeartbeatResponse { error_code, error_message, ..Default::default() }
}
