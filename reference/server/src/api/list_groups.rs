//! ListGroups (KIP-518, KIP-848): the groups that this broker coordinates.

use highwater_core::group::{self, GroupError, ListGroups, Request, Response};
use highwater_wire::Str;
use highwater_wire::acl::ResourceType;
use highwater_wire::messages::list_groups::response::ListedGroup;
use highwater_wire::messages::{ListGroupsRequest, ListGroupsResponse};

use super::groups::other;
use super::{Call, Handled, ResponseAction};

/// Queries all coordinators on this broker.
pub(super) async fn begin(call: Call<'_>, request: ListGroupsRequest) -> Handled<ResponseAction> {
    let strings = |filter: &[Str]| filter.iter().map(ToString::to_string).collect::<Vec<_>>();
    let list = ListGroups {
        states_filter: strings(&request.states_filter),
        types_filter: strings(&request.types_filter),
    };
    let coordinators = &call.context.state.coordinators;
    let mut replies = Vec::new();
    for partition in coordinators.led() {
        replies.push(coordinators.submit(Some(partition), Request::List(list.clone())).await);
    }
    let access = call.access.clone();
    call.defer::<ListGroupsRequest>(async move {
        let mut groups = Vec::new();
        for reply in replies {
            match reply.get().await? {
                Response::List(listed) => groups.extend(listed.into_iter().map(present)),
                // The partition has just moved to another broker.
                Response::Refused(refusal) if refusal.error == GroupError::NotCoordinator.into() => {}
                Response::Refused(refusal) => {
                    return Ok(ListGroupsResponse { error_code: refusal.error.code(), ..Default::default() });
                }
                _ => return other(),
            }
        }
        groups.retain(|group| access.includes(ResourceType::Group, &group.group_id));
        Ok(ListGroupsResponse { groups, ..Default::default() })
    })
}

fn present((group, kind): (group::ListedGroup, &'static str)) -> ListedGroup {
    ListedGroup {
        group_id: group.group_id.into(),
        protocol_type: group.protocol_type.into(),
        group_state: Str::from_static(group.group_state),
        group_type: Str::from_static(kind),
    }
}
