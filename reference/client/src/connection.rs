//! A connection to a broker or controller. Requests are sent one after another, and responses arrive in the
//! same order.
//!
//! [`Connection::open`] negotiates versions with ApiVersions (KIP-35, KIP-511), and each request uses the
//! newest version that both sides support. Requests are pipelined, so only the caller waits for a response.
//!
//! # Invariants
//! - If a request fails with [`ClientError::Unsent`], not a byte of it was sent. If it may have been sent,
//!   the error is [`ClientError::InDoubt`].
//! - A request that times out closes the connection, as in Kafka's clients. Responses arrive in order, so no
//!   later one can be relied on to arrive.
//! - A response longer than [`ConnectionConfig::frame_bytes_max`] is not read. Memory grows with the bytes
//!   received, not with the declared length.

mod compat;
mod invalid;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU8, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use highwater_net::TcpStream;
use highwater_security::sasl::Session;
use highwater_security::{Connector, OwnedReadHalf, OwnedWriteHalf, Stream, looks_like_tls};
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use highwater_wire::{ApiRequest, EncodeError, ErrorCode, Message, Str};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, lookup_host};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::timeout;

use crate::error::ClientError;

/// The maximum number of requests waiting to be written. Further callers wait.
const QUEUE_MAX: usize = 64;

/// The default of [`ConnectionConfig::frame_bytes_max`].
const FRAME_BYTES_MAX: usize = 256 << 20;

/// Connection settings.
#[derive(Debug, Clone)]
pub struct ConnectionConfig {
    /// `client.id`: the name that brokers log for this client.
    pub client_id: Str,
    /// The timeout for connecting and negotiating versions.
    pub connect_timeout: Duration,
    /// `request.timeout.ms`: how long to wait for a response.
    pub request_timeout: Duration,
    /// The maximum response size, in bytes.
    pub frame_bytes_max: usize,
}

impl Default for ConnectionConfig {
    fn default() -> Self {
        Self {
            client_id: Str::from_static("highwater"),
            connect_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            frame_bytes_max: FRAME_BYTES_MAX,
        }
    }
}

/// The sizes of a socket's buffers, in bytes. `None` leaves the choice to the operating system.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SocketBuffers {
    /// `send.buffer.bytes`.
    pub send: Option<u32>,
    /// `receive.buffer.bytes`.
    pub receive: Option<u32>,
}

