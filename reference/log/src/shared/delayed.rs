//! Requests that wait for an offset or a timeout, like Kafka's purgatory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;

use highwater_core::{Instant, Offset, Token};

use crate::sync::{Mutex, MutexGuard};

/// Requests that wait for a high watermark or a log end to reach an offset.
///
/// - Every token accepted by [`Delayed::register`] is completed exactly once, by [`Delayed::reached`],
///   [`Delayed::expired`] or [`Delayed::forget`].
/// - Registering a request and checking its condition are one atomic step.
#[derive(Debug, Default)]
#[deprecated(note = "no server uses it; the node keeps its waiting requests itself")]
pub struct Delayed {
    waiting: Mutex<Waiting>,
}

#[derive(Debug)]
struct Waiting {
    reached: Offset,
    /// Each request's target offset and deadline.
    tokens: BTreeMap<Token, (Offset, Instant)>,
    by_target: BTreeSet<(Offset, Token)>,
    by_deadline: BTreeSet<(Instant, Token)>,
}

/// The result of registering a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Registered {
    /// It is waiting.
    Waits,
    /// Its target has already been reached, so answer it now.
    Reached,
}

impl Default for Waiting {
    fn default() -> Self {
        Self {
            reached: Offset::MIN,
            tokens: BTreeMap::new(),
            by_target: BTreeSet::new(),
            by_deadline: BTreeSet::new(),
        }
    }
}

impl Delayed {
    /// Creates an empty set.
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes a request wait until `target` is reached or the deadline passes. Replaces any earlier
    /// registration of the token.
    pub fn register(&self, token: Token, target: Offset, deadline: Instant) -> Registered {
        let mut waiting = self.lock();
        waiting.take(token);
        if target <= waiting.reached {
            return Registered::Reached;
        }
        waiting.tokens.insert(token, (target, deadline));
        waiting.by_target.insert((target, token));
        waiting.by_deadline.insert((deadline, token));
        Registered::Waits
    }

    /// Records that `offset` was reached, and returns the requests that were waiting for it, lowest target
    /// first. The reached offset never decreases.
    pub fn reached(&self, offset: Offset) -> Vec<Token> {
        let mut waiting = self.lock();
        waiting.reached = waiting.reached.max(offset);
        let mut woken = Vec::new();
        while let Some(&(target, token)) = waiting.by_target.first()
            && target <= waiting.reached
        {
            waiting.take(token);
            woken.push(token);
        }
        woken
    }

    /// Returns the requests whose deadline is at or before `now`, earliest first.
    pub fn expired(&self, now: Instant) -> Vec<Token> {
        let mut waiting = self.lock();
        let mut expired = Vec::new();
        while let Some(&(deadline, token)) = waiting.by_deadline.first()
            && deadline <= now
        {
            waiting.take(token);
            expired.push(token);
        }
        expired
    }

    /// Cancels a request. Returns whether it was still waiting.
    pub fn forget(&self, token: Token) -> bool {
        self.lock().take(token)
    }

    /// The next deadline.
    pub fn deadline(&self) -> Option<Instant> {
        self.lock().by_deadline.first().map(|(deadline, _)| *deadline)
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Waiting {
    fn take(&mut self, token: Token) -> bool {
        let Some((target, deadline)) = self.tokens.remove(&token) else { return false };
        self.by_target.remove(&(target, token));
        self.by_deadline.remove(&(deadline, token));
        true
    }
}
