//! `highwater.coordination.KEY`: a coordination server hosted by a broker on ZooKeeper.
//!
//! `KEY` is a `zoo.cfg` key with its usual meaning, `dataDir/myid` included. So a few brokers can form a
//! complete ZooKeeper-era cluster with no other process: each hosts a server, and finds all servers through
//! `zookeeper.connect`.

use highwater_coordination::{SecurityConfig, ServiceConfig};
use highwater_settings::{ConfigError, Fault};

use super::build::ROLES;
use super::values::Values;

/// The prefix of these keys.
pub(super) const PREFIX: &str = "highwater.coordination.";

/// The server that the file configures, if any. Its errors are collected with all the others.
pub(super) fn hosted(values: &mut Values, is_on_zookeeper: bool) -> Option<(ServiceConfig, SecurityConfig)> {
    let keys = std::mem::take(&mut values.hosted);
    let (first, key) = keys.iter().map(|(place, key, _)| (*place, format!("{PREFIX}{key}"))).min()?;
    if !is_on_zookeeper && values.is_tried(ROLES) {
        let advice = format!("Remove all {PREFIX}* keys; or remove {ROLES} and set zookeeper.connect.");
        values.findings.fault(
            first,
            &key,
            "a coordination server",
            format!("none when {ROLES} is set, since KRaft does not use one"),
            advice,
        );
    }
    match ServiceConfig::of_keys_secured(values.findings.file(), keys) {
        Ok((mut config, security)) => {
            for warning in std::mem::take(&mut config.warnings) {
                values.warn(warning.place, &format!("{PREFIX}{}", warning.key), warning.message);
            }
            Some((config, security))
        }
        Err(ConfigError { faults, .. }) => {
            for Fault { place, key, found, expected, cure: advice } in faults {
                values.findings.fault(place, &format!("{PREFIX}{key}"), found, expected, advice);
            }
            None
        }
    }
}

impl super::ServerConfig {
    /// The TLS and SASL of the hosted [coordination server](Self::coordination).
    pub fn coordination_security(&self) -> SecurityConfig {
        self.coordination_security.clone().unwrap_or_default()
    }
}
