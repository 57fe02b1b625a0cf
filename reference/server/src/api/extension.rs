//! Dispatch of the APIs outside [`highwater_wire::Api`].

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use highwater_wire::frame::Frame;
use highwater_wire::messages::{
    AddRaftVoterRequest, AssignReplicasToDirsRequest, ControllerRegistrationRequest, EnvelopeRequest,
    RemoveRaftVoterRequest, UpdateRaftVoterRequest,
};
use highwater_wire::{Message, extension};

use super::{
    Context, ListenerKind, RequestOutcome, ResponseAction, assign_replicas_to_dirs, envelope, raft_voters,
};

/// A broker listener serves the first two.
static APIS: [(i16, RangeInclusive<i16>); 6] = [
    (AddRaftVoterRequest::KEY, AddRaftVoterRequest::VERSIONS),
    (RemoveRaftVoterRequest::KEY, RemoveRaftVoterRequest::VERSIONS),
    (UpdateRaftVoterRequest::KEY, UpdateRaftVoterRequest::VERSIONS),
    (ControllerRegistrationRequest::KEY, ControllerRegistrationRequest::VERSIONS),
    (EnvelopeRequest::KEY, EnvelopeRequest::VERSIONS),
    (AssignReplicasToDirsRequest::KEY, AssignReplicasToDirsRequest::VERSIONS),
];

/// The keys and versions that a listener of this kind serves.
pub(super) fn apis(kind: ListenerKind) -> &'static [(i16, RangeInclusive<i16>)] {
    match kind {
        ListenerKind::Controller => &APIS,
        ListenerKind::Broker => &APIS[..2],
        ListenerKind::OnZooKeeper => &[],
    }
}

pub(super) fn is_served(kind: ListenerKind, key: i16, version: i16) -> bool {
    apis(kind).iter().any(|(served, versions)| *served == key && versions.contains(&version))
}

/// Answers a request that [`is_served`].
#[cfg_attr(not(debug_assertions), inline)]
pub(super) fn begin(
    context: Arc<Context>,
    kind: ListenerKind,
    key: i16,
    version: i16,
    frame: Bytes,
) -> ResponseAction {
    ResponseAction::Later(Box::pin(async move {
        match respond(&context, kind, key, version, frame).await {
            Ok(frame) => RequestOutcome::Frame(frame),
            Err(why) => RequestOutcome::Close(format!("API {key} v{version}: {why}")),
        }
    }))
}

async fn respond(
    context: &Arc<Context>,
    kind: ListenerKind,
    key: i16,
    version: i16,
    frame: Bytes,
) -> Result<Frame, String> {
    let undecodable = |error| format!("the request {error}");
    let (correlation, body) = extension::split_request(frame).map_err(undecodable)?;
    /// Decodes the request, passes it to a handler after the other arguments, and encodes the response.
    macro_rules! answer {
        ($handler:path, $($argument:expr),*) => {{
            let request = Message::decode_lenient(version, body).map_err(undecodable)?;
            extension::response(&$handler($($argument,)* request).await, version, correlation)
        }};
    }
    let frame = match key {
        AddRaftVoterRequest::KEY => answer!(raft_voters::add_raft_voter, context, kind),
        RemoveRaftVoterRequest::KEY => answer!(raft_voters::remove_raft_voter, context, kind),
        UpdateRaftVoterRequest::KEY => answer!(raft_voters::update_raft_voter, context),
        ControllerRegistrationRequest::KEY => answer!(raft_voters::controller_registration, context),
        EnvelopeRequest::KEY => answer!(envelope::respond, context),
        _ => answer!(assign_replicas_to_dirs::respond, context),
    };
    frame.map_err(|error| format!("the response has {error}"))
}
