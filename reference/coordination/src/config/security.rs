//! The settings of TLS, SASL and enforced authentication. The server reads the files that they name when it starts.

use std::collections::BTreeMap;
use std::fmt;

use highwater_ensemble::Authentication;
use highwater_jute::Id;
use highwater_security::Settings;
use highwater_security::zookeeper::{JAAS_FILE, check_tls_setting};
use highwater_settings::shown;

use super::Member;
use super::read::Reader;

/// The classes of `authProvider.N` without their package, and their schemes.
const PROVIDERS: [(&str, &str); 4] = [
    ("SASLAuthenticationProvider", "sasl"),
    ("X509AuthenticationProvider", "x509"),
    ("DigestAuthenticationProvider", "digest"),
    ("IPAuthenticationProvider", "ip"),
];

/// The flags that secure the ports between servers. Each of the last two needs the one before it.
const QUORUM_FLAGS: [&str; 5] = [
    "sslQuorum",
    "portUnification",
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
];

const CLIENT_FLAGS: [&str; 3] =
    ["client.portUnification", "sessionRequireClientSASLAuth", "enforce.auth.enabled"];

/// A server's validated security settings. The default has neither TLS nor SASL.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct SecurityConfig {
    /// `secureClientPortAddress` and `secureClientPort`.
    pub(crate) secure_address: Option<(String, u16)>,
    /// Whether there is no `clientPort`.
    pub(crate) is_secure_only: bool,
    pub(crate) authentication: Authentication,
    /// All settings that are not empty, secrets included.
    values: BTreeMap<String, String>,
}

impl fmt::Debug for SecurityConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecurityConfig").field("authentication", &self.authentication).finish_non_exhaustive()
    }
}

impl SecurityConfig {
    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    pub(crate) fn is_on(&self, key: &str) -> bool {
        self.text(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(crate) fn settings(&self) -> Settings {
        self.values.iter().collect()
    }

    pub(crate) fn has_client_tls(&self) -> bool {
        self.secure_address.is_some() || self.is_on("client.portUnification")
    }

    pub(crate) fn has_quorum_tls(&self) -> bool {
        self.is_on("sslQuorum") || self.is_on("portUnification")
    }
}

/// Rejects every setting that switches TLS, SASL or enforced authentication on.
pub(super) fn refuse(reader: &mut Reader) {
    let flags = QUORUM_FLAGS.into_iter().chain(CLIENT_FLAGS).filter(|key| reader.is_on(key, false));
    let others = reader.set.keys().map(String::as_str);
    let others = others
        .filter(|key| ["secureClientPort", JAAS_FILE].contains(key) || key.starts_with("authProvider."));
    let keys: Vec<_> = others.map(str::to_owned).chain(flags.map(str::to_owned)).collect();
    for key in keys {
        let advice = "Run the server with `highwater coordination`, or call ServiceConfig::load_secured.";
        reader.fault(&key, "a setting of TLS or SASL", "none in this program", advice);
    }
}

pub(super) fn read(reader: &mut Reader, has_client_port: bool, own: Option<&Member>) -> SecurityConfig {
    let values = reader.set.iter().map(|(key, (value, _))| (key.clone(), value.clone()));
    let mut config = SecurityConfig {
        values: values.filter(|(_, value)| !value.is_empty()).collect(),
        secure_address: secure_address(reader, own),
        is_secure_only: !has_client_port,
        authentication: Authentication::default(),
    };
    config.authentication.providers = providers(reader, &config);
    config.authentication.enforced = enforced(reader, &config);
    config.authentication.allows_sasl_failure = config.is_on("allowSaslFailedClients");
    config.authentication.super_users = super_users(reader, &config);
    check_tls(reader, &config);
    for pair in QUORUM_FLAGS[2..].windows(2).filter(|pair| config.is_on(pair[1]) && !config.is_on(pair[0])) {
        reader.fault(
            pair[1],
            "true",
            &format!("false without {}", pair[0]),
            &format!("Set {}=true.", pair[0]),
        );
    }
    for key in QUORUM_FLAGS.into_iter().filter(|key| own.is_none() && config.is_on(key)) {
        reader.warn(key, "has no effect on a standalone server");
    }
    config
}

fn secure_address(reader: &mut Reader, own: Option<&Member>) -> Option<(String, u16)> {
    const ADDRESS: &str = "secureClientPortAddress";
    let host = reader.text(ADDRESS).map(str::to_owned);
    let port = reader.number("secureClientPort").and_then(|port| u16::try_from(port).ok());
    if let (Some(host), None) = (&host, port) {
        reader.fault(ADDRESS, &shown(host), "no value without secureClientPort", "Set that port too.");
    }
    port.map(|port| (reader.host_or_loopback("secureClientPort", host, own), port))
}

fn providers(reader: &mut Reader, config: &SecurityConfig) -> Vec<&'static str> {
    let mut schemes = Vec::from_iter(config.has_client_tls().then_some("x509"));
    for (key, class) in config.values.iter().filter(|(key, _)| key.starts_with("authProvider.")) {
        let name = class.strip_prefix("org.apache.zookeeper.server.auth.");
        match PROVIDERS.iter().find(|(known, _)| Some(*known) == name) {
            Some((_, scheme)) => schemes.push(scheme),
            None => {
                let expected = "ZooKeeper's own provider of sasl, x509, digest or ip";
                reader.fault(key, &shown(class), expected, "Remove it: Java classes cannot be loaded.");
            }
        }
    }
    schemes
}

fn enforced(reader: &mut Reader, config: &SecurityConfig) -> Vec<&'static str> {
    const KEY: &str = "enforce.auth.schemes";
    let requires_sasl = config.is_on("sessionRequireClientSASLAuth");
    if requires_sasl || !config.is_on("enforce.auth.enabled") {
        if config.text(KEY).is_some() {
            let why = if requires_sasl {
                "beside sessionRequireClientSASLAuth"
            } else {
                "without enforce.auth.enabled"
            };
            reader.warn(KEY, format!("has no effect {why}=true"));
        }
        return Vec::from_iter(requires_sasl.then_some("sasl"));
    }
    let mut schemes = Vec::new();
    for name in config.text(KEY).unwrap_or_default().trim_end_matches(',').split(',').map(str::trim) {
        match PROVIDERS.iter().find(|(_, scheme)| *scheme == name) {
            Some((_, "x509")) if !config.has_client_tls() => {
                reader.fault(KEY, "x509", "a port with TLS for it", "Set secureClientPort.");
            }
            Some((_, scheme)) => schemes.push(*scheme),
            None => reader.fault(
                KEY,
                &shown(name),
                "sasl, x509, digest or ip",
                "List the schemes that clients may use.",
            ),
        }
    }
    schemes
}

