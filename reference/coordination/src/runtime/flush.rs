//! Flushes, beside the replica: a disk takes milliseconds for what the replica does in microseconds. What comes while one is under way is flushed by the next: so many requests share one.

use std::io;
use std::sync::mpsc::{Sender, channel};
use std::thread;

use highwater_ensemble::Flusher;
use highwater_log::disk::Disk;
use tokio::sync::mpsc;

use super::Job;

/// The thread that flushes. It starts when there is something to do, and ends with the replica.
pub(super) struct Flushers<D: Disk> {
    done: mpsc::Sender<Job<D>>,
    work: Option<Sender<Flusher<D>>>,
}

impl<D: Disk> Flushers<D> {
    /// Whose results go to `done`.
    pub(super) fn new(done: mpsc::Sender<Job<D>>) -> Self {
        Self { done, work: None }
    }

    /// Flushes, and tells the replica when that is done.
    ///
    /// # Errors
    /// If there is no thread to be had.
    pub(super) fn flush(&mut self, flusher: Flusher<D>) -> io::Result<()> {
        let work = match &self.work {
            Some(work) => work,
            None => self.work.insert(start(self.done.clone())?),
        };
        work.send(flusher).map_err(|_| io::Error::other("the flush thread has exited"))
    }
}

fn start<D: Disk>(done: mpsc::Sender<Job<D>>) -> io::Result<Sender<Flusher<D>>> {
    let (queue, work) = channel::<Flusher<D>>();
    let run = move || {
        while let Ok(flusher) = work.recv() {
            if done.blocking_send(Job::Flushed(flusher.run())).is_err() {
                return;
            }
        }
    };
    thread::Builder::new().name("flush".into()).spawn(run)?;
    Ok(queue)
}
