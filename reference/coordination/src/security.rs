//! A running server's stores and passwords, and the TLS handshake of its ports.

use std::io;
use std::sync::Arc;

use highwater_ensemble::{Authentication, SaslServer};
use highwater_net::TcpStream;
use highwater_security::Stream;
use highwater_security::zookeeper::{
    DigestServer, JAAS_FILE, JaasFile, Login, Service, TlsAcceptor, TlsConnector, Users,
};

use crate::config::{SecurityConfig, ServiceConfig};

/// The first byte of a TLS handshake. Nothing that ZooKeeper sends in plaintext begins with it.
const HANDSHAKE: u8 = 22;

/// What a port accepts.
#[derive(Debug, Clone, Default)]
pub(crate) enum Transport {
    #[default]
    Plaintext,
    Tls(Arc<TlsAcceptor>),
    /// Either, which ZooKeeper calls port unification.
    Unified(Arc<TlsAcceptor>),
}

impl Transport {
    /// Does the TLS handshake, if there is one, and returns the subject of the peer's certificate. The caller limits the time.
    pub(crate) async fn accept(&self, socket: TcpStream) -> io::Result<(Stream, Option<String>)> {
        let (Self::Tls(tls) | Self::Unified(tls)) = self else { return Ok((socket.into(), None)) };
        let mut first = [0];
        if socket.as_real().ok_or(io::ErrorKind::Unsupported)?.peek(&mut first).await? == 0 {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        match (first, self) {
            ([HANDSHAKE], _) => Box::pin(tls.accept(socket)).await,
            (_, Self::Unified(_)) => Ok((socket.into(), None)),
            _ => Err(denied("it sent plaintext to a port that expects TLS")),
        }
    }

    /// Whether every peer must show a certificate.
    fn authenticates(&self) -> bool {
        matches!(self, Self::Tls(tls) if tls.authenticates())
    }
}

pub(crate) fn denied(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why.into())
}

/// The security of the client ports.
#[derive(Debug)]
pub(crate) struct ClientSecurity {
    /// Of `clientPort`.
    pub(crate) plain: Transport,
    /// Of `secureClientPort`.
    pub(crate) secure: Transport,
    pub(crate) authentication: Authentication,
    users: Option<Users>,
}

impl ClientSecurity {
    pub(crate) fn load(config: &SecurityConfig, jaas: &JaasFile) -> Result<Self, String> {
        let tls = config
            .has_client_tls()
            .then(|| TlsAcceptor::new(&config.settings(), "ssl.", &[]).map(Arc::new))
            .transpose()?;
        let unified = tls.clone().filter(|_| config.is_on("client.portUnification"));
        let mut authentication = config.authentication.clone();
        let has_sasl = jaas.has("Server") || authentication.enforced.contains(&"sasl");
        let section = config.text("sasl.serverconfig").or(has_sasl.then_some("Server"));
        let mut users = section.map(|section| jaas.users(section)).transpose()?;
        let super_password = config.text("SASLAuthenticationProvider.superPassword");
        if let Some(users) = &mut users {
            authentication.providers.push("sasl");
            if let Some(password) = super_password {
                *users = users.with("super", password);
            }
        } else if authentication.providers.contains(&"sasl")
            || super_password.or(config.text(JAAS_FILE)).is_some()
        {
            tracing::warn!("clients cannot use SASL: {JAAS_FILE} names no file with a Server section");
        }
        Ok(Self {
            plain: unified.map(Transport::Unified).unwrap_or_default(),
            secure: tls.map(Transport::Tls).unwrap_or_default(),
            authentication,
            users,
        })
    }

    /// Whether a port keeps strangers out. Anyone can have an identity of the schemes `ip` and `digest`.
    pub(crate) fn authenticates(&self, transport: &Transport) -> bool {
        let enforced = &self.authentication.enforced;
        transport.authenticates()
            || (!enforced.is_empty() && enforced.iter().all(|scheme| ["sasl", "x509"].contains(scheme)))
    }

    /// A new connection's SASL exchange.
    pub(crate) fn sasl(&self) -> Option<Box<dyn SaslServer>> {
        Some(Box::new(Digest(DigestServer::new(Service::Client, self.users.clone()?))))
    }
}

#[derive(Debug)]
struct Digest(DigestServer);

impl SaslServer for Digest {
    fn evaluate(&mut self, token: &[u8]) -> Result<(Vec<u8>, Option<String>), String> {
        self.0.evaluate(token)
    }
}

/// The security of the ports between servers.
#[derive(Debug, Default)]
pub(crate) struct QuorumSecurity {
    pub(crate) transport: Transport,
    pub(crate) connector: Option<TlsConnector>,
    /// The section `QuorumServer`, with `quorum.auth.enableSasl`.
    pub(crate) users: Option<Users>,
    /// The section `QuorumLearner`, with `quorum.auth.learnerRequireSasl`.
    pub(crate) login: Option<Login>,
    /// `quorum.auth.serverRequireSasl`.
    pub(crate) requires_sasl: bool,
}

impl QuorumSecurity {
    pub(crate) fn load(
        service: &ServiceConfig,
        config: &SecurityConfig,
        jaas: &JaasFile,
    ) -> Result<Self, String> {
        const PREFIX: &str = "ssl.quorum.";
        if service.members.is_empty() {
            return Ok(Self::default());
        }
        let settings = config.settings();
        let hosts: Vec<_> = service.members.iter().map(|member| member.host.as_str()).collect();
        let tls = config
            .has_quorum_tls()
            .then(|| TlsAcceptor::new(&settings, PREFIX, &hosts).map(Arc::new))
            .transpose()?;
        let transport = if config.is_on("portUnification") { Transport::Unified } else { Transport::Tls };
        let server = config.text("quorum.auth.server.saslLoginContext").unwrap_or("QuorumServer");
        let learner = config.text("quorum.auth.learner.saslLoginContext").unwrap_or("QuorumLearner");
        if jaas.has(server) && !config.is_on("quorum.auth.enableSasl") {
            tracing::warn!("the JAAS section {server} has no effect without quorum.auth.enableSasl=true");
        }
        Ok(Self {
            transport: tls.map(transport).unwrap_or_default(),
            connector: config.is_on("sslQuorum").then(|| TlsConnector::new(&settings, PREFIX)).transpose()?,
            users: config.is_on("quorum.auth.enableSasl").then(|| jaas.users(server)).transpose()?,
            login: config.is_on("quorum.auth.learnerRequireSasl").then(|| jaas.login(learner)).transpose()?,
            requires_sasl: config.is_on("quorum.auth.serverRequireSasl"),
        })
    }

    /// Whether the ports keep strangers out.
    pub(crate) fn authenticates(&self) -> bool {
        self.requires_sasl || self.transport.authenticates()
    }
}
