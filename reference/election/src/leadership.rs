//! A candidate's belief that it is the leader, and when that belief ends.
//!
//! A leader can be deposed without knowing: its session expires once the service has not heard from it for
//! the session timeout. So a leader periodically checks its own offer, and trusts its leadership for three
//! quarters of the timeout from when it sent the last request that was answered. The service counts from that
//! moment or later. A failing server may lose up to half a tick of heartbeats, and a session lasts at least
//! two ticks.

use std::fmt;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use zookeeper_client::{Client, SessionState, StateWatcher};

use crate::offer::is_doubt;
use crate::rules::Rules;

/// A fencing token, which identifies a leadership to the resource. It grows with each new leader: it is the
/// creation zxid of the leader's offer.
///
/// The resource remembers the largest token that it has seen, and rejects smaller ones
/// (`zk-election/resource/1`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub i64);

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// Why a leadership ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Ended {
    /// The service is unreachable, or has not responded for too long. The offer may still exist:
    /// [`Offer::lead`](crate::Offer::lead) finds out.
    Doubt,
    /// The session has ended.
    SessionOver,
    /// The offer was deleted.
    OfferGone,
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Doubt => "the service is not responding, and another candidate may lead by now",
            Self::SessionOver => "the session has ended",
            Self::OfferGone => "the offer was deleted",
        })
    }
}

/// A candidate's leadership, valid while [`holds`](Self::holds) returns true.
///
/// It borrows the offer, which can be withdrawn only after this is dropped (`zk-election/lead/3`).
#[derive(Debug)]
pub struct Leadership<'offer> {
    token: Token,
    states: StateWatcher,
    until: Arc<Mutex<Instant>>,
    ended: watch::Receiver<Option<Ended>>,
    renewer: JoinHandle<()>,
    offer: std::marker::PhantomData<&'offer mut ()>,
}

impl Leadership<'_> {
    /// Begins a leadership for an offer that was first in the response to a request sent at `sent_at`. `states`
    /// has consumed all states up to then.
    pub(crate) fn begin(
        client: &Client,
        path: &str,
        token: Token,
        sent_at: Instant,
        states: StateWatcher,
        rules: Rules,
    ) -> Self {
        let lease = client.session_timeout() * 3 / 4;
        let until = Arc::new(Mutex::new(sent_at + lease));
        let (end, ended) = watch::channel(None);
        let keeper = LeaseRenewer {
            client: client.clone(),
            path: path.to_owned(),
            token,
            lease,
            until: until.clone(),
            rules,
        };
        let keeper = tokio::spawn(keeper.keep(states.clone(), end));
        Self { token, states, until, ended, renewer: keeper, offer: std::marker::PhantomData }
    }

    /// The fencing token to pass to the resource with every operation.
    pub fn token(&self) -> Token {
        self.token
    }

    /// Whether it still leads, as far as is known locally. Once false, it stays false. Get a new leadership
    /// from [`Offer::lead`](crate::Offer::lead); it has the same token if no other candidate has led in
    /// between.
    pub fn holds(&self) -> bool {
        let until = *self.until.lock().unwrap_or_else(PoisonError::into_inner);
        self.ended.borrow().is_none() && Instant::now() < until && !has_changed(&self.states)
    }

    /// Waits until the leadership ends. The caller must then stop acting as leader.
    pub async fn ended(&self) -> Ended {
        match self.ended.clone().wait_for(Option::is_some).await {
            Ok(ended) => ended.unwrap_or(Ended::Doubt),
            // The keeper task is gone, so the runtime is shutting down.
            Err(_) => Ended::Doubt,
        }
    }
}

impl Drop for Leadership<'_> {
    fn drop(&mut self) {
        self.renewer.abort();
    }
}

/// Whether the session state has changed, however briefly, since it was last read.
fn has_changed(states: &StateWatcher) -> bool {
    let mut states = states.clone();
    let changed = pin!(states.changed());
    matches!(changed.poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(_))
}

/// Polls the leader's own offer for as long as it leads.
struct LeaseRenewer {
    client: Client,
    path: String,
    token: Token,
    lease: Duration,
    until: Arc<Mutex<Instant>>,
    rules: Rules,
}

impl LeaseRenewer {
    async fn keep(self, mut states: StateWatcher, end: watch::Sender<Option<Ended>>) {
        let why = tokio::select! {
            state = states.changed() => match state {
                SessionState::Expired | SessionState::Closed | SessionState::AuthFailed => Ended::SessionOver,
                _ => Ended::Doubt,
            },
            why = self.ask() => why,
        };
        if !self.rules.doubt_ends() {
            return std::future::pending().await;
        }
        // If there is no receiver, the leadership has been dropped.
        let _ = end.send(Some(why));
    }

    /// Returns when a request fails or times out, or a response shows that the offer is gone.
    async fn ask(&self) -> Ended {
        loop {
            let sent_at = Instant::now();
            let until = *self.until.lock().unwrap_or_else(PoisonError::into_inner);
            match tokio::time::timeout_at(until, self.client.check_stat(&self.path)).await {
                Ok(Ok(Some(stat))) if stat.czxid == self.token.0 => {
                    *self.until.lock().unwrap_or_else(PoisonError::into_inner) = sent_at + self.lease;
                }
                Ok(Ok(_)) => return Ended::OfferGone,
                Ok(Err(error)) if !is_doubt(&error) => return Ended::SessionOver,
                Ok(Err(_)) | Err(_) => return Ended::Doubt,
            }
            tokio::time::sleep(self.lease / 4).await;
        }
    }
}
