//! Dispatch of the requests that are not on a data path: administration, and what a client or broker sends once.
//!
//! An `async fn` is compiled in the crate that boxes it. In a release build the functions here are `#[inline]`, so all these handlers are compiled in the
//! crate that starts the server, at its optimisation level. See ARCHITECTURE.md, "Build times".

use std::sync::Arc;

use bytes::Bytes;
use highwater_wire::Api;
use highwater_wire::header::RequestHeader;

use super::{
    Begun, Client, Context, Handler, ListenerKind, alter_configs, api_versions, create_partitions,
    create_topics, delete_groups, delete_records, delete_topics, describe_cluster, describe_configs,
    describe_groups, describe_log_dirs, describe_producers, describe_quorum, describe_topic_partitions,
    elect_leaders, find_coordinator, init_producer_id, leave_group, list_groups,
    list_partition_reassignments, offset_delete, raft_voters, unregister_broker, update_features, zookeeper,
};
use crate::peer::serve;

/// Entry points that the optimised code calls without compiling them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rare {
    pub(super) begin: for<'a> fn(&'a Arc<Context>, &'a mut Client, &'a RequestHeader, Bytes) -> Handler<'a>,
    pub(super) voters: fn(Arc<Context>, ListenerKind, i16, i16, Bytes) -> Begun,
}

impl Rare {
    #[cfg_attr(not(debug_assertions), inline)]
    pub(crate) fn new() -> Self {
        Self { begin, voters: raft_voters::begin }
    }
}

#[cfg_attr(not(debug_assertions), inline)]
fn begin<'a>(
    context: &'a Arc<Context>,
    client: &'a mut Client,
    header: &'a RequestHeader,
    body: Bytes,
) -> Handler<'a> {
    match header.api {
        Api::ApiVersions => Box::pin(api_versions::begin(context, client, header, body)),
        Api::CreateTopics => Box::pin(create_topics::begin(context, client, header, body)),
        Api::CreatePartitions => Box::pin(create_partitions::begin(context, client, header, body)),
        Api::DeleteTopics => Box::pin(async {
            let begun = delete_topics::begin(context, client, header, body).await;
            context.state.coordinators.forget_deleted_topics().await.map_err(Begun::from).and(begun)
        }),
        Api::DeleteRecords => Box::pin(delete_records::begin(context, header, body)),
        Api::InitProducerId => Box::pin(init_producer_id::begin(context, client, header, body)),
        Api::FindCoordinator => Box::pin(find_coordinator::begin(context, client, header, body)),
        Api::LeaveGroup => Box::pin(leave_group::begin(context, header, body)),
        Api::OffsetDelete => Box::pin(offset_delete::begin(context, header, body)),
        Api::DescribeGroups => Box::pin(describe_groups::begin(context, header, body)),
        Api::ListGroups => Box::pin(list_groups::begin(context, header, body)),
        Api::DeleteGroups => Box::pin(delete_groups::begin(context, header, body)),
        Api::DescribeConfigs => Box::pin(describe_configs::begin(context, header, body)),
        Api::IncrementalAlterConfigs => Box::pin(alter_configs::begin(context, client, header, body)),
        Api::AlterConfigs => Box::pin(alter_configs::begin_older(context, client, header, body)),
        Api::DescribeCluster => Box::pin(describe_cluster::begin(context, client, header, body)),
        Api::DescribeTopicPartitions => {
            Box::pin(describe_topic_partitions::begin(context, client, header, body))
        }
        Api::DescribeQuorum => Box::pin(describe_quorum::begin(context, client, header, body)),
        Api::DescribeProducers => Box::pin(describe_producers::begin(context, header, body)),
        Api::DescribeLogDirs => Box::pin(describe_log_dirs::begin(context, header, body)),
        Api::ElectLeaders => Box::pin(elect_leaders::begin(context, client, header, body)),
        Api::ListPartitionReassignments => {
            Box::pin(list_partition_reassignments::begin(context, header, body))
        }
        Api::UpdateFeatures => Box::pin(update_features::begin(context, client, header, body)),
        Api::UnregisterBroker => Box::pin(unregister_broker::begin(context, client, header, body)),
        Api::BrokerRegistration => Box::pin(serve::broker_registration(context, header, body)),
        Api::AllocateProducerIds => Box::pin(serve::allocate_producer_ids(context, header, body)),
        Api::ControlledShutdown => Box::pin(zookeeper::controlled_shutdown(context, header, body)),
        Api::Produce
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
        | Api::StopReplica => unreachable!("api::begin serves {} itself", header.api.name()),
    }
}
