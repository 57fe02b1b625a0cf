//! Forwards requests that only the controller can decide, and waits for its response.

use std::collections::HashSet;
use std::hash::Hash;
use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::controller::{Controller, ControllerError, ControllerRequest, ControllerResponse};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_node::message::{ClientRequest, ClientResponse, PeerRequest, PeerResponse};
use highwater_wire::{ErrorCode, Str};
use tokio::time::Instant;

use super::requester::Requester;
use super::{Call, Context, ListenerKind, WRONG_TYPE};
use crate::runtime::{NodeHandle, Stopped};
use crate::translate::{rejection, unanswered};

/// The cap on a request's timeout for the controller.
const TIMEOUT_MAX: Duration = Duration::from_secs(300);

/// The retry delay when no controller was found.
const RETRY: Duration = Duration::from_millis(50);

/// The interval for polling whether this broker has seen the controller's decision.
const LOOK: Duration = Duration::from_millis(2);

/// See [`soon`].
const SOON: Duration = Duration::from_millis(500);

/// The maximum number of topics or resources in a request. The controller limits how many it acts on; this
/// limits how many it examines.
const PARTS_MAX: usize = 10_000;

/// The sender of requests on a controller listener, which carry no node id. Nothing depends on it.
const NOBODY: NodeId = NodeId(-1);

/// A part of a request or of its response, or why it is rejected.
pub(super) type Checked<T> = Result<T, ControllerError>;

/// The deadline for a request with this timeout in milliseconds.
pub(crate) fn deadline(timeout_ms: i32) -> Instant {
    let timeout = Duration::from_millis(timeout_ms.max(0).unsigned_abs().into());
    Instant::now() + timeout.min(TIMEOUT_MAX)
}

/// Fails if a request names too many topics or resources.
pub(super) fn check_parts(count: usize) -> Result<(), ControllerError> {
    if count <= PARTS_MAX {
        return Ok(());
    }
    let message = format!("{count} topics or resources in one request; the limit is {PARTS_MAX}");
    Err(ControllerError { code: ErrorCode::POLICY_VIOLATION.0, message })
}

/// The message for each of `count` parts. It is longer than a part of the request, so very many get none.
pub(super) fn message(error: &ControllerError, count: usize) -> Option<Str> {
    (count <= PARTS_MAX).then(|| error.message.as_str().into())
}

/// Returns a check that rejects every occurrence of a topic or resource that appears in `names` more than
/// once. Kafka acts on none of them either.
pub(super) fn named_once<K: Eq + Hash>(
    names: impl IntoIterator<Item = K>,
) -> impl Fn(&K) -> Result<(), ControllerError> {
    let mut seen = HashSet::new();
    let repeated: HashSet<K> = names.into_iter().filter_map(|name| seen.replace(name)).collect();
    move |name| {
        if !repeated.contains(name) {
            return Ok(());
        }
        Err(rejection(ErrorCode::INVALID_REQUEST, "it appears twice in the request; list it once"))
    }
}

/// The time by which a healthy broker has seen the controller's decision.
pub(super) fn soon() -> Instant {
    Instant::now() + SOON
}

/// Sends a request to the active controller.
///
/// On a broker listener this retries until the deadline. As with Kafka's brokers, a retry may find that a
/// controller applied the request before it failed. On a controller listener this node either decides or
/// refuses.
pub(super) async fn ask(
    call: Call<'_>,
    request: ControllerRequest,
    deadline: Instant,
) -> Result<ControllerResponse, Stopped> {
    let refuse = |code: ErrorCode, message: &str| request.refused(rejection(code, message));
    if call.client.kind == ListenerKind::Controller {
        let answer = call.context.node.serve(NOBODY, PeerRequest::Controller(request.clone()));
        return match tokio::time::timeout_at(deadline, answer).await {
            Ok(Ok(PeerResponse::Controller(response))) => Ok(response),
            Ok(Ok(_)) => Ok(refuse(ErrorCode::UNKNOWN_SERVER_ERROR, WRONG_TYPE)),
            Ok(Err(stopped)) => Err(stopped),
            Err(_) => Ok(refuse(ErrorCode::REQUEST_TIMED_OUT, "the controller did not decide in time")),
        };
    }
    let node = &call.context.node;
    let Some(requester) = Requester::of(call) else { return ask_as_broker(node, request, deadline).await };
    let attempt = || async {
        let response = match node.look(Node::active_controller).await? {
            None => None,
            // The handler has checked the client against this very node's ACLs.
            Some(id) if id == call.context.config.node_id => {
                return node.ask(ClientRequest::Controller(request.clone())).await;
            }
            Some(id) => requester.ask_derived(call.context, id, &request).await,
        };
        Ok(ClientResponse::Controller(response))
    };
    Box::pin(retry(&request, deadline, attempt)).await
}

/// Sends a request to the active controller as this node's own, and retries until the deadline.
pub(super) async fn ask_as_broker(
    node: &NodeHandle,
    request: ControllerRequest,
    deadline: Instant,
) -> Result<ControllerResponse, Stopped> {
    retry(&request, deadline, || node.ask(ClientRequest::Controller(request.clone()))).await
}

