//! Opens a log: finds its segments, scans those that a crash may have torn, and repairs what it safely can.
//!
//! Everything is checked before anything is changed, so a failed open leaves the log as it was. The only
//! exception is an interrupted compaction, which is finished first.
//!
//! | found | action |
//! |---|---|
//! | an invalid batch in the last segment, at or after the recovery point, after a crash | truncated there, and reported |
//! | any other invalid batch, or overlapping segments | error |
//! | an offset gap between valid batches, as compaction leaves | kept, except in the metadata log, where it is damage |
//! | intact records in an unsupported format | error, never truncated |
//! | a missing or invalid index | rebuilt |
//! | an index without a log; our or Kafka's `.deleted`, `.tmp`, `.cleaned` | removed |
//! | `.swap`: an interrupted compaction | [completed or discarded](super::swap) |
//! | leader epochs that are missing or do not match the batches | rebuilt |
//! | a log end below the recovery point, because a segment was removed by hand | both checkpointed offsets are lowered if they are above it |
//!
//! Fields that no checksum covers are cross-checked. Batches must not overlap. Leader epochs must not
//! decrease, and below the recovery point they must match `leader-epoch-checkpoint`.

use std::sync::Arc;

use highwater_core::batch::{BatchError, BatchHeader, RecordBatch};
use highwater_core::{Epoch, EpochCache, EpochStart, NO_EPOCH, Offset};

use super::recovered::view;
use super::swap::{self, CLEANED, SWAP};
use super::{Cleaning, Log};
use crate::config::{LogConfig, Recorded};
use crate::directory::is_file_of_a_log;
use crate::disk::{Disk, File, TEMPORARY, join};
use crate::files::transactions::TRANSACTION_INDEX;
use crate::files::{epochs, restart};
use crate::index::{Entry, Index, OffsetEntry, TimeEntry};
use crate::scan::{Scan, ScanError};
use crate::segment::{
    LOG, OFFSET_INDEX, SCAN_CHUNK, SIZE_MAX, Segment, SegmentFile, SegmentSummary, TIME_INDEX, parse_name,
    stem,
};
use crate::{Damage, LogError, METADATA};

/// What recovery did to open a log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recovery {
    /// How many bytes of batches were scanned and checksummed.
    pub scanned_bytes: u64,
    /// The tail that was truncated.
    pub cut: Option<Cut>,
    /// Indexes that were rebuilt because they were missing or damaged.
    pub rebuilt: Vec<String>,
    /// Files that were removed.
    pub removed: Vec<String>,
    /// Whether the leader epochs had to be rebuilt from all batches.
    pub epochs_rebuilt: bool,
}

/// The torn tail of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    /// The file.
    pub file: String,
    /// The byte position of the truncation.
    pub position: u64,
    /// How many bytes were removed.
    pub bytes: u64,
    /// What was wrong with the first removed batch.
    pub found: BatchError,
    /// Whether a valid batch follows that one. This can result from bit rot, or from a crash after sectors
    /// were written out of order.
    pub sound_behind: bool,
}

/// A log's files, by kind.
#[derive(Debug, Default)]
struct Names {
    /// Bases of the segments, ascending.
    bases: Vec<Offset>,
    /// Segment files.
    files: Vec<String>,
    /// Files to remove.
    leftovers: Vec<String>,
}

/// The result of inspecting a segment.
#[derive(Debug, Default)]
struct Contents {
    /// The size of its prefix of valid batches.
    size: u64,
    end: Offset,
    notes: SegmentSummary,
    offsets: Vec<OffsetEntry>,
    times: Vec<TimeEntry>,
    /// Where leader epochs begin in it.
    epochs: Vec<EpochStart>,
}

/// A segment as found on disk.
struct Found<D: Disk> {
    log: Arc<SegmentFile<D>>,
    contents: Contents,
    /// Its indexes, if they exist and are usable as they are.
    indexes: Option<(Index<OffsetEntry, D>, Index<TimeEntry, D>)>,
}

/// Limits on a segment's contents.
#[derive(Debug, Clone, Copy)]
struct Bounds {
    next_base: Option<Offset>,
    /// The lowest allowed epoch.
    epoch: Epoch,
    file_size: u64,
}

