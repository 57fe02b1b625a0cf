//! Maps each partition's folder to its place in one of the node's log directories.
//!
//! A disk that ignores case cannot hold `a-0` beside `A-0`. The second goes into a subfolder, `.case.1`, under its own name.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use highwater_core::Uuid;

use super::{Disk, RealDisk};
use crate::directory::{METADATA, STRAY, parse_name};

/// The front of a subfolder's name. A number from 1 follows.
const SUBFOLDER: &str = ".case.";

/// The suffixes of a copy in another log directory (KIP-113), and of a folder that start-up removes.
pub(crate) const FUTURE: &str = "-future";
pub(crate) const DELETE: &str = "-delete";

/// How many preferred directories are remembered. Clients may name partitions that never arrive.
const PREFERRED_MAX: usize = 100_000;

/// The directories of one node. The first is the main one, which holds everything that is not a partition.
#[derive(Debug)]
pub(super) struct Spread {
    pub(super) disks: Vec<RealDisk>,
    /// The `directory.id` of each.
    pub(super) ids: Vec<Option<Uuid>>,
    /// See [`Disk::adopted_directories`].
    pub(super) adopted: Vec<Uuid>,
    /// New partitions go to the disks from this index on.
    first_open: usize,
    /// Folders in the main directory that contain another log directory.
    nested: Vec<String>,
    /// Never held while waiting for a disk.
    places: Mutex<Places>,
    /// Held from choosing a folder's place until it is there, so that a name in another case finds it.
    naming: Mutex<()>,
}

/// Where a folder is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Place {
    disk: usize,
    /// 0 for the log directory itself.
    subfolder: u32,
}

#[derive(Debug, Default)]
struct Places {
    /// The places of partitions, and of the folders that they were renamed to.
    of: HashMap<String, Place>,
    /// How many partitions each disk holds.
    counts: Vec<usize>,
    subfolders: BTreeSet<Place>,
    /// The disks that were asked for partitions that have no folder yet.
    preferred: BTreeMap<String, usize>,
    insertions: u64,
}

/// A folder in a log directory.
#[derive(Debug)]
pub(crate) struct Folder {
    pub(crate) name: String,
    subfolder: u32,
}

impl Folder {
    /// Its path, relative to the log directory.
    pub(crate) fn path(&self) -> String {
        within(self.subfolder, &self.name)
    }
}

fn within(subfolder: u32, path: &str) -> String {
    if subfolder == 0 { path.to_owned() } else { format!("{SUBFOLDER}{subfolder}/{path}") }
}

/// The folders of one log directory.
pub(crate) fn folders(disk: &RealDisk) -> io::Result<Vec<Folder>> {
    let mut found = Vec::new();
    for name in disk.list("")? {
        match name.strip_prefix(SUBFOLDER).and_then(|number| number.parse().ok()) {
            Some(subfolder @ 1..) => {
                found.extend(disk.list(&name)?.into_iter().map(|name| Folder { name, subfolder }));
            }
            _ => found.push(Folder { name, subfolder: 0 }),
        }
    }
    let is_dangling =
        |folder: &&Folder| is_partition(&folder.name) && !disk.path().join(folder.path()).exists();
    if let Some(link) = found.iter().find(is_dangling) {
        return Err(io::Error::other(format!(
            "{} is a link to nothing; mount its disk, or remove it",
            link.path()
        )));
    }
    found.retain(|folder| disk.path().join(folder.path()).is_dir());
    Ok(found)
}

pub(crate) fn is_partition(path: &str) -> bool {
    path != METADATA && !path.contains('/') && parse_name(path).is_some()
}

/// The partition's name in `TOPIC-PARTITION.ID` followed by `suffix`.
pub(crate) fn marked<'a>(name: &'a str, suffix: &str) -> Option<&'a str> {
    let (partition, id) = name.strip_suffix(suffix)?.rsplit_once('.')?;
    let is_id = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_id && is_partition(partition)).then_some(partition)
}

