//! How a connection between servers begins: TLS, the election's greeting, then SASL. The replica hears of it only afterwards.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use highwater_net::{LogLimit, Refusal, Slots, TcpStream};
use highwater_security::Stream;
use tokio::time::timeout;

use super::sasl;
use crate::config::Member;
use crate::outbox::send;
use crate::security::{QuorumSecurity, denied};

/// The time for connecting to another server, and again for the handshake.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The limits on connections that have yet to authenticate.
const PENDING_MAX: usize = 1024;
const PENDING_PER_ADDRESS_MAX: usize = 64;

/// A connection after its handshake.
pub(super) struct Connection {
    pub(super) stream: Stream,
    /// The first byte after the handshake, if it was read in looking for SASL.
    pub(super) first: Option<u8>,
}

/// Both sides of the handshake.
pub(super) struct Handshakes {
    security: QuorumSecurity,
    pending: Slots,
    pub(super) log: LogLimit,
}

impl Handshakes {
    pub(super) fn new(security: QuorumSecurity) -> Self {
        Self { security, pending: Slots::default(), log: LogLimit::default() }
    }

    /// Connects to a port of another server. A failure of TLS or SASL is logged.
    pub(super) async fn connect(
        &self,
        member: &Member,
        port: u16,
        greeting: &[u8],
    ) -> io::Result<Connection> {
        let socket = limited(TcpStream::connect((member.host.as_str(), port))).await?;
        socket.prepare()?;
        let QuorumSecurity { connector, login, .. } = &self.security;
        let handshake = async {
            let mut stream = match connector {
                Some(tls) => Box::pin(tls.connect(socket, &member.host)).await?,
                None => socket.into(),
            };
            send(&mut stream, greeting).await?;
            if let Some(login) = login {
                sasl::log_in(&mut stream, login).await?;
            }
            Ok(Connection { stream, first: None })
        };
        limited(handshake).await.inspect_err(|error| {
            if (connector.is_some() || login.is_some()) && self.log.allows() {
                tracing::warn!(
                    "the handshake with server {} at {}:{port} failed: {error}",
                    member.id.0,
                    member.host
                );
            }
        })
    }

    /// Accepts a connection, and also returns what `greeting` has read from it.
    pub(super) async fn accept<T, F: Future<Output = io::Result<(Stream, T)>>>(
        &self,
        socket: TcpStream,
        address: SocketAddr,
        greeting: impl FnOnce(Stream) -> F,
    ) -> io::Result<(Connection, T)> {
        socket.prepare()?;
        let admit = || self.pending.admit(&socket, address.ip(), PENDING_MAX, PENDING_PER_ADDRESS_MAX);
        let _slot =
            self.security.authenticates().then(admit).transpose().map_err(|refusal| match refusal {
                Refusal::Total(count) | Refusal::PerAddress(count) => {
                    denied(format!("{count} others have yet to authenticate"))
                }
                Refusal::Descriptors(message) => io::Error::other(message),
            })?;
        limited(async {
            let (mut stream, greeted) = greeting(self.security.transport.accept(socket).await?.0).await?;
            let first = match &self.security.users {
                Some(users) => sasl::authenticate(&mut stream, users, self.security.requires_sasl).await?,
                None => None,
            };
            Ok((Connection { stream, first }, greeted))
        })
        .await
    }
}

async fn limited<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(TIMEOUT, work).await.map_err(|_| io::ErrorKind::TimedOut)?
}
