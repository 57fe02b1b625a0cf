//! `highwater.coordination.KEY`: a server of the coordination service that a broker on ZooKeeper hosts.
//!
//! What follows the prefix is a key of `zoo.cfg`, and means what it means there, `dataDir/myid` included. So a few brokers are a whole cluster of the ZooKeeper era, with no other process:
//! each hosts a server, and all find all servers by `zookeeper.connect`.

use highwater_coordination::ServiceConfig;
use highwater_settings::{ConfigError, Fault};

use super::build::ROLES;
use super::values::Values;

/// How the keys begin.
pub(super) const PREFIX: &str = "highwater.coordination.";

/// The server that the file describes, if it describes one. What is wrong with it is noted with all other faults.
pub(super) fn hosted(values: &mut Values, is_on_zookeeper: bool) -> Option<ServiceConfig> {
    let keys = std::mem::take(&mut values.hosted);
    let (first, key) = keys.iter().map(|(place, key, _)| (*place, format!("{PREFIX}{key}"))).min()?;
    if !is_on_zookeeper && values.is_tried(ROLES) {
        let cure = format!("Remove all {PREFIX}* keys; or remove {ROLES} and set zookeeper.connect.");
        values.fault(
            first,
            &key,
            "a coordination server",
            format!("none when {ROLES} is set, since KRaft does not use one"),
            cure,
        );
    }
    match ServiceConfig::of_keys(values.findings.file(), keys) {
        Ok(mut config) => {
            for warning in std::mem::take(&mut config.warnings) {
                values.warn(warning.place, &format!("{PREFIX}{}", warning.key), warning.message);
            }
            Some(config)
        }
        Err(ConfigError { faults, .. }) => {
            for Fault { place, key, found, expected, cure } in faults {
                values.fault(place, &format!("{PREFIX}{key}"), found, expected, cure);
            }
            None
        }
    }
}
