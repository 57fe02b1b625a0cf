//! Moves a log to another log directory of its node (KIP-113), while it stays in use.
//!
//! 1. An empty folder `NAME.ID-future` records the request.
//! 2. Another thread [copies](FutureLog::copy) the log's files in steps, and syncs them. The copy is called `NAME.ID-delete`
//!    meanwhile, so that neither we nor Kafka take an incomplete one for the log after a crash.
//! 3. If the log has not changed since a step that copied all of it, its owner [switches](Log::replace_with_future) to the copy.
//! 4. Three renames are queued, and all later changes wait for them: the copy to `-future`, the old folder to `-delete`, and
//!    the copy to `NAME`. The second decides, because start-up takes a future log that is the only copy.

mod copy;
mod folder;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use highwater_core::{Offset, Uuid};

use super::Log;
use crate::LogError;
use crate::disk::{Destination, Disk, QueuedDisk, RealDisk};
use crate::segment::{Segment, SegmentFile};
use copy::Copied;
use folder::FutureFolder;

type NodeDisk = QueuedDisk<RealDisk>;

/// The copy of a log in another log directory. Whatever can fail here blocks on the disk.
#[derive(Debug)]
pub struct FutureLog {
    folder: FutureFolder,
    /// `None` before the first step.
    segments: Option<Vec<Copied>>,
}

/// The files of a log at one time, for a step of a [`FutureLog`].
#[derive(Debug)]
pub struct LogFiles {
    disk: NodeDisk,
    segments: Vec<Source>,
    /// See [`QueuedDisk::idle_since`].
    idle_since: Option<u64>,
}

/// A segment of the log that is moved.
#[derive(Debug)]
struct Source {
    log: Arc<SegmentFile<NodeDisk>>,
    size: u64,
    truncations: u64,
}

/// The result of [`FutureLog::copy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct CopyStep {
    /// The bytes of batches that it copied.
    pub bytes: u64,
    /// Whether the copy has all of the files that it was given.
    pub has_caught_up: bool,
}

/// A complete copy, with its segments open.
#[derive(Debug)]
pub struct Replacement {
    of: LogFiles,
    folder: FutureFolder,
    destination: Destination,
    segments: Vec<Arc<SegmentFile<NodeDisk>>>,
}

impl LogFiles {
    /// Whether nothing was queued for the log. Only then can a copy of these files replace it.
    pub fn is_idle(&self) -> bool {
        self.idle_since.is_some()
    }
}

impl FutureLog {
    /// Whether the folder's name for this partition would be short enough.
    pub fn can_name(partition: &str) -> bool {
        FutureFolder::can_name(partition)
    }

    /// Records that a partition moves to this log directory. `id` must be new.
    pub fn create(directory: &Path, partition: &str, id: Uuid) -> Result<Self, LogError> {
        Ok(Self { folder: FutureFolder::create(directory, partition, id)?, segments: None })
    }

    /// The moves that we or Kafka did not finish. Each starts again from the beginning.
    pub fn find(disk: &RealDisk) -> Result<Vec<Self>, LogError> {
        Ok(FutureFolder::find(disk)?.into_iter().map(|folder| Self { folder, segments: None }).collect())
    }

    /// The name of the partition's folder.
    pub fn partition(&self) -> &str {
        &self.folder.partition
    }

    /// The log directory that it is in.
    pub fn directory(&self) -> &Path {
        &self.folder.directory
    }

    /// Opens the copy, after a step that has caught up with `of`.
    pub fn open(&self, of: LogFiles) -> Result<Replacement, LogError> {
        let destination = of.disk.inner().destination(self.partition(), self.directory());
        let destination = destination.map_err(failed(self.directory(), "find a place in it"))?;
        let mut segments = Vec::new();
        for Source { log, size, .. } in &of.segments {
            let name = copy::segment_name(log.base);
            let path = self.folder.incomplete().join(&name);
            let file = copy::open_with_size(&path, *size).map_err(failed(&path, "open it"))?;
            let file = of.disk.direct(&log.path, of.disk.inner().file_at(file, destination.path.join(name)));
            segments.push(SegmentFile::new(log.base, log.path.clone(), file));
        }
        Ok(Replacement { of, folder: self.folder.clone(), destination, segments })
    }

    /// The bytes of batches that it has.
    pub fn size(&self) -> u64 {
        self.segments.iter().flatten().map(|copied| copied.size).sum()
    }

    /// Where its last whole batch ends, if it has a segment.
    pub fn end(&self) -> Option<Offset> {
        Some(self.segments.as_ref()?.last()?.end)
    }

    /// Removes a copy that has not replaced its log.
    pub fn remove(self) -> Result<(), LogError> {
        self.folder.remove()
    }
}

impl Log<NodeDisk> {
    /// Its files as they are now. This ends a running pass of the cleaner.
    pub fn files(&mut self) -> Result<LogFiles, LogError> {
        self.sound()?;
        self.stop_cleaning()?;
        let source = |Segment { log, size, .. }: &Segment<NodeDisk>| Source {
            log: log.clone(),
            size: *size,
            truncations: log.sending.truncations(),
        };
        Ok(LogFiles {
            disk: self.disk.for_reader(),
            segments: self.segments.iter().map(source).collect(),
            idle_since: self.disk.idle_since(&self.directory),
        })
    }

    /// Switches to a copy, without blocking, and returns the path that the old folder gets. Remove it once the disk
    /// no longer [is moving](RealDisk::is_moving). Returns `None` if the log has changed since it was copied.
    pub fn replace_with_future(&mut self, replacement: Replacement) -> Result<Option<PathBuf>, LogError> {
        let Replacement { of, folder, destination, segments } = replacement;
        let now = self.files()?;
        // Every change but an append queues something.
        let identity = |source: &Source| (Arc::as_ptr(&source.log), source.size);
        let is_same = now.segments.iter().map(identity).eq(of.segments.iter().map(identity));
        if !(is_same && of.is_idle() && now.idle_since == of.idle_since) {
            return Ok(None);
        }
        self.changing_bytes(|log| {
            log.segments.iter_mut().zip(segments).for_each(|(segment, file)| segment.log = file);
            Ok(Some(folder.queue_renames(&log.disk, destination)))
        })
    }
}

fn failed(path: &Path, doing: &'static str) -> impl FnOnce(std::io::Error) -> LogError {
    move |error| LogError::io(&path.display().to_string(), doing)(error)
}
