//! Election connections: one per pair of servers, managed like ZooKeeper's `QuorumCnxManager`.
//!
//! A server with a notification to send connects and identifies itself. **A connection is kept only if the
//! server with the higher id opened it.** Otherwise that server closes it and connects back. Two servers that
//! dial each other at the same time therefore end up with one connection. Each frame is a four-byte length
//! followed by a notification.
//!
//! - Only the latest notification for each server is kept, since older ones are out of date.
//! - The latest is resent on a new connection, because the previous one may have closed before the peer read
//!   it. It is not resent if it is old and this server has since found a leader.
//!
//! The handshake consists of the protocol version (−65536), the server's id, and its length-prefixed election
//! address. The pre-3.5 handshake, which is just the id, is also accepted.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use highwater_core::ServerId;
use highwater_ensemble::{Input, Mode};
use highwater_net::{Incoming, TcpListener};
use highwater_security::{Stream, looks_like_tls};
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::handshake::{Connection, Handshakes};
use super::sasl;
use crate::config::{Member, ServiceConfig, bracketed};
use crate::outbox::send;
use crate::runtime::{Handle, Job};

/// The maximum size of a notification.
const FRAME_MAX: usize = 512 << 10;

/// The handshake versions for one address and for several. ZooKeeper sends the latter if
/// `multiAddress.enabled` is set.
const VERSION_1: i64 = -65536;
const VERSION_2: i64 = -65535;

/// The maximum length of the address in a handshake.
const ADDRESS_MAX: i32 = 2048;

/// How long a notification is still resent once this server has found a leader.
const YOUNG: Duration = Duration::from_secs(5);

/// How long a peer may go without reading.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// An event for a lane.
pub(super) enum Event {
    /// There is a notification for the peer.
    Say(Bytes),
    /// The peer has the higher id, and has connected.
    Called(Connection),
    /// The peer has the lower id, and wants a connection back.
    CallBack,
}

/// The election state for one peer.
struct Lane {
    own: Member,
    peer: Member,
    replica: Handle,
    handshakes: Arc<Handshakes>,
    events: mpsc::UnboundedReceiver<Event>,
    /// The latest notification, and when it was queued.
    latest: Option<(Bytes, Instant)>,
    /// Whether it has yet to be written.
    is_unsaid: bool,
}

/// What a lane does next.
enum Next {
    /// Wait until there is a reason to connect.
    Wait,
    /// Connect.
    Dial,
    /// Exchange notifications on this connection.
    Talk(Connection),
    /// The replica has stopped.
    End,
}

/// Starts a lane for each peer, and accepts connections.
pub(super) fn start(
    config: &Arc<ServiceConfig>,
    own: &Member,
    listener: TcpListener,
    handshakes: &Arc<Handshakes>,
    replica: &Handle,
) -> HashMap<ServerId, mpsc::UnboundedSender<Event>> {
    let mut lanes = HashMap::new();
    for peer in config.members.iter().filter(|peer| peer.id != own.id) {
        let (sender, events) = mpsc::unbounded_channel();
        let (own, replica) = (own.clone(), replica.clone());
        let lane = Lane {
            own,
            peer: peer.clone(),
            replica,
            handshakes: handshakes.clone(),
            events,
            latest: None,
            is_unsaid: false,
        };
        highwater_net::spawn(lane.run());
        lanes.insert(peer.id, sender);
    }
    highwater_net::spawn(accept(listener, handshakes.clone(), own.id, lanes.clone()));
    lanes
}

async fn accept(
    mut listener: TcpListener,
    handshakes: Arc<Handshakes>,
    own: ServerId,
    lanes: HashMap<ServerId, mpsc::UnboundedSender<Event>>,
) {
    let lanes = Arc::new(lanes);
    loop {
        let (stream, address) = listener.accept("election").await;
        let (lanes, handshakes) = (lanes.clone(), handshakes.clone());
        highwater_net::spawn(async move {
            let greeting =
                |mut stream| async move { read_greeting(&mut stream).await.map(|number| (stream, number)) };
            let accepted = handshakes.accept(stream, address, greeting).await;
            if let Err(error) =
                accepted.and_then(|(connection, number)| greeted(connection, number, own, &lanes))
                && handshakes.log.allows()
            {
                tracing::warn!("closed an election connection from {address}: {error}");
            }
        });
    }
}

/// Notifies the lane of the peer that has greeted with this number.
fn greeted(
    connection: Connection,
    number: i64,
    own: ServerId,
    lanes: &HashMap<ServerId, mpsc::UnboundedSender<Event>>,
) -> io::Result<()> {
    let lane = u8::try_from(number).ok().and_then(|id| Some((id, lanes.get(&ServerId(id))?)));
    let Some((id, lane)) = lane else {
        let found = format!(
            "it claims to be server {number}, expected another member of this ensemble; check its myid"
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, found));
    };
    // Lanes stop only when the replica does.
    let _ = lane.send(if id > own.0 { Event::Called(connection) } else { Event::CallBack });
    Ok(())
}

async fn read_greeting(stream: &mut Stream) -> io::Result<i64> {
    let invalid = |found: String| Err(io::Error::new(io::ErrorKind::InvalidData, found));
    match stream.read_i64().await? {
        start if looks_like_tls(((start >> 32) as i32).to_be_bytes()) => {
            invalid("it sent TLS to a plaintext port: sslQuorum differs between the servers".to_owned())
        }
        number @ 0.. => Ok(number),
        VERSION_1 | VERSION_2 => {
            let number = stream.read_i64().await?;
            let length = stream.read_i32().await?;
            if !(1..=ADDRESS_MAX).contains(&length) {
                return invalid(format!("an address of {length} bytes, expected 1 to {ADDRESS_MAX}"));
            }
            // The address is ignored, since the configuration has it.
            let mut address = vec![0; usize::try_from(length).unwrap_or_default()];
            stream.read_exact(&mut address).await?;
            Ok(number)
        }
        version => invalid(format!("handshake version {version}, expected {VERSION_1} or {VERSION_2}")),
    }
}

