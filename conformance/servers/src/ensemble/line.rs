//! The line between a client and the service: a proxy that forwards their traffic message by message, and can
//! stop at any message.
//!
//! ```text
//! client ──► its own proxy for each server (127.0.0.1) ──────► the server
//!        ◄──                                              ◄──
//! ```
//! This can cut a client off from any service without root and without either side being told. It can drop a
//! response but not its request. It also counts a client's events on the wire, whoever wrote the client. A
//! response that cannot be decoded closes its connection, and is a violation.
//!
//! # Difference from a real network
//! A connection that the client abandoned while it was cut off never reaches the server, not even late.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use highwater_conformance_suite::scenario::Call;
use highwater_conformance_suite::targets::Fault;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::frames::{Frames, Seen};

/// The maximum length of a client or server message. A znode holds at most 1 MiB.
const FRAME_MAX: usize = 16 << 20;

/// How many frames may wait in a direction. A scenario needs a few, and a server that floods events must not fill the memory.
const QUEUE_MAX: usize = 256;

/// A line's observed state and its controls.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    /// Whether all traffic is blocked.
    pub(crate) isolated: bool,
    /// The next message that matches each of these is held back.
    pub(crate) holding: Vec<Call>,
    /// The messages that are held back.
    pub(crate) held: Vec<Call>,
    /// The held messages that may now be delivered.
    pub(crate) released: Vec<Call>,
    /// The held messages that are dropped.
    pub(crate) lost: Vec<Call>,
    /// Whether a watch is set: a znode was seen to exist since the last offer or event.
    pub(crate) watches: bool,
    /// How many events have arrived.
    pub(crate) events: u64,
    /// The highest zxid in any response.
    pub(crate) zxid: u64,
    /// The session's id and password.
    pub(crate) session: Option<(i64, Vec<u8>)>,
    /// The first invalid frame, and the server that sent it.
    invalid: Option<String>,
}

/// One client's proxies to the servers. Dropping it closes all its connections.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) state: watch::Sender<State>,
    /// The addresses that the client connects to.
    proxies: Vec<SocketAddr>,
    tasks: JoinSet<()>,
}

impl Line {
    /// Opens a proxy to each of these servers, given as `HOST:PORT`.
    pub(crate) async fn open(servers: &[String]) -> Result<Self, Fault> {
        let broken = |error| Fault::Broken(format!("cannot open a proxy for a client: {error}"));
        let state = watch::Sender::new(State::default());
        let (mut proxies, mut tasks) = (Vec::new(), JoinSet::new());
        for server in servers {
            let listener = TcpListener::bind("127.0.0.1:0").await.map_err(broken)?;
            proxies.push(listener.local_addr().map_err(broken)?);
            tasks.spawn(attend(listener, server.clone(), state.clone()));
        }
        Ok(Self { state, proxies, tasks })
    }

    /// The addresses of its proxies, as a client takes them.
    pub(crate) fn connect_string(&self) -> String {
        Vec::from_iter(self.proxies.iter().map(ToString::to_string)).join(",")
    }

    /// Lets its proxies run until the runtime ends, so that a session that is dropped with it still closes.
    pub(crate) fn detached(mut self) -> Self {
        self.tasks.detach_all();
        self
    }

    /// # Errors
    /// If a server has sent an invalid frame.
    pub(crate) fn check(&self) -> Result<(), Fault> {
        let Some(found) = self.state.borrow().invalid.clone() else { return Ok(()) };
        Err(Fault::Violated(format!(
            "coordination/order/2: found {found}; expected a response to each request, in order"
        )))
    }
}

async fn attend(listener: TcpListener, server: String, state: watch::Sender<State>) {
    let mut connections = JoinSet::new();
    loop {
        // Reap finished connections.
        while connections.try_join_next().is_some() {}
        let Ok((near, _)) = listener.accept().await else { return };
        let (server, state) = (server.clone(), state.clone());
        connections.spawn(async move {
            // The suite ignores a connection that ends. The client handles it.
            let _ = connect(near, &server, &state).await;
        });
    }
}

async fn connect(near: TcpStream, server: &str, state: &watch::Sender<State>) -> io::Result<()> {
    near.set_nodelay(true)?;
    let (mut readers, decoder) = (JoinSet::new(), Arc::new(Mutex::new(Frames::default())));
    let [there, back] = [(); 2].map(|()| Direction { state: state.clone(), gone: Arc::default() });
    let (read, write_near) = near.into_split();
    let (sender, frames_there) = mpsc::channel(QUEUE_MAX);
    let (direction, requests) = (there.clone(), Arc::clone(&decoder));
    readers.spawn(async move {
        // The client is the suite's own.
        _ = direction.read(read, &sender, |frame| Ok(lock(&requests).request(frame))).await;
    });
    there.open().await?;
    let far = TcpStream::connect(server).await?;
    far.set_nodelay(true)?;
    let (read, write_far) = far.into_split();
    let (sender, frames_back) = mpsc::channel(QUEUE_MAX);
    let (direction, server) = (back.clone(), server.to_owned());
    readers.spawn(async move {
        // The client sees its connection end only after this.
        if let Err(found) = direction.read(read, &sender, |frame| lock(&decoder).response(frame)).await {
            direction.state.send_modify(|it| _ = it.invalid.get_or_insert(format!("{server} sent {found}")));
        }
    });
    tokio::select! {
        ended = there.forward(frames_there, write_far) => ended,
        ended = back.forward(frames_back, write_near) => ended,
    }
}

