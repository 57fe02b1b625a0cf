//! The line between a client and the service: forwards what they say to each other, message by message, and can stop at any.
//!
//! ```text
//! client ──► its own proxy for each server (127.0.0.1) ──────► the server
//!        ◄──                                              ◄──
//! ```
//! So a client can be cut off from any service, without root and without a word to either; an answer can be lost and its request not; and which events reached a client is
//! counted on the wire, whoever wrote the client. Of ZooKeeper's protocol it knows lengths, numbers of requests and their kinds.
//!
//! # What differs from a cable
//! A connection that the client gave up while it was cut off never comes to the server, not even late.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use highwater_conformance::scenario::Call;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

/// No message of a client or server is longer: a node has a mebibyte at most.
const FRAME_MAX: usize = 16 << 20;

/// What is known of a line, and what is wanted of it.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    /// Nothing arrives.
    pub(crate) isolated: bool,
    /// The next of these is held back.
    pub(crate) holding: Vec<Call>,
    /// What is held back.
    pub(crate) held: Vec<Call>,
    /// What of that may arrive now.
    pub(crate) released: Vec<Call>,
    /// What of that is lost.
    pub(crate) lost: Vec<Call>,
    /// Whether a node was seen to exist since an offer was made, or an event arrived: then it is watched.
    pub(crate) watches: bool,
    /// How many events have arrived.
    pub(crate) events: u64,
    /// The greatest zxid in an answer.
    pub(crate) zxid: u64,
    /// The session: its id and its password.
    pub(crate) session: Option<(i64, Vec<u8>)>,
}

/// One client's proxies to the servers. Dropping it closes all its connections.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) state: watch::Sender<State>,
    /// Where the client finds the servers.
    pub(crate) proxies: Vec<SocketAddr>,
    _proxies: JoinSet<()>,
}

impl Line {
    /// Opens a proxy to each of these servers, `HOST:PORT`.
    pub(crate) async fn open(servers: &[String]) -> io::Result<Self> {
        let state = watch::Sender::new(State::default());
        let (mut proxies, mut tasks) = (Vec::new(), JoinSet::new());
        for server in servers {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            proxies.push(listener.local_addr()?);
            tasks.spawn(attend(listener, server.clone(), state.clone()));
        }
        Ok(Self { state, proxies, _proxies: tasks })
    }
}

async fn attend(listener: TcpListener, server: String, state: watch::Sender<State>) {
    let mut connections = JoinSet::new();
    loop {
        // Who has gone is not kept.
        while connections.try_join_next().is_some() {}
        let Ok((near, _)) = listener.accept().await else { return };
        let (server, state) = (server.clone(), state.clone());
        connections.spawn(async move {
            // A connection that ends is none of the suite's business: the client will see to it.
            let _ = connect(near, &server, &state).await;
        });
    }
}

async fn connect(near: TcpStream, server: &str, state: &watch::Sender<State>) -> io::Result<()> {
    near.set_nodelay(true)?;
    let mut readers = JoinSet::new();
    let requests = Arc::new(Mutex::new(BTreeMap::new()));
    let way = |from_service: bool| Way {
        state: state.clone(),
        requests: requests.clone(),
        from_service,
        gone: Arc::new(AtomicBool::new(false)),
    };
    let (there, back) = (way(false), way(true));
    let (read, write_near) = near.into_split();
    let (sender, frames_there) = mpsc::unbounded_channel();
    readers.spawn(read_frames(read, sender, there.gone.clone()));
    there.open().await?;
    let far = TcpStream::connect(server).await?;
    far.set_nodelay(true)?;
    let (read, write_far) = far.into_split();
    let (sender, frames_back) = mpsc::unbounded_channel();
    readers.spawn(read_frames(read, sender, back.gone.clone()));
    tokio::select! {
        ended = there.forward(frames_there, write_far) => ended,
        ended = back.forward(frames_back, write_near) => ended,
    }
}

/// Reads frames as they come, so that it is known when the other side has gone.
async fn read_frames(mut from: OwnedReadHalf, to: mpsc::UnboundedSender<Vec<u8>>, gone: Arc<AtomicBool>) {
    while let Ok(length) = from.read_u32().await {
        let Some(length) = usize::try_from(length).ok().filter(|length| *length <= FRAME_MAX) else { break };
        let mut frame = vec![0; length];
        if from.read_exact(&mut frame).await.is_err() || to.send(frame).is_err() {
            break;
        }
    }
    gone.store(true, Ordering::SeqCst);
}

/// Whether a message that is held back is lost, once that is decided.
async fn fate(states: &mut watch::Receiver<State>, call: Call) -> bool {
    let is_decided = |state: &State| state.released.contains(&call) || state.lost.contains(&call);
    states.wait_for(is_decided).await.is_ok_and(|state| state.lost.contains(&call))
}

/// One way of a connection.
struct Way {
    state: watch::Sender<State>,
    /// What was asked, by number.
    requests: Arc<Mutex<BTreeMap<i32, Call>>>,
    from_service: bool,
    /// Whether whoever speaks has gone.
    gone: Arc<AtomicBool>,
}

impl Way {
    /// Waits until something can arrive. Nothing of who has gone meanwhile does.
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
        // The end arrives as all else does.
        self.open().await
    }

    /// Waits for what becomes of a message. Signs of life pass it by.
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
                is_lost = fate(&mut states, call) => {
                    self.state.send_modify(|state| {
                        let fates = if is_lost { &mut state.lost } else { &mut state.released };
                        fates.retain(|held| *held != call);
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
            // It is there, if this is no error.
            Some(Call::ExistsAnswer) if number::<4>(frame, 12) == Some([0; 4]) => {
                self.state.send_modify(|state| state.watches = true);
            }
            _ => {}
        }
        Ok(())
    }

    /// The first message of a connection is of another kind: the server tells which session it is.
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

/// What a message is.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    call: Option<Call>,
    is_ping: bool,
}

impl State {
    /// What is held back arrives, or is lost.
    pub(crate) fn release(&mut self, call: Call, is_lost: bool) {
        if let Some(place) = self.held.iter().position(|held| *held == call) {
            self.held.remove(place);
            if is_lost { &mut self.lost } else { &mut self.released }.push(call);
        }
    }

    /// Whether a message that comes now is held back; then it is.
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
