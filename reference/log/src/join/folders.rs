//! The partitions' folders in all log directories, and what Kafka left half done among them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Checkpoints, in_directory};
use crate::LogError;
use crate::directory::stray_name;
use crate::disk::spread::{self, Folder};
use crate::disk::{Disk, RealDisk, parent};
use crate::files::{partition_metadata, stray_start};

/// A folder, after the index of its directory.
type Placed = (usize, Folder);

#[derive(Default)]
pub(super) struct Folders {
    /// By the partition's name. Several belong to different topics of that name.
    partitions: BTreeMap<String, Vec<Placed>>,
    /// Copies that Kafka made to move a partition to another directory (KIP-113), by the partition's name.
    futures: BTreeMap<String, Vec<Placed>>,
    /// Logs that Kafka had marked for deletion.
    deleted: Vec<Placed>,
}

/// The partition's name in `TOPIC-PARTITION.ID` followed by `suffix`.
fn marked<'a>(name: &'a str, suffix: &str) -> Option<&'a str> {
    let (partition, id) = name.strip_suffix(suffix)?.rsplit_once('.')?;
    let is_id = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_id && spread::is_partition(partition)).then_some(partition)
}

impl Folders {
    /// Fails if a partition is in two places.
    pub(super) fn read(disks: &[RealDisk]) -> Result<Self, String> {
        let mut found = Self::default();
        for (index, disk) in disks.iter().enumerate() {
            for folder in spread::folders(disk).map_err(in_directory(disk))? {
                if spread::is_partition(&folder.name) {
                    found.partitions.entry(folder.name.clone()).or_default().push((index, folder));
                } else if let Some(partition) = marked(&folder.name, "-future") {
                    found.futures.entry(partition.to_owned()).or_default().push((index, folder));
                } else if marked(&folder.name, "-delete").is_some() {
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
        found.futures.retain(|name, copies| copies.len() == 1 && !found.partitions.contains_key(name));
        Ok(found)
    }

    /// The directory that holds a partition.
    pub(super) fn holder(&self, partition: &str) -> Option<usize> {
        Some(self.partitions.get(partition).or_else(|| self.futures.get(partition))?[0].0)
    }

    /// Whether a directory holds any partition.
    pub(super) fn any_in(&self, directory: usize) -> bool {
        self.partitions.values().flatten().any(|(index, _)| *index == directory)
    }

    /// Leaves each partition's name to at most one folder, and removes what Kafka had marked for deletion.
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
