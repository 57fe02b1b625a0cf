//! A segment: a file of batches and its two indexes, all named after its base offset.

use std::sync::Arc;

use bytes::Bytes;
use highwater_core::Offset;
use highwater_core::batch::BatchHeader;

use crate::buffer;
use crate::disk::{Access, Disk, File, join};
use crate::index::{Entry, Index, OffsetEntry, TimeEntry};
use crate::range::Sending;
use crate::scan::{Scan, ScanError};
use crate::{Damage, LogError};

pub(crate) const LOG: &str = ".log";
pub(crate) const OFFSET_INDEX: &str = ".index";
pub(crate) const TIME_INDEX: &str = ".timeindex";

/// Positions and relative offsets are signed 32-bit integers in Kafka.
pub(crate) const SIZE_MAX: u64 = i32::MAX as u64;

/// How much is read at a time where a batch is looked for.
pub(crate) const LOCATE_CHUNK: usize = 4096;
/// How much is read at a time where a whole segment is gone through.
pub(crate) const SCAN_CHUNK: usize = 1 << 20;

/// How many index entries a read on another thread takes along. They cover 16 MiB by default; beyond them it scans.
const NEAR_ENTRIES: usize = 4096;

/// The file of a segment's batches; shared with readers.
#[derive(Debug)]
pub(crate) struct SegmentFile<D: Disk> {
    pub(crate) base: Offset,
    pub(crate) path: String,
    pub(crate) file: D::File,
    pub(crate) sending: Sending,
}

/// A segment.
///
/// - Its batches are complete and take `size` bytes. Any bytes after that are not part of it.
/// - All offsets are at least `base` and below `end`.
#[derive(Debug)]
pub(crate) struct Segment<D: Disk> {
    pub(crate) log: Arc<SegmentFile<D>>,
    pub(crate) size: u64,
    pub(crate) end: Offset,
    pub(crate) offsets: Index<OffsetEntry, D>,
    pub(crate) times: Index<TimeEntry, D>,
    pub(crate) notes: SegmentSummary,
    /// The base offset and position of the last appended batch, which most reads ask for.
    last: Option<(Offset, u64)>,
}

/// A running summary of a segment's batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct SegmentSummary {
    /// The latest timestamp of the first batch.
    pub(crate) first_timestamp: Option<i64>,
    /// The latest timestamp, and the last offset of the batch that has it.
    pub(crate) latest: Option<TimeEntry>,
    /// Bytes since the last index entry.
    since_entry: u64,
}

/// What [`Segment::truncate`] would have to read.
#[derive(Debug, Clone)]
pub(crate) struct Remainder {
    /// The indexes before the truncation.
    offsets: Option<Arc<Vec<OffsetEntry>>>,
    times: Option<Arc<Vec<TimeEntry>>>,
    /// See [`Segment::notes_before`].
    notes: (SegmentSummary, Offset),
}

impl SegmentSummary {
    /// Records a batch at `position`. Returns the index entries to add, if any are due.
    pub(crate) fn note(
        &mut self,
        base: Offset,
        batch: &BatchHeader,
        position: u64,
        interval: u32,
    ) -> Option<(OffsetEntry, Option<TimeEntry>)> {
        let relative = u32::try_from(batch.last_offset().saturating_sub(base)).unwrap_or(u32::MAX);
        let timestamp = batch.max_timestamp;
        self.first_timestamp.get_or_insert(timestamp);
        if timestamp > self.latest.map_or(-1, |latest| latest.timestamp) {
            self.latest = Some(TimeEntry { timestamp, relative });
        }
        let due = self.since_entry > u64::from(interval);
        if due {
            self.since_entry = 0;
        }
        self.since_entry += batch.size as u64;
        let position = u32::try_from(position).unwrap_or(u32::MAX);
        due.then_some((OffsetEntry { relative, position }, self.latest))
    }
}

/// The file name of a segment, without a suffix.
pub(crate) fn stem(base: Offset) -> String {
    format!("{base:020}")
}

/// The path of a segment's file of this kind. `stage` is empty, or the temporary suffix that compaction gives
/// it.
pub(crate) fn file_path(directory: &str, base: Offset, kind: &str, stage: &str) -> String {
    join(directory, &format!("{}{kind}{stage}", stem(base)))
}

