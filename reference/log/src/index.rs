//! A segment's indexes: files of sorted, fixed-size entries in Kafka's own formats.
//!
//! | file | entry |
//! |---|---|
//! | `.index` | offset relative to the segment's base (4 bytes), position in the `.log` (4). The batch at that position, or a later one, ends with that offset |
//! | `.timeindex` | timestamp (8), offset relative to the segment's base (4). No record up to that offset has a later timestamp |
//!
//! Both are sparse and can be derived from the batches, so they are never synced while a segment grows, and
//! are rebuilt when in doubt. The active segment's entries are kept in memory and written at its final flush.
//! Other segments' entries are read from the file on demand. Index files are not kept open, because there are
//! many and most are never used.

use std::marker::PhantomData;
use std::sync::Arc;

use crate::LogError;
use crate::disk::{Disk, File};

/// An index entry.
pub(crate) trait Entry: Copy {
    /// The encoded size in bytes.
    const SIZE: usize;

    fn put(self, bytes: &mut Vec<u8>);

    /// Decodes an entry from `SIZE` bytes.
    fn get(bytes: &[u8]) -> Self;

    /// Whether `next` may follow this entry.
    fn precedes(&self, next: &Self) -> bool;
}

/// An offset index entry, which locates a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OffsetEntry {
    /// Its last offset, relative to the segment's base.
    pub(crate) relative: u32,
    /// Its position.
    pub(crate) position: u32,
}

/// A time index entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeEntry {
    /// The latest timestamp so far.
    pub(crate) timestamp: i64,
    /// The last offset of the batch with that timestamp, relative to the segment's base.
    pub(crate) relative: u32,
}

/// An index of a segment.
#[derive(Debug)]
pub(crate) struct Index<E, D: Disk> {
    path: String,
    disk: D,
    /// All entries, while the segment is active. A search on another thread may share them.
    memory: Option<Arc<Vec<E>>>,
    count: usize,
    /// How many of them are in the file.
    written: usize,
    is_created: bool,
}

/// A reader's handle to an index that no longer grows.
#[derive(Debug)]
pub(crate) struct Frozen<E, D: Disk> {
    path: String,
    file: Arc<D::File>,
    count: usize,
    entry: PhantomData<E>,
}

impl<E: Entry, D: Disk> Frozen<E, D> {
    /// As [`Index::last_before`].
    pub(crate) fn last_before(&self, after: impl Fn(&E) -> bool) -> Result<Option<E>, LogError> {
        last_before(self.count, |index| read_entry(&self.path, &*self.file, index), after)
    }
}

impl Entry for OffsetEntry {
    const SIZE: usize = 8;

    fn put(self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.relative.to_be_bytes());
        bytes.extend_from_slice(&self.position.to_be_bytes());
    }

    fn get(bytes: &[u8]) -> Self {
        Self { relative: u32_at(bytes, 0), position: u32_at(bytes, 4) }
    }

    fn precedes(&self, next: &Self) -> bool {
        self.relative < next.relative && self.position < next.position
    }
}

impl Entry for TimeEntry {
    const SIZE: usize = 12;

    fn put(self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.timestamp.to_be_bytes());
        bytes.extend_from_slice(&self.relative.to_be_bytes());
    }

    fn get(bytes: &[u8]) -> Self {
        let timestamp = i64::from(u32_at(bytes, 0)) << 32 | i64::from(u32_at(bytes, 4));
        Self { timestamp, relative: u32_at(bytes, 8) }
    }

    fn precedes(&self, next: &Self) -> bool {
        self.timestamp < next.timestamp && self.relative <= next.relative
    }
}

impl<E: Entry, D: Disk> Index<E, D> {
    /// Creates an empty index for an active segment.
    pub(crate) fn create(disk: &D, path: String) -> Result<Self, LogError> {
        disk.create_at_once(&path).map_err(LogError::io(&path, "create it"))?;
        Ok(Self { is_created: true, ..Self::in_memory(disk, path) })
    }

    /// An empty index whose file is not created until it is flushed.
    pub(crate) fn in_memory(disk: &D, path: String) -> Self {
        Self {
            path,
            disk: disk.clone(),
            memory: Some(Arc::default()),
            count: 0,
            written: 0,
            is_created: false,
        }
    }

    /// A copy for a reader.
    pub(crate) fn copy(&self, disk: &D) -> Self {
        Self { path: self.path.clone(), disk: disk.clone(), memory: self.memory.clone(), ..*self }
    }

