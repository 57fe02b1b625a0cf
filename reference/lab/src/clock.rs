//! A process's clock, with an offset and a drift relative to the lab's time.

use highwater_core::Instant;

/// Converts between the lab's time and a process's time, which is monotonic. The default clock shows the lab's time.
///
/// ```
/// use highwater_lab::{Clock, Instant};
///
/// for drift in [-50_000, -7, 0, 3, 50_000] {
///     let mut clock = Clock::new(12_345, drift);
///     clock.jump(Instant(1_000), 77);
///     for time in [20_000, 20_001, 999_999, 123_456_789].map(Instant) {
///         let moment = clock.when(time, Instant(1_000));
///         assert!(clock.at(Instant(moment.0 - 1)) < time && time <= clock.at(moment), "drift {drift}, {time:?}");
///     }
/// }
/// ```
#[derive(Debug, Clone, Copy, Default)]
pub struct Clock {
    /// The process's time at `since`.
    then: u64,
    since: u64,
    drift_ppm: i64,
}

impl Clock {
    /// A clock that is ahead by `offset_us` at the lab's time 0, and gains `drift_ppm` microseconds per second.
    pub fn new(offset_us: u64, drift_ppm: i32) -> Self {
        Self { then: offset_us, since: 0, drift_ppm: i64::from(drift_ppm).clamp(-900_000, 900_000) }
    }

    /// The process's time when the lab's time is `now`.
    pub fn at(&self, now: Instant) -> Instant {
        let passed = now.0.saturating_sub(self.since) as i64;
        Instant(self.then + (passed + passed * self.drift_ppm / 1_000_000) as u64)
    }

    /// The lab's first time from `earliest` on at which the clock shows at least `time`.
    pub fn when(&self, time: Instant, earliest: Instant) -> Instant {
        if self.at(earliest) >= time {
            return earliest;
        }
        let missing = i128::from(time.0 - self.then);
        let passed = missing * 1_000_000 / (1_000_000 + i128::from(self.drift_ppm));
        let mut moment = self.since.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX));
        // Rounding may have left it a little early.
        while moment < u64::MAX / 2 && self.at(Instant(moment)) < time {
            moment += 1;
        }
        Instant(moment).max(earliest)
    }

    /// Jumps ahead.
    pub fn jump(&mut self, now: Instant, by_us: u64) {
        self.then = self.at(now).0 + by_us;
        self.since = now.0;
    }
}
