//! The transaction log.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use highwater_core::Zxid;
use highwater_log::LogError;
use highwater_log::disk::{Disk, File};

use crate::pop_back_if;

use super::mark::{Extent, Mark};
use super::recovery::{Opened, look_through};
use super::scan::{Found, HEADER, Scan, write_entry};
use super::{DIRECTORY, LOG, io, list, path};

/// The number of bytes between index entries.
const INDEX_BYTES: u64 = 64 << 10;

/// The write buffer is written out before it exceeds this size.
const PENDING_MAX: usize = 1 << 20;

/// Log configuration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogSettings {
    /// How many zeros to preallocate. Overwriting them leaves the file size unchanged, so flushes are faster.
    pub(crate) preallocated: usize,
    /// How many recent transactions to keep in memory.
    pub(crate) recent_max: usize,
    /// The size limit in bytes for those. The last one is always kept.
    pub(crate) recent_bytes_max: usize,
}

/// A server's transactions on disk.
///
/// - `flushed <= written <= last`.
/// - Only the last file is written to, and a new one is started only after all earlier ones are flushed. A
///   reopened file is never appended to.
/// - After a failed write or flush every operation fails, because it is unknown what reached the disk.
#[derive(Debug)]
pub(crate) struct TransactionLog<D: Disk> {
    disk: D,
    settings: LogSettings,
    files: Vec<Part>,
    current: Option<Current<D::File>>,
    mark: Mark<D::File>,
    /// Entries not yet written.
    pending: Vec<u8>,
    last: Zxid,
    /// The last transaction in `pending`, if there is any.
    buffered: Zxid,
    written: Zxid,
    flushed: Zxid,
    recent: VecDeque<(Zxid, Bytes)>,
    recent_bytes: usize,
    /// While a roll waits for the current file to be flushed, the transactions for the next one.
    held: Option<Vec<(Zxid, Bytes)>>,
    /// The number of truncations. Data flushed before a truncation may be gone.
    cuts: u64,
    /// Bytes written since [`TransactionLog::roll`].
    grown: u64,
    broken: Option<Arc<str>>,
}

/// A log file.
#[derive(Debug)]
pub(super) struct Part {
    /// Its first transaction, which it is named after.
    pub(super) first: Zxid,
    /// A sparse index of entry positions. Empty if the file has not been scanned.
    index: Vec<(Zxid, u64)>,
    /// Where the last entry ends.
    pub(super) end: u64,
}

/// The file being appended to.
#[derive(Debug)]
struct Current<F> {
    file: Arc<F>,
    path: Arc<str>,
    /// Its first transaction.
    first: Zxid,
    /// Where the next entry goes.
    position: u64,
    size: u64,
    /// Whether its directory entry is durable.
    is_named: bool,
}

impl<D: Disk> TransactionLog<D> {
    /// Opens the log of a server that starts from the snapshot at `base`. Also scans about `reach` bytes
    /// before that.
    pub(crate) fn open(
        disk: &D,
        settings: LogSettings,
        base: Zxid,
        reach: u64,
    ) -> Result<(Self, Opened), LogError> {
        let mut files: Vec<Part> = list(disk, LOG)?.into_iter().map(Part::new).collect();
        let mut opened = look_through(disk, &mut files, base, reach, settings.preallocated as u64)?;
        let last = opened.history.last();
        opened.history.flush_to(last);
        let mark = Mark::open(disk)?;
        if let Some(part) = files.last() {
            mark.note(Extent { first: part.first, end: part.end })?;
        }
        let log = Self {
            disk: disk.clone(),
            settings,
            files,
            current: None,
            mark,
            pending: Vec::new(),
            last,
            buffered: last,
            written: last,
            flushed: last,
            recent: VecDeque::new(),
            recent_bytes: 0,
            held: None,
            cuts: 0,
            grown: 0,
            broken: None,
        };
        Ok((log, opened))
    }

    /// The last transaction.
    pub(crate) fn last(&self) -> Zxid {
        self.last
    }

    /// The last durable transaction.
    pub(crate) fn flushed_through(&self) -> Zxid {
        self.flushed
    }

    /// How many bytes were appended since the last [`TransactionLog::roll`].
    pub(crate) fn grown(&self) -> u64 {
        self.grown + self.pending.len() as u64
    }