/// Repeats an attempt until a controller decides, or the deadline passes.
async fn retry<F: Future<Output = Result<ClientResponse, Stopped>>>(
    request: &ControllerRequest,
    deadline: Instant,
    attempt: impl Fn() -> F,
) -> Result<ControllerResponse, Stopped> {
    let refuse = |code: ErrorCode, message: &str| request.refused(rejection(code, message));
    loop {
        let answer = attempt();
        match tokio::time::timeout_at(deadline, answer).await {
            Ok(Ok(ClientResponse::Controller(Some(response)))) if !is_lost(&response) => return Ok(response),
            Ok(Ok(_)) => {}
            Ok(Err(stopped)) => return Err(stopped),
            Err(_) => {
                let message = "the controller did not decide in time; the request may still take effect";
                return Ok(refuse(ErrorCode::REQUEST_TIMED_OUT, message));
            }
        }
        if Instant::now() + RETRY >= deadline {
            return Ok(refuse(ErrorCode::NOT_CONTROLLER, "no active controller can be reached; try again"));
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Sends the valid parts to the controller in one `request`, and returns a result for every part. `results`
/// unwraps the response.
pub(super) async fn decide<P: Clone, T: Clone>(
    call: Call<'_>,
    parts: &[Checked<P>],
    deadline: Instant,
    request: impl FnOnce(Vec<P>) -> ControllerRequest,
    results: fn(ControllerResponse) -> Checked<Vec<Checked<T>>>,
) -> Result<Vec<Checked<T>>, Stopped> {
    let valid: Vec<P> = parts.iter().flatten().cloned().collect();
    let decided =
        if valid.is_empty() { Ok(Vec::new()) } else { results(ask(call, request(valid), deadline).await?) };
    let mut decided = decided.unwrap_or_else(|error| vec![Err(error); parts.len()]).into_iter();
    let merged = parts.iter().map(|part| match part {
        Ok(_) => decided.next().unwrap_or_else(|| Err(unanswered())),
        Err(error) => Err(error.clone()),
    });
    Ok(merged.collect())
}

/// Makes a decision on this node's controller, and returns its result once it is committed.
pub(crate) async fn commit<T: Send + 'static>(
    context: &Context,
    decide: impl FnOnce(&mut Node<RealDisk>, highwater_core::Instant) -> Checked<T> + Send + 'static,
) -> Checked<T> {
    let decided = context.node.call(move |node, now| {
        let result = decide(node, now)?;
        // A quorum that refuses the records deposes the controller, perhaps within the epoch.
        let is_active = node.controller().is_some_and(Controller::is_active);
        is_active
            .then(|| (result, node.quorum().epoch(), node.quorum().log().end()))
            .ok_or_else(ControllerError::not_controller)
    });
    let (result, epoch, end) = decided.await??;
    let deadline = Instant::now() + context.config.limits.request_timeout / 2;
    let is_settled = move |node: &Node<_>| node.metadata_applied() >= end || node.quorum().epoch() != epoch;
    if !until(context, deadline, is_settled).await? {
        return Err(rejection(ErrorCode::REQUEST_TIMED_OUT, "the change was not committed in time"));
    }
    if context.node.look(|node| node.quorum().epoch()).await? != epoch {
        return Err(ControllerError::not_controller());
    }
    Ok(result)
}

/// Waits until `seen` holds on this node, or until the deadline.
pub(super) async fn until(
    context: &Context,
    deadline: Instant,
    seen: impl Fn(&Node<RealDisk>) -> bool + Clone + Send + 'static,
) -> Result<bool, Stopped> {
    loop {
        if context.node.look(seen.clone()).await? {
            return Ok(true);
        }
        if Instant::now() + LOOK >= deadline {
            return Ok(false);
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Whether the responder was not the controller. If the wire format has no top-level error, every part
/// carries it.
fn is_lost(response: &ControllerResponse) -> bool {
    let lost = |error: &ControllerError| error.code == ControllerError::NOT_CONTROLLER;
    fn all<T>(
        result: &Result<Vec<Result<T, ControllerError>>, ControllerError>,
        lost: impl Fn(&ControllerError) -> bool,
    ) -> bool {
        match result {
            Err(error) => lost(error),
            Ok(parts) => !parts.is_empty() && parts.iter().all(|part| part.as_ref().is_err_and(&lost)),
        }
    }
    match response {
        ControllerResponse::RegisterBroker(result) => result.as_ref().is_err_and(lost),
        ControllerResponse::Heartbeat(result) => result.as_ref().is_err_and(lost),
        ControllerResponse::UnregisterBroker(result) => result.as_ref().is_err_and(lost),
        ControllerResponse::AlterPartitions(result) => result.as_ref().is_err_and(lost),
        ControllerResponse::CreateTopics(result) => all(result, lost),
        ControllerResponse::DeleteTopics(result)
        | ControllerResponse::CreatePartitions(result)
        | ControllerResponse::AlterConfigs(result) => all(result, lost),
        ControllerResponse::ElectLeaders(result) => result.as_ref().is_err_and(lost),
        ControllerResponse::AllocateProducerIds(result) => result.as_ref().is_err_and(lost),
        ControllerResponse::UpdateFeatures(result) => result.as_ref().is_err_and(lost),
    }
}
