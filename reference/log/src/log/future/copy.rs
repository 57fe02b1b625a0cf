//! Brings the files of a future log up to date.
//!
//! A segment only grows until it is truncated or replaced, and its indexes are final once it has rolled. All other files are
//! small, and are compared byte by byte.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, UNIX_EPOCH};

use highwater_core::Offset;

use super::{CopyStep, FutureLog, LogFiles, NodeDisk, Source, failed, folder};
use crate::LogError;
use crate::disk::{File, join, read_whole};
use crate::log::swap::{CLEANED, SWAP};
use crate::scan::Scan;
use crate::segment::{
    LOCATE_CHUNK, LOG, OFFSET_INDEX, SCAN_CHUNK, SegmentFile, TIME_INDEX, file_path, parse_name,
};

/// The largest file other than a segment.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The copy of a segment.
#[derive(Debug)]
pub(super) struct Copied {
    base: Offset,
    of: Weak<SegmentFile<NodeDisk>>,
    truncations: u64,
    pub(super) size: u64,
    /// The position and the offset at which its last whole batch ends.
    whole: u64,
    pub(super) end: Offset,
    has_indexes: bool,
    /// Why the last read failed. That is no error if the next step finds the segment outdated.
    unreadable: Option<LogError>,
}

pub(super) fn segment_name(base: Offset) -> String {
    file_path("", base, LOG, "")
}

/// Opens the copy of a segment, unless something else has changed its size.
pub(super) fn open_with_size(path: &Path, size: u64) -> io::Result<fs::File> {
    let file = fs::OpenOptions::new().read(true).write(true).open(path)?;
    match file.metadata()?.len() {
        found if found == size => Ok(file),
        found => Err(io::Error::other(format!("found {found} bytes, expected {size}"))),
    }
}

impl FutureLog {
    /// Copies up to `bytes_max` bytes of batches, durably. The log may change meanwhile.
    ///
    /// # Errors
    /// If a file cannot be read or written, or the log does not fit. The copy must then be removed. The log is not affected.
    pub fn copy(&mut self, of: &LogFiles, bytes_max: u64) -> Result<CopyStep, LogError> {
        if self.segments.is_none() {
            self.folder.prepare(of.disk.inner())?;
        }
        self.remove_outdated(of)?;
        let size: u64 = of.segments.iter().map(|source| source.size).sum();
        self.folder.check_room(size.saturating_sub(self.size()))?;
        let (partition, to) = (&self.folder.partition, self.folder.incomplete());
        let (segments, mut step) = (self.segments.get_or_insert_default(), CopyStep::default());
        for (index, source) in of.segments.iter().enumerate() {
            if segments.get(index).is_none_or(|copied| copied.base != source.log.base) {
                segments.insert(index, Copied::create(source, &to)?);
            }
            let copied = &mut segments[index];
            step.bytes += copied.extend(source, &to, bytes_max - step.bytes)?;
            if copied.size < source.size {
                return Ok(step);
            }
            if index + 1 < of.segments.len() && !copied.has_indexes {
                for kind in [OFFSET_INDEX, TIME_INDEX] {
                    copy_file(&of.disk, partition, &file_path("", copied.base, kind, ""), &to)?;
                }
                copied.has_indexes = true;
            }
        }
        copy_other_files(&of.disk, partition, segments, &to)?;
        Ok(CopyStep { has_caught_up: true, ..step })
    }

    /// Removes the segments that the log has since removed, replaced or truncated.
    fn remove_outdated(&mut self, of: &LogFiles) -> Result<(), LogError> {
        let is_current = |copied: &Copied| {
            let found = of.segments.binary_search_by_key(&copied.base, |source| source.log.base);
            found.map(|index| &of.segments[index]).is_ok_and(|source| {
                std::ptr::eq(Arc::as_ptr(&source.log), copied.of.as_ptr())
                    && source.truncations == copied.truncations
            })
        };
        for copied in self.segments.get_or_insert_default().extract_if(.., |copied| !is_current(copied)) {
            remove(&self.folder.incomplete().join(segment_name(copied.base)))?;
        }
        Ok(())
    }
}

impl Copied {
    fn create(Source { log, truncations, .. }: &Source, to: &Path) -> Result<Self, LogError> {
        write(&to.join(segment_name(log.base)), &[])?;
        let (base, of, truncations) = (log.base, Arc::downgrade(log), *truncations);
        Ok(Self { base, of, truncations, size: 0, whole: 0, end: base, has_indexes: false, unreadable: None })
    }