    /// A copy for a reader that needs no more than `count` entries, from [the last before](Index::last_before) `after`
    /// on. It shares nothing, so the next entry that is added does not have to copy them all.
    pub(crate) fn copy_near(&self, disk: &D, after: impl Fn(&E) -> bool, count: usize) -> Self {
        let Some(memory) = &self.memory else { return self.copy(disk) };
        let first = memory.partition_point(|entry| !after(entry)).saturating_sub(1);
        let near: Vec<E> = memory[first..].iter().copied().take(count).collect();
        Self { count: near.len(), memory: Some(Arc::new(near)), ..self.copy(disk) }
    }

    /// Opens an existing index. Returns `None` if it is missing, or if its size or last entries are invalid.
    pub(crate) fn open(disk: &D, path: String) -> Result<Option<Self>, LogError> {
        let file = match disk.open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(LogError::io(&path, "open it")(error)),
        };
        let size = file.size().map_err(LogError::io(&path, "read its size"))?;
        let Ok(size) = usize::try_from(size) else { return Ok(None) };
        if !size.is_multiple_of(E::SIZE) {
            return Ok(None);
        }
        let count = size / E::SIZE;
        if count >= 2 {
            let [before, last] = [count - 2, count - 1].map(|index| read_entry::<E>(&path, &file, index));
            if !before?.precedes(&last?) {
                return Ok(None);
            }
        }
        let disk = disk.clone();
        Ok(Some(Self { path, disk, memory: None, count, written: count, is_created: true }))
    }

    fn file(&self) -> Result<D::File, LogError> {
        self.disk.open(&self.path).map_err(LogError::io(&self.path, "open it"))
    }

    /// Updates the path after the file was renamed.
    pub(crate) fn renamed(&mut self, path: String) {
        self.path = path;
    }

    /// The number of entries.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// The last entry.
    pub(crate) fn last(&self) -> Result<Option<E>, LogError> {
        let Some(last) = self.count.checked_sub(1) else { return Ok(None) };
        match &self.memory {
            Some(memory) => Ok(memory.last().copied()),
            None => read_entry(&self.path, &self.file()?, last).map(Some),
        }
    }

    /// Returns the last entry for which `after` is false. `after` must be false for a prefix of the entries
    /// and true for the rest.
    pub(crate) fn last_before(&self, after: impl Fn(&E) -> bool) -> Result<Option<E>, LogError> {
        if let Some(memory) = &self.memory {
            return last_before(self.count, |index| Ok(memory[index]), after);
        }
        if self.count == 0 {
            return Ok(None);
        }
        let file = self.file()?;
        last_before(self.count, |index| read_entry(&self.path, &file, index), after)
    }

    /// Returns a reader's handle if the index no longer grows. It has its own open file, which stays readable
    /// after removal.
    pub(crate) fn frozen(&self) -> Option<Result<Frozen<E, D>, LogError>> {
        self.memory.is_none().then(|| {
            let (path, file) = (self.path.clone(), Arc::new(self.file()?));
            Ok(Frozen { path, file, count: self.count, entry: PhantomData })
        })
    }

    /// The entries from `index` on, if the index is in memory.
    pub(crate) fn entries_from(&self, index: usize) -> impl Iterator<Item = E> + '_ {
        self.memory.as_ref().and_then(|memory| memory.get(index..)).unwrap_or_default().iter().copied()
    }

    /// Adds an entry if it may follow the last one.
    pub(crate) fn push(&mut self, entry: E) {
        let Some(memory) = &mut self.memory else { return };
        if memory.last().is_none_or(|last| last.precedes(&entry)) {
            Arc::make_mut(memory).push(entry);
            self.count += 1;
        }
    }

    /// Loads all entries into memory, so that the index can grow and shrink.
    pub(crate) fn thaw(&mut self) -> Result<(), LogError> {
        if self.memory.is_none() {
            let mut bytes = vec![0; self.count * E::SIZE];
            let file = self.file()?;
            let read = file.read_at(0, &mut bytes).map_err(LogError::io(&self.path, "read it"))?;
            self.memory = Some(Arc::new(bytes[..read].chunks_exact(E::SIZE).map(E::get).collect()));
            self.count = read / E::SIZE;
            self.written = self.count;
        }
        Ok(())
    }

    /// Its entries, if they are in memory.
    pub(crate) fn entries(&self) -> Option<Arc<Vec<E>>> {
        self.memory.clone()
    }

    /// Like [`Index::thaw`], with the [entries](Index::entries) of a copy that was thawed.
    pub(crate) fn thaw_from(&mut self, entries: &Option<Arc<Vec<E>>>) {
        if let (None, Some(entries)) = (&self.memory, entries) {
            (self.count, self.written) = (entries.len(), entries.len());
            self.memory = Some(entries.clone());
        }
    }

    /// Drops the first entry that matches `from`, and all later ones. Does nothing unless the index is in
    /// memory.
    pub(crate) fn truncate(&mut self, from: impl Fn(&E) -> bool) -> Result<(), LogError> {
        let Some(kept) = self.truncate_in_memory(from) else { return Ok(()) };
        if kept < self.written {
            let file = self.disk.open(&self.path).map_err(LogError::io(&self.path, "open it"))?;
            file.truncate((kept * E::SIZE) as u64).map_err(LogError::io(&self.path, "truncate it"))?;
            self.written = kept;
        }
        Ok(())
    }

    /// Like [`Index::truncate`], but leaves the file. Returns how many entries are kept.
    pub(crate) fn truncate_in_memory(&mut self, from: impl Fn(&E) -> bool) -> Option<usize> {
        let memory = self.memory.as_mut()?;
        self.count = memory.iter().position(from).unwrap_or(memory.len());
        Arc::make_mut(memory).truncate(self.count);
        Some(self.count)
    }

    /// Replaces all entries.
    pub(crate) fn refill(&mut self, entries: Vec<E>) -> Result<(), LogError> {
        self.file()?.truncate(0).map_err(LogError::io(&self.path, "truncate it"))?;
        self.written = 0;
        self.count = entries.len();
        self.memory = Some(Arc::new(entries));
        Ok(())
    }

    /// Writes any unwritten entries and syncs the file.
    pub(crate) fn flush(&mut self) -> Result<(), LogError> {
        let file = self.write()?;
        file.sync().map_err(LogError::io(&self.path, "sync it"))
    }

    /// Like `flush`, but the sync may be deferred. Does nothing if there is nothing to write.
    pub(crate) fn flush_soon(&mut self) -> Result<(), LogError> {
        if self.memory.as_ref().is_none_or(|memory| self.written == memory.len()) {
            return Ok(());
        }
        let file = self.write()?;
        file.sync_soon().map_err(LogError::io(&self.path, "sync it"))
    }

    fn write(&mut self) -> Result<D::File, LogError> {
        let file = match std::mem::replace(&mut self.is_created, true) {
            true => self.file()?,
            false => self.disk.create(&self.path).map_err(LogError::io(&self.path, "create it"))?,
        };
        if let Some(memory) = &self.memory
            && self.written < memory.len()
        {
            let mut bytes = Vec::with_capacity((memory.len() - self.written) * E::SIZE);
            memory[self.written..].iter().for_each(|entry| entry.put(&mut bytes));
            let position = (self.written * E::SIZE) as u64;
            file.write_at(position, &bytes).map_err(LogError::io(&self.path, "write it"))?;
            self.written = memory.len();
        }
        Ok(file)
    }

    /// Flushes and frees the in-memory entries, once the segment has stopped growing.
    pub(crate) fn freeze(&mut self) -> Result<(), LogError> {
        self.flush()?;
        self.memory = None;
        Ok(())
    }
}

fn read_entry<E: Entry>(path: &str, file: &impl File, index: usize) -> Result<E, LogError> {
    let mut bytes = [0; 16];
    let bytes = &mut bytes[..E::SIZE];
    let failed = LogError::io(path, "read it");
    match file.read_at((index * E::SIZE) as u64, bytes) {
        Ok(read) if read == E::SIZE => Ok(E::get(bytes)),
        Ok(_) => Err(failed(std::io::ErrorKind::UnexpectedEof.into())),
        Err(error) => Err(failed(error)),
    }
}

fn last_before<E>(
    count: usize,
    entry: impl Fn(usize) -> Result<E, LogError>,
    after: impl Fn(&E) -> bool,
) -> Result<Option<E>, LogError> {
    let (mut low, mut high) = (0, count);
    while low < high {
        let middle = low + (high - low) / 2;
        if after(&entry(middle)?) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    low.checked_sub(1).map(entry).transpose()
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    bytes.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u32::from_be_bytes(*bytes))
}
