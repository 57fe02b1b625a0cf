//! Serves requests from other nodes.
//!
//! All responses are deferred, so a node's connection is pipelined: a heartbeat takes effect when it arrives,
//! even if an earlier response is still pending. Dropping a response cancels its request, as happens when the
//! connection breaks.

use bytes::Bytes;
use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_core::quorum::{BeginQuorumEpochRequest, EndQuorumEpochRequest, Request, Response};
use highwater_core::{EpochEnd, NodeId};
use highwater_node::message::{FetchSession, PeerRequest, PeerResponse};
use highwater_quorum::kafka::{self, DecodedRequest};
use highwater_wire::ErrorCode;
use highwater_wire::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, BrokerHeartbeatRequest, BrokerRegistrationRequest,
    FetchRequest, FetchResponse,
};

use crate::api::{Call, Handled, RequestOutcome, ResponseAction, WRONG_TYPE, ready};
use crate::translate::{brokers, fetch};

// ---- the quorum ----

/// `Vote`, `BeginQuorumEpoch`, `EndQuorumEpoch`, `FetchSnapshot`, and `Fetch` of the metadata log.
pub(crate) async fn quorum(call: Call<'_>, body: Bytes) -> Handled<ResponseAction> {
    let Call { context, header, .. } = call;
    let mut announced = Vec::new();
    let requested = kafka::decode_request_with_endpoints(header, body, &context.cluster_id, &mut announced);
    let request = match requested.map_err(|error| ResponseAction::Close(error.to_string()))? {
        DecodedRequest::Request(request) => request,
        DecodedRequest::Refused(frame) => return Ok(ResponseAction::Ready(frame)),
    };
    let controllers = context.node.controllers.clone();
    if let Request::BeginQuorumEpoch(BeginQuorumEpochRequest { epoch, leader, .. })
    | Request::EndQuorumEpoch(EndQuorumEpochRequest { epoch, leader, .. }) = request
        && let Some(address) = controllers.pick(&announced)
    {
        controllers.heard(epoch, leader, address);
    }
    let pending = context.node.submit_of_peer(sender(&request), PeerRequest::Quorum(request)).await?;
    let header = header.clone();
    Ok(ResponseAction::Later(Box::pin(async move {
        match pending.await {
            Ok(PeerResponse::Quorum(mut response, bytes)) => {
                if let Response::Fetch(fetched) = &mut response {
                    name_an_epoch(&mut fetched.diverging);
                }
                let leader = response.epoch_and_leader().1.and_then(|leader| controllers.address(leader));
                let leader = leader.as_ref().map(|(host, port)| (host.as_str(), *port));
                match kafka::answer_located(&header, &response, bytes, leader) {
                    Ok(frame) => RequestOutcome::Frame(frame),
                    Err(error) => RequestOutcome::Close(error.to_string()),
                }
            }
            Ok(_) => RequestOutcome::Close(WRONG_TYPE.to_owned()),
            Err(stopped) => stopped.into(),
        }
    })))
}

/// The node that sent a request.
fn sender(request: &Request) -> NodeId {
    match request {
        Request::Vote(requested) => requested.candidate.id,
        Request::BeginQuorumEpoch(requested) => requested.leader,
        Request::EndQuorumEpoch(requested) => requested.leader,
        Request::Fetch(requested) => requested.replica.id,
        Request::FetchSnapshot(requested) => requested.replica.id,
    }
}

// ---- Fetch ----

/// A follower's `Fetch`.
pub(crate) async fn fetch_as_leader(call: Call<'_>, request: FetchRequest) -> Handled<ResponseAction> {
    let refuse = |error: ErrorCode| {
        ready::<FetchRequest>(call.header, &FetchResponse { error_code: error.0, ..Default::default() })
    };
    if request.cluster_id.as_ref().is_some_and(|cluster| *cluster != call.context.cluster_id) {
        return refuse(ErrorCode::INCONSISTENT_CLUSTER_ID);
    }
    let Ok((from, mut requested)) = fetch::parse_replica(request) else {
        return refuse(ErrorCode::INVALID_REQUEST);
    };
    if requested.session.is_full() && call.header.client.as_deref().is_some_and(is_further_fetcher) {
        requested.session = FetchSession::NONE;
    }
    let pending = call.context.node.submit_of_peer(from, PeerRequest::Fetch(requested)).await?;
    call.defer::<FetchRequest>(async move {
        match pending.await? {
            PeerResponse::Fetch(mut fetched) => {
                let answers = fetched.iter_mut().flat_map(|fetched| &mut fetched.answers);
                for (_, answer, _) in answers.filter(|(_, answer, _)| answer.error.is_none()) {
                    name_an_epoch(&mut answer.diverging);
                }
                Ok(fetch::replica_answer(fetched))
            }
            _ => Err(RequestOutcome::Close(WRONG_TYPE.to_owned())),
        }
    })
}