    /// Buffers a transaction. [`TransactionLog::write`] writes it together with those that follow.
    pub(crate) fn append(&mut self, zxid: Zxid, transaction: Bytes) -> Result<(), LogError> {
        debug_assert!(zxid > self.last, "{zxid} is appended after {}", self.last);
        match &mut self.held {
            Some(held) => held.push((zxid, transaction.clone())),
            None => self.buffer(zxid, &transaction)?,
        }
        self.last = zxid;
        self.recent_bytes += transaction.len();
        self.recent.push_back((zxid, transaction));
        Ok(())
    }

    fn buffer(&mut self, zxid: Zxid, transaction: &[u8]) -> Result<(), LogError> {
        if self.pending.len() + transaction.len() > PENDING_MAX {
            self.write_pending()?;
        }
        if self.current.is_none() {
            self.begin(zxid)?;
        }
        let position =
            self.current.as_ref().map_or(0, |current| current.position) + self.pending.len() as u64;
        let before = self.pending.len();
        write_entry(transaction, &mut self.pending);
        if let Some(part) = self.files.last_mut() {
            part.note(zxid, position);
            part.end = position + (self.pending.len() - before) as u64;
        }
        self.buffered = zxid;
        Ok(())
    }

    /// Writes the buffered transactions in one call. Until then they all stay in memory, regardless of the
    /// limits.
    pub(crate) fn write(&mut self) -> Result<(), LogError> {
        self.write_pending()?;
        if self.held.is_some() {
            return Ok(());
        }
        let (count, bytes) = (self.settings.recent_max.max(1), self.settings.recent_bytes_max);
        while self.recent.len() > count || (self.recent.len() > 1 && self.recent_bytes > bytes) {
            self.recent_bytes -= self.recent.pop_front().map_or(0, |(_, transaction)| transaction.len());
        }
        Ok(())
    }

    fn write_pending(&mut self) -> Result<(), LogError> {
        self.check()?;
        let Some(current) = self.current.as_mut().filter(|_| !self.pending.is_empty()) else { return Ok(()) };
        let written = current.write(&self.pending, self.settings.preallocated);
        written.map_err(|error| self.fail(error))?;
        self.grown += self.pending.len() as u64;
        self.pending.clear();
        self.written = self.buffered;
        Ok(())
    }

    /// Makes everything durable.
    pub(crate) fn flush(&mut self) -> Result<Zxid, LogError> {
        // A roll that is under way takes two.
        while let Some(flusher) = self.flusher()? {
            self.flushed(flusher.run())?;
        }
        Ok(self.flushed)
    }

    /// Returns a flusher that makes everything written so far durable on another thread, or `None` if it
    /// already is.
    pub(crate) fn flusher(&mut self) -> Result<Option<Flusher<D>>, LogError> {
        self.write()?;
        let Some(current) = self.current.as_ref().filter(|_| self.flushed < self.written) else {
            return Ok(None);
        };
        let names = (!current.is_named).then(|| self.disk.clone());
        let (file, path) = (current.file.clone(), current.path.clone());
        let extent = Extent { first: current.first, end: current.position };
        Ok(Some(Flusher { file, path, names, extent, through: self.written, cuts: self.cuts }))
    }

    /// Records the result of a flush, and returns the last durable transaction.
    pub(crate) fn flushed(&mut self, flushed: Flushed) -> Result<Zxid, LogError> {
        self.check()?;
        flushed.result.map_err(|error| self.fail(error))?;
        // After a truncation, those zxids may belong to other transactions.
        if flushed.cuts == self.cuts {
            if flushed.through > self.flushed {
                self.flushed = flushed.through;
                self.mark.note(flushed.extent).map_err(|error| self.fail(error))?;
            }
            if let Some(current) = self.current.as_mut().filter(|current| current.path == flushed.path) {
                current.is_named = true;
            }
        }
        self.finish_roll()?;
        Ok(self.flushed)
    }

    /// Like [`TransactionLog::roll`], without waiting for the disk. Later transactions stay in memory until
    /// the current file has been flushed.
    pub(crate) fn begin_roll(&mut self) -> Result<(), LogError> {
        self.write_pending()?;
        self.held.get_or_insert_default();
        self.grown = 0;
        self.finish_roll()
    }

    fn finish_roll(&mut self) -> Result<(), LogError> {
        let Some(held) = self.held.take_if(|_| self.flushed >= self.written) else { return Ok(()) };
        self.current = None;
        held.iter().try_for_each(|(zxid, transaction)| self.buffer(*zxid, transaction))
    }

