//! AddRaftVoter, RemoveRaftVoter, UpdateRaftVoter (KIP-853) and ControllerRegistration (KIP-919).
//!
//! A broker listener forwards the first two to the leader. A controller listener either decides or refuses.

use std::sync::Arc;

use highwater_core::NodeId;
use highwater_core::batch::{Voter, VoterEndpoint};
use highwater_core::controller::{ControllerError, Endpoint, RegisterControllerRecord, SupportedFeature};
use highwater_core::quorum::{ReplicaKey, VoterChange};
use highwater_wire::messages::update_raft_voter::response::CurrentLeader;
use highwater_wire::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, ControllerRegistrationRequest, ControllerRegistrationResponse,
    RemoveRaftVoterRequest, RemoveRaftVoterResponse, UpdateRaftVoterRequest, UpdateRaftVoterResponse,
};
use highwater_wire::{ErrorCode, Str};
use tokio::time::Instant;

use super::requester::{self, Requester};
use super::{Context, ListenerKind, controller};
use crate::translate::{codes, outcome, rejection};
use crate::voters;

/// Answers AddRaftVoter.
pub(super) async fn add_raft_voter(
    context: Arc<Context>,
    kind: ListenerKind,
    requester: Option<Requester>,
    request: AddRaftVoterRequest,
) -> AddRaftVoterResponse {
    let (error_code, error_message) = codes(add(&context, kind, requester, request).await);
    AddRaftVoterResponse { throttle_time_ms: 0, error_code, error_message }
}

/// Answers RemoveRaftVoter.
pub(super) async fn remove_raft_voter(
    context: Arc<Context>,
    kind: ListenerKind,
    requester: Option<Requester>,
    request: RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    let (error_code, error_message) = codes(remove(&context, kind, requester, request).await);
    RemoveRaftVoterResponse { throttle_time_ms: 0, error_code, error_message }
}

/// Answers UpdateRaftVoter.
pub(super) async fn update_raft_voter(
    context: Arc<Context>,
    _: ListenerKind,
    request: UpdateRaftVoterRequest,
) -> UpdateRaftVoterResponse {
    let mut current_leader = CurrentLeader::default();
    let (error_code, _) = codes(update(&context, request, &mut current_leader).await);
    UpdateRaftVoterResponse { throttle_time_ms: 0, error_code, current_leader }
}

/// Answers ControllerRegistration.
pub(super) async fn controller_registration(
    context: Arc<Context>,
    _: ListenerKind,
    request: ControllerRegistrationRequest,
) -> ControllerRegistrationResponse {
    let (error_code, error_message) = codes(register(&context, request).await);
    ControllerRegistrationResponse { throttle_time_ms: 0, error_code, error_message }
}

fn check_cluster(context: &Context, cluster: Option<&Str>) -> Result<(), ControllerError> {
    let Some(found) = cluster.filter(|found| **found != context.cluster_id) else { return Ok(()) };
    let expected = &context.cluster_id;
    let why = format!(
        "found cluster id {found}, expected {expected}; ask that cluster, or format the controller for this one"
    );
    Err(rejection(ErrorCode::INCONSISTENT_CLUSTER_ID, why))
}

/// The leader to forward a request to, unless it is decided here.
async fn elsewhere(context: &Context, kind: ListenerKind) -> Result<Option<NodeId>, ControllerError> {
    let leader = context.node.look(|node| node.active_controller()).await?;
    Ok(leader.filter(|leader| kind == ListenerKind::Broker && *leader != context.config.node_id))
}

fn endpoint(name: &Str, host: &Str, port: u16) -> VoterEndpoint {
    VoterEndpoint { name: name.to_string(), host: host.to_string(), port }
}

async fn add(
    context: &Context,
    kind: ListenerKind,
    requester: Option<Requester>,
    request: AddRaftVoterRequest,
) -> Result<(), ControllerError> {
    check_cluster(context, request.cluster_id.as_ref())?;
    let deadline = controller::deadline(request.timeout_ms);
    if let Some(leader) = elsewhere(context, kind).await? {
        // Version 1 only adds the option not to wait, and Kafka before 4.2 lacks it.
        let version = i16::from(!request.ack_when_committed);
        let response =
            requester::ask(requester.as_ref(), context, leader, &request, version, voters::timeout(deadline))
                .await?;
        return outcome(response.error_code, response.error_message);
    }
    let key = ReplicaKey { id: NodeId(request.voter_id), directory: request.voter_directory_id };
    let endpoints =
        request.listeners.iter().map(|each| endpoint(&each.name, &each.host, each.port)).collect();
    let voter = voters::plan_addition(context, key, endpoints).await?;
    voters::change(context, VoterChange::Add(voter), request.ack_when_committed.then_some(deadline)).await
}

