//! Translates between the quorum's messages and Kafka's: Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch and
//! FetchSnapshot.
//!
//! [`encode`] turns a member's request into a frame in the newest version, and [`decode`] parses the response
//! frame. [`decode_request`] and [`answer`] are the server side, and use whichever version the peer speaks.
//!
//! When voters can change, these messages also carry the leader's endpoints (KIP-853). The functions ending
//! in `_located` pass them on.
//!
//! # Invariants
//! - Every field that the core needs round-trips unchanged.
//! - Unexpected input (another topic, an error code no quorum returns) is an error, never guessed at.

pub mod election;
pub mod fetch;
#[cfg(test)]
mod tests;

use std::fmt;

use bytes::Bytes;
use highwater_core::batch::VoterEndpoint;
use highwater_core::quorum::{Request, Response};
use highwater_wire::frame::Frame;
use highwater_wire::header::{ApiHeader, decode_response};
use highwater_wire::messages as wire;
use highwater_wire::{ApiKey, ApiRequest as Asks, ErrorCode, Message, Str};

/// The details about itself that a member puts in its requests.
#[derive(Debug, Clone)]
pub struct SenderInfo {
    /// `cluster.id`.
    pub cluster: Str,
    /// Its client id.
    pub name: Str,
    /// The maximum snapshot bytes it accepts per response.
    pub snapshot_bytes_max: i32,
}

/// Why a message cannot be translated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Untranslatable(pub String);

impl fmt::Display for Untranslatable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Untranslatable {}

/// Returns an error with this message.
pub(crate) fn untranslatable<T>(what: impl Into<String>) -> Result<T, Untranslatable> {
    Err(Untranslatable(what.into()))
}

// ---- client side ----

/// Encodes a request to another member.
///
/// # Errors
/// If it is too long for the protocol.
pub fn encode(
    request: &Request,
    sender_info: &SenderInfo,
    correlation: i32,
) -> Result<Frame, Untranslatable> {
    encode_located(request, sender_info, correlation, &[])
}

/// Like [`encode`], with the sender's own endpoints, which a leader announces.
///
/// # Errors
/// Same as [`encode`].
pub fn encode_located(
    request: &Request,
    sender_info: &SenderInfo,
    correlation: i32,
    own: &[VoterEndpoint],
) -> Result<Frame, Untranslatable> {
    macro_rules! announce {
        ($request:expr, $module:ident) => {{
            let mut request = $request;
            for VoterEndpoint { name, host, port } in own {
                let (name, host) = (name.as_str().into(), host.as_str().into());
                request.leader_endpoints.push(wire::$module::request::LeaderEndpoint {
                    name,
                    host,
                    port: *port,
                });
            }
            ask(&request, sender_info, correlation)
        }};
    }
    match request {
        Request::Vote(requested) => ask(&election::vote(requested, sender_info), sender_info, correlation),
        Request::BeginQuorumEpoch(requested) => {
            announce!(election::begin(requested, sender_info), begin_quorum_epoch)
        }
        Request::EndQuorumEpoch(requested) => {
            announce!(election::end(requested, sender_info), end_quorum_epoch)
        }
        Request::Fetch(requested) => ask(&fetch::quorum(requested, sender_info), sender_info, correlation),
        Request::FetchSnapshot(requested) => {
            ask(&fetch::snapshot(requested, sender_info), sender_info, correlation)
        }
    }
}

fn ask<R: Asks>(request: &R, sender_info: &SenderInfo, correlation: i32) -> Result<Frame, Untranslatable> {
    Frame::request(request, *R::VERSIONS.end(), correlation, Some(sender_info.name.clone()))
        .map_err(|error| Untranslatable(format!("{} has {error}", R::NAME)))
}

/// Decodes the response to `request` from a frame without its length prefix. Also returns any record or
/// snapshot bytes.
///
/// # Errors
/// If the frame is not a response to that request.
pub fn decode(request: &Request, frame: Bytes) -> Result<(Response, Bytes), Untranslatable> {
    decode_located(request, frame, &mut None)
}

