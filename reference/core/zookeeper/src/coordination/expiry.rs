//! Session expiry on the leader (`coordination/session/4`).
//!
//! Time is divided into slots, ten per tick, and a session expires at the end of the slot in which its
//! timeout passes. (ZooKeeper waits for the end of a whole tick, so a client waiting to take over from the
//! session loses up to two seconds.)
//!
//! Sessions wait in one bucket per slot. Touching a session only records its new slot. It moves to another
//! bucket when the old one comes due, at most once per timeout. A ping therefore costs one lookup, and
//! expiring ten thousand sessions takes ten thousand small steps that the driver can pace.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use highwater_jute::ErrorCode;

use crate::{Instant, ServerId};

/// The number of slots per tick.
const SLOTS: u64 = 10;

#[derive(Debug, Clone)]
struct Tracked {
    /// The slot at whose start it expires, unless it is touched first.
    due: u64,
    /// The bucket that it waits in. An entry in any other is stale.
    bucket: u64,
    /// The server that its client is connected to, if known.
    via: Option<ServerId>,
    /// Whether it is being closed.
    is_closing: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Expiry {
    slot_micros: u64,
    sessions: HashMap<i64, Tracked, FixedState>,
    /// Each session waits in one bucket, for its own slot or an earlier one.
    buckets: BTreeMap<u64, VecDeque<i64>>,
}

impl Expiry {
    pub(super) fn new(tick: Duration, seed: u64) -> Self {
        Self {
            slot_micros: (u64::try_from(tick.as_micros()).unwrap_or(u64::MAX) / SLOTS).max(1),
            sessions: HashMap::with_hasher(FixedState::with_seed(seed)),
            buckets: BTreeMap::new(),
        }
    }

    /// The expiry slot for a session that is touched now.
    fn due(&self, timeout_ms: i32, now: Instant) -> u64 {
        let end = now + Duration::from_millis(u64::from(timeout_ms.max(0).cast_unsigned()));
        end.0 / self.slot_micros + 1
    }

    pub(super) fn track(&mut self, session: i64, timeout_ms: i32, via: Option<ServerId>, now: Instant) {
        let due = self.due(timeout_ms, now);
        self.sessions.insert(session, Tracked { due, bucket: due, via, is_closing: false });
        self.buckets.entry(due).or_default().push_back(session);
    }

    /// Restarts a session's timeout, which a reconnect may have shortened. Returns whether it is still live.
    pub(super) fn touch(&mut self, session: i64, timeout_ms: i32, now: Instant) -> bool {
        let due = self.due(timeout_ms, now);
        let tracked = self.sessions.get_mut(&session).filter(|tracked| !tracked.is_closing);
        let Some(tracked) = tracked else { return false };
        tracked.due = due;
        if due < tracked.bucket {
            tracked.bucket = due;
            self.buckets.entry(due).or_default().push_back(session);
        }
        true
    }

    /// Records that its client has moved to another server.
    pub(super) fn adopt(&mut self, session: i64, via: ServerId) {
        if let Some(tracked) = self.sessions.get_mut(&session) {
            tracked.via = Some(via);
        }
    }

    /// Checks that a request for the session may be accepted from server `via`.
    pub(super) fn check(
        &mut self,
        session: i64,
        via: ServerId,
        serve_closing: bool,
    ) -> Result<(), ErrorCode> {
        let tracked = self.sessions.get_mut(&session).ok_or(ErrorCode::SessionExpired)?;
        if tracked.is_closing && !serve_closing {
            return Err(ErrorCode::SessionExpired);
        }
        if *tracked.via.get_or_insert(via) == via { Ok(()) } else { Err(ErrorCode::SessionMoved) }
    }

    pub(super) fn close(&mut self, session: i64) {
        if let Some(tracked) = self.sessions.get_mut(&session) {
            tracked.is_closing = true;
        }
    }

    /// Forgets a closed session. Its bucket entry is dropped lazily.
    pub(super) fn remove(&mut self, session: i64) {
        self.sessions.remove(&session);
    }

    /// Takes the next expired session.
    pub(super) fn expire(&mut self, now: Instant) -> Option<i64> {
        let slot = now.0 / self.slot_micros;
        while let Some(mut bucket) = self.buckets.first_entry().filter(|bucket| *bucket.key() <= slot) {
            let bucket_slot = *bucket.key();
            let Some(session) = bucket.get_mut().pop_front() else {
                bucket.remove();
                continue;
            };
            let tracked = self.sessions.get_mut(&session).filter(|tracked| tracked.bucket == bucket_slot);
            let Some(tracked) = tracked else { continue };
            if tracked.due > bucket_slot {
                tracked.bucket = tracked.due;
                self.buckets.entry(tracked.due).or_default().push_back(session);
            } else if !tracked.is_closing {
                tracked.is_closing = true;
                return Some(session);
            }
        }
        None
    }

    /// Whether the session's client has since connected to another server than `via`.
    pub(super) fn has_left(&self, session: i64, via: ServerId) -> bool {
        self.sessions.get(&session).is_some_and(|tracked| tracked.via.is_some_and(|home| home != via))
    }

    /// The live sessions, each with the time at which it expires unless it is touched.
    pub(super) fn iter(&self) -> impl Iterator<Item = (i64, Instant)> {
        let live = self.sessions.iter().filter(|(_, tracked)| !tracked.is_closing);
        live.map(|(session, tracked)| (*session, Instant(tracked.due.saturating_mul(self.slot_micros))))
    }

    /// When to check next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.buckets.keys().next().map(|slot| Instant(slot.saturating_mul(self.slot_micros)))
    }
}
