//! The disk interface that a log needs, and its two implementations.
//!
//! A [`Disk`] is one data directory. Paths are relative to it and separated by `/`. Only these are guaranteed
//! to survive a machine crash:
//! - the bytes that a file held when [`File::sync`] returned;
//! - a directory's entries (created, renamed and removed files) as of when [`Disk::sync_directory`] returned.
//!
//! A rename within a directory is atomic: after a crash the name refers to either the old file or the new
//! one. [`replace`] uses this to replace a small file atomically.

mod lock;
mod page_cache;
mod placement;
mod read;
mod real;
mod simulated;
pub(crate) mod spread;

mod queued;

use std::fmt;
use std::io;
use std::os::fd::BorrowedFd;

pub(crate) use placement::Destination;
pub use queued::{DiskWork, QueuedDisk, QueuedFile};
pub(crate) use read::Access;
pub use read::{DiskRead, QueuedRead};
pub use real::{RealDisk, RealFile};
pub use simulated::{Failure, Loss, Operation, Operations, SimulatedDisk, SimulatedFile};

/// A data directory. Clones refer to the same directory.
pub trait Disk: fmt::Debug + Clone + Send + Sync + 'static {
    /// An open file.
    type File: File;

    /// Lists the files and subdirectories in a directory, sorted by name.
    fn list(&self, directory: &str) -> io::Result<Vec<String>>;

    /// Creates a directory and its parents, if they do not exist. Not durable until [`Disk::sync_directory`]
    /// is called on its parent.
    fn create_directory(&self, path: &str) -> io::Result<()>;

    /// Opens an existing file for reading and writing.
    fn open(&self, path: &str) -> io::Result<Self::File>;

    /// Creates an empty file, replacing any file of that name.
    fn create(&self, path: &str) -> io::Result<Self::File>;

    /// Renames a file within its directory, replacing any file of the new name.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file. Open handles can still read it.
    fn remove(&self, path: &str) -> io::Result<()>;

    /// Removes a directory and its contents.
    fn remove_directory(&self, path: &str) -> io::Result<()>;

    /// Makes a directory's entries durable. The data directory itself is `""`.
    fn sync_directory(&self, path: &str) -> io::Result<()>;

    /// Like [`Disk::sync_directory`], but during a deferral it is postponed until [`Disk::end_deferral`].
    fn sync_directory_soon(&self, path: &str) -> io::Result<()>;

    /// Postpones the `_soon` syncs until [`Disk::end_deferral`]. For callers that have much to sync and rely
    /// on none of it until all is durable.
    fn begin_deferral(&self);

    /// Performs all postponed syncs at once.
    fn end_deferral(&self) -> io::Result<()>;

    /// The ids of additional directories that a broker registers besides its own (KIP-858).
    fn adopted_directories(&self) -> Vec<highwater_core::Uuid> {
        Vec::new()
    }

    /// Whether slow operations return before they are done, as on a [`QueuedDisk`]. Only such a disk needs the
    /// methods below.
    fn is_queued(&self) -> bool {
        false
    }

    /// Like [`Disk::create`], but ahead of the directory's queue, unless that is [held](Order::Hold).
    fn create_at_once(&self, path: &str) -> io::Result<Self::File> {
        self.create(path)
    }

    /// Makes later operations on a directory wait.
    fn order(&self, _directory: &str, _order: Order) {}

    /// What is queued for a directory.
    fn backlog(&self, _directory: &str) -> Backlog {
        Backlog::Empty
    }

    /// Whether reads that may wait for the disk are left to other threads ([`QueuedDisk::queue_reads`]).
    fn queues_reads(&self) -> bool {
        false
    }

    /// Has a read run, and returns its number. Use [`QueuedRead::begin`].
    fn queue_read(&self, read: DiskRead) -> u64 {
        read.run();
        read.number()
    }

    /// A handle through which another thread may list directories and read files.
    fn for_reader(&self) -> Self {
        self.clone()
    }

    /// Notes the contents of a checkpoint that was just read or replaced.
    fn cache_checkpoint(&self, _name: &str, _bytes: &[u8]) {}

    /// The contents last noted, if the disk queues its reads.
    fn cached_checkpoint(&self, _name: &str) -> Option<Vec<u8>> {
        None
    }
}

