//! The list of APIs.

use std::ops::RangeInclusive;

pub use crate::compat::{Api, Request};
use crate::message::Message;
use crate::messages::*;

/// Declares the APIs. The first list and `gone` are also in the frozen [`Api`], through which they get [`ApiRequest`]. `gone`
/// lists those removed in Kafka 4, which belong to ZooKeeper-elected controllers. A new API goes into `later`.
macro_rules! apis {
    (
        $($api:ident($request:ident, $response:ident),)*;
        gone: $($gone:ident($gone_request:ident, $gone_response:ident),)*;
        later: $($later:ident($later_request:ident, $later_response:ident),)*
    ) => {
        api_keys! { $($api($request),)* $($gone($gone_request),)* $($later($later_request),)* }

        $(impl ApiRequest for $later_request {
            const API_KEY: ApiKey = ApiKey::$later;
            type Response = $later_response;
        })*

        /// Calls `$with! { Api(Request, Response), … }` with the APIs of the frozen [`Api`].
        macro_rules! with_frozen_apis {
            ($with:ident) => { $with! { $($api($request, $response),)* $($gone($gone_request, $gone_response),)* } };
        }

        /// Calls `$with!(Api, Request, Response)` for each API.
        #[cfg(test)]
        macro_rules! for_each_api {
            ($with:ident) => { $($with!($api, $request, $response);)* };
        }

        /// Calls `$with!(Api, Request, Response)` for each API that the frozen [`Api`] lacks.
        #[cfg(test)]
        macro_rules! for_each_later_api {
            ($with:ident) => { $($with!($later, $later_request, $later_response);)* };
        }

        /// Calls `$with!(Api, Request, Response)` for each API removed in Kafka 4.
        #[cfg(test)]
        macro_rules! for_each_gone_api {
            ($with:ident) => { $($with!($gone, $gone_request, $gone_response);)* };
        }
    };
}

macro_rules! api_keys {
    ($($api:ident($request:ident),)*) => {
        /// A Kafka API whose messages this crate knows.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum ApiKey {
            $(#[doc = concat!("[`", stringify!($request), "`].")] $api,)*
        }

        impl ApiKey {
            /// All APIs.
            pub const ALL: &[Self] = &[$(Self::$api,)*];

            /// Its number on the wire.
            pub const fn key(self) -> i16 {
                match self { $(Self::$api => $request::KEY,)* }
            }

            /// Its name in Kafka's protocol guide.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$api => stringify!($api),)* }
            }

            /// The supported versions.
            pub const fn versions(self) -> RangeInclusive<i16> {
                match self { $(Self::$api => $request::VERSIONS,)* }
            }

            /// The first version with compact lengths and tagged fields.
            pub const fn flexible_since(self) -> i16 {
                match self { $(Self::$api => $request::FLEXIBLE_SINCE,)* }
            }

            /// The API with this number.
            pub fn of_key(key: i16) -> Option<Self> {
                Self::ALL.iter().copied().find(|api| api.key() == key)
            }
        }
    };
}

/// A request message.
pub trait ApiRequest: Message {
    /// Its API.
    const API_KEY: ApiKey;
    /// The response type, which uses the same version.
    type Response: Message;
}

