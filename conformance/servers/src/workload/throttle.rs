//! Slows down the clients of all clusters while one takes long, so that the suite's own load cannot be the reason.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// The shortest pause between two requests while throttled. It is far below any session timeout.
const PAUSE: Duration = Duration::from_millis(300);

/// How many throttles exist. All clusters share one machine.
static COUNT: AtomicUsize = AtomicUsize::new(0);

/// Clients are slow until it is dropped.
pub(super) struct Throttle(());

impl Throttle {
    pub(super) fn new() -> Self {
        COUNT.fetch_add(1, Relaxed);
        Self(())
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        COUNT.fetch_sub(1, Relaxed);
    }
}

/// The shortest pause that a client may make now.
pub(super) fn shortest_pause() -> Duration {
    if COUNT.load(Relaxed) > 0 { PAUSE } else { Duration::ZERO }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_slow_until_the_last_throttle_is_dropped() {
        let (first, second) = (Throttle::new(), Throttle::new());
        drop(first);
        assert_eq!(shortest_pause(), PAUSE);
        drop(second);
        assert_eq!(shortest_pause(), Duration::ZERO);
    }
}
