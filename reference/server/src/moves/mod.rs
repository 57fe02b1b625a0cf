//! Moves replicas between the broker's log directories (KIP-113), one after another.
//!
//! One task owns the [future logs](FutureLog), and takes requests between the steps of a copy.

mod step;
mod throttle;

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::time::Duration;

use highwater_core::Offset;
use highwater_log::FutureLog;
use highwater_log::disk::RealDisk;
use highwater_node::MovePhase;
use highwater_node::message::TopicPartition;
use highwater_text::printable;
use highwater_wire::ErrorCode;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use crate::runtime::{NodeHandle, Stopped};
use crate::zookeeper::random_uuid;
use throttle::Throttle;

/// How long the task takes requests before it copies again. They come one partition at a time.
const FOR_REQUESTS: Duration = Duration::from_millis(100);

/// The handle to the task.
#[derive(Debug)]
pub(crate) struct Moves {
    requests: mpsc::Sender<Request>,
    progress: watch::Receiver<BTreeMap<TopicPartition, Progress>>,
}

/// How far a future log has got.
#[derive(Debug, Clone)]
pub(crate) struct Progress {
    pub(crate) directory: PathBuf,
    pub(crate) size: u64,
    pub(crate) end: Option<Offset>,
}

#[derive(Debug)]
struct Request {
    id: TopicPartition,
    partition: String,
    directory: PathBuf,
    reply: oneshot::Sender<ErrorCode>,
}

impl Moves {
    /// Starts the task, with the moves that the last process did not finish.
    pub(crate) async fn start(node: NodeHandle) -> Result<Self, Stopped> {
        let disk = node.look(|node| node.disk().clone()).await?;
        let ((requests, mut received), (published, progress)) =
            (mpsc::channel(1), watch::channel(BTreeMap::new()));
        let throttle = Throttle::new(Instant::now());
        let mut mover = Mover { node: node.clone(), disk, futures: VecDeque::new(), published, throttle };
        mover.resume().await?;
        node.spawn_essential(Box::pin(async move {
            // The node says why it has stopped.
            let _ = mover.run(&mut received).await;
        }));
        Ok(Self { requests, progress })
    }

    /// Moves a replica, in place of any earlier move. Its present directory only cancels that.
    pub(crate) async fn request(
        &self,
        id: TopicPartition,
        partition: String,
        directory: PathBuf,
    ) -> Result<ErrorCode, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request { id, partition, directory, reply }).await.map_err(|_| Stopped)?;
        answer.await.map_err(|_| Stopped)
    }

    /// The future logs. One may be listed for a moment after it has replaced its log.
    pub(crate) fn progress(&self) -> BTreeMap<TopicPartition, Progress> {
        self.progress.borrow().clone()
    }

    /// Waits until the task has let go of the directories, which it does when the node has stopped.
    pub(crate) async fn ended(&self) {
        self.requests.closed().await;
    }
}

struct Mover {
    node: NodeHandle,
    disk: RealDisk,
    /// The first is being copied.
    futures: VecDeque<(TopicPartition, FutureLog)>,
    published: watch::Sender<BTreeMap<TopicPartition, Progress>>,
    throttle: Throttle,
}

impl Mover {
    async fn resume(&mut self) -> Result<(), Stopped> {
        let disk = self.disk.clone();
        let found = blocking(move || FutureLog::find(&disk)).await?.unwrap_or_else(|error| {
            tracing::error!(
                "unfinished moves between log directories are not resumed: {}",
                error.without_advice()
            );
            Vec::new()
        });
        let replicas =
            self.node.look(|node| node.replica_folders().map(|(name, id)| (name.to_owned(), id)).collect());
        let mut replicas: BTreeMap<String, TopicPartition> = replicas.await?;
        for future in found {
            if let Some(id) = replicas.remove(future.partition()) {
                self.add(id, future);
            }
        }
        Ok(())
    }

    async fn run(mut self, requests: &mut mpsc::Receiver<Request>) -> Result<(), Stopped> {
        let (mut changes, mut due) = (self.node.catalogs(), Instant::now());
        loop {
            tokio::select! {
                biased;
                () = sleep_until(due), if !self.futures.is_empty() => {
                    let pause = self.step().await?;
                    due = Instant::now() + if requests.is_empty() { pause } else { pause.max(FOR_REQUESTS) };
                }
                Some(Request { id, partition, directory, reply }) = requests.recv() => {
                    // The client may have gone.
                    let _ = reply.send(self.alter(id, partition, directory).await?);
                }
                changed = changes.changed() => changed.map_err(|_| Stopped)?,
            }
        }
    }

    async fn alter(
        &mut self,
        id: TopicPartition,
        partition: String,
        directory: PathBuf,
    ) -> Result<ErrorCode, Stopped> {
        let earlier = self.futures.iter().position(|(_, future)| future.partition() == partition);
        if earlier
            .map(|at| &self.futures[at])
            .is_some_and(|(of, future)| *of == id && future.directory() == directory)
        {
            return Ok(ErrorCode::NONE);
        }
        if let Some((id, future)) = earlier.and_then(|at| self.futures.remove(at)) {
            tracing::info!("cancelled {}", described(&future));
            self.remove(id, future).await?;
        }
        if self.disk.directory_of(&partition) == Some(&directory) {
            return Ok(ErrorCode::NONE);
        }
        let unique = random_uuid();
        match blocking(move || FutureLog::create(&directory, &partition, unique)).await? {
            Ok(future) => {
                self.add(id, future);
                Ok(ErrorCode::NONE)
            }
            Err(error) => {
                tracing::error!("refused to move a replica: {}", error.without_advice());
                Ok(ErrorCode::KAFKA_STORAGE_ERROR)
            }
        }
    }

    fn add(&mut self, id: TopicPartition, future: FutureLog) {
        tracing::info!("began {}", described(&future));
        if self.futures.is_empty() {
            self.throttle = Throttle::new(Instant::now());
        }
        self.publish(id, Some(&future));
        self.futures.push_back((id, future));
    }

    /// Ends a move that has not replaced its log.
    async fn remove(&self, id: TopicPartition, future: FutureLog) -> Result<(), Stopped> {
        self.enter(id, MovePhase::Idle, |_| Ok(())).await?;
        if let Err(error) = blocking(move || future.remove()).await? {
            tracing::error!(
                "{}. Remove it, or the next start moves the replica again.",
                error.without_advice()
            );
        }
        self.publish(id, None);
        Ok(())
    }

    fn publish(&self, id: TopicPartition, future: Option<&FutureLog>) {
        let progress = future.map(|it| Progress {
            directory: it.directory().to_owned(),
            size: it.size(),
            end: it.end(),
        });
        self.published.send_modify(|all| {
            all.remove(&id);
            all.extend(progress.map(|progress| (id, progress)));
        });
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Stopped> {
    highwater_net::spawn_blocking(work).await.map_err(|error| match error.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(_) => Stopped,
    })
}

fn described(future: &FutureLog) -> String {
    printable(&format!("the move of {} to {}", future.partition(), future.directory().display())).to_string()
}
