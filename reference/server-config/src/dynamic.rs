//! Broker settings that change while the broker runs (KIP-226).
//!
//! Every key that Kafka can change at run time is applied, accepted with a warning, or listed in `REFUSED`.

use std::collections::BTreeMap;

use highwater_core::controller::{ControllerError, topic_config_of_broker};
use highwater_settings::shown;

use crate::Limits;
use crate::build::{NOBODY_CONNECTS, per_ip_override};
use crate::table::{self, Dynamic, Key, Support, elements};

const CONNECTIONS: &str = "max.connections";
const PER_IP: &str = "max.connections.per.ip";
const OVERRIDES: &str = "max.connections.per.ip.overrides";
const NETWORK_THREADS: &str = "num.network.threads";

const IN_FILE: &str =
    "security is set in the properties file, and a store is read again whenever its file changes";
const BOUND_AT_START: &str = "listeners are bound at start-up; set it in the properties file and restart";

/// What Kafka can change at run time and this broker cannot, with the reason. A name that ends in a dot is a prefix.
const REFUSED: [(&str, &str); 7] = [
    ("config.providers", "providers apply only to the properties file"),
    ("cordoned.log.dirs", "every log directory accepts new replicas"),
    ("listener.security.protocol.map", BOUND_AT_START),
    ("listeners", BOUND_AT_START),
    ("principal.builder.class", IN_FILE),
    ("sasl.", IN_FILE),
    ("ssl.", IN_FILE),
];

/// The key of a setting in the cluster's metadata: one of the properties file, a replication throttle, or either of
/// them for one listener.
pub fn find(name: &str) -> Option<&'static Key> {
    let name = of_listener(name).unwrap_or(name);
    table::find(name).or_else(|| table::THROTTLES.iter().find(|key| key.name == name))
}

/// The rest of `listener.name.NAME.KEY`.
fn of_listener(name: &str) -> Option<&str> {
    Some(name.strip_prefix("listener.name.")?.split_once('.')?.1)
}

/// Why this setting cannot be changed at run time, if it cannot.
pub fn refusal(name: &str) -> Option<&'static str> {
    let base = of_listener(name).unwrap_or(name);
    // A listener's SASL settings have the mechanism in front.
    let is_named = |refused: &str| match refused.ends_with('.') {
        true => base.starts_with(refused) || base.contains(&format!(".{refused}")),
        false => base == refused,
    };
    if let Some((_, reason)) = REFUSED.iter().find(|(refused, _)| is_named(refused)) {
        return Some(reason);
    }
    let is_static = find(name)?.dynamic == Dynamic::No && topic_config_of_broker(name).is_none();
    is_static.then_some("set it in the broker's properties file")
}

/// Why this setting has no effect when it is changed at run time, if it has none.
pub fn no_effect(name: &str) -> Option<&'static str> {
    match find(name).map(|key| key.support) {
        Some(Support::NoEffect(reason)) => Some(reason),
        _ if of_listener(name).is_some() => Some("per-listener settings are not supported"),
        None => Some("it is an unknown key"),
        _ if name == NETWORK_THREADS => Some("the pool is sized at start-up, from the properties file"),
        _ => refusal(name),
    }
}

