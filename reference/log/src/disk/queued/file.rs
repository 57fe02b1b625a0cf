//! A file of a [`QueuedDisk`](super::QueuedDisk), which reads as if its queued changes were done.

use std::io;
use std::os::fd::BorrowedFd;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use super::queues::{self, Action, Queues};
use crate::disk::{Access, Disk, File};

/// With more bytes than this waiting in memory, a write that must be queued blocks until they are written.
const QUEUED_BYTES_MAX: usize = 256 << 20;

/// A file of a [`QueuedDisk`](super::QueuedDisk).
#[derive(Debug)]
pub struct QueuedFile<D: Disk> {
    queues: Arc<Queues<D>>,
    path: String,
    inode: Arc<Inode<D>>,
    /// Whether the wrapped disk opened it under `path`.
    is_direct: bool,
    /// Whether it is long-lived, as segments are.
    is_kept: bool,
}

/// What the handles of a file share with its queued operations.
#[derive(Debug)]
pub(super) struct Inode<D: Disk> {
    /// The long-lived handle, which replaces `opened`.
    kept: OnceLock<D::File>,
    opened: Mutex<Option<Arc<D::File>>>,
    contents: Mutex<Contents>,
}

/// While changes are queued, a file consists of its first `unchanged` bytes and `tail`.
#[derive(Debug, Default)]
struct Contents {
    changes: usize,
    unchanged: u64,
    tail: Vec<u8>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<D: Disk> Inode<D> {
    pub(super) fn of(file: D::File) -> Arc<Self> {
        let opened = Mutex::new(Some(Arc::new(file)));
        Arc::new(Self { kept: OnceLock::new(), opened, contents: Mutex::default() })
    }

    /// A file whose creation is queued.
    pub(super) fn uncreated() -> Arc<Self> {
        let contents = Mutex::new(Contents { changes: 1, ..Contents::default() });
        Arc::new(Self { kept: OnceLock::new(), opened: Mutex::new(None), contents })
    }

    pub(super) fn created(&self, file: D::File) {
        *lock(&self.opened) = Some(Arc::new(file));
        self.changed();
    }

    pub(super) fn keep(&self, mut file: D::File) {
        file.keep();
        self.kept.get_or_init(|| file);
        lock(&self.opened).take();
    }

    /// Uses the wrapped file.
    pub(super) fn with<T>(&self, act: impl FnOnce(&D::File) -> io::Result<T>) -> io::Result<T> {
        let opened = if self.kept.get().is_some() { None } else { lock(&self.opened).clone() };
        act(self.kept.get().or(opened.as_deref()).ok_or(io::ErrorKind::NotFound)?)
    }

    /// Carries out a queued change.
    pub(super) fn change(&self, act: impl FnOnce(&D::File) -> io::Result<()>) -> io::Result<()> {
        self.with(act).map(|()| self.changed())
    }

    fn changed(&self) {
        let mut contents = lock(&self.contents);
        contents.changes -= 1;
        if contents.changes == 0 {
            contents.tail = Vec::new();
        }
    }

    fn has_changes(&self) -> bool {
        lock(&self.contents).changes > 0
    }

    /// The contents, for one more change.
    fn edit(&self) -> io::Result<MutexGuard<'_, Contents>> {
        let mut contents = lock(&self.contents);
        if contents.changes == 0 {
            contents.unchanged = self.with(File::size)?;
        }
        Ok(contents)
    }
}

impl<D: Disk> QueuedFile<D> {
    pub(super) fn new(queues: &Arc<Queues<D>>, path: &str, inode: Arc<Inode<D>>, is_direct: bool) -> Self {
        Self { queues: queues.clone(), path: path.to_owned(), inode, is_direct, is_kept: false }
    }

    pub(super) fn inode(&self) -> Arc<Inode<D>> {
        self.inode.clone()
    }

    fn directory(&self) -> &str {
        queues::of_file(&self.path)
    }

    /// Does not hold the lock while it waits for the disk, since the owner's appends need it.
    fn read(&self, access: Access, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let contents = lock(&self.inode.contents);
        if contents.changes == 0 {
            drop(contents);
            return self.inode.with(|file| access.read_at(file, position, buffer));
        }
        let on_disk = contents.unchanged.saturating_sub(position).min(buffer.len() as u64) as usize;
        let (front, back) = buffer.split_at_mut(on_disk);
        let from = usize::try_from(position.saturating_sub(contents.unchanged)).unwrap_or(usize::MAX);
        let tail = contents.tail.get(from..).unwrap_or_default();
        let count = tail.len().min(back.len());
        back[..count].copy_from_slice(&tail[..count]);
        drop(contents);
        if on_disk > 0 {
            let read = self.inode.with(|file| access.read_at(file, position, front))?;
            if read < on_disk {
                return Ok(read);
            }
        }
        Ok(on_disk + count)
    }