impl SocketBuffers {
    /// Connects to the first address of `place` that accepts.
    async fn connect(self, place: &str) -> std::io::Result<TcpStream> {
        if self == Self::default() {
            return TcpStream::connect(place).await;
        }
        let mut last = std::io::Error::other("the name has no address");
        for address in lookup_host(place).await? {
            let connected = async {
                let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
                self.send.map_or(Ok(()), |bytes| socket.set_send_buffer_size(bytes))?;
                self.receive.map_or(Ok(()), |bytes| socket.set_recv_buffer_size(bytes))?;
                socket.connect(address).await
            };
            match connected.await {
                Ok(stream) => return Ok(stream.into()),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

/// A connection. Clones share it, and it closes when the last one is dropped.
#[derive(Debug, Clone)]
pub struct Connection {
    line: Arc<Line>,
    versions: Arc<BTreeMap<i16, (i16, i16)>>,
}

/// The states of an outgoing request.
mod state {
    pub(super) const QUEUED: u8 = 0;
    pub(super) const LEFT: u8 = 1;
    pub(super) const WITHDRAWN: u8 = 2;
}

struct Outgoing {
    api: &'static str,
    frame: Frame,
    correlation: i32,
    state: Arc<AtomicU8>,
    /// `None` if no response is expected.
    reply: Option<oneshot::Sender<Bytes>>,
    written: Option<oneshot::Sender<()>>,
}

#[derive(Debug)]
struct Line {
    place: String,
    config: ConnectionConfig,
    queue: mpsc::Sender<Outgoing>,
    next: AtomicI32,
    shared: Arc<Shared>,
}

impl Drop for Line {
    fn drop(&mut self) {
        self.shared.end("the connection was dropped");
    }
}

impl fmt::Debug for Outgoing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outgoing").field("correlation", &self.correlation).finish_non_exhaustive()
    }
}

/// A request that has been sent and has no response yet.
#[derive(Debug)]
struct Waiting {
    api: &'static str,
    correlation: i32,
    reply: oneshot::Sender<Bytes>,
}

/// State shared by the writer, the reader and callers.
#[derive(Debug, Default)]
struct Shared {
    /// Callers waiting for responses, in request order. Empty once `ended` is set.
    waiting: Mutex<VecDeque<Waiting>>,
    why: Mutex<Option<String>>,
    /// See [`Connection::invalid_response`].
    invalid: OnceLock<String>,
    ended: AtomicBool,
    /// Whether TLS ended it. In version 1.3, a client hears that its certificate is refused only when it reads.
    is_denied: AtomicBool,
    end: Notify,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    fn end(&self, why: impl Into<String>) {
        lock(&self.why).get_or_insert_with(|| why.into());
        self.ended.store(true, Ordering::SeqCst);
        lock(&self.waiting).clear();
        self.end.notify_waiters();
        self.end.notify_one();
    }

    fn why(&self) -> String {
        lock(&self.why).clone().unwrap_or_else(|| "the connection ended".to_owned())
    }

    fn expect(&self, request: Waiting) {
        let mut waiting = lock(&self.waiting);
        if !self.ended.load(Ordering::SeqCst) {
            waiting.push_back(request);
        }
    }
}

/// The pending response to a request.
#[derive(Debug)]
pub struct PendingResponse<R> {
    api: &'static str,
    version: i16,
    receiver: oneshot::Receiver<Bytes>,
    state: Arc<AtomicU8>,
    line: Arc<Line>,
    request: PhantomData<fn() -> R>,
}

// The former name.
#[doc(hidden)]
pub use PendingResponse as Answer;

impl Connection {
    /// Connects to `place` (`host:port`) and negotiates API versions.
    ///
    /// # Errors
    /// [`ClientError::Unreachable`] if that fails or times out.
    pub async fn open(place: &str, config: &ConnectionConfig) -> Result<Self, ClientError> {
        Self::open_secured(place, config, &Connector::default()).await
    }

    /// Like [`Connection::open`], with TLS or SASL. A session is renewed before it expires.
    ///
    /// # Errors
    /// Also [`ClientError::Invalid`], which is not retried, if either side refuses the other's credentials.
    pub async fn open_secured(
        place: &str,
        config: &ConnectionConfig,
        connector: &Connector,
    ) -> Result<Self, ClientError> {
        Self::open_with(place, config, SocketBuffers::default(), connector).await
    }

    pub(crate) async fn open_with(
        place: &str,
        config: &ConnectionConfig,
        buffers: SocketBuffers,
        connector: &Connector,
    ) -> Result<Self, ClientError> {
        let unreachable = |because: String| ClientError::Unreachable { place: place.to_owned(), because };
        let opened =
            timeout(config.connect_timeout, Box::pin(Self::connect(place, config, buffers, connector))).await;
        match opened {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => Err(error),
            Err(_) => {
                Err(unreachable(format!("no response within {} ms", config.connect_timeout.as_millis())))
            }
        }
    }

    /// Connects, falling back to ApiVersions v0, which all brokers support. Given a version that is too new,
    /// some brokers hang up or respond in a nonstandard format.
    async fn connect(
        place: &str,
        config: &ConnectionConfig,
        buffers: SocketBuffers,
        connector: &Connector,
    ) -> Result<Self, ClientError> {
        let unreachable = |because: String| ClientError::Unreachable { place: place.to_owned(), because };
        let host = place.rsplit_once(':').map_or(place, |(host, _)| host);
        let stream = async || {
            let socket = buffers.connect(place).await.map_err(|error| unreachable(error.to_string()))?;
            connector.secure(socket, host).await.map_err(|error| match error.kind() {
                std::io::ErrorKind::PermissionDenied => ClientError::Invalid(format!("{place}: {error}")),
                _ => unreachable(error.to_string()),
            })
        };
        let line = start(place, config, stream().await?);
        let shared = line.shared.clone();
        match Self::negotiate(line, *ApiVersionsRequest::VERSIONS.end()).await {
            Err(_) if shared.is_denied.load(Ordering::SeqCst) => {
                Err(ClientError::Invalid(format!("{place}: {}", shared.why())))
            }
            Err(first) => Self::negotiate(start(place, config, stream().await?), 0)
                .await
                .map_err(|_| unreachable(first)),
            Ok(opened) => Ok(opened),
        }
    }

    async fn negotiate(line: Arc<Line>, newest: i16) -> Result<Self, String> {
        let request = api_versions();
        let ask = async |version: i16| {
            let answer: PendingResponse<ApiVersionsRequest> =
                line.submit(&request, version).await.map_err(|error| error.to_string())?;
            answer.frame().await.map_err(|error| error.to_string())
        };
        let frame = ask(newest).await?;
        let unsupported = ErrorCode::UNSUPPORTED_VERSION.0.to_be_bytes();
        let understood = if newest > 0 && frame.get(4..6) == Some(&unsupported) {
            // This response is always in version 0, and lists the versions that the peer supports (KIP-511).
            let offered = response(0, frame)?;
            let known = offered.api_keys.iter().find(|api| api.api_key == ApiVersionsRequest::KEY);
            let version = known.map_or(0, |api| api.max_version).clamp(0, newest - 1);
            response(version, ask(version).await?)?
        } else {
            response(newest, frame)?
        };
        if understood.error_code != 0 {
            return Err(format!("ApiVersions failed with {}", ErrorCode(understood.error_code)));
        }
        let versions =
            understood.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version)));
        Ok(Self { line, versions: Arc::new(versions.collect()) })
    }

    /// The peer's address, as `host:port`.
    pub fn place(&self) -> &str {
        &self.line.place
    }

    /// Whether the connection is closed. If so, new requests are not sent.
    pub fn is_closed(&self) -> bool {
        self.line.shared.ended.load(Ordering::SeqCst)
    }

    /// Closes the connection for all clones. Requests in flight are left in doubt.
    pub fn close(&self) {
        self.line.shared.end("the connection was closed locally");
    }

    /// The APIs that the peer supports, as (key, lowest version, highest version).
    pub fn versions(&self) -> impl Iterator<Item = (i16, i16, i16)> {
        self.versions.iter().map(|(key, (lowest, highest))| (*key, *lowest, *highest))
    }

    /// The newest version of `R` that both sides support, up to `highest`.
    ///
    /// # Errors
    /// [`ClientError::Unsupported`] if there is none.
    pub fn version<R: ApiRequest>(&self, highest: i16) -> Result<i16, ClientError> {
        let unsupported =
            || ClientError::Unsupported { place: self.place().to_owned(), api: R::API_KEY.name() };
        let (lowest, offered) = self.versions.get(&R::KEY).copied().ok_or_else(unsupported)?;
        let version = offered.min(*R::VERSIONS.end()).min(highest);
        let common = version >= lowest && R::VERSIONS.contains(&version);
        common.then_some(version).ok_or_else(unsupported)
    }

    /// Sends a request in the newest version that both sides support, and waits for the response.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn ask<R: ApiRequest>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.ask_for(request, i16::MAX, self.line.config.request_timeout).await
    }

    /// Like [`Connection::ask`], but with `highest` as the maximum version and `wait` as the timeout.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn ask_for<R: ApiRequest>(
        &self,
        request: &R,
        highest: i16,
        wait: Duration,
    ) -> Result<R::Response, ClientError> {
        self.submit(request, self.version::<R>(highest)?).await?.within(wait).await
    }

    /// Queues a request in the given version. Requests are written in the order in which these calls return.
    ///
    /// # Errors
    /// [`ClientError::Unsent`].
    pub async fn submit<R: ApiRequest>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<PendingResponse<R>, ClientError> {
        self.line.submit(request, version).await
    }

    /// Sends a request that has no response (Produce with acks=0). Returns once it has been handed to the
    /// operating system.
    ///
    /// # Errors
    /// [`ClientError::Unsent`] or [`ClientError::InDoubt`].
    pub async fn send_without_response<R: ApiRequest>(
        &self,
        request: &R,
        version: i16,
    ) -> Result<(), ClientError> {
        let (written, done) = oneshot::channel();
        let state = Arc::new(AtomicU8::new(state::QUEUED));
        self.line.enqueue(request, version, &state, None, Some(written)).await?;
        match timeout(self.line.config.request_timeout, done).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(self.line.failure(R::API_KEY.name(), &state, "it could not be written")),
        }
    }

    /// The former name of [`Self::send_without_response`].
    #[doc(hidden)]
    pub async fn post<R: ApiRequest>(&self, request: &R, version: i16) -> Result<(), ClientError> {
        self.send_without_response(request, version).await
    }
}

