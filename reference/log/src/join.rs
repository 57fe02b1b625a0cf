//! Joins the log directories of a node into one disk.
//!
//! The main directory holds the metadata log and the checkpoints of all partitions. The directories fail as a unit: a node that
//! started without one would serve its partitions as empty.

use std::collections::BTreeMap;

use highwater_core::Uuid;

use crate::disk::{Disk, RealDisk, spread};
use crate::files::meta_properties::MetaProperties;
use crate::files::offsets::{self, HIGH_WATERMARKS, LOG_STARTS, RECOVERY_POINTS};
use crate::files::{clean_shutdown, log_directories, uuid};
use crate::{LogError, METADATA};

const CHECKPOINTS: [&str; 3] = [LOG_STARTS, HIGH_WATERMARKS, RECOVERY_POINTS];

/// Returns one disk that spans `main` and `others`, each given with its `meta.properties`.
///
/// # Errors
/// If a directory is missing or belongs to another node, or a partition is in two directories. The message
/// names the directory, and nothing is changed.
pub fn join_directories(
    (main, identity): &(RealDisk, MetaProperties),
    others: &[(RealDisk, MetaProperties)],
    main_takes_partitions: bool,
) -> Result<RealDisk, String> {
    let known = log_directories::load(main).map_err(in_directory(main))?;
    let mut now = known.clone();
    now.members = BTreeMap::new();
    for (disk, found) in others {
        let id = check(disk, found, identity).map_err(in_directory(disk))?;
        if now.members.insert(id, disk.path().display().to_string()).is_some()
            || identity.directory_id == Some(id)
        {
            return Err(in_directory(disk)(
                "another directory has the same directory.id. Format each directory; do not copy meta.properties.",
            ));
        }
        let is_new = !known.members.contains_key(&id);
        if has_checkpoints(disk)
            || (is_new && !spread::partitions(disk).map_err(in_directory(disk))?.is_empty())
        {
            now.adopted.insert(id);
        }
    }
    if let Some((id, path)) = known.members.iter().find(|(id, _)| !now.members.contains_key(id)) {
        return Err(format!(
            "the log directory {path} (directory.id {}) is missing. Mount it and list it in log.dirs; the main \
             directory goes first, or in metadata.log.dir. If its partitions were moved to the others, delete its \
             `member` line from {}. If it is lost, reformat the whole node to copy from other replicas.",
            uuid::format(*id),
            main.path().join(log_directories::NAME).display()
        ));
    }
    if others.is_empty() && now.adopted.is_empty() {
        return Ok(main.clone());
    }
    let others: Vec<RealDisk> = others.iter().map(|(disk, _)| disk.clone()).collect();
    let joined = main
        .spanning(&others, main_takes_partitions, now.adopted.iter().copied().collect())
        .map_err(|error| format!("log.dirs: {error}"))?;
    if now != known {
        log_directories::save(main, &now).map_err(in_directory(main))?;
    }
    // Point each one back at the main directory, so that none can start as the main one with an empty
    // metadata log.
    let mut back = log_directories::LogDirectories::default();
    back.members.extend(identity.directory_id.map(|id| (id, main.path().display().to_string())));
    for other in &others {
        log_directories::save(other, &back).map_err(in_directory(other))?;
        move_checkpoints(other, main).map_err(in_directory(other))?;
    }
    Ok(joined)
}

fn in_directory<E: std::fmt::Display>(disk: &RealDisk) -> impl Fn(E) -> String {
    move |error| format!("{}: {error}", disk.path().display())
}

/// Checks that an additional directory can belong to this node, and returns its id.
fn check(disk: &RealDisk, found: &MetaProperties, identity: &MetaProperties) -> Result<Uuid, String> {
    crate::directory::check(found, &identity.cluster_id, identity.node_id)
        .map_err(|error| error.to_string())?;
    if disk.path().join(METADATA).exists() {
        return Err(format!(
            "found {METADATA} here. Set metadata.log.dir to this directory, or list it first in log.dirs."
        ));
    }
    let known = log_directories::load(disk).map_err(|error| error.to_string())?;
    if let Some((_, path)) = known.members.iter().find(|(id, _)| identity.directory_id != Some(**id)) {
        return Err(format!(
            "its main directory {path} is missing. Mount it, and set metadata.log.dir to it or list it first in \
             log.dirs. If it is lost, reformat the whole node to copy from other replicas."
        ));
    }
    let cure = "Add the line directory.id= with an id from `highwater storage random-uuid`.";
    found.directory_id.ok_or_else(|| format!("meta.properties has no directory.id. {cure}"))
}

fn has_checkpoints(disk: &RealDisk) -> bool {
    CHECKPOINTS.iter().any(|name| disk.path().join(name).exists())
}

/// Merges the checkpoints that Kafka keeps in each directory into the main one. Safe to repeat after a crash.
fn move_checkpoints(from: &RealDisk, main: &RealDisk) -> Result<(), LogError> {
    let was_clean = clean_shutdown::take(from)?.is_some();
    if !has_checkpoints(from) {
        return Ok(());
    }
    if !was_clean {
        clean_shutdown::take(main)?;
    }
    let held = spread::partitions(from).map_err(LogError::io("", "list the directory"))?;
    for name in CHECKPOINTS.into_iter().filter(|name| from.path().join(name).exists()) {
        let mut merged = offsets::load(main, name)?;
        merged.extend(
            offsets::load(from, name)?.into_iter().filter(|(log, _)| held.binary_search(log).is_ok()),
        );
        offsets::save(main, name, &merged)?;
        from.remove(name).map_err(LogError::io(name, "remove it"))?;
    }
    from.sync_directory("").map_err(LogError::io("", "sync the directory"))
}
