//! Tracks how long a follower has been lagging.

use core::hash::{Hash, Hasher};
use core::time::Duration;

use crate::{Instant, Offset};

/// When a follower was last caught up with its leader.
///
/// This only affects *when* a leader proposes a smaller ISR (and, if so configured, waits for a follower that
/// is about to join), never safety. It is therefore excluded from equality: two cores that differ only here
/// are in the same protocol state.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct FollowerLag {
    /// `None` if it has not been caught up since tracking began.
    caught_up: Option<Instant>,
    last_fetch: Option<Instant>,
    /// The leader's log end at that fetch.
    end_then: Offset,
    in_isr: bool,
}

impl FollowerLag {
    /// Records a fetch from `offset` while the leader's log ended at `end`.
    pub(super) fn fetched(&mut self, offset: Offset, end: Offset, now: Instant) {
        if offset >= end {
            self.caught_up = self.caught_up.max(Some(now));
        } else if offset >= self.end_then {
            // It has everything the leader had at its previous fetch, so it was caught up as of that fetch.
            self.caught_up = self.caught_up.max(self.last_fetch);
        }
        self.last_fetch = Some(now);
        self.end_then = end;
    }

    /// Records that the last fetch, from `offset`, still held until `at`.
    pub(super) fn repeated(&mut self, offset: Offset, at: Instant) {
        if offset >= self.end_then {
            self.caught_up = self.caught_up.max(Some(at));
            self.last_fetch = self.last_fetch.max(Some(at));
        }
    }

    /// Gives a follower the full lag time when it joins the ISR, or is in it at the start of a leader epoch.
    pub(super) fn joined_isr(&mut self, in_isr: bool, now: Instant) {
        if in_isr && !self.in_isr {
            self.caught_up = self.caught_up.max(Some(now));
        }
        self.in_isr = in_isr;
    }

    /// When it starts to count as out of sync, unless it has reached the log's end.
    pub(super) fn lags_from(&self, lag_max: Duration) -> Instant {
        self.caught_up.map_or(Instant(0), |at| at + lag_max)
    }

    /// Whether it was caught up within the last `lag_max`.
    pub(super) fn is_within(&self, lag_max: Duration, now: Instant) -> bool {
        self.caught_up.is_some_and(|at| now.since(at) < lag_max)
    }
}

impl PartialEq for FollowerLag {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for FollowerLag {}

impl Hash for FollowerLag {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