async fn remove(
    context: &Context,
    kind: ListenerKind,
    requester: Option<Requester>,
    request: RemoveRaftVoterRequest,
) -> Result<(), ControllerError> {
    check_cluster(context, request.cluster_id.as_ref())?;
    // The request has no timeout of its own.
    let deadline = Instant::now() + context.config.limits.request_timeout / 2;
    if let Some(leader) = elsewhere(context, kind).await? {
        let response =
            requester::ask(requester.as_ref(), context, leader, &request, 0, voters::timeout(deadline))
                .await?;
        return outcome(response.error_code, response.error_message);
    }
    let key = ReplicaKey { id: NodeId(request.voter_id), directory: request.voter_directory_id };
    voters::change(context, VoterChange::Remove(key), Some(deadline)).await
}

async fn update(
    context: &Context,
    request: UpdateRaftVoterRequest,
    current: &mut CurrentLeader,
) -> Result<(), ControllerError> {
    let (epoch, leader, level) = context
        .node
        .look(|node| (node.quorum().epoch(), node.quorum().leader(), node.kraft_version()))
        .await?;
    current.leader_epoch = epoch;
    if let Some((leader, (host, port))) =
        leader.and_then(|id| Some((id, context.node.controllers.address(id)?)))
    {
        (current.leader_id, current.host, current.port) = (leader.0, host.into(), port.into());
    }
    check_cluster(context, request.cluster_id.as_ref())?;
    let supported = &request.k_raft_version_feature;
    let voter = Voter {
        key: ReplicaKey { id: NodeId(request.voter_id), directory: request.voter_directory_id },
        endpoints: request.listeners.iter().map(|each| endpoint(&each.name, &each.host, each.port)).collect(),
        kraft_version_min: supported.min_supported_version,
        kraft_version_max: supported.max_supported_version,
    };
    let is_valid = (0..=level).contains(&voter.kraft_version_min)
        && level <= voter.kraft_version_max
        && context.node.controllers.pick(&voter.endpoints).is_some();
    let code = match () {
        () if request.current_leader_epoch < epoch => ErrorCode::FENCED_LEADER_EPOCH,
        () if request.current_leader_epoch > epoch => ErrorCode::UNKNOWN_LEADER_EPOCH,
        () if leader != Some(context.config.node_id) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        () if !is_valid => ErrorCode::INVALID_REQUEST,
        // Kafka's leader collects these for a later upgrade. Ours asks the voters at upgrade time.
        () if level == 0 => ErrorCode::NONE,
        () => return voters::change(context, VoterChange::Update(voter), None).await,
    };
    outcome(code.0, None)
}

async fn register(context: &Context, request: ControllerRegistrationRequest) -> Result<(), ControllerError> {
    let mut record = RegisterControllerRecord {
        controller: NodeId(request.controller_id),
        incarnation: request.incarnation_id,
        is_ready_to_migrate: request.zk_migration_ready,
        endpoints: Vec::new(),
        features: Vec::new(),
    };
    for each in request.listeners {
        let (name, host) = (each.name.into(), each.host.into());
        let (port, security_protocol) = (each.port, each.security_protocol);
        record.endpoints.push(Endpoint { name, host, port, security_protocol });
    }
    for each in request.features {
        let (lowest, highest) = (each.min_supported_version, each.max_supported_version);
        record.features.push(SupportedFeature { name: each.name.into(), lowest, highest });
    }
    let register = context.node.call(move |node, now| {
        if node.image().metadata_version().is_some_and(|version| !version.has_controller_registration()) {
            return Err(rejection(
                ErrorCode::UNSUPPORTED_VERSION,
                "upgrade metadata.version to 3.7-IV0 first",
            ));
        }
        // A controller registers again until it sees the record committed.
        node.register_controller(now, record).then_some(()).ok_or_else(ControllerError::not_controller)
    });
    register.await?
}
