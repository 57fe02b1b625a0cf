//! Which log directory holds a partition, and how its folder changes places while it is being read.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use highwater_core::Uuid;

use super::RealDisk;
use super::spread::{Place, Spread};

/// The folders that are in use under a path that they have yet to get, each with its earlier paths in order.
#[derive(Debug, Default)]
pub(super) struct Renames(Mutex<BTreeMap<PathBuf, [PathBuf; 2]>>);

impl Renames {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<PathBuf, [PathBuf; 2]>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens a file or folder. Its paths are tried in the order of the renames, so it cannot be missed.
    pub(super) fn open<T>(&self, path: &Path, open: fn(&Path) -> io::Result<T>) -> io::Result<T> {
        let earlier = self.lock().iter().find_map(|(folder, earlier)| {
            let file = path.strip_prefix(folder).ok()?;
            Some(earlier.each_ref().map(|folder| folder.join(file)))
        });
        for path in earlier.iter().flatten() {
            match open(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                opened => return opened,
            }
        }
        open(path)
    }
}

/// Where a partition's folder will be after a move.
#[derive(Debug, Clone)]
pub(crate) struct Destination {
    place: Place,
    pub(crate) path: PathBuf,
}

impl RealDisk {
    /// The log directory that holds a partition's folder, if this disk [joins](crate::join_log_directories) directories.
    pub fn directory_of(&self, partition: &str) -> Option<&Path> {
        let spread = self.spread.as_ref()?;
        Some(spread.disks[spread.disk_of(partition)?].path())
    }

    /// That directory's `directory.id`.
    pub fn directory_id_of(&self, partition: &str) -> Option<Uuid> {
        let spread = self.spread.as_ref()?;
        spread.ids[spread.disk_of(partition)?]
    }

    /// How often a folder was created, renamed or moved.
    pub fn placements(&self) -> u64 {
        self.spread.as_ref().map_or(0, |spread| spread.placements())
    }

    /// Names the log directory in which a partition's folder is created next, if that is one of this disk's.
    pub fn prefer_directory(&self, partition: &str, directory: &Path) {
        if let Some((spread, disk)) = self.part_at(directory) {
            spread.prefer(partition, disk);
        }
    }

    /// Whether the renames that end a move are still queued.
    pub fn is_moving(&self) -> bool {
        !self.renames().lock().is_empty()
    }

    fn part_at(&self, directory: &Path) -> Option<(&Spread, usize)> {
        let spread = self.spread.as_deref()?;
        Some((spread, spread.disks.iter().position(|disk| disk.path() == directory)?))
    }

    /// Finds a place for a partition in another log directory.
    pub(crate) fn destination(&self, partition: &str, directory: &Path) -> io::Result<Destination> {
        let (spread, disk) = self.part_at(directory).ok_or(io::ErrorKind::NotFound)?;
        let place = spread.free_place(disk, partition)?;
        std::fs::create_dir_all(spread.path_at(place, ""))?;
        Ok(Destination { place, path: spread.path_at(place, partition) })
    }

    /// From now on a partition is in the folder that is renamed from one of `earlier` to the next, and then to its destination.
    /// It may only be read until [`RealDisk::end_move`].
    pub(crate) fn begin_move(&self, partition: &str, earlier: [PathBuf; 2], to: &Destination) {
        self.renames().lock().insert(to.path.clone(), earlier);
        if let Some(spread) = &self.spread {
            spread.moved(partition, to.place);
        }
    }

    pub(crate) fn end_move(&self, to: &Destination) {
        self.renames().lock().remove(&to.path);
    }
}
