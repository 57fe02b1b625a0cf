//! A disk that never makes its caller wait for a sync, a rename or a removal.
//!
//! [`QueuedDisk`] puts these operations into one queue per directory and returns. Other threads carry them out
//! ([`DiskWork`]). Until they have, reads see the disk as it will be. So the code of a log is the same with and
//! without a queue, but "durable" then means "durable once the queue has got this far", and the owner must
//! hold back whatever depends on it.
//!
//! # Order
//! - The operations on one directory run in the order of the calls. Directories do not wait for each other.
//! - A file of the data directory itself is a checkpoint, which vouches for the logs. It changes only after
//!   everything that was queued before, in any directory.
//! - Appends and [`Disk::create_at_once`] go ahead of the queue, so that a killed process loses no records.
//!   [`File::flush`] has a queue of its own. [`Order`] tells them when they must wait.
//! - After a failure nothing more is carried out ([`QueuedDisk::check`]).

mod file;
mod queues;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use file::Inode;
pub use file::QueuedFile;
pub use queues::DiskWork;
use queues::{Action, MoveStep, Queues};

#[cfg(doc)]
use super::File;
use super::{Backlog, Disk, DiskRead, Order, parent};
use crate::LogError;

/// A disk whose slow operations are queued, from [`QueuedDisk::start`] on. Before, it passes every call on.
#[derive(Debug, Clone)]
pub struct QueuedDisk<D: Disk> {
    queues: Arc<Queues<D>>,
    /// Whether this handle is for another thread than the owner's, which must not carry out queued operations.
    is_reader: bool,
}

impl<D: Disk> QueuedDisk<D> {
    /// Wraps a disk.
    pub fn new(disk: D) -> Self {
        Self { queues: Arc::new(Queues::new(disk)), is_reader: false }
    }

    /// The wrapped disk, which lacks what is still queued.
    pub fn inner(&self) -> &D {
        &self.queues.disk
    }

    /// Queues operations from now on. Only one thread may then call the methods of [`Disk`].
    pub fn start(&self) {
        self.queues.set_active(true);
    }

    /// From [`QueuedDisk::start`] on, logs leave reads that may wait for the disk to other threads too.
    pub fn queue_reads(&self) {
        self.queues.queues_reads.store(true, Ordering::Release);
    }

    /// Returns the next queued read.
    pub fn read(&self) -> Option<DiskRead> {
        self.queues.lock().reads.pop_front()
    }

    /// Returns work that can begin now. Pass it to [`QueuedDisk::worked`] when it has run.
    pub fn work(&self) -> Option<DiskWork<D>> {
        self.queues.work()
    }

    /// Takes back work that has run, so that the work which waited for it can begin.
    pub fn worked(&self, work: &DiskWork<D>) {
        self.queues.worked(work);
    }

    /// The number of the operation that was queued last.
    pub fn last_queued(&self) -> u64 {
        self.queues.lock().last
    }

    /// Whether the operations on a directory are done, up to the one with this number.
    pub fn has_done(&self, directory: &str, number: u64) -> bool {
        self.queues.lock().has_done(directory, number)
    }

    /// Whether every [`File::flush`] in a directory is done.
    pub fn has_flushed(&self, directory: &str) -> bool {
        self.has_done(&queues::of_flushes(directory), u64::MAX)
    }

    /// # Errors
    /// If a queued operation has failed.
    pub fn check(&self) -> Result<(), LogError> {
        self.queues.lock().failed.clone().map_or(Ok(()), Err)
    }

    /// Blocks until everything that is queued is done, and helps with it.
    ///
    /// # Errors
    /// If a queued operation has failed.
    pub fn wait(&self) -> Result<(), LogError> {
        self.queues.wait();
        self.check()
    }

    /// Like [`QueuedDisk::wait`], and passes every call on from then on.
    ///
    /// # Errors
    /// If a queued operation has failed.
    pub fn finish(&self) -> Result<(), LogError> {
        self.wait()?;
        self.queues.set_active(false);
        Ok(())
    }

    /// Lets no further operation begin, as if the process had died.
    pub fn abandon(&self) {
        self.queues.lock().failed.get_or_insert(LogError::Poisoned { because: "it was abandoned".into() });
    }

    /// A number that stays the same until something is queued for a directory, other than a flush. `None` while something is.
    pub(crate) fn idle_since(&self, directory: &str) -> Option<u64> {
        let mut state = self.queues.lock();
        let (last, is_idle) = (state.last, self.is_queued() && !state.queues.contains_key(directory));
        is_idle.then(|| *state.idle.entry(directory.into()).or_insert(last))
    }

