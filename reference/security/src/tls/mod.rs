//! TLS handshakes, with stores that are read again when their files change.
//!
//! Sessions are never resumed, so every connection's certificate is checked against the current trust store and time.

mod authority;
mod certificate;
mod encrypted;
pub(crate) mod principal;
mod trust;
pub(crate) mod zookeeper;

use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::{fmt, io};

use highwater_net::TcpStream;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::ServerName;
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use rustls::version::{TLS12, TLS13};
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, ConfigSide, Error, InvalidMessage, ServerConfig,
    WantsVerifier, WantsVersions,
};
use tokio::sync::Mutex;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::ends::denied;
use crate::store::{self, KEYSTORE, TRUSTSTORE};
use crate::{Settings, Stream, unblock};
pub use authority::Authority;
pub(crate) use certificate::Certificate;
use encrypted::Buffered;
pub(crate) use encrypted::Encrypted;
use principal::Rules;
use trust::Trust;

/// Whether what should be a frame's length is the start of a TLS alert or handshake.
pub fn looks_like_tls(prefix: [u8; 4]) -> bool {
    matches!(prefix, [21 | 22, 3, 0..=4, _])
}

#[derive(Debug)]
pub(crate) struct TlsServer {
    config: Reloaded<ServerConfig>,
    rules: Rules,
}

impl TlsServer {
    pub(crate) fn new(settings: &Settings) -> Result<Self, String> {
        const RULES: &str = "ssl.principal.mapping.rules";
        let rules = Rules::parse(settings.get(RULES).unwrap_or("DEFAULT"))
            .map_err(|why| format!("{RULES}: {why}"))?;
        Ok(Self { config: Reloaded::new(settings, server_config)?, rules })
    }

    pub(crate) async fn accept(
        &self,
        socket: TcpStream,
        names_user: bool,
    ) -> io::Result<(Stream, Option<String>)> {
        let acceptor = TlsAcceptor::from(self.config.current().await);
        let stream = acceptor.accept(Buffered::new(socket)).await.map_err(explain)?;
        let user = match stream.get_ref().1.peer_certificates() {
            Some([own, ..]) if names_user => Some(self.rules.apply(&subject(own)?).map_err(denied)?),
            _ => None,
        };
        Ok((Stream::encrypted(Encrypted::new(stream.into())), user))
    }
}

fn subject(certificate: &[u8]) -> io::Result<String> {
    let name = Certificate::parse(certificate).and_then(|own| own.distinguished_name());
    name.ok_or_else(|| denied("TLS: the subject of its certificate is malformed".to_owned()))
}

#[derive(Debug)]
pub(crate) struct TlsClient(Reloaded<ClientConfig>);

impl TlsClient {
    pub(crate) fn new(settings: &Settings) -> Result<Self, String> {
        Reloaded::new(settings, client_config).map(Self)
    }

    pub(crate) async fn connect(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        let name =
            ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        let connected = TlsConnector::from(self.0.current().await).connect(name, Buffered::new(socket)).await;
        let stream = connected.map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => io::Error::other(
                "it closed the connection during the TLS handshake, so the listener may have no TLS",
            ),
            _ => explain(error),
        })?;
        Ok(Stream::encrypted(Encrypted::new(stream.into())))
    }
}

/// rustls prefers aws-lc for its post-quantum key exchange, but that takes much longer to build.
#[allow(deprecated)]
pub(crate) fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Rewords an error of rustls for an operator.
fn explain(error: io::Error) -> io::Error {
    let Some(cause) = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) else { return error };
    denied(match cause {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "it sent plaintext where TLS is expected: check security.protocol".to_owned()
        }
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "TLS: its certificate is not signed by one in the trust store".to_owned()
        }
        Error::InvalidCertificate(CertificateError::Other(why)) => {
            format!("TLS: invalid peer certificate: {why}")
        }
        other => format!("TLS: {other}"),
    })
}

