//! UpdateFeatures (KIP-584, KIP-1022).

use highwater_core::controller::{ControllerError, ControllerRequest, ControllerResponse};
use highwater_node::KRAFT_FEATURE;
use highwater_wire::messages::update_features::request::FeatureUpdateKey;
use highwater_wire::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use highwater_wire::{ErrorCode, Str};
use tokio::time::Instant;

use super::{Call, Handled, ListenerKind, controller, forward};
use crate::translate::{features, rejection};
use crate::voters;

/// The first version with an `upgrade_type` field.
const TYPES_SINCE: i16 = 1;
/// The first version with a single result for all features.
const ONE_ANSWER_SINCE: i16 = 2;

/// `upgrade_type`: upgrade only.
const UPGRADE: i8 = 1;
/// `upgrade_type`: safe (lossless) and unsafe (lossy) downgrade.
const DOWNGRADES: [i8; 2] = [2, 3];

/// Answers once the controller has decided.
pub(super) async fn respond(
    call: Call<'_>,
    request: UpdateFeaturesRequest,
) -> Handled<UpdateFeaturesResponse> {
    let names: Vec<Str> = request.feature_updates.iter().map(|update| update.feature.clone()).collect();
    let (mut levels, kraft_version, leader) = call
        .context
        .node
        .look(|node| (node.image().features().clone(), node.kraft_version(), node.active_controller()))
        .await?;
    levels.insert(KRAFT_FEATURE.to_owned(), kraft_version);
    let kraft = request.feature_updates.iter().find(|update| update.feature == KRAFT_FEATURE);
    let kraft = kraft.map(|update| update.max_version_level);
    let deadline = controller::deadline(request.timeout_ms);
    // The quorum owns this feature, so the node cannot forward the request as it does others.
    if let Some(leader) = leader.filter(|leader| *leader != call.context.config.node_id)
        && kraft.is_some()
        && call.client.kind == ListenerKind::Broker
    {
        let (address, patience) = (call.context.node.controllers.address(leader), voters::patience(deadline));
        let response = forward::ask_at(leader, address, &request, call.header.version, patience).await;
        let response = response.unwrap_or_else(|unreachable| {
            let error = rejection(ErrorCode::REQUEST_TIMED_OUT, &unreachable);
            features::updated(names.iter().map(|name| &**name), Err(error))
        });
        return Ok(response);
    }
    let level = |update: &FeatureUpdateKey| levels.get(&*update.feature).copied().unwrap_or(0);
    let refused = request
        .feature_updates
        .iter()
        .find_map(|update| check(update, level(update), call.header.version).err());
    let result = match refused {
        Some(error) => Err(error),
        None => update(call, &request, kraft, deadline).await,
    };
    let mut response: UpdateFeaturesResponse = features::updated(names.iter().map(|name| &**name), result);
    if call.header.version < ONE_ANSWER_SINCE && !names.is_empty() {
        response.error_code = ErrorCode::NONE.0;
        response.error_message = None;
    }
    Ok(response)
}

/// Sets the levels. `kraft` is the requested `kraft.version`, which is checked first and set last.
async fn update(
    call: Call<'_>,
    request: &UpdateFeaturesRequest,
    kraft: Option<i16>,
    deadline: Instant,
) -> Result<(), ControllerError> {
    let upgrade = match kraft {
        Some(level) => voters::plan_upgrade(call.context, level).await?,
        None => None,
    };
    let others = request.feature_updates.iter().filter(|update| update.feature != KRAFT_FEATURE);
    let asked = ControllerRequest::UpdateFeatures {
        updates: others.map(|update| (update.feature.to_string(), update.max_version_level.max(0))).collect(),
        validate_only: request.validate_only,
    };
    match controller::ask(call, asked, deadline).await? {
        ControllerResponse::UpdateFeatures(result) => result?,
        _ => return Err(crate::translate::unanswered()),
    }
    match upgrade.filter(|_| !request.validate_only) {
        Some(upgrade) => voters::change(call.context, upgrade, Some(deadline)).await,
        None => Ok(()),
    }
}

/// Checks that the upgrade type allows this change of level.
fn check(update: &FeatureUpdateKey, current: i16, version: i16) -> Result<(), ControllerError> {
    let (level, feature) = (update.max_version_level, &update.feature);
    let may_fall = if version < TYPES_SINCE {
        update.allow_downgrade
    } else {
        DOWNGRADES.contains(&update.upgrade_type)
    };
    let message = if version >= TYPES_SINCE && !may_fall && update.upgrade_type != UPGRADE {
        format!("{feature}: upgrade type {} is not 1, 2 or 3", update.upgrade_type)
    } else if level < current && !may_fall {
        format!("{feature} is at {current}: going back to {level} must be requested as a downgrade")
    } else if level > current && version >= TYPES_SINCE && may_fall {
        format!("{feature} is at {current}: {level} is not a downgrade")
    } else {
        return Ok(());
    };
    Err(rejection(ErrorCode::INVALID_UPDATE_VERSION, message))
}
