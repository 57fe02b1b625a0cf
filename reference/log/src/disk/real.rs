//! A disk backed by a directory in the file system.

use std::fs;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Instant, UNIX_EPOCH};

use highwater_core::Uuid;
use rustix::process::{Resource, getrlimit};

use super::lock::Lock;
use super::page_cache::PageCache;
use super::placement::Renames;
use super::spread::Spread;
use super::{Disk, File, SimulatedDisk, SimulatedFile, TEMPORARY, with_suffix};
use crate::join::is_in_every_directory;

/// The suffix of a directory that is being removed, as in Kafka.
const REMOVED: &str = ".0-delete";

/// A directory in the file system, locked against other processes. A simulated server gets [a stand-in](RealDisk::simulated).
#[derive(Debug, Clone)]
pub struct RealDisk {
    /// Set if this is a node's log directories, joined.
    pub(super) spread: Option<Arc<Spread>>,
    root: Arc<Root>,
}

#[derive(Debug, Default)]
struct Root {
    path: PathBuf,
    /// Whether `_soon` syncs are being deferred.
    defers: AtomicBool,
    /// Whether any sync has been deferred.
    deferred: AtomicBool,
    /// How many more long-lived files may hold a descriptor.
    descriptors: AtomicU64,
    /// The directory lock, released when the last handle is dropped.
    _lock: Option<Lock>,
    renames: Renames,
    /// Takes the place of the file system.
    simulated: Option<SimulatedDisk>,
}

/// A file in the file system.
#[derive(Debug)]
pub struct RealFile {
    descriptor: Descriptor,
    path: PathBuf,
    root: Arc<Root>,
    cache: PageCache,
}

#[derive(Debug)]
enum Descriptor {
    /// The descriptor of a short-lived handle.
    Uncounted(fs::File),
    /// A descriptor that counts against [`Root::descriptors`].
    Counted(fs::File),
    /// The file is opened for each use.
    Closed,
    Simulated(SimulatedFile),
}

impl RealFile {
    fn new(descriptor: Descriptor, path: PathBuf, root: &Arc<Root>) -> Self {
        Self { descriptor, path, root: root.clone(), cache: PageCache::default() }
    }

