//! Belief, and what ends it.
//!
//! A leader may be deposed without hearing of it: its session is over when the service has not heard of it for the session's time. So a leader
//! asks for its own offer from time to time, and believes in itself for three quarters of that time from the moment at which it asked last and was answered. The
//! service counts from when it was asked, or later; a server that fails may take up to half a tick of what it heard with it, and a session is two ticks at least.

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

/// Names a leadership to the resource that the leader works on: larger with every leader (the creation zxid of its offer).
///
/// The resource remembers the largest that it was shown, and turns away what comes with a smaller one (`zk-election/resource/1`).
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
    /// The service is not reached, or has not answered for too long. The offer may be there still: [`Offer::lead`](crate::Offer::lead) finds out.
    Doubt,
    /// The session is over.
    SessionOver,
    /// Somebody has deleted the offer.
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

/// That a candidate leads: as long as [`holds`](Self::holds) says so.
///
/// It borrows the offer, which can be withdrawn only when this is gone (`zk-election/lead/3`).
#[derive(Debug)]
pub struct Leadership<'offer> {
    token: Token,
    states: StateWatcher,
    until: Arc<Mutex<Instant>>,
    ended: watch::Receiver<Option<Ended>>,
    keeper: JoinHandle<()>,
    offer: std::marker::PhantomData<&'offer mut ()>,
}

impl Leadership<'_> {
    /// Of an offer that was seen to be the first, in an answer to what was asked at `asked`. `states` has consumed all states up to then.
    pub(crate) fn begin(
        client: &Client,
        path: &str,
        token: Token,
        asked: Instant,
        states: StateWatcher,
        rules: Rules,
    ) -> Self {
        let lease = client.session_timeout() * 3 / 4;
        let until = Arc::new(Mutex::new(asked + lease));
        let (end, ended) = watch::channel(None);
        let keeper = Keeper {
            client: client.clone(),
            path: path.to_owned(),
            token,
            lease,
            until: until.clone(),
            rules,
        };
        let keeper = tokio::spawn(keeper.keep(states.clone(), end));
        Self { token, states, until, ended, keeper, offer: std::marker::PhantomData }
    }

    /// What the resource is shown with all that this leader does.
    pub fn token(&self) -> Token {
        self.token
    }

    /// Whether it still leads, as far as can be known here and now. Once it does not, it never does again: ask for another with
    /// [`Offer::lead`](crate::Offer::lead), which has the same token if nobody else has led meanwhile.
    pub fn holds(&self) -> bool {
        let until = *self.until.lock().unwrap_or_else(PoisonError::into_inner);
        self.ended.borrow().is_none() && Instant::now() < until && !has_changed(&self.states)
    }

    /// Waits until it leads no more. Whoever leads must stop then.
    pub async fn ended(&self) -> Ended {
        match self.ended.clone().wait_for(Option::is_some).await {
            Ok(ended) => ended.unwrap_or(Ended::Doubt),
            // Nobody keeps it any more: the runtime is ending.
            Err(_) => Ended::Doubt,
        }
    }
}

impl Drop for Leadership<'_> {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

/// Whether the session has been in another state since it was looked at last, be it for a moment.
fn has_changed(states: &StateWatcher) -> bool {
    let mut states = states.clone();
    let changed = pin!(states.changed());
    matches!(changed.poll(&mut Context::from_waker(Waker::noop())), Poll::Ready(_))
}

/// Asks for the leader's own offer, as long as it leads.
struct Keeper {
    client: Client,
    path: String,
    token: Token,
    lease: Duration,
    until: Arc<Mutex<Instant>>,
    rules: Rules,
}

impl Keeper {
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
        // Who does not listen has dropped the leadership.
        let _ = end.send(Some(why));
    }

    /// Returns when there is no answer in time, or one that says that the offer has gone.
    async fn ask(&self) -> Ended {
        loop {
            let asked = Instant::now();
            let until = *self.until.lock().unwrap_or_else(PoisonError::into_inner);
            match tokio::time::timeout_at(until, self.client.check_stat(&self.path)).await {
                Ok(Ok(Some(stat))) if stat.czxid == self.token.0 => {
                    *self.until.lock().unwrap_or_else(PoisonError::into_inner) = asked + self.lease;
                }
                Ok(Ok(_)) => return Ended::OfferGone,
                Ok(Err(error)) if !is_doubt(&error) => return Ended::SessionOver,
                Ok(Err(_)) | Err(_) => return Ended::Doubt,
            }
            tokio::time::sleep(self.lease / 4).await;
        }
    }
}
