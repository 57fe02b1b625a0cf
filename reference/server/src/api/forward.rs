//! Forwards requests that only the active controller can answer to its listener.
//!
//! This is for admin requests, which the node does not send itself. Each gets its own connection.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::NodeId;
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::{ApiRequest, DecodeError, EncodeError, Str};

use super::Context;
use crate::controllers::Address;

/// The overall timeout, if the controller does not need to wait for anything.
pub(crate) const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

const CLIENT: Str = Str::from_static("highwater-broker");

/// The maximum response size. CreateTopics describes every setting of up to 10,000 topics.
const ANSWER_MAX: u32 = 100 << 20;

/// Why there is no response.
#[derive(Debug)]
pub(crate) struct Unreachable(String);

impl fmt::Display for Unreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Sends a request to a controller at this address.
pub(crate) async fn ask_at<R: ApiRequest>(
    context: &Context,
    to: NodeId,
    address: Option<Address>,
    request: &R,
    version: i16,
    timeout: Duration,
) -> Result<R::Response, Unreachable> {
    ask_with::<R>(context, to, address, Frame::request(request, version, 0, Some(CLIENT)), version, timeout)
        .await
}

/// Sends the frame of an `R` to a controller at this address.
pub(super) async fn ask_with<R: ApiRequest>(
    context: &Context,
    to: NodeId,
    address: Option<Address>,
    frame: Result<Frame, EncodeError>,
    version: i16,
    timeout: Duration,
) -> Result<R::Response, Unreachable> {
    decode_response::<R>(version, send(context, to, address, frame, timeout).await?)
        .map_err(|error| undecodable(to, &error))
}

/// Sends a request to a controller, and waits this long for the response.
pub(crate) async fn ask_within<R: ApiRequest>(
    context: &Context,
    to: NodeId,
    request: &R,
    version: i16,
    timeout: Duration,
) -> Result<R::Response, Unreachable> {
    ask_at(context, to, context.node.controllers.address(to), request, version, timeout).await
}

fn undecodable(from: NodeId, error: &DecodeError) -> Unreachable {
    Unreachable(format!("the response of controller {} {error}", from.0))
}

async fn send(
    context: &Context,
    to: NodeId,
    address: Option<Address>,
    frame: Result<Frame, EncodeError>,
    time_limit: Duration,
) -> Result<Bytes, Unreachable> {
    let (host, port) =
        address.ok_or_else(|| Unreachable(format!("controller {} has no known address", to.0)))?;
    let place = format!("controller {} at {host}:{port}", to.0);
    let frame = frame.map_err(|error| Unreachable(format!("the request to {place} has {error}")))?;
    let response = async {
        context
            .node
            .connectors
            .controllers
            .connect(&host, port)
            .await?
            .exchange(&frame.to_bytes(), ANSWER_MAX)
            .await
    };
    match tokio::time::timeout(time_limit, response).await {
        Ok(answer) => answer.map_err(|error| Unreachable(format!("{place}: {error}"))),
        Err(_) => Err(Unreachable(format!("{place} did not respond within {time_limit:?}"))),
    }
}
