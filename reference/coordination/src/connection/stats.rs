//! Client traffic statistics.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_ensemble::BufferStats;

/// Response latencies, in microseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Latency {
    /// The number of responses.
    pub(crate) count: u64,
    /// The sum.
    pub(crate) total: u64,
    /// The minimum.
    pub(crate) min: u64,
    /// The maximum.
    pub(crate) max: u64,
    /// The most recent.
    pub(crate) last: u64,
}

impl Latency {
    pub(super) fn add(&mut self, took: Duration) {
        let took = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.min = if self.count == 0 { took } else { self.min.min(took) };
        self.max = self.max.max(took);
        self.last = took;
        self.count += 1;
        self.total = self.total.saturating_add(took);
    }

    /// The mean in milliseconds.
    pub(crate) fn average_ms(&self) -> f64 {
        if self.count == 0 { 0.0 } else { self.total as f64 / self.count as f64 / 1000.0 }
    }
}

/// Client traffic since startup, or since the word `srst`.
#[derive(Debug)]
pub(crate) struct Traffic {
    /// Requests received.
    pub(crate) received: AtomicU64,
    /// Frames sent.
    pub(crate) sent: AtomicU64,
    count: AtomicU64,
    total: AtomicU64,
    min: AtomicU64,
    max: AtomicU64,
    sizes: Mutex<BufferStats>,
}

impl Default for Traffic {
    fn default() -> Self {
        let zero = AtomicU64::default;
        Self {
            received: zero(),
            sent: zero(),
            count: zero(),
            total: zero(),
            min: u64::MAX.into(),
            max: zero(),
            sizes: Mutex::default(),
        }
    }
}

impl Traffic {
    pub(super) fn answered(&self, took: Duration) {
        let took = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.count.fetch_add(1, Relaxed);
        self.total.fetch_add(took, Relaxed);
        if took < self.min.load(Relaxed) {
            self.min.fetch_min(took, Relaxed);
        }
        if took > self.max.load(Relaxed) {
            self.max.fetch_max(took, Relaxed);
        }
    }

    /// The sizes of the responses and events.
    pub(crate) fn sizes(&self) -> MutexGuard<'_, BufferStats> {
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The response latencies.
    pub(crate) fn latency(&self) -> Latency {
        let count = self.count.load(Relaxed);
        Latency {
            count,
            total: self.total.load(Relaxed),
            min: if count == 0 { 0 } else { self.min.load(Relaxed) },
            max: self.max.load(Relaxed),
            last: 0,
        }
    }

    /// Resets all counters.
    pub(crate) fn reset(&self) {
        for zeroed in [&self.received, &self.sent, &self.count, &self.total, &self.max] {
            zeroed.store(0, Relaxed);
        }
        self.min.store(u64::MAX, Relaxed);
        *self.sizes() = BufferStats::default();
    }
}
