//! `replica.alter.log.dirs.io.max.bytes.per.second`, as a token bucket that holds one second's worth.

use tokio::time::Instant;

pub(super) const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// The throttle of all of a broker's moves.
#[derive(Debug)]
pub(super) struct Throttle {
    /// Negative after the end of a move, which does not wait.
    bytes: f64,
    filled: Instant,
}

impl Throttle {
    pub(super) fn new(now: Instant) -> Self {
        Self { bytes: 0.0, filled: now }
    }

    /// How many bytes may be copied now.
    pub(super) fn allowed(&mut self, now: Instant, rate: Option<u64>) -> u64 {
        let elapsed = now - std::mem::replace(&mut self.filled, now);
        self.bytes =
            rate.map_or(0.0, |rate| (self.bytes + elapsed.as_secs_f64() * rate as f64).min(rate as f64));
        if rate.is_some() { self.bytes as u64 } else { u64::MAX }
    }

    pub(super) fn record(&mut self, bytes: u64) {
        self.bytes -= bytes as f64;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn keeps_the_rate_and_follows_its_changes() {
        let start = Instant::now();
        let (mut throttle, at) = (Throttle::new(start), |ms| start + Duration::from_millis(ms));
        assert_eq!(throttle.allowed(at(500), Some(1000)), 500);
        throttle.record(1500);
        assert_eq!(throttle.allowed(at(1000), Some(1000)), 0);
        assert_eq!(throttle.allowed(at(1500), Some(4000)), 1500);
        assert_eq!(throttle.allowed(at(60_000), Some(4000)), 4000);
        assert_eq!(throttle.allowed(at(60_000), None), u64::MAX);
    }
}
