//! DeleteGroups (KIP-229).

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::group::{GroupRequest, GroupResponse, Response};
use highwater_wire::messages::delete_groups::response::DeletableGroupResult;
use highwater_wire::messages::{DeleteGroupsRequest, DeleteGroupsResponse};
use highwater_wire::{ErrorCode, Str};

use super::groups::{ask_each, code, other};
use super::{Call, Handled, ResponseAction};

/// Sends the request to each group's coordinator.
pub(super) async fn begin(call: Call<'_>, mut request: DeleteGroupsRequest) -> Handled<ResponseAction> {
    let denied: BTreeSet<_> =
        request.groups_names.extract_if(.., |id| call.access.group(id).is_err()).collect();
    let replies = ask_each(call.context, &request.groups_names, GroupRequest::Delete).await;
    call.defer::<DeleteGroupsRequest>(async move {
        let mut deleted = BTreeMap::new();
        for reply in replies {
            let Response::Classic(GroupResponse::Delete(groups)) = reply.get().await? else { return other() };
            deleted.extend(groups);
        }
        let mut seen: BTreeSet<&Str> = BTreeSet::new();
        let ids = request.groups_names.iter().filter(|id| seen.insert(*id));
        let result = |id: &Str| DeletableGroupResult {
            group_id: id.clone(),
            error_code: code(deleted.get(&**id).copied().flatten()),
        };
        let error_code = ErrorCode::GROUP_AUTHORIZATION_FAILED.0;
        let denied = denied.into_iter().map(|group_id| DeletableGroupResult { group_id, error_code });
        Ok(DeleteGroupsResponse { results: ids.map(result).chain(denied).collect(), ..Default::default() })
    })
}
