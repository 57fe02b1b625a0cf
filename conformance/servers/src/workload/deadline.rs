//! A time limit that does not count the time in which the machine was overloaded.

use std::pin::Pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::machine::{CORES, Load};

/// The polling interval.
pub(super) const POLL: Duration = Duration::from_millis(40);

/// A wait ends at the latest after this many times its limit. That outlasts the other clusters of a default run.
const SLOWDOWN_MAX: u32 = 4;

/// Reading the run delays scans all processes.
const RUN_DELAY_INTERVAL: Duration = Duration::from_secs(2);

/// One look at the machine's load stands for at most this long.
const SAMPLE_MAX: Duration = Duration::from_secs(3);

/// The longest that one attempt may take, and how often the load is looked at meanwhile.
const ATTEMPT_MAX: Duration = Duration::from_secs(30);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// One request that an election has left waiting must not use up the time.
const ATTEMPTS_MIN: usize = 4;

/// How long each server has waited for a core so far.
type RunDelays<'a> = &'a mut dyn FnMut() -> Option<Vec<Duration>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Expiry {
    /// The servers had all of their time.
    Due,
    /// The machine was too slow to give it to them.
    Overloaded,
}

#[derive(Debug)]
pub(super) struct Deadline {
    limit: Duration,
    began: Instant,
    counted: Duration,
    attempts: usize,
    sampled: Instant,
    /// When the servers' run delays were last read, and what they were.
    run_delays: (Instant, Option<Vec<Duration>>),
    /// See [`starvation`].
    starvation: Option<f64>,
    /// The machine's load when they were read, and [the cores](Load::cores_since) until then.
    machine: Option<Load>,
    cores: f64,
}

impl Deadline {
    pub(super) fn new(limit: Duration) -> Self {
        let now = Instant::now();
        Self {
            limit,
            began: now,
            counted: Duration::ZERO,
            attempts: 0,
            sampled: now,
            run_delays: (now, None),
            starvation: None,
            machine: None,
            cores: *CORES as f64,
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Whether less than half of the time so far has counted.
    pub(super) fn was_slow(&self) -> bool {
        self.counted < self.elapsed() / 2
    }

    /// `None` if it takes too long. Its time counts, so that a server that hangs is not taken for a slow machine.
    pub(super) async fn attempt<R>(
        &mut self,
        attempt: Pin<&mut dyn Future<Output = R>>,
        run_delays: RunDelays<'_>,
    ) -> Option<R> {
        let sampling = async {
            loop {
                sleep(SAMPLE_INTERVAL).await;
                self.sample(run_delays).await;
            }
        };
        tokio::select! {
            biased;
            result = attempt => Some(result),
            _ = timeout(ATTEMPT_MAX, sampling) => None,
        }
    }

    /// Waits for one polling interval after an attempt that has failed.
    pub(super) async fn wait(&mut self, run_delays: RunDelays<'_>) -> Result<(), Expiry> {
        self.sample(run_delays).await;
        self.count_failure(self.elapsed())
    }

    async fn sample(&mut self, run_delays: RunDelays<'_>) {
        if self.run_delays.0.elapsed() >= RUN_DELAY_INTERVAL {
            let (then, earlier) = std::mem::replace(&mut self.run_delays, (Instant::now(), run_delays()));
            let both = earlier.zip(self.run_delays.1.as_ref());
            self.starvation = both.and_then(|(earlier, now)| starvation(&earlier, now, then.elapsed()));
            let machine = Load::now();
            if let Some(earlier) = self.machine.replace(machine) {
                self.cores = machine.cores_since(earlier);
            }
        }
        let before = Instant::now();
        sleep(POLL).await;
        // A late timer also shows a CPU quota or a suspended machine, which the load does not.
        let slowdown = load(self.cores, self.starvation).max(before.elapsed().div_duration_f64(POLL));
        let passed = std::mem::replace(&mut self.sampled, Instant::now()).elapsed();
        self.count(passed, slowdown);
    }

    fn count(&mut self, passed: Duration, slowdown: f64) {
        self.counted += passed.min(SAMPLE_MAX).div_f64(slowdown.max(1.0));
    }

    fn count_failure(&mut self, elapsed: Duration) -> Result<(), Expiry> {
        self.attempts += 1;
        let is_last = elapsed >= self.limit * SLOWDOWN_MAX;
        match self.counted >= self.limit {
            true if is_last || self.attempts >= ATTEMPTS_MIN => Err(Expiry::Due),
            false if is_last => Err(Expiry::Overloaded),
            _ => Ok(()),
        }
    }
}

/// How many times slower the worst served of the servers can have been for lack of a core. `None` if there is no such limit, or if
/// threads have ended.
fn starvation(earlier: &[Duration], now: &[Duration], passed: Duration) -> Option<f64> {
    let waits: Option<Vec<Duration>> =
        now.iter().zip(earlier).map(|(now, earlier)| now.checked_sub(*earlier)).collect();
    let longest = waits.filter(|_| now.len() == earlier.len())?.into_iter().max()?;
    (longest < passed).then(|| passed.div_duration_f64(passed - longest))
}

/// How many other threads per core want a core, plus how many wait for a disk. 0 without Linux's `/proc`, and in virtual time.
/// The first counts only up to the servers' own `starvation`, so a busy machine does not excuse a server that hangs.
fn load(cores: f64, starvation: Option<f64>) -> f64 {
    if highwater_net::simulation::is_active() {
        return 0.0;
    }
    let Load { runnable, blocked, .. } = Load::now();
    (f64::from(runnable) / cores).min(starvation.unwrap_or(f64::MAX)) + f64::from(blocked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_that_waits_for_a_core_is_starved() {
        let after = |now: [u64; 2]| {
            starvation(&[Duration::from_secs(5); 2], &now.map(Duration::from_secs), Duration::from_secs(4))
        };
        assert_eq!([after([5, 5]), after([6, 8])], [Some(1.0), Some(4.0)]);
        assert_eq!([after([5, 9]), after([4, 5])], [None, None]);
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_that_hang_on_an_idle_machine_use_up_the_time() {
        let _without_load = highwater_net::simulation::Simulation::begin(1);
        for (each, seconds) in [(10, 60), (1000, 120)] {
            let mut deadline = Deadline::new(Duration::from_secs(60));
            let expiry = loop {
                deadline.attempt(std::pin::pin!(sleep(Duration::from_secs(each))), &mut || None).await;
                if let Err(expiry) = deadline.wait(&mut || None).await {
                    break expiry;
                }
            };
            assert_eq!((expiry, deadline.elapsed().as_secs()), (Expiry::Due, seconds));
        }
    }

    #[test]
    fn limit_stretches_with_the_load_until_the_machine_is_called_too_slow() {
        let end = |slowdown: f64| {
            let mut deadline = Deadline::new(Duration::from_secs(60));
            (1..).find_map(|second| {
                deadline.count(Duration::from_secs(1), slowdown);
                Some((second, deadline.count_failure(Duration::from_secs(second)).err()?))
            })
        };
        assert_eq!(end(0.5), Some((60, Expiry::Due)));
        assert_eq!(end(2.0), Some((120, Expiry::Due)));
        assert_eq!(end(10.0), Some((240, Expiry::Overloaded)));
    }
}
