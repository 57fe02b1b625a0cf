//! JoinGroup (KIP-62, KIP-345, KIP-394, KIP-800, KIP-814).

use highwater_core::group::{GroupRequest, GroupResponse, JoinGroup, Response};
use highwater_wire::messages::join_group::response::JoinGroupResponseMember;
use highwater_wire::messages::{JoinGroupRequest, JoinGroupResponse};

use super::groups::{ask, bytes, client_host, code, other, owned, text};
use super::{Call, Handled, ResponseAction, ready};

/// The first version with a separate rebalance timeout.
const REBALANCE_TIMEOUT_SINCE: i16 = 1;
/// The first version in which a member needs an id to join.
const MEMBER_ID_SINCE: i16 = 4;
/// The first version in which the protocol may be null.
const NO_PROTOCOL_SINCE: i16 = 7;
/// The first version in which the leader can be told to skip the assignment.
const SKIPPING_SINCE: i16 = 9;

/// Hands the request to the group's coordinator, which answers when all members have joined.
pub(super) async fn begin(call: Call<'_>, request: JoinGroupRequest) -> Handled<ResponseAction> {
    let version = call.header.version;
    if let Err(error) = call.access.group(&request.group_id) {
        let response = JoinGroupResponse {
            error_code: error.0,
            protocol_name: (version < NO_PROTOCOL_SINCE).then(Default::default),
            ..Default::default()
        };
        return ready::<JoinGroupRequest>(call.header, &response);
    }
    let protocol = |protocol: &highwater_wire::messages::join_group::request::JoinGroupRequestProtocol| {
        (protocol.name.to_string(), protocol.metadata.as_ref().into())
    };
    let join = JoinGroup {
        group_id: request.group_id.to_string(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: match version {
            ..REBALANCE_TIMEOUT_SINCE => request.session_timeout_ms,
            _ => request.rebalance_timeout_ms,
        },
        member_id: request.member_id.to_string(),
        group_instance_id: owned(&request.group_instance_id),
        protocol_type: request.protocol_type.to_string(),
        protocols: request.protocols.iter().map(protocol).collect(),
        reason: owned(&request.reason),
        client_id: owned(&call.header.client).unwrap_or_default(),
        client_host: client_host(call.client),
        requires_known_member_id: version >= MEMBER_ID_SINCE,
        supports_skipping_assignment: version >= SKIPPING_SINCE,
    };
    let reply = ask(call.context, &request.group_id, GroupRequest::Join(join)).await;
    call.defer::<JoinGroupRequest>(async move {
        let Response::Classic(GroupResponse::Join(response)) = reply.get().await? else { return other() };
        let member = |member: highwater_core::group::JoinGroupResponseMember| JoinGroupResponseMember {
            member_id: member.member_id.into(),
            group_instance_id: text(member.group_instance_id),
            metadata: bytes(member.metadata),
        };
        let protocol_name = match version {
            ..NO_PROTOCOL_SINCE => Some(response.protocol_name.unwrap_or_default()),
            _ => response.protocol_name,
        };
        Ok(JoinGroupResponse {
            error_code: code(response.error),
            generation_id: response.generation_id,
            protocol_type: text(response.protocol_type),
            protocol_name: text(protocol_name),
            leader: response.leader.into(),
            skip_assignment: response.skip_assignment,
            member_id: response.member_id.into(),
            members: response.members.into_iter().map(member).collect(),
            ..Default::default()
        })
    })
}
