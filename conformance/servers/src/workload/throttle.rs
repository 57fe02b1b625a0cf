//! Slows down the clients of all clusters, so that the suite's own load does not keep the servers from recovering.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::recorder::lock;
use crate::machine::Load;

/// No pause between two requests is stretched beyond this. It is far below any session timeout.
const PAUSE: Duration = Duration::from_millis(300);

/// Busier cores get hardly more requests done, and each election and restart has to queue for them.
const UTILISATION_MAX: f64 = 0.9;

/// How much the pauses change with each look at the load, and in all.
const STEP: f64 = 1.15;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
const SLOWDOWN_MAX: f64 = 3.0;

/// How many throttles exist. All clusters share one machine.
static COUNT: AtomicUsize = AtomicUsize::new(0);

static SLOWDOWN: Mutex<Slowdown> = Mutex::new(Slowdown::NONE);

/// Clients are at their slowest until it is dropped.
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

/// Stretches a client's pause while the cores are fully used.
pub(super) fn for_load(pause: Duration) -> Duration {
    let mut slowdown = lock(&SLOWDOWN);
    slowdown.adjust(Instant::now(), Load::now);
    slowdown.stretch(pause)
}

struct Slowdown {
    factor: f64,
    sampled: Option<(Instant, Load)>,
}

impl Slowdown {
    const NONE: Self = Self { factor: 1.0, sampled: None };

    fn adjust(&mut self, now: Instant, load: impl FnOnce() -> Load) {
        if self.sampled.is_some_and(|(then, _)| now - then < SAMPLE_INTERVAL) {
            return;
        }
        let load = load();
        let Some((_, earlier)) = self.sampled.replace((now, load)) else { return };
        let step = if load.utilisation_since(earlier) > UTILISATION_MAX { STEP } else { STEP.recip() };
        self.factor = (self.factor * step).clamp(1.0, SLOWDOWN_MAX);
    }

    fn stretch(&self, pause: Duration) -> Duration {
        pause.mul_f64(self.factor).min(PAUSE).max(pause)
    }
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

    /// What becomes of three pauses after ten seconds, if the cores are busy for this percentage of the time at each slowdown.
    fn pauses(slowdown: &mut Slowdown, busy: impl Fn(f64) -> u64) -> [u128; 3] {
        let (start, mut load) = slowdown.sampled.unwrap_or_else(|| (Instant::now(), Load::default()));
        for now in (1..=1000).map(|step| start + Duration::from_millis(10 * step)) {
            load.busy_ticks += busy(slowdown.factor);
            load.idle_ticks += 100 - busy(slowdown.factor);
            slowdown.adjust(now, || load);
        }
        [50, 200, 1000].map(|pause| slowdown.stretch(Duration::from_millis(pause)).as_millis())
    }

    #[test]
    fn pauses_grow_only_as_far_as_the_load_requires_and_never_near_a_session_timeout() {
        let mut slowdown = Slowdown::NONE;
        assert_eq!(pauses(&mut slowdown, |_| 85), [50, 200, 1000]);
        assert_eq!(pauses(&mut slowdown, |_| 100), [150, 300, 1000]);
        let [shortest, ..] = pauses(&mut slowdown, |factor| if factor < 2.0 { 100 } else { 50 });
        assert!((85..=115).contains(&shortest), "{shortest}");
        assert_eq!(pauses(&mut slowdown, |_| 0), [50, 200, 1000]);
    }
}
