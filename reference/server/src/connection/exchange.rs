//! One connection: requests in, responses out.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context as Poller, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes};
use highwater_net::{Incoming, TcpStream};
use highwater_security::{Acceptor, ReadHalf, Stream, WriteHalf, looks_like_tls};
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep_until, timeout};

use super::authentication::{Authentication, Refused};
use super::files::Sending;
use super::memory::{MemoryPool, SILENCE_MAX};
use super::{Files, Outgoing};
use super::{IDLE_QUEUE, PIPELINE_MAX, Stage, UNWRITTEN_MAX, WRITE_TIMEOUT};
use crate::api::{self, Client, Context, Later, RequestOutcome, ResponseAction};
use crate::runtime::Stopped;

/// The maximum number of buffers per vectored write.
const SLICES_MAX: usize = 64;

/// A connection's limits.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionLimits<'a> {
    /// `socket.request.max.bytes`.
    pub(super) request_bytes_max: usize,
    /// `connections.max.idle.ms`.
    pub(super) idle_max: Option<Duration>,
    /// `queued.max.request.bytes`.
    pub(super) memory: &'a MemoryPool,
    pub(super) acceptor: &'a Acceptor,
    /// `socket.connection.setup.timeout.ms`.
    pub(super) setup_timeout: Duration,
}

/// Why a connection ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The client closed it between two requests, or the server is stopping.
    Closed,
    /// It was idle for too long.
    Idle,
    /// It broke, or was closed because of what the client sent.
    Because(String),
}

impl End {
    /// Classifies an I/O error during `doing`. A client disconnecting counts as a normal close.
    fn broken(doing: &str, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe
            | io::ErrorKind::UnexpectedEof => Self::Closed,
            _ => Self::Because(format!("{doing}: {error}")),
        }
    }

    /// Classifies a reason for closing. A server shutdown counts as a normal close.
    fn because(reason: String) -> Self {
        if reason == Stopped.to_string() { Self::Closed } else { Self::Because(reason) }
    }
}

/// A response's slot in the queue.
enum Slot {
    Ready(Vec<Bytes>),
    Later(Later, RequestTiming),
}

/// A request's details, for the metrics.
#[derive(Clone, Copy)]
struct RequestTiming {
    /// The key of the API.
    key: i16,
    at: Instant,
}

impl RequestTiming {
    /// Reads them from a frame, which may be malformed.
    fn by(frame: &Bytes) -> Self {
        let key = frame.first_chunk().map_or(-1, |key| i16::from_be_bytes(*key));
        Self { key, at: Instant::now() }
    }

    fn answered(self, context: &Context) {
        context.metrics.answered(self.key, self.at.elapsed());
    }
}

/// The queue of pending responses between the read half and the write half. Both run in one task, so the lock
/// is never contended.
#[derive(Default)]
struct ResponseQueue {
    state: Mutex<State>,
    files: Files,
}

#[derive(Default)]
struct State {
    slots: VecDeque<Slot>,
    /// Bytes waiting to be written.
    unwritten: usize,
    /// Whether the read half is waiting for room.
    wanted: bool,
}

impl State {
    fn has_room(&self) -> bool {
        self.slots.len() < PIPELINE_MAX && self.unwritten < UNWRITTEN_MAX
    }
}

impl ResponseQueue {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, slot: Slot) {
        self.state().slots.push_back(slot);
    }

    /// Waits until there is room for another response.
    fn room(&self) -> impl Future<Output = ()> {
        poll_fn(|_| {
            let mut state = self.state();
            state.wanted = !state.has_room();
            if state.wanted { Poll::Pending } else { Poll::Ready(()) }
        })
    }

    /// Whether the read half is waiting and can now continue.
    fn is_wanted(&self) -> bool {
        let state = self.state();
        state.wanted && state.has_room()
    }
}

const TOO_SLOW: &str = "it did not authenticate within socket.connection.setup.timeout.ms";

/// Does the TLS handshake, if the listener has TLS.
async fn accept<'a>(
    socket: TcpStream,
    terms: ConnectionLimits<'a>,
    mut stage: watch::Receiver<Stage>,
) -> Result<(Stream, Authentication<'a>), End> {
    let accepted = tokio::select! {
        biased;
        accepted = timeout(terms.setup_timeout, terms.acceptor.accept(socket)) => accepted,
        _ = stage.wait_for(|stage| *stage != Stage::Serving) => return Err(End::Closed),
    };
    let accepted = accepted.map_err(|_| End::Because(TOO_SLOW.to_owned()))?;
    let (stream, user) = accepted.map_err(|error| End::broken("the handshake failed", &error))?;
    Ok((stream, Authentication::new(terms.acceptor.sasl(), user.as_deref())))
}

