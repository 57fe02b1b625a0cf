//! Forwards one connection message by message, and applies the rules.

use std::io;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use highwater_net::{OwnedReadHalf, OwnedWriteHalf, TcpStream};
use highwater_supervisor::proxy::{Connection, Direction, Forwarding};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, sleep_until, timeout};

use crate::arrivals::Arrivals;
use crate::checks::Link;
use crate::message::{Kind, Message, Peer, Side};
use crate::messages::{Holding, Shared};
use crate::protocols::{Decoded, Frame, Next, Recognised, recognise};
use crate::rule::Action;
use crate::{Rule, lock};

/// How many bytes are read at a time. Longer messages count as large.
const BUFFER: usize = 64 << 10;

/// Longer messages are streamed.
const MESSAGE_MAX: usize = 16 << 20;

/// How much of a message that is streamed is read first. It includes the header.
const START: usize = 512;

/// How long the first bytes of a connection wait for the rest that tells its protocol.
const RECOGNISING: Duration = Duration::from_secs(1);

/// How long a new connection for one request waits for the response.
const RESPONDING: Duration = Duration::from_secs(2);

impl Shared {
    pub(crate) fn forward(
        self: Arc<Self>,
        connection: Arc<Connection>,
        read: Vec<u8>,
        ends: [TcpStream; 2],
    ) -> Forwarding {
        Box::pin(async move {
            let link = Link::new(connection.receiver(), connection.target(), connection.accepted());
            let state = Mutex::new(State { protocol: Recognised::Incomplete, link });
            let both = Both { shared: self, connection, state, closed: watch::Sender::new([false; 2]) };
            let [(from_dialler, to_dialler), (from_server, to_server)] = ends.map(TcpStream::into_split);
            let there = Pump::new(&both, Direction::There, from_dialler, to_server, &read);
            let back = Pump::new(&both, Direction::Back, from_server, to_dialler, &[]);
            tokio::try_join!(there.run(), back.run()).map(drop)
        })
    }
}

/// What the two directions of a connection share.
struct Both {
    shared: Arc<Shared>,
    connection: Arc<Connection>,
    state: Mutex<State>,
    /// For each direction, whether its sender has closed the connection.
    closed: watch::Sender<[bool; 2]>,
}

struct State {
    protocol: Recognised,
    link: Link,
}

/// Why a direction ends.
enum End {
    /// Its sender has closed the connection.
    Sender,
    /// Its receiver has.
    Receiver,
    /// The proxy closes the connection at both ends.
    Abort(io::Error),
}

/// One direction of a connection.
struct Pump<'a> {
    both: &'a Both,
    direction: Direction,
    from: OwnedReadHalf,
    to: OwnedWriteHalf,
    incoming: BytesMut,
    arrivals: Arrivals,
    /// How many bytes pass before the next message begins.
    unframed: usize,
    /// Small messages that are written together.
    outgoing: Vec<u8>,
}

impl<'a> Pump<'a> {
    fn new(
        both: &'a Both,
        direction: Direction,
        from: OwnedReadHalf,
        to: OwnedWriteHalf,
        read: &[u8],
    ) -> Self {
        let (incoming, mut arrivals) = (read.into(), Arrivals::default());
        arrivals.note(0, read.len(), Instant::now());
        Self { both, direction, from, to, incoming, arrivals, unframed: 0, outgoing: Vec::new() }
    }

    async fn run(mut self) -> io::Result<()> {
        let end = loop {
            if let Err(end) = self.step().await {
                break end;
            }
        };
        match end {
            End::Abort(error) => return Err(error),
            End::Receiver => {
                self.both.closed.send_modify(|closed| closed[1 - self.direction as usize] = true)
            }
            End::Sender => {
                // A message may have been cut short. An error here means that the receiver has closed too.
                let _ = self.to.write_all(&self.incoming).await;
            }
        }
        // Dropping `to` passes the close on, and the other direction ends with the response to that.
        Ok(())
    }

