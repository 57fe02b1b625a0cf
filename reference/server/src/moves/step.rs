//! One step of a move: copies what the throttle allows and, if that was all, switches the replica to the copy.

use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use highwater_log::disk::{QueuedDisk, RealDisk};
use highwater_log::{FutureLog, Log, LogError, LogFiles};
use highwater_node::MovePhase::{self, Copying, Finishing, Idle};
use highwater_node::message::TopicPartition;
use tokio::time::{Instant, sleep, timeout_at};

use super::throttle::RATE;
use super::{Mover, blocking, described};
use crate::reconfigure::settings_of;
use crate::runtime::Stopped;

/// The most that is copied between two syncs.
const STEP_BYTES: u64 = 32 << 20;

/// The time between two steps that copy less than that.
const PAUSE: Duration = Duration::from_millis(100);

/// How long a replica's new records wait for the last step. If that takes longer, it is tried again.
const FINISHING_MAX: Duration = Duration::from_secs(2);

/// How often the task looks whether a log's queued disk work is done.
const POLL: Duration = Duration::from_millis(2);

enum Outcome {
    /// The next step follows after this time.
    Unfinished(Duration),
    /// The old folder gets this path.
    Moved(PathBuf),
    /// The replica was deleted, or is in that directory already.
    Needless,
    Failed(LogError),
}

impl Mover {
    /// Returns the time until the next step.
    pub(super) async fn step(&mut self) -> Result<Duration, Stopped> {
        // A broker that has yet to catch up with the metadata does not know its throttle.
        if self.node.look(|node| node.broker_epoch().is_none() || node.fenced()).await? {
            return Ok(PAUSE);
        }
        let Some((id, future)) = self.futures.pop_front() else { return Ok(PAUSE) };
        let (future, outcome) = self.copy(id, future).await?;
        match outcome {
            Outcome::Unfinished(pause) => {
                self.publish(id, Some(&future));
                self.futures.push_front((id, future));
                return Ok(pause);
            }
            Outcome::Moved(old) => {
                self.publish(id, None);
                self.remove_old(old).await?;
                tracing::info!("completed {}", described(&future));
            }
            Outcome::Needless => self.remove(id, future).await?,
            Outcome::Failed(error) => {
                tracing::error!(
                    "gave up {}, and the replica stays where it is: {}",
                    described(&future),
                    error.without_advice()
                );
                self.remove(id, future).await?;
            }
        }
        Ok(Duration::ZERO)
    }

    async fn copy(
        &mut self,
        id: TopicPartition,
        mut future: FutureLog,
    ) -> Result<(FutureLog, Outcome), Stopped> {
        let Some(files) = self.files(id, Copying, &future).await? else {
            return Ok((future, Outcome::Needless));
        };
        let rate = self
            .node
            .look(|node| settings_of(node.image(), node.id()).get(RATE)?.trim().parse().ok())
            .await?;
        let allowed = self.throttle.allowed(Instant::now(), rate).min(STEP_BYTES);
        let (copied, future) = blocking(move || (future.copy(&files, allowed), future)).await?;
        if let (Ok(step), Some(_)) = (&copied, rate) {
            self.throttle.record(step.bytes);
        }
        match copied {
            Ok(step) if step.has_caught_up => self.finish(id, future).await,
            Ok(step) if step.bytes == STEP_BYTES => Ok((future, Outcome::Unfinished(Duration::ZERO))),
            Ok(_) => Ok((future, Outcome::Unfinished(PAUSE))),
            Err(error) => Ok((future, Outcome::Failed(error))),
        }
    }

    /// Copies what has arrived during the last step, while new records wait.
    async fn finish(
        &mut self,
        id: TopicPartition,
        mut future: FutureLog,
    ) -> Result<(FutureLog, Outcome), Stopped> {
        let deadline = Instant::now() + FINISHING_MAX;
        let files = loop {
            match self.files(id, Finishing, &future).await? {
                None => return Ok((future, Outcome::Needless)),
                Some(files) if files.is_idle() || Instant::now() >= deadline => break files,
                Some(_) => sleep(POLL).await,
            }
        };
        let mut last = pin!(blocking(move || {
            let opened = future.copy(&files, STEP_BYTES).and_then(|step| {
                Ok((step.bytes, step.has_caught_up.then(|| future.open(files)).transpose()?))
            });
            (opened, future)
        }));
        let (opened, future) = match timeout_at(deadline, &mut last).await {
            Ok(done) => done?,
            Err(_) => {
                self.enter(id, Copying, |_| Ok(())).await?;
                last.await?
            }
        };
        let (bytes, replacement) = match opened {
            Ok(opened) => opened,
            Err(error) => return Ok((future, Outcome::Failed(error))),
        };
        self.throttle.record(bytes);
        let replaced =
            self.enter(id, Idle, |log| replacement.map_or(Ok(None), |it| log.replace_with_future(it)));
        Ok((future, replaced.await?.flatten().map_or(Outcome::Unfinished(PAUSE), Outcome::Moved)))
    }

    /// Waits for the renames, and frees the old folder's space.
    async fn remove_old(&self, old: PathBuf) -> Result<(), Stopped> {
        while self.disk.is_moving() {
            self.node.look(|_| ()).await?;
            sleep(POLL).await;
        }
        let shown = old.display().to_string();
        if let Err(error) = blocking(move || std::fs::remove_dir_all(old)).await? {
            tracing::error!("{shown} stays until the next start, because it could not be removed: {error}");
        }
        Ok(())
    }

    /// The replica's files, unless the move is [needless](Outcome::Needless).
    async fn files(
        &self,
        id: TopicPartition,
        phase: MovePhase,
        future: &FutureLog,
    ) -> Result<Option<LogFiles>, Stopped> {
        let files = self.enter(id, phase, Log::files).await?;
        Ok(files.filter(|_| self.disk.directory_of(future.partition()) != Some(future.directory())))
    }

    /// See [`highwater_node::Node::step_move`]. `None` means that the replica is gone.
    pub(super) async fn enter<T: Send + 'static>(
        &self,
        id: TopicPartition,
        phase: MovePhase,
        act: impl FnOnce(&mut Log<QueuedDisk<RealDisk>>) -> Result<T, LogError> + Send + 'static,
    ) -> Result<Option<T>, Stopped> {
        let called = self.node.call(move |node, now| {
            let result = node.step_move(now, id, phase, act);
            if node.stopped() { Err(Stopped) } else { Ok(result) }
        });
        called.await?
    }
}
