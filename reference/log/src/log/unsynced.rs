//! `OFFSET.unsynced`: an empty file which says that the segment at this offset has rolled, but is not durable yet.
//!
//! On a [queued disk](crate::disk::QueuedDisk) the next segment takes records while the last one is being
//! synced. A power loss may then shorten a segment in the middle of the log, which would look like the work of
//! compaction. The marker is created before the next segment and removed after the sync. No later record counts
//! as flushed until that removal is durable.

use highwater_core::Offset;

use super::{Log, sync_existence};
use crate::LogError;
use crate::config::Recorded;
use crate::disk::{Disk, File, Order, parent};
use crate::scan::{Scan, ScanError};
use crate::segment::{LOG, SCAN_CHUNK, TIME_INDEX, file_path, parse_name};

const SUFFIX: &str = ".unsynced";

impl<D: Disk> Log<D> {
    /// Marks the active segment before it rolls to one at `next`, if the disk is queued. Returns the marker's path.
    pub(super) fn mark_unsynced(&self, next: Offset) -> Result<Option<String>, LogError> {
        if !self.disk.is_queued() {
            return Ok(None);
        }
        if self.active().size == 0 || self.active().end != next {
            // Recovery could not tell this gap from lost records, so the next segment waits.
            self.disk.order(&self.directory, Order::Hold);
            return Ok(None);
        }
        let path = path(&self.directory, self.active().base());
        self.disk.create_at_once(&path).map_err(LogError::io(&path, "create it"))?;
        Ok(Some(path))
    }
}

/// The path of a segment's marker.
fn path(directory: &str, base: Offset) -> String {
    file_path(directory, base, SUFFIX, "")
}

/// Finishes the rolls that a crash interrupted. A marked segment that is whole is synced. One that is not
/// becomes the last, where recovery expects a torn tail. Returns the segments that were removed for that.
pub(super) fn recover<D: Disk>(
    disk: &D,
    directory: &str,
    recorded: Recorded,
) -> Result<Vec<String>, LogError> {
    let mut removed = Vec::new();
    if recorded.clean {
        return Ok(removed);
    }
    let names = match disk.list(directory) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(removed),
        names => names.map_err(LogError::io(directory, "list it"))?,
    };
    let bases_of = |kind: &str| -> Vec<Offset> {
        let files = names.iter().filter_map(|name| parse_name(name));
        files.filter(|(_, suffix)| *suffix == kind).map(|(base, _)| base).collect()
    };
    let remove = |path: &str| {
        disk.remove(path).map_err(LogError::io(path, "remove it"))?;
        disk.sync_directory(directory).map_err(LogError::io(directory, "sync the directory"))
    };
    let mut bases = bases_of(LOG);
    for base in bases_of(SUFFIX) {
        // Records below the recovery point are durable, whatever a marker says.
        if let Ok(index) = bases.binary_search(&base)
            && let Some(&next) = bases.get(index + 1).filter(|next| **next > recorded.recovery_point)
        {
            let path = file_path(directory, base, LOG, "");
            let file = disk.open(&path).map_err(LogError::io(&path, "open it"))?;
            let end = valid_end(&file, base).map_err(LogError::io(&path, "read it"))?;
            if end >= next {
                file.sync().map_err(LogError::io(&path, "sync it"))?;
            } else if end >= recorded.recovery_point {
                for later in bases.drain(index + 1..).rev() {
                    let path = file_path(directory, later, LOG, "");
                    remove(&path)?;
                    removed.push(path);
                }
            } else {
                // Flushed records are damaged. Recovery reports that, and changes nothing.
                return Ok(removed);
            }
        } else if bases.last().is_some_and(|last| *last > base) && bases_of(TIME_INDEX).contains(&base) {
            // Its records were flushed, so recovery would trust its indexes, which the roll wrote. Without one it rebuilds both.
            remove(&file_path(directory, base, TIME_INDEX, ""))?;
        }
        // The log's first roll also had to make its existence and its topic id durable. The removal syncs its
        // own directory.
        sync_existence(disk, directory, &[parent(directory)], D::sync_directory)?;
        remove(&path(directory, base))?;
    }
    Ok(removed)
}

/// The offset at which a segment's valid batches end.
fn valid_end(file: &impl File, base: Offset) -> std::io::Result<Offset> {
    let (mut scan, mut end) = (Scan::new(file, 0, file.size()?, SCAN_CHUNK), base);
    loop {
        let header = match scan.batch() {
            Ok(Some(batch)) if batch.header().base_offset >= end => *batch.header(),
            Err(ScanError::Io(error)) => return Err(error),
            Ok(_) | Err(ScanError::Batch(_)) => return Ok(end),
        };
        end = header.end_offset();
        scan.pass(header.size);
    }
}