/// Returns the folders of the first directory that lead to the others. A directory must not look like a
/// partition of another, since it would be set aside as a stray.
pub(crate) fn nested(disks: &[RealDisk]) -> io::Result<Vec<String>> {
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

impl Places {
    fn insert(&mut self, name: &str, place: Place) {
        self.remove(name);
        self.insertions += 1;
        self.counts[place.disk] += usize::from(is_partition(name));
        self.subfolders.extend((place.subfolder > 0).then_some(place));
        self.of.insert(name.to_owned(), place);
    }

    fn remove(&mut self, name: &str) {
        if let Some(place) = self.of.remove(name) {
            self.counts[place.disk] -= usize::from(is_partition(name));
        }
    }
}

impl Spread {
    /// No partition may be in two places.
    pub(super) fn new(
        disks: Vec<RealDisk>,
        ids: Vec<Option<Uuid>>,
        main_takes_partitions: bool,
        adopted: Vec<Uuid>,
    ) -> io::Result<Self> {
        let nested = nested(&disks)?;
        let mut places = Places { counts: vec![0; disks.len()], ..Places::default() };
        for (index, disk) in disks.iter().enumerate() {
            for Folder { name, subfolder } in folders(disk)? {
                if is_partition(&name) || name.ends_with(STRAY) {
                    places.insert(&name, Place { disk: index, subfolder });
                }
            }
        }
        Ok(Self {
            disks,
            ids,
            adopted,
            first_open: usize::from(!main_takes_partitions),
            nested,
            places: Mutex::new(places),
            naming: Mutex::new(()),
        })
    }

    fn places(&self) -> MutexGuard<'_, Places> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn disk_of(&self, name: &str) -> Option<usize> {
        self.places().of.get(name).map(|place| place.disk)
    }

    pub(super) fn placements(&self) -> u64 {
        self.places().insertions
    }

    pub(super) fn prefer(&self, name: &str, disk: usize) {
        let mut places = self.places();
        if places.preferred.len() == PREFERRED_MAX {
            places.preferred.pop_first();
        }
        places.preferred.insert(name.to_owned(), disk);
    }

    pub(super) fn moved(&self, name: &str, place: Place) {
        self.places().insert(name, place);
    }

    pub(super) fn path_at(&self, place: Place, path: &str) -> PathBuf {
        self.disks[place.disk].path().join(within(place.subfolder, path))
    }

    /// Where a path is in the file system.
    pub(super) fn locate(&self, path: &str) -> PathBuf {
        let name = path.split_once('/').map_or(path, |(name, _)| name);
        let place = self.places().of.get(name).copied();
        match place {
            // A subfolder that never exists. In the directory itself, the name might find another topic's folder.
            None if is_partition(name) => self.disks[0].path().join(format!("{SUBFOLDER}0/{path}")),
            place => self.path_at(place.unwrap_or_default(), path),
        }
    }

    /// The directories whose entries make up the listing of the whole disk, each before its parent.
    pub(super) fn parents(&self) -> Vec<PathBuf> {
        let mut places: Vec<Place> = self.places().subfolders.iter().copied().collect();
        places.extend((0..self.disks.len()).map(|disk| Place { disk, subfolder: 0 }));
        places.into_iter().map(|place| self.path_at(place, "")).collect()
    }

    /// Extends a listing of the main directory to cover the whole disk.
    pub(super) fn complete(&self, names: &mut Vec<String>) {
        let places = self.places();
        names.retain(|name| !self.nested.contains(name) && !places.of.contains_key(name));
        names.retain(|name| !is_partition(name));
        names.extend(places.of.keys().cloned());
    }

    /// The first place on a disk in which nothing answers to this name.
    pub(super) fn free_place(&self, disk: usize, name: &str) -> io::Result<Place> {
        let mut place = Place { disk, subfolder: 0 };
        loop {
            match fs::symlink_metadata(self.path_at(place, name)) {
                Ok(_) => place.subfolder += 1,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(place),
                Err(error) => return Err(error),
            }
        }
    }

    /// Creates a directory. A new partition goes to its preferred disk, or else to the one that has the fewest, as in Kafka.
    pub(super) fn create_directory(&self, path: &str) -> io::Result<()> {
        if !is_partition(path) || self.places().of.contains_key(path) {
            return fs::create_dir_all(self.locate(path));
        }
        let _naming = self.naming.lock().unwrap_or_else(PoisonError::into_inner);
        let counts = self.places().counts.clone();
        let fewest = (self.first_open..self.disks.len()).min_by_key(|index| counts[*index]).unwrap_or(0);
        let disk = self.places().preferred.remove(path).unwrap_or(fewest);
        let place = self.free_place(disk, path)?;
        fs::create_dir_all(self.path_at(place, path))?;
        self.places().insert(path, place);
        Ok(())
    }

    /// Renames a file or folder. A folder stays on its disk.
    pub(super) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let Some(old) = self.places().of.get(from).copied() else {
            return fs::rename(self.locate(from), self.locate(to));
        };
        let _naming = self.naming.lock().unwrap_or_else(PoisonError::into_inner);
        if self.places().of.contains_key(to) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let new = self.free_place(old.disk, to)?;
        fs::create_dir_all(self.path_at(new, ""))?;
        fs::rename(self.path_at(old, from), self.path_at(new, to))?;
        let mut places = self.places();
        places.remove(from);
        places.insert(to, new);
        Ok(())
    }

    /// Records that a path was removed.
    pub(super) fn forget(&self, path: &str) {
        self.places().remove(path);
    }
}
