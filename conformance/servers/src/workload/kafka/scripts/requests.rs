//! Where each request of a script goes, and which part of its response has the result.

use highwater_wire::{ErrorCode, messages as m};

use crate::workload::kafka::client::Sendable;

#[derive(Debug, Clone, Copy)]
pub(in crate::workload::kafka) enum To {
    Any,
    Leader,
    /// The coordinator of the script's group, or of its transactional id.
    Group,
    Transaction,
}

pub(in crate::workload::kafka) trait Request: Sendable + Clone + Sync {
    const TO: To;
    /// The highest version that clients send.
    const HIGHEST: i16;
    type Part: Send;

    /// The first entry of the response, or all of it, with its error. `None` if an entry is missing.
    fn part(response: Self::Response) -> Option<(ErrorCode, Self::Part)>;
}

macro_rules! requests {
    ($($request:ident, $to:ident, $highest:literal, $part:ty, $read:expr;)*) => {$(
        impl Request for m::$request {
            const TO: To = To::$to;
            const HIGHEST: i16 = $highest;
            type Part = $part;

            fn part(response: Self::Response) -> Option<(ErrorCode, $part)> {
                let read: fn(Self::Response) -> Option<(i16, $part)> = $read;
                read(response).map(|(code, part)| (ErrorCode(code), part))
            }
        }
    )*};
}

/// Follows these lists to their first entries.
macro_rules! first {
    ($($list:ident).*) => {
        |part| {
            $(let part = part.$list.into_iter().next()?;)*
            Some((part.error_code, part))
        }
    };
}

fn any_error(outer: i16, inner: impl Iterator<Item = i16>) -> i16 {
    std::iter::once(outer).chain(inner).find(|code| *code != 0).unwrap_or(0)
}

/// A partition with its committed offset, leader epoch and metadata.
pub(super) type Committed = (i32, i64, i32, String);

fn committed(response: &m::OffsetFetchResponse) -> (i16, Vec<Committed>) {
    macro_rules! of {
        ($group:expr) => {{
            let all = || $group.topics.iter().flat_map(|topic| &topic.partitions);
            let offsets = all().map(|it| {
                let metadata = it.metadata.as_deref().unwrap_or_default().to_owned();
                (it.partition_index, it.committed_offset, it.committed_leader_epoch, metadata)
            });
            (
                any_error($group.error_code, all().map(|it| it.error_code)),
                crate::workload::scripts::sorted(offsets),
            )
        }};
    }
    response.groups.first().map_or_else(|| of!(response), |group| of!(group))
}

