//! The `.lock` file, which keeps Kafka, other Highwater processes and a second open in this process out of a directory.
//!
//! Kafka takes an `fcntl` lock, and earlier versions of Highwater take an `flock` lock. On Linux neither kind sees the other, so
//! both are taken. A process loses its `fcntl` lock when it closes any descriptor of the file, so a file that this process has
//! locked is never opened again.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;

const NAME: &str = ".lock";

/// The files that this process has locked, by device and inode.
static HELD: Mutex<BTreeMap<(u64, u64), fs::File>> = Mutex::new(BTreeMap::new());

/// A directory's lock, released on drop.
#[derive(Debug)]
pub(super) struct Lock((u64, u64));

impl Lock {
    /// Fails with [`io::ErrorKind::WouldBlock`] if the directory is in use.
    pub(super) fn take(directory: &Path) -> io::Result<Self> {
        let in_use = || {
            let message = format!("{} is in use by another process", directory.display());
            io::Error::new(io::ErrorKind::WouldBlock, message)
        };
        let key = |found: fs::Metadata| (found.dev(), found.ino());
        let path = directory.join(NAME);
        let mut held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
        if fs::metadata(&path).is_ok_and(|found| held.contains_key(&key(found))) {
            return Err(in_use());
        }
        let file = fs::OpenOptions::new().create(true).truncate(false).write(true).open(&path)?;
        file.try_lock().map_err(|error| match error {
            fs::TryLockError::Error(error) => error,
            fs::TryLockError::WouldBlock => in_use(),
        })?;
        if !try_fcntl(&file)? {
            // On NFS, macOS and the BSDs the two kinds conflict even within a process. There one is enough.
            file.unlock()?;
            if !try_fcntl(&file)? {
                return Err(in_use());
            }
        }
        let key = key(file.metadata()?);
        held.insert(key, file);
        Ok(Self(key))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let mut held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
        // Close the file before another thread may lock it.
        drop(held.remove(&self.0));
    }
}

fn try_fcntl(file: &fs::File) -> io::Result<bool> {
    match fcntl_lock(file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(Errno::AGAIN | Errno::ACCESS) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
