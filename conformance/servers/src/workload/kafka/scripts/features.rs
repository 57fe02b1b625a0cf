//! A script about ApiVersions and the cluster's features (KIP-511, KIP-584). It changes none, since the other scripts rely on them.

use highwater_wire::messages::{ApiVersionsRequest, UpdateFeaturesRequest};
use highwater_wire::{ErrorCode, Str};

use super::script::{Script, needs};
use crate::workload::kafka::admin::{SAFE_DOWNGRADE, UPGRADE, update_feature};
use crate::workload::kafka::last_settings::TRANSACTION_VERSION as FEATURE;
use crate::workload::scripts::{Stage, Step, same, sorted};

fn software(name: &str, version: &str) -> ApiVersionsRequest {
    ApiVersionsRequest { client_software_name: name.into(), client_software_version: version.into() }
}

async fn finalized(s: &mut Script) -> Step<Vec<(Str, i16)>> {
    let all = s.ok("the features", software("highwater", "1.0-a")).await?.finalized_features;
    Ok(sorted(all.into_iter().map(|it| (it.name, it.max_version_level))))
}

/// Updates that are refused or only validated leave the same features at every node, also after a restart.
pub(super) async fn features(s: &mut Script) -> Step {
    needs(s.client.shared.support().version_2, "transaction.version 2")?;
    for (name, version) in [("", "1"), ("a b", "1"), ("a", ""), ("a", "1-")] {
        s.gets("invalid software", software(name, version), ErrorCode::INVALID_REQUEST).await?;
    }
    let before = finalized(s).await?;
    for (step, request) in [
        ("an unknown feature", update_feature("unknown.version", 1, UPGRADE)),
        ("an unsupported level", update_feature(FEATURE, 1000, UPGRADE)),
        ("an upgrade to a lower level", update_feature(FEATURE, 1, UPGRADE)),
    ] {
        s.gets(step, request, ErrorCode::INVALID_UPDATE_VERSION).await?;
    }
    let request = UpdateFeaturesRequest { validate_only: true, ..update_feature(FEATURE, 1, SAFE_DOWNGRADE) };
    s.ok("a downgrade that is only validated", request).await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        for node in s.client.shared.context.nodes() {
            s.node = Some(node);
            same("the finalized features", &finalized(s).await?, &before)?;
        }
    }
    Ok(())
}
