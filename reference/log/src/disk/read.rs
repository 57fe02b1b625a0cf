//! Reads that may have to wait for the disk, and so run on another thread than the one that owns the log.

use std::fmt;
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use super::{Disk, File};
use crate::LogError;

/// Whether a read may wait for the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Blocking,
    /// It fails with [`io::ErrorKind::WouldBlock`] instead.
    Cached,
}

impl Access {
    pub(crate) fn read_at(self, file: &impl File, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Blocking => file.read_at(position, buffer),
            Self::Cached => file.read_cached_at(position, buffer),
        }
    }
}

/// The owner's end of a read on another thread. Dropping it cancels the read, unless that has begun.
#[derive(Debug)]
pub struct QueuedRead<T> {
    number: u64,
    shared: AssertUnwindSafe<Arc<Shared<T>>>,
}

/// The other end of a [`QueuedRead`], to run on any thread.
#[derive(Debug)]
pub struct DiskRead {
    pub(super) number: u64,
    directory: String,
    /// Weak, because the read holds the disk in whose queue this waits.
    shared: AssertUnwindSafe<Weak<dyn Run>>,
}

type Read<T> = Box<dyn FnOnce() -> Result<T, LogError> + Send>;

struct Shared<T> {
    read: Mutex<Option<Read<T>>>,
    result: OnceLock<Result<T, LogError>>,
}

trait Run: Send + Sync {
    fn run(&self);
}

impl<T: Send + Sync> Run for Shared<T> {
    fn run(&self) {
        let read = self.read.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(read) = read {
            self.result.get_or_init(read);
        }
    }
}

impl<T> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.result.get().is_some() { "done" } else { "not done" })
    }
}

impl<T: Send + Sync + 'static> QueuedRead<T> {
    /// Queues a read in a directory. It may open, list and read files, which may change meanwhile.
    pub fn begin<D: Disk>(
        disk: &D,
        directory: &str,
        read: impl FnOnce(&D) -> Result<T, LogError> + Send + 'static,
    ) -> Self {
        let reader = disk.for_reader();
        let read: Read<T> = Box::new(move || read(&reader));
        let shared = Arc::new(Shared { read: Mutex::new(Some(read)), result: OnceLock::new() });
        let weak: Weak<Shared<T>> = Arc::downgrade(&shared);
        let read = DiskRead { number: 0, directory: directory.to_owned(), shared: AssertUnwindSafe(weak) };
        Self { number: disk.queue_read(read), shared: AssertUnwindSafe(shared) }
    }
}

impl<T> QueuedRead<T> {
    /// The number of its [`DiskRead`].
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Its result, or `None` if it has not run yet.
    ///
    /// # Errors
    /// If the read failed.
    pub fn result(&self) -> Result<Option<&T>, LogError> {
        self.shared.result.get().map(|result| result.as_ref().map_err(LogError::clone)).transpose()
    }
}

impl DiskRead {
    /// Its number among the reads of its disk.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// The directory that it reads in.
    pub fn directory(&self) -> &str {
        &self.directory
    }

    /// Reads, blocking on the disk.
    pub fn run(&self) {
        if let Some(shared) = self.shared.upgrade() {
            shared.run();
        }
    }
}
