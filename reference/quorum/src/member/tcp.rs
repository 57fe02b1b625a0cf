//! Kafka's protocol over TCP, client and server.
//!
//! - There are two connections to each member, opened on demand: one for votes and announcements, and one for
//!   fetches, which are long polls. Each has one request in flight at a time.
//! - A frame's length prefix is not trusted: the buffer grows as bytes arrive.
//! - A connection that sends invalid data is closed and the reason is logged. Other connections are
//!   unaffected.

use std::collections::HashMap;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::NodeId;
use highwater_core::quorum::Request;
use highwater_wire::Str;
use highwater_wire::frame::Frame;
use highwater_wire::header::{ApiHeader, correlation_of};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::{Inbox, Transport};
use crate::config::Config;
use crate::kafka::{self, DecodedRequest, SenderInfo};

/// The maximum size of a quorum request.
const REQUEST_MAX: usize = 1 << 20;

/// The maximum size of a response, excluding its records.
const RESPONSE_BESIDE: usize = 1 << 20;

/// The maximum number of inbound connections served at a time.
const CONNECTIONS_MAX: usize = 256;

/// How long the listener backs off when the system runs out of sockets.
const REST: Duration = Duration::from_millis(100);

/// Resolves a member to `host:port`. Called for each new connection.
pub type Addresses = Arc<dyn Fn(NodeId) -> io::Result<String> + Send + Sync>;

/// A transport over TCP, without encryption or authentication. Use it only on a trusted network.
pub struct Tcp {
    shared: Arc<Shared>,
    runtime: Handle,
    listener: Option<TcpListener>,
    accepting: Option<AbortHandle>,
    inbox: Option<Inbox>,
    lanes: HashMap<(NodeId, Lane), mpsc::UnboundedSender<(u64, Request)>>,
}

struct Shared {
    addresses: Addresses,
    sender_info: SenderInfo,
    timeout: Duration,
    response_max: usize,
}

/// Kinds of traffic that must not queue behind each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Lane {
    Votes,
    Fetches,
}

impl fmt::Debug for Tcp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tcp").field("listener", &self.listener).finish_non_exhaustive()
    }
}

impl Tcp {
    /// Serves other members on `listener`, and connects to them using `addresses`. Must be called on a tokio
    /// runtime, which it keeps using.
    pub fn new(config: &Config, listener: TcpListener, addresses: Addresses) -> Self {
        let sender_info = SenderInfo {
            cluster: Str::from(config.cluster_id.clone()),
            name: Str::from(format!("highwater-quorum-{}", config.id.0)),
            snapshot_bytes_max: i32::try_from(config.fetch_bytes_max).unwrap_or(i32::MAX),
        };
        // A single batch may exceed the requested size.
        let longest = (config.fetch_bytes_max as usize).max(config.record_bytes_max.saturating_mul(2));
        let shared = Shared {
            addresses,
            sender_info,
            timeout: config.request_timeout,
            response_max: longest.saturating_add(RESPONSE_BESIDE),
        };
        Self {
            shared: Arc::new(shared),
            runtime: Handle::current(),
            listener: Some(listener),
            accepting: None,
            inbox: None,
            lanes: HashMap::new(),
        }
    }

    /// Addresses that never change, as `host:port`.
    pub fn fixed(addresses: impl IntoIterator<Item = (i32, String)>) -> Addresses {
        let known: HashMap<i32, String> = addresses.into_iter().collect();
        Arc::new(move |NodeId(id)| {
            let found = known.get(&id).cloned();
            let unknown = || format!("member {id} has no address: give one for each voter");
            found.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, unknown()))
        })
    }
}

impl Transport for Tcp {
    fn start(&mut self, inbox: Inbox) {
        self.inbox = Some(inbox.clone());
        if let Some(listener) = self.listener.take() {
            let cluster = self.shared.sender_info.cluster.clone();
            self.accepting = Some(self.runtime.spawn(accept(listener, inbox, cluster)).abort_handle());
        }
    }

    fn send(&mut self, to: NodeId, correlation: u64, request: Request) {
        let Some(inbox) = &self.inbox else { return };
        let lane = match request {
            Request::Fetch(_) | Request::FetchSnapshot(_) => Lane::Fetches,
            _ => Lane::Votes,
        };
        let sender = self.lanes.entry((to, lane)).or_insert_with(|| {
            let (sender, requests) = mpsc::unbounded_channel();
            self.runtime.spawn(run_lane(self.shared.clone(), to, requests, inbox.clone()));
            sender
        });
        // A lane only ends when the member does.
        let _ = sender.send((correlation, request));
    }
}

impl Drop for Tcp {
    fn drop(&mut self) {
        if let Some(accepting) = &self.accepting {
            accepting.abort();
        }
    }
}

// ---- frames ----

