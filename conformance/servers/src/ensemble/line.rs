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

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use highwater_conformance_suite::scenario::Call;
use highwater_conformance_suite::targets::Fault;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::responses::Responses;

/// The maximum length of a client or server message. A znode holds at most 1 MiB.
const FRAME_MAX: usize = 16 << 20;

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
            "coordination/order/2: found that {found}; expected a response to each request, in order"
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
    let mut readers = JoinSet::new();
    let requests = Arc::new(Mutex::new(BTreeMap::new()));
    let way = |from_service: bool| Direction {
        state: state.clone(),
        requests: requests.clone(),
        from_service,
        gone: Arc::new(AtomicBool::new(false)),
    };
    let (there, back) = (way(false), way(true));
    let (read, write_near) = near.into_split();
    let (sender, frames_there) = mpsc::unbounded_channel();
    let responses = Arc::new(Mutex::new(Responses::default()));
    let expected = Arc::clone(&responses);
    readers.spawn(read_frames(read, sender, there.gone.clone(), move |frame| {
        frame.map(|frame| expected.lock().unwrap_or_else(PoisonError::into_inner).expect(frame)).is_ok()
    }));
    there.open().await?;
    let far = TcpStream::connect(server).await?;
    far.set_nodelay(true)?;
    let (read, write_far) = far.into_split();
    let (sender, frames_back) = mpsc::unbounded_channel();
    let (server, state) = (server.to_owned(), state.clone());
    readers.spawn(read_frames(read, sender, back.gone.clone(), move |frame| {
        let checked = frame.and_then(|it| responses.lock().unwrap_or_else(PoisonError::into_inner).check(it));
        let Err(found) = checked else { return true };
        state.send_modify(|state| _ = state.invalid.get_or_insert(format!("{server} sent {found}")));
        false
    }));
    tokio::select! {
        ended = there.forward(frames_there, write_far) => ended,
        ended = back.forward(frames_back, write_near) => ended,
    }
}

/// Reads frames eagerly, so that a disconnect of the other side is noticed. It goes on as long as `accepts` does, which gets each frame or
/// why it cannot be read.
async fn read_frames(
    mut from: OwnedReadHalf,
    to: mpsc::UnboundedSender<Vec<u8>>,
    gone: Arc<AtomicBool>,
    accepts: impl Fn(Result<&[u8], String>) -> bool,
) {
    while let Ok(length) = from.read_i32().await {
        let Some(length) = usize::try_from(length).ok().filter(|length| *length <= FRAME_MAX) else {
            accepts(Err(format!("a frame of {length} bytes")));
            break;
        };
        let mut frame = vec![0; length];
        if from.read_exact(&mut frame).await.is_err() || !accepts(Ok(&frame)) || to.send(frame).is_err() {
            break;
        }
    }
    gone.store(true, Ordering::SeqCst);
}

/// Waits until a held message is released or dropped. Returns whether it is dropped.
async fn is_dropped(states: &mut watch::Receiver<State>, call: Call) -> bool {
    let is_decided = |state: &State| state.released.contains(&call) || state.lost.contains(&call);
    states.wait_for(is_decided).await.is_ok_and(|state| state.lost.contains(&call))
}

/// One direction of a connection.
struct Direction {
    state: watch::Sender<State>,
    /// The kind of each request, by xid.
    requests: Arc<Mutex<BTreeMap<i32, Call>>>,
    from_service: bool,
    /// Whether the sender has disconnected.
    gone: Arc<AtomicBool>,
}