/// Like [`decode`]. If the response gives the leader's endpoint, sets `leader` to its host and port.
///
/// # Errors
/// Same as [`decode`].
pub fn decode_located(
    request: &Request,
    frame: Bytes,
    leader: &mut Option<(Str, u16)>,
) -> Result<(Response, Bytes), Untranslatable> {
    /// The only endpoint in a quorum's response is the leader's.
    macro_rules! said {
        ($request:ident) => {{
            let said = said::<wire::$request>(frame)?;
            let located = said.node_endpoints.first();
            *leader =
                located.and_then(|node| Some((node.host.clone(), u16::try_from(i64::from(node.port)).ok()?)));
            said
        }};
    }
    let none = Bytes::new();
    Ok(match request {
        Request::Vote(_) => (Response::Vote(election::vote_answered(said!(VoteRequest))?), none),
        Request::BeginQuorumEpoch(_) => {
            (Response::BeginQuorumEpoch(election::begin_answered(said!(BeginQuorumEpochRequest))?), none)
        }
        Request::EndQuorumEpoch(_) => {
            (Response::EndQuorumEpoch(election::end_answered(said!(EndQuorumEpochRequest))?), none)
        }
        Request::Fetch(_) => {
            let (said, bytes) = fetch::quorum_answered(said!(FetchRequest))?;
            (Response::Fetch(said), bytes)
        }
        Request::FetchSnapshot(_) => {
            let (said, bytes) = fetch::snapshot_answered(said!(FetchSnapshotRequest))?;
            (Response::FetchSnapshot(said), bytes)
        }
    })
}

fn said<R: Asks>(frame: Bytes) -> Result<R::Response, Untranslatable> {
    decode_response::<R>(*R::VERSIONS.end(), frame)
        .map_err(|error| Untranslatable(format!("the response to {} {error}", R::NAME)))
}

// ---- server side ----

/// The result of decoding a request.
#[derive(Debug)]
pub enum DecodedRequest {
    /// The decoded request.
    Request(Request),
    /// The whole request is rejected. Send this frame in response.
    Refused(Frame),
}

// The former names.
#[doc(hidden)]
pub use {
    DecodedRequest as Asked, SenderInfo as Speaker, decode_request as asked,
    decode_request_with_endpoints as asked_located,
};

/// Decodes a request to a member of `cluster`.
///
/// # Errors
/// If it is malformed, or for an API that members do not serve. The connection is then unusable.
pub fn decode_request(
    header: impl Into<ApiHeader>,
    body: Bytes,
    cluster: &str,
) -> Result<DecodedRequest, Untranslatable> {
    decode_request_with_endpoints(header, body, cluster, &mut Vec::new())
}

