//! The list of APIs.

use std::ops::RangeInclusive;

use crate::message::Message;
use crate::messages::*;

/// Declares the APIs, and calls a macro for each. `gone` lists those removed in Kafka 4, which belong to
/// ZooKeeper-elected controllers.
macro_rules! apis {
    ($($api:ident($request:ident, $response:ident),)*; gone: $($gone:ident($gone_request:ident, $gone_response:ident),)*) => {
        /// A Kafka API whose messages this crate knows.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Api {
            $(#[doc = concat!("[`", stringify!($request), "`].")] $api,)*
            $(#[doc = concat!("[`", stringify!($gone_request), "`].")] $gone,)*
        }

        impl Api {
            /// All APIs in key order, followed by those removed in Kafka 4.
            pub const ALL: &[Api] = &[$(Api::$api,)* $(Api::$gone,)*];

            /// Its API key.
            pub const fn key(self) -> i16 {
                match self { $(Api::$api => $request::KEY,)* $(Api::$gone => $gone_request::KEY,)* }
            }

            /// Its name in Kafka's protocol guide.
            pub const fn name(self) -> &'static str {
                match self { $(Api::$api => stringify!($api),)* $(Api::$gone => stringify!($gone),)* }
            }

            /// The supported versions.
            pub const fn versions(self) -> RangeInclusive<i16> {
                match self { $(Api::$api => $request::VERSIONS,)* $(Api::$gone => $gone_request::VERSIONS,)* }
            }

            /// The first version with compact lengths and tagged fields.
            pub const fn flexible_since(self) -> i16 {
                match self { $(Api::$api => $request::FLEXIBLE_SINCE,)* $(Api::$gone => $gone_request::FLEXIBLE_SINCE,)* }
            }

            /// The API with this key.
            pub fn of_key(key: i16) -> Option<Api> {
                Self::ALL.iter().copied().find(|api| api.key() == key)
            }
        }

        $(impl Request for $request {
            const API: Api = Api::$api;
            type Response = $response;
        })*

        $(impl Request for $gone_request {
            const API: Api = Api::$gone;
            type Response = $gone_response;
        })*

        /// Calls `$with!(Api, Request, Response)` for each API.
        #[cfg(test)]
        macro_rules! for_each_api {
            ($with:ident) => { $($with!($api, $request, $response);)* };
        }

        /// Calls `$with!(Api, Request, Response)` for each API removed in Kafka 4.
        #[cfg(test)]
        macro_rules! for_each_gone_api {
            ($with:ident) => { $($with!($gone, $gone_request, $gone_response);)* };
        }
    };
}

/// A request message.
pub trait Request: Message {
    /// Its API.
    const API: Api;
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
}

#[cfg(test)]
pub(crate) use {for_each_api, for_each_gone_api};