    /// Queues a step of a directory's move, and [holds](Order::Hold) the directory.
    pub(crate) fn queue_move(&self, directory: &str, step: impl Fn() -> io::Result<()> + Send + 'static) {
        self.queues.lock().push(directory, directory, Action::Move(MoveStep(Box::new(step)))).1.is_held =
            true;
    }

    pub(crate) fn direct(&self, path: &str, file: D::File) -> QueuedFile<D> {
        QueuedFile::new(&self.queues, path, Inode::of(file), true)
    }

    /// The files of a directory that is being renamed cannot be read under the new name, so this blocks.
    fn await_arrival(&self, directory: &str) -> io::Result<()> {
        let is_arriving = self.queues.lock().queues.get(directory).is_some_and(|queue| queue.is_arriving);
        if is_arriving && !self.is_reader {
            self.queues.catch_up();
            self.check().map_err(io::Error::other)?;
        }
        Ok(())
    }

    /// What the queued operations leave at a path, if they affect it.
    fn expected(&self, path: &str) -> Option<queues::Named<D>> {
        let state = self.queues.lock();
        let queue = state.queues.get(queues::of_file(path))?;
        let named = queue.names.get(path).map(|(_, inode)| inode.clone());
        named.or_else(|| (!state.has_done(queues::of_file(path), queue.emptied_by)).then_some(None))
    }

    /// Queues an operation after which a directory no longer exists.
    fn vacate(&self, directory: &str, action: Action<D>) -> u64 {
        let mut state = self.queues.lock();
        let (number, queue) = state.push(directory, directory, action);
        queue.names.clear();
        (queue.emptied_by, queue.exists, queue.is_held) = (number, Some(false), true);
        number
    }
}

