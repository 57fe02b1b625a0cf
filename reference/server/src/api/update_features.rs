//! UpdateFeatures (KIP-584, KIP-1022).

use std::collections::HashSet;

use highwater_core::controller::{ControllerError, ControllerRequest, ControllerResponse};
use highwater_node::KRAFT_FEATURE;
use highwater_wire::ErrorCode;
use highwater_wire::messages::update_features::request::FeatureUpdateKey;
use highwater_wire::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use tokio::time::Instant;

use super::{Call, Handled, controller};
use crate::translate::{features, rejection};
use crate::voters;

/// The first version with an `upgrade_type` field.
const TYPES_SINCE: i16 = 1;

/// `upgrade_type`: upgrade only.
const UPGRADE: i8 = 1;
/// `upgrade_type`: safe (lossless) and unsafe (lossy) downgrade.
const DOWNGRADES: [i8; 2] = [2, 3];

/// Answers once the controller has decided.
pub(super) async fn respond(
    call: Call<'_>,
    request: UpdateFeaturesRequest,
) -> Handled<UpdateFeaturesResponse> {
    let (mut levels, kraft_version) =
        call.context.node.look(|node| (node.image().features().clone(), node.kraft_version())).await?;
    levels.insert(KRAFT_FEATURE.to_owned(), kraft_version);
    let updates = last_of_each(&request);
    let level = |update: &FeatureUpdateKey| levels.get(&*update.feature).copied().unwrap_or(0);
    let result = match updates
        .iter()
        .find_map(|update| check(update, level(update), call.header.version).err())
    {
        Some(error) => Err(error),
        None => update(call, &updates, request.validate_only, controller::deadline(request.timeout_ms)).await,
    };
    Ok(features::updated(request.feature_updates.iter().map(|update| &*update.feature), result))
}

/// The requested updates. If a feature is named twice, the last one wins, as in Kafka.
pub(super) fn last_of_each(request: &UpdateFeaturesRequest) -> Vec<&FeatureUpdateKey> {
    let mut seen = HashSet::new();
    let mut updates: Vec<_> =
        request.feature_updates.iter().rev().filter(|update| seen.insert(&update.feature)).collect();
    updates.reverse();
    updates
}

/// Sets the levels. `kraft.version` belongs to the quorum. It is checked first and set last.
async fn update(
    call: Call<'_>,
    updates: &[&FeatureUpdateKey],
    validate_only: bool,
    deadline: Instant,
) -> Result<(), ControllerError> {
    let kraft = updates.iter().find(|update| update.feature == KRAFT_FEATURE);
    let upgrade = match kraft {
        Some(update) => voters::plan_upgrade(call.context, update.max_version_level).await?,
        None => None,
    };
    let others = updates.iter().filter(|update| update.feature != KRAFT_FEATURE);
    let request = ControllerRequest::UpdateFeatures {
        updates: others.map(|update| (update.feature.to_string(), update.max_version_level)).collect(),
        validate_only,
    };
    match controller::ask(call, request, deadline).await? {
        ControllerResponse::UpdateFeatures(result) => result?,
        _ => return Err(crate::translate::unanswered()),
    }
    match upgrade.filter(|_| !validate_only) {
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
    } else if level < 0 {
        format!("{feature}: level {level} is negative; use 0 to disable a feature")
    } else if level < current && !may_fall {
        format!("{feature} is at {current}: going back to {level} must be requested as a downgrade")
    } else if level > current && version >= TYPES_SINCE && may_fall {
        format!("{feature} is at {current}: {level} is not a downgrade")
    } else {
        return Ok(());
    };
    Err(rejection(ErrorCode::INVALID_UPDATE_VERSION, message))
}