/// The ApiVersions request that names this client.
pub(crate) fn api_versions() -> ApiVersionsRequest {
    let client_software_version = Str::from_static(env!("CARGO_PKG_VERSION"));
    ApiVersionsRequest { client_software_name: Str::from_static("highwater"), client_software_version }
}

fn response(version: i16, frame: Bytes) -> Result<ApiVersionsResponse, String> {
    // In every version, the header contains only the correlation id (KIP-511).
    ApiVersionsResponse::decode_lenient(version, frame.slice(4..))
        .map_err(|error| format!("cannot decode the ApiVersions response: it {error}"))
}

impl Line {
    async fn submit<R: ApiRequest>(
        self: &Arc<Self>,
        request: &R,
        version: i16,
    ) -> Result<PendingResponse<R>, ClientError> {
        let (reply, receiver) = oneshot::channel();
        let state = Arc::new(AtomicU8::new(state::QUEUED));
        self.enqueue(request, version, &state, Some(reply), None).await?;
        Ok(PendingResponse {
            api: R::API_KEY.name(),
            version,
            receiver,
            state,
            line: Arc::clone(self),
            request: PhantomData,
        })
    }

    async fn enqueue<R: ApiRequest>(
        &self,
        request: &R,
        version: i16,
        state: &Arc<AtomicU8>,
        reply: Option<oneshot::Sender<Bytes>>,
        written: Option<oneshot::Sender<()>>,
    ) -> Result<(), ClientError> {
        let correlation = self.next.fetch_add(1, Ordering::Relaxed);
        let frame = Frame::request(request, version, correlation, Some(self.config.client_id.clone()));
        let api = R::API_KEY.name();
        let frame = frame.map_err(|error| self.unencodable(api, version, error))?;
        self.push(Outgoing { api, frame, correlation, state: Arc::clone(state), reply, written }).await
    }