/// Serves a connection until it ends.
pub(super) async fn run(
    context: Arc<Context>,
    mut client: Client,
    socket: TcpStream,
    terms: ConnectionLimits<'_>,
    stage: watch::Receiver<Stage>,
) -> End {
    let (mut stream, mut authentication) = match Box::pin(accept(socket, terms, stage.clone())).await {
        Ok(accepted) => accepted,
        Err(end) => return end,
    };
    let (reader, writer) = stream.split();
    let answers = ResponseQueue::default();
    let mut clock = Clock::new(terms.idle_max);
    clock.authenticating(authentication.bytes_max().map(|_| terms.setup_timeout));
    let mut sleep = pin!(sleep_until(clock.deadline()));
    let clock = Mutex::new(clock);
    let mut cut = stage.clone();
    let mut cut = pin!(cut.wait_for(|stage| *stage == Stage::Cut));
    let mut reading =
        pin!(read(&context, (&mut client, &mut authentication), reader, &answers, terms, &clock, stage));
    let mut writing = Writing {
        context: &context,
        writer,
        out: Outgoing::default(),
        sending: None,
        closing: None,
        answers: &answers,
        clock: &clock,
    };
    // Why reading has stopped, once it has.
    let mut end: Option<End> = None;
    let exchange = poll_fn(|poller| {
        if cut.as_mut().poll(poller).is_ready() {
            return Poll::Ready(End::Closed);
        }
        loop {
            if end.is_none()
                && let Poll::Ready(ended) = reading.as_mut().poll(poller)
            {
                end = Some(ended);
            }
            match writing.poll(poller) {
                // A refused client may be gone before its response is written.
                Poll::Ready(Err(End::Closed)) => return Poll::Ready(end.take().unwrap_or(End::Closed)),
                Poll::Ready(Err(broken)) => return Poll::Ready(broken),
                Poll::Ready(Ok(())) => {
                    // Every request has been answered.
                    if let Some(end) = end.take() {
                        return Poll::Ready(end);
                    }
                }
                Poll::Pending => {}
            }
            if !answers.is_wanted() {
                break;
            }
        }
        overdue(poller, &clock, sleep.as_mut(), writing.is_waiting())
    });
    exchange.await
}