fn super_users(reader: &mut Reader, config: &SecurityConfig) -> Vec<Id> {
    let mut users = Vec::new();
    for (key, name) in &config.values {
        let (scheme, needed, is_usable) = match key.as_str() {
            "X509AuthenticationProvider.superUser" => ("x509", "secureClientPort", config.has_client_tls()),
            _ if key.split('.').next() == Some("superUser") => {
                ("sasl", JAAS_FILE, config.text(JAAS_FILE).is_some())
            }
            _ => continue,
        };
        if !is_usable {
            reader.warn(key, format!("has no effect without {needed}"));
        }
        users.push(Id { scheme: scheme.to_owned(), id: name.clone() });
    }
    users
}

fn check_tls(reader: &mut Reader, config: &SecurityConfig) {
    for (key, value) in &config.values {
        let (name, needed, is_used) = match (key.strip_prefix("ssl.quorum."), key.strip_prefix("ssl.")) {
            (Some(name), _) => (name, "sslQuorum=true", config.has_quorum_tls()),
            (_, Some(name)) => (name, "secureClientPort", config.has_client_tls()),
            _ => (key.as_str(), "", true),
        };
        if !is_used {
            reader.warn(key, format!("has no effect without {needed}"));
        } else if let Some(why) = why_without_effect(name, config.is_on(key)) {
            reader.warn(key, format!("has no effect: {why}"));
        } else if name != key
            && let Err((found, expected)) = check_tls_setting(name, value)
        {
            reader.fault(key, &found, &expected, "Correct it, or remove it.");
        }
    }
}

fn why_without_effect(name: &str, is_on: bool) -> Option<&'static str> {
    Some(match (name, is_on) {
        ("sslQuorumReloadCertFiles" | "client.certReload", false) => {
            "a store is always read again when its file changes"
        }
        ("fips-mode", true) => "there is no FIPS mode",
        ("allowReverseDnsLookup", true) => {
            "a certificate must name an address, or a host as a server.N line has it"
        }
        ("handshakeDetectionTimeoutMillis", _) => "the time for a handshake is fixed",
        ("sslProvider", _) => "TLS always comes from rustls",
        _ => return None,
    })
}
