//! `UpdateFeatures` (KIP-584).

use highwater_core::controller::{ControllerError, ControllerResponse};
use highwater_wire::messages::update_features::{request, response};
use highwater_wire::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};

use super::{codes, outcome};

/// `upgrade_type`: the level may only rise.
const UPGRADE: i8 = 1;
/// `upgrade_type`: the level may only fall, and no metadata may be lost.
const SAFE_DOWNGRADE: i8 = 2;

/// The request to raise features to these levels, or to disable those at level 0. A client's request does not
/// come here: it is forwarded with its own upgrade types.
pub(crate) fn update_features(
    updates: &[(String, i16)],
    validate_only: bool,
    timeout_ms: i32,
) -> UpdateFeaturesRequest {
    let update = |(feature, level): &(String, i16)| request::FeatureUpdateKey {
        feature: feature.as_str().into(),
        max_version_level: *level,
        allow_downgrade: *level == 0,
        upgrade_type: if *level == 0 { SAFE_DOWNGRADE } else { UPGRADE },
    };
    UpdateFeaturesRequest { timeout_ms, feature_updates: updates.iter().map(update).collect(), validate_only }
}

/// Parses the response, which has a result per feature before version 2 and a single result from then on.
pub(crate) fn features_updated(response: UpdateFeaturesResponse) -> ControllerResponse {
    let whole = outcome(response.error_code, response.error_message);
    let results = response.results.into_iter();
    let parts = results.map(|result| outcome(result.error_code, result.error_message));
    ControllerResponse::UpdateFeatures(parts.fold(whole, Result::and))
}

/// Builds the response for these features. As in Kafka, a failure has no result per feature.
pub(crate) fn updated<'a>(
    names: impl Iterator<Item = &'a str>,
    result: Result<(), ControllerError>,
) -> UpdateFeaturesResponse {
    let (error_code, error_message) = codes(result);
    let result = |name: &str| response::UpdatableFeatureResult {
        feature: name.into(),
        error_code,
        error_message: error_message.clone(),
    };
    UpdateFeaturesResponse {
        results: names.filter(|_| error_code == 0).map(result).collect(),
        error_code,
        error_message: error_message.clone(),
        ..Default::default()
    }
}
