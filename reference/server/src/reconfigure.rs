//! Follows this node's settings in the cluster's metadata (KIP-226). It applies the connection limits, and warns of
//! settings without an effect. The node looks up the others when it needs them.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_core::NodeId;
use highwater_core::controller::{ConfigKey, ConfigResource, Image};

use crate::config::{ServerConfig, dynamic};
use crate::connection::Gate;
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
        if changes.changed().await.is_err() {
            return;
        }
    }
}
