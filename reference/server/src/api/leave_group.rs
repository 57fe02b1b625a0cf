//! LeaveGroup (KIP-345, KIP-800).

use highwater_core::group::{GroupRequest, GroupResponse, LeaveGroup, LeavingMember, LeftMember, Response};
use highwater_wire::messages::leave_group::response::MemberResponse;
use highwater_wire::messages::{LeaveGroupRequest, LeaveGroupResponse};

use super::groups::{ask, code, other, owned, text};
use super::{Call, Handled, ResponseAction, ready};

/// The first version in which several members can leave at once.
const SEVERAL_SINCE: i16 = 3;

/// Hands the request to the group's coordinator.
pub(super) async fn begin(call: Call<'_>, request: LeaveGroupRequest) -> Handled<ResponseAction> {
    if let Err(error) = call.access.group(&request.group_id) {
        let response = LeaveGroupResponse { error_code: error.0, ..Default::default() };
        return ready::<LeaveGroupRequest>(call.header, &response);
    }
    let version = call.header.version;
    let members = if version < SEVERAL_SINCE {
        vec![LeavingMember { member_id: request.member_id.to_string(), ..Default::default() }]
    } else {
        let members = request.members.iter().map(|member| LeavingMember {
            member_id: member.member_id.to_string(),
            group_instance_id: owned(&member.group_instance_id),
            reason: owned(&member.reason),
        });
        members.collect()
    };
    let leave = LeaveGroup { group_id: request.group_id.to_string(), members };
    let reply = ask(call.context, &request.group_id, GroupRequest::Leave(leave)).await;
    call.defer::<LeaveGroupRequest>(async move {
        let Response::Classic(GroupResponse::Leave(response)) = reply.get().await? else { return other() };
        if version < SEVERAL_SINCE {
            let of_member = response.members.first().and_then(|member| member.error);
            let error_code = code(response.error.or(of_member));
            return Ok(LeaveGroupResponse { error_code, ..Default::default() });
        }
        let member = |member: LeftMember| MemberResponse {
            member_id: member.member_id.into(),
            group_instance_id: text(member.group_instance_id),
            error_code: code(member.error),
        };
        Ok(LeaveGroupResponse {
            error_code: code(response.error),
            members: response.members.into_iter().map(member).collect(),
            ..Default::default()
        })
    })
}
