//! Finds a node's files. After a kill, leaves among them what it could have left, had it died in the middle of a write. After a stop, damages them.

pub(super) mod compaction;
pub(super) mod damage;
pub(super) mod torn;

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use highwater_log::disk::{Disk, File, SimulatedDisk, join, parent, read_whole};
use highwater_log::files::snapshot;

use crate::log_names::zxid;

/// How far below a node's directory its logs are looked for.
const DEPTH: u8 = 4;

/// Larger files are left alone. ZooKeeper preallocates 64 MiB.
const FILE_BYTES_MAX: u64 = 128 << 20;

/// A node's directory.
pub(super) trait Files {
    /// The names in a folder. `None` for anything else.
    fn names(&self, path: &str) -> Option<Vec<String>>;
    /// `None` if it is too large, or no file.
    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>>;
    fn write(&self, path: &str, position: u64, bytes: &[u8]) -> io::Result<()>;
    /// The file survives a power loss.
    fn create(&self, path: &str, bytes: &[u8]) -> io::Result<()>;
    fn remove(&self, path: &str) -> io::Result<()>;
}

impl Files for PathBuf {
    fn names(&self, path: &str) -> Option<Vec<String>> {
        // A link may lead out of the node's directory.
        let entries = fs::read_dir(self.join(path)).ok()?.flatten();
        let own = entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_symlink()));
        Some(own.filter_map(|entry| entry.file_name().into_string().ok()).collect())
    }

    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        let metadata = fs::metadata(self.join(path))?;
        (metadata.is_file() && metadata.len() <= FILE_BYTES_MAX)
            .then(|| fs::read(self.join(path)))
            .transpose()
    }

    fn write(&self, path: &str, position: u64, bytes: &[u8]) -> io::Result<()> {
        OpenOptions::new().write(true).open(self.join(path))?.write_all_at(bytes, position)
    }

    fn create(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        let file = fs::File::create_new(self.join(path))?;
        file.write_all_at(bytes, 0)?;
        file.sync_data()
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        fs::remove_file(self.join(path))
    }
}

impl Files for SimulatedDisk {
    fn names(&self, path: &str) -> Option<Vec<String>> {
        self.list(path).ok()
    }

    fn read(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        read_whole(self, path, FILE_BYTES_MAX)
    }

    fn write(&self, path: &str, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.open(path)?.write_at(position, bytes)
    }

    fn create(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        let file = Disk::create(self, path)?;
        file.write_at(0, bytes)?;
        file.sync()?;
        self.sync_directory(parent(path))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        Disk::remove(self, path)
    }
}

/// The path and the sorted names of each folder that has a name of some kind, unless a folder above it has one.
fn folders_with(files: &dyn Files, is_wanted: fn(&str) -> bool) -> Vec<(String, Vec<String>)> {
    let (mut found, mut waiting) = (Vec::new(), vec![(String::new(), DEPTH)]);
    while let Some((folder, depth)) = waiting.pop() {
        let mut names = files.names(&folder).unwrap_or_default();
        names.sort_unstable();
        if names.iter().any(|name| is_wanted(name)) {
            found.push((folder, names));
        } else if depth > 0 {
            waiting.extend(names.iter().rev().map(|name| (join(&folder, name), depth - 1)));
        }
    }
    found
}

/// The paths of all files.
pub(super) fn paths(files: &dyn Files) -> Vec<String> {
    let (mut found, mut waiting) = (Vec::new(), vec![(String::new(), DEPTH + 1)]);
    while let Some((path, depth)) = waiting.pop() {
        match files.names(&path) {
            Some(names) if depth > 0 => {
                waiting.extend(names.iter().map(|name| (join(&path, name), depth - 1)))
            }
            Some(_) => {}
            None => found.push(path),
        }
    }
    found
}

/// The folder of a controller's snapshots, if they have Kafka's names.
pub(super) fn metadata_folder(files: &dyn Files) -> Option<String> {
    folders_with(files, |name| snapshot::parse_name(name).is_some()).pop().map(|it| it.0)
}

/// A ZooKeeper server's current epoch, if it has accepted a later one.
pub(super) fn outdated_current_epoch(files: &dyn Files) -> Option<u64> {
    let (folder, _) = folders_with(files, |name| name == "acceptedEpoch").pop()?;
    let read = |name| String::from_utf8(files.read(&join(&folder, name)).ok()??).ok()?.trim().parse().ok();
    read("currentEpoch").filter(|current| Some(*current) < read("acceptedEpoch"))
}

/// The first zxids of a server's log files.
pub(super) fn zookeeper_logs(files: &dyn Files) -> BTreeSet<u64> {
    let names = folders_with(files, |name| zxid(name, "log.").is_some()).into_iter().flat_map(|it| it.1);
    names.filter_map(|name| zxid(&name, "log.")).collect()
}

/// The zxids of a server's snapshots, compressed or not. `None` if it has no log with ZooKeeper's name.
pub(super) fn zookeeper_snapshots(files: &dyn Files) -> Option<BTreeSet<u64>> {
    zookeeper_logs(files).first()?;
    let names = folders_with(files, |name| name.starts_with("snapshot.")).into_iter().flat_map(|it| it.1);
    Some(
        names
            .filter_map(|name| zxid(name.trim_end_matches(".gz").trim_end_matches(".snappy"), "snapshot."))
            .collect(),
    )
}

/// Writes these files into a new directory.
#[cfg(test)]
pub(super) fn directory_with(files: &[(&str, &[u8])]) -> highwater_supervisor::Scratch {
    let scratch = highwater_supervisor::Scratch::new("hw-files-").unwrap();
    for (name, bytes) in files {
        let path = scratch.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, bytes).unwrap();
    }
    scratch
}
