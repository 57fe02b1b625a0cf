//! The security settings of one listener or client.

use std::collections::BTreeMap;
use std::fmt;

/// Settings that choose an implementation, with the values that mean ours. Kafka's classes are given without their package.
const CHOICES: &[(&str, &[&str])] = &[
    ("principal.builder.class", &["DefaultKafkaPrincipalBuilder"]),
    ("sasl.client.callback.handler.class", &[]),
    ("sasl.login.callback.handler.class", &["OAuthBearerLoginCallbackHandler"]),
    ("sasl.login.class", &[]),
    ("sasl.oauthbearer.assertion.file", &[]),
    ("sasl.oauthbearer.assertion.private.key.file", &[]),
    (
        "sasl.oauthbearer.jwt.retriever.class",
        &["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"],
    ),
    (
        "sasl.oauthbearer.jwt.validator.class",
        &["DefaultJwtValidator", "BrokerJwtValidator", "ClientJwtValidator"],
    ),
    (
        "sasl.server.callback.handler.class",
        &["OAuthBearerValidatorCallbackHandler", "PlainServerCallbackHandler"],
    ),
    ("security.providers", &[]),
    ("ssl.client.auth", &["required", "requested", "none"]),
    ("ssl.endpoint.identification.algorithm", &["https"]),
    ("ssl.engine.factory.class", &["DefaultSslEngineFactory"]),
    ("ssl.keymanager.algorithm", &["SunX509", "NewSunX509", "PKIX"]),
    ("ssl.keystore.type", &["JKS", "PKCS12", "PEM"]),
    ("ssl.protocol", &["TLSv1.3", "TLSv1.2", "TLS"]),
    ("ssl.provider", &["SunJSSE"]),
    ("ssl.trustmanager.algorithm", &["PKIX", "SunX509"]),
    ("ssl.truststore.type", &["JKS", "PKCS12", "PEM"]),
];

/// The other settings that a client applies.
const OF_CLIENTS: &[&str] = &[
    "sasl.jaas.config",
    "sasl.mechanism",
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.header.urlencode",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.token.endpoint.url",
    "security.protocol",
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
];

/// Values by Kafka's keys, without `listener.name.NAME.`. `security.protocol` says which of them count.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Settings(BTreeMap<String, String>);

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// The last value of a key counts.
impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Settings {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut all = BTreeMap::new();
        for (key, value) in pairs {
            all.insert(key.into(), value.into());
        }
        Self(all)
    }
}

impl Settings {
    /// Whether a [`Connector`](crate::Connector) reads this key.
    pub fn is_client_key(key: &str) -> bool {
        OF_CLIENTS.contains(&key) || CHOICES.iter().any(|(known, _)| *known == key)
    }

    /// A value, unless it is empty.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(crate) fn is(&self, key: &str, word: &str) -> bool {
        self.0.get(key).is_some_and(|value| value.eq_ignore_ascii_case(word))
    }

    pub(crate) fn required(&self, key: &str) -> Result<&str, String> {
        self.get(key).ok_or_else(|| format!("{key} is not set"))
    }

    pub(crate) fn list(&self, key: &str, default: &'static str) -> Vec<&str> {
        self.get(key).unwrap_or(default).split(',').map(str::trim).filter(|each| !each.is_empty()).collect()
    }

    pub(crate) fn number(&self, key: &str, default: u64) -> Result<u64, String> {
        let parse = |text: &str| {
            text.parse().map_err(|_| format!("{key}: found {text:?}, expected a whole number, 0 or more"))
        };
        self.get(key).map_or(Ok(default), parse)
    }

    /// The settings whose keys have this prefix, without it.
    pub(crate) fn under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.iter().filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value.as_str())))
    }

    /// These settings under those of one mechanism, such as `plain.sasl.jaas.config`.
    pub(crate) fn of_mechanism(&self, mechanism: &str) -> Result<Self, String> {
        let prefix = format!("{}.", mechanism.to_ascii_lowercase());
        let settings: Self = self.under("").chain(self.under(&prefix)).collect();
        settings.check("sasl.")?;
        Ok(settings)
    }

    /// Whether `security.protocol` has TLS, and whether it has SASL.
    pub(crate) fn layers(&self) -> Result<(bool, bool), String> {
        let layers = match self.get("security.protocol").unwrap_or("PLAINTEXT").to_ascii_uppercase().as_str()
        {
            "PLAINTEXT" => return Ok((false, false)),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            other => {
                return Err(format!(
                    "security.protocol={other}: expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
                ));
            }
        };
        self.check("principal.")?;
        self.check("security.")?;
        Ok(layers)
    }

    /// Refuses what is not implemented among the keys with this prefix.
    pub(crate) fn check(&self, prefix: &str) -> Result<(), String> {
        for (key, choices) in CHOICES.iter().filter(|(key, _)| key.starts_with(prefix)) {
            let Some(value) = self.get(key) else { continue };
            if !choices.iter().any(|choice| choice.eq_ignore_ascii_case(without_package(value))) {
                let others = if choices.is_empty() {
                    String::new()
                } else {
                    format!(", or use {}", choices.join(" or "))
                };
                return Err(format!("{key}={value} is not supported: remove it{others}"));
            }
        }
        Ok(())
    }
}

/// The name of one of Kafka's classes. Any other text stays whole.
pub(crate) fn without_package(class: &str) -> &str {
    class
        .strip_prefix("org.apache.kafka.common.security.")
        .and_then(|rest| rest.rsplit('.').next())
        .unwrap_or(class)
}
