//! Dispatch of the requests that are not on a data path: administration, and what a client or broker sends once.
//!
//! An `async fn` is compiled in the crate that boxes it. In a release build the functions here are `#[inline]`, so all these handlers are compiled in the
//! crate that starts the server, at its optimisation level. See ARCHITECTURE.md, "Build times".

use std::sync::Arc;

use bytes::Bytes;
use highwater_wire::Api;
use highwater_wire::header::RequestHeader;
use highwater_wire::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    ElectLeadersRequest, IncrementalAlterConfigsRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
};

use super::{
    Call, Client, Context, Handler, ListenerKind, ResponseAction, api_versions, delete_groups,
    delete_records, describe_cluster, describe_configs, describe_groups, describe_log_dirs,
    describe_producers, describe_quorum, describe_topic_partitions, find_coordinator, forwarded,
    init_producer_id, leave_group, list_groups, list_partition_reassignments, offset_delete, zookeeper,
};
use crate::peer::serve;

/// Entry points that the optimised code calls without compiling them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rare {
    pub(super) begin: for<'a> fn(&'a Arc<Context>, &'a mut Client, &'a RequestHeader, Bytes) -> Handler<'a>,
    pub(super) extension: fn(Arc<Context>, ListenerKind, i16, i16, Bytes) -> ResponseAction,
}

impl Rare {
    #[cfg_attr(not(debug_assertions), inline)]
    pub(crate) fn new() -> Self {
        Self { begin, extension: super::extension::begin }
    }
}

#[cfg_attr(not(debug_assertions), inline)]
fn begin<'a>(
    context: &'a Arc<Context>,
    client: &'a mut Client,
    header: &'a RequestHeader,
    body: Bytes,
) -> Handler<'a> {
    if header.api == Api::ApiVersions {
        // The only request that changes what is known of the client.
        return Box::pin(api_versions::begin(context, client, header, body));
    }
    let call = Call { context, client, header };
    match header.api {
        Api::CreateTopics => call.respond(body, forwarded::respond::<CreateTopicsRequest>),
        Api::CreatePartitions => call.respond(body, forwarded::respond::<CreatePartitionsRequest>),
        Api::DeleteTopics => Box::pin(async move {
            let begun = call.respond(body, forwarded::respond::<DeleteTopicsRequest>).await;
            context.state.coordinators.forget_deleted_topics().await.map_err(ResponseAction::from).and(begun)
        }),
        Api::DeleteRecords => call.respond(body, delete_records::respond),
        Api::InitProducerId => call.respond(body, init_producer_id::respond),
        Api::FindCoordinator => call.respond(body, find_coordinator::respond),
        Api::LeaveGroup => call.begin(body, leave_group::begin),
        Api::OffsetDelete => call.begin(body, offset_delete::begin),
        Api::DescribeGroups => call.begin(body, describe_groups::begin),
        Api::ListGroups => call.begin(body, list_groups::begin),
        Api::DeleteGroups => call.begin(body, delete_groups::begin),
        Api::DescribeConfigs => call.respond(body, describe_configs::respond),
        Api::IncrementalAlterConfigs => {
            call.respond(body, forwarded::respond::<IncrementalAlterConfigsRequest>)
        }
        Api::AlterConfigs => call.respond(body, forwarded::respond::<AlterConfigsRequest>),
        Api::DescribeCluster => call.respond(body, describe_cluster::respond),
        Api::DescribeTopicPartitions => call.respond(body, describe_topic_partitions::respond),
        Api::DescribeQuorum => call.respond(body, describe_quorum::respond),
        Api::DescribeProducers => call.respond(body, describe_producers::respond),
        Api::DescribeLogDirs => call.respond(body, describe_log_dirs::respond),
        Api::ElectLeaders => call.respond(body, forwarded::respond::<ElectLeadersRequest>),
        Api::ListPartitionReassignments => call.respond(body, list_partition_reassignments::respond),
        Api::UpdateFeatures => call.respond(body, forwarded::respond::<UpdateFeaturesRequest>),
        Api::UnregisterBroker => call.respond(body, forwarded::respond::<UnregisterBrokerRequest>),
        Api::BrokerRegistration => call.begin(body, serve::broker_registration),
        Api::AllocateProducerIds => call.begin(body, serve::allocate_producer_ids),
        Api::ControlledShutdown => call.respond(body, zookeeper::controlled_shutdown),
        Api::ApiVersions
        | Api::Produce
        | Api::Fetch
        | Api::Metadata
        | Api::ListOffsets
        | Api::OffsetForLeaderEpoch
        | Api::JoinGroup
        | Api::SyncGroup
        | Api::Heartbeat
        | Api::OffsetCommit
        | Api::OffsetFetch
        | Api::Vote
        | Api::BeginQuorumEpoch
        | Api::EndQuorumEpoch
        | Api::FetchSnapshot
        | Api::BrokerHeartbeat
        | Api::AlterPartition
        | Api::LeaderAndIsr
        | Api::UpdateMetadata
        | Api::StopReplica => unreachable!("{} was dispatched earlier", header.api.name()),
    }
}
