//! ConsumerGroupDescribe (KIP-848, KIP-1099).

use highwater_core::group::{DescribedConsumer, DescribedConsumerGroup, Request, Response, assign};
use highwater_wire::acl::ResourceType;
use highwater_wire::messages::consumer_group_describe::response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use highwater_wire::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::groups::{ask, consumer_groups_disabled, other, text};
use super::{Call, Handled, ResponseAction, budget};
use crate::authorizer::Access;

/// Sends the request to each group's coordinator.
pub(super) async fn begin(call: Call<'_>, request: ConsumerGroupDescribeRequest) -> Handled<ResponseAction> {
    budget::repeats(call.header.api, request.group_ids.iter())?;
    call.context.state.coordinators.forget_deleted_topics().await?;
    let disabled = consumer_groups_disabled(call.context);
    let mut replies = Vec::new();
    for id in &request.group_ids {
        replies.push(match disabled {
            Some(_) => Err(ErrorCode::UNSUPPORTED_VERSION),
            None if call.access.group(id).is_err() => Err(ErrorCode::GROUP_AUTHORIZATION_FAILED),
            None if id.is_empty() => Err(ErrorCode::INVALID_GROUP_ID),
            None => Ok(ask(call.context, id, Request::ConsumerGroupDescribe(id.to_string())).await),
        });
    }
    let access = call.access.clone();
    call.defer::<ConsumerGroupDescribeRequest>(async move {
        let refused =
            |error_code, error_message| DescribedGroup { error_code, error_message, ..Default::default() };
        let mut groups = Vec::new();
        for (group_id, reply) in request.group_ids.into_iter().zip(replies) {
            let group = match reply {
                Err(error) => refused(error.0, disabled.clone()),
                Ok(reply) => match reply.get().await? {
                    Response::ConsumerGroupDescribe(group) if !may_describe_topics(&access, &group) => {
                        let message = "the group reads a topic that the client may not describe";
                        refused(ErrorCode::TOPIC_AUTHORIZATION_FAILED.0, Some(message.into()))
                    }
                    Response::ConsumerGroupDescribe(group) => {
                        let is_requested = request.include_authorized_operations;
                        present(group, access.operations(is_requested, ResourceType::Group, &group_id))
                    }
                    Response::Refused(refusal) => refused(refusal.error.code(), text(refusal.message)),
                    _ => return other(),
                },
            };
            groups.push(DescribedGroup { group_id, ..group });
        }
        Ok(ConsumerGroupDescribeResponse { groups, ..Default::default() })
    })
}

fn may_describe_topics(access: &Access, group: &DescribedConsumerGroup) -> bool {
    let mut topics =
        group.members.iter().flat_map(|member| member.assignment.iter().chain(&member.target_assignment));
    topics.all(|(_, of)| access.topic(&of.topic).is_ok())
}

fn present(group: DescribedConsumerGroup, authorized_operations: i32) -> DescribedGroup {
    DescribedGroup {
        group_state: Str::from_static(group.group_state),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: Str::from_static(group.assignor_name),
        members: group.members.into_iter().map(member).collect(),
        authorized_operations,
        ..Default::default()
    }
}

fn member(member: DescribedConsumer) -> Member {
    Member {
        member_id: member.member_id.into(),
        instance_id: text(member.instance_id),
        rack_id: text(member.rack_id),
        member_epoch: member.member_epoch,
        client_id: member.client_id.into(),
        client_host: member.client_host.into(),
        subscribed_topic_names: member.subscribed_topic_names.into_iter().map(Str::from).collect(),
        subscribed_topic_regex: Some(member.subscribed_topic_regex.into()),
        assignment: assignment(member.assignment),
        target_assignment: assignment(member.target_assignment),
        member_type: i8::from(!member.is_classic),
    }
}

fn assignment(topics: Vec<(Uuid, assign::TopicPartitions)>) -> Assignment {
    let topics = topics.into_iter().map(|(topic_id, of)| TopicPartitions {
        topic_id,
        topic_name: of.topic.into(),
        partitions: of.partitions,
    });
    Assignment { topic_partitions: topics.collect() }
}