/// Parses the base offset and the suffix from a segment's file name.
pub(crate) fn parse_name(name: &str) -> Option<(Offset, &str)> {
    let (digits, suffix) = name.split_at_checked(20)?;
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some((digits.parse().ok()?, suffix))
}

impl<D: Disk> Segment<D> {
    /// Creates an empty segment. Its directory entries are not durable yet.
    pub(crate) fn create(disk: &D, directory: &str, base: Offset) -> Result<Self, LogError> {
        Self::create_as(disk, directory, base, "")
    }

    /// Like `create`, with `stage` appended to the file names.
    pub(crate) fn create_as(disk: &D, directory: &str, base: Offset, stage: &str) -> Result<Self, LogError> {
        let path = |kind: &str| file_path(directory, base, kind, stage);
        let log_path = path(LOG);
        let offsets = Index::create(disk, path(OFFSET_INDEX))?;
        let times = Index::create(disk, path(TIME_INDEX))?;
        // Create the log last. Recovery removes an index without a log, and rebuilds a log's missing index.
        let file = disk.create_at_once(&log_path).map_err(LogError::io(&log_path, "create it"))?;
        let log = SegmentFile::new(base, log_path, file);
        Ok(Self { log, size: 0, end: base, offsets, times, notes: SegmentSummary::default(), last: None })
    }

    /// Like `create_as`, but in the order of the directory's queue. The indexes are created when it is sealed.
    pub(crate) fn create_queued(
        disk: &D,
        directory: &str,
        base: Offset,
        stage: &str,
    ) -> Result<Self, LogError> {
        let path = |kind: &str| file_path(directory, base, kind, stage);
        let file = disk.create(&path(LOG)).map_err(LogError::io(&path(LOG), "create it"))?;
        let indexes = (Index::in_memory(disk, path(OFFSET_INDEX)), Index::in_memory(disk, path(TIME_INDEX)));
        Ok(Self::found(SegmentFile::new(base, path(LOG), file), 0, base, indexes, SegmentSummary::default()))
    }

    /// A copy for a reader on another thread.
    pub(crate) fn copy(&self, disk: &D) -> Self {
        Self {
            log: self.log.clone(),
            offsets: self.offsets.copy(disk),
            times: self.times.copy(disk),
            ..*self
        }
    }

    /// A copy that serves only a read from this offset.
    pub(crate) fn copy_near(&self, disk: &D, offset: Offset) -> Self {
        let is_after = |entry: &OffsetEntry| self.base() + i64::from(entry.relative) > offset;
        let offsets = self.offsets.copy_near(disk, is_after, NEAR_ENTRIES);
        Self { log: self.log.clone(), offsets, times: self.times.copy_near(disk, |_| true, 0), ..*self }
    }

    /// Wraps an existing segment that recovery has inspected.
    pub(crate) fn found(
        log: Arc<SegmentFile<D>>,
        size: u64,
        end: Offset,
        indexes: (Index<OffsetEntry, D>, Index<TimeEntry, D>),
        notes: SegmentSummary,
    ) -> Self {
        let (offsets, times) = indexes;
        Self { log, size, end, offsets, times, notes, last: None }
    }

    pub(crate) fn base(&self) -> Offset {
        self.log.base
    }

    /// Whether a batch must go to the next segment, after `pending` bytes that are to be written to this one.
    pub(crate) fn is_full_for(
        &self,
        batch: &BatchHeader,
        pending: u64,
        bytes_max: u32,
        ms_max: Option<u64>,
    ) -> bool {
        let size = self.size + pending;
        let too_far = batch.last_offset() - self.base() > i64::from(i32::MAX);
        if size == 0 {
            return too_far;
        }
        let too_long = match (ms_max, self.notes.first_timestamp) {
            (Some(ms_max), Some(first)) => {
                batch.max_timestamp > first && batch.max_timestamp.abs_diff(first) > ms_max
            }
            _ => false,
        };
        size + batch.size as u64 > u64::from(bytes_max).min(SIZE_MAX) || too_far || too_long
    }

