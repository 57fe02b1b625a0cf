//! SyncGroup (KIP-345, KIP-559).

use highwater_core::group::{GroupError, GroupRequest, GroupResponse, Response, SyncGroup};
use highwater_wire::messages::{SyncGroupRequest, SyncGroupResponse};

use super::groups::{ask, bytes, code, other, owned, text};
use super::{Call, Handled, ResponseAction, ready};
use crate::group::Reply;

/// The first version in which members state the protocol they believe the group uses (KIP-559).
const PROTOCOL_SINCE: i16 = 5;

/// Hands the request to the group's coordinator, which answers once the leader has sent the assignment.
pub(super) async fn begin(call: Call<'_>, request: SyncGroupRequest) -> Handled<ResponseAction> {
    let names_protocol = request.protocol_type.is_some() && request.protocol_name.is_some();
    let assignments = request.assignments.iter();
    let sync = GroupRequest::Sync(SyncGroup {
        group_id: request.group_id.to_string(),
        generation_id: request.generation_id,
        member_id: request.member_id.to_string(),
        group_instance_id: owned(&request.group_instance_id),
        protocol_type: owned(&request.protocol_type),
        protocol_name: owned(&request.protocol_name),
        assignments: assignments
            .map(|assignment| (assignment.member_id.to_string(), assignment.assignment.as_ref().into()))
            .collect(),
    });
    let reply = if call.header.version >= PROTOCOL_SINCE && !names_protocol {
        Reply::Known(sync.refused(GroupError::InconsistentGroupProtocol).into())
    } else {
        if let Err(error) = call.access.group(&request.group_id) {
            let response = SyncGroupResponse { error_code: error.0, ..Default::default() };
            return ready::<SyncGroupRequest>(call.header, &response);
        }
        ask(call.context, &request.group_id, sync).await
    };
    call.defer::<SyncGroupRequest>(async move {
        let Response::Classic(GroupResponse::Sync(response)) = reply.get().await? else { return other() };
        Ok(SyncGroupResponse {
            error_code: code(response.error),
            protocol_type: text(response.protocol_type),
            protocol_name: text(response.protocol_name),
            assignment: bytes(response.assignment),
            ..Default::default()
        })
    })
}