impl<D: Disk> Disk for QueuedDisk<D> {
    type File = QueuedFile<D>;

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        self.await_arrival(directory)?;
        // This is read first, because an operation leaves the queue only after it has changed the disk.
        let mut changes = Vec::new();
        let (mut exists, mut is_emptied) = (None, false);
        {
            let state = self.queues.lock();
            if let Some(queue) = state.queues.get(directory) {
                (exists, is_emptied) = (queue.exists, !state.has_done(directory, queue.emptied_by));
                for (path, (_, inode)) in queue.names.iter().filter(|(path, _)| parent(path) == directory) {
                    changes.push((path.rsplit('/').next().unwrap_or(path).to_owned(), inode.is_some()));
                }
            }
            if directory.is_empty() {
                let queues = state.queues.iter();
                changes.extend(queues.filter_map(|(name, queue)| Some((name.to_string(), queue.exists?))));
            }
        }
        let names = match exists {
            Some(false) => return Err(io::ErrorKind::NotFound.into()),
            _ if is_emptied => Vec::new(),
            _ => match self.inner().list(directory) {
                Err(error) if error.kind() == io::ErrorKind::NotFound && exists.is_some() => Vec::new(),
                listed => listed?,
            },
        };
        let mut names: BTreeSet<String> = names.into_iter().collect();
        for (name, is_there) in changes {
            if is_there {
                names.insert(name);
            } else {
                names.remove(&name);
            }
        }
        Ok(names.into_iter().collect())
    }

    fn create_directory(&self, path: &str) -> io::Result<()> {
        if !self.is_queued() {
            return self.inner().create_directory(path);
        }
        let mut state = self.queues.lock();
        let (_, queue) = state.push(path, path, Action::CreateDirectory);
        (queue.exists, queue.is_held) = (Some(true), true);
        Ok(())
    }

    fn open(&self, path: &str) -> io::Result<QueuedFile<D>> {
        self.await_arrival(queues::of_file(path))?;
        match self.expected(path) {
            None => Ok(self.direct(path, self.inner().open(path)?)),
            Some(None) => Err(io::ErrorKind::NotFound.into()),
            Some(Some(inode)) => Ok(QueuedFile::new(&self.queues, path, inode, false)),
        }
    }

    fn create(&self, path: &str) -> io::Result<QueuedFile<D>> {
        if !self.is_queued() {
            return Ok(self.direct(path, self.inner().create(path)?));
        }
        let inode = Inode::uncreated();
        let mut state = self.queues.lock();
        let (number, queue) = state.push(queues::of_file(path), path, Action::Create(inode.clone()));
        queue.names.insert(path.to_owned(), (number, Some(inode.clone())));
        Ok(QueuedFile::new(&self.queues, path, inode, false))
    }

    fn create_at_once(&self, path: &str) -> io::Result<QueuedFile<D>> {
        let directory = queues::of_file(path);
        let is_held = self.queues.lock().is_held(directory);
        if is_held || self.expected(path).is_some() {
            self.order(directory, Order::Hold);
            return self.create(path);
        }
        Ok(self.direct(path, self.inner().create(path)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        if !self.is_queued() {
            return self.inner().rename(from, to);
        }
        let is_known_file = self.queues_reads() && matches!(self.expected(from), Some(Some(_)));
        if parent(from).is_empty() && !is_known_file && self.list(from).is_ok() {
            // The new name may still belong to a directory that is being removed.
            let last = self.last_queued();
            self.queues.lock().push(from, from, Action::Wait(to.into(), last));
            let number = self.vacate(from, Action::Rename(to.to_owned()));
            let mut state = self.queues.lock();
            let (_, queue) = state.push(to, to, Action::Wait(from.into(), number));
            queue.is_arriving = true;
            return Ok(());
        }
        let inode = self.open(from)?.inode();
        let mut state = self.queues.lock();
        let (number, queue) = state.push(queues::of_file(from), from, Action::Rename(to.to_owned()));
        queue.names.insert(from.to_owned(), (number, None));
        queue.names.insert(to.to_owned(), (number, Some(inode)));
        Ok(())
    }

    /// Once operations are queued, it is no error if the file does not exist.
    fn remove(&self, path: &str) -> io::Result<()> {
        if !self.is_queued() {
            return self.inner().remove(path);
        }
        let mut state = self.queues.lock();
        let (number, queue) = state.push(queues::of_file(path), path, Action::Remove);
        queue.names.insert(path.to_owned(), (number, None));
        Ok(())
    }

    fn remove_directory(&self, path: &str) -> io::Result<()> {
        if !self.is_queued() {
            return self.inner().remove_directory(path);
        }
        self.vacate(path, Action::RemoveDirectory);
        Ok(())
    }

    /// A sync of the data directory joins the queue of the operation before it, which it makes durable.
    fn sync_directory(&self, path: &str) -> io::Result<()> {
        if !self.is_queued() {
            return self.inner().sync_directory(path);
        }
        let mut state = self.queues.lock();
        let queue = if path.is_empty() { state.last_queue.clone() } else { path.into() };
        state.push(&queue, path, Action::SyncDirectory);
        Ok(())
    }

    fn sync_directory_soon(&self, path: &str) -> io::Result<()> {
        if self.is_queued() { self.sync_directory(path) } else { self.inner().sync_directory_soon(path) }
    }

    fn begin_deferral(&self) {
        if !self.is_queued() {
            self.inner().begin_deferral();
        }
    }

    fn end_deferral(&self) -> io::Result<()> {
        if self.is_queued() { Ok(()) } else { self.inner().end_deferral() }
    }

    fn adopted_directories(&self) -> Vec<highwater_core::Uuid> {
        self.inner().adopted_directories()
    }

    fn is_queued(&self) -> bool {
        self.queues.is_active()
    }

    fn order(&self, directory: &str, order: Order) {
        if self.is_queued() {
            self.queues.lock().order(directory, order);
        }
    }

    fn backlog(&self, directory: &str) -> Backlog {
        if self.is_queued() { self.queues.lock().backlog(directory) } else { Backlog::Empty }
    }

    fn queues_reads(&self) -> bool {
        self.is_queued() && self.queues.queues_reads.load(Ordering::Acquire)
    }

    fn queue_read(&self, mut read: DiskRead) -> u64 {
        if !self.queues_reads() {
            return self.inner().queue_read(read);
        }
        let mut state = self.queues.lock();
        state.last_read += 1;
        read.number = state.last_read;
        state.reads.push_back(read);
        state.last_read
    }

    fn for_reader(&self) -> Self {
        Self { queues: self.queues.clone(), is_reader: true }
    }

    fn cache_checkpoint(&self, name: &str, bytes: &[u8]) {
        self.queues.lock().checkpoints.insert(name.to_owned(), bytes.to_vec());
    }

    fn cached_checkpoint(&self, name: &str) -> Option<Vec<u8>> {
        if self.queues_reads() { self.queues.lock().checkpoints.get(name).cloned() } else { None }
    }
}