    /// Whether either index lacks room for another entry plus the final one.
    pub(crate) fn indexes_are_full(&self, bytes_max: u32) -> bool {
        // An empty index is never full, or no segment could hold anything.
        let is_full = |count: usize, size: usize| count > 0 && (count + 2) * size > bytes_max as usize;
        is_full(self.offsets.count(), OffsetEntry::SIZE) || is_full(self.times.count(), TimeEntry::SIZE)
    }

    /// Records a batch that is about to be written at `position`.
    pub(crate) fn note(&mut self, batch: &BatchHeader, position: u64, interval: u32) {
        if let Some((offset, time)) = self.notes.note(self.log.base, batch, position, interval) {
            self.offsets.push(offset);
            if let Some(time) = time {
                self.times.push(time);
            }
        }
        self.end = batch.end_offset();
        self.last = Some((batch.base_offset, position));
    }

    /// Completes the indexes and makes everything durable.
    pub(crate) fn seal(&mut self) -> Result<(), LogError> {
        self.sync()?;
        if let Some(latest) = self.notes.latest {
            self.times.push(latest);
        }
        self.offsets.freeze()?;
        self.times.freeze()
    }

    pub(crate) fn sync(&self) -> Result<(), LogError> {
        self.log.file.sync().map_err(LogError::io(&self.log.path, "sync it"))
    }

    pub(crate) fn sync_soon(&self) -> Result<(), LogError> {
        self.log.file.sync_soon().map_err(LogError::io(&self.log.path, "sync it"))
    }

    /// Finds the first batch that ends after `offset`, and its position.
    pub(crate) fn locate(&self, offset: Offset) -> Result<Option<(u64, BatchHeader)>, LogError> {
        self.locate_with(Access::Blocking, offset)
    }

    /// Like `locate`. `access` does not apply to the index, which only the active segment has in memory.
    pub(crate) fn locate_with(
        &self,
        access: Access,
        offset: Offset,
    ) -> Result<Option<(u64, BatchHeader)>, LogError> {
        if let Some((base, position)) = self.last
            && offset >= base
        {
            return self.log.locate(access, position, self.size, offset);
        }
        let relative = u32::try_from(offset.saturating_sub(self.base())).unwrap_or(u32::MAX);
        let near = self.offsets.last_before(|entry| entry.relative > relative)?;
        let position = near.map_or(0, |entry| u64::from(entry.position));
        self.log.locate(access, position, self.size, offset)
    }

    /// Truncates the segment at `position`, making `offset` its end, and lets the indexes grow again. Returns
    /// where its last batch ends, which is before `offset` if that is in a gap.
    pub(crate) fn truncate(
        &mut self,
        position: u64,
        offset: Offset,
        read: Option<&Remainder>,
    ) -> Result<Offset, LogError> {
        self.log.sending.invalidate();
        let file = &self.log.file;
        file.truncate(position).map_err(LogError::io(&self.log.path, "truncate it"))?;
        file.sync().map_err(LogError::io(&self.log.path, "sync it"))?;
        if let Some(read) = read {
            self.offsets.thaw_from(&read.offsets);
            self.times.thaw_from(&read.times);
        }
        self.offsets.thaw()?;
        self.times.thaw()?;
        let from = u32::try_from(offset - self.base()).unwrap_or(u32::MAX);
        self.offsets.truncate(|entry| entry.relative >= from)?;
        self.times.truncate(|entry| entry.relative >= from)?;
        self.size = position;
        self.end = offset;
        self.last = None;
        let last_end;
        (self.notes, last_end) = read.map_or_else(|| self.notes_before(position), |read| Ok(read.notes))?;
        Ok(last_end)
    }

    /// On a [copy](Segment::copy), reads what a truncation needs. It changes no file.
    pub(crate) fn remainder(mut self, position: u64, offset: Offset) -> Result<Remainder, LogError> {
        self.offsets.thaw()?;
        self.times.thaw()?;
        let (offsets, times) = (self.offsets.entries(), self.times.entries());
        let from = u32::try_from(offset - self.base()).unwrap_or(u32::MAX);
        self.offsets.truncate_in_memory(|entry| entry.relative >= from);
        self.times.truncate_in_memory(|entry| entry.relative >= from);
        Ok(Remainder { offsets, times, notes: self.notes_before(position)? })
    }

