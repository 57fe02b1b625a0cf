//! Follows this node's settings in the cluster's metadata (KIP-226). It applies the connection limits, and warns of
//! settings, ACLs and quotas without an effect. The node looks up the others when it needs them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use highwater_core::NodeId;
use highwater_core::controller::{ConfigKey, ConfigResource, Image, KeptKind, KeptRecords};

use crate::config::{ServerConfig, dynamic};
use crate::connection::Gate;
use crate::quotas::{self, CONSUMER_BYTE_RATE, PRODUCER_BYTE_RATE};
use crate::runtime::NodeHandle;

/// A node's settings in the metadata: its own, over those of all brokers.
pub(crate) fn settings_of(image: &Image, node: NodeId) -> BTreeMap<String, String> {
    let resources = [ConfigKey::brokers(), ConfigKey::from(&ConfigResource::Broker(Some(node)))];
    let settings = resources.iter().filter_map(|resource| image.configs().get(resource)).flatten();
    settings.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Runs until the node stops.
pub(crate) async fn follow(node: NodeHandle, config: Arc<ServerConfig>, gate: Arc<Gate>) {
    let mut changes = node.catalogs();
    let mut known = BTreeMap::new();
    let (mut kept_version, mut reported, has_authorizer) = (0, BTreeSet::new(), config.authorizer.is_some());
    while let Ok(settings) = node.look(|node| settings_of(node.image(), node.id())).await {
        if settings != known {
            for (name, _) in settings.iter().filter(|(name, value)| known.get(*name) != Some(*value)) {
                if let Some(reason) = dynamic::no_effect(name) {
                    tracing::warn!("{name} was set at run time, and has no effect: {reason}");
                }
            }
            gate.set_limits(config.limits.changed_by(&settings));
            known = settings;
        }
        if kept_version != node.catalog().kept_version {
            kept_version = node.catalog().kept_version;
            let Ok(found) = node.look(move |node| unenforced(node.kept(), has_authorizer)).await else {
                return;
            };
            for warning in found.difference(&reported) {
                tracing::warn!("{warning}");
            }
            reported = found;
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Warnings about the ACLs and quotas that this node does not enforce.
fn unenforced(kept: &KeptRecords, has_authorizer: bool) -> BTreeSet<String> {
    let keys = quotas::all(kept).into_values().flat_map(BTreeMap::into_keys);
    let keys = keys.filter(|key| ![PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE].contains(key));
    let mut warnings: BTreeSet<_> =
        keys.map(|key| format!("the quota {key} is NOT ENFORCED: only byte rates are")).collect();
    if !has_authorizer && kept.count(KeptKind::Acl) > 0 {
        let warning = "ACLs are NOT ENFORCED: without authorizer.class.name, clients may do everything";
        warnings.insert(warning.to_owned());
    }
    warnings
}
