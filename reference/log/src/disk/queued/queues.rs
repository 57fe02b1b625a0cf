//! The queues of a [`QueuedDisk`](super::QueuedDisk), and the work that empties them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use super::file::Inode;
use crate::LogError;
use crate::disk::{Backlog, Disk, DiskRead, File, Order, parent};

/// The queue of the data directory's own files.
const CHECKPOINTS: &str = "";

/// A log with more queued file syncs than this takes no more records. A roll needs up to six.
const SYNCS_MAX: usize = 64;

/// The name of a queue.
type Name = Arc<str>;

/// The file at a path, if there is one.
pub(super) type Named<D> = Option<Arc<Inode<D>>>;

/// The queue of a file.
pub(super) fn of_file(path: &str) -> &str {
    path.split_once('/').map_or(CHECKPOINTS, |(directory, _)| directory)
}

/// The queue of a directory's flushes.
pub(super) fn of_flushes(directory: &str) -> String {
    format!("{directory}/")
}

/// What to do with a path.
#[derive(Debug)]
pub(super) enum Action<D: Disk> {
    Create(Arc<Inode<D>>),
    /// Reopen it under its present name, as a long-lived handle.
    Keep(Arc<Inode<D>>),
    Write(Arc<Inode<D>>, u64, Vec<u8>),
    Truncate(Arc<Inode<D>>, u64),
    /// Without a file, the path is opened for it, so that a long queue does not use up the descriptors.
    Sync(Named<D>),
    Rename(String),
    Remove,
    CreateDirectory,
    RemoveDirectory,
    SyncDirectory,
    Move(MoveStep),
    /// Nothing, but only once that queue is done up to this number.
    Wait(Name, u64),
}

/// A step that takes a directory to another log directory, for which a [`Disk`] has no paths.
pub(super) struct MoveStep(pub(super) Box<dyn Fn() -> io::Result<()> + Send>);

impl std::fmt::Debug for MoveStep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MoveStep")
    }
}

#[derive(Debug)]
struct Operation<D: Disk> {
    number: u64,
    path: String,
    action: Action<D>,
}

/// The operations on one directory. It exists until they are all done.
#[derive(Debug)]
pub(super) struct Queue<D: Disk> {
    waiting: VecDeque<Operation<D>>,
    /// The number of the operation that is being carried out, or has failed.
    running: Option<u64>,
    syncs: usize,
    /// What the paths will hold, each with the number of the last operation that affects it.
    pub(super) names: BTreeMap<String, (u64, Named<D>)>,
    /// Whether the directory will exist, if an operation decides that.
    pub(super) exists: Option<bool>,
    /// The last operation that removes the directory, or 0.
    pub(super) emptied_by: u64,
    /// Whether another directory is being renamed to this one.
    pub(super) is_arriving: bool,
    /// See [`Order::Hold`].
    pub(super) is_held: bool,
    /// The last operation that flushes must wait for, or 0.
    pub(super) before_flushes: u64,
}

/// All queues.
///
/// - Operations are numbered across the queues, and wait only for lower numbers. So the lowest can always run.
/// - A queue that has changed is in `due`, in `lent`, or in `blocked` under a queue that is.
#[derive(Debug)]
pub(super) struct State<D: Disk> {
    pub(super) queues: BTreeMap<Name, Queue<D>>,
    /// The queue of each operation that is not done.
    open: BTreeMap<u64, Name>,
    due: BTreeSet<Name>,
    lent: BTreeSet<Name>,
    blocked: BTreeMap<Name, BTreeSet<Name>>,
    pub(super) last: u64,
    pub(super) last_queue: Name,
    /// The size of the queued writes.
    pub(super) bytes: usize,
    pub(super) failed: Option<LogError>,
    /// The reads that nobody has taken yet. They wait for nothing.
    pub(super) reads: VecDeque<DiskRead>,
    pub(super) last_read: u64,
    /// See [`QueuedDisk::idle_since`](super::QueuedDisk::idle_since).
    pub(super) idle: BTreeMap<Name, u64>,
    /// See [`Disk::cache_checkpoint`].
    pub(super) checkpoints: BTreeMap<String, Vec<u8>>,
}

/// What a disk, its files and its work share. No disk operation runs under the lock.
#[derive(Debug)]
pub(super) struct Queues<D: Disk> {
    pub(super) disk: D,
    is_active: AtomicBool,
    pub(super) queues_reads: AtomicBool,
    state: Mutex<State<D>>,
    progress: Condvar,
}

/// Queued operations on one directory, to run on any thread. Work on other directories may run at the same time.
#[derive(Debug)]
pub struct DiskWork<D: Disk> {
    queues: Arc<Queues<D>>,
    queue: Name,
    /// Later operations belong to a step of the owner that may not have ended yet.
    through: u64,
}