    /// Flushes the log and makes the next transaction start a new file.
    pub(crate) fn roll(&mut self) -> Result<Zxid, LogError> {
        let flushed = self.flush()?;
        self.current = None;
        self.grown = 0;
        Ok(flushed)
    }

    /// Durably removes all transactions after `through`.
    pub(crate) fn truncate(&mut self, through: Zxid) -> Result<(), LogError> {
        self.roll()?;
        if through >= self.last {
            return Ok(());
        }
        self.cuts += 1;
        let cut = self.mark.withdraw().and_then(|()| self.cut(through));
        cut.map_err(|error| self.fail(error))?;
        while let Some((_, transaction)) = pop_back_if(&mut self.recent, |(zxid, _)| *zxid > through) {
            self.recent_bytes -= transaction.len();
        }
        (self.last, self.written, self.flushed) = (through, through, through);
        Ok(())
    }

    /// Durably records how far the log is flushed, so that later damage there cannot pass for a torn write.
    pub(crate) fn sync_mark(&self) -> Result<(), LogError> {
        self.mark.sync()
    }

    /// Restarts the log after `base`. The state at `base` is durable elsewhere.
    pub(crate) fn restart(&mut self, base: Zxid) -> Result<(), LogError> {
        self.truncate(base)?;
        self.recent.clear();
        self.recent_bytes = 0;
        (self.last, self.written, self.flushed) = (base, base, base);
        Ok(())
    }

    /// Reads about `bytes_max` bytes of the transactions after `after`, up to `through`. Returns at least one
    /// if there are any.
    pub(crate) fn read(
        &mut self,
        after: Zxid,
        through: Zxid,
        bytes_max: usize,
    ) -> Result<Vec<(Zxid, Bytes)>, LogError> {
        let mut taken = Vec::new();
        if after >= through {
            return Ok(taken);
        }
        let mut bytes = 0;
        let mut take = |zxid, transaction: Bytes| {
            let fits = zxid <= through && (taken.is_empty() || bytes + transaction.len() <= bytes_max);
            if fits {
                bytes += transaction.len();
                taken.push((zxid, transaction));
            }
            fits
        };
        let from = self.recent.partition_point(|(zxid, _)| *zxid <= after);
        let next = Zxid { counter: after.counter.saturating_add(1), ..after };
        // Otherwise there may be a gap between `after` and the cache.
        if from > 0 || self.recent.front().is_some_and(|(first, _)| *first == next) {
            for (zxid, transaction) in self.recent.range(from..) {
                if !take(*zxid, transaction.clone()) {
                    break;
                }
            }
            return Ok(taken);
        }
        self.write()?;
        let at = self.files.partition_point(|part| part.first <= after).saturating_sub(1);
        for part in &self.files[at..] {
            let name = path(LOG, part.first);
            let file = self.disk.open(&name).map_err(io(&name, "open it"))?;
            let Some(mut scan) = Scan::open(&name, &file, part.position(after))? else { continue };
            while let Found::Transaction(zxid, transaction) = scan.next()? {
                if zxid > after && !take(zxid, Bytes::copy_from_slice(transaction)) {
                    return Ok(taken);
                }
            }
        }
        Ok(taken)
    }

    /// Returns the earliest transaction that is followed by at most `bytes` bytes, at the granularity of the
    /// index.
    pub(crate) fn before_last(&self, mut bytes: u64) -> Zxid {
        let mut found = self.last;
        for part in self.files.iter().rev() {
            let from = part.end.saturating_sub(bytes);
            let noted = part.index.partition_point(|(_, position)| *position < from);
            let Some((zxid, _)) = part.index.get(noted) else { break };
            found = *zxid;
            if noted > 0 {
                break;
            }
            // The whole file fits, including its first transaction.
            found.counter = found.counter.saturating_sub(1);
            bytes -= part.end.min(bytes);
        }
        found
    }

    /// Removes the files that hold nothing after `base`.
    pub(crate) fn forget_through(&mut self, base: Zxid) -> Result<(), LogError> {
        let gone = self.files.partition_point(|part| part.first <= base).saturating_sub(1);
        for part in self.files.drain(..gone) {
            let name = path(LOG, part.first);
            self.disk.remove(&name).map_err(io(&name, "remove it"))?;
        }
        Ok(())
    }