requests! {
    ProduceRequest, Leader, 13, m::produce::response::PartitionProduceResponse, first!(responses.partition_responses);
    FetchRequest, Leader, 18, m::FetchResponse, |it| {
        let inner = it.responses.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
        Some((any_error(it.error_code, inner), it))
    };
    ListOffsetsRequest, Leader, 11, m::list_offsets::response::ListOffsetsPartitionResponse, first!(topics.partitions);
    OffsetForLeaderEpochRequest, Leader, 4, m::offset_for_leader_epoch::response::EpochEndOffset, first!(topics.partitions);
    DeleteRecordsRequest, Leader, 2, m::delete_records::response::DeleteRecordsPartitionResult, first!(topics.partitions);
    DescribeProducersRequest, Leader, 0, m::describe_producers::response::PartitionResponse, first!(topics.partitions);
    WriteTxnMarkersRequest, Leader, 1, (), |it| Some((it.markers.first()?.topics.first()?.partitions.first()?.error_code, ()));

    MetadataRequest, Any, 13, m::metadata::response::MetadataResponseTopic, first!(topics);
    CreateTopicsRequest, Any, 7, m::create_topics::response::CreatableTopicResult, first!(topics);
    CreatePartitionsRequest, Any, 3, (), |it| Some((it.results.first()?.error_code, ()));
    DeleteTopicsRequest, Any, 6, (), |it| Some((it.responses.first()?.error_code, ()));
    IncrementalAlterConfigsRequest, Any, 1, (), |it| Some((it.responses.first()?.error_code, ()));
    DescribeConfigsRequest, Any, 4, m::describe_configs::response::DescribeConfigsResult, first!(results);
    ElectLeadersRequest, Any, 2, (), |it| {
        let inner = it.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
        Some((any_error(it.error_code, inner.map(|one| one.error_code)), ()))
    };
    AlterConfigsRequest, Any, 2, (), |it| Some((it.responses.first()?.error_code, ()));
    AlterPartitionReassignmentsRequest, Any, 1, (), |it| {
        let inner = it.responses.iter().flat_map(|topic| &topic.partitions);
        Some((any_error(it.error_code, inner.map(|one| one.error_code)), ()))
    };
    ListPartitionReassignmentsRequest, Any, 0, m::ListPartitionReassignmentsResponse, first!();
    DescribeQuorumRequest, Any, 2, m::describe_quorum::response::PartitionData, |it| {
        let part = it.topics.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        Some((any_error(it.error_code, [part.error_code].into_iter()), part))
    };
    ApiVersionsRequest, Any, 4, m::ApiVersionsResponse, first!();
    UpdateFeaturesRequest, Any, 2, (), |it| Some((any_error(it.error_code, it.results.iter().map(|one| one.error_code)), ()));
    DescribeClusterRequest, Any, 2, m::DescribeClusterResponse, first!();
    DescribeTopicPartitionsRequest, Any, 0, m::DescribeTopicPartitionsResponse, |it| Some((it.topics.first()?.error_code, it));
    DescribeLogDirsRequest, Any, 4, m::DescribeLogDirsResponse, first!();
    FindCoordinatorRequest, Any, 6, m::find_coordinator::response::Coordinator, first!(coordinators);
    AlterReplicaLogDirsRequest, Any, 2, m::alter_replica_log_dirs::response::AlterReplicaLogDirPartitionResult, first!(results.partitions);
    EnvelopeRequest, Any, 0, m::EnvelopeResponse, first!();
    AddRaftVoterRequest, Any, 0, m::AddRaftVoterResponse, first!();
    RemoveRaftVoterRequest, Any, 0, m::RemoveRaftVoterResponse, first!();
    UpdateRaftVoterRequest, Any, 0, m::UpdateRaftVoterResponse, first!();

    UnregisterBrokerRequest, Any, 0, m::UnregisterBrokerResponse, first!();
    DescribeClientQuotasRequest, Any, 1, m::DescribeClientQuotasResponse, first!();
    AlterClientQuotasRequest, Any, 1, m::AlterClientQuotasResponse, |it| Some((any_error(0, it.entries.iter().map(|one| one.error_code)), it));
    DescribeUserScramCredentialsRequest, Any, 0, m::DescribeUserScramCredentialsResponse, first!();
    AlterUserScramCredentialsRequest, Any, 0, m::AlterUserScramCredentialsResponse, |it| {
        let temporary = it.results.iter().map(|one| one.error_code).filter(|code| ErrorCode(*code).is_retriable());
        Some((any_error(0, temporary), it))
    };
    DescribeAclsRequest, Any, 3, m::DescribeAclsResponse, first!();
    CreateAclsRequest, Any, 3, m::CreateAclsResponse, |it| Some((it.results.first()?.error_code, it));
    DeleteAclsRequest, Any, 3, m::DeleteAclsResponse, |it| Some((it.filter_results.first()?.error_code, it));
    SaslHandshakeRequest, Any, 1, m::SaslHandshakeResponse, first!();
    SaslAuthenticateRequest, Any, 2, m::SaslAuthenticateResponse, first!();

    JoinGroupRequest, Group, 9, m::JoinGroupResponse, first!();
    SyncGroupRequest, Group, 5, m::SyncGroupResponse, first!();
    HeartbeatRequest, Group, 4, m::HeartbeatResponse, first!();
    LeaveGroupRequest, Group, 5, (), |it| Some((any_error(it.error_code, it.members.iter().map(|one| one.error_code)), ()));
    DescribeGroupsRequest, Group, 6, m::describe_groups::response::DescribedGroup, first!(groups);
    ListGroupsRequest, Group, 5, m::ListGroupsResponse, first!();
    DeleteGroupsRequest, Group, 2, (), |it| Some((it.results.first()?.error_code, ()));
    ConsumerGroupHeartbeatRequest, Group, 1, m::ConsumerGroupHeartbeatResponse, first!();
    ConsumerGroupDescribeRequest, Group, 1, m::consumer_group_describe::response::DescribedGroup, first!(groups);
    OffsetCommitRequest, Group, 10, (), |it| Some((it.topics.first()?.partitions.first()?.error_code, ()));
    TxnOffsetCommitRequest, Group, 5, (), |it| Some((it.topics.first()?.partitions.first()?.error_code, ()));
    OffsetFetchRequest, Group, 10, Vec<Committed>, |it| Some(committed(&it));
    OffsetDeleteRequest, Group, 0, (), |it| {
        let inner = it.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
        Some((any_error(it.error_code, inner), ()))
    };

    InitProducerIdRequest, Transaction, 5, m::InitProducerIdResponse, first!();
    AddPartitionsToTxnRequest, Transaction, 3, (), |it| {
        Some((it.results_by_topic_v3_and_below.first()?.results_by_partition.first()?.partition_error_code, ()))
    };
    AddOffsetsToTxnRequest, Transaction, 4, m::AddOffsetsToTxnResponse, first!();
    EndTxnRequest, Transaction, 5, m::EndTxnResponse, first!();
    DescribeTransactionsRequest, Transaction, 0, m::describe_transactions::response::TransactionState, first!(transaction_states);
    ListTransactionsRequest, Transaction, 2, m::ListTransactionsResponse, first!();
}