/// Reads requests and starts handling them, until there is a reason to stop.
async fn read(
    context: &Arc<Context>,
    (client, authentication): (&mut Client, &mut Authentication<'_>),
    mut reader: ReadHalf<'_>,
    answers: &ResponseQueue,
    terms: ConnectionLimits<'_>,
    clock: &Mutex<Clock>,
    mut stage: watch::Receiver<Stage>,
) -> End {
    let mut draining = pin!(stage.wait_for(|stage| *stage != Stage::Serving));
    let mut incoming = Incoming::for_batches(terms.request_bytes_max);
    let mut reserved = None;
    // With TLS, records must pass through this process.
    let files = reader.as_plain().map(|_| &answers.files);
    loop {
        loop {
            let frame = match next_frame(&mut incoming, terms, authentication) {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(reason) => return End::Because(reason),
            };
            answers.room().await;
            let timing = RequestTiming::by(&frame);
            if let Some(server) = authentication.intercepts(timing.key) {
                reserved = None;
                match Box::pin(authentication.answer(server, context, client.kind, frame)).await {
                    Ok(frame) => answers.push(Slot::Ready(frame.pieces)),
                    Err(Refused { cause, response }) => {
                        answers.push(Slot::Ready(response.map(|frame| frame.pieces).unwrap_or_default()));
                        return End::because(cause);
                    }
                }
                if authentication.bytes_max().is_none() {
                    clock.lock().unwrap_or_else(PoisonError::into_inner).authenticating(None);
                }
                continue;
            }
            match api::answer_with(context, client, &authentication.principal, frame, files).await {
                ResponseAction::Ready(frame) => {
                    timing.answered(context);
                    answers.push(Slot::Ready(frame.pieces));
                }
                ResponseAction::Later(later) => answers.push(Slot::Later(later, timing)),
                ResponseAction::Silent => timing.answered(context),
                ResponseAction::Close(reason) => return End::because(reason),
            }
            reserved = None;
        }
        if let (None, None, Some(length)) = (&reserved, authentication.bytes_max(), incoming.next_length()) {
            reserved = tokio::select! {
                biased;
                reserved = terms.memory.reserve(length) => reserved,
                _ = draining.as_mut() => return End::Closed,
            };
        }
        let filled = poll_fn(|poller| {
            if draining.as_mut().poll(poller).is_ready() {
                return Poll::Ready(None);
            }
            fill(poller, &mut reader, &mut incoming).map(Some)
        });
        let filled = match reserved {
            None => filled.await,
            Some(_) => match timeout(SILENCE_MAX, filled).await {
                Ok(filled) => filled,
                Err(_) if terms.memory.is_exhausted() => {
                    return End::Because(format!(
                        "it sent nothing of its request for {SILENCE_MAX:?}, and queued.max.request.bytes is used up"
                    ));
                }
                Err(_) => continue,
            },
        };
        let Some(filled) = filled else { return End::Closed };
        match filled {
            Ok(0) if incoming.has_begun() => {
                return End::Because("it ended in the middle of a request".to_owned());
            }
            Ok(0) => return End::Closed,
            Ok(_) => clock.lock().unwrap_or_else(PoisonError::into_inner).active(),
            Err(error) => return End::broken("reading", &error),
        }
    }
}

/// The next request, if all of it has arrived. Fails as soon as its length is known to be too great.
fn next_frame(
    incoming: &mut Incoming,
    terms: ConnectionLimits<'_>,
    authentication: &Authentication<'_>,
) -> Result<Option<Bytes>, String> {
    let too_long = |prefix, max, key| {
        if looks_like_tls(prefix) {
            return "it began a TLS handshake, but this listener has no TLS: check security.protocol"
                .to_owned();
        }
        format!("a request of {} bytes, expected 0 to {max} ({key})", i32::from_be_bytes(prefix))
    };
    if let Some(max) = authentication.bytes_max()
        && let Some(prefix) = incoming.prefix()
        && u32::from_be_bytes(prefix) as usize > max
    {
        return Err(too_long(prefix, max, "sasl.server.max.receive.size"));
    }
    incoming
        .next_frame()
        .map_err(|length| too_long(length.to_be_bytes(), terms.request_bytes_max, "socket.request.max.bytes"))
}

/// Reads the available bytes. The buffer is only allocated once the socket is readable.
fn fill(
    poller: &mut Poller<'_>,
    reader: &mut ReadHalf<'_>,
    incoming: &mut Incoming,
) -> Poll<io::Result<usize>> {
    ready!(reader.poll_read_ready(poller))?;
    let polled = pin!(reader.read_buf(incoming.room())).poll(poller);
    incoming.let_go();
    polled
}

/// The write half.
struct Writing<'a> {
    context: &'a Context,
    writer: WriteHalf<'a>,
    out: Outgoing,
    sending: Option<Sending>,
    /// Why the first request in the queue ends the connection, once the responses before it are written.
    closing: Option<End>,
    answers: &'a ResponseQueue,
    clock: &'a Mutex<Clock>,
}

