//! Opens the data directories of a server.

use std::path::Path;

use highwater_core::NodeId;
use highwater_log::disk::RealDisk;
use highwater_log::files::meta_properties::{self, MetaProperties};

use crate::config::ServerConfig;
use crate::zookeeper;

/// Returns all directories joined as one disk, and the identity of the main one.
pub(crate) fn open(config: &ServerConfig) -> Result<(RealDisk, MetaProperties), String> {
    let main = open_one(&config.log_directory)?;
    let others = config.directories().skip(1).map(open_one).collect::<Result<Vec<_>, _>>()?;
    let takes_partitions = config.partition_directories().any(|directory| directory == config.log_directory);
    Ok((highwater_log::join_directories(&main, &others, takes_partitions)?, main.1))
}

/// Formats a directory on first use. A broker on ZooKeeper only learns its cluster id at startup, so it
/// cannot be formatted in advance.
pub(crate) fn format_if_new(directory: &Path, node_id: NodeId, cluster_id: &str) -> Result<(), String> {
    let place = directory.display();
    let told = |why: String| format!("{place}: {why}");
    std::fs::create_dir_all(directory).map_err(|error| told(error.to_string()))?;
    let disk = RealDisk::open(directory);
    let disk = disk.map_err(|error| told(format!("{error}. {}", highwater_log::cure(&error))))?;
    if let Some(found) = meta_properties::load(&disk).map_err(|error| told(error.to_string()))? {
        if found.cluster_id == cluster_id {
            return Ok(());
        }
        return Err(told(format!(
            "found the cluster id {}, but ZooKeeper has {cluster_id}. Set log.dirs to another directory, or correct zookeeper.connect.",
            found.cluster_id
        )));
    }
    let identity = MetaProperties {
        cluster_id: cluster_id.to_owned(),
        node_id,
        directory_id: Some(zookeeper::random_uuid()),
    };
    meta_properties::save(&disk, &identity).map_err(|error| told(error.to_string()))
}

/// Opens one directory, which must be formatted.
fn open_one(directory: &Path) -> Result<(RealDisk, MetaProperties), String> {
    let place = directory.display();
    let format = "Format it with `highwater storage format`, or set log.dirs to another directory.";
    if !directory.join(meta_properties::NAME).exists() {
        return Err(format!(
            "{place}: found no {}, expected a formatted directory. {format}",
            meta_properties::NAME
        ));
    }
    let disk = RealDisk::open(directory)
        .map_err(|error| format!("{place}: {error}. {}", highwater_log::cure(&error)))?;
    match meta_properties::load(&disk) {
        Ok(Some(identity)) => Ok((disk, identity)),
        Ok(None) => Err(format!("{place}: found nothing. {format}")),
        Err(error) => Err(format!("{place}: {error}")),
    }
}
