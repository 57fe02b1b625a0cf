//! DescribeGroups (KIP-430, KIP-1043).

use std::collections::BTreeMap;

use highwater_core::group::{self, GroupError, GroupRequest, GroupResponse, Response};
use highwater_wire::acl::ResourceType;
use highwater_wire::messages::describe_groups::response::{DescribedGroup, DescribedGroupMember};
use highwater_wire::messages::{DescribeGroupsRequest, DescribeGroupsResponse};
use highwater_wire::{ErrorCode, Str};

use super::groups::{ask_each, bytes, code, other, text};
use super::{Call, Handled, ResponseAction, budget};

/// The first version in which a missing group is an error (KIP-1043).
const MISSING_IS_ERROR_SINCE: i16 = 6;

/// Sends the request to each group's coordinator.
pub(super) async fn begin(call: Call<'_>, mut request: DescribeGroupsRequest) -> Handled<ResponseAction> {
    budget::repeats(call.header.api, request.groups.iter())?;
    let access = call.access.clone();
    let denied: Vec<_> = request.groups.extract_if(.., |id| access.group(id).is_err()).collect();
    let replies = ask_each(call.context, &request.groups, GroupRequest::Describe).await;
    let version = call.header.version;
    call.defer::<DescribeGroupsRequest>(async move {
        let mut described = BTreeMap::new();
        for reply in replies {
            let Response::Classic(GroupResponse::Describe(groups)) = reply.get().await? else {
                return other();
            };
            described.extend(groups.into_iter().map(|group| (group.group_id.clone(), group)));
        }
        let operations =
            |id| access.operations(request.include_authorized_operations, ResourceType::Group, id);
        let error_code = ErrorCode::GROUP_AUTHORIZATION_FAILED.0;
        let denied =
            denied.into_iter().map(|group_id| DescribedGroup { group_id, error_code, ..Default::default() });
        let groups = request.groups.iter().filter_map(|id| described.get(&**id));
        let groups =
            groups.map(|group| present(group, version, operations(&group.group_id))).chain(denied).collect();
        Ok(DescribeGroupsResponse { groups, ..Default::default() })
    })
}

fn present(group: &group::DescribedGroup, version: i16, operations: i32) -> DescribedGroup {
    let is_missing = group.error == Some(GroupError::GroupIdNotFound);
    let error = group.error.filter(|_| !is_missing || version >= MISSING_IS_ERROR_SINCE);
    let message = || format!("Group {} not found.", group.group_id).into();
    let member = |member: &group::DescribedMember| DescribedGroupMember {
        member_id: member.member_id.as_str().into(),
        group_instance_id: text(member.group_instance_id.clone()),
        client_id: member.client_id.as_str().into(),
        client_host: member.client_host.as_str().into(),
        member_metadata: bytes(member.member_metadata.clone()),
        member_assignment: bytes(member.member_assignment.clone()),
    };
    let mut described = DescribedGroup {
        error_code: code(error),
        error_message: (is_missing && error.is_some()).then(message),
        group_id: group.group_id.as_str().into(),
        group_state: Str::from_static(group.group_state),
        protocol_type: group.protocol_type.as_str().into(),
        protocol_data: group.protocol_data.as_str().into(),
        members: group.members.iter().map(member).collect(),
        ..Default::default()
    };
    if error.is_none() {
        described.authorized_operations = operations;
    }
    described
}