impl Direction {
    /// Waits until the line is not isolated. Fails if the sender has disconnected in the meantime.
    async fn open(&self) -> io::Result<()> {
        if !self.state.borrow().isolated {
            return Ok(());
        }
        let _ = self.state.subscribe().wait_for(|state| !state.isolated).await;
        if self.gone.load(Ordering::SeqCst) { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    async fn forward(
        &self,
        mut frames: mpsc::UnboundedReceiver<Vec<u8>>,
        mut to: OwnedWriteHalf,
    ) -> io::Result<()> {
        let mut is_first = true;
        while let Some(frame) = frames.recv().await {
            let seen = if is_first { self.greet(&frame) } else { self.look(&frame) };
            is_first = false;
            let mut behind = Vec::new();
            if let Some(call) = seen.call
                && self.state.send_if_modified(|state| state.holds(call))
            {
                self.hold(call, &mut frames, &mut to, &mut behind).await?;
            }
            self.send(&frame, &seen, &mut to).await?;
            for frame in behind {
                let seen = self.look(&frame);
                self.send(&frame, &seen, &mut to).await?;
            }
        }
        // The close is delayed by isolation like everything else.
        self.open().await
    }

    /// Holds a message until it is released or dropped. Pings overtake it.
    async fn hold(
        &self,
        call: Call,
        frames: &mut mpsc::UnboundedReceiver<Vec<u8>>,
        to: &mut OwnedWriteHalf,
        behind: &mut Vec<Vec<u8>>,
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
                Some(frame) = frames.recv() => {
                    let seen = self.look(&frame);
                    if seen.is_ping { self.send(&frame, &seen, to).await? } else { behind.push(frame) }
                }
            }
        }
    }

    async fn send(&self, frame: &[u8], seen: &Seen, to: &mut OwnedWriteHalf) -> io::Result<()> {
        self.open().await?;
        let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
        to.write_all(&[&length.to_be_bytes(), frame].concat()).await?;
        match seen.call {
            Some(Call::Event) => self.state.send_modify(|state| {
                state.events += 1;
                state.watches = false;
            }),
            Some(Call::CreateAnswer) => self.state.send_modify(|state| state.watches = false),
            // The znode exists if there is no error code.
            Some(Call::ExistsAnswer) if number::<4>(frame, 12) == Some([0; 4]) => {
                self.state.send_modify(|state| state.watches = true);
            }
            _ => {}
        }
        Ok(())
    }

    /// Handles the first message of a connection, which has a different format. The server's gives the
    /// session.
    fn greet(&self, frame: &[u8]) -> Seen {
        if self.from_service
            && let (Some(id), Some(password)) = (number::<8>(frame, 8), frame.get(20..36))
        {
            let session = Some((i64::from_be_bytes(id), password.to_vec()));
            self.state.send_modify(|state| state.session = session);
        }
        Seen::default()
    }

    fn look(&self, frame: &[u8]) -> Seen {
        let (Some(request), Some(kind)) = (number::<4>(frame, 0), number::<4>(frame, 4)) else {
            return Seen::default();
        };
        let request = i32::from_be_bytes(request);
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.from_service {
            let kind = i32::from_be_bytes(kind);
            let call = match kind {
                1 | 15 => Some(Call::Create),
                3 => Some(Call::Exists),
                8 | 12 => Some(Call::Children),
                _ => None,
            };
            requests.extend(call.map(|call| (request, call)));
            return Seen { call, is_ping: kind == 11 };
        }
        if let Some(zxid) = number::<8>(frame, 4).map(u64::from_be_bytes).filter(|zxid| *zxid < u64::MAX / 2)
        {
            self.state.send_if_modified(|state| {
                state.zxid = state.zxid.max(zxid);
                false
            });
        }
        let call = match request {
            -1 => Some(Call::Event),
            request => requests.remove(&request).and_then(|call| match call {
                Call::Create => Some(Call::CreateAnswer),
                Call::Exists => Some(Call::ExistsAnswer),
                Call::Children => Some(Call::ChildrenAnswer),
                _ => None,
            }),
        };
        Seen { call, is_ping: request == -2 }
    }
}

/// The classification of a message.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    call: Option<Call>,
    is_ping: bool,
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

fn number<const N: usize>(frame: &[u8], at: usize) -> Option<[u8; N]> {
    frame.get(at..at + N)?.try_into().ok()
}