    fn with<T>(&self, act: impl FnOnce(&fs::File) -> io::Result<T>) -> io::Result<T> {
        match &self.descriptor {
            Descriptor::Uncounted(file) | Descriptor::Counted(file) => act(file),
            Descriptor::Closed => act(&self.root.renames.open(&self.path, open)?),
            Descriptor::Simulated(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }
}

impl Drop for RealFile {
    fn drop(&mut self) {
        if let Descriptor::Counted(_) = self.descriptor {
            self.root.descriptors.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn open(path: &Path) -> io::Result<fs::File> {
    match fs::OpenOptions::new().read(true).write(true).open(path) {
        // Kafka makes its snapshots read-only.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => fs::File::open(path),
        other => other,
    }
}

impl Root {
    /// Defers a sync if a deferral is active, and returns whether it did.
    fn defer(&self) -> bool {
        let defers = self.defers.load(Ordering::Acquire);
        if defers {
            self.deferred.store(true, Ordering::Release);
        }
        defers
    }
}

impl RealDisk {
    /// Opens a directory, creating it if necessary.
    ///
    /// Fails with [`io::ErrorKind::WouldBlock`] if another process is using it.
    ///
    /// Clients control the number of segments, so segments may hold at most half of the process's file
    /// descriptors.
    pub fn open(path: impl Into<PathBuf>) -> io::Result<Self> {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        Self::open_with_descriptors(path, limit / 2)
    }

    /// Like [`RealDisk::open`], but keeps at most `descriptors` segments open. The others are opened for each
    /// use.
    pub fn open_with_descriptors(path: impl Into<PathBuf>, descriptors: u64) -> io::Result<Self> {
        let path = path.into();
        fs::create_dir_all(&path)?;
        let lock = Lock::take(&path)?;
        for entry in fs::read_dir(&path)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().ends_with(REMOVED) && entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            }
        }
        let root = Root { path, descriptors: descriptors.into(), _lock: Some(lock), ..Root::default() };
        Ok(Self { spread: None, root: Arc::new(root) })
    }

    /// Puts a simulated disk in place of the file system, so that a server runs on it without being compiled again. `path` is only for
    /// messages.
    pub fn simulated(path: impl Into<PathBuf>, disk: SimulatedDisk) -> Self {
        Self {
            spread: None,
            root: Arc::new(Root { path: path.into(), simulated: Some(disk), ..Root::default() }),
        }
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.root.path
    }

    /// Returns one disk that spans this directory and `others`.
    pub(crate) fn spanning(
        &self,
        others: &[Self],
        ids: Vec<Option<Uuid>>,
        takes_partitions: bool,
        adopted: Vec<Uuid>,
    ) -> io::Result<Self> {
        let disks = std::iter::once(self).chain(others).cloned().collect();
        Ok(Self {
            spread: Some(Arc::new(Spread::new(disks, ids, takes_partitions, adopted)?)),
            root: self.root.clone(),
        })
    }

    /// The individual directories.
    pub(crate) fn parts(&self) -> &[Self] {
        self.spread.as_ref().map_or(std::slice::from_ref(self), |spread| &spread.disks)
    }

    /// The other directories that have a copy of this file.
    fn copies(&self, path: &str) -> &[Self] {
        if is_in_every_directory(path) { &self.parts()[1..] } else { &[] }
    }

    pub(super) fn renames(&self) -> &Renames {
        &self.root.renames
    }

    /// Wraps an open file that is, or will be, at `path`.
    pub(crate) fn file_at(&self, file: fs::File, path: PathBuf) -> RealFile {
        RealFile::new(Descriptor::Uncounted(file), path, &self.root)
    }

    pub(crate) fn at(&self, path: &str) -> PathBuf {
        match &self.spread {
            _ if path.is_empty() => self.path().to_owned(),
            Some(spread) => spread.locate(path),
            None => self.path().join(path),
        }
    }
}

impl Disk for RealDisk {
    type File = RealFile;

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        if let Some(disk) = &self.root.simulated {
            return disk.list(directory);
        }
        let mut names = Vec::new();
        for entry in self.renames().open(&self.at(directory), |path| fs::read_dir(path))? {
            // Our file names are ASCII, so a name that is not UTF-8 is not ours.
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        if let (Some(spread), "") = (&self.spread, directory) {
            spread.complete(&mut names);
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_directory(&self, path: &str) -> io::Result<()> {
        if let Some(disk) = &self.root.simulated {
            return disk.create_directory(path);
        }
        match &self.spread {
            Some(spread) => spread.create_directory(path),
            None => fs::create_dir_all(self.at(path)),
        }
    }

    fn open(&self, path: &str) -> io::Result<RealFile> {
        if let Some(disk) = &self.root.simulated {
            return Ok(RealFile::new(Descriptor::Simulated(disk.open(path)?), PathBuf::new(), &self.root));
        }
        let path = self.at(path);
        Ok(self.file_at(self.renames().open(&path, open)?, path))
    }

    fn create(&self, path: &str) -> io::Result<RealFile> {
        if let Some(disk) = &self.root.simulated {
            return Ok(RealFile::new(Descriptor::Simulated(disk.create(path)?), PathBuf::new(), &self.root));
        }
        let path = self.at(path);
        let create = || fs::OpenOptions::new().read(true).write(true).create_new(true).open(&path);
        let file = match create() {
            // Unlink the old file, so that its open handles see it unchanged.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                fs::remove_file(&path).and_then(|()| create())?
            }
            created => created?,
        };
        Ok(self.file_at(file, path))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        if let Some(disk) = &self.root.simulated {
            return disk.rename(from, to);
        }
        let Some(spread) = &self.spread else { return fs::rename(self.at(from), self.at(to)) };
        for other in self.copies(to) {
            let temporary = format!("{to}{TEMPORARY}");
            let file = other.create(&temporary)?;
            file.write_at(0, &fs::read(self.at(from))?)?;
            file.sync()?;
            other.rename(&temporary, to)?;
        }
        spread.rename(from, to)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        if let Some(disk) = &self.root.simulated {
            return disk.remove(path);
        }
        for other in self.copies(path) {
            match other.remove(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        fs::remove_file(self.at(path))
    }

    fn remove_directory(&self, path: &str) -> io::Result<()> {
        if let Some(disk) = &self.root.simulated {
            return disk.remove_directory(path);
        }
        // Rename it to mark it as deleted, so that the removal appears atomic.
        let old = self.at(path);
        let name = path.rsplit('/').next().unwrap_or(path);
        let removed = old.with_file_name(with_suffix(name, REMOVED));
        fs::rename(old, &removed)?;
        if let Some(spread) = &self.spread {
            spread.forget(path);
        }
        fs::File::open(removed.parent().unwrap_or(self.path()))?.sync_all()?;
        fs::remove_dir_all(removed)
    }

    fn sync_directory(&self, path: &str) -> io::Result<()> {
        if let Some(disk) = &self.root.simulated {
            return disk.sync_directory(path);
        }
        if let (Some(spread), "") = (&self.spread, path) {
            return spread.parents().iter().try_for_each(|parent| fs::File::open(parent)?.sync_all());
        }
        fs::File::open(self.at(path))?.sync_all()
    }

    fn sync_directory_soon(&self, path: &str) -> io::Result<()> {
        if self.root.defer() { Ok(()) } else { self.sync_directory(path) }
    }

    fn adopted_directories(&self) -> Vec<Uuid> {
        self.spread.as_ref().map(|spread| spread.adopted.clone()).unwrap_or_default()
    }

    fn begin_deferral(&self) {
        // A simulated disk syncs at once.
        self.root.defers.store(self.root.simulated.is_none(), Ordering::Release);
    }

    fn end_deferral(&self) -> io::Result<()> {
        self.root.defers.store(false, Ordering::Release);
        if self.root.deferred.swap(false, Ordering::AcqRel) {
            self.parts().iter().try_for_each(|part| sync_all_of(part.path()))
        } else {
            Ok(())
        }
    }
}

/// Syncs the whole file system that holds this directory, in one call.
#[cfg(target_os = "linux")]
fn sync_all_of(path: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(fs::File::open(path)?)?)
}

/// Syncs everything in this directory, one file at a time.
#[cfg(not(target_os = "linux"))]
fn sync_all_of(path: &Path) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_all_of(&entry.path())?;
        } else {
            fs::File::open(entry.path())?.sync_all()?;
        }
    }
    fs::File::open(path)?.sync_all()
}

impl File for RealFile {
    fn size(&self) -> io::Result<u64> {
        if let Descriptor::Simulated(file) = &self.descriptor {
            return file.size();
        }
        Ok(self.with(fs::File::metadata)?.len())
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        if let Descriptor::Simulated(file) = &self.descriptor {
            return file.read_at(position, buffer);
        }
        let mut filled = 0;
        while filled < buffer.len() {
            match self.with(|file| file.read_at(&mut buffer[filled..], position + filled as u64)) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn read_cached_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        if let Descriptor::Simulated(file) = &self.descriptor {
            return file.read_cached_at(position, buffer);
        }
        if let Descriptor::Uncounted(file) | Descriptor::Counted(file) = &self.descriptor
            && let Some(read) = self.cache.read(file, position, buffer)
        {
            return read;
        }
        if self.cache.is_recent(position, Instant::now()) {
            self.read_at(position, buffer)
        } else {
            Err(io::ErrorKind::WouldBlock.into())
        }
    }

    fn write_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        if let Descriptor::Simulated(file) = &self.descriptor {
            return file.write_at(position, bytes);
        }
        self.cache.written(position, Instant::now());
        self.with(|file| file.write_all_at(bytes, position))
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        if let Descriptor::Simulated(file) = &self.descriptor {
            return file.truncate(size);
        }
        self.with(|file| file.set_len(size))
    }

    fn sync(&self) -> io::Result<()> {
        if let Descriptor::Simulated(file) = &self.descriptor {
            return file.sync();
        }
        match self.with(fs::File::sync_data) {
            // The segment was deleted while its flush was queued, so there is nothing to sync.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            synced => synced,
        }
    }

    fn modified_ms(&self) -> io::Result<Option<i64>> {
        if let Descriptor::Simulated(file) = &self.descriptor {
            return file.modified_ms();
        }
        let since = self.with(fs::File::metadata)?.modified()?.duration_since(UNIX_EPOCH);
        Ok(since.ok().and_then(|since| i64::try_from(since.as_millis()).ok()))
    }

    fn keep(&mut self) {
        let take = || {
            let left = &self.root.descriptors;
            left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
        };
        self.descriptor = match std::mem::replace(&mut self.descriptor, Descriptor::Closed) {
            Descriptor::Uncounted(file) if take() => Descriptor::Counted(file),
            Descriptor::Uncounted(_) => Descriptor::Closed,
            kept => kept,
        };
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        match &self.descriptor {
            Descriptor::Uncounted(file) | Descriptor::Counted(file) => Some(file.as_fd()),
            Descriptor::Closed | Descriptor::Simulated(_) => None,
        }
    }

    fn sync_soon(&self) -> io::Result<()> {
        if self.root.defer() { Ok(()) } else { self.sync() }
    }
}
