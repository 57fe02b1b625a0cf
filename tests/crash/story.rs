//! Runs a story with a seeded RNG, a time limit, and an event log that is shown on failure.

use std::future::Future;
use std::time::{Duration, Instant};

use crate::cluster::{Nodes, PartitionViews};

/// The timeout for every wait. It is enough even on a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The factor on run time. `HIGHWATER_EFFORT=10` runs ten times as long.
pub(crate) fn effort() -> u32 {
    std::env::var("HIGHWATER_EFFORT")
        .map_or(1, |effort| effort.parse().expect("HIGHWATER_EFFORT is a number"))
}

/// A story's RNG and start time.
pub(crate) struct Story {
    pub(crate) rng: fastrand::Rng,
    began: Instant,
}

impl Story {
    /// Runs a story, which must end within `bound`. `HIGHWATER_SEED` reproduces its random choices, but not
    /// how the processes react.
    pub(crate) fn tell<T: Future<Output = ()>>(bound: Duration, story: impl FnOnce(Self) -> T) {
        let seed = std::env::var("HIGHWATER_SEED")
            .map_or_else(|_| fastrand::u64(..), |seed| seed.parse().expect("HIGHWATER_SEED is a number"));
        println!("seed: HIGHWATER_SEED={seed}");
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let context = Self { rng: fastrand::Rng::with_seed(seed), began: Instant::now() };
        runtime.expect("a runtime").block_on(async {
            let ended = tokio::time::timeout(bound, story(context)).await;
            assert!(ended.is_ok(), "the story did not end within {} s", bound.as_secs());
        });
    }

    /// The time since the story began.
    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Logs an event.
    pub(crate) fn say(&self, what: &str) {
        println!("{:8.3} s  {what}", self.began.elapsed().as_secs_f64());
    }

    /// Picks a random element.
    pub(crate) fn one_of<T: Copy>(&mut self, choice: &[T]) -> T {
        choice[self.rng.usize(..choice.len())]
    }

    /// Sleeps for a random time in this range.
    pub(crate) async fn pause(&mut self, ms: std::ops::Range<u64>) {
        tokio::time::sleep(Duration::from_millis(self.rng.u64(ms))).await;
    }
}

/// Waits until `found` returns a value. The test fails if a node exits by itself in the meantime.
pub(crate) async fn until<T>(
    nodes: &mut Nodes,
    what: &str,
    mut found: impl AsyncFnMut(&mut Nodes) -> Option<T>,
) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        nodes.assert_alive();
        if let Some(found) = found(nodes).await {
            return found;
        }
        assert!(Instant::now() < deadline, "in vain waited {} s until {what}", WAIT_TIMEOUT.as_secs());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until all nodes agree that every replica is in its ISR.
pub(crate) async fn all_in_sync(nodes: &mut Nodes) {
    until(nodes, "all replicas are in sync", async |nodes| nodes.in_sync().await).await;
}

/// Waits until every partition has an awake leader, and returns that view.
pub(crate) async fn leaders(nodes: &mut Nodes) -> PartitionViews {
    until(nodes, "all partitions have leaders", async |nodes| nodes.beliefs().await).await
}

/// Waits until the quorum has a leader, and returns the leader and its epoch.
pub(crate) async fn quorum_leader(nodes: &mut Nodes) -> (i32, i32) {
    until(nodes, "the quorum has a leader", async |nodes| nodes.quorum().await).await
}