    /// Passes the next message or the next bytes on, or reads more.
    async fn step(&mut self) -> Result<(), End> {
        if self.incoming.is_empty() {
            return self.fill().await;
        }
        if self.unframed > 0 {
            let bytes = self.incoming.split_to(self.unframed.min(self.incoming.len()));
            self.unframed -= bytes.len();
            return self.send(&bytes).await;
        }
        match self.next() {
            None => {
                let before = self.incoming.len();
                if timeout(RECOGNISING, self.read()).await.is_err() || self.incoming.len() == before {
                    lock(&self.both.state).protocol = Recognised::Unknown;
                }
                self.until_open().await?;
            }
            Some(Next::Incomplete) => self.fill().await?,
            Some(Next::Bytes(count)) => self.unframed = count,
            Some(Next::Malformed) => self.unframed = usize::MAX,
            Some(Next::Message { length, needs_body }) => {
                let (frame, permit) = self.take(length, needs_body).await?;
                self.handle(frame, permit).await?;
            }
        }
        Ok(())
    }

    /// What the incoming bytes are. `None` if they are too few to tell the protocol.
    fn next(&mut self) -> Option<Next> {
        let mut state = lock(&self.both.state);
        if matches!(state.protocol, Recognised::Incomplete) {
            state.protocol = match self.direction {
                Direction::There => recognise(&self.incoming, &self.both.shared.topics),
                Direction::Back => Recognised::Unknown,
            };
        }
        let next = match &mut state.protocol {
            Recognised::Incomplete => return None,
            Recognised::Unknown => return Some(Next::Malformed),
            Recognised::Known(protocol) => protocol.next(self.direction, &self.incoming),
        };
        if next == Next::Malformed {
            lock(&self.both.shared.checks).lose_sight_of(&state.link);
            state.protocol = Recognised::Unknown;
        }
        Some(next)
    }

    /// Reads a message, or only its start if the rest is not needed or does not fit into memory.
    async fn take(
        &mut self,
        length: usize,
        needs_body: bool,
    ) -> Result<(Frame, Option<OwnedSemaphorePermit>), End> {
        let shared = &self.both.shared;
        let is_wanted = (needs_body || shared.has_rules()) && length <= MESSAGE_MAX;
        let reserve = || shared.large_bytes.clone().try_acquire_many_owned(length as u32).ok();
        let permit = (is_wanted && length > BUFFER).then(reserve).flatten();
        let fits = permit.is_some() || is_wanted && length <= BUFFER;
        let taken = if fits { length } else { length.min(START) };
        self.incoming.reserve(taken.saturating_sub(self.incoming.len()));
        while self.incoming.len() < taken {
            self.fill().await?;
        }
        self.unframed = length - taken;
        let bytes = self.incoming.split_to(taken).freeze();
        if permit.is_some() {
            // Let go of the large buffer.
            self.incoming = self.incoming[..].into();
        }
        Ok((Frame { bytes, is_whole: taken == length }, permit))
    }

    async fn handle(&mut self, frame: Frame, permit: Option<OwnedSemaphorePermit>) -> Result<(), End> {
        let (shared, has_rules) = (&self.both.shared, self.both.shared.has_rules());
        let (decoded, dialler) = {
            let State { protocol, link } = &mut *lock(&self.both.state);
            let (decoded, dialler) = match protocol {
                Recognised::Known(known) => {
                    (known.decode(self.direction, &frame, has_rules), known.dialler())
                }
                _ => (Decoded::Unknown, None),
            };
            let mut checks = lock(&shared.checks);
            let dialler = dialler.and_then(|id| checks.node(id));
            if let Decoded::Message(message) = &decoded {
                checks.observe(link, dialler, self.direction, message);
            }
            (decoded, dialler)
        };
        match decoded {
            Decoded::Message(message) if has_rules => {
                self.apply_rules(&message, dialler, frame, permit).await
            }
            Decoded::Refusal(refusal) if frame.is_whole => self.send(&refusal).await,
            _ => self.send(&frame.bytes).await,
        }
    }