impl<D: Disk> DiskWork<D> {
    /// The directory; `""` for the data directory's own files.
    pub fn directory(&self) -> &str {
        self.queue.trim_end_matches('/')
    }

    /// Whether it is a flush of records.
    pub fn is_flush(&self) -> bool {
        self.queue.ends_with('/')
    }

    /// Carries out all of it, blocking on the disk.
    pub fn run(&self) {
        while self.step() {}
    }

    /// Carries out the next operation, blocking on the disk. Returns `false` if there was none.
    pub fn step(&self) -> bool {
        self.queues.step(&self.queue, self.through)
    }
}

impl<D: Disk> Queues<D> {
    pub(super) fn new(disk: D) -> Self {
        let state = State {
            queues: BTreeMap::new(),
            open: BTreeMap::new(),
            due: BTreeSet::new(),
            lent: BTreeSet::new(),
            blocked: BTreeMap::new(),
            last: 0,
            last_queue: CHECKPOINTS.into(),
            bytes: 0,
            failed: None,
            reads: VecDeque::new(),
            last_read: 0,
            idle: BTreeMap::new(),
            checkpoints: BTreeMap::new(),
        };
        Self {
            disk,
            is_active: AtomicBool::new(false),
            queues_reads: AtomicBool::new(false),
            state: Mutex::new(state),
            progress: Condvar::new(),
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Acquire)
    }

    pub(super) fn set_active(&self, is_active: bool) {
        self.is_active.store(is_active, Ordering::Release);
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State<D>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A queue that [`Queues::wait`] has emptied is returned too, so that the owner hears of every change in one way.
    pub(super) fn work(self: &Arc<Self>) -> Option<DiskWork<D>> {
        let mut state = self.lock();
        while let Some(queue) = state.due.pop_first().filter(|_| state.failed.is_none()) {
            if state.lent.contains(&queue) {
                continue;
            }
            if let Some(other) = state.awaited_by(&queue) {
                state.blocked.entry(other).or_default().insert(queue);
                continue;
            }
            state.lent.insert(queue.clone());
            return Some(DiskWork { queues: self.clone(), queue, through: state.last });
        }
        None
    }

    pub(super) fn worked(&self, work: &DiskWork<D>) {
        let mut state = self.lock();
        state.lent.remove(&work.queue);
        if state.queues.contains_key(&work.queue) {
            state.due.insert(work.queue.clone());
        }
        let woken = state.blocked.remove(&work.queue).unwrap_or_default();
        state.due.extend(woken);
    }

    /// Blocks until all queues are empty. Directories that were held stay so, since their owner may be in the
    /// middle of a change.
    pub(super) fn catch_up(&self) {
        let held: Vec<Name> = self
            .lock()
            .queues
            .iter()
            .filter(|(_, queue)| queue.is_held)
            .map(|(name, _)| name.clone())
            .collect();
        self.wait();
        let mut state = self.lock();
        held.iter().for_each(|name| state.order(name, Order::Hold));
    }

    pub(super) fn wait(&self) {
        loop {
            let state = self.lock();
            let Some((&number, name)) = state.open.first_key_value().filter(|_| state.failed.is_none())
            else {
                return;
            };
            if state.queues[name].running.is_some() {
                drop(self.progress.wait(state));
            } else {
                let name = name.clone();
                drop(state);
                self.step(&name, number);
            }
        }
    }

    fn step(&self, name: &str, through: u64) -> bool {
        let Some(operation) = self.lock().begin(name, through) else { return false };
        let result = operation.run(&self.disk);
        let mut state = self.lock();
        match result {
            Ok(()) => state.end(name, &operation),
            Err(error) => drop(state.failed.get_or_insert(error)),
        }
        drop(state);
        self.progress.notify_all();
        true
    }
}

impl<D: Disk> State<D> {
    /// Queues an operation, and returns its number and its queue.
    pub(super) fn push(&mut self, queue: &str, path: &str, action: Action<D>) -> (u64, &mut Queue<D>) {
        if *self.last_queue != *queue {
            self.last_queue = queue.into();
        }
        self.last += 1;
        self.idle.remove(queue);
        self.open.insert(self.last, self.last_queue.clone());
        self.due.insert(self.last_queue.clone());
        let queue = self.queues.entry(self.last_queue.clone()).or_insert_with(|| Queue {
            waiting: VecDeque::new(),
            running: None,
            syncs: 0,
            names: BTreeMap::new(),
            exists: None,
            emptied_by: 0,
            is_arriving: false,
            is_held: false,
            before_flushes: 0,
        });
        match &action {
            Action::Sync(_) => queue.syncs += 1,
            Action::Write(_, _, bytes) => self.bytes += bytes.len(),
            _ => {}
        }
        queue.waiting.push_back(Operation { number: self.last, path: path.to_owned(), action });
        (self.last, queue)
    }

