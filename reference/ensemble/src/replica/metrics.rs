//! What the four-letter words report besides the [`Status`](crate::Status).

use std::time::Duration;

use highwater_core::Instant;
use highwater_log::disk::Disk;

use super::{Replica, Role};

/// The sizes of some buffers in bytes, each −1 until there has been one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct BufferStats {
    /// The most recent.
    pub last: i64,
    /// The smallest.
    pub min: i64,
    /// The largest.
    pub max: i64,
}

impl Default for BufferStats {
    fn default() -> Self {
        Self { last: -1, min: -1, max: -1 }
    }
}

impl BufferStats {
    /// Records a buffer.
    pub fn add(&mut self, bytes: usize) {
        self.last = i64::try_from(bytes).unwrap_or(i64::MAX);
        self.min = if self.min < 0 { self.last } else { self.min.min(self.last) };
        self.max = self.max.max(self.last);
    }
}

/// A server's counters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metrics {
    /// The number of failed authentications.
    pub auth_failed: u64,
    /// The number of notifications and packets from other servers that were refused as invalid.
    pub invalid_messages: u64,
    /// On a leader, the sizes of its proposals.
    pub proposals: BufferStats,
    /// On a leader, the number of connected learners, in sync or not.
    pub learners: usize,
    /// On a leader, the number of observers that are in sync.
    pub synced_observers: usize,
    /// On a leader, the number of syncs that wait for a commit.
    pub pending_syncs: usize,
    /// On a leader, how long it has led.
    pub leader_uptime: Duration,
}

impl<D: Disk> Replica<D> {
    /// The server's counters.
    pub fn metrics(&self) -> Metrics {
        let Role::Leading(leading) = &self.role else { return self.metrics };
        let observers =
            self.zab.learners().filter(|(id, serves, _)| *serves && self.config.observers.contains(id));
        Metrics {
            learners: self.zab.learners().count(),
            synced_observers: observers.count(),
            pending_syncs: leading.pending_syncs(),
            leader_uptime: Duration::from_micros(self.now.0.saturating_sub(leading.since.0)),
            ..self.metrics
        }
    }

    /// Forgets the sizes of earlier proposals.
    pub fn reset_proposal_sizes(&mut self) {
        self.metrics.proposals = BufferStats::default();
    }

    /// On a leader, each live session with the wall-clock time at which it would expire, in milliseconds since
    /// 1970.
    pub fn expiries(&self) -> Option<Vec<(i64, i64)>> {
        let Role::Leading(leading) = &self.role else { return None };
        let wall = |at: Instant| self.config.clock_origin_ms.saturating_add_unsigned(at.0 / 1000);
        Some(leading.proposer.expiries().map(|(session, at)| (session, wall(at))).collect())
    }

    /// Maintains the tree's digest from now on, for [`Database::digest_log`](super::Database::digest_log).
    pub fn keep_digests(&mut self) {
        self.keeps_digests = true;
        self.database.keep_digests();
    }
}