fn lock(decoder: &Mutex<Frames>) -> MutexGuard<'_, Frames> {
    decoder.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits until a held message is released or dropped. Returns whether it is dropped.
async fn is_dropped(states: &mut watch::Receiver<State>, call: Call) -> bool {
    let is_decided = |state: &State| state.released.contains(&call) || state.lost.contains(&call);
    states.wait_for(is_decided).await.is_ok_and(|state| state.lost.contains(&call))
}

/// A frame without its length.
type Frame = (Vec<u8>, Seen);

/// One direction of a connection.
#[derive(Clone)]
struct Direction {
    state: watch::Sender<State>,
    /// Whether the sender has disconnected.
    gone: Arc<AtomicBool>,
}

impl Direction {
    /// Reads frames eagerly, so that a disconnect of the other side is noticed.
    ///
    /// # Errors
    /// What was sent instead of a valid frame.
    async fn read(
        &self,
        mut from: OwnedReadHalf,
        to: &mpsc::Sender<Frame>,
        decode: impl Fn(&[u8]) -> Result<Seen, String>,
    ) -> Result<(), String> {
        scopeguard::defer! { self.gone.store(true, Ordering::SeqCst); }
        while let Ok(length) = from.read_i32().await {
            let valid = usize::try_from(length).ok().filter(|length| *length <= FRAME_MAX);
            let mut frame = vec![0; valid.ok_or_else(|| format!("a frame of {length} bytes"))?];
            if from.read_exact(&mut frame).await.is_err() {
                break;
            }
            let seen = decode(&frame)?;
            if to.send((frame, seen)).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Waits until the line is not isolated. Fails if the sender has disconnected in the meantime.
    async fn open(&self) -> io::Result<()> {
        if !self.state.borrow().isolated {
            return Ok(());
        }
        let _ = self.state.subscribe().wait_for(|state| !state.isolated).await;
        if self.gone.load(Ordering::SeqCst) { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    async fn forward(&self, mut frames: mpsc::Receiver<Frame>, mut to: OwnedWriteHalf) -> io::Result<()> {
        while let Some(frame) = frames.recv().await {
            self.note(&frame.1);
            let mut behind = Vec::new();
            if let Some(call) = frame.1.call
                && self.state.send_if_modified(|state| state.holds(call))
            {
                self.hold(call, &mut frames, &mut to, &mut behind).await?;
            }
            for frame in std::iter::once(frame).chain(behind) {
                self.send(frame, &mut to).await?;
            }
        }
        // The close is delayed by isolation like everything else.
        self.open().await
    }

    /// Holds a message until it is released or dropped. Pings overtake it.
    async fn hold(
        &self,
        call: Call,
        frames: &mut mpsc::Receiver<Frame>,
        to: &mut OwnedWriteHalf,
        behind: &mut Vec<Frame>,
    ) -> io::Result<()> {
        let mut states = self.state.subscribe();
        loop {
            tokio::select! {
                is_lost = is_dropped(&mut states, call) => {
                    self.state.send_modify(|state| {
                        let outcomes = if is_lost { &mut state.lost } else { &mut state.released };
                        outcomes.retain(|held| *held != call);
                    });
                    return if is_lost { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) };
                }
                Some(frame) = frames.recv(), if behind.len() < QUEUE_MAX => {
                    self.note(&frame.1);
                    if frame.1.is_ping { self.send(frame, to).await? } else { behind.push(frame) }
                }
            }
        }
    }

    async fn send(&self, (frame, seen): Frame, to: &mut OwnedWriteHalf) -> io::Result<()> {
        self.open().await?;
        let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
        to.write_all(&[&length.to_be_bytes()[..], &frame].concat()).await?;
        match seen.call {
            Some(Call::Event) => self.state.send_modify(|state| {
                state.events += 1;
                state.watches = false;
            }),
            Some(Call::CreateAnswer) => self.state.send_modify(|state| state.watches = false),
            Some(Call::ExistsAnswer) if !seen.is_error => {
                self.state.send_modify(|state| state.watches = true);
            }
            _ => {}
        }
        Ok(())
    }

    /// Keeps what a frame says about the session, even if it is then held.
    fn note(&self, seen: &Seen) {
        self.state.send_if_modified(|state| {
            state.zxid = state.zxid.max(seen.zxid);
            state.session = seen.session.clone().or(state.session.take());
            false
        });
    }
}

impl State {
    /// Releases or drops a held message.
    pub(crate) fn release(&mut self, call: Call, is_lost: bool) {
        if let Some(place) = self.held.iter().position(|held| *held == call) {
            self.held.remove(place);
            if is_lost { &mut self.lost } else { &mut self.released }.push(call);
        }
    }

    /// Holds back an incoming message if a hold is waiting for it. Returns whether it did.
    fn holds(&mut self, call: Call) -> bool {
        let Some(place) = self.holding.iter().position(|held| *held == call) else { return false };
        self.holding.remove(place);
        self.held.push(call);
        true
    }
}