/// Opens the log in a directory.
pub(super) fn open<D: Disk>(
    disk: &D,
    directory: &str,
    config: LogConfig,
    recorded: Recorded,
) -> Result<(Log<D>, Recovery), LogError> {
    let mut recovery = Recovery::default();
    let mut names = Names::of(disk, directory, &mut recovery)?;
    let restart = restart::unfinished(disk, directory)?;
    if restart.is_some() {
        names.drop_segments();
    }
    let saved_epochs = epochs::load(disk, directory)?;
    let mut found = Vec::with_capacity(names.bases.len());
    let mut looker = SegmentScanner {
        disk,
        directory,
        config: &config,
        recorded,
        saved_epochs: saved_epochs.as_ref(),
        recovery: &mut recovery,
    };
    for index in 0..names.bases.len() {
        let before = found.last().and_then(|found: &Found<D>| found.contents.epochs.last());
        let epoch = before.map_or(0, |entry| entry.epoch);
        found.push(looker.segment(&names.bases, index, epoch)?);
    }
    let epochs = looker.epochs(&found)?;
    // Nothing has been modified until this point.
    clean_directory(disk, directory, &names, &mut recovery)?;
    let mut segments = Vec::with_capacity(found.len().max(1));
    let count = found.len();
    for (index, found) in found.into_iter().enumerate() {
        segments.push(found.into_segment(disk, directory, index + 1 == count)?);
    }
    let is_new = segments.is_empty();
    if is_new {
        segments.push(Segment::create(disk, directory, restart.unwrap_or(recorded.start).max(0))?);
    }
    // After a clean shutdown everything is durable, unless it needed repair.
    let is_settled = recorded.clean && !is_new && recovery.rebuilt.is_empty() && recovery.removed.is_empty();
    let view = view(directory, &segments, &epochs, recorded)?;
    let mut log = Log {
        disk: disk.clone(),
        directory: directory.to_owned(),
        config,
        segments,
        epochs_changed: saved_epochs != Some(epochs::of(&view)),
        view,
        dirty_since_ms: None,
        poison: None,
        is_settled,
        truncations: 0,
        identity: ().into(),
        shared: None,
        cleaning: Cleaning::default(),
    };
    let starts_behind = recorded.start > log.view.end();
    if starts_behind {
        log.restart(recorded.start, NO_EPOCH)?;
    }
    if log.view.end() < recorded.recovery_point {
        // Flushed records were removed by hand.
        log.lower_recorded(log.view.end())?;
    }
    if recorded.leaves_unflushed && !is_settled {
        // Rolled segments count as flushed, so the next recovery takes their epochs from the checkpoint. A crash
        // may have kept the roll from saving it.
        let rolled = recorded.recovery_point..log.active().base();
        let is_saved = |entry: &EpochStart| {
            saved_epochs.as_ref().and_then(|saved| saved.epoch_at(entry.start)) == Some(entry.epoch)
        };
        if log.view.epochs().starts().iter().any(|entry| rolled.contains(&entry.start) && !is_saved(entry)) {
            log.save_epochs()?;
        }
        log.view.flushed_only_to(rolled.start.max(rolled.end));
    } else {
        // Flush whatever a crashed process left in the page cache, so that it counts as flushed.
        if !is_settled {
            log.active().sync()?;
            log.settle()?;
        }
        log.save_epochs()?;
    }
    if restart.is_some() && !starts_behind {
        restart::done(disk, directory)?;
    }
    Ok((log, recovery))
}

impl Names {
    fn of<D: Disk>(disk: &D, directory: &str, recovery: &mut Recovery) -> Result<Self, LogError> {
        let mut names = match disk.list(directory) {
            Ok(names) => names,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(LogError::io(directory, "list it")(error)),
        };
        if names.iter().any(|name| name.ends_with(SWAP)) {
            recovery.removed = swap::recover(disk, directory, &names)?;
            names = disk.list(directory).map_err(LogError::io(directory, "list it"))?;
        }
        let mut found = Self::default();
        let mut indexes = Vec::new();
        for name in names {
            let path = join(directory, &name);
            match parse_name(&name) {
                _ if !is_file_of_a_log(&name) => {}
                _ if [TEMPORARY, ".deleted", CLEANED].iter().any(|suffix| name.ends_with(suffix)) => {
                    found.leftovers.push(path)
                }
                Some((base, LOG)) => {
                    found.bases.push(base);
                    found.files.push(path);
                }
                Some((base, OFFSET_INDEX | TIME_INDEX | TRANSACTION_INDEX)) => indexes.push((base, path)),
                _ => {}
            }
        }
        for (base, path) in indexes {
            let of_a_log = found.bases.binary_search(&base).is_ok();
            if of_a_log { &mut found.files } else { &mut found.leftovers }.push(path);
        }
        Ok(found)
    }

