//! TLS under ZooKeeper's settings. They are translated into Kafka's, and errors are translated back.

use std::io;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;
use std::sync::Arc;

use highwater_net::TcpStream;
use rustls::ServerConfig;
use rustls::pki_types::ServerName;

use super::{
    Buffered, Encrypted, Reloaded, TlsClient, Trust, client_config, explain, server_config, subject,
};
use crate::ends::denied;
use crate::store::{self, KEYSTORE, TRUSTSTORE};
use crate::{Settings, Stream};

const FLAG: &[&str] = &["true", "false"];
const STORE_TYPES: &[&str] = &["JKS", "PKCS12", "PEM"];
const PASSWORD_BYTES_MAX: u64 = 64 << 10;

/// Where translated settings keep their former prefix.
const PREFIX: &str = "prefix";

/// The keys below `ssl.` and `ssl.quorum.`, each with its supported values. None are listed if any will do.
const KEYS: &[(&str, &[&str])] = &[
    ("allowReverseDnsLookup", FLAG),
    ("authProvider", &["x509"]),
    ("ciphersuites", &[]),
    ("clientAuth", &["need", "want", "none"]),
    ("clientHostnameVerification", FLAG),
    ("context.supplier.class", &[""]),
    ("crl", &["false"]),
    ("enabledProtocols", &[]),
    ("handshakeDetectionTimeoutMillis", &[]),
    ("hostnameVerification", FLAG),
    ("keyStore.location", &[]),
    ("keyStore.password", &[]),
    ("keyStore.passwordPath", &[]),
    ("keyStore.type", STORE_TYPES),
    ("ocsp", &["false"]),
    ("protocol", &["TLSv1.3", "TLSv1.2", "TLS"]),
    ("sslProvider", &[]),
    ("trustStore.location", &[]),
    ("trustStore.password", &[]),
    ("trustStore.passwordPath", &[]),
    ("trustStore.type", STORE_TYPES),
];

/// ZooKeeper's keys and Kafka's.
const NAMES: [(&str, &str); 8] = [
    ("ciphersuites", "ssl.cipher.suites"),
    ("clientAuth", "ssl.client.auth"),
    ("enabledProtocols", "ssl.enabled.protocols"),
    ("keyStore.location", KEYSTORE),
    ("keyStore.password", "ssl.keystore.password"),
    ("keyStore.password", "ssl.key.password"),
    ("trustStore.location", TRUSTSTORE),
    ("trustStore.password", "ssl.truststore.password"),
];

/// Checks a setting, whose key is given without `ssl.` or `ssl.quorum.`.
///
/// # Errors
/// What was found, and what was expected.
pub fn check_tls_setting(key: &str, value: &str) -> Result<(), (String, String)> {
    let Some((_, choices)) = KEYS.iter().find(|(known, _)| *known == key) else {
        let meant = KEYS.iter().find(|(known, _)| known.eq_ignore_ascii_case(key));
        let expected = meant.map_or("one of ZooKeeper's TLS settings", |(known, _)| known);
        return Err(("an unknown key".to_owned(), expected.to_owned()));
    };
    if value.is_empty()
        || choices.is_empty()
        || choices.iter().any(|choice| choice.eq_ignore_ascii_case(value))
    {
        return Ok(());
    }
    let expected = if *choices == [""] { "no value".to_owned() } else { choices.join(" or ") };
    Err((format!("{value:?}, which is not supported"), expected))
}

/// The settings below `prefix`, by their own keys and by Kafka's.
fn translate(settings: &Settings, prefix: &str) -> Result<Settings, String> {
    let own: Settings = settings.under(prefix).filter(|(key, _)| !key.starts_with("quorum.")).collect();
    let mut all = vec![(PREFIX, prefix)];
    for (key, value) in own.under("") {
        check_tls_setting(key, value)
            .map_err(|(found, expected)| format!("{prefix}{key}: found {found}, expected {expected}"))?;
        all.push((key, value));
    }
    if own.is("protocol", "TLSv1.2") {
        all.push(("ssl.enabled.protocols", "TLSv1.2"));
    }
    all.extend(NAMES.iter().filter_map(|(key, kafka)| Some((*kafka, own.get(key)?))));
    let lenient =
        [("want", "requested"), ("none", "none")].into_iter().find(|(word, _)| own.is("clientAuth", word));
    all.push(("ssl.client.auth", lenient.map_or("required", |(_, kafka)| kafka)));
    if own.is("hostnameVerification", "false") {
        all.push(("ssl.endpoint.identification.algorithm", ""));
    }
    Ok(all.into_iter().collect())
}

