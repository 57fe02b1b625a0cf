//! The log of one replica.

mod aborted;
mod compact;
mod flush;
mod future;
mod queued_read;
mod read;
mod recovered;
mod recovery;
mod replay;
mod swap;
mod truncate;
mod unsynced;

use std::sync::Arc;

use highwater_core::batch::{BatchError, BatchHeader, Codec, HEADER_SIZE, RecordBatch, batches};
use highwater_core::{Epoch, Extent, LogView, NO_EPOCH, Offset, OutOfOrder};

pub use compact::CompactionStep;
pub use flush::{Flushed, Flusher};
pub use future::{CopyStep, FutureLog, LogFiles, Replacement};
pub use queued_read::{LogRead, ReadState};
pub use read::ReadLimits;
pub use recovery::{Cut, Recovery};
pub use truncate::Truncation;

use crate::LogError;
use crate::cleaner::delete_horizon;
use crate::config::{LogConfig, Recorded};
use crate::disk::{Disk, File, Order, parent};
use crate::files::epochs;
use crate::files::offsets::{self, HIGH_WATERMARKS, LOG_STARTS, RECOVERY_POINTS};
use crate::files::{partition_metadata, restart};
use crate::index::{Entry, TimeEntry};
use crate::scan::Scan;
use crate::segment::{LOG, OFFSET_INDEX, SCAN_CHUNK, Segment, SegmentFile, TIME_INDEX, file_path};
use crate::shared::{LogReader, Shared};
use compact::Cleaning;

/// The log of one replica, in its own directory. It is a sequence of segments, oldest first, and the last one
/// is active.
///
/// # Invariants
/// - It holds only complete, valid batches. Their offsets increase, with gaps only from compaction, and their
///   leader epochs never decrease.
/// - All segments but the last are flushed, including indexes and leader epochs, so only the last must be
///   scanned after a crash. On a queued disk, a segment is marked as `.unsynced` until that is so.
/// - After a failed write or sync, nothing more is read or written ([`LogError::Poisoned`]).
/// - Its checkpoints are durably lowered before any bytes that they cover are changed. The recovery point and
///   high watermark never exceed the lowest log end since they were written, and the checkpointed start never
///   exceeds the log's.
#[derive(Debug)]
pub struct Log<D: Disk> {
    disk: D,
    directory: String,
    config: LogConfig,
    /// Never empty, and sorted by base offset.
    segments: Vec<Segment<D>>,
    view: LogView,
    /// Whether `leader-epoch-checkpoint` is out of date with the view.
    epochs_changed: bool,
    /// When unflushed data was first noticed, in milliseconds on the driver's clock.
    dirty_since_ms: Option<u64>,
    poison: Option<Arc<str>>,
    /// Whether its directory, that directory's entries and its topic id are durable. True from the first
    /// flush on.
    is_settled: bool,
    /// The number of truncations and restarts. Each one invalidates the offsets of earlier flushers.
    truncations: u64,
    /// Its address tells the flushers of this log from those of any other.
    identity: Arc<()>,
    /// The state shared with readers, once there has been one.
    shared: Option<Arc<Shared<D>>>,
    cleaning: Cleaning<D>,
}

/// The result of a timestamp lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct TimestampOffset {
    /// Its timestamp, in milliseconds since 1970.
    pub timestamp: i64,
    /// Its offset.
    pub offset: Offset,
    /// Its leader epoch.
    pub epoch: Epoch,
}

impl<D: Disk> Log<D> {
    /// Opens the log in `directory`, creating the directory if necessary, and reports what recovery did.
    ///
    /// Damage that a crash cannot explain is an error, and nothing is changed ([`LogError::Damaged`]).
    pub fn open(
        disk: &D,
        directory: &str,
        config: LogConfig,
        recorded: Recorded,
    ) -> Result<(Self, Recovery), LogError> {
        let mut removed = unsynced::recover(disk, directory, recorded)?;
        let (log, mut recovery) = recovery::open(disk, directory, config, recorded)?;
        recovery.removed.append(&mut removed);
        Ok((log, recovery))
    }

