//! Flushing files on other threads.

use std::collections::VecDeque;

use highwater_core::Zxid;
use highwater_core::zab::{Input as ZabInput, Link};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::Replica;
use crate::files::snapshot::{Finished, Writer};
use crate::files::{LogFlushed, LogFlusher};
use crate::message::Output;

/// Pending flushes, in the order in which they were requested from the driver.
#[derive(Debug)]
pub(super) struct Flushes<D: Disk> {
    asked: VecDeque<Work<D>>,
    /// The number of snapshot flushes requested or in progress.
    snapshots: usize,
}

#[derive(Debug)]
enum Work<D: Disk> {
    /// A log flush for this turn of the core.
    Log(u32),
    Snapshot(SnapshotWork<D>),
}

/// A snapshot that has all its nodes.
#[derive(Debug)]
pub(super) struct SnapshotWork<D: Disk> {
    pub(super) writer: Writer<D>,
    pub(super) wanted: For,
}

/// The purpose of a snapshot.
#[derive(Debug, Clone, Copy)]
pub(super) enum For {
    /// The server's own snapshot, which may include transactions up to `through`.
    Itself { through: Zxid },
    /// A snapshot received from the leader.
    Link(Link),
}

/// Makes a file durable, on any thread.
#[derive(Debug)]
pub struct Flusher<D: Disk>(Job<D>);

#[derive(Debug)]
enum Job<D: Disk> {
    Log(LogFlusher<D>, u32),
    Snapshot(SnapshotWork<D>),
}

/// The result of a [`Flusher`].
#[derive(Debug)]
pub struct Flushed(Done);

#[derive(Debug)]
enum Done {
    Log(LogFlushed, u32),
    Snapshot(Result<Finished, LogError>, For),
}

impl<D: Disk> Flusher<D> {
    /// Flushes, blocking on the disk. Pass the result to [`Replica::flushed`], even on failure.
    pub fn run(self) -> Flushed {
        Flushed(match self.0 {
            Job::Log(flusher, turn) => Done::Log(flusher.run(), turn),
            Job::Snapshot(SnapshotWork { writer, wanted }) => Done::Snapshot(writer.finish(), wanted),
        })
    }
}

impl<D: Disk> Default for Flushes<D> {
    fn default() -> Self {
        Self { asked: VecDeque::new(), snapshots: 0 }
    }
}

impl<D: Disk> Flushes<D> {
    pub(super) fn has_snapshot(&self) -> bool {
        self.snapshots > 0
    }
}

impl<D: Disk> Replica<D> {
    pub(super) fn ask_for_flush(&mut self, turn: u32) {
        self.flushes.asked.push_back(Work::Log(turn));
        self.outputs.push_back(Output::Flush);
    }

    pub(super) fn ask_for_snapshot_flush(&mut self, work: SnapshotWork<D>) {
        self.flushes.snapshots += 1;
        self.flushes.asked.push_back(Work::Snapshot(work));
        self.outputs.push_back(Output::Flush);
    }

    pub(super) fn next_flusher(&mut self) -> Result<Option<Flusher<D>>, LogError> {
        match self.flushes.asked.pop_front() {
            Some(Work::Log(turn)) => match self.log.flusher()? {
                Some(flusher) => Ok(Some(Flusher(Job::Log(flusher, turn)))),
                // A truncation or a log roll has already flushed it.
                None => self.log_is_flushed(turn).map(|()| None),
            },
            Some(Work::Snapshot(work)) => Ok(Some(Flusher(Job::Snapshot(work)))),
            None => Ok(None),
        }
    }

    pub(super) fn take_flushed(&mut self, flushed: Flushed) -> Result<(), LogError> {
        match flushed.0 {
            Done::Log(flushed, turn) => {
                self.log.flushed(flushed)?;
                self.log_is_flushed(turn)
            }
            Done::Snapshot(file, wanted) => {
                self.flushes.snapshots -= 1;
                match wanted {
                    For::Itself { through } => self.publish_snapshot(file?, through),
                    For::Link(link) => self.receive_snapshot(file?, link),
                }
            }
        }
    }

    fn log_is_flushed(&mut self, turn: u32) -> Result<(), LogError> {
        let through = self.log.flushed_through();
        self.zab.handle(self.now, ZabInput::Flushed { through, turn });
        self.carry_out_all()
    }
}
