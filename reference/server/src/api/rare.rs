//! Dispatch of the requests that are not on a data path: administration, and what a client or broker sends once.
//!
//! An `async fn` is compiled in the crate that boxes it. In a release build the functions here are `#[inline]`, so all these handlers are compiled in the
//! crate that starts the server, at its optimisation level. See ARCHITECTURE.md, "Build times".

use std::sync::Arc;

use bytes::Bytes;
use highwater_wire::header::ApiHeader;
use highwater_wire::messages::{
    AlterClientQuotasRequest, AlterConfigsRequest, AlterPartitionReassignmentsRequest,
    AlterUserScramCredentialsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    ElectLeadersRequest, IncrementalAlterConfigsRequest, ListPartitionReassignmentsRequest,
    UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use highwater_wire::{ApiKey, ApiRequest};

use super::requester::Requester;
use super::{
    Call, Client, Context, Handled, Handler, ListenerKind, ResponseAction, acls, alter_replica_log_dirs,
    api_versions, assign_replicas_to_dirs, client_quotas, consumer_group_describe, delete_groups,
    delete_records, denied, describe_cluster, describe_configs, describe_groups, describe_log_dirs,
    describe_producers, describe_quorum, describe_topic_partitions, describe_transactions, envelope,
    find_coordinator, forwarded, init_producer_id, leave_group, list_groups, list_transactions,
    offset_delete, raft_voters, sasl, scram_credentials, zookeeper,
};
use crate::peer::serve;

/// Entry points that the optimised code calls without compiling them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rare {
    pub(super) begin: for<'a> fn(Call<'a>, Bytes) -> Handler<'a>,
    pub(super) deny: fn(Call<'_>, Bytes) -> Handled<ResponseAction>,
    pub(super) api_versions:
        for<'a> fn(&'a Arc<Context>, &'a mut Client, &'a ApiHeader, Bytes) -> Handler<'a>,
}

impl Rare {
    #[cfg_attr(not(debug_assertions), inline)]
    pub(crate) fn new() -> Self {
        Self {
            begin,
            deny: denied::respond,
            api_versions: |context, client, header, body| {
                Box::pin(api_versions::begin(context, client, header, body))
            },
        }
    }
}