    /// Marks all segments for removal, because the log is being dropped.
    fn drop_segments(&mut self) {
        self.bases.clear();
        self.leftovers.append(&mut self.files);
    }
}

/// Inspects segments without changing anything.
struct SegmentScanner<'a, D: Disk> {
    disk: &'a D,
    directory: &'a str,
    config: &'a LogConfig,
    recorded: Recorded,
    saved_epochs: Option<&'a EpochCache>,
    recovery: &'a mut Recovery,
}

impl<D: Disk> SegmentScanner<'_, D> {
    fn segment(&mut self, bases: &[Offset], index: usize, epoch: Epoch) -> Result<Found<D>, LogError> {
        let base = bases[index];
        let next_base = bases.get(index + 1).copied();
        let path = self.path(base, LOG);
        let file = self.disk.open(&path).map_err(LogError::io(&path, "open it"))?;
        let file_size = file.size().map_err(LogError::io(&path, "read its size"))?;
        let log = SegmentFile::new(base, path, file);
        if file_size > SIZE_MAX {
            let advice = "No broker writes a segment this large. Remove it.";
            let found = format!("{file_size} bytes");
            return Err(Damage::new(&log.path, found, "at most 2^31 - 1 bytes", advice).into());
        }
        let indexes = (
            Index::open(self.disk, self.path(base, OFFSET_INDEX))?,
            Index::open(self.disk, self.path(base, TIME_INDEX))?,
        );
        for (is_missing, suffix) in [(indexes.0.is_none(), OFFSET_INDEX), (indexes.1.is_none(), TIME_INDEX)] {
            if is_missing {
                self.recovery.rebuilt.push(self.path(base, suffix));
            }
        }
        let bounds = Bounds { next_base, epoch, file_size };
        let may_be_torn =
            !self.recorded.clean && next_base.is_none_or(|next| next > self.recorded.recovery_point);
        if let (Some(offsets), Some(times)) = indexes
            && !may_be_torn
            && let Some(contents) = self.trusting(&log, &offsets, &times, bounds)?
        {
            return Ok(Found { log, contents, indexes: Some((offsets, times)) });
        }
        let contents = self.scan(&log, bounds)?;
        Ok(Found { log, contents, indexes: None })
    }

    /// Derives a flushed segment's contents from its indexes. Returns `None` if they do not match the file.
    fn trusting(
        &self,
        log: &SegmentFile<D>,
        offsets: &Index<OffsetEntry, D>,
        times: &Index<TimeEntry, D>,
        bounds: Bounds,
    ) -> Result<Option<Contents>, LogError> {
        let last = offsets.last()?;
        let near = last.map_or(0, |entry| u64::from(entry.position));
        if near >= bounds.file_size && last.is_some() {
            return Ok(None);
        }
        let mut contents = Contents { size: bounds.file_size, end: log.base, ..Contents::default() };
        contents.notes.latest = times.last()?;
        if let Some(next) = bounds.next_base {
            // A crash while the indexes are rebuilt leaves them empty.
            let first = || Scan::new(&log.file, 0, bounds.file_size, 0).header().ok().flatten();
            if contents.notes.latest.is_none() && first().is_some_and(|first| first.max_timestamp >= 0) {
                return Ok(None);
            }
            contents.end = next;
            return Ok(Some(contents));
        }
        // The end of the last segment is not recorded anywhere.
        let mut scan = Scan::new(&log.file, near, bounds.file_size, SCAN_CHUNK);
        let mut is_first = true;
        loop {
            let position = scan.position();
            match scan.header() {
                Ok(Some(header)) => {
                    let follows =
                        is_first && header.base_offset >= log.base || header.base_offset == contents.end;
                    if !follows {
                        return Ok(None);
                    }
                    contents.note(log.base, &header, position, u32::MAX);
                    scan.pass(header.size);
                    is_first = false;
                }
                Ok(None) => break,
                Err(ScanError::Batch(_)) => return Ok(None),
                Err(error) => return Err(log.fault(error, position)),
            }
        }
        // After a clean shutdown the log ends at its recovery point, if it has one.
        if ![0, contents.end].contains(&self.recorded.recovery_point) {
            return Ok(None);
        }
        if let Ok(Some(first)) = Scan::new(&log.file, 0, bounds.file_size, 0).header() {
            contents.notes.first_timestamp = Some(first.max_timestamp);
        }
        contents.epochs.clear();
        Ok(Some(contents))
    }

    /// Derives a segment's contents from its batches alone.
    fn scan(&mut self, log: &SegmentFile<D>, bounds: Bounds) -> Result<Contents, LogError> {
        let mut contents = Contents { end: log.base, ..Contents::default() };
        let mut scan = Scan::new(&log.file, 0, bounds.file_size, SCAN_CHUNK);
        let mut epoch = bounds.epoch;
        let interval = self.config.index_interval_bytes;
        loop {
            let position = scan.position();
            let error = match scan.batch() {
                Ok(None) => break,
                Ok(Some(batch)) => {
                    let header = *batch.header();
                    let skips = header.base_offset > contents.end
                        && self.may_follow_gap(log, &header, position, bounds, contents.end)?;
                    let expected = if skips { header.base_offset } else { contents.end };
                    match fits(&header, expected, epoch, bounds.next_base) {
                        Ok(()) => {
                            self.hold_against_saved(log, &header, position)?;
                            contents.note(log.base, &header, position, interval);
                            epoch = header.leader_epoch;
                            scan.pass(header.size);
                            continue;
                        }
                        Err(error) => error,
                    }
                }
                Err(ScanError::Batch(error)) => error,
                Err(error) => return Err(log.fault(error, position)),
            };
            if is_of_old_kafka(log, error, position, bounds.file_size)? {
                let advice = "These records are intact, but only Kafka can read them. Copy them to a new topic with Kafka first.";
                let expected = "record batch format 2 with a leader epoch";
                return Err(Damage::new(&log.path, error.to_string(), expected, advice).at(position).into());
            }
            let is_tail = bounds.next_base.is_none();
            if self.recorded.clean || !is_tail || contents.end < self.recorded.recovery_point {
                return Err(log.fault(ScanError::Batch(error), position));
            }
            self.recovery.cut = Some(Cut {
                file: log.path.clone(),
                position,
                bytes: bounds.file_size - position,
                found: error,
                sound_behind: sound_behind(log, position, bounds.file_size, contents.end)?,
            });
            break;
        }
        contents.size = scan.position();
        if let Some(latest) = contents.notes.latest.filter(|_| bounds.next_base.is_some())
            && contents.times.last().is_none_or(|last| last.precedes(&latest))
        {
            contents.times.push(latest);
        }
        contents.end = bounds.next_base.unwrap_or(contents.end);
        self.recovery.scanned_bytes += contents.size;
        Ok(contents)
    }

    /// Whether a valid batch that begins after `end` follows a real gap. If not, its base offset, which no
    /// checksum covers, is damaged.
    fn may_follow_gap(
        &self,
        log: &SegmentFile<D>,
        header: &BatchHeader,
        position: u64,
        bounds: Bounds,
        end: Offset,
    ) -> Result<bool, LogError> {
        if self.directory == METADATA || header.last_offset() - log.base > i64::from(i32::MAX) {
            return Ok(false);
        }
        let after = position + header.size as u64;
        match Scan::new(&log.file, after, bounds.file_size, 0).header() {
            // It is damaged if the next batch fits after the previous one but not after this one.
            Ok(Some(next)) => Ok(!(end + 1..header.end_offset()).contains(&next.base_offset)),
            // Compaction may have removed the batch that ended at the recovery point.
            Ok(None) if bounds.next_base.is_some() => Ok(true),
            // It is damaged if clearing one bit of its base offset would close the gap and make it end at the
            // recovery point.
            Ok(None) | Err(ScanError::Batch(_)) => Ok((header.base_offset ^ end).count_ones() != 1
                || header.end_offset() - header.base_offset + end != self.recorded.recovery_point),
            Err(error) => Err(log.fault(error, after)),
        }
    }

    /// Checks that a batch below the recovery point has the leader epoch given by the checkpoint.
    fn hold_against_saved(
        &self,
        log: &SegmentFile<D>,
        header: &BatchHeader,
        position: u64,
    ) -> Result<(), LogError> {
        let Some(saved) = self.saved_epochs else { return Ok(()) };
        let (base, found) = (header.base_offset, header.leader_epoch);
        match saved.epoch_at(base) {
            Some(expected) if expected != found && base < self.recorded.recovery_point => {
                let advice = format!(
                    "One of the two is damaged. If it is {}, remove that file: it is rebuilt from the batches.",
                    self.path_of(epochs::NAME)
                );
                let (found, expected) =
                    (format!("leader epoch {found}"), format!("{expected}, according to the checkpoint"));
                Err(Damage::new(&log.path, found, expected, advice).at(position).into())
            }
            _ => Ok(()),
        }
    }

    /// Returns the epoch starts of the whole log. They come from the batches for scanned segments, and from
    /// the checkpoint for the others if it is plausible.
    fn epochs(&mut self, found: &[Found<D>]) -> Result<Vec<EpochStart>, LogError> {
        let none = EpochCache::default();
        let saved = self.saved_epochs.unwrap_or(&none);
        let believed = self.agrees(saved, found)?;
        self.recovery.epochs_rebuilt = !believed;
        let mut starts = Vec::new();
        let mut from = Offset::MIN;
        for found in found {
            let Contents { size, end, epochs, .. } = &found.contents;
            // The checkpoint also has the epoch of the record before the first segment.
            let known_to = if found.is_scanned() { found.log.base } else { *end };
            if believed {
                // An epoch may begin in a scanned segment from which compaction removed all of that epoch's
                // batches.
                if let Some(epoch) = saved.epoch_at(from).filter(|_| from < known_to) {
                    push_epoch(&mut starts, EpochStart { epoch, start: from });
                }
                let known = saved.starts().iter().filter(|entry| (from..known_to).contains(&entry.start));
                known.for_each(|entry| push_epoch(&mut starts, *entry));
            } else if !found.is_scanned() {
                found.log.epochs(*size, &mut starts)?;
            }
            epochs.iter().for_each(|entry| push_epoch(&mut starts, *entry));
            from = *end;
        }
        Ok(starts)
    }

    /// Whether the saved epochs match each segment's first batch.
    fn agrees(&self, saved: &EpochCache, found: &[Found<D>]) -> Result<bool, LogError> {
        // A crash may bring back the start of a log after its epochs were dropped from the checkpoint.
        let start = found.first().map_or(0, |found| found.log.base).max(self.recorded.start);
        let holds_start = found.iter().any(|found| !found.is_scanned() && found.contents.end > start);
        if holds_start && saved.epoch_at(start).is_none() {
            return Ok(false);
        }
        for found in found.iter().filter(|found| !found.is_scanned()) {
            let mut scan = Scan::new(&found.log.file, 0, found.contents.size, 0);
            let first = scan.header().map_err(|error| found.log.fault(error, 0))?;
            // The log start may be inside its first segment, in which case earlier epochs have been dropped.
            let Some(first) = first.filter(|first| first.base_offset >= self.recorded.start) else {
                continue;
            };
            if saved.epoch_at(first.base_offset) != Some(first.leader_epoch) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn path(&self, base: Offset, suffix: &str) -> String {
        self.path_of(&format!("{}{suffix}", stem(base)))
    }

    fn path_of(&self, name: &str) -> String {
        join(self.directory, name)
    }
}

impl Contents {
    fn note(&mut self, base: Offset, header: &BatchHeader, position: u64, interval: u32) {
        if let Some((offset, time)) = self.notes.note(base, header, position, interval) {
            self.offsets.push(offset);
            let time = time.filter(|time| self.times.last().is_none_or(|last| last.precedes(time)));
            self.times.extend(time);
        }
        push_epoch(&mut self.epochs, EpochStart { epoch: header.leader_epoch, start: header.base_offset });
        self.end = header.end_offset();
    }
}

impl<D: Disk> Found<D> {
    /// Whether its batches were scanned, as opposed to trusting its indexes.
    fn is_scanned(&self) -> bool {
        self.indexes.is_none()
    }

    /// Turns it into a segment, truncating any invalid tail and rewriting indexes that were unusable.
    fn into_segment(self, disk: &D, directory: &str, is_last: bool) -> Result<Segment<D>, LogError> {
        let Self { log, contents, indexes } = self;
        let size = log.file.size().map_err(LogError::io(&log.path, "read its size"))?;
        if size > contents.size {
            log.file.truncate(contents.size).map_err(LogError::io(&log.path, "truncate it"))?;
            log.file.sync().map_err(LogError::io(&log.path, "sync it"))?;
        }
        let is_scanned = indexes.is_none();
        let (mut offsets, mut times) = match indexes {
            Some(indexes) => indexes,
            None => {
                let path = |suffix: &str| join(directory, &format!("{}{suffix}", stem(log.base)));
                let mut offsets = Index::create(disk, path(OFFSET_INDEX))?;
                let mut times = Index::create(disk, path(TIME_INDEX))?;
                offsets.refill(contents.offsets)?;
                times.refill(contents.times)?;
                (offsets, times)
            }
        };
        if is_last {
            offsets.thaw()?;
            times.thaw()?;
        } else if is_scanned {
            offsets.freeze()?;
            times.freeze()?;
        }
        let Contents { size, end, notes, .. } = contents;
        Ok(Segment::found(log, size, end, (offsets, times), notes))
    }
}

impl<D: Disk> SegmentFile<D> {
    /// Appends the segment's epoch starts to `starts`.
    fn epochs(&self, size: u64, starts: &mut Vec<EpochStart>) -> Result<(), LogError> {
        let mut scan = Scan::new(&self.file, 0, size, SCAN_CHUNK);
        loop {
            let position = scan.position();
            let Some(header) = scan.header().map_err(|error| self.fault(error, position))? else {
                return Ok(());
            };
            push_epoch(starts, EpochStart { epoch: header.leader_epoch, start: header.base_offset });
            scan.pass(header.size);
        }
    }
}

fn push_epoch(starts: &mut Vec<EpochStart>, entry: EpochStart) {
    if starts.last().is_none_or(|last| last.epoch < entry.epoch && last.start < entry.start) {
        starts.push(entry);
    }
}

/// Checks that a valid batch's offsets and epoch fit its place in the log.
fn fits(
    header: &BatchHeader,
    end: Offset,
    epoch: Epoch,
    next_base: Option<Offset>,
) -> Result<(), BatchError> {
    let (base, found) = (header.base_offset, header.leader_epoch);
    if base != end {
        return Err(BatchError::Gap { expected: end, found: base });
    }
    if let Some(next) = next_base.filter(|next| header.end_offset() > *next) {
        return Err(BatchError::Gap { expected: next, found: header.end_offset() });
    }
    if found < 0 {
        return Err(BatchError::EpochRange { found });
    }
    if found < epoch {
        return Err(BatchError::EpochFell { before: epoch, found });
    }
    Ok(())
}

/// Whether the data rejected at `position` is intact data from an old Kafka version, and so not a torn write.
fn is_of_old_kafka<D: Disk>(
    log: &SegmentFile<D>,
    error: BatchError,
    position: u64,
    size: u64,
) -> Result<bool, LogError> {
    if !matches!(error, BatchError::OldMagic { .. }) {
        return Ok(error == BatchError::EpochRange { found: NO_EPOCH });
    }
    // Formats 0 and 1: offset (8 bytes), length (4), and a CRC-32 (4) of the rest.
    let read = |at, bytes: &mut [u8]| {
        log.file.read_at(position + at, bytes).map_err(LogError::io(&log.path, "read it"))
    };
    let mut length = [0; 4];
    read(8, &mut length)?;
    let length = u32::from_be_bytes(length);
    if position + 12 + u64::from(length) > size {
        return Ok(false);
    }
    let mut message = vec![0; length as usize];
    read(12, &mut message)?;
    let crc = crc::Crc::<u32>::new(&crc::CRC_32_ISO_HDLC);
    Ok(message.split_first_chunk().is_some_and(|(sum, rest)| u32::from_be_bytes(*sum) == crc.checksum(rest)))
}

/// How many bytes past the damage to search for a valid batch.
const LOOK_BEHIND: u64 = 1 << 16;

/// Whether a valid batch with offsets after `end` follows the damage at `position`.
fn sound_behind<D: Disk>(
    log: &SegmentFile<D>,
    position: u64,
    size: u64,
    end: Offset,
) -> Result<bool, LogError> {
    let count = usize::try_from((size - position).min(LOOK_BEHIND)).unwrap_or(0);
    let mut bytes = vec![0; count];
    let read = log.file.read_at(position, &mut bytes).map_err(LogError::io(&log.path, "read it"))?;
    let bytes = &bytes[..read];
    let is_sound = |from: usize| {
        BatchHeader::parse(&bytes[from..])
            .is_ok_and(|header| header.base_offset > end && header.leader_epoch >= 0)
            && RecordBatch::parse(&bytes[from..]).is_ok()
    };
    Ok((1..bytes.len()).any(is_sound))
}

/// Removes leftover files, and creates the directory if it does not exist.
fn clean_directory<D: Disk>(
    disk: &D,
    directory: &str,
    names: &Names,
    recovery: &mut Recovery,
) -> Result<(), LogError> {
    disk.create_directory(directory).map_err(LogError::io(directory, "create the directory"))?;
    for path in &names.leftovers {
        disk.remove(path).map_err(LogError::io(path, "remove it"))?;
        recovery.removed.push(path.clone());
    }
    Ok(())
}