    /// The notes of the batches before `position`, and where those end. The indexes must end before it.
    fn notes_before(&self, position: u64) -> Result<(SegmentSummary, Offset), LogError> {
        let near = self.offsets.last()?.map_or(0, |entry| u64::from(entry.position));
        let mut notes = SegmentSummary { latest: self.times.last()?, ..SegmentSummary::default() };
        let mut scan = Scan::new(&self.log.file, 0, position, LOCATE_CHUNK);
        if let Some(first) = scan.header().map_err(|error| self.log.fault(error, 0))? {
            notes.first_timestamp = Some(first.max_timestamp);
        }
        let mut scan = Scan::new(&self.log.file, near, position, LOCATE_CHUNK);
        let mut last_end = self.base();
        while let Some(batch) = scan.header().map_err(|error| self.log.fault(error, near))? {
            notes.note(self.log.base, &batch, scan.position(), u32::MAX);
            last_end = batch.end_offset();
            scan.pass(batch.size);
        }
        Ok((notes, last_end))
    }
}

impl<D: Disk> SegmentFile<D> {
    pub(crate) fn new(base: Offset, path: String, mut file: D::File) -> Arc<Self> {
        file.keep();
        Arc::new(Self { base, path, file, sending: Sending::default() })
    }

    /// Finds the first batch that ends after `offset`, and its position. The search starts at `near`, the
    /// position of some batch.
    pub(crate) fn locate(
        &self,
        access: Access,
        near: u64,
        size: u64,
        offset: Offset,
    ) -> Result<Option<(u64, BatchHeader)>, LogError> {
        let mut scan = Scan::new(&self.file, near, size, LOCATE_CHUNK).with_access(access);
        let mut is_first = true;
        loop {
            match scan.header() {
                Ok(None) => return Ok(None),
                Ok(Some(header)) if header.last_offset() >= offset => {
                    // Ignore an index entry that points too far, or not at a batch.
                    if is_first && near > 0 && header.base_offset > offset {
                        return self.locate(access, 0, size, offset);
                    }
                    return Ok(Some((scan.position(), header)));
                }
                Ok(Some(header)) => scan.pass(header.size),
                Err(ScanError::Batch(_)) if near > 0 => return self.locate(access, 0, size, offset),
                Err(error) => return Err(self.fault(error, scan.position())),
            }
            is_first = false;
        }
    }

    /// Reads whole batches from `position` that end at or before `limit`, up to `bytes_max` bytes. The batch
    /// at `position`, whose header is `first`, is included regardless of its size.
    pub(crate) fn read(
        &self,
        access: Access,
        position: u64,
        first: &BatchHeader,
        size: u64,
        limit: Offset,
        bytes_max: usize,
    ) -> Result<Bytes, LogError> {
        let left = usize::try_from(size - position).unwrap_or(usize::MAX);
        buffer::filled(bytes_max.max(first.size).min(left), &|bytes| {
            let read =
                access.read_at(&self.file, position, bytes).map_err(LogError::io(&self.path, "read it"))?;
            self.whole_batches(&bytes[..read], position, limit)
        })
    }

    /// How many of the bytes read at `position` are whole batches that end at or before `limit`.
    fn whole_batches(&self, bytes: &[u8], position: u64, limit: Offset) -> Result<usize, LogError> {
        let mut whole = 0;
        while whole < bytes.len() {
            match BatchHeader::parse(&bytes[whole..]) {
                Ok(header) if header.end_offset() > limit => break,
                Ok(header) if header.size > bytes.len() - whole => break,
                Ok(header) => whole += header.size,
                Err(_) if bytes.len() - whole < highwater_core::batch::HEADER_SIZE => break,
                Err(error) => return Err(self.fault(ScanError::Batch(error), position + whole as u64)),
            }
        }
        Ok(whole)
    }

    /// Converts a scan error into an error about this file.
    pub(crate) fn fault(&self, error: ScanError, position: u64) -> LogError {
        match error {
            ScanError::Io(error) => LogError::io(&self.path, "read it")(error),
            ScanError::Batch(error) => Damage::new(
                &self.path,
                error.to_string(),
                "a valid batch",
                "Flushed records are damaged: restore the file, or remove this replica's directory so that it is \
                 copied from the leader again.",
            )
            .at(position)
            .into(),
        }
    }
}
