//! Compares the configured directories with those that the node had when it last ran.
//!
//! A directory may leave once it is drained, and a new one may be formatted in its place. Any other that is missing is probably
//! not mounted, and a node that started without it would serve its partitions as empty.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::Uuid;

use super::{Checkpoints, Folders, MainDirectory, in_directory};
use crate::METADATA;
use crate::disk::RealDisk;
use crate::files::log_directories::{self, LogDirectories};
use crate::files::uuid;

/// Each directory's `log-directories`, as found and as it should be.
pub(super) struct Members {
    found: Vec<LogDirectories>,
    wanted: Vec<LogDirectories>,
}

impl Members {
    /// Fails if a directory is missing.
    pub(super) fn read(
        disks: &[RealDisk],
        ids: &[Option<Uuid>],
        folders: &Folders,
        checkpoints: &Checkpoints,
        purpose: MainDirectory,
        warnings: &mut Vec<String>,
    ) -> Result<Self, String> {
        let load = |disk| log_directories::load(disk).map_err(in_directory(disk));
        let found = disks.iter().map(load).collect::<Result<Vec<_>, _>>()?;
        let known: BTreeMap<Uuid, String> = found.iter().flat_map(|file| file.members.clone()).collect();
        let mut adopted: BTreeSet<Uuid> = found.iter().flat_map(|file| file.adopted.clone()).collect();
        let paths: Vec<String> = disks.iter().map(|disk| disk.path().display().to_string()).collect();
        for (id, path) in known.iter().filter(|(id, _)| !ids.contains(&Some(**id))) {
            let directory = format!("the log directory {path} (directory.id {})", uuid::format(*id));
            let lacking = lacking(&disks[0], folders, checkpoints, purpose)?;
            if paths.contains(path) {
                warnings.push(format!("{directory} was replaced by one with another id"));
            } else if lacking.as_ref().is_some_and(Vec::is_empty) {
                warnings.push(format!("{directory} was drained, and is no longer used"));
            } else {
                let listing = disks.iter().zip(&found).filter(|(_, file)| file.members.contains_key(id));
                return Err(missing(&directory, lacking, listing.map(|(disk, _)| disk)));
            }
            // Earlier versions did not list the main directory's id as adopted.
            adopted.extend((!checkpoints.was_used(0)).then_some(*id));
        }
        adopted.extend(ids.iter().skip(1).flatten());
        let member = |index: usize| Some((ids[index]?, paths[index].clone()));
        let mut back = LogDirectories { members: member(0).into_iter().collect(), adopted: adopted.clone() };
        back.adopted.extend(ids[0]);
        let mut wanted = vec![back; disks.len()];
        adopted.retain(|id| Some(*id) != ids[0]);
        wanted[0] = LogDirectories { members: (1..disks.len()).filter_map(member).collect(), adopted };
        Ok(Self { found, wanted })
    }

    /// See [`Disk::adopted_directories`](crate::disk::Disk::adopted_directories).
    pub(super) fn adopted(&self) -> Vec<Uuid> {
        self.wanted[0].adopted.iter().copied().collect()
    }

    pub(super) fn save(&self, disks: &[RealDisk]) -> Result<(), String> {
        for ((disk, found), wanted) in disks.iter().zip(&self.found).zip(&self.wanted) {
            if found != wanted {
                log_directories::save(disk, wanted).map_err(in_directory(disk))?;
            }
        }
        Ok(())
    }
}

/// The node's logs that are in none of these directories, if that is known.
fn lacking(
    main: &RealDisk,
    folders: &Folders,
    checkpoints: &Checkpoints,
    purpose: MainDirectory,
) -> Result<Option<Vec<String>>, String> {
    let lacks_metadata = purpose.needs_metadata && !crate::has_metadata(main).map_err(in_directory(main))?;
    let lacks = |log: &String| if log == METADATA { lacks_metadata } else { folders.holder(log).is_none() };
    Ok(checkpoints.all_logs().map(|logs| logs.into_keys().filter(lacks).collect()))
}

fn missing<'a>(
    directory: &str,
    lacking: Option<Vec<String>>,
    listing: impl Iterator<Item = &'a RealDisk>,
) -> String {
    let with = match lacking.as_deref() {
        Some([only]) => format!(", and so is {only}"),
        Some([first, rest @ ..]) => format!(", and so are {first} and {} more logs", rest.len()),
        _ => String::new(),
    };
    let files = listing.map(|disk| disk.path().join(log_directories::NAME).display().to_string());
    format!(
        "{directory} is missing{with}. Mount it and list it in log.dirs; the main directory goes first, or in \
         metadata.log.dir. If it is lost, format an empty directory at the same path. To start without it, delete its \
         `member` line from {}.",
        files.collect::<Vec<_>>().join(" and ")
    )
}