    /// Starts a new file.
    fn begin(&mut self, first: Zxid) -> Result<(), LogError> {
        self.check()?;
        let name = path(LOG, first);
        let file = self.disk.create(&name).map_err(io(&name, "make it")).map_err(|error| self.fail(error))?;
        let (file, path) = (file.into(), name.into());
        self.current = Some(Current { file, path, first, position: 0, size: 0, is_named: false });
        self.pending.extend_from_slice(&HEADER);
        // A file that was truncated to nothing may have had the same name.
        self.files.pop_if(|part| part.first == first);
        self.files.push(Part::new(first));
        Ok(())
    }

    fn cut(&mut self, through: Zxid) -> Result<(), LogError> {
        while let Some(part) = self.files.pop_if(|part| part.first > through) {
            let name = path(LOG, part.first);
            self.disk.remove(&name).map_err(io(&name, "remove it"))?;
        }
        if let Some(part) = self.files.last_mut() {
            let name = path(LOG, part.first);
            let file = self.disk.open(&name).map_err(io(&name, "open it"))?;
            let mut end = part.position(through);
            if let Some(mut scan) = Scan::open(&name, &file, end)? {
                end = scan.position;
                while let Found::Transaction(zxid, _) = scan.next()? {
                    if zxid > through {
                        break;
                    }
                    end = scan.position;
                }
            }
            part.index.retain(|(_, position)| *position < end);
            part.end = end;
            file.truncate(end).map_err(io(&name, "cut it"))?;
            file.sync().map_err(io(&name, "flush it"))?;
        }
        self.disk.sync_directory(DIRECTORY).map_err(io(DIRECTORY, "flush it"))
    }

    fn check(&self) -> Result<(), LogError> {
        self.broken.as_ref().map_or(Ok(()), |because| Err(LogError::Poisoned { because: because.clone() }))
    }

    fn fail(&mut self, error: LogError) -> LogError {
        self.broken = Some(error.to_string().into());
        error
    }
}

impl Part {
    fn new(first: Zxid) -> Self {
        Self { first, index: Vec::new(), end: 0 }
    }

    /// Indexes a transaction's position if it is far enough from the last index entry.
    pub(super) fn note(&mut self, zxid: Zxid, position: u64) {
        if self.index.last().is_none_or(|(_, noted)| position >= noted + INDEX_BYTES) {
            self.index.push((zxid, position));
        }
    }

    /// Returns the position to scan from for the transactions after `after`.
    fn position(&self, after: Zxid) -> u64 {
        let noted = self.index.partition_point(|(zxid, _)| *zxid <= after);
        noted.checked_sub(1).map_or(0, |at| self.index[at].1)
    }
}

impl<F: File> Current<F> {
    fn write(&mut self, bytes: &[u8], preallocated: usize) -> Result<(), LogError> {
        self.file.write_at(self.position, bytes).map_err(io(&self.path, "write it"))?;
        self.position += bytes.len() as u64;
        if self.position > self.size {
            self.size = self.position;
            if preallocated > 0 {
                self.file.write_at(self.size, &vec![0; preallocated]).map_err(io(&self.path, "write it"))?;
                self.size += preallocated as u64;
            }
        }
        Ok(())
    }
}

/// Makes a log durable, on any thread.
#[derive(Debug)]
pub(crate) struct Flusher<D: Disk> {
    file: Arc<D::File>,
    path: Arc<str>,
    /// The disk, if the file's directory entry is not durable yet.
    names: Option<D>,
    /// The extent that this flush covers.
    extent: Extent,
    through: Zxid,
    cuts: u64,
}

/// The result of a [`Flusher`].
#[derive(Debug)]
pub(crate) struct Flushed {
    path: Arc<str>,
    extent: Extent,
    through: Zxid,
    cuts: u64,
    result: Result<(), LogError>,
}

impl<D: Disk> Flusher<D> {
    /// Flushes, blocking on the disk. Pass the result to [`TransactionLog::flushed`], even on failure.
    pub(crate) fn run(self) -> Flushed {
        let mut result = self.file.sync().map_err(io(&self.path, "flush it"));
        if let Some(disk) = self.names.filter(|_| result.is_ok()) {
            result = disk.sync_directory(DIRECTORY).map_err(io(DIRECTORY, "flush it"));
        }
        let Self { path, extent, through, cuts, .. } = self;
        Flushed { path, extent, through, cuts, result }
    }
}
