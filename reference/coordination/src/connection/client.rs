//! A client connection, as seen by the replica's task and the four-letter words.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::{Instant, SystemTime};

use bytes::Bytes;
use highwater_ensemble::ClientId;

use super::stats::{Latency, Traffic};
use crate::outbox::Outbox;

/// The maximum number of requests in flight per client.
const PIPELINE_MAX: usize = 1000;

/// The maximum bytes of requests and responses in flight per client, plus one request and one response.
const BYTES_MAX: usize = 4 << 20;

/// A client connection.
#[derive(Debug)]
pub(crate) struct Client {
    /// The connection's id.
    pub(crate) id: ClientId,
    /// The client's address.
    pub(crate) address: SocketAddr,
    /// When it connected.
    pub(crate) since: SystemTime,
    /// Data waiting to be written to it.
    pub(crate) outbox: Outbox,
    traffic: Arc<Traffic>,
    state: Mutex<State>,
}

/// Per-client statistics for the words `cons` and `stat`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Known {
    /// Its session id, or 0 until it has one.
    pub(crate) session: i64,
    /// The session's timeout in milliseconds.
    pub(crate) timeout_ms: i32,
    /// Requests received.
    pub(crate) received: u64,
    /// Frames sent.
    pub(crate) sent: u64,
    /// Requests in flight.
    pub(crate) queued: usize,
    /// Response latency.
    pub(crate) latency: Latency,
}

#[derive(Debug, Default)]
struct State {
    known: Known,
    /// The arrival time and size of each pending request.
    asked: VecDeque<(Instant, usize)>,
    asked_bytes: usize,
    /// The reader task, if it is waiting for room.
    reader: Option<Waker>,
    /// Why the server closed it.
    cut: Option<&'static str>,
}

impl Client {
    pub(super) fn new(id: ClientId, address: SocketAddr, traffic: Arc<Traffic>) -> Self {
        let (outbox, state) = (Outbox::default(), Mutex::default());
        Self { id, address, since: SystemTime::now(), outbox, traffic, state }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Its current statistics.
    pub(crate) fn known(&self) -> Known {
        let state = self.state();
        Known { queued: state.asked.len(), ..state.known.clone() }
    }

    /// Resets its counters.
    pub(crate) fn reset(&self) {
        let known = &mut self.state().known;
        (known.received, known.sent, known.latency) = (0, 0, Latency::default());
    }

    /// Waits until there is room for another request, and records it.
    pub(super) async fn ask(&self, bytes: usize) {
        poll_fn(|context| {
            let mut state = self.state();
            let is_full =
                state.asked.len() >= PIPELINE_MAX || state.asked_bytes + self.outbox.waiting() > BYTES_MAX;
            if is_full {
                state.reader = Some(context.waker().clone());
                return Poll::Pending;
            }
            state.asked.push_back((Instant::now(), bytes));
            state.asked_bytes += bytes;
            state.known.received += 1;
            Poll::Ready(())
        })
        .await;
        self.traffic.received.fetch_add(1, Relaxed);
    }

    /// Queues frames that answer `answered` requests. Returns the number of bytes now queued.
    pub(crate) fn answer(&self, bytes: Bytes, answered: u32) -> usize {
        let mut state = self.state();
        if state.known.session == 0 {
            (state.known.session, state.known.timeout_ms) = session(&bytes).unwrap_or_default();
        }
        // A watch event on its own also counts as a frame.
        state.known.sent += u64::from(answered.max(1));
        for _ in 0..answered {
            let Some((at, bytes)) = state.asked.pop_front() else { break };
            let took = at.elapsed();
            state.asked_bytes -= bytes;
            state.known.latency.add(took);
            self.traffic.answered(took);
        }
        self.traffic.sent.fetch_add(u64::from(answered.max(1)), Relaxed);
        let reader = state.reader.take();
        drop(state);
        let waiting = self.outbox.push(bytes);
        if let Some(reader) = reader {
            reader.wake();
        }
        waiting
    }

    /// Closes the connection immediately, and records the reason.
    pub(crate) fn cut(&self, reason: &'static str) {
        self.state().cut = Some(reason);
        self.outbox.cut();
    }

    /// The reason, if the server closed it with `cut`.
    pub(super) fn cut_for(&self) -> Option<&'static str> {
        self.state().cut
    }

    /// Wakes the reader task after a write, which may have made room.
    pub(super) fn written(&self) {
        if let Some(reader) = self.state().reader.take() {
            reader.wake();
        }
    }
}

/// Extracts the session id and timeout from the response to a ConnectRequest. Its fields are length, protocol
/// version, timeout and session id.
fn session(answer: &[u8]) -> Option<(i64, i32)> {
    let timeout = answer.get(8..12)?.try_into().ok()?;
    let session = answer.get(12..20)?.try_into().ok()?;
    Some((i64::from_be_bytes(session), i32::from_be_bytes(timeout)))
}
