//! Merges the checkpoints and clean shutdown markers of a node's directories.
//!
//! As in Kafka, the directory that holds a log says what its offsets are. Only if that directory lacks the file do the others
//! count: it is new, or an earlier version kept all checkpoints in the main directory.

use std::collections::BTreeSet;

use highwater_core::Offset;

use super::{Folders, MainDirectory, in_directory};
use crate::disk::RealDisk;
use crate::files::clean_shutdown::{self, CleanShutdown};
use crate::files::offsets::{self, CLEANER_OFFSETS, HIGH_WATERMARKS, LOG_STARTS, OffsetMap, RECOVERY_POINTS};
use crate::{LogError, METADATA};

/// In the order in which they are written.
const NAMES: [&str; 4] = [LOG_STARTS, HIGH_WATERMARKS, RECOVERY_POINTS, CLEANER_OFFSETS];
const STARTS: usize = 0;
const RECOVERY: usize = 2;

/// Whether each log directory has a copy of this file.
pub(crate) fn is_in_every_directory(path: &str) -> bool {
    NAMES.contains(&path) || path == clean_shutdown::NAME
}

/// What each directory has, the main one first.
pub(super) struct Checkpoints(Vec<Found>);

struct Found {
    files: [Option<OffsetMap>; 4],
    marker: Option<CleanShutdown>,
    /// Whether the files are left from before Kafka ran, which keeps none in a directory that has only the metadata log.
    is_stale: bool,
}

impl Found {
    fn read(disk: &RealDisk) -> Result<Self, LogError> {
        let mut files = [const { None }; 4];
        for (file, name) in files.iter_mut().zip(NAMES) {
            *file = disk.path().join(name).exists().then(|| offsets::load(disk, name)).transpose()?;
        }
        Ok(Self { files, marker: clean_shutdown::load(disk)?, is_stale: false })
    }

    fn was_used(&self) -> bool {
        self.files.iter().any(Option::is_some)
    }

    /// Kafka does not list the metadata log, and we always do.
    fn is_of_kafka(&self) -> bool {
        self.files[..=RECOVERY].iter().flatten().any(|file| !file.contains_key(METADATA))
    }
}

impl Checkpoints {
    pub(super) fn read(disks: &[RealDisk], purpose: MainDirectory) -> Result<Self, String> {
        let read = |disk| Found::read(disk).map_err(in_directory(disk));
        let mut found = disks.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        found[0].is_stale =
            !purpose.takes_partitions && !found[0].is_of_kafka() && found[1..].iter().any(Found::is_of_kafka);
        Ok(Self(found))
    }

    fn current(&self) -> impl Iterator<Item = &Found> {
        self.0.iter().filter(|found| !found.is_stale)
    }

    /// Whether a node has run on this directory.
    pub(super) fn was_used(&self, index: usize) -> bool {
        self.0[index].was_used()
    }

    /// The logs of all directories, present or not, with their recovery points. They are known only after our own clean shutdown.
    pub(super) fn all_logs(&self) -> Option<OffsetMap> {
        self.marker()?.broker_epoch?;
        if self.0.iter().any(Found::is_of_kafka) {
            return None;
        }
        Some(self.0.iter().filter_map(|found| found.files[RECOVERY].clone()).flatten().collect())
    }

    /// The node's marker. As in Kafka, every directory must have one, and the broker epoch counts only if they agree on it.
    fn marker(&self) -> Option<CleanShutdown> {
        let mut markers = self.current().filter(|found| found.was_used()).map(|found| found.marker);
        let first = markers.next()??;
        markers.try_fold(first, |all, one| Some(if one? == all { all } else { CleanShutdown::default() }))
    }

    fn offset(&self, file: usize, log: &str, holder: Option<usize>) -> Option<Offset> {
        match holder.and_then(|holder| self.0[holder].files[file].as_ref()) {
            Some(own) => own.get(log).copied(),
            None => self.current().find_map(|found| found.files[file].as_ref()?.get(log).copied()),
        }
    }

    /// The start offset of the log that this directory holds.
    pub(super) fn start(&self, log: &str, holder: usize) -> Offset {
        self.offset(STARTS, log, Some(holder)).unwrap_or(0)
    }

    /// Gives every directory the same files. Safe to repeat after a crash.
    pub(super) fn save(&self, disks: &[RealDisk], folders: &Folders) -> Result<(), String> {
        if disks.len() == 1 {
            return Ok(());
        }
        let marker = self.marker();
        for (disk, _) in disks.iter().zip(&self.0).filter(|(_, found)| found.marker != marker) {
            match marker {
                Some(marker) => clean_shutdown::note(disk, marker),
                None => clean_shutdown::take(disk).map(drop),
            }
            .map_err(in_directory(disk))?;
        }
        for (file, name) in NAMES.into_iter().enumerate() {
            let files = self.0.iter().filter_map(|found| found.files[file].as_ref());
            let logs: BTreeSet<&String> = files.flat_map(OffsetMap::keys).collect();
            let entry = |log: &String| {
                let holder = if log == METADATA { Some(0) } else { folders.holder(log) };
                Some((log.clone(), self.offset(file, log, holder)?))
            };
            let merged: OffsetMap = logs.into_iter().filter_map(entry).collect();
            for (disk, found) in disks.iter().zip(&self.0) {
                if found.files[file].as_ref().map_or(!merged.is_empty(), |own| *own != merged) {
                    offsets::save(disk, name, &merged).map_err(in_directory(disk))?;
                }
            }
        }
        Ok(())
    }
}
