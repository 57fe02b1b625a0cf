//! The task that owns the replica, and the handle by which all others reach it.
//!
//! The task takes jobs from one bounded queue, as many at a time as there are, gives each to the replica, lets run out what is due, and then hands out what the replica wants: so what came
//! together is one write to the log, one flush, and one packet to each follower. It never waits for a socket: what it has to say goes into an [`Outbox`](crate::outbox::Outbox).
//!
//! # Invariants
//! - What one connection says reaches the replica in order, and so does what the replica says to one connection.
//! - Who has something to say waits while the queue is full: the sockets push back.
//! - A flush never holds up the task: a thread does it, and tells.
//! - Of a connection that the replica has closed nothing more reaches it.

mod flush;
mod task;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use highwater_core::ServerId;
use highwater_ensemble::{ClientId, Flushed, Input, LinkId, Mode, Replica};
use highwater_log::disk::Disk;
pub(crate) use task::{Ended, spawn};
use tokio::sync::{mpsc, oneshot, watch};

use crate::connection::Client;
use crate::disk::Disks;
use crate::outbox::Outbox;

/// How many jobs may wait for the replica.
const JOBS_MAX: usize = 4096;

/// Looks at the replica.
type Look<D> = Box<dyn FnOnce(&Replica<D>) + Send>;

/// What the replica's task is asked to do.
pub(crate) enum Job<D: Disk> {
    /// Take a client in.
    Client(Arc<Client>, IpAddr),
    /// Take what a client says.
    Frame(ClientId, Bytes),
    /// A throttled client has read its answers: its held frames may go on.
    Drained,
    /// Take a connection to a leader, or of a learner.
    Link(LinkId, Arc<Outbox>, Option<ServerId>),
    /// Take this.
    Input(Input),
    /// A flush is done.
    Flushed(Flushed),
    /// Look.
    Look(Look<D>),
    /// End.
    Stop,
}

/// The replica has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stopped;

/// Reaches the replica. Clones reach the same one.
#[derive(Clone)]
pub(crate) struct Handle {
    jobs: mpsc::Sender<Job<Disks>>,
    numbers: Arc<AtomicU64>,
    mode: watch::Receiver<Mode>,
}

impl Handle {
    /// A number for a connection, which no other has.
    pub(crate) fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// Says something, once there is room in the queue.
    pub(crate) async fn tell(&self, job: Job<Disks>) -> Result<(), Stopped> {
        self.jobs.send(job).await.map_err(|_| Stopped)
    }

    /// Looks at the replica, between two of its steps and in its task: shortly, then.
    pub(crate) async fn look<R: Send + 'static>(
        &self,
        look: impl FnOnce(&Replica<Disks>) -> R + Send + 'static,
    ) -> Result<R, Stopped> {
        let (reply, answer) = oneshot::channel();
        // Nobody may be there any more to hear what was seen.
        let job = Job::Look(Box::new(move |replica| drop(reply.send(look(replica)))));
        self.tell(job).await?;
        answer.await.map_err(|_| Stopped)
    }

    /// What the server does, and whenever that changes.
    pub(crate) fn mode(&self) -> watch::Receiver<Mode> {
        self.mode.clone()
    }
}
