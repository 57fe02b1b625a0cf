//! Envelope: a client's request that a broker forwards to the active controller (KIP-590).
//!
//! The request inside is served as if it had come on the controller listener, from the principal
//! and address that the envelope names. Kafka's broker looks for NOT_CONTROLLER only on the envelope, and then
//! sends the request to the next controller.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use highwater_core::Epoch;
use highwater_wire::frame::Frame;
use highwater_wire::header::{ApiHeader, ApiHeaderError};
use highwater_wire::messages::{EnvelopeRequest, EnvelopeResponse};
use highwater_wire::{ApiKey, ErrorCode};

use super::{Client, Context, ListenerKind, RequestOutcome, ResponseAction, unsupported};
use crate::principal::Principal;

const KIND: ListenerKind = ListenerKind::Controller;

/// The APIs that Kafka's brokers forward, of those that a controller serves.
const FORWARDED: [ApiKey; 17] = [
    ApiKey::CreateAcls,
    ApiKey::DeleteAcls,
    ApiKey::AlterClientQuotas,
    ApiKey::AlterUserScramCredentials,
    ApiKey::CreateTopics,
    ApiKey::DeleteTopics,
    ApiKey::CreatePartitions,
    ApiKey::AlterConfigs,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::ElectLeaders,
    ApiKey::AlterPartitionReassignments,
    ApiKey::ListPartitionReassignments,
    ApiKey::DescribeQuorum,
    ApiKey::UpdateFeatures,
    ApiKey::UnregisterBroker,
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
];

/// Answers Envelope.
pub(super) async fn respond(
    context: Arc<Context>,
    _: ListenerKind,
    request: EnvelopeRequest,
) -> EnvelopeResponse {
    match serve(&context, request).await {
        // The response inside has a header, but no length.
        Ok(frame) => {
            let response = Bytes::from(frame.to_bytes()).slice(size_of::<i32>()..);
            EnvelopeResponse { response_data: Some(response), error_code: 0 }
        }
        Err(error) => EnvelopeResponse { response_data: None, error_code: error.0 },
    }
}

async fn serve(context: &Arc<Context>, request: EnvelopeRequest) -> Result<Frame, ErrorCode> {
    let (principal, host) = requester(context, &request)?;
    let frame = request.request_data;
    let epoch = active_epoch(context).await.ok_or(ErrorCode::NOT_CONTROLLER)?;
    match ApiHeader::decode(frame.clone()) {
        Ok((header, body)) if FORWARDED.contains(&header.api) => {
            // None of these APIs depends on the client's port or listener.
            let mut client = Client::new(SocketAddr::from((host, 0)), KIND, "".into());
            let response =
                finish(super::begin_forwarded(context, &mut client, &principal, header.clone(), body).await)
                    .await;
            // A controller that resigns refuses the requests that it has not answered. But a leader that removes itself resigns, and has succeeded.
            let changes_voters = matches!(header.api, ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter);
            if changes_voters || active_epoch(context).await == Some(epoch) {
                response
            } else {
                Err(ErrorCode::NOT_CONTROLLER)
            }
        }
        Ok(_) => Err(ErrorCode::INVALID_REQUEST),
        Err(ApiHeaderError::UnknownApi { key, version }) => {
            finish(unsupported::refuse(KIND, key, version, &frame).ok_or(ErrorCode::UNSUPPORTED_VERSION)?)
                .await
        }
        Err(_) => Err(ErrorCode::UNSUPPORTED_VERSION),
    }
}

/// The client's principal and address. Nothing depends on them without an authorizer.
fn requester(context: &Context, request: &EnvelopeRequest) -> Result<(Principal, IpAddr), ErrorCode> {
    if context.config.authorizer.is_none() {
        return Ok((Principal::anonymous().clone(), Ipv4Addr::UNSPECIFIED.into()));
    }
    let principal = request.request_principal.clone().and_then(Principal::decode);
    let address = &*request.client_host_address;
    let host =
        <[u8; 4]>::try_from(address).map(IpAddr::from).or(<[u8; 16]>::try_from(address).map(IpAddr::from));
    Ok((
        principal.ok_or(ErrorCode::PRINCIPAL_DESERIALIZATION_FAILURE)?,
        host.map_err(|_| ErrorCode::INVALID_REQUEST)?,
    ))
}

/// The quorum's epoch, if this node is the active controller.
async fn active_epoch(context: &Context) -> Option<Epoch> {
    let epoch = context.node.look(|node| node.controller()?.is_active().then(|| node.quorum().epoch()));
    epoch.await.ok().flatten()
}

/// Waits for the response. On UNSUPPORTED_VERSION the broker closes the client's connection, as this node
/// would have.
async fn finish(action: ResponseAction) -> Result<Frame, ErrorCode> {
    let outcome = match action {
        ResponseAction::Ready(frame) => return Ok(frame),
        ResponseAction::Later(later) => later.await,
        ResponseAction::Silent => RequestOutcome::Silent,
        ResponseAction::Close(why) => RequestOutcome::Close(why),
    };
    match outcome {
        RequestOutcome::Frame(frame) => Ok(frame),
        RequestOutcome::Stopped => Err(ErrorCode::NOT_CONTROLLER),
        RequestOutcome::Silent => Err(ErrorCode::UNSUPPORTED_VERSION),
        RequestOutcome::Close(why) => {
            tracing::debug!("refused a forwarded request: {why}");
            Err(ErrorCode::UNSUPPORTED_VERSION)
        }
    }
}
