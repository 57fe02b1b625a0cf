//! Partition directories that do not say which replica they are.
//!
//! Those without a topic id in `partition.metadata` come from a crash during creation, from Kafka before 2.8, or from an
//! incomplete restore. Their records are never deleted. As in Kafka, a node with a quorum sets the directory aside, and a broker
//! on ZooKeeper gives it the id of the topic with that name.
//!
//! Those with the same topic id and partition as another are copies under different names. The metadata knows the right name.

use std::collections::BTreeMap;

use highwater_core::Uuid;
use highwater_log::disk::Disk;
use highwater_log::{DataDirectory, PartitionDirectory};

use crate::ports::{Fatal, Ports};

/// The directories that were found at startup.
#[derive(Debug, Default)]
pub(crate) struct Sorted {
    /// Directories whose logs can be opened now.
    pub(crate) identified: Vec<PartitionDirectory>,
    /// Directories that are opened or set aside once the metadata is known.
    pub(crate) waiting: Vec<PartitionDirectory>,
    /// Whether the broker no longer has everything it had at shutdown.
    pub(crate) lacks_records: bool,
}

/// Sorts the partition directories. Of those without an id, removes the empty ones and sets aside those that cannot be adopted.
pub(crate) fn sort_out<D: Disk>(
    directory: &mut DataDirectory<D>,
    on_zookeeper: bool,
    ports: &mut Ports,
) -> Result<Sorted, Fatal> {
    let partitions = directory.partitions()?;
    let (mut found, mut empty) = (Sorted::default(), Vec::new());
    for name in directory.forget_missing(&partitions)? {
        ports.report(format!("the directory {name} is gone, with this broker's copy of its records"));
        found.lacks_records = true;
    }
    let mut copies: BTreeMap<_, usize> = BTreeMap::new();
    for partition in &partitions {
        *copies.entry((partition.topic_id, partition.partition)).or_default() += 1;
    }
    for partition in partitions {
        let name = partition.name();
        if partition.topic_id.is_some() {
            directory.restore_start(&name)?;
            let is_alone = copies[&(partition.topic_id, partition.partition)] == 1;
            if is_alone { &mut found.identified } else { &mut found.waiting }.push(partition);
        } else if directory.is_empty(&name)? {
            found.lacks_records |= directory.recorded(&name).recovery_point > 0;
            empty.push(name);
        } else if on_zookeeper && directory.is_recorded(&name) {
            // Leftovers of a failed deletion are in no checkpoint, and must not become part of a new topic.
            found.waiting.push(partition);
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
    let stray = directory.set_aside(name, Uuid(ports.rng.roll().into()))?;
    ports.report(format!(
        "{name} has no topic id in partition.metadata: its records are kept in {stray}, and not served. If no other replica has \
         them, stop the node, copy the topic's partition.metadata into that directory, and rename it back"
    ));
    Ok(())
}
