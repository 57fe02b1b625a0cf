//! Flushing files on other threads.

use std::collections::VecDeque;

use highwater_core::Zxid;
use highwater_core::zab::{Input as ZabInput, Link};
use highwater_log::LogError;
use highwater_log::disk::Disk;

use super::Replica;
use crate::files::snapshot::{self, Finished, Writer};
use crate::files::{LogFlushed, LogFlusher};
use crate::message::Output;

/// Pending flushes, in the order in which they were requested from the driver.
#[derive(Debug)]
pub(super) struct Flushes<D: Disk> {
    pending: VecDeque<Work<D>>,
    /// The number of snapshot flushes requested or in progress.
    snapshots: usize,
    /// A durable snapshot that may get its name once the log is durable up to this transaction.
    unpublished: Option<(Zxid, Publishing<D>)>,
    /// Whether a step may wait for the disk while it takes a snapshot.
    pub(super) is_waiting_allowed: bool,
}

/// Gives a local snapshot its name, and removes those that are no longer kept.
#[derive(Debug)]
struct Publishing<D: Disk> {
    disk: D,
    file: Finished,
    kept: Option<usize>,
}

/// The result of [`Publishing`].
#[derive(Debug)]
pub(super) struct Published {
    /// The snapshot's size.
    pub(super) bytes: u64,
    /// The oldest snapshot left, if old ones are removed.
    pub(super) oldest: Option<Zxid>,
}

impl<D: Disk> Publishing<D> {
    fn run(self) -> Result<Published, LogError> {
        let bytes = self.file.publish(&self.disk)?;
        let oldest = self.kept.map(|kept| snapshot::forget(&self.disk, kept.max(1))).transpose()?;
        Ok(Published { bytes, oldest: oldest.flatten() })
    }
}

#[derive(Debug)]
enum Work<D: Disk> {
    /// A log flush for this turn of the core.
    Log(u32),
    Snapshot(SnapshotWork<D>),
    Publish(Publishing<D>),
}

/// A snapshot that has all its nodes.
#[derive(Debug)]
pub(super) struct SnapshotWork<D: Disk> {
    pub(super) writer: Writer<D>,
    pub(super) wanted: SnapshotPurpose,
}

/// The purpose of a snapshot.
#[derive(Debug, Clone, Copy)]
pub(super) enum SnapshotPurpose {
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
    Publish(Publishing<D>),
}

/// The result of a [`Flusher`].
#[derive(Debug)]
pub struct Flushed(Done);

#[derive(Debug)]
enum Done {
    Log(LogFlushed, u32),
    Snapshot(Result<Finished, LogError>, SnapshotPurpose),
    Publish(Result<Published, LogError>),
}

impl<D: Disk> Flusher<D> {
    /// Whether it flushes the log, which writes wait for, and not a snapshot, which may take long.
    pub fn is_for_log(&self) -> bool {
        matches!(self.0, Job::Log(..))
    }

    /// Flushes, blocking on the disk. Pass the result to [`Replica::flushed`], even on failure.
    pub fn run(self) -> Flushed {
        Flushed(match self.0 {
            Job::Log(flusher, turn) => Done::Log(flusher.run(), turn),
            Job::Snapshot(SnapshotWork { writer, wanted }) => Done::Snapshot(writer.finish(), wanted),
            Job::Publish(publishing) => Done::Publish(publishing.run()),
        })
    }
}

impl<D: Disk> Default for Flushes<D> {
    fn default() -> Self {
        Self { pending: VecDeque::new(), snapshots: 0, unpublished: None, is_waiting_allowed: true }
    }
}

impl<D: Disk> Flushes<D> {
    pub(super) fn has_snapshot(&self) -> bool {
        self.snapshots > 0 || self.unpublished.is_some()
    }
}

impl<D: Disk> Replica<D> {
    /// Makes snapshots leave all waiting for the disk to [`Flusher`]s, so that a slow disk holds up no read
    /// and no ping. Rolling the log and naming the snapshot then take one more [`Output::Flush`] each. This is
    /// for a driver that flushes on other threads.
    pub fn flush_in_background(&mut self) {
        self.flushes.is_waiting_allowed = false;
    }

    /// Publishes a local snapshot that is complete and durable, once the log is durable up to `through`.
    fn publish_snapshot(&mut self, file: Finished, through: Zxid) -> Result<(), LogError> {
        let publishing = Publishing { disk: self.disk.clone(), file, kept: self.config.snapshots_kept };
        if !self.flushes.is_waiting_allowed {
            self.flushes.unpublished = Some((through, publishing));
            return Ok(());
        }
        if self.log.flushed_through() < through {
            self.log.flush()?;
        }
        self.snapshot_is_published(publishing.run()?)
    }

    pub(super) fn ask_for_publishing(&mut self) {
        let flushed = self.log.flushed_through();
        if let Some((_, publishing)) = self.flushes.unpublished.take_if(|(through, _)| *through <= flushed) {
            self.flushes.snapshots += 1;
            self.flushes.pending.push_back(Work::Publish(publishing));
            self.outputs.push_back(Output::Flush);
        }
    }

    pub(super) fn ask_for_flush(&mut self, turn: u32) {
        self.flushes.pending.push_back(Work::Log(turn));
        self.outputs.push_back(Output::Flush);
    }

    pub(super) fn ask_for_snapshot_flush(&mut self, work: SnapshotWork<D>) {
        self.flushes.snapshots += 1;
        self.flushes.pending.push_back(Work::Snapshot(work));
        self.outputs.push_back(Output::Flush);
    }

    pub(super) fn next_flusher(&mut self) -> Result<Option<Flusher<D>>, LogError> {
        match self.flushes.pending.pop_front() {
            Some(Work::Log(turn)) => match self.log.flusher()? {
                Some(flusher) => Ok(Some(Flusher(Job::Log(flusher, turn)))),
                // A truncation or a log roll has already flushed it.
                None => self.log_is_flushed(turn).map(|()| None),
            },
            Some(Work::Snapshot(work)) => Ok(Some(Flusher(Job::Snapshot(work)))),
            Some(Work::Publish(publishing)) => Ok(Some(Flusher(Job::Publish(publishing)))),
            None => Ok(None),
        }
    }

    pub(super) fn take_flushed(&mut self, flushed: Flushed) -> Result<(), LogError> {
        match flushed.0 {
            Done::Log(flushed, turn) => {
                self.log.flushed(flushed)?;
                self.log_is_flushed(turn)
            }
            Done::Publish(published) => {
                self.flushes.snapshots -= 1;
                self.snapshot_is_published(published?)
            }
            Done::Snapshot(file, wanted) => {
                self.flushes.snapshots -= 1;
                match wanted {
                    SnapshotPurpose::Itself { through } => self.publish_snapshot(file?, through),
                    SnapshotPurpose::Link(link) => self.receive_snapshot(file?, link),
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
