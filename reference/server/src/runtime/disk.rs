//! Runs the node's disk work off its task, since a disk takes milliseconds where the node takes microseconds.
//!
//! A few pieces of work run at a time. One that is slow gives up its turn and keeps its thread, so it holds up no
//! other log. The metadata log needs no turn, because elections and all controller decisions wait for it.

use std::sync::Arc;
use std::time::Duration;

use highwater_log::METADATA;
use highwater_log::disk::{DiskWork, RealDisk};
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet, spawn_blocking};
use tokio::time::timeout;

/// How many pieces of work have a turn at once.
const TURNS: usize = 4;

/// How long a turn lasts at most.
const TURN: Duration = Duration::from_millis(20);

type Work = DiskWork<RealDisk>;

/// The work in progress.
pub(super) struct Workers {
    turns: Arc<Semaphore>,
    running: JoinSet<Result<Work, JoinError>>,
}

impl Workers {
    pub(super) fn new() -> Self {
        Self { turns: Arc::new(Semaphore::new(TURNS)), running: JoinSet::new() }
    }

    pub(super) fn begin(&mut self, work: Work) {
        let is_urgent = work.directory() == METADATA;
        let run = move || {
            work.run();
            work
        };
        if is_urgent {
            self.running.spawn_blocking(move || Ok(run()));
            return;
        }
        let turns = self.turns.clone();
        self.running.spawn(async move {
            let turn = turns.acquire().await;
            let mut thread = spawn_blocking(run);
            if let Ok(done) = timeout(TURN, &mut thread).await {
                return done;
            }
            drop(turn);
            thread.await
        });
    }

    /// Waits for the next work that has run. Returns `None` at once if none is in progress.
    pub(super) async fn next(&mut self) -> Option<Result<Work, String>> {
        let done = self.running.join_next().await?.and_then(|done| done);
        Some(done.map_err(|error| format!("a disk thread failed: {error}")))
    }
}