/// Like [`decode_request`]. Appends the endpoints that a leader announces to `leader`.
///
/// # Errors
/// Same as [`decode_request`].
pub fn decode_request_with_endpoints(
    header: impl Into<ApiHeader>,
    body: Bytes,
    cluster: &str,
    leader: &mut Vec<VoterEndpoint>,
) -> Result<DecodedRequest, Untranslatable> {
    let header = &header.into();
    /// Decodes and translates a request, or rejects it with a top-level error code.
    macro_rules! read {
        ($request:ident, $kind:ident, $translate:path $(, $endpoints:ident)?) => {{
            let request = body_of::<wire::$request>(header, body)?;
            $(for endpoint in &request.$endpoints {
                let (name, host) = (endpoint.name.to_string(), endpoint.host.to_string());
                leader.push(VoterEndpoint { name, host, port: endpoint.port });
            })?
            let is_ours = request.cluster_id.as_ref().is_none_or(|found| &**found == cluster);
            let refused = match $translate(request) {
                _ if !is_ours => ErrorCode::INCONSISTENT_CLUSTER_ID,
                Ok(requested) => return Ok(DecodedRequest::Request(Request::$kind(requested))),
                Err(_) => ErrorCode::INVALID_REQUEST,
            };
            let mut response = <wire::$request as Asks>::Response::default();
            response.error_code = refused.0;
            respond::<wire::$request>(&response, header).map(DecodedRequest::Refused)
        }};
    }
    match header.api {
        ApiKey::Vote => read!(VoteRequest, Vote, election::parse_vote),
        ApiKey::BeginQuorumEpoch => {
            read!(BeginQuorumEpochRequest, BeginQuorumEpoch, election::parse_begin, leader_endpoints)
        }
        ApiKey::EndQuorumEpoch => {
            read!(EndQuorumEpochRequest, EndQuorumEpoch, election::parse_end, leader_endpoints)
        }
        ApiKey::Fetch => read!(FetchRequest, Fetch, fetch::parse_quorum),
        ApiKey::FetchSnapshot => {
            read!(FetchSnapshotRequest, FetchSnapshot, fetch::parse_snapshot)
        }
        other => untranslatable(format!(
            "{} is not a quorum API; expected Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch or FetchSnapshot",
            other.name()
        )),
    }
}

fn body_of<R: Asks>(header: &ApiHeader, body: Bytes) -> Result<R, Untranslatable> {
    <R as Message>::decode(header.version, body)
        .map_err(|error| Untranslatable(format!("{} v{} {error}", R::NAME, header.version)))
}

/// Encodes the response to the request with this header.
///
/// # Errors
/// If the response is for another API, or cannot be expressed in the request's version.
pub fn answer(
    header: impl Into<ApiHeader>,
    response: &Response,
    bytes: Bytes,
) -> Result<Frame, Untranslatable> {
    answer_located(header, response, bytes, None)
}

/// Like [`answer`], with the host and port of the leader that the response names.
///
/// # Errors
/// Same as [`answer`].
pub fn answer_located(
    header: impl Into<ApiHeader>,
    response: &Response,
    bytes: Bytes,
    leader: Option<(&str, u16)>,
) -> Result<Frame, Untranslatable> {
    let header = &header.into();
    let leader = response.epoch_and_leader().1.zip(leader);
    macro_rules! say {
        ($module:ident :: $request:ident, $answer:expr) => {{
            let mut answer = $answer;
            if let Some((id, (host, port))) = leader {
                let mut node = wire::$module::response::NodeEndpoint::default();
                (node.node_id, node.host, node.port) = (id.0, host.into(), port.into());
                answer.node_endpoints.push(node);
            }
            respond::<wire::$request>(&answer, header)
        }};
    }
    match (header.api, response) {
        (ApiKey::Vote, Response::Vote(said)) => say!(vote::VoteRequest, election::vote_answer(said)),
        (ApiKey::BeginQuorumEpoch, Response::BeginQuorumEpoch(said)) => {
            say!(begin_quorum_epoch::BeginQuorumEpochRequest, election::begin_answer(said))
        }
        (ApiKey::EndQuorumEpoch, Response::EndQuorumEpoch(said)) => {
            say!(end_quorum_epoch::EndQuorumEpochRequest, election::end_answer(said))
        }
        (ApiKey::Fetch, Response::Fetch(said)) => {
            say!(fetch::FetchRequest, fetch::quorum_answer(said, bytes))
        }
        (ApiKey::FetchSnapshot, Response::FetchSnapshot(said)) => {
            say!(fetch_snapshot::FetchSnapshotRequest, fetch::snapshot_answer(said, bytes))
        }
        (api, _) => untranslatable(format!("a response to something else than {}", api.name())),
    }
}

fn respond<R: Asks>(response: &R::Response, header: &ApiHeader) -> Result<Frame, Untranslatable> {
    Frame::response::<R>(response, header.version, header.correlation).map_err(|error| {
        Untranslatable(format!("the response to {} v{} has {error}", R::NAME, header.version))
    })
}
