//! The optional features that a broker reports in ApiVersions (KIP-584).

use highwater_client::{ClientError, Connection};
use highwater_wire::Str;
use highwater_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};

/// Each is `None` if the broker does not report features.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Features {
    /// Whether KIP-966 is switched on.
    pub(crate) eligible_leaders: Option<bool>,
    /// Whether the release has KIP-853, which a cluster with fixed voters leaves off.
    pub(crate) voter_changes: Option<bool>,
    /// The level of `transaction.version` (KIP-890).
    pub(crate) transaction_version: Option<i16>,
}

/// Kafka refuses a request without the client's name and version.
pub(crate) fn api_versions() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: Str::from_static("highwater"),
        client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
    }
}

impl Features {
    /// Asks a broker.
    pub(crate) async fn of(connection: &Connection) -> Result<Self, ClientError> {
        Ok(Self::reported(&connection.ask(&api_versions()).await?))
    }

    pub(crate) fn reported(response: &ApiVersionsResponse) -> Self {
        let (finalized, supported) = (&response.finalized_features, &response.supported_features);
        let eligible_leaders = finalized.iter().any(|feature| {
            feature.name == "eligible.leader.replicas.version" && feature.max_version_level > 0
        });
        let voter_changes =
            supported.iter().any(|feature| feature.name == "kraft.version" && feature.max_version > 0);
        Self {
            eligible_leaders: (!finalized.is_empty()).then_some(eligible_leaders),
            voter_changes: (!supported.is_empty()).then_some(voter_changes),
            transaction_version: finalized
                .iter()
                .find(|feature| feature.name == "transaction.version")
                .map(|feature| feature.max_version_level),
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_wire::messages::api_versions::response::FinalizedFeatureKey;

    use super::*;

    #[test]
    fn feature_is_missing_only_if_others_are_reported() {
        let eligible_leaders = |features: &[(&str, i16)]| {
            let key = |&(name, level): &(&str, i16)| FinalizedFeatureKey {
                name: name.into(),
                max_version_level: level,
                min_version_level: level,
            };
            let finalized_features = features.iter().map(key).collect();
            Features::reported(&ApiVersionsResponse { finalized_features, ..Default::default() })
                .eligible_leaders
        };
        assert_eq!(eligible_leaders(&[]), None);
        assert_eq!(eligible_leaders(&[("metadata.version", 21)]), Some(false));
        assert_eq!(eligible_leaders(&[("eligible.leader.replicas.version", 0)]), Some(false));
        assert_eq!(eligible_leaders(&[("eligible.leader.replicas.version", 1)]), Some(true));
    }
}
