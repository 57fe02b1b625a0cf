//! Maps each partition to one of several log directories.

use std::collections::HashMap;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use highwater_core::Uuid;

use super::{Disk, RealDisk};
use crate::directory::{METADATA, parse_name};

/// The directories of one node. The first is the main one, which holds everything that is not a partition.
#[derive(Debug)]
pub(super) struct Spread {
    pub(super) disks: Vec<RealDisk>,
    /// See [`Disk::adopted_directories`].
    pub(super) adopted: Vec<Uuid>,
    /// New partitions go to the disks from this index on.
    first_open: usize,
    /// Folders in the main directory that contain another log directory.
    nested: Vec<String>,
    places: Mutex<Places>,
}

#[derive(Debug)]
struct Places {
    /// The index of each partition's disk.
    of: HashMap<String, usize>,
    /// How many partitions each disk holds.
    counts: Vec<usize>,
}

/// The names of the partitions in one directory.
pub(crate) fn partitions(disk: &RealDisk) -> io::Result<Vec<String>> {
    let mut names = disk.list("")?;
    names.retain(|name| is_partition(name) && disk.path().join(name).is_dir());
    Ok(names)
}

fn is_partition(path: &str) -> bool {
    path != METADATA && !path.contains('/') && parse_name(path).is_some()
}

/// Returns the folders of the first directory that lead to the others. A directory must not look like a
/// partition of another, since it would be deleted as a leftover.
fn nested(disks: &[RealDisk]) -> io::Result<Vec<String>> {
    let paths = disks.iter().map(|disk| disk.path().canonicalize()).collect::<io::Result<Vec<_>>>()?;
    let mut names = Vec::new();
    for outer in &paths {
        for folder in paths.iter().filter_map(|inner| inner.strip_prefix(outer).ok()?.iter().next()?.to_str())
        {
            if is_partition(folder) {
                return Err(io::Error::other(format!(
                    "{folder} would be mistaken for a partition of {}; rename it or move it out",
                    outer.display()
                )));
            }
            names.extend((*outer == paths[0]).then(|| folder.to_owned()));
        }
    }
    Ok(names)
}

impl Spread {
    pub(super) fn new(
        disks: Vec<RealDisk>,
        main_takes_partitions: bool,
        adopted: Vec<Uuid>,
    ) -> io::Result<Self> {
        let nested = nested(&disks)?;
        let mut places = Places { of: HashMap::new(), counts: vec![0; disks.len()] };
        for (index, disk) in disks.iter().enumerate() {
            for name in partitions(disk)? {
                if let Some(other) = places.of.insert(name.clone(), index) {
                    let (one, other) = (disks[other].path().display(), disk.path().display());
                    return Err(io::Error::other(format!(
                        "found {name} in both {one} and {other}; move the stale copy away"
                    )));
                }
                places.counts[index] += 1;
            }
        }
        Ok(Self {
            disks,
            adopted,
            first_open: usize::from(!main_takes_partitions),
            nested,
            places: Mutex::new(places),
        })
    }

    fn places(&self) -> MutexGuard<'_, Places> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The disk that holds a path.
    pub(super) fn disk_of(&self, path: &str) -> &RealDisk {
        let name = path.split_once('/').map_or(path, |(name, _)| name);
        &self.disks[self.places().of.get(name).copied().unwrap_or(0)]
    }

    /// Extends a listing of the main directory to cover the whole disk.
    pub(super) fn complete(&self, names: &mut Vec<String>) {
        names.retain(|name| !self.nested.contains(name));
        names.extend(self.places().of.iter().filter(|(_, index)| **index > 0).map(|(name, _)| name.clone()));
    }

    /// Assigns a new partition to the disk that has the fewest, as Kafka does.
    pub(super) fn place(&self, path: &str) {
        let mut places = self.places();
        if is_partition(path) && !places.of.contains_key(path) {
            let index =
                (self.first_open..self.disks.len()).min_by_key(|index| places.counts[*index]).unwrap_or(0);
            places.of.insert(path.to_owned(), index);
            places.counts[index] += 1;
        }
    }

    /// Records that a path was removed.
    pub(super) fn forget(&self, path: &str) {
        let mut places = self.places();
        if let Some(index) = places.of.remove(path) {
            places.counts[index] -= 1;
        }
    }
}