    /// Creates the log of a new replica in `directory`, which must exist and hold no log. Nothing is durable
    /// until the first flush. A crash before then may lose the log along with its records, which it could
    /// have lost anyway.
    pub fn create(disk: &D, directory: &str, config: LogConfig) -> Result<Self, LogError> {
        Ok(Self {
            disk: disk.clone(),
            directory: directory.to_owned(),
            config,
            segments: vec![Segment::create(disk, directory, 0)?],
            view: LogView::default(),
            epochs_changed: true,
            dirty_since_ms: None,
            poison: None,
            is_settled: false,
            truncations: 0,
            identity: Arc::new(()),
            shared: None,
            cleaning: Cleaning::default(),
        })
    }

    /// Where it starts and ends, how far it is flushed, and its leader epochs.
    pub fn view(&self) -> &LogView {
        &self.view
    }

    /// Its directory, relative to the data directory.
    pub fn directory(&self) -> &str {
        &self.directory
    }

    /// Its configuration.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Replaces its configuration.
    pub fn set_config(&mut self, config: LogConfig) {
        self.config = config;
    }

    /// The total size of its batches in bytes.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size).sum()
    }

    /// The base offsets of its segments.
    pub fn segment_bases(&self) -> impl Iterator<Item = Offset> + '_ {
        self.segments.iter().map(Segment::base)
    }

    /// Returns a reader for another thread.
    #[deprecated(note = "no server reads a log from another thread; use `Log::read`")]
    pub fn reader(&mut self) -> LogReader<D> {
        let (segments, view) = (&self.segments, &self.view);
        let shared =
            self.shared.get_or_insert_with(|| Arc::new(Shared::new(segments, view.start(), view.end())));
        LogReader::new(shared.clone())
    }

    /// Publishes the high watermark to readers.
    #[deprecated(note = "no server reads a log from another thread; use `Log::read`")]
    pub fn publish_high_watermark(&self, high_watermark: Offset) {
        if let Some(shared) = &self.shared {
            shared.raise_high_watermark(high_watermark);
        }
    }

    /// Appends whole batches, whose offsets and leader epochs are already assigned and continue from the log
    /// end. If any batch is invalid, none is appended. Does not flush, except for segments that roll, which
    /// are flushed regardless of [`FlushPolicy`](crate::FlushPolicy).
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.sound()?;
        verify(bytes)?;
        self.append_verified(bytes)
    }

    /// Like [`Log::append`], for batches whose checksums the caller has verified.
    #[doc(hidden)]
    pub fn append_verified(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.sound()?;
        self.check(bytes, self.view.end(), false)?;
        self.append_checked(bytes)
    }

    /// Whether a batch is sure to go into the active segment, after `pending` bytes that do.
    #[doc(hidden)]
    pub fn has_room_for(&self, batch: &BatchHeader, pending: usize) -> bool {
        let (active, config) = (self.active(), &self.config);
        let entries = active.offsets.count().max(active.times.count()) + pending / HEADER_SIZE;
        (pending == 0 || active.notes.first_timestamp.is_some())
            && !active.is_full_for(batch, pending as u64, config.segment_bytes, config.segment_ms)
            && (entries + 2) * TimeEntry::SIZE <= config.index_bytes_max as usize
    }

    /// Like [`Log::append`], for a follower that copies its leader's log. That log may have gaps and may
    /// start inside a batch. An empty log accepts the whole batch that contains its start offset, and keeps
    /// that start offset.
    pub fn append_replicated(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.sound()?;
        verify(bytes)?;
        self.append_replicated_verified(bytes)
    }

    /// Like [`Log::append_replicated`], for batches whose checksums the caller has verified.
    #[doc(hidden)]
    pub fn append_replicated_verified(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.sound()?;
        let (start, end) = (self.view.start(), self.view.end());
        match BatchHeader::parse(bytes) {
            Ok(first) if start == end && first.base_offset < start && start < first.end_offset() => {
                self.check(bytes, first.base_offset, true)?;
                // A segment cannot hold offsets below its base.
                self.restart(first.base_offset, NO_EPOCH)?;
                self.append_checked(bytes)?;
                self.forget_before(start)
            }
            _ => {
                self.check(bytes, end, true)?;
                self.append_checked(bytes)
            }
        }
    }

    fn append_checked(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        let base = self.active().base();
        self.poisoning(|log| log.write(bytes))?;
        if let Some(shared) = &self.shared {
            if self.active().base() == base {
                shared.grown(self.active(), self.view.end());
            } else {
                shared.rearranged(&self.segments, self.view.start(), self.view.end());
            }
        }
        Ok(())
    }

    /// Checks that all these batches may be appended at `end`.
    fn check(&self, mut bytes: &[u8], mut end: Offset, allow_gaps: bool) -> Result<(), LogError> {
        let mut last_epoch = self.view.last_epoch().max(0);
        while !bytes.is_empty() {
            let header = BatchHeader::parse(bytes)?;
            bytes = bytes
                .get(header.size..)
                .ok_or(BatchError::Truncated { needed: header.size, found: bytes.len() })?;
            let extent = extent(&header);
            if extent.base < end || extent.base > end && !allow_gaps || extent.epoch < last_epoch {
                return Err(OutOfOrder { extent, end, last_epoch }.into());
            }
            (end, last_epoch) = (extent.end, extent.epoch);
        }
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        // `bytes[from..to]` holds the batches that go to the active segment.
        let (mut from, mut to) = (0, 0);
        while to < bytes.len() {
            let header = BatchHeader::parse(&bytes[to..])?;
            let (bytes_max, ms_max) = (self.config.segment_bytes, self.config.segment_ms);
            let interval = self.config.index_interval_bytes;
            if self.active().is_full_for(&header, (to - from) as u64, bytes_max, ms_max)
                || self.active().indexes_are_full(self.config.index_bytes_max)
            {
                self.write_to_active(&bytes[from..to])?;
                from = to;
                // A gap goes into the new segment, so if a crash leaves that empty, the log still ends with a
                // batch.
                let end = self.view.end();
                let fits = self.active().base() < end && header.last_offset() - end <= i64::from(i32::MAX);
                self.roll(if fits { end } else { header.base_offset })?;
            }
            let active = self.active_mut();
            let position = active.size + (to - from) as u64;
            active.note(&header, position, interval);
            let epoch_before = self.view.epochs().last_epoch();
            if header.base_offset > self.view.end() {
                // `compaction/replica/4`: an epoch begins at its first batch, not in the gap before it.
                let epoch = self.view.last_epoch().max(0);
                self.view.append(Extent { epoch, base: self.view.end(), end: header.base_offset })?;
            }
            self.view.append(extent(&header))?;
            self.epochs_changed |= self.view.epochs().last_epoch() != epoch_before;
            to += header.size;
        }
        self.write_to_active(&bytes[from..to])
    }

    fn write_to_active(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        let active = self.active_mut();
        if !bytes.is_empty() {
            let written = active.log.file.write_at(active.size, bytes);
            written.map_err(LogError::io(&active.log.path, "write it"))?;
            active.size += bytes.len() as u64;
        }
        Ok(())
    }

    /// Seals the active segment and starts a new one at `base`.
    fn roll(&mut self, base: Offset) -> Result<(), LogError> {
        let marker = self.mark_unsynced(base)?;
        self.active_mut().seal()?;
        self.settle()?;
        self.save_epochs()?;
        self.view.flush_to(base);
        let segment = Segment::create(&self.disk, &self.directory, base)?;
        if let Some(marker) = marker {
            self.disk.remove(&marker).map_err(LogError::io(&marker, "remove it"))?;
        }
        self.sync_directory()?;
        self.disk.order(&self.directory, Order::BeforeFlushes);
        self.segments.push(segment);
        Ok(())
    }

    /// Lowers the checkpointed recovery point and high watermark before anything at or after `end` changes.
    /// New records there are at first neither flushed nor committed, and have other leader epochs than the
    /// recovery point vouches for.
    fn lower_recorded(&self, end: Offset) -> Result<(), LogError> {
        self.lower(RECOVERY_POINTS, end)?;
        self.lower(HIGH_WATERMARKS, end)
    }

    /// Lowers its entry in a checkpoint, before anything else happens to its files.
    fn lower(&self, checkpoint: &str, offset: Offset) -> Result<(), LogError> {
        offsets::lower(&self.disk, checkpoint, &self.directory, offset)?;
        self.disk.order(&self.directory, Order::AfterCheckpoints);
        Ok(())
    }

    /// Advances the log start to `start` (at most the end), and removes segments that lie entirely before it.
    pub fn forget_before(&mut self, start: Offset) -> Result<(), LogError> {
        self.sound()?;
        let end = self.view.end();
        if start > end {
            return Err(LogError::OutOfRange { offset: start, start: self.view.start(), end });
        }
        if start <= self.view.start() {
            return Ok(());
        }
        self.drop_before(start)
    }

    fn drop_before(&mut self, start: Offset) -> Result<(), LogError> {
        // Deleted records count as flushed, and after a crash the log must not end before it starts.
        if start > self.view.flushed() {
            self.flush()?;
        }
        self.poisoning(|log| {
            log.settle()?;
            log.view.forget_before(start);
            log.epochs_changed = true;
            while log.segments.len() > 1 && log.segments[1].base() <= start {
                let first = log.segments.remove(0);
                log.remove_files(first.base())?;
            }
            log.save_epochs()
        })?;
        if let Some(shared) = &self.shared {
            shared.rearranged(&self.segments, self.view.start(), self.view.end());
        }
        Ok(())
    }

    /// Drops all records and restarts the log at `start`, after a record of `base_epoch` (the last in a
    /// snapshot). This is atomic with respect to crashes.
    pub fn restart(&mut self, start: Offset, base_epoch: Epoch) -> Result<(), LogError> {
        self.sound()?;
        self.truncations += 1;
        self.changing_bytes(|log| log.drop_all(start, base_epoch))
    }

    fn drop_all(&mut self, start: Offset, base_epoch: Epoch) -> Result<(), LogError> {
        self.settle()?;
        self.reopening(0)?;
        self.lower_recorded(start.min(self.view.start()))?;
        // Otherwise the next open would expect a log that starts later, and drop this one.
        self.lower(LOG_STARTS, start)?;
        restart::intend(&self.disk, &self.directory, start)?;
        while let Some(last) = self.segments.pop() {
            self.remove_files(last.base())?;
        }
        self.segments.push(Segment::create(&self.disk, &self.directory, start)?);
        self.sync_directory()?;
        self.view = LogView::empty_from(start, base_epoch);
        self.epochs_changed = true;
        self.dirty_since_ms = None;
        self.save_epochs()?;
        restart::done(&self.disk, &self.directory)
    }

    /// Whether the flush policy calls for a flush. `now_ms` is in milliseconds on the driver's clock.
    pub fn flush_is_due(&mut self, now_ms: u64) -> bool {
        let unflushed = self.view.end().abs_diff(self.view.flushed());
        if unflushed == 0 {
            return false;
        }
        let since = *self.dirty_since_ms.get_or_insert(now_ms);
        let policy = self.config.flush;
        policy.records.is_some_and(|records| unflushed >= records)
            || policy.interval_ms.is_some_and(|interval| now_ms.saturating_sub(since) >= interval)
    }

    /// Deletes the segments below `limit` (the high watermark) that retention allows, and returns whether
    /// there were any. `now_ms` is in milliseconds since 1970. If the last segment is deleted too, an empty
    /// one replaces it.
    pub fn retain(&mut self, now_ms: i64, limit: Offset) -> Result<bool, LogError> {
        self.sound()?;
        let retention = self.config.retention;
        let mut size = self.size();
        let mut expired_to = None;
        for (index, segment) in self.segments.iter().enumerate() {
            let end = match self.segments.get(index + 1) {
                Some(next) => next.base(),
                None if segment.size > 0 => self.view.end(),
                None => break,
            };
            let too_big = retention.bytes.is_some_and(|bytes| size - segment.size >= bytes);
            if end > limit || !(too_big || end <= self.view.start() || self.is_too_old(segment, now_ms)?) {
                break;
            }
            size -= segment.size;
            expired_to = Some(end);
        }
        let Some(start) = expired_to else { return Ok(false) };
        if start > self.active().base() {
            self.poisoning(|log| log.roll(start))?;
            self.dirty_since_ms = None;
        }
        self.drop_before(start)?;
        Ok(true)
    }

    /// A segment that compaction emptied counts as old, so that it does not hold up later ones.
    fn is_too_old(&self, segment: &Segment<D>, now_ms: i64) -> Result<bool, LogError> {
        let Some(ms) = self.config.retention.ms else { return Ok(false) };
        let is_old = |latest| i128::from(now_ms) - i128::from(latest) > i128::from(ms);
        Ok(segment.size == 0 || self.written_at(segment)?.is_some_and(is_old))
    }

    /// Returns the timestamp of a segment's newest record, or its file's modification time if it has no
    /// timestamps.
    fn written_at(&self, segment: &Segment<D>) -> Result<Option<i64>, LogError> {
        let SegmentFile { file, path, .. } = &*segment.log;
        match self.latest_of(segment)?.filter(|latest| *latest >= 0) {
            Some(latest) => Ok(Some(latest)),
            None => file.modified_ms().map_err(LogError::io(path, "read its modification time")),
        }
    }

    fn latest_of(&self, segment: &Segment<D>) -> Result<Option<i64>, LogError> {
        match segment.notes.latest {
            Some(latest) => Ok(Some(latest.timestamp)),
            None => Ok(segment.times.last()?.map(|entry| entry.timestamp)),
        }
    }

    /// The latest timestamp of any record, in milliseconds since 1970, or `None` if there is none.
    pub fn latest_timestamp(&self) -> Result<Option<i64>, LogError> {
        self.sound()?;
        let mut latest = None;
        for segment in self.segments.iter().filter(|segment| segment.end > self.view.start()) {
            latest = latest.max(self.latest_of(segment)?);
        }
        Ok(latest)
    }

    /// Finds the first record at or after the log start whose timestamp is at least `timestamp`. For a
    /// compressed batch, returns the batch's first record.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampOffset>, LogError> {
        self.offset_for_timestamp_from(timestamp, self.view.start())
    }

    /// Like [`Log::offset_for_timestamp`], among the records from `start` on.
    pub fn offset_for_timestamp_from(
        &self,
        timestamp: i64,
        start: Offset,
    ) -> Result<Option<TimestampOffset>, LogError> {
        self.sound()?;
        let start = start.max(self.view.start());
        for segment in &self.segments {
            let may_hold = match self.latest_of(segment)? {
                Some(latest) => latest >= timestamp,
                None => segment.locate(segment.base())?.is_some_and(|(_, first)| lacks_max_timestamp(&first)),
            };
            if !may_hold {
                continue;
            }
            let near = segment.times.last_before(|entry| entry.timestamp >= timestamp)?;
            let from = near.map_or(segment.base(), |entry| segment.base() + i64::from(entry.relative));
            let Some((position, _)) = segment.locate(from)? else { continue };
            let mut scan = Scan::new(&segment.log.file, position, segment.size, SCAN_CHUNK.min(1 << 16));
            loop {
                let at = scan.position();
                let fault = |error| segment.log.fault(error, at);
                let Some(header) = scan.header().map_err(fault)? else { break };
                if (header.max_timestamp >= timestamp || lacks_max_timestamp(&header))
                    && header.last_offset() >= start
                    && let Some(batch) = scan.batch().map_err(fault)?
                    && let Some(found) = Self::first_since(&batch, timestamp, start)?
                {
                    return Ok(Some(found));
                }
                scan.pass(header.size);
            }
        }
        Ok(None)
    }

    fn first_since(
        batch: &RecordBatch<'_>,
        timestamp: i64,
        start: Offset,
    ) -> Result<Option<TimestampOffset>, LogError> {
        let header = batch.header();
        let epoch = header.leader_epoch;
        if header.codec() != Codec::None {
            let offset = header.base_offset.max(start);
            let known =
                if lacks_max_timestamp(header) { header.base_timestamp } else { header.max_timestamp };
            return Ok((known >= timestamp).then_some(TimestampOffset { timestamp: known, offset, epoch }));
        }
        for (index, record) in (0..).zip(batch.records()?) {
            let record = record.map_err(|error| BatchError::Record { index, error })?;
            if record.timestamp >= timestamp && record.offset >= start {
                let (timestamp, offset) = (record.timestamp, record.offset);
                return Ok(Some(TimestampOffset { timestamp, offset, epoch }));
            }
        }
        Ok(None)
    }

    /// Makes everything durable, including indexes, for a clean shutdown. The data directory writes the
    /// marker.
    pub fn close(mut self) -> Result<LogView, LogError> {
        self.close_files()?;
        Ok(self.view)
    }

    /// Like [`Log::close`], but the log can still be read. Nothing may be appended afterwards. During a
    /// deferral, it is durable only after [`Disk::end_deferral`].
    pub fn close_files(&mut self) -> Result<(), LogError> {
        self.stop_cleaning()?;
        self.flush()?;
        self.poisoning(|log| {
            let active = log.active_mut();
            if let Some(latest) = active.notes.latest {
                active.times.push(latest);
            }
            active.offsets.flush_soon()?;
            active.times.flush_soon()
        })
    }

    /// Makes the log's existence and its topic id durable.
    fn settle(&mut self) -> Result<(), LogError> {
        if !self.is_settled {
            let directories = [&self.directory, parent(&self.directory)];
            sync_existence(&self.disk, &self.directory, &directories, D::sync_directory_soon)?;
            self.disk.order(&self.directory, Order::BeforeFlushes);
            self.is_settled = true;
        }
        Ok(())
    }

    fn active(&self) -> &Segment<D> {
        self.segments.last().expect("a log has a segment")
    }

    fn active_mut(&mut self) -> &mut Segment<D> {
        self.segments.last_mut().expect("a log has a segment")
    }

    fn sync_directory(&self) -> Result<(), LogError> {
        self.disk.sync_directory(&self.directory).map_err(LogError::io(&self.directory, "sync the directory"))
    }

    /// Durably removes a segment's files, so that a crash cannot leave a hole between segments.
    fn remove_files(&self, base: Offset) -> Result<(), LogError> {
        self.remove_segment_files(base, "")?;
        self.remove_transaction_index(base)?;
        self.sync_directory()
    }

    fn remove_segment_files(&self, base: Offset, stage: &str) -> Result<(), LogError> {
        for kind in [LOG, OFFSET_INDEX, TIME_INDEX] {
            let path = file_path(&self.directory, base, kind, stage);
            match self.disk.remove(&path) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(LogError::io(&path, "remove it")(error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn save_epochs(&mut self) -> Result<(), LogError> {
        if self.epochs_changed {
            epochs::save(&self.disk, &self.directory, &epochs::of(&self.view))?;
            self.epochs_changed = false;
        }
        Ok(())
    }

    fn sound(&self) -> Result<(), LogError> {
        match &self.poison {
            None => Ok(()),
            Some(because) => Err(LogError::Poisoned { because: because.clone() }),
        }
    }

    /// Runs a write operation, and poisons the log if it fails.
    fn poisoning<T>(&mut self, write: impl FnOnce(&mut Self) -> Result<T, LogError>) -> Result<T, LogError> {
        let result = write(self);
        if let Err(error) = &result {
            self.poison = Some(error.to_string().into());
            if let Some(shared) = &self.shared {
                shared.close();
            }
        }
        result
    }

    /// Like `poisoning`, for operations that change bytes that readers may be reading.
    fn changing_bytes<T>(
        &mut self,
        write: impl FnOnce(&mut Self) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        if let Some(shared) = &self.shared {
            shared.truncating();
        }
        let done = self.poisoning(write)?;
        if let Some(shared) = &self.shared {
            shared.truncated(&self.segments, self.view.start(), self.view.end());
        }
        Ok(done)
    }
}

/// Syncs the topic id of the log in `directory`, and then the `directories` that lead to it.
fn sync_existence<D: Disk>(
    disk: &D,
    directory: &str,
    directories: &[&str],
    sync: fn(&D, &str) -> std::io::Result<()>,
) -> Result<(), LogError> {
    partition_metadata::sync_soon(disk, directory)?;
    directories.iter().try_for_each(|path| sync(disk, path).map_err(LogError::io(path, "sync the directory")))
}

/// Verifies the checksums of batches.
fn verify(bytes: &[u8]) -> Result<(), BatchError> {
    batches(bytes).try_for_each(|batch| batch.map(drop))
}

/// The epoch and offset range of a batch.
fn extent(header: &BatchHeader) -> Extent {
    Extent { epoch: header.leader_epoch, base: header.base_offset, end: header.end_offset() }
}

/// Whether the records have timestamps but the header has no maximum. Sarama sends such batches, and earlier versions stored them so.
fn lacks_max_timestamp(header: &BatchHeader) -> bool {
    header.max_timestamp < 0 && header.base_timestamp >= 0 && delete_horizon(header).is_none()
}