/// What the operations on a directory of a [`QueuedDisk`] must wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Order {
    /// Nothing goes ahead of the directory's queue until that is empty.
    Hold,
    /// The same, and the queue waits for the checkpoints that were queued so far.
    AfterCheckpoints,
    /// Later flushes wait for what was queued so far.
    BeforeFlushes,
}

/// What is queued for a directory of a [`QueuedDisk`], apart from flushes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Backlog {
    /// Nothing.
    Empty,
    /// Something, which appends go ahead of.
    Busy,
    /// So much that appends should wait.
    Full,
    /// Something that appends would wait for, in memory ([`Order::Hold`]).
    Held,
}

/// An open file. All methods are thread-safe. A read that races with a write sees either the old or the new
/// data.
pub trait File: fmt::Debug + Send + Sync + 'static {
    /// The size in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Reads from `position` until the buffer is full or the file ends. Returns the number of bytes read.
    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Like [`File::read_at`] for bytes that exist, but fails with [`io::ErrorKind::WouldBlock`] if it might have to
    /// wait for the disk.
    fn read_cached_at(&self, _position: u64, _buffer: &mut [u8]) -> io::Result<usize> {
        Err(io::ErrorKind::WouldBlock.into())
    }

    /// Writes all of `bytes` at `position`, which is at most the file's size.
    fn write_at(&self, position: u64, bytes: &[u8]) -> io::Result<()>;

    /// Truncates the file to `size`.
    fn truncate(&self, size: u64) -> io::Result<()>;

    /// Makes the bytes durable.
    fn sync(&self) -> io::Result<()>;

    /// Like [`File::sync`], but during a deferral it is postponed until [`Disk::end_deferral`].
    fn sync_soon(&self) -> io::Result<()>;

    /// Like [`File::sync`], but on a [`QueuedDisk`] it waits only for what [`Order`] names.
    fn flush(&self) -> io::Result<()> {
        self.sync()
    }

    /// When it was last written, in milliseconds since 1970; `None` on a disk without a clock.
    fn modified_ms(&self) -> io::Result<Option<i64>> {
        Ok(None)
    }

    /// Marks the handle as long-lived, and promises that the file is not renamed. A disk that is short of descriptors may then
    /// reopen the file for each use, so it may not be readable once it is removed.
    fn keep(&mut self) {}

    /// The operating system's descriptor, if the handle holds one.
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

/// Reads a whole file, or returns `None` if it does not exist. Fails if it is larger than `size_max` bytes.
pub fn read_whole<D: Disk>(disk: &D, path: &str, size_max: u64) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let size = file.size()?;
    if size > size_max {
        let message = format!("{size} bytes, expected at most {size_max}");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    let mut bytes = vec![0; usize::try_from(size).map_err(io::Error::other)?];
    let read = file.read_at(0, &mut bytes)?;
    bytes.truncate(read);
    Ok(Some(bytes))
}

/// Durably and atomically replaces a file's contents with `bytes`. After a crash at any point it holds either
/// the old or the new contents in full.
pub fn replace<D: Disk>(disk: &D, path: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = format!("{path}{TEMPORARY}");
    let file = disk.create(&temporary)?;
    file.write_at(0, bytes)?;
    file.sync()?;
    disk.rename(&temporary, path)?;
    disk.sync_directory(parent(path))
}

/// Like [`replace`], but during a deferral it is not durable until [`Disk::end_deferral`]. After a crash
/// before then, the file may hold the old contents, hold all or part of the new, or be missing. For files
/// that can be rebuilt.
pub fn replace_soon<D: Disk>(disk: &D, path: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = format!("{path}{TEMPORARY}");
    let file = disk.create(&temporary)?;
    file.write_at(0, bytes)?;
    file.sync_soon()?;
    disk.rename(&temporary, path)?;
    disk.sync_directory_soon(parent(path))
}

/// The suffix of files that are being written.
pub const TEMPORARY: &str = ".tmp";

/// The directory of a path; `""` for the data directory.
pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// The path of `name` in `directory`.
pub fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}

/// The longest file name, in bytes.
pub(crate) const NAME_MAX: usize = 255;

/// Appends `suffix` to `path`. A name that would get too long is shortened at the front, because its end
/// holds the partition index.
pub(crate) fn with_suffix(path: &str, suffix: &str) -> String {
    let mut name = path.rsplit('/').next().unwrap_or(path).chars();
    while name.as_str().len() + suffix.len() > NAME_MAX && name.next().is_some() {}
    join(parent(path), &format!("{}{suffix}", name.as_str()))
}
