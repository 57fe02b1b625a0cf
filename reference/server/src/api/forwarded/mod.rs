//! Requests that the active controller decides.
//!
//! A broker sends such a request to the controller's listener as it came, in the client's version, and relays
//! the response. So the controller's settings and metadata apply, whichever broker was asked. So do its ACLs, if
//! there is a [`Requester`]. On ZooKeeper the
//! node forwards the decision instead, because the controller has no listener of its own.
//!
//! Before it responds, the broker waits briefly to see the change, so that the client's next request finds it.

mod requests;

use std::sync::Arc;
use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::controller::ControllerError;
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::frame::Frame;
use highwater_wire::{ApiRequest, ErrorCode};
use tokio::time::{Instant, sleep};

use super::requester::{self, Requester};
use super::{Call, Client, Context, Handled, ListenerKind, controller, forward};
use crate::runtime::Stopped;
use crate::translate::rejection;

/// The delay before a retry, and the interval for checking that the controller is still the same.
const RETRY: Duration = Duration::from_millis(50);

/// How long an attempt gets at least, so that a request without a timeout still reaches the controller.
const ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_millis(250);

/// A request that the active controller decides.
pub(super) trait Forwarded:
    ApiRequest<Response: Clone + Send + Sync + 'static> + Clone + Send + Sync + 'static
{
    /// Handles it on this node.
    fn decide(self, call: Call<'_>) -> impl Future<Output = Handled<Self::Response>> + Send;

    /// Closes the connection if the request is too large to answer.
    fn check_size(&self, _: Call<'_>) -> Handled<()> {
        Ok(())
    }

    /// How long the client waits, in milliseconds.
    fn timeout_ms(&self) -> i32 {
        30_000
    }

    /// Whether the broker that was asked has nothing of its own to check.
    fn is_only_for_controller(&self) -> bool {
        true
    }

    /// Whether a controller that is not active answers it too.
    fn is_for_any_controller(&self) -> bool {
        false
    }

    /// The response that fails all of it.
    fn refused(&self, error: &ControllerError) -> Self::Response;

    /// The error codes in a response.
    fn codes(response: &Self::Response) -> Vec<i16>;

    /// Whether this node has applied the changes that the response reports.
    fn is_applied(&self, response: &Self::Response, node: &Node<RealDisk>) -> bool;
}

/// Answers once the active controller has decided.
pub(super) async fn respond<R: Forwarded>(call: Call<'_>, request: R) -> Handled<R::Response> {
    request.check_size(call)?;
    let deadline = controller::deadline(request.timeout_ms());
    let response = match call.client.kind {
        _ if !request.is_only_for_controller() => request.clone().decide(call).await?,
        ListenerKind::OnZooKeeper => request.clone().decide(call).await?,
        ListenerKind::Broker => ask(call, &request, deadline).await?,
        ListenerKind::Controller if request.is_for_any_controller() => request.clone().decide(call).await?,
        ListenerKind::Controller => match active(call.context).await? {
            Some(id) if id == call.context.config.node_id => request.clone().decide(call).await?,
            _ => request.refused(&ControllerError::not_controller()),
        },
    };
    let both = Arc::new((request, response));
    let shared = both.clone();
    let is_applied = move |node: &Node<RealDisk>| shared.0.is_applied(&shared.1, node);
    controller::until(call.context, deadline.min(controller::soon()), is_applied).await?;
    Ok(Arc::try_unwrap(both).map_or_else(|both| both.1.clone(), |(_, response)| response))
}

async fn active(context: &Context) -> Result<Option<NodeId>, Stopped> {
    context.node.look(|node| node.active_controller()).await
}

/// Asks whichever node is the active controller, until one decides or the deadline passes. As with Kafka's
/// brokers, a retry may find that a controller applied the request before it failed.
async fn ask<R: Forwarded>(call: Call<'_>, request: &R, deadline: Instant) -> Handled<R::Response> {
    let context = call.context;
    loop {
        let controller = active(context).await?;
        let is_sent = controller.is_some();
        let answer = match controller {
            None => Err("no controller is active".to_owned()),
            Some(id) if id == context.config.node_id => {
                let Client { address, listener, .. } = call.client;
                let client = &Client::new(*address, ListenerKind::Controller, listener.clone());
                Ok(request.clone().decide(Call { client, ..call }).await?)
            }
            Some(id) => send(call, id, request, deadline).await?,
        };
        let why = match answer {
            Err(why) if is_sent && Instant::now() >= deadline => {
                let message = format!("{why}; the request may still take effect");
                return Ok(request.refused(&rejection(ErrorCode::REQUEST_TIMED_OUT, message)));
            }
            Ok(response) if !R::codes(&response).contains(&ControllerError::NOT_CONTROLLER) => {
                return Ok(response);
            }
            Ok(_) => "the controller is changing".to_owned(),
            Err(why) => why,
        };
        if Instant::now() + RETRY >= deadline {
            return Ok(request.refused(&rejection(ErrorCode::NOT_CONTROLLER, format!("{why}; try again"))));
        }
        sleep(RETRY).await;
    }
}

/// One attempt at another node. It ends early if a third node takes over.
async fn send<R: Forwarded>(
    call: Call<'_>,
    to: NodeId,
    request: &R,
    deadline: Instant,
) -> Result<Result<R::Response, String>, Stopped> {
    let (context, version) = (call.context, call.header.version);
    // The client id of all requests between nodes.
    let name = format!("node-{}", context.config.node_id.0);
    let frame = Frame::request(request, version, 0, Some(name.into()));
    if let Err(error) = &frame {
        let message = format!("the request cannot be forwarded: it has {error}");
        return Ok(Ok(request.refused(&rejection(ErrorCode::INVALID_REQUEST, message))));
    }
    let left = deadline.saturating_duration_since(Instant::now());
    let timeout = left.min(context.config.limits.request_timeout).max(ATTEMPT_TIMEOUT_MIN);
    let answer = async {
        let Some(requester) = Requester::of(call) else {
            let answer = forward::ask_with::<R>(
                context,
                to,
                context.node.controllers.address(to),
                frame,
                version,
                timeout,
            );
            return answer.await.map_err(|why| why.to_string());
        };
        match requester::ask(Some(&requester), context, to, request, version, timeout).await {
            Err(error) if requester::is_transient(&error) => Err(error.message),
            answer => Ok(answer.unwrap_or_else(|error| request.refused(&error))),
        }
    };
    let replaced = async {
        loop {
            sleep(RETRY).await;
            if active(context).await?.is_some_and(|id| id != to) {
                return Ok(Err(format!("controller {} was replaced before it responded", to.0)));
            }
        }
    };
    tokio::select! {
        biased;
        answer = answer => Ok(answer),
        ended = replaced => ended,
    }
}