    /// Copies more of the segment, and returns how much.
    fn extend(&mut self, source: &Source, to: &Path, bytes_max: u64) -> Result<u64, LogError> {
        self.unreadable.take().map_or(Ok(()), Err)?;
        let (before, goal) = (self.size, source.size.min(self.size.saturating_add(bytes_max)));
        if goal <= before {
            return Ok(0);
        }
        let path = to.join(segment_name(self.base));
        let file = open_with_size(&path, before).map_err(failed(&path, "open it"))?;
        let mut buffer = Vec::new();
        while self.size < goal {
            buffer.resize((goal - self.size).min(SCAN_CHUNK as u64) as usize, 0);
            let modified_ms = match self.read(source, &mut buffer) {
                Ok(modified_ms) => modified_ms,
                Err(error) => {
                    self.unreadable = Some(error);
                    break;
                }
            };
            file.write_all_at(&buffer, self.size).map_err(failed(&path, "write it"))?;
            self.size += buffer.len() as u64;
            // Retention goes by this time if the records have none.
            if let Some(ms) = modified_ms.filter(|_| self.size == source.size) {
                let time = UNIX_EPOCH + Duration::from_millis(ms.unsigned_abs());
                file.set_modified(time).map_err(failed(&path, "set its modification time"))?;
            }
        }
        file.sync_all().map_err(failed(&path, "sync it"))?;
        Ok(self.size - before)
    }

    /// Reads the next bytes, and notes the batches that end in them. Returns the file's modification time.
    fn read(
        &mut self,
        Source { log, size, .. }: &Source,
        buffer: &mut [u8],
    ) -> Result<Option<i64>, LogError> {
        let unreadable = |error| LogError::io(&log.path, "read it")(error);
        if log.file.read_at(self.size, buffer).map_err(unreadable)? < buffer.len() {
            return Err(unreadable(io::ErrorKind::UnexpectedEof.into()));
        }
        let mut scan = Scan::new(&log.file, self.whole, *size, LOCATE_CHUNK);
        while let Some(batch) = scan.header().map_err(|error| log.fault(error, self.whole))?
            && self.whole + batch.size as u64 <= self.size + buffer.len() as u64
        {
            scan.pass(batch.size);
            (self.whole, self.end) = (scan.position(), batch.end_offset());
        }
        log.file.modified_ms().map_err(unreadable)
    }
}

/// Makes everything but the segments equal.
fn copy_other_files(
    disk: &NodeDisk,
    partition: &str,
    segments: &[Copied],
    to: &Path,
) -> Result<(), LogError> {
    let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    let listed: io::Result<BTreeSet<String>> = fs::read_dir(to).and_then(|files| files.map(name).collect());
    let mut unwanted = listed.map_err(failed(to, "list it"))?;
    let is_segment = |name: &str| matches!(parse_name(name), Some((_, LOG)));
    let is_final = |name: &str| match parse_name(name) {
        Some((base, OFFSET_INDEX | TIME_INDEX)) => segments
            .binary_search_by_key(&base, |copied| copied.base)
            .is_ok_and(|at| segments[at].has_indexes),
        _ => false,
    };
    for name in crate::files::list(disk, partition, |name| Some(name.to_owned()))? {
        let is_done = unwanted.remove(&name) && is_final(&name);
        if !(is_done || is_segment(&name) || name.ends_with(CLEANED) || name.ends_with(SWAP)) {
            copy_file(disk, partition, &name, to)?;
        }
    }
    unwanted.iter().filter(|name| !is_segment(name)).try_for_each(|name| remove(&to.join(name)))?;
    folder::sync(to).map_err(failed(to, "sync the directory"))
}

fn copy_file(disk: &NodeDisk, partition: &str, name: &str, to: &Path) -> Result<(), LogError> {
    let (from, to) = (join(partition, name), to.join(name));
    match read_whole(disk, &from, FILE_BYTES_MAX).map_err(LogError::io(&from, "read it"))? {
        Some(bytes) if !fs::read(&to).is_ok_and(|found| found == bytes) => write(&to, &bytes),
        _ => Ok(()),
    }
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), LogError> {
    let written =
        fs::File::create(path).and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()));
    written.map_err(failed(path, "write it"))
}

fn remove(path: &Path) -> Result<(), LogError> {
    fs::remove_file(path).map_err(failed(path, "remove it"))
}