/// Applies `ssl.cipher.suites` and `ssl.enabled.protocols`. What rustls lacks is left out.
fn builder<S: ConfigSide>(
    settings: &Settings,
    begin: fn(Arc<CryptoProvider>) -> ConfigBuilder<S, WantsVersions>,
) -> Result<ConfigBuilder<S, WantsVerifier>, String> {
    let mut provider = provider();
    let names: Vec<_> = provider
        .cipher_suites
        .iter()
        .map(|suite| format!("{:?}", suite.suite()).replace("TLS13", "TLS"))
        .collect();
    let wanted = settings.list("ssl.cipher.suites", "");
    if !wanted.is_empty() {
        let known = wanted.iter().filter_map(|wanted| names.iter().position(|name| name == wanted));
        provider.cipher_suites = known.map(|index| provider.cipher_suites[index]).collect();
    }
    let enabled = settings.list("ssl.enabled.protocols", "TLSv1.2,TLSv1.3");
    let versions =
        [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter().filter(|(name, _)| enabled.contains(name));
    let versions: Vec<_> = versions.map(|(_, version)| version).collect();
    begin(Arc::new(provider)).with_protocol_versions(&versions).map_err(|_| {
        format!("ssl.enabled.protocols and ssl.cipher.suites leave nothing to use. There are TLSv1.2 and TLSv1.3, with {}", names.join(", "))
    })
}

fn server_config(settings: &Settings) -> Result<ServerConfig, String> {
    let identity = store::identity(settings)?
        .ok_or_else(|| format!("TLS needs a key and a certificate: set {KEYSTORE}"))?;
    let builder = builder(settings, ServerConfig::builder_with_provider)?;
    let asks = settings.is("ssl.client.auth", "required") || settings.is("ssl.client.auth", "requested");
    let builder = match (asks, store::trusted(settings)?) {
        (false, _) => builder.with_no_client_auth(),
        (true, Some(trusted)) => builder.with_client_cert_verifier(Trust::new(trusted, settings)),
        (true, None) => return Err(format!("ssl.client.auth needs a trust store: set {TRUSTSTORE}")),
    };
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.ignore_client_order = true;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn client_config(settings: &Settings) -> Result<ClientConfig, String> {
    let trust = Trust::new(store::trusted_or_system(settings)?, settings);
    let builder = builder(settings, ClientConfig::builder_with_provider)?
        .dangerous()
        .with_custom_certificate_verifier(trust);
    let mut config = match store::identity(settings)? {
        Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// The inode, size and time of change of each store's file.
type Stamps = [Option<(u64, u64, i64, i64)>; 2];

fn stamps(settings: &Settings) -> Stamps {
    [KEYSTORE, TRUSTSTORE].map(|key| {
        let file = std::fs::metadata(settings.get(key)?).ok()?;
        Some((file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
    })
}

/// The configuration from the last version of the stores that could be read.
struct Reloaded<C> {
    settings: Arc<Settings>,
    load: fn(&Settings) -> Result<C, String>,
    state: Arc<Mutex<(Stamps, Arc<C>)>>,
}

impl<C> fmt::Debug for Reloaded<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

impl<C: Send + Sync + 'static> Reloaded<C> {
    fn new(settings: &Settings, load: fn(&Settings) -> Result<C, String>) -> Result<Self, String> {
        settings.check("ssl.")?;
        let state = Arc::new(Mutex::new((stamps(settings), Arc::new(load(settings)?))));
        Ok(Self { settings: Arc::new(settings.clone()), load, state })
    }

    async fn current(&self) -> Arc<C> {
        let mut state = self.state.clone().lock_owned().await;
        let (settings, load, former) = (self.settings.clone(), self.load, state.1.clone());
        let checked = unblock(move || {
            let now = stamps(&settings);
            if std::mem::replace(&mut state.0, now) != now {
                state.1 = Arc::new(load(&settings)?);
                tracing::info!(
                    keystore = settings.get(KEYSTORE),
                    truststore = settings.get(TRUSTSTORE),
                    "reloaded"
                );
            }
            Ok(state.1.clone())
        });
        checked.await.unwrap_or_else(|why| {
            tracing::warn!("keeping the former certificates: {why}");
            former
        })
    }
}