    fn unencodable(&self, api: &'static str, version: i16, error: EncodeError) -> ClientError {
        let because = format!("it cannot be encoded in version {version}: {error}");
        ClientError::Unsent { place: self.place.clone(), api, because }
    }

    async fn push(&self, outgoing: Outgoing) -> Result<(), ClientError> {
        let api = outgoing.api;
        if self.shared.ended.load(Ordering::SeqCst) || self.queue.send(outgoing).await.is_err() {
            return Err(ClientError::Unsent { place: self.place.clone(), api, because: self.shared.why() });
        }
        Ok(())
    }

    /// Returns the error for a request that got no response, depending on whether it may have been sent.
    fn failure(&self, api: &'static str, state: &AtomicU8, because: &str) -> ClientError {
        let withdrawn =
            state.compare_exchange(state::QUEUED, state::WITHDRAWN, Ordering::SeqCst, Ordering::SeqCst);
        let because = because.to_owned();
        match withdrawn {
            Ok(_) | Err(state::WITHDRAWN) => ClientError::Unsent { place: self.place.clone(), api, because },
            Err(_) => ClientError::InDoubt { place: self.place.clone(), api, because },
        }
    }
}

impl<R: ApiRequest> PendingResponse<R> {
    /// Waits for the response, up to the connection's request timeout.
    ///
    /// # Errors
    /// If the response does not arrive or cannot be decoded.
    pub async fn wait(self) -> Result<R::Response, ClientError> {
        let wait = self.line.config.request_timeout;
        self.within(wait).await
    }

    /// Waits for the response, up to `wait`.
    ///
    /// # Errors
    /// If the response does not arrive or cannot be decoded.
    pub async fn within(mut self, wait: Duration) -> Result<R::Response, ClientError> {
        match timeout(wait, &mut self.receiver).await {
            Ok(Ok(frame)) => decode_response::<R>(self.version, frame).map_err(|error| {
                let because = self.line.shared.undecodable(self.api, self.version, &error);
                self.line.shared.end(because.clone());
                self.line.failure(self.api, &self.state, &because)
            }),
            Ok(Err(_)) => Err(self.line.failure(self.api, &self.state, &self.line.shared.why())),
            Err(_) => {
                let because = format!("no response within {} ms", wait.as_millis());
                self.line.shared.end(because.clone());
                Err(self.line.failure(self.api, &self.state, &because))
            }
        }
    }

    async fn frame(self) -> Result<Bytes, ClientError> {
        let why = |_| self.line.failure(self.api, &self.state, &self.line.shared.why());
        self.receiver.await.map_err(why)
    }
}

