//! The folders of a future log.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use highwater_core::Uuid;

use super::{NodeDisk, failed};
use crate::LogError;
use crate::disk::spread::{DELETE, FUTURE, marked};
use crate::disk::{Destination, Disk, NAME_MAX, RealDisk};

/// A move leaves a twentieth of the volume free, or at most this. A node stops if it cannot write its checkpoints.
const RESERVE_MAX: u64 = 256 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FutureFolder {
    pub(super) directory: PathBuf,
    pub(super) partition: String,
    /// `NAME.ID`
    stem: String,
}

fn stem(partition: &str, Uuid(id): Uuid) -> String {
    format!("{partition}.{id:032x}")
}

impl FutureFolder {
    pub(super) fn can_name(partition: &str) -> bool {
        stem(partition, Uuid::ZERO).len() + FUTURE.len() <= NAME_MAX
    }

    pub(super) fn create(directory: &Path, partition: &str, id: Uuid) -> Result<Self, LogError> {
        let folder = Self {
            directory: directory.to_owned(),
            partition: partition.to_owned(),
            stem: stem(partition, id),
        };
        create(&folder.future())?;
        Ok(folder)
    }

    pub(super) fn find(disk: &RealDisk) -> Result<Vec<Self>, LogError> {
        let mut found = Vec::new();
        for part in disk.parts() {
            let names = part.list("").map_err(failed(part.path(), "list it"))?;
            found.extend(names.iter().filter_map(|name| {
                let (partition, stem) =
                    (marked(name, FUTURE)?.to_owned(), name.strip_suffix(FUTURE)?.to_owned());
                Some(Self { directory: part.path().to_owned(), partition, stem })
            }));
        }
        Ok(found)
    }

    fn future(&self) -> PathBuf {
        self.directory.join(format!("{}{FUTURE}", self.stem))
    }

    /// Where the files are until the log has switched to them.
    pub(super) fn incomplete(&self) -> PathBuf {
        self.directory.join(format!("{}{DELETE}", self.stem))
    }

    /// Leaves both folders empty, and the partition without another future log: start-up could not choose between two.
    pub(super) fn prepare(&self, disk: &RealDisk) -> Result<(), LogError> {
        let is_empty = fs::read_dir(self.future()).is_ok_and(|mut files| files.next().is_none());
        let is_stale = |found: &&Self| found.partition == self.partition && !(*found == self && is_empty);
        Self::find(disk)?.iter().filter(is_stale).try_for_each(Self::remove)?;
        if !is_empty {
            create(&self.future())?;
        }
        create(&self.incomplete())
    }

    /// Fails unless this many more bytes fit.
    pub(super) fn check_room(&self, bytes: u64) -> Result<(), LogError> {
        let check = || {
            let volume = rustix::fs::statvfs(&self.directory)?;
            let [total, free] =
                [volume.f_blocks, volume.f_bavail].map(|it| it.saturating_mul(volume.f_frsize));
            let reserve = (total / 20).min(RESERVE_MAX);
            // Some file systems report no size.
            if total == 0 || free.saturating_sub(reserve) >= bytes {
                return Ok(());
            }
            let message =
                format!("{bytes} more bytes are needed, {free} are free, and {reserve} must stay free");
            Err(io::Error::new(io::ErrorKind::StorageFull, message))
        };
        check().map_err(failed(&self.directory, "fit the log into it"))
    }

    pub(super) fn remove(&self) -> Result<(), LogError> {
        let (future, incomplete) = (self.future(), self.incomplete());
        let unless_gone = |result: io::Result<()>| match result {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result.map_err(failed(&future, "remove the directory")),
        };
        unless_gone(fs::remove_dir_all(&incomplete))?;
        // A crash must not leave half of a future log under that name.
        unless_gone(rename(&future, &incomplete))?;
        unless_gone(fs::remove_dir_all(&incomplete))
    }

    /// Makes the copy the partition's folder. Returns the path that the old one gets.
    pub(super) fn queue_renames(&self, disk: &NodeDisk, to: Destination) -> PathBuf {
        let (real, partition, directory) = (disk.inner().clone(), &self.partition, self.directory.clone());
        let old = real.at(partition);
        let deleted = old.with_file_name(format!("{}{DELETE}", self.stem));
        real.begin_move(partition, [self.incomplete(), self.future()], &to);
        for (from, to) in
            [(self.incomplete(), self.future()), (old, deleted.clone()), (self.future(), to.path.clone())]
        {
            disk.queue_move(partition, move || rename(&from, &to));
        }
        disk.queue_move(partition, move || {
            real.end_move(&to);
            // The destination may be in a new subfolder.
            sync(&directory)
        });
        deleted
    }
}

pub(super) fn sync(directory: &Path) -> io::Result<()> {
    fs::File::open(directory)?.sync_all()
}

fn create(path: &Path) -> Result<(), LogError> {
    let created = fs::create_dir(path).and_then(|()| path.parent().map_or(Ok(()), sync));
    created.map_err(failed(path, "create the directory"))
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    to.parent().map_or(Ok(()), sync)
}