impl Lane {
    async fn run(mut self) {
        let mut next = Next::Wait;
        loop {
            next = match next {
                Next::Wait => match self.events.recv().await {
                    Some(event) => self.take(event).unwrap_or(Next::Dial),
                    None => Next::End,
                },
                Next::Dial => self.dial().await,
                Next::Talk(stream) => self.talk(stream).await,
                Next::End => return,
            };
        }
    }

    /// Handles an event. Returns the next state, or `None` if the event only queued a notification.
    fn take(&mut self, event: Event) -> Option<Next> {
        match event {
            Event::Say(frame) => {
                self.latest = Some((frame, Instant::now()));
                self.is_unsaid = true;
                None
            }
            Event::Called(stream) => Some(Next::Talk(stream)),
            Event::CallBack => Some(Next::Dial),
        }
    }

    async fn dial(&mut self) -> Next {
        let (own, peer, handshakes) = (self.own.clone(), self.peer.clone(), self.handshakes.clone());
        let mut greeting = std::pin::pin!(greet(&handshakes, &own, &peer));
        loop {
            tokio::select! {
                biased;
                event = self.events.recv() => match event.map(|event| self.take(event)) {
                    // The peer connected first.
                    Some(Some(next @ Next::Talk(_))) => return next,
                    Some(_) => {}
                    None => return Next::End,
                },
                greeted = &mut greeting => return match greeted {
                    Ok(stream) if own.id > peer.id => Next::Talk(stream),
                    // The peer will connect back.
                    Ok(_) => Next::Wait,
                    Err(error) => {
                        tracing::debug!("server {} cannot be reached for an election: {error}", peer.id.0);
                        let unreachable = Input::Unreachable { server: peer.id };
                        match self.replica.tell(Job::Input(unreachable)).await {
                            Ok(()) => Next::Wait,
                            Err(_) => Next::End,
                        }
                    }
                },
            }
        }
    }

    /// Exchanges notifications until the connection closes or must be replaced.
    async fn talk(&mut self, Connection { mut stream, first }: Connection) -> Next {
        let is_looking = *self.replica.mode().borrow() == Mode::Looking;
        self.is_unsaid = self.latest.as_ref().is_some_and(|(_, since)| is_looking || since.elapsed() < YOUNG);
        let mut incoming = Incoming::new(FRAME_MAX);
        incoming.room().extend(first);
        loop {
            if std::mem::take(&mut self.is_unsaid)
                && let Some((frame, _)) = &self.latest
                && let Err(error) = write(&mut stream, frame).await
            {
                self.is_unsaid = true;
                tracing::debug!("sending to server {}: {error}", self.peer.id.0);
                return Next::Wait;
            }
            tokio::select! {
                biased;
                event = self.events.recv() => match event.map(|event| self.take(event)) {
                    Some(Some(next)) => return next,
                    Some(None) => {}
                    None => return Next::End,
                },
                read = stream.read_buf(incoming.room()) => {
                    if !matches!(read, Ok(1..)) {
                        return Next::Wait;
                    }
                    match self.hear(&mut incoming).await {
                        Ok(true) => {}
                        Ok(false) => return Next::End,
                        Err(length) if sasl::MAGIC.starts_with(&length.to_be_bytes()) => {
                            let id = self.peer.id.0;
                            tracing::warn!("server {id} began SASL unexpectedly: closed; check quorum.auth.enableSasl here");
                            return Next::Wait;
                        }
                        Err(length) => {
                            let id = self.peer.id.0;
                            tracing::warn!("server {id} sent {length} bytes, expected at most {FRAME_MAX}: closed");
                            return Next::Wait;
                        }
                    }
                }
            }
        }
    }

    /// Forwards received notifications to the replica. Returns whether the replica is still running.
    async fn hear(&self, incoming: &mut Incoming) -> Result<bool, i32> {
        while let Some(frame) = incoming.next_frame()? {
            let heard = Input::Notification { from: self.peer.id, frame };
            if self.replica.tell(Job::Input(heard)).await.is_err() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Connects and sends the handshake.
async fn greet(handshakes: &Handshakes, own: &Member, peer: &Member) -> io::Result<Connection> {
    let address = format!("{}:{}", bracketed(&own.host), own.election_port);
    let mut greeting = BytesMut::new();
    greeting.extend_from_slice(&VERSION_1.to_be_bytes());
    greeting.extend_from_slice(&i64::from(own.id.0).to_be_bytes());
    greeting.extend_from_slice(&u32::try_from(address.len()).unwrap_or_default().to_be_bytes());
    greeting.extend_from_slice(address.as_bytes());
    handshakes.connect(peer, peer.election_port, &greeting).await
}

async fn write(stream: &mut Stream, frame: &Bytes) -> io::Result<()> {
    let mut bytes = BytesMut::with_capacity(4 + frame.len());
    bytes.extend_from_slice(&u32::try_from(frame.len()).unwrap_or_default().to_be_bytes());
    bytes.extend_from_slice(frame);
    timeout(WRITE_TIMEOUT, send(stream, &bytes)).await.map_err(|_| io::ErrorKind::TimedOut)?
}