/// Starts the writer and reader tasks.
fn start(place: &str, config: &ConnectionConfig, mut stream: Stream) -> Arc<Line> {
    let (queue, outgoing) = mpsc::channel(QUEUE_MAX);
    let shared = Arc::new(Shared::default());
    let session = stream.session.take();
    let (read, mut write) = stream.into_split();
    write.session = session;
    let (writer, reader) = (Arc::clone(&shared), Arc::clone(&shared));
    let frame_bytes_max = config.frame_bytes_max;
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = writer.end.notified() => {}
            why = send(outgoing, write, &writer) => writer.end(why),
        }
    });
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = ended(&reader) => {}
            why = receive(read, &reader, frame_bytes_max) => reader.end(why),
        }
    });
    Arc::new(Line { place: place.to_owned(), config: config.clone(), queue, next: AtomicI32::new(0), shared })
}

/// Waits until the connection closes. Returns at once if it already has.
async fn ended(shared: &Shared) {
    loop {
        let notified = shared.end.notified();
        if shared.ended.load(Ordering::SeqCst) {
            // Wake the other task, which waits for the same event.
            shared.end.notify_one();
            return;
        }
        notified.await;
    }
}

async fn send(mut outgoing: mpsc::Receiver<Outgoing>, mut write: OwnedWriteHalf, shared: &Shared) -> String {
    while let Some(request) = outgoing.recv().await {
        if let Some(session) = write.session.take_if(|session| session.is_due())
            && let Err(error) = Box::pin(renew(session, &mut write, shared)).await
        {
            return format!("authenticating again: {error}");
        }
        let queued =
            request.state.compare_exchange(state::QUEUED, state::LEFT, Ordering::SeqCst, Ordering::SeqCst);
        if queued.is_err() {
            continue;
        }
        if let Some(reply) = request.reply {
            shared.expect(Waiting { api: request.api, correlation: request.correlation, reply });
        }
        if let Err(error) = write_frame(&mut write, &request.frame.pieces).await {
            return format!("writing: {error}");
        }
        if let Some(written) = request.written {
            // The caller may be gone.
            let _ = written.send(());
        }
    }
    "the connection is no longer in use".to_owned()
}

async fn write_frame(write: &mut OwnedWriteHalf, pieces: &[Bytes]) -> std::io::Result<()> {
    if write.as_plain().is_some() {
        for piece in pieces {
            write.write_all(piece).await?;
        }
        return Ok(());
    }
    // Each write is at least one TLS record.
    write.write_all(&pieces.concat()).await?;
    write.flush().await
}

/// Authenticates again, behind the requests in flight (KIP-368).
async fn renew(mut session: Session, write: &mut OwnedWriteHalf, shared: &Shared) -> std::io::Result<()> {
    let mut request = Some(session.begin().await?);
    while let Some(frame) = request {
        let (reply, response) = oneshot::channel();
        shared.expect(Waiting { api: "SASL", correlation: Session::CORRELATION, reply });
        write_frame(write, &[frame.into()]).await?;
        request = session.advance(response.await.map_err(std::io::Error::other)?)?;
    }
    write.session = Some(session);
    Ok(())
}

async fn receive(mut read: OwnedReadHalf, shared: &Shared, frame_bytes_max: usize) -> String {
    let mut buffer = BytesMut::with_capacity(16 << 10);
    loop {
        while let Some(length) = buffer.first_chunk::<4>() {
            let length = i32::from_be_bytes(*length);
            let Some(length) = usize::try_from(length).ok().filter(|length| *length <= frame_bytes_max)
            else {
                if looks_like_tls(length.to_be_bytes()) {
                    return "the listener expects TLS; set security.protocol".to_owned();
                }
                return shared.unreadable(length, frame_bytes_max);
            };
            if buffer.len() - 4 < length {
                // Grow the buffer in steps as the data arrives.
                buffer.reserve((length + 4 - buffer.len()).min(1 << 20));
                break;
            }
            let frame = buffer.split_to(4 + length).freeze().slice(4..);
            match shared.request_of(&frame) {
                // The caller may have stopped waiting.
                Ok(request) => _ = request.reply.send(frame),
                Err(found) => return found,
            }
        }
        if buffer.capacity() - buffer.len() < 4 << 10 {
            buffer.reserve(64 << 10);
        }
        match read.read_buf(&mut buffer).await {
            Ok(0) => return "the other side closed the connection".to_owned(),
            Ok(_) => {}
            Err(error) => {
                shared
                    .is_denied
                    .store(error.kind() == std::io::ErrorKind::PermissionDenied, Ordering::SeqCst);
                return format!("reading: {error}");
            }
        }
    }
}
