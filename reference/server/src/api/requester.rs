//! Forwards a client's request to a controller, which must know whose it is (KIP-590).

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::NodeId;
use highwater_core::controller::{ControllerError, ControllerRequest, ControllerResponse};
use highwater_node::message::{PeerRequest, PeerResponse};
use highwater_quorum::kafka;
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages::EnvelopeRequest;
use highwater_wire::{ApiRequest, ErrorCode, Str};

use super::controller::Checked;
use super::{Call, Context, WRONG_TYPE, forward};
use crate::principal::Principal;
use crate::translate::{self, SenderInfo, rejection};

/// A client whose requests are forwarded in an Envelope.
#[derive(Debug)]
pub(super) struct Requester {
    principal: Principal,
    host: IpAddr,
    client_id: Option<Str>,
}

/// Sends a request to a controller: for `requester` if there is one, or else as this node's own.
pub(super) async fn ask<R: ApiRequest>(
    requester: Option<&Requester>,
    context: &Context,
    to: NodeId,
    request: &R,
    version: i16,
    timeout: Duration,
) -> Checked<R::Response> {
    let Some(requester) = requester else {
        return Ok(forward::ask_within(context, to, request, version, timeout).await?);
    };
    let frame = Frame::request(request, version, 0, requester.client_id.clone()).map_err(failed)?;
    decode_response::<R>(version, requester.send(context, to, &frame, timeout).await?).map_err(failed)
}

/// Whether another attempt may succeed after this error of [`ask`].
pub(super) fn is_transient(error: &ControllerError) -> bool {
    ErrorCode(error.code).is_retriable()
}

fn failed(why: impl std::fmt::Display) -> ControllerError {
    rejection(ErrorCode::UNKNOWN_SERVER_ERROR, format!("forwarding to the controller failed: {why}"))
}

impl Requester {
    /// `None` for an anonymous client of a broker without an authorizer, and on ZooKeeper.
    pub(super) fn of(call: Call<'_>) -> Option<Self> {
        let config = &call.context.config;
        let matters = config.authorizer.is_some() || call.principal != Principal::anonymous();
        (matters && config.zookeeper.is_none()).then(|| Self {
            principal: call.principal.clone(),
            host: call.client.address.ip().to_canonical(),
            client_id: call.header.client.clone(),
        })
    }

    /// Sends a request that this broker has derived from the client's. `None` if it should be tried again.
    pub(super) async fn ask_derived(
        &self,
        context: &Context,
        to: NodeId,
        request: &ControllerRequest,
    ) -> Option<ControllerResponse> {
        let (cluster, name) = (context.cluster_id.clone(), self.client_id.clone().unwrap_or_default());
        let timeout = context.config.limits.request_timeout;
        let sender_info = SenderInfo {
            quorum: kafka::SenderInfo { cluster, name, snapshot_bytes_max: 0 },
            node: context.config.node_id,
            timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
        };
        let response = async {
            let request = PeerRequest::Controller(request.clone());
            let frame = translate::encode(&request, &sender_info, 0).map_err(failed)?;
            translate::decode(&request, self.send(context, to, &frame, timeout).await?).map_err(failed)
        };
        match response.await {
            Ok(PeerResponse::Controller(response)) => Some(response),
            Ok(_) => Some(request.refused(failed(WRONG_TYPE))),
            Err(error) => (!is_transient(&error)).then(|| request.refused(error)),
        }
    }

    async fn send(&self, context: &Context, to: NodeId, frame: &Frame, timeout: Duration) -> Checked<Bytes> {
        let envelope = EnvelopeRequest {
            request_data: Bytes::from(frame.to_bytes()).slice(size_of::<i32>()..),
            request_principal: Some(self.principal.encode().map_err(failed)?),
            client_host_address: match self.host {
                IpAddr::V4(address) => Bytes::copy_from_slice(&address.octets()),
                IpAddr::V6(address) => Bytes::copy_from_slice(&address.octets()),
            },
        };
        let response = forward::ask_within(context, to, &envelope, 0, timeout).await?;
        match ErrorCode(response.error_code) {
            ErrorCode::NONE => Ok(response.response_data.unwrap_or_default()),
            ErrorCode::NOT_CONTROLLER => Err(ControllerError::not_controller()),
            // The fault is this broker's, so the client must not take the code for its own.
            error => Err(failed(format!("controller {} answered this broker with {error}", to.0))),
        }
    }
}