/// Reads the next frame, without its length prefix. `None` at the end of the stream.
async fn read_frame(stream: &mut TcpStream, max: usize) -> io::Result<Option<Bytes>> {
    let length = match stream.read_i32().await {
        Ok(length) => length,
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(error) => return Err(error),
    };
    let invalid = || format!("found a frame of {length} bytes, expected 0 to {max}");
    let length = usize::try_from(length).ok().filter(|length| *length <= max);
    let length = length.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, invalid()))?;
    let mut frame = Vec::new();
    stream.take(length as u64).read_to_end(&mut frame).await?;
    if frame.len() < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Some(frame.into()))
}

async fn write_frame(stream: &mut TcpStream, frame: &Frame) -> io::Result<()> {
    for piece in &frame.pieces {
        stream.write_all(piece).await?;
    }
    Ok(())
}

// ---- outbound ----

/// Serves a lane until the member has stopped.
async fn run_lane(
    shared: Arc<Shared>,
    to: NodeId,
    mut requests: mpsc::UnboundedReceiver<(u64, Request)>,
    inbox: Inbox,
) {
    let mut stream: Option<TcpStream> = None;
    let mut number = 0_i32;
    // Log each error once, until a request succeeds again.
    let mut last_error: Option<String> = None;
    while let Some((correlation, request)) = requests.recv().await {
        number = number.wrapping_add(1);
        let wait = match &request {
            Request::Fetch(fetch) => Duration::from_millis(fetch.max_wait_ms.into()),
            _ => Duration::ZERO,
        };
        let exchange = exchange(&shared, to, &mut stream, &request, number);
        let answered = match timeout(shared.timeout + wait, exchange).await {
            Ok(answered) => answered,
            Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "no response in time")),
        };
        let heard = match answered {
            Ok((response, bytes)) => {
                last_error = None;
                inbox.answered(correlation, response, bytes)
            }
            Err(error) => {
                stream = None;
                let why = error.to_string();
                if last_error.as_ref() != Some(&why) {
                    tracing::info!(member = to.0, "a request got no response: {why}");
                    last_error = Some(why);
                }
                inbox.failed(correlation)
            }
        };
        if heard.is_err() {
            return;
        }
    }
}

async fn exchange(
    shared: &Shared,
    to: NodeId,
    connection: &mut Option<TcpStream>,
    request: &Request,
    number: i32,
) -> io::Result<(highwater_core::quorum::Response, Bytes)> {
    let frame = kafka::encode(request, &shared.sender_info, number).map_err(invalid)?;
    let stream = match connection {
        Some(stream) => stream,
        None => connection.insert(connect(shared, to).await?),
    };
    write_frame(stream, &frame).await?;
    let closed = || io::Error::new(io::ErrorKind::UnexpectedEof, "the other end closed the connection");
    let frame = read_frame(stream, shared.response_max).await?.ok_or_else(closed)?;
    if correlation_of(&frame) != Ok(number) {
        return Err(invalid("a response to something else"));
    }
    kafka::decode(request, frame).map_err(invalid)
}

async fn connect(shared: &Shared, to: NodeId) -> io::Result<TcpStream> {
    let address = (shared.addresses)(to)?;
    let stream = TcpStream::connect(&address)
        .await
        .map_err(|error| io::Error::new(error.kind(), format!("connecting to {address}: {error}")))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn invalid(why: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_string())
}

// ---- inbound ----

async fn accept(listener: TcpListener, inbox: Inbox, cluster: Str) {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let Ok(place) = places.clone().acquire_owned().await else { return };
        match listener.accept().await {
            Ok((mut stream, from)) => {
                let (inbox, cluster) = (inbox.clone(), cluster.clone());
                tokio::spawn(async move {
                    if let Err(why) = serve(&mut stream, &inbox, &cluster).await {
                        tracing::info!(%from, "closed a connection: {why}");
                    }
                    drop(place);
                });
            }
            Err(error) => {
                tracing::warn!("could not accept a connection: {error}");
                sleep(REST).await;
            }
        }
    }
}

async fn serve(stream: &mut TcpStream, inbox: &Inbox, cluster: &str) -> io::Result<()> {
    stream.set_nodelay(true)?;
    while let Some(frame) = read_frame(stream, REQUEST_MAX).await? {
        let (header, body) = ApiHeader::decode(frame).map_err(invalid)?;
        let answer = match kafka::decode_request(&header, body, cluster).map_err(invalid)? {
            DecodedRequest::Refused(frame) => frame,
            DecodedRequest::Request(request) => {
                let Ok((response, bytes)) = inbox.serve(request).await else { return Ok(()) };
                kafka::answer(&header, &response, bytes).map_err(invalid)?
            }
        };
        write_frame(stream, &answer).await?;
    }
    Ok(())
}