/// Checks a new value for a setting of one broker, or of all.
///
/// # Errors
/// The error for the client.
pub fn check(name: &str, value: &str) -> Result<(), ControllerError> {
    let invalid = |code, message| Err(ControllerError { code, message });
    let wrong = |code, expected: String| invalid(code, format!("{name}: {} is not {expected}", shown(value)));
    if let Some(reason) = refusal(name) {
        let message = format!("{name} cannot be changed while the broker is running: {reason}");
        return invalid(ControllerError::INVALID_REQUEST, message);
    }
    if let Some((of_topics, synonym)) = topic_config_of_broker(name) {
        return synonym.check(of_topics, value).or_else(|why| wrong(ControllerError::INVALID_CONFIG, why));
    }
    let Some(key) = find(name) else {
        let hint = table::nearest(name).map(|key| format!("; did you mean {}?", key.name));
        let message = format!("unknown broker configuration {name:?}{}", hint.unwrap_or_default());
        return invalid(ControllerError::INVALID_CONFIG, message);
    };
    if !key.kind.takes(value.trim()) {
        return wrong(ControllerError::INVALID_REQUEST, key.kind.expected());
    }
    if name == OVERRIDES && elements(value).any(|element| per_ip_override(element).is_none()) {
        return wrong(ControllerError::INVALID_REQUEST, "a comma-separated list of HOST:COUNT".to_owned());
    }
    Ok(())
}

impl Limits {
    /// These limits with the ones that were set at run time. A value that does not parse is passed over.
    #[must_use]
    pub fn changed_by(&self, settings: &BTreeMap<String, String>) -> Self {
        let count = |name: &str| settings.get(name)?.trim().parse().ok();
        let overrides =
            settings.get(OVERRIDES).and_then(|list| elements(list).map(per_ip_override).collect());
        Self {
            connections_max: count(CONNECTIONS).unwrap_or(self.connections_max),
            connections_per_ip_max: count(PER_IP).unwrap_or(self.connections_per_ip_max),
            connections_per_ip_overrides: overrides
                .unwrap_or_else(|| self.connections_per_ip_overrides.clone()),
            ..self.clone()
        }
    }

    /// Refuses limits under which nobody could connect, not even to undo them.
    ///
    /// # Errors
    /// The error for the client.
    pub fn check_reachable(&self) -> Result<(), ControllerError> {
        if self.connections_per_ip_max > 0 || !self.connections_per_ip_overrides.is_empty() {
            return Ok(());
        }
        let message = format!("{PER_IP} would be 0, which lets nobody connect. {NOBODY_CONNECTS}");
        Err(ControllerError { code: ControllerError::INVALID_REQUEST, message })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The settings that the node or the server looks up in the metadata, besides the defaults of topics.
    const APPLIED: [&str; 12] = [
        "group.consumer.assignment.interval.ms",
        "log.cleaner.backoff.ms",
        "log.cleaner.dedupe.buffer.size",
        "log.cleaner.io.max.bytes.per.second",
        CONNECTIONS,
        PER_IP,
        OVERRIDES,
        "producer.id.expiration.ms",
        "transaction.partition.verification.enable",
        "follower.replication.throttled.rate",
        "leader.replication.throttled.rate",
        "replica.alter.log.dirs.io.max.bytes.per.second",
    ];

    #[test]
    fn each_dynamic_key_is_applied_or_has_a_reason() {
        let dynamic = table::keys().iter().chain(table::THROTTLES).filter(|key| key.dynamic != Dynamic::No);
        let others = dynamic.map(|key| key.name).filter(|name| topic_config_of_broker(name).is_none());
        assert_eq!(others.filter(|name| no_effect(name).is_none()).collect::<Vec<_>>(), APPLIED);
    }

    #[test]
    fn the_manual_lists_what_is_applied_and_what_is_refused() {
        let manual = include_str!("../../../specs/configuration.md");
        let (_, section) = manual.split_once("### Changes at run time").expect("the section");
        for name in APPLIED.into_iter().chain(REFUSED.map(|(name, _)| name)) {
            assert!(section.contains(&format!("`{name}")), "{name}");
        }
    }

    #[test]
    fn security_is_refused_for_a_listener_too() {
        for name in ["listener.name.a.ssl.keystore.password", "listener.name.a.plain.sasl.jaas.config"] {
            let message = check(name, "hunter2").unwrap_err().message;
            assert!(message.contains(IN_FILE) && !message.contains("hunter2"), "{message}");
        }
        assert_eq!(check("listener.name.a.max.connections", "3"), Ok(()));
    }
}