apis! {
    Produce(ProduceRequest, ProduceResponse),
    Fetch(FetchRequest, FetchResponse),
    ListOffsets(ListOffsetsRequest, ListOffsetsResponse),
    Metadata(MetadataRequest, MetadataResponse),
    OffsetCommit(OffsetCommitRequest, OffsetCommitResponse),
    OffsetFetch(OffsetFetchRequest, OffsetFetchResponse),
    FindCoordinator(FindCoordinatorRequest, FindCoordinatorResponse),
    JoinGroup(JoinGroupRequest, JoinGroupResponse),
    Heartbeat(HeartbeatRequest, HeartbeatResponse),
    LeaveGroup(LeaveGroupRequest, LeaveGroupResponse),
    SyncGroup(SyncGroupRequest, SyncGroupResponse),
    DescribeGroups(DescribeGroupsRequest, DescribeGroupsResponse),
    ListGroups(ListGroupsRequest, ListGroupsResponse),
    ApiVersions(ApiVersionsRequest, ApiVersionsResponse),
    CreateTopics(CreateTopicsRequest, CreateTopicsResponse),
    DeleteTopics(DeleteTopicsRequest, DeleteTopicsResponse),
    DeleteRecords(DeleteRecordsRequest, DeleteRecordsResponse),
    InitProducerId(InitProducerIdRequest, InitProducerIdResponse),
    OffsetForLeaderEpoch(OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse),
    DescribeConfigs(DescribeConfigsRequest, DescribeConfigsResponse),
    AlterConfigs(AlterConfigsRequest, AlterConfigsResponse),
    DescribeLogDirs(DescribeLogDirsRequest, DescribeLogDirsResponse),
    CreatePartitions(CreatePartitionsRequest, CreatePartitionsResponse),
    DeleteGroups(DeleteGroupsRequest, DeleteGroupsResponse),
    ElectLeaders(ElectLeadersRequest, ElectLeadersResponse),
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse),
    ListPartitionReassignments(ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse),
    OffsetDelete(OffsetDeleteRequest, OffsetDeleteResponse),
    Vote(VoteRequest, VoteResponse),
    BeginQuorumEpoch(BeginQuorumEpochRequest, BeginQuorumEpochResponse),
    EndQuorumEpoch(EndQuorumEpochRequest, EndQuorumEpochResponse),
    DescribeQuorum(DescribeQuorumRequest, DescribeQuorumResponse),
    AlterPartition(AlterPartitionRequest, AlterPartitionResponse),
    UpdateFeatures(UpdateFeaturesRequest, UpdateFeaturesResponse),
    FetchSnapshot(FetchSnapshotRequest, FetchSnapshotResponse),
    DescribeCluster(DescribeClusterRequest, DescribeClusterResponse),
    DescribeProducers(DescribeProducersRequest, DescribeProducersResponse),
    BrokerRegistration(BrokerRegistrationRequest, BrokerRegistrationResponse),
    BrokerHeartbeat(BrokerHeartbeatRequest, BrokerHeartbeatResponse),
    UnregisterBroker(UnregisterBrokerRequest, UnregisterBrokerResponse),
    AllocateProducerIds(AllocateProducerIdsRequest, AllocateProducerIdsResponse),
    DescribeTopicPartitions(DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse),
    ; gone:
    LeaderAndIsr(LeaderAndIsrRequest, LeaderAndIsrResponse),
    StopReplica(StopReplicaRequest, StopReplicaResponse),
    UpdateMetadata(UpdateMetadataRequest, UpdateMetadataResponse),
    ControlledShutdown(ControlledShutdownRequest, ControlledShutdownResponse),
    ; later:
    SaslHandshake(SaslHandshakeRequest, SaslHandshakeResponse),
    SaslAuthenticate(SaslAuthenticateRequest, SaslAuthenticateResponse),
    DescribeUserScramCredentials(DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse),
    AlterUserScramCredentials(AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse),
    AddRaftVoter(AddRaftVoterRequest, AddRaftVoterResponse),
    RemoveRaftVoter(RemoveRaftVoterRequest, RemoveRaftVoterResponse),
    UpdateRaftVoter(UpdateRaftVoterRequest, UpdateRaftVoterResponse),
    ControllerRegistration(ControllerRegistrationRequest, ControllerRegistrationResponse),
    Envelope(EnvelopeRequest, EnvelopeResponse),
    AssignReplicasToDirs(AssignReplicasToDirsRequest, AssignReplicasToDirsResponse),
    ConsumerGroupDescribe(ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse),
    AddPartitionsToTxn(AddPartitionsToTxnRequest, AddPartitionsToTxnResponse),
    AddOffsetsToTxn(AddOffsetsToTxnRequest, AddOffsetsToTxnResponse),
    EndTxn(EndTxnRequest, EndTxnResponse),
    WriteTxnMarkers(WriteTxnMarkersRequest, WriteTxnMarkersResponse),
    TxnOffsetCommit(TxnOffsetCommitRequest, TxnOffsetCommitResponse),
    DescribeTransactions(DescribeTransactionsRequest, DescribeTransactionsResponse),
    ListTransactions(ListTransactionsRequest, ListTransactionsResponse),
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse),
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse),
    DescribeAcls(DescribeAclsRequest, DescribeAclsResponse),
    CreateAcls(CreateAclsRequest, CreateAclsResponse),
    DeleteAcls(DeleteAclsRequest, DeleteAclsResponse),
    DescribeClientQuotas(DescribeClientQuotasRequest, DescribeClientQuotasResponse),
    AlterClientQuotas(AlterClientQuotasRequest, AlterClientQuotasResponse),
    AlterReplicaLogDirs(AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse),
}

pub(crate) use with_frozen_apis;
#[cfg(test)]
pub(crate) use {for_each_api, for_each_gone_api, for_each_later_api};