    /// Queues a change of the contents, so that whoever opens the path meanwhile sees it.
    fn queue_change(&self, action: Action<D>) {
        let mut state = self.queues.lock();
        let (number, queue) = state.push(self.directory(), &self.path, action);
        // Records that are only in memory must not be acknowledged.
        queue.is_held |= self.is_kept;
        let (last, inode) = queue.names.entry(self.path.clone()).or_insert((number, Some(self.inode())));
        if inode.as_ref().is_some_and(|inode| Arc::ptr_eq(inode, &self.inode)) {
            *last = number;
        }
    }
}

impl<D: Disk> File for QueuedFile<D> {
    fn size(&self) -> io::Result<u64> {
        let contents = lock(&self.inode.contents);
        match contents.changes {
            0 => self.inode.with(File::size),
            _ => Ok(contents.unchanged + contents.tail.len() as u64),
        }
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.read(Access::Blocking, position, buffer)
    }

    fn read_cached_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.read(Access::Cached, position, buffer)
    }

    fn write_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        if !self.queues.is_active()
            || !self.inode.has_changes() && !self.queues.lock().is_held(self.directory())
        {
            return self.inode.with(|file| file.write_at(position, bytes));
        }
        let mut contents = self.inode.edit()?;
        if position < contents.unchanged {
            let mut tail = vec![0; usize::try_from(contents.unchanged - position).map_err(io::Error::other)?];
            self.inode.with(|file| file.read_at(position, &mut tail))?;
            tail.append(&mut contents.tail);
            (contents.unchanged, contents.tail) = (position, tail);
        }
        let from = usize::try_from(position - contents.unchanged).unwrap_or(usize::MAX);
        let Some(rest) = contents.tail.len().checked_sub(from) else {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "a write begins behind the end of the file",
            ));
        };
        let (over, added) = bytes.split_at(rest.min(bytes.len()));
        contents.tail[from..from + over.len()].copy_from_slice(over);
        contents.tail.extend_from_slice(added);
        contents.changes += 1;
        drop(contents);
        let is_full = self.queues.lock().bytes > QUEUED_BYTES_MAX;
        if is_full {
            self.queues.catch_up();
        }
        self.queue_change(Action::Write(self.inode(), position, bytes.to_vec()));
        Ok(())
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        if !self.queues.is_active() {
            return self.inode.with(|file| file.truncate(size));
        }
        let mut contents = self.inode.edit()?;
        contents.unchanged = contents.unchanged.min(size);
        let left = usize::try_from(size - contents.unchanged).unwrap_or(usize::MAX);
        contents.tail.truncate(left);
        contents.changes += 1;
        drop(contents);
        self.queue_change(Action::Truncate(self.inode(), size));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        if !self.queues.is_active() {
            return self.inode.with(File::sync);
        }
        let inode = self.is_kept.then(|| self.inode());
        self.queues.lock().push(self.directory(), &self.path, Action::Sync(inode));
        Ok(())
    }

    fn sync_soon(&self) -> io::Result<()> {
        if self.queues.is_active() { self.sync() } else { self.inode.with(File::sync_soon) }
    }

    fn flush(&self) -> io::Result<()> {
        if !self.queues.is_active() {
            return self.sync();
        }
        let (directory, has_changes) = (self.directory(), self.inode.has_changes());
        let mut state = self.queues.lock();
        let after = match state.queues.get(directory) {
            Some(queue) if queue.is_held || has_changes => state.last,
            Some(queue) => queue.before_flushes,
            None => 0,
        };
        let flushes = queues::of_flushes(directory);
        state.push(&flushes, &self.path, Action::Wait(directory.into(), after));
        state.push(&flushes, &self.path, Action::Sync(Some(self.inode())));
        Ok(())
    }

    fn modified_ms(&self) -> io::Result<Option<i64>> {
        if self.inode.has_changes() { Ok(None) } else { self.inode.with(File::modified_ms) }
    }

    fn keep(&mut self) {
        self.is_kept = true;
        if self.inode.kept.get().is_some() {
            return;
        }
        if self.is_direct && Arc::strong_count(&self.inode) == 1 {
            let opened = lock(&self.inode.opened).take();
            if let Some(file) = opened.and_then(Arc::into_inner) {
                self.inode.keep(file);
            }
        } else if self.queues.is_active() {
            self.queues.lock().push(self.directory(), &self.path, Action::Keep(self.inode()));
        }
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.inode.kept.get().filter(|_| !self.inode.has_changes())?.descriptor()
    }
}
