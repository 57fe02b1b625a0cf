//! The two ends of a connection.

use std::io;
use std::sync::Arc;

use highwater_net::TcpStream;

use crate::sasl::{Login, SaslServer, Session};
use crate::tls::{TlsClient, TlsServer};
use crate::{Settings, Stream};

/// A listener's side.
#[derive(Debug)]
#[non_exhaustive]
pub struct Acceptor {
    tls: Option<TlsServer>,
    sasl: Option<SaslServer>,
    authenticates: bool,
}

impl Acceptor {
    /// Reads the stores and key sets that the settings name. That may block.
    ///
    /// # Errors
    /// A message with the setting or file at fault.
    pub fn new(settings: &Settings) -> Result<Self, String> {
        let (tls, sasl) = settings.layers()?;
        Ok(Self {
            tls: tls.then(|| TlsServer::new(settings)).transpose()?,
            sasl: sasl.then(|| SaslServer::new(settings)).transpose()?,
            authenticates: sasl || (tls && settings.is("ssl.client.auth", "required")),
        })
    }

    /// Does the TLS handshake, if there is one. Without SASL, it also returns the user that a client's certificate maps to.
    ///
    /// # Errors
    /// [`io::ErrorKind::PermissionDenied`] if either side refuses the other, or the socket's error.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<(Stream, Option<String>)> {
        match &self.tls {
            Some(tls) => Box::pin(tls.accept(socket, self.sasl.is_none())).await,
            None => Ok((socket.into(), None)),
        }
    }

    /// Whether every client must say who it is.
    pub fn authenticates(&self) -> bool {
        self.authenticates
    }

    /// The mechanisms, if clients must authenticate with one.
    pub fn sasl(&self) -> Option<&SaslServer> {
        self.sasl.as_ref()
    }
}

/// A client's side. The default is PLAINTEXT.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Connector {
    tls: Option<Arc<TlsClient>>,
    login: Option<Arc<Login>>,
}

// A reloaded store or a new token replaces the old one whole, so a panic leaves no half-changed state.
impl std::panic::UnwindSafe for Connector {}
impl std::panic::RefUnwindSafe for Connector {}

impl Connector {
    /// Reads the stores that the settings name. That may block.
    ///
    /// # Errors
    /// A message with the setting or file at fault.
    pub fn new(settings: &Settings) -> Result<Self, String> {
        let (tls, sasl) = settings.layers()?;
        Ok(Self {
            tls: tls.then(|| TlsClient::new(settings)).transpose()?.map(Arc::new),
            login: sasl.then(|| Login::new(settings)).transpose()?.map(Arc::new),
        })
    }

    /// Whether it uses neither TLS nor SASL.
    pub fn is_plaintext(&self) -> bool {
        self.tls.is_none() && self.login.is_none()
    }

    /// Does the TLS handshake with `host`, and authenticates. The caller limits the time.
    ///
    /// # Errors
    /// [`io::ErrorKind::PermissionDenied`] if either side refuses the other, or the socket's error.
    pub async fn secure(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        socket.set_nodelay(true)?;
        let mut stream = match &self.tls {
            Some(tls) => Box::pin(tls.connect(socket, host)).await?,
            None => socket.into(),
        };
        stream.session = self.login.clone().map(Session::new);
        stream.renew().await?;
        Ok(stream)
    }

    /// Opens a socket, and [secures](Self::secure) it.
    ///
    /// # Errors
    /// As for [`Self::secure`].
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<Stream> {
        self.secure(TcpStream::connect((host, port)).await?, host).await
    }
}

pub(crate) fn denied(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why)
}
