//! The partitions' folders in all log directories, and what was left half done among them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Checkpoints, in_directory};
use crate::LogError;
use crate::directory::stray_name;
use crate::disk::spread::{self, DELETE, FUTURE, Folder, marked};
use crate::disk::{Disk, RealDisk, parent};
use crate::files::{partition_metadata, stray_start};

/// A folder, after the index of its directory.
type Placed = (usize, Folder);

#[derive(Default)]
pub(super) struct Folders {
    /// By the partition's name. Several belong to different topics of that name.
    partitions: BTreeMap<String, Vec<Placed>>,
    /// Copies that were made to move a partition to another directory (KIP-113), by the partition's name.
    futures: BTreeMap<String, Vec<Placed>>,
    /// Logs that are marked for deletion.
    deleted: Vec<Placed>,
}

impl Folders {
    /// Fails if a partition is in two places.
    pub(super) fn read(disks: &[RealDisk]) -> Result<Self, String> {
        let mut found = Self::default();
        // An empty future log is only the request for a move.
        let mut requested = Vec::new();
        for (index, disk) in disks.iter().enumerate() {
            for folder in spread::folders(disk).map_err(in_directory(disk))? {
                if spread::is_partition(&folder.name) {
                    found.partitions.entry(folder.name.clone()).or_default().push((index, folder));
                } else if let Some(partition) = marked(&folder.name, FUTURE) {
                    if disk.list(&folder.path()).map_err(in_directory(disk))?.is_empty() {
                        requested.push((partition.to_owned(), (index, folder)));
                        continue;
                    }
                    found.futures.entry(partition.to_owned()).or_default().push((index, folder));
                } else if marked(&folder.name, DELETE).is_some() {
                    found.deleted.push((index, folder));
                }
            }
        }
        for (name, copies) in found.partitions.iter().filter(|(_, copies)| copies.len() > 1) {
            let mut topics = BTreeSet::new();
            for (index, folder) in copies {
                let disk = &disks[*index];
                topics.extend(partition_metadata::load(disk, &folder.path()).map_err(in_directory(disk))?);
            }
            if topics.len() < copies.len() {
                let place =
                    |(index, folder): &Placed| disks[*index].path().join(folder.path()).display().to_string();
                let places = copies.iter().map(place).collect::<Vec<_>>().join(" and ");
                return Err(format!("log.dirs: found {name} in both {places}; move the stale copy away"));
            }
        }
        requested.retain(|(name, _)| !found.partitions.contains_key(name));
        found.deleted.extend(requested.into_iter().map(|(_, placed)| placed));
        found.futures.retain(|name, copies| copies.len() == 1 && !found.partitions.contains_key(name));
        Ok(found)
    }

    /// The directory that holds a partition.
    pub(super) fn holder(&self, partition: &str) -> Option<usize> {
        Some(self.partitions.get(partition).or_else(|| self.futures.get(partition))?[0].0)
    }

    /// Leaves each partition's name to at most one folder, and removes what is marked for deletion.
    pub(super) fn tidy(
        &self,
        disks: &[RealDisk],
        checkpoints: &Checkpoints,
        warnings: &mut Vec<String>,
    ) -> Result<(), String> {
        // Only the metadata knows which topic has the name now. The node takes that one's log back.
        for (name, copies) in self.partitions.iter().filter(|(_, copies)| copies.len() > 1) {
            for (index, folder) in copies {
                let (disk, start) = (&disks[*index], checkpoints.start(name, *index));
                let stray = set_aside(disk, &folder.path(), start).map_err(in_directory(disk))?;
                warnings.push(in_directory(disk)(format!(
                    "several topics called the same have a folder {name}: renamed this one to {stray}"
                )));
            }
        }
        for (name, (index, folder)) in self.futures.iter().map(|(name, copies)| (name, &copies[0])) {
            let (disk, from) = (&disks[*index], folder.path());
            rename(disk, &from, &crate::disk::join(parent(&from), name)).map_err(in_directory(disk))?;
            warnings
                .push(in_directory(disk)(format!("{from} is the only copy of {name}: renamed it to {name}")));
        }
        for (index, folder) in &self.deleted {
            let (disk, path) = (&disks[*index], folder.path());
            let removed = std::fs::remove_dir_all(disk.path().join(&path));
            removed.map_err(LogError::io(&path, "remove the directory")).map_err(in_directory(disk))?;
        }
        Ok(())
    }
}

fn set_aside(disk: &RealDisk, path: &str, start: i64) -> Result<String, LogError> {
    let stray = stray_name(disk, path, partition_metadata::load(disk, path)?.unwrap_or_default())?;
    stray_start::save(disk, path, start)?;
    rename(disk, path, &stray)?;
    Ok(stray)
}

fn rename(disk: &RealDisk, from: &str, to: &str) -> Result<(), LogError> {
    let renamed = disk.rename(from, to).and_then(|()| disk.sync_directory(parent(to)));
    renamed.map_err(LogError::io(from, "rename the directory"))
}
