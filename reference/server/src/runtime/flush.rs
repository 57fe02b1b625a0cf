//! Runs flushes off the node's task, since a disk takes milliseconds where the node takes microseconds.
//!
//! The metadata log has its own thread, because elections and all controller decisions wait for it.
//! Partitions share a pool. Records appended during a flush are covered by the next one, so many requests
//! share a flush.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use highwater_log::disk::RealDisk;
use highwater_node::Flusher;
use highwater_node::message::{Input, LogId};
use tokio::sync::mpsc;

use super::handle::Job;

/// The number of concurrent partition flushes.
const PARTITION_THREADS: usize = 2;

type Work = (LogId, Flusher<RealDisk>);

/// The flush threads.
pub(super) struct Flushers {
    done: mpsc::Sender<Job>,
    metadata: Option<Sender<Work>>,
    partitions: Option<Sender<Work>>,
}

impl Flushers {
    /// Results are sent to `done`. Threads start on demand.
    pub(super) fn new(done: mpsc::Sender<Job>) -> Self {
        Self { done, metadata: None, partitions: None }
    }

    /// Flushes a log, and notifies the node when done.
    ///
    /// # Errors
    /// If no flush thread is available.
    pub(super) fn flush(&mut self, log: LogId, flusher: Flusher<RealDisk>) -> io::Result<()> {
        let (queue, threads) = match log {
            LogId::Metadata => (&mut self.metadata, 1),
            LogId::Partition(_) => (&mut self.partitions, PARTITION_THREADS),
        };
        let queue = match queue {
            Some(queue) => queue,
            None => queue.insert(start(threads, &self.done)?),
        };
        queue.send((log, flusher)).map_err(|_| io::Error::other("the flush threads have exited"))
    }
}

fn start(threads: usize, done: &mpsc::Sender<Job>) -> io::Result<Sender<Work>> {
    let (queue, work) = channel();
    let work = Arc::new(Mutex::new(work));
    for _ in 0..threads {
        let (work, done) = (work.clone(), done.clone());
        thread::Builder::new().name("flush".into()).spawn(move || run(&work, &done))?;
    }
    Ok(queue)
}

/// Runs until the node has stopped.
fn run(work: &Mutex<Receiver<Work>>, done: &mpsc::Sender<Job>) {
    loop {
        let next = work.lock().unwrap_or_else(PoisonError::into_inner).recv();
        let Ok((log, flusher)) = next else { return };
        let flushed = flusher.flush();
        if done.blocking_send(Job::Input(Input::Flushed { log, flushed })).is_err() {
            return;
        }
    }
}