    /// The sender and the receiver, given the dialler and the server.
    fn ordered<T>(&self, dialler: T, server: T) -> (T, T) {
        if self.direction == Direction::There { (dialler, server) } else { (server, dialler) }
    }

    async fn apply_rules(
        &mut self,
        message: &Message,
        dialler: Option<i32>,
        frame: Frame,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<(), End> {
        let Both { shared, connection, .. } = self.both;
        let server = Peer::Node(connection.receiver());
        let (from, to) = self.ordered(dialler.map(Peer::Node), Some(server));
        if !shared.may_match(message, from, to) {
            return self.send(&frame.bytes).await;
        }
        self.flush().await?;
        let dialler = if dialler.is_some() { dialler } else { connection.sender().await };
        let peers = self.ordered(dialler.map_or(Peer::Client, Peer::Node), server);
        let Some((action, bytes, holding)) =
            shared.apply(message, peers, |rule| self.prepare(rule, message, &frame))
        else {
            return self.send(&frame.bytes).await;
        };
        let is_kafka_request = matches!(message.kind, Kind::Api(_)) && message.side == Some(Side::Request);
        let resend =
            (is_kafka_request && frame.is_whole && !matches!(action, Action::Error(_))).then(|| Resend {
                shared: shared.clone(),
                connection: connection.clone(),
                // A small frame shares its buffer with others.
                request: if permit.is_some() { bytes.clone() } else { Bytes::copy_from_slice(&bytes) },
                _permit: permit,
            });
        match (action, holding) {
            (Action::Drop, _) => Err(End::Abort(io::ErrorKind::ConnectionAborted.into())),
            (Action::Hold, Some(holding)) => self.hold(&bytes, holding, None, resend).await,
            (Action::Delay(time), Some(holding)) => {
                let due = self.arrivals.time(self.incoming.len()) + time;
                self.hold(&bytes, holding, Some(due), resend).await
            }
            (Action::Repeat | Action::Copy, holding) => {
                self.send(&bytes).await?;
                let Some(resend) = resend else { return self.send(&bytes).await };
                self.flush().await?;
                match holding {
                    Some(holding) => drop(highwater_net::spawn(resend.when_released(holding, None))),
                    None => resend.spawn().await,
                }
                Ok(())
            }
            _ => self.send(&bytes).await,
        }
    }

    /// The bytes to send for a message under a rule. `None` if the rule cannot be applied to it.
    fn prepare(&self, rule: &Rule, message: &Message, frame: &Frame) -> Option<Bytes> {
        match (rule.action, &mut lock(&self.both.state).protocol) {
            (Action::Error(_) | Action::Shift(_) | Action::Repeat | Action::Copy, _) if !frame.is_whole => {
                None
            }
            (Action::Error(error), Recognised::Known(protocol)) => match message.side {
                Some(Side::Request) => protocol.refuse(frame, error),
                _ => protocol.fail(frame, error, &rule.chosen(message)),
            },
            (Action::Shift(offsets), Recognised::Known(protocol)) => {
                protocol.shift(frame, offsets, &rule.chosen(message))
            }
            (Action::Error(_) | Action::Shift(_), _) => None,
            _ => Some(frame.bytes.clone()),
        }
    }

    /// Holds a message, and those behind it, until it is released, dropped or due. A request that can be sent again
    /// outlives its connection.
    async fn hold(
        &mut self,
        bytes: &[u8],
        mut holding: Holding,
        due: Option<Instant>,
        resend: Option<Resend>,
    ) -> Result<(), End> {
        let (own, mut closed) = (self.direction as usize, self.both.closed.subscribe());
        let confirm = loop {
            let has_closed = *closed.borrow_and_update();
            let (sender, receiver) = (has_closed[own], has_closed[1 - own]);
            if receiver || sender && resend.is_some() {
                match resend {
                    Some(resend) => drop(highwater_net::spawn(resend.when_released(holding, due))),
                    None if due.is_some() => self.both.shared.unlist(holding.id),
                    None => {}
                }
                self.incoming.clear();
                self.until_open().await?;
                return Err(if receiver { End::Receiver } else { End::Sender });
            }
            tokio::select! {
                biased;
                released = until_released(&self.both.shared, &mut holding, due) => break released,
                _ = closed.changed() => {}
                // Reading on shows whether the sender gives up.
                () = self.read(), if !sender && self.incoming.len() < BUFFER => {}
            }
        };
        let confirm = confirm.ok_or_else(|| End::Abort(io::ErrorKind::ConnectionAborted.into()))?;
        // This message has crossed the link already. Those behind it have not.
        self.write(bytes).await?;
        let _ = confirm.send(());
        self.until_open().await
    }

    fn has_sender_closed(&self) -> bool {
        self.both.closed.borrow()[self.direction as usize]
    }

    /// Reads once, and notes if the sender has closed the connection.
    async fn read(&mut self) {
        if self.incoming.capacity() - self.incoming.len() < START {
            self.incoming.reserve(BUFFER);
        }
        match self.from.read_buf(&mut self.incoming).await {
            Ok(count @ 1..) => self.arrivals.note(self.incoming.len() - count, count, Instant::now()),
            _ => self.both.closed.send_modify(|closed| closed[self.direction as usize] = true),
        }
    }

    /// Reads more bytes, and waits until they have crossed the link.
    async fn fill(&mut self) -> Result<(), End> {
        self.flush().await?;
        let before = self.incoming.len();
        self.arrivals.clear();
        self.read().await;
        self.until_open().await?;
        if self.incoming.len() == before && self.has_sender_closed() { Err(End::Sender) } else { Ok(()) }
    }

    async fn until_open(&self) -> Result<(), End> {
        self.both.connection.until_open(self.direction).await.map_err(End::Abort)
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), End> {
        if self.outgoing.len() + bytes.len() <= BUFFER {
            self.outgoing.extend_from_slice(bytes);
            return Ok(());
        }
        self.flush().await?;
        self.write(bytes).await
    }

    async fn flush(&mut self) -> Result<(), End> {
        let mut outgoing = std::mem::take(&mut self.outgoing);
        let written = self.write(&outgoing).await;
        outgoing.clear();
        self.outgoing = outgoing;
        written
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), End> {
        self.to.write_all(bytes).await.map_err(|_| End::Receiver)?;
        self.both.connection.count(bytes.len());
        Ok(())
    }
}

/// Waits until a message is released or due, and returns where to confirm its delivery. `None` if it is dropped.
async fn until_released(
    shared: &Shared,
    holding: &mut Holding,
    due: Option<Instant>,
) -> Option<mpsc::Sender<()>> {
    tokio::select! {
        biased;
        released = &mut holding.release => released.ok(),
        () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
            shared.unlist(holding.id);
            Some(mpsc::channel().0)
        }
    }
}

/// A request of Kafka's protocol that is sent on a connection of its own. Nobody gets the response.
struct Resend {
    shared: Arc<Shared>,
    connection: Arc<Connection>,
    request: Bytes,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Resend {
    async fn spawn(self) {
        let turn = self.shared.repeats.clone().acquire_owned().await;
        highwater_net::spawn(async move {
            self.send(mpsc::channel().0).await;
            drop(turn);
        });
    }

    async fn when_released(self, mut holding: Holding, due: Option<Instant>) {
        if let Some(confirm) = until_released(&self.shared, &mut holding, due).await {
            let _turn = self.shared.repeats.acquire().await;
            self.send(confirm).await;
        }
    }

    /// If the receiver is down, the request is lost and not confirmed.
    async fn send(&self, confirm: mpsc::Sender<()>) {
        let Ok(mut server) = self.connection.dial().await else { return };
        if let Ok(Ok(())) = timeout(RESPONDING, server.write_all(&self.request)).await {
            // A server may abandon a request whose connection has closed.
            let _ = timeout(RESPONDING, server.read_u8()).await;
            let _ = confirm.send(());
        }
    }
}