    pub(super) fn order(&mut self, directory: &str, order: Order) {
        let last = self.last;
        let checkpoints = match order {
            Order::Hold => 0,
            Order::AfterCheckpoints => last,
            Order::BeforeFlushes => {
                self.queues.get_mut(directory).into_iter().for_each(|queue| queue.before_flushes = last);
                return;
            }
        };
        self.push(directory, directory, Action::Wait(CHECKPOINTS.into(), checkpoints)).1.is_held = true;
    }

    pub(super) fn is_held(&self, directory: &str) -> bool {
        self.queues.get(directory).is_some_and(|queue| queue.is_held)
    }

    pub(super) fn backlog(&self, directory: &str) -> Backlog {
        match self.queues.get(directory) {
            None => Backlog::Empty,
            Some(queue) if queue.is_held => Backlog::Held,
            Some(queue) if queue.syncs > SYNCS_MAX => Backlog::Full,
            Some(_) => Backlog::Busy,
        }
    }

    pub(super) fn has_done(&self, name: &str, number: u64) -> bool {
        let oldest = |queue: &Queue<D>| queue.running.or(queue.waiting.front().map(|next| next.number));
        self.queues.get(name).and_then(oldest).is_none_or(|oldest| oldest > number)
    }

    /// The queue that the next operation of this one waits for.
    fn awaited_by(&self, name: &str) -> Option<Name> {
        match &self.queues.get(name)?.waiting.front()?.action {
            _ if name == CHECKPOINTS => {
                self.open.values().next().filter(|oldest| ***oldest != *CHECKPOINTS).cloned()
            }
            Action::Wait(other, number) => (!self.has_done(other, *number)).then(|| other.clone()),
            _ => None,
        }
    }

    fn begin(&mut self, name: &str, through: u64) -> Option<Operation<D>> {
        if self.failed.is_some() || self.awaited_by(name).is_some() {
            return None;
        }
        let queue = self.queues.get_mut(name).filter(|queue| queue.running.is_none())?;
        queue.running = Some(queue.waiting.front().filter(|next| next.number <= through)?.number);
        queue.waiting.pop_front()
    }

    fn end(&mut self, name: &str, operation: &Operation<D>) {
        self.open.remove(&operation.number);
        let Some(queue) = self.queues.get_mut(name) else { return };
        queue.running = None;
        let mut renamed = None;
        match &operation.action {
            Action::Sync(_) => queue.syncs -= 1,
            Action::Write(_, _, bytes) => self.bytes -= bytes.len(),
            Action::Rename(to) => renamed = Some(to),
            _ => {}
        }
        for path in std::iter::once(&operation.path).chain(renamed) {
            if queue.names.get(path).is_some_and(|(last, _)| *last == operation.number) {
                queue.names.remove(path);
            }
        }
        if queue.waiting.is_empty() {
            self.queues.remove(name);
        }
    }
}

impl<D: Disk> Operation<D> {
    fn run(&self, disk: &D) -> Result<(), LogError> {
        let path = self.path.as_str();
        let (doing, result) = match &self.action {
            Action::Create(inode) => ("create it", disk.create(path).map(|file| inode.created(file))),
            Action::Keep(inode) => ("open it", disk.open(path).map(|file| inode.keep(file))),
            Action::Write(inode, position, bytes) => {
                ("write it", inode.change(|file| file.write_at(*position, bytes)))
            }
            Action::Truncate(inode, size) => ("truncate it", inode.change(|file| file.truncate(*size))),
            Action::Sync(Some(inode)) => ("sync it", inode.with(File::sync)),
            Action::Sync(None) => ("sync it", disk.open(path).and_then(|file| file.sync())),
            Action::Rename(to) => ("rename it", disk.rename(path, to)),
            Action::Remove => match disk.remove(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
                removed => ("remove it", removed),
            },
            Action::CreateDirectory => ("create the directory", disk.create_directory(path)),
            // The caller's one sync after several removals joins only the last of their queues.
            Action::RemoveDirectory => (
                "remove the directory",
                disk.remove_directory(path).and_then(|()| disk.sync_directory(parent(path))),
            ),
            Action::SyncDirectory => ("sync the directory", disk.sync_directory(path)),
            Action::Move(MoveStep(step)) => ("move it to another log directory", step()),
            Action::Wait(..) => return Ok(()),
        };
        result.map_err(LogError::io(path, doing))
    }
}