#[cfg_attr(not(debug_assertions), inline)]
fn begin(call: Call<'_>, body: Bytes) -> Handler<'_> {
    let Call { context, header, .. } = call;
    match header.api {
        ApiKey::CreateTopics => call.respond(body, forwarded::respond::<CreateTopicsRequest>),
        ApiKey::CreatePartitions => call.respond(body, forwarded::respond::<CreatePartitionsRequest>),
        ApiKey::DeleteTopics => Box::pin(async move {
            let action = call.respond(body, forwarded::respond::<DeleteTopicsRequest>).await;
            context.state.coordinators.forget_deleted_topics().await.map_err(ResponseAction::from).and(action)
        }),
        ApiKey::DeleteRecords => call.respond(body, delete_records::respond),
        ApiKey::InitProducerId => call.begin(body, init_producer_id::begin),
        ApiKey::DescribeTransactions => call.respond(body, describe_transactions::respond),
        ApiKey::ListTransactions => call.respond(body, list_transactions::respond),
        ApiKey::FindCoordinator => call.respond(body, find_coordinator::respond),
        ApiKey::LeaveGroup => call.begin(body, leave_group::begin),
        ApiKey::OffsetDelete => call.begin(body, offset_delete::begin),
        ApiKey::DescribeGroups => call.begin(body, describe_groups::begin),
        ApiKey::ConsumerGroupDescribe => call.begin(body, consumer_group_describe::begin),
        ApiKey::ListGroups => call.begin(body, list_groups::begin),
        ApiKey::DeleteGroups => call.begin(body, delete_groups::begin),
        ApiKey::DescribeConfigs => call.respond(body, describe_configs::respond),
        ApiKey::IncrementalAlterConfigs => {
            call.respond(body, forwarded::respond::<IncrementalAlterConfigsRequest>)
        }
        ApiKey::AlterConfigs => call.respond(body, forwarded::respond::<AlterConfigsRequest>),
        ApiKey::DescribeCluster => call.respond(body, describe_cluster::respond),
        ApiKey::DescribeTopicPartitions => call.respond(body, describe_topic_partitions::respond),
        ApiKey::DescribeQuorum => call.respond(body, describe_quorum::respond),
        ApiKey::DescribeProducers => call.respond(body, describe_producers::respond),
        ApiKey::DescribeLogDirs => call.respond(body, describe_log_dirs::respond),
        ApiKey::AlterReplicaLogDirs => call.respond(body, alter_replica_log_dirs::respond),
        ApiKey::ElectLeaders => call.respond(body, forwarded::respond::<ElectLeadersRequest>),
        ApiKey::ListPartitionReassignments => {
            call.respond(body, forwarded::respond::<ListPartitionReassignmentsRequest>)
        }
        ApiKey::AlterPartitionReassignments => {
            call.respond(body, forwarded::respond::<AlterPartitionReassignmentsRequest>)
        }
        ApiKey::UpdateFeatures => call.respond(body, forwarded::respond::<UpdateFeaturesRequest>),
        ApiKey::UnregisterBroker => call.respond(body, forwarded::respond::<UnregisterBrokerRequest>),
        ApiKey::DescribeAcls => call.respond(body, acls::describe),
        ApiKey::CreateAcls => call.respond(body, acls::create),
        ApiKey::DeleteAcls => call.respond(body, acls::delete),
        ApiKey::SaslHandshake => call.respond(body, sasl::handshake),
        ApiKey::SaslAuthenticate => call.respond(body, sasl::authenticate),
        ApiKey::DescribeUserScramCredentials => call.respond(body, scram_credentials::describe),
        ApiKey::AlterUserScramCredentials => {
            call.respond(body, forwarded::respond::<AlterUserScramCredentialsRequest>)
        }
        ApiKey::DescribeClientQuotas => call.respond(body, client_quotas::describe),
        ApiKey::AlterClientQuotas => call.respond(body, forwarded::respond::<AlterClientQuotasRequest>),
        ApiKey::BrokerRegistration => call.begin(body, serve::broker_registration),
        ApiKey::AllocateProducerIds => call.begin(body, serve::allocate_producer_ids),
        ApiKey::ControlledShutdown => call.respond(body, zookeeper::controlled_shutdown),
        ApiKey::AddRaftVoter => later(call, body, |context, kind, request| {
            raft_voters::add_raft_voter(context, kind, Requester::of(call), request)
        }),
        ApiKey::RemoveRaftVoter => later(call, body, |context, kind, request| {
            raft_voters::remove_raft_voter(context, kind, Requester::of(call), request)
        }),
        ApiKey::UpdateRaftVoter => later(call, body, raft_voters::update_raft_voter),
        ApiKey::ControllerRegistration => later(call, body, raft_voters::controller_registration),
        ApiKey::Envelope => later(call, body, envelope::respond),
        ApiKey::AssignReplicasToDirs => later(call, body, assign_replicas_to_dirs::respond),
        other => unreachable!("{} was dispatched earlier, or is not served", other.name()),
    }
}

/// Begins a handler that may wait long, so that the connection keeps reading.
#[cfg_attr(not(debug_assertions), inline)]
fn later<'a, R: ApiRequest, F>(
    call: Call<'a>,
    body: Bytes,
    handler: impl FnOnce(Arc<Context>, ListenerKind, R) -> F,
) -> Handler<'a>
where
    F: Future<Output = R::Response> + Send + 'static,
{
    call.begin(body, |call, request| {
        let response = handler(call.context.clone(), call.client.kind, request);
        std::future::ready(call.defer::<R>(async move { Ok(response.await) }))
    })
}
