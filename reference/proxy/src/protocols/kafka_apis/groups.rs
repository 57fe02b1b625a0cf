//! The APIs for groups, and the others whose response has a single error code.

use super::*;

impl Carries for OffsetCommitRequest {
    fn describe(&self, message: &mut Message) {
        set_group(message, &self.group_id, self.generation_id_or_member_epoch);
        partitions!(topic in &self.topics, one in &topic.partitions => {
            message.push(Fields::of_partition(&topic.name, topic.topic_id, one.partition_index));
        });
    }

    fn blank(&self) -> OffsetCommitResponse {
        use offset_commit::response::*;
        let topics = each!(self.topics, |topic| OffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: each!(topic.partitions, |one| OffsetCommitResponsePartition {
                partition_index: one.partition_index
            })
        });
        OffsetCommitResponse { topics, ..Default::default() }
    }

    fn visit(response: &mut OffsetCommitResponse, visit: Visit<'_>) {
        partitions!(topic in &mut response.topics, one in &mut topic.partitions => {
            visit(Fields::of_partition(&topic.name, topic.topic_id, one.partition_index), &mut one.error_code);
        });
    }
}

impl Carries for OffsetFetchRequest {
    fn describe(&self, message: &mut Message) {
        if self.groups.is_empty() {
            set_group(message, &self.group_id, -1);
        }
        self.groups.iter().for_each(|one| message.push(group(&one.group_id)));
    }

    fn blank(&self) -> OffsetFetchResponse {
        use offset_fetch::response::*;
        let groups = each!(self.groups, |one| OffsetFetchResponseGroup { group_id: one.group_id.clone() });
        let requested = self.topics.as_deref().unwrap_or_default();
        let topics = each!(requested, |topic| OffsetFetchResponseTopic {
            name: topic.name.clone(),
            partitions: each!(topic.partition_indexes, |one| OffsetFetchResponsePartition {
                partition_index: *one
            })
        });
        OffsetFetchResponse { groups, topics, ..Default::default() }
    }

    fn visit(response: &mut OffsetFetchResponse, visit: Visit<'_>) {
        if response.groups.is_empty() && visit(Fields::default(), &mut response.error_code) {
            // Version 1 has error codes only in the partitions.
            partitions!(topic in &mut response.topics, one in &mut topic.partitions => {
                (one.committed_offset, one.error_code) = (-1, response.error_code);
            });
        }
        for one in &mut response.groups {
            if visit(group(&one.group_id), &mut one.error_code) {
                one.topics.clear();
            }
        }
    }
}

impl Carries for FindCoordinatorRequest {
    fn describe(&self, message: &mut Message) {
        if self.coordinator_keys.is_empty() {
            set_group(message, &self.key, -1);
        }
        self.coordinator_keys.iter().for_each(|key| message.push(group(key)));
    }

    fn blank(&self) -> FindCoordinatorResponse {
        let coordinators =
            each!(self.coordinator_keys, |key| find_coordinator::response::Coordinator { key: key.clone() });
        FindCoordinatorResponse { coordinators, ..Default::default() }
    }

    fn visit(response: &mut FindCoordinatorResponse, visit: Visit<'_>) {
        if response.coordinators.is_empty() && visit(Fields::default(), &mut response.error_code) {
            (response.node_id, response.host, response.port) = (-1, Default::default(), -1);
        }
        for one in &mut response.coordinators {
            if visit(group(&one.key), &mut one.error_code) {
                (one.node_id, one.host, one.port) = (-1, Default::default(), -1);
            }
        }
    }
}

impl Carries for JoinGroupRequest {
    fn describe(&self, message: &mut Message) {
        set_group(message, &self.group_id, -1);
    }

    fn blank(&self) -> JoinGroupResponse {
        JoinGroupResponse { member_id: self.member_id.clone(), ..Default::default() }
    }

    fn visit(response: &mut JoinGroupResponse, visit: Visit<'_>) {
        if visit(Fields::default().with_known(Epoch, response.generation_id), &mut response.error_code) {
            let (error_code, member_id) = (response.error_code, response.member_id.clone());
            *response = JoinGroupResponse { error_code, member_id, ..Default::default() };
        }
    }
}

/// APIs whose response has one error code, and no result that is valid along with an error.
macro_rules! without_parts {
    ($($request:ident: |$it:ident, $message:ident| $describe:expr;)*) => {$(
        impl Carries for $request {
            fn describe(&self, $message: &mut Message) {
                let $it = self;
                $describe;
            }

            fn visit(response: &mut Self::Response, visit: Visit<'_>) {
                if visit(Fields::default(), &mut response.error_code) {
                    let error = std::mem::take(response).error_code;
                    response.error_code = error;
                }
            }
        }
    )*};
}

without_parts! {
    HeartbeatRequest: |it, message| set_group(message, &it.group_id, it.generation_id);
    SyncGroupRequest: |it, message| set_group(message, &it.group_id, it.generation_id);
    LeaveGroupRequest: |it, message| set_group(message, &it.group_id, -1);
    ConsumerGroupHeartbeatRequest: |it, message| set_group(message, &it.group_id, it.member_epoch);
    InitProducerIdRequest: |_it, _message| {};
    AddOffsetsToTxnRequest: |it, message| set_group(message, &it.group_id, it.producer_epoch.into());
    EndTxnRequest: |it, message| set(message, Epoch, it.producer_epoch);
    BrokerRegistrationRequest: |it, message| {
        set(message, Replica, it.broker_id);
        set(message, PreviousEpoch, it.previous_broker_epoch);
        message.common.set(Incarnation, Value::Id(it.incarnation_id));
    };
    BrokerHeartbeatRequest: |it, message| {
        set(message, Replica, it.broker_id);
        set(message, Epoch, it.broker_epoch);
        set(message, Offset, it.current_metadata_offset);
        set(message, ShutDown, it.want_shut_down);
    };
}