impl Writing<'_> {
    /// Writes the ready responses in order. Returns `Ready` if nothing is left or the connection has failed.
    fn poll(&mut self, poller: &mut Poller<'_>) -> Poll<Result<(), End>> {
        loop {
            let all = match self.collect(poller) {
                Ok(all) => all,
                Err(end) => return Poll::Ready(Err(end)),
            };
            if !self.out.has_remaining() {
                ready!(self.flush(poller))?;
                if let Some(end) = self.closing.take() {
                    return Poll::Ready(Err(end));
                }
                return if all { Poll::Ready(Ok(())) } else { Poll::Pending };
            }
            let mut slices = [io::IoSlice::new(&[]); SLICES_MAX];
            let count = self.out.chunks_vectored(&mut slices);
            let written = match self.answers.files.first_in(&slices[..count]).unwrap_or(count) {
                0 => self.answers.files.poll_send(poller, &self.writer, &mut self.sending),
                count => Pin::new(&mut self.writer).poll_write_vectored(poller, &slices[..count]),
            };
            let mut clock = self.clock.lock().unwrap_or_else(PoisonError::into_inner);
            match written {
                Poll::Pending => {
                    clock.stalled();
                    return Poll::Pending;
                }
                Poll::Ready(Ok(0)) => {
                    return Poll::Ready(Err(End::Because("a write accepted no bytes".to_owned())));
                }
                Poll::Ready(Ok(written)) => {
                    clock.active();
                    clock.written();
                    self.out.advance(written);
                    self.answers.state().unwritten = self.out.remaining();
                }
                Poll::Ready(Err(error)) => {
                    return Poll::Ready(Err(End::broken("writing", &error)));
                }
            }
        }
    }

    /// Sends what TLS still holds.
    fn flush(&mut self, poller: &mut Poller<'_>) -> Poll<Result<(), End>> {
        if self.writer.as_plain().is_some() {
            return Poll::Ready(Ok(()));
        }
        let flushed = Pin::new(&mut self.writer).poll_flush(poller);
        let mut clock = self.clock.lock().unwrap_or_else(PoisonError::into_inner);
        if flushed.is_ready() {
            clock.written();
        } else {
            clock.stalled();
        }
        flushed.map_err(|error| End::broken("writing", &error))
    }

    /// Takes the ready responses from the front of the queue. Returns whether it is now empty.
    fn collect(&mut self, poller: &mut Poller<'_>) -> Result<bool, End> {
        let mut state = self.answers.state();
        while self.closing.is_none() && self.out.remaining() < UNWRITTEN_MAX {
            let pieces = match state.slots.front_mut() {
                None => break,
                Some(Slot::Ready(pieces)) => std::mem::take(pieces),
                Some(Slot::Later(later, timing)) => {
                    let Poll::Ready(answer) = later.as_mut().poll(poller) else { break };
                    timing.answered(self.context);
                    match answer {
                        RequestOutcome::Frame(frame) => frame.pieces,
                        RequestOutcome::Silent => Vec::new(),
                        RequestOutcome::Close(reason) => {
                            self.closing = Some(End::because(reason));
                            break;
                        }
                        // A server shutdown counts as a normal close.
                        RequestOutcome::Stopped => return Err(End::Closed),
                    }
                }
            };
            state.slots.pop_front();
            self.out.push(pieces);
        }
        state.unwritten = self.out.remaining();
        if state.slots.is_empty() {
            state.slots.shrink_to(IDLE_QUEUE);
        }
        Ok(state.slots.is_empty())
    }

    fn is_waiting(&self) -> bool {
        self.out.has_remaining() || !self.answers.state().slots.is_empty()
    }
}

/// Tracks a connection's timeouts for idling, writing and authenticating.
///
/// One timer serves all. It is only reset when it fires, so requests cost no timer operations.
struct Clock {
    idle_max: Option<Duration>,
    /// When bytes were last read or written.
    last_active: Instant,
    stalled: Option<Instant>,
    authenticated_by: Option<Instant>,
}

impl Clock {
    fn new(idle_max: Option<Duration>) -> Self {
        Self { idle_max, last_active: Instant::now(), stalled: None, authenticated_by: None }
    }

    fn authenticating(&mut self, within: Option<Duration>) {
        self.authenticated_by = within.and_then(|within| Instant::now().checked_add(within));
    }

    fn active(&mut self) {
        self.last_active = Instant::now();
    }

    fn stalled(&mut self) {
        self.stalled.get_or_insert_with(Instant::now);
    }

    fn written(&mut self) {
        self.stalled = None;
    }

    /// When to check again.
    fn deadline(&self) -> Instant {
        /// Effectively never.
        const NEVER: Duration = Duration::from_secs(30 * 365 * 24 * 3600);
        let idle = self.last_active + self.idle_max.unwrap_or(NEVER);
        let idle = self.authenticated_by.map_or(idle, |limit| idle.min(limit));
        self.stalled.map_or(idle, |stalled| idle.min(stalled + WRITE_TIMEOUT))
    }
}

/// Returns `Ready` once the connection has timed out.
fn overdue(
    poller: &mut Poller<'_>,
    clock: &Mutex<Clock>,
    mut sleep: Pin<&mut Sleep>,
    waiting: bool,
) -> Poll<End> {
    loop {
        let mut clock = clock.lock().unwrap_or_else(PoisonError::into_inner);
        let deadline = clock.deadline();
        if deadline < sleep.deadline() {
            sleep.as_mut().reset(deadline);
        }
        ready!(sleep.as_mut().poll(poller));
        let now = Instant::now();
        if clock.stalled.is_some_and(|stalled| stalled + WRITE_TIMEOUT <= now) {
            return Poll::Ready(End::Because(format!("it read nothing for {WRITE_TIMEOUT:?}")));
        }
        if clock.authenticated_by.is_some_and(|limit| limit <= now) {
            return Poll::Ready(End::Because(TOO_SLOW.to_owned()));
        }
        if waiting {
            // A client that is waiting for a response is not idle.
            clock.last_active = now;
        }
        if clock.deadline() <= now {
            return Poll::Ready(End::Idle);
        }
        sleep.as_mut().reset(clock.deadline());
    }
}
