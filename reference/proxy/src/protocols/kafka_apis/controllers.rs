//! The APIs of the controllers.

use super::*;

/// The blank response to a request of KRaft's elections. Epoch 0 tells its receiver nothing new.
macro_rules! without_leader {
    ($request:ident, $api:ident, $response:ident) => {{
        let topics = each!($request.topics, |topic| $api::response::TopicData {
            topic_name: topic.topic_name.clone(),
            partitions: each!(topic.partitions, |one| $api::response::PartitionData {
                partition_index: one.partition_index,
                leader_id: -1
            })
        });
        $response { topics, ..Default::default() }
    }};
}

impl Carries for VoteRequest {
    fn describe(&self, message: &mut Message) {
        partitions!(topic in &self.topics, one in &topic.partitions => {
            set(message, Replica, one.replica_id);
            set(message, PreVote, one.pre_vote);
            let part = Fields::default().with(Epoch, one.replica_epoch).with(Offset, one.last_offset);
            message.push(part.with(LastEpoch, one.last_offset_epoch));
        });
    }

    fn blank(&self) -> VoteResponse {
        without_leader!(self, vote, VoteResponse)
    }

    fn visit(response: &mut VoteResponse, visit: Visit<'_>) {
        partitions!(topic in &mut response.topics, one in &mut topic.partitions => {
            if visit(leader(one.leader_id, one.leader_epoch).with(Granted, one.vote_granted), &mut one.error_code) {
                one.vote_granted = false;
            }
        });
    }
}

macro_rules! from_leader {
    ($($request:ident, $api:ident, $response:ident;)*) => {$(
        impl Carries for $request {
            fn describe(&self, message: &mut Message) {
                partitions!(topic in &self.topics, one in &topic.partitions => {
                    set(message, Replica, one.leader_id);
                    message.push(leader(one.leader_id, one.leader_epoch));
                });
            }

            fn blank(&self) -> $response {
                without_leader!(self, $api, $response)
            }

            fn visit(response: &mut $response, visit: Visit<'_>) {
                partitions!(topic in &mut response.topics, one in &mut topic.partitions => {
                    visit(leader(one.leader_id, one.leader_epoch), &mut one.error_code);
                });
            }
        }
    )*};
}

from_leader! {
    BeginQuorumEpochRequest, begin_quorum_epoch, BeginQuorumEpochResponse;
    EndQuorumEpochRequest, end_quorum_epoch, EndQuorumEpochResponse;
}

impl Carries for AlterPartitionRequest {
    fn describe(&self, message: &mut Message) {
        set(message, Replica, self.broker_id);
        partitions!(topic in &self.topics, one in &topic.partitions => {
            let part = Fields::of_topic("", topic.topic_id).with(Partition, one.partition_index);
            let part = part.with_known(Leader, self.broker_id).with_known(Epoch, one.leader_epoch);
            let members = &one.new_isr_with_epochs;
            let mut isr: Vec<i32> = members.iter().map(|it| it.broker_id).chain(one.new_isr.iter().copied()).collect();
            isr.sort_unstable();
            let isr: Vec<String> = isr.iter().map(i32::to_string).collect();
            let has_epochs = one.new_isr.is_empty() && members.iter().all(|it| it.broker_epoch >= 0);
            message.push(part.with_text(Isr, &isr.join(",")).with(MemberEpochs, has_epochs));
        });
    }

    fn blank(&self) -> AlterPartitionResponse {
        use alter_partition::response::*;
        let topics = each!(self.topics, |topic| TopicData {
            topic_id: topic.topic_id,
            partitions: each!(topic.partitions, |one| PartitionData { partition_index: one.partition_index })
        });
        AlterPartitionResponse { topics, ..Default::default() }
    }

    fn visit(response: &mut AlterPartitionResponse, visit: Visit<'_>) {
        if response.error_code != 0 {
            visit(Fields::default(), &mut response.error_code);
        }
        partitions!(topic in &mut response.topics, one in &mut topic.partitions => {
            let part = Fields::of_topic("", topic.topic_id).with(Partition, one.partition_index);
            let part = part.with_known(Leader, one.leader_id).with_known(Epoch, one.leader_epoch);
            if visit(part, &mut one.error_code) {
                one.isr.clear();
            }
        });
    }

    fn whole(error: ErrorCode) -> Option<AlterPartitionResponse> {
        let of_all = [ErrorCode::NOT_CONTROLLER, ErrorCode::STALE_BROKER_EPOCH, ErrorCode::REQUEST_TIMED_OUT];
        of_all.contains(&error).then(|| AlterPartitionResponse { error_code: error.0, ..Default::default() })
    }
}

impl Carries for LeaderAndIsrRequest {
    fn describe(&self, message: &mut Message) {
        let mut push = |part: Fields, one: &leader_and_isr::request::PartitionState| {
            let part = part.with(Partition, one.partition_index);
            message.push(part.with_known(Leader, one.leader).with_known(Epoch, one.leader_epoch));
        };
        self.ungrouped_partition_states
            .iter()
            .for_each(|one| push(Fields::of_topic(&one.topic_name, NO_ID), one));
        partitions!(topic in &self.topic_states, one in &topic.partition_states => {
            push(Fields::of_topic(&topic.topic_name, topic.topic_id), one);
        });
    }

    fn visit(_: &mut LeaderAndIsrResponse, _: Visit<'_>) {}
}
