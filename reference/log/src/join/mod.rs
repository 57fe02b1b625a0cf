//! Joins the log directories of a node into one disk.
//!
//! The main directory holds the metadata log. Every directory holds the checkpoints of all partitions and the clean shutdown
//! marker, so Kafka finds its own entries in each, and a partition keeps its offsets when it is moved. Everything is checked
//! before anything is changed.

mod checkpoints;
mod folders;
mod members;

use highwater_core::Uuid;

use crate::METADATA;
use crate::disk::{RealDisk, spread};
use crate::files::meta_properties::MetaProperties;
use checkpoints::Checkpoints;
pub(crate) use checkpoints::is_in_every_directory;
use folders::Folders;
use members::Members;

/// What a node's main directory is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct MainDirectory {
    /// Whether it is one of `log.dirs`.
    pub takes_partitions: bool,
    /// Whether the node is a controller. A broker can fetch its metadata log again.
    pub needs_metadata: bool,
}

impl Default for MainDirectory {
    fn default() -> Self {
        Self { takes_partitions: true, needs_metadata: true }
    }
}

/// [`join_log_directories`] for a controller, without the warnings.
///
/// # Errors
/// As for [`join_log_directories`].
pub fn join_directories(
    main: &(RealDisk, MetaProperties),
    others: &[(RealDisk, MetaProperties)],
    main_takes_partitions: bool,
) -> Result<RealDisk, String> {
    let purpose = MainDirectory { takes_partitions: main_takes_partitions, ..MainDirectory::default() };
    join_log_directories(main, others, purpose).map(|(disk, _)| disk)
}

/// Returns one disk that spans `main` and `others`, each given with its `meta.properties`, and warnings for the operator.
///
/// # Errors
/// If a directory with logs is missing, one belongs to another node, or a partition is in two. The message names the
/// directory, and nothing is changed.
pub fn join_log_directories(
    (main, identity): &(RealDisk, MetaProperties),
    others: &[(RealDisk, MetaProperties)],
    purpose: MainDirectory,
) -> Result<(RealDisk, Vec<String>), String> {
    let (mut disks, mut ids) = (vec![main.clone()], vec![identity.directory_id]);
    for (disk, found) in others {
        let id = check(disk, found, identity).map_err(in_directory(disk))?;
        if ids.contains(&Some(id)) {
            return Err(in_directory(disk)(
                "another directory has the same directory.id. Format each directory; do not copy meta.properties.",
            ));
        }
        disks.push(disk.clone());
        ids.push(Some(id));
    }
    let in_setting = |error| format!("log.dirs: {error}");
    spread::nested(&disks).map_err(in_setting)?;
    let folders = Folders::read(&disks)?;
    let checkpoints = Checkpoints::read(&disks, purpose)?;
    let mut warnings = Vec::new();
    let members = Members::read(&disks, &ids, &folders, &checkpoints, purpose, &mut warnings)?;
    // Nothing has been modified until this point.
    members.save(&disks)?;
    checkpoints.save(&disks, &folders)?;
    folders.tidy(&disks, &checkpoints, &mut warnings)?;
    let joined = main.spanning(&disks[1..], ids, purpose.takes_partitions, members.adopted());
    Ok((joined.map_err(in_setting)?, warnings))
}

fn in_directory<E: std::fmt::Display>(disk: &RealDisk) -> impl Fn(E) -> String {
    move |error| format!("{}: {error}", disk.path().display())
}

/// Checks that an additional directory can belong to this node, and returns its id.
fn check(disk: &RealDisk, found: &MetaProperties, identity: &MetaProperties) -> Result<Uuid, String> {
    crate::directory::check(found, &identity.cluster_id, identity.node_id)
        .map_err(|error| error.to_string())?;
    if crate::has_metadata(disk).map_err(|error| error.to_string())? {
        return Err(format!(
            "found {METADATA} here. Set metadata.log.dir to this directory, or list it first in log.dirs."
        ));
    }
    let advice = "Add the line directory.id= with an id from `highwater storage random-uuid`.";
    found.directory_id.ok_or_else(|| format!("meta.properties has no directory.id. {advice}"))
}