/// Whether this is the client id of a Kafka broker's fetcher thread other than its first
/// (`num.replica.fetchers`). A follower has one session here, which the threads would take from each other.
fn is_further_fetcher(client: &str) -> bool {
    client.rsplit_once("-fetcher-").is_some_and(|(_, number)| number != "0")
}

/// Rewrites a divergence that has no epoch, which Kafka's followers would ignore for ever. The follower's last
/// epoch is older than all of the leader's, so the logs differ at the leader's start, or before it if that is
/// not 0. A follower that is truncated to before the start then begins anew there.
fn name_an_epoch(diverging: &mut Option<EpochEnd>) {
    if let Some(diverging) = diverging.as_mut().filter(|diverging| diverging.epoch < 0) {
        *diverging = EpochEnd { epoch: 0, end: (diverging.end - 1).max(0) };
    }
}

// ---- the controller ----

async fn ask_controller<R: highwater_wire::ApiRequest>(
    call: Call<'_>,
    from: NodeId,
    request: ControllerRequest,
    translate: impl FnOnce(&ControllerResponse) -> R::Response + Send + 'static,
) -> Handled<ResponseAction> {
    let pending = call.context.node.submit_of_peer(from, PeerRequest::Controller(request)).await?;
    call.defer::<R>(async move {
        match pending.await? {
            PeerResponse::Controller(response) => Ok(translate(&response)),
            _ => Err(RequestOutcome::Close(WRONG_TYPE.to_owned())),
        }
    })
}

/// `BrokerRegistration`.
pub(crate) async fn broker_registration(
    call: Call<'_>,
    request: BrokerRegistrationRequest,
) -> Handled<ResponseAction> {
    let requested = brokers::parse_register(request);
    let (from, requested) = (requested.id, ControllerRequest::RegisterBroker(requested));
    ask_controller::<BrokerRegistrationRequest>(call, from, requested, brokers::register_answer).await
}

/// `BrokerHeartbeat`.
pub(crate) async fn broker_heartbeat(
    call: Call<'_>,
    request: BrokerHeartbeatRequest,
) -> Handled<ResponseAction> {
    let requested = brokers::parse_heartbeat(&request);
    if !request.offline_log_dirs.is_empty() {
        // The response to the heartbeat follows once this is committed.
        let (id, epoch, failed) = (requested.id, requested.broker_epoch, request.offline_log_dirs);
        call.context.node.call(move |node, now| node.fail_directories(now, id, epoch, &failed)).await?;
    }
    let (from, requested) = (requested.id, ControllerRequest::Heartbeat(requested));
    ask_controller::<BrokerHeartbeatRequest>(call, from, requested, brokers::heartbeat_answer).await
}

/// `AlterPartition`.
pub(crate) async fn alter_partition(
    call: Call<'_>,
    request: AlterPartitionRequest,
) -> Handled<ResponseAction> {
    let from = NodeId(request.broker_id);
    let Ok(requested) = brokers::parse_alter_partitions(request) else {
        let error_code = ErrorCode::INVALID_REQUEST.0;
        let response = highwater_wire::messages::AlterPartitionResponse { error_code, ..Default::default() };
        return ready::<AlterPartitionRequest>(call.header, &response);
    };
    let requested = ControllerRequest::AlterPartitions(requested);
    ask_controller::<AlterPartitionRequest>(call, from, requested, brokers::alter_partitions_answer).await
}

/// `AllocateProducerIds`.
pub(crate) async fn allocate_producer_ids(
    call: Call<'_>,
    request: AllocateProducerIdsRequest,
) -> Handled<ResponseAction> {
    let (broker, broker_epoch) = (NodeId(request.broker_id), request.broker_epoch);
    let requested = ControllerRequest::AllocateProducerIds { broker, broker_epoch };
    ask_controller::<AllocateProducerIdsRequest>(call, broker, requested, brokers::allocate_answer).await
}
