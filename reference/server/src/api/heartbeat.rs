//! Heartbeat: keeps a group member alive.

use highwater_core::group::{GroupRequest, GroupResponse, Heartbeat, Response};
use highwater_wire::messages::{HeartbeatRequest, HeartbeatResponse};

use super::groups::{ask, code, other, owned};
use super::{Call, Handled, ResponseAction, ready};

/// Hands the request to the group's coordinator.
pub(super) async fn begin(call: Call<'_>, request: HeartbeatRequest) -> Handled<ResponseAction> {
    if let Err(error) = call.access.group(&request.group_id) {
        let response = HeartbeatResponse { error_code: error.0, ..Default::default() };
        return ready::<HeartbeatRequest>(call.header, &response);
    }
    let heartbeat = Heartbeat {
        group_id: request.group_id.to_string(),
        generation_id: request.generation_id,
        member_id: request.member_id.to_string(),
        group_instance_id: owned(&request.group_instance_id),
    };
    let reply = ask(call.context, &request.group_id, GroupRequest::Heartbeat(heartbeat)).await;
    call.defer::<HeartbeatRequest>(async move {
        let Response::Classic(GroupResponse::Heartbeat(error)) = reply.get().await? else { return other() };
        Ok(HeartbeatResponse { error_code: code(error), ..Default::default() })
    })
}
