//! The task that owns the replica, and the handle that other tasks use to reach it.
//!
//! The task takes a batch of jobs from one bounded queue, passes each to the replica, fires due timers, and
//! then dispatches the replica's outputs. Requests that arrive together thus share one log write, one flush,
//! and one packet to each follower. The task never blocks on a socket, because its output goes into an
//! [`Outbox`](crate::outbox::Outbox).
//!
//! # Invariants
//! - Messages between a connection and the replica stay in order, in both directions.
//! - Senders wait while the queue is full, which applies backpressure to the sockets.
//! - While clients are served, no flush blocks the task. A thread performs it and reports back.
//! - Once the replica has closed a connection, it receives nothing more from it.

mod flush;
mod task;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use highwater_core::ServerId;
use highwater_ensemble::{ClientId, Flushed, Input, LinkId, Mode, Replica, SaslServer};
use highwater_log::disk::Disk;
pub(crate) use task::{Ended, spawn};
use tokio::sync::{mpsc, oneshot, watch};

use crate::connection::Client;
use crate::disk::Disks;
use crate::outbox::Outbox;

/// The capacity of the job queue.
const JOBS_MAX: usize = 4096;

/// A closure that inspects the replica.
type Inspection<D> = Box<dyn FnOnce(&mut Replica<D>) + Send>;

/// A job for the replica's task.
pub(crate) enum Job<D: Disk> {
    /// Register a client, with the subject of its certificate and its SASL exchange.
    Client(Arc<Client>, Option<String>, Option<Box<dyn SaslServer>>),
    /// Handle a frame from a client.
    Frame(ClientId, Bytes),
    /// A throttled client has read its responses, so its held frames can proceed.
    Drained,
    /// Register a connection to a leader or from a learner.
    Link(LinkId, Arc<Outbox>, Option<ServerId>),
    /// Pass an input to the replica.
    Input(Input),
    /// A flush has completed.
    Flushed(Flushed),
    /// Inspect the replica.
    Look(Inspection<D>),
    /// Stop the task.
    Stop,
}

/// The replica has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stopped;

/// A handle to the replica. Clones refer to the same replica.
#[derive(Clone)]
pub(crate) struct Handle {
    jobs: mpsc::Sender<Job<Disks>>,
    numbers: Arc<AtomicU64>,
    mode: watch::Receiver<Mode>,
}

impl Handle {
    /// Returns a unique connection number.
    pub(crate) fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// Sends a job, waiting for room in the queue.
    pub(crate) async fn tell(&self, job: Job<Disks>) -> Result<(), Stopped> {
        self.jobs.send(job).await.map_err(|_| Stopped)
    }

    /// Inspects the replica between two of its steps. `look` runs on the replica's task, so keep it short.
    pub(crate) async fn look<R: Send + 'static>(
        &self,
        look: impl FnOnce(&mut Replica<Disks>) -> R + Send + 'static,
    ) -> Result<R, Stopped> {
        let (reply, answer) = oneshot::channel();
        // The caller may be gone.
        let job = Job::Look(Box::new(move |replica| drop(reply.send(look(replica)))));
        self.tell(job).await?;
        answer.await.map_err(|_| Stopped)
    }

    /// A receiver for the server's mode and its changes.
    pub(crate) fn mode(&self) -> watch::Receiver<Mode> {
        self.mode.clone()
    }
}
