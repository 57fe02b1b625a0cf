//! Which security settings apply to which listener (KIP-103, KIP-684). The server reads the stores when it starts.

use std::collections::BTreeMap;
use std::fmt;

use highwater_settings::{Place, shown};

use super::ServerConfig;
use super::table::{self, Key, Support};
use super::values::Values;

/// The protocols, in the order of their numbers.
pub(super) const PROTOCOL_NAMES: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

const MECHANISMS: [&str; 5] = ["plain.", "scram-sha-256.", "scram-sha-512.", "oauthbearer.", "gssapi."];
const CLIENT_AUTH: &str = "ssl.client.auth";
const TOKEN_KEY: &str = "delegation.token.secret.key";
const OF_LISTENER: &str = "listener.name.";

/// A value that `Debug` does not show.
#[derive(Clone, Default)]
pub(super) struct Hidden<T>(pub(super) T);

impl<T> fmt::Debug for Hidden<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// Each listener's settings, by its name.
pub(super) type Security = Hidden<BTreeMap<String, BTreeMap<String, String>>>;

/// A security setting, with its value or the reason why a reference in it cannot be resolved.
pub(super) type Line = (Place, String, Result<String, String>);

/// What a protocol's name must contain for this key to matter. `None` for a key that is not about security.
fn layers(key: &str) -> Option<&'static [&'static str]> {
    match key {
        "connections.max.reauth.ms" | "connection.failed.authentication.delay.ms" | TOKEN_KEY => {
            Some(&["SASL"])
        }
        "principal.builder.class" | "security.providers" => Some(&["SSL", "SASL"]),
        _ if key.starts_with("sasl.") => Some(&["SASL"]),
        _ if key.starts_with("ssl.") => Some(&["SSL"]),
        _ => None,
    }
}

/// Whether this is a security setting, of all listeners or of one.
pub(super) fn is_security(name: &str) -> bool {
    let mut ends = name.match_indices('.').map(|(at, _)| &name[at + 1..]);
    layers(name).is_some() || (name.starts_with(OF_LISTENER) && ends.any(|end| layers(end).is_some()))
}

/// Sorts the security settings by listener. `protocols` has the listeners that this node binds or connects to.
pub(super) fn read(values: &mut Values, protocols: &BTreeMap<String, String>) -> Security {
    let of_protocol =
        |protocol: &String| BTreeMap::from([("security.protocol".to_owned(), protocol.clone())]);
    let mut all: BTreeMap<_, _> =
        protocols.iter().map(|(name, protocol)| (name.clone(), of_protocol(protocol))).collect();
    let mut lines = std::mem::take(&mut values.security.0);
    // A listener's own settings come last, and so take precedence.
    lines.sort_by_key(|(_, name, _)| name.starts_with(OF_LISTENER));
    for (place, name, value) in lines {
        let Some((only, own)) = scope(&name, protocols) else {
            values.warn(place, &name, "has no effect: this node has no such listener");
            continue;
        };
        let bare = MECHANISMS.iter().find_map(|prefix| own.strip_prefix(prefix)).unwrap_or(own);
        let needed = layers(bare).unwrap_or(&["SSL", "SASL"]);
        let applies = |(listener, protocol): &(&String, &String)| {
            only.is_none_or(|only| only == *listener) && needed.iter().any(|layer| protocol.contains(layer))
        };
        let users: Vec<_> = protocols.iter().filter(applies).collect();
        if users.is_empty() {
            unused(values, (place, name, value), needed);
            continue;
        }
        let Some(value) = checked(values, place, &name, bare, value) else { continue };
        for (listener, protocol) in users {
            if name == CLIENT_AUTH && protocol == "SASL_SSL" {
                let own = format!("{OF_LISTENER}{}.{CLIENT_AUTH}", listener.to_ascii_lowercase());
                if value != "none" {
                    values.warn(
                        place,
                        &name,
                        format!("does not apply to a SASL_SSL listener, as in Kafka; only {own} does"),
                    );
                }
            } else {
                all.entry(listener.clone()).or_default().insert(own.to_owned(), value.clone());
            }
        }
    }
    Hidden(all)
}

/// The one listener that a setting is for, if any, and the rest of its name. `None` for an unknown listener.
fn scope<'a, 'b>(
    name: &'a str,
    protocols: &'b BTreeMap<String, String>,
) -> Option<(Option<&'b String>, &'a str)> {
    let Some(rest) = name.strip_prefix(OF_LISTENER) else { return Some((None, name)) };
    // Of the names `A` and `A.B`, the longer comes first.
    let listener =
        protocols.keys().rfind(|listener| rest.to_ascii_uppercase().starts_with(&format!("{listener}.")))?;
    Some((Some(listener), &rest[listener.len() + 1..]))
}

/// Warns of a setting that no listener needs. A secret that it refers to need not exist.
fn unused(values: &mut Values, (place, name, value): Line, needed: &[&str]) {
    let reason = match needed {
        ["SSL"] => "it applies to no listener with TLS",
        ["SASL"] => "it applies to no listener with SASL",
        _ => "it applies to no listener with TLS or SASL",
    };
    match (table::find(&name), value) {
        (Some(key), Ok(value)) => {
            values.take_as(place, &name, &Key { support: Support::NoEffect(reason), ..*key }, value.trim())
        }
        _ => values.warn(place, &name, format!("has no effect: {reason}")),
    }
}

/// Validates a setting that a listener needs. A misspelt one is an error, since it may have been meant to keep someone out.
fn checked(
    values: &mut Values,
    place: Place,
    name: &str,
    bare: &str,
    value: Result<String, String>,
) -> Option<String> {
    match (table::find(bare), value) {
        // Files that serve clients too have these.
        (None, value) if ["sasl.mechanism", "sasl.oauthbearer.header.urlencode"].contains(&bare) => {
            return value.ok();
        }
        (None, _) => {
            let advice = table::nearest(bare)
                .map_or("Remove it.".to_owned(), |key| format!("Did you mean {}?", key.name));
            values.findings.fault(
                place,
                name,
                format!("the unknown key {}", shown(bare)),
                "one of Kafka's security settings",
                advice,
            );
        }
        (_, Ok(value)) if bare == TOKEN_KEY && !value.is_empty() => {
            values.findings.fault(
                place,
                name,
                "a secret",
                "no value",
                "Remove it: delegation tokens are not supported.",
            );
        }
        (_, Err(why)) => values.unresolved(place, name, why),
        (Some(key), Ok(value)) => {
            values.take_as(place, name, key, value.trim());
            return Some(value.trim().to_owned());
        }
    }
    None
}

impl ServerConfig {
    /// A listener's security settings without their prefix, secrets included. `security.protocol` is among them.
    pub fn security_settings(&self, listener: &str) -> BTreeMap<String, String> {
        self.security.0.get(listener).cloned().unwrap_or_default()
    }

    /// The number of a listener's security protocol. PLAINTEXT is 0.
    pub fn security_protocol(&self, listener: &str) -> i16 {
        let protocol = self.security.0.get(listener).and_then(|settings| settings.get("security.protocol"));
        (0..)
            .zip(PROTOCOL_NAMES)
            .find(|(_, name)| protocol.is_some_and(|found| found == name))
            .map_or(0, |(number, _)| number)
    }
}