/// Builds a configuration from translated settings. A `passwordPath` is read each time, since it may change with its store.
fn load<C>(settings: &Settings, build: fn(&Settings) -> Result<C, String>) -> Result<C, String> {
    let prefix = settings.get(PREFIX).unwrap_or_default();
    let mut all: Vec<_> = settings.under("").map(|(key, value)| (key, value.to_owned())).collect();
    for (key, kafka) in NAMES {
        let Some(path) = settings.get(&format!("{key}Path")) else { continue };
        let text = highwater_text::read(Path::new(path), PASSWORD_BYTES_MAX)
            .map_err(|error| format!("{prefix}{key}Path={path}: {error}"))?;
        all.push((kafka, text.trim_end_matches(['\r', '\n']).to_owned()));
    }
    build(&all.into_iter().collect()).map_err(|why| {
        NAMES.iter().fold(why, |why, (key, kafka)| why.replace(kafka, &format!("{prefix}{key}")))
    })
}

/// A port's side.
#[derive(Debug)]
#[non_exhaustive]
pub struct TlsAcceptor {
    config: Reloaded<(Arc<ServerConfig>, Arc<Trust>)>,
    /// If a peer's host is checked: the hosts that its certificate may name in place of its address.
    hosts: Option<Vec<ServerName<'static>>>,
}

/// A client's side.
#[derive(Debug)]
#[non_exhaustive]
pub struct TlsConnector(TlsClient);

// A reloaded store replaces the old one whole, so a panic leaves no half-changed state.
impl UnwindSafe for TlsAcceptor {}
impl RefUnwindSafe for TlsAcceptor {}
impl UnwindSafe for TlsConnector {}
impl RefUnwindSafe for TlsConnector {}

impl TlsAcceptor {
    /// Reads the stores named below `prefix`. A port between servers has the hosts of the ensemble as `members`, and checks
    /// its peers' hosts by default.
    ///
    /// # Errors
    /// A message with the setting or file at fault.
    pub fn new(settings: &Settings, prefix: &str, members: &[&str]) -> Result<Self, String> {
        const KEY: &str = "clientHostnameVerification";
        let settings = translate(settings, prefix)?;
        let checks = !settings.is("hostnameVerification", "false")
            && settings.get(KEY).map_or(!members.is_empty(), |_| settings.is(KEY, "true"));
        let hosts = members.iter().filter_map(|&host| host.to_owned().try_into().ok());
        let config = Reloaded::new(&settings, |settings| {
            load(settings, |settings| {
                let config = Arc::new(server_config(settings)?);
                Ok((config, Trust::new(store::trusted(settings)?.unwrap_or_default(), settings)))
            })
        })?;
        Ok(Self { config, hosts: checks.then(|| hosts.collect()) })
    }

    /// Whether every peer must show a certificate.
    pub fn authenticates(&self) -> bool {
        self.config.settings.is("ssl.client.auth", "required")
    }

    /// Does the handshake, and also returns the subject of the peer's certificate. The caller limits the time.
    ///
    /// # Errors
    /// [`io::ErrorKind::PermissionDenied`] if either side refuses the other, or the socket's error.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<(Stream, Option<String>)> {
        let address = socket.addresses()?.1.ip().to_canonical();
        let (config, trust) = &*self.config.current().await;
        let acceptor = tokio_rustls::TlsAcceptor::from(config.clone());
        let stream = acceptor.accept(Buffered::new(socket)).await.map_err(explain)?;
        let chain = stream.get_ref().1.peer_certificates().and_then(<[_]>::split_first);
        if let (Some((own, issuers)), Some(hosts)) = (chain, &self.hosts)
            && !hosts.iter().chain([&address.into()]).any(|host| trust.check_host(own, issuers, host).is_ok())
        {
            let others = if hosts.is_empty() { "" } else { " or the host of a server.N line" };
            return Err(denied(format!(
                "TLS: its certificate {:?} does not name {address}{others}",
                subject(own)?
            )));
        }
        let name = chain.map(|(own, _)| subject(own)).transpose()?;
        Ok((Stream::encrypted(Encrypted::new(stream.into())), name))
    }
}

impl TlsConnector {
    /// Reads the stores named below `prefix`.
    ///
    /// # Errors
    /// A message with the setting or file at fault.
    pub fn new(settings: &Settings, prefix: &str) -> Result<Self, String> {
        let config = Reloaded::new(&translate(settings, prefix)?, |settings| load(settings, client_config))?;
        Ok(Self(TlsClient(config)))
    }

    /// Does the handshake with `host`. The caller limits the time.
    ///
    /// # Errors
    /// As for [`TlsAcceptor::accept`].
    pub async fn connect(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        self.0.connect(socket, host).await
    }
}
