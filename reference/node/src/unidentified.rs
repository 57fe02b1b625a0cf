//! Partition directories without a topic id in `partition.metadata`.
//!
//! They come from a crash during creation, from Kafka before 2.8, or from an incomplete restore. Their
//! records are never deleted. As in Kafka, a node with a quorum sets the directory aside, and a broker on
//! ZooKeeper gives it the id of the topic with that name.

use highwater_core::Uuid;
use highwater_log::disk::{Disk, File, join};
use highwater_log::{DataDirectory, PartitionDirectory};

use crate::ports::{Fatal, Ports};

/// The outcome for directories that had no topic id at startup.
#[derive(Debug, Default)]
pub(crate) struct Unidentified {
    /// Directories that get their id once the metadata is known.
    pub(crate) waiting: Vec<PartitionDirectory>,
    /// Whether records were set aside, so the broker no longer has everything it had at shutdown.
    pub(crate) lacks_records: bool,
}

/// Removes the empty directories among `partitions`, and sets aside those that cannot be adopted.
pub(crate) fn sort_out<D: Disk>(
    directory: &mut DataDirectory<D>,
    partitions: &[PartitionDirectory],
    on_zookeeper: bool,
    ports: &mut Ports,
) -> Result<Unidentified, Fatal> {
    let (mut found, mut empty) = (Unidentified::default(), Vec::new());
    for partition in partitions.iter().filter(|partition| partition.topic_id.is_none()) {
        let name = partition.name();
        if !has_records(directory.disk(), &name).map_err(|error| Fatal::new(&name, error))? {
            empty.push(name);
        } else if on_zookeeper && directory.is_recorded(&name) {
            // Leftovers of a failed deletion are in no checkpoint, and must not become part of a new topic.
            found.waiting.push(partition.clone());
        } else {
            set_aside(directory, &name, ports)?;
            found.lacks_records = true;
        }
    }
    directory.remove(&empty.iter().map(String::as_str).collect::<Vec<_>>())?;
    Ok(found)
}

/// Renames a directory to `NAME.RANDOM-stray`, and logs how to restore it.
pub(crate) fn set_aside<D: Disk>(
    directory: &mut DataDirectory<D>,
    name: &str,
    ports: &mut Ports,
) -> Result<(), Fatal> {
    let stray = directory.set_aside(name, Uuid(ports.dice.roll().into()))?;
    ports.report(format!(
        "{name} has no topic id in partition.metadata: its records are kept in {stray}, and not served. If no other replica has \
         them, stop the node, copy the topic's partition.metadata into that directory, and rename it back"
    ));
    Ok(())
}

fn has_records<D: Disk>(disk: &D, name: &str) -> std::io::Result<bool> {
    for file in disk.list(name)?.iter().filter(|file| file.contains(".log")) {
        if disk.open(&join(name, file))?.size()? > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}
