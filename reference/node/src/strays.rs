//! Logs that the metadata does not assign to this broker. The metadata may be what is wrong: lost, or restored from an older
//! copy. So a log is deleted only if the broker saw its topic deleted or its replica moved away. Any other is set aside, as in
//! Kafka, and is taken back if the metadata assigns it again.

use highwater_core::Uuid;
use highwater_log::DataDirectory;
use highwater_log::disk::Disk;

use crate::ports::{Fatal, Ports};

/// Renames the directories of logs, each given with its topic's id, to `NAME.ID-stray`.
pub(crate) fn set_aside<D: Disk>(
    directory: &mut DataDirectory<D>,
    logs: &[(String, Uuid)],
    ports: &mut Ports,
) -> Result<(), Fatal> {
    let logs: Vec<_> = logs.iter().map(|(name, topic)| (name.as_str(), *topic)).collect();
    for ((name, _), stray) in logs.iter().zip(directory.set_all_aside(&logs)?) {
        ports.report(format!(
            "the metadata does not assign {name} with this topic id to this broker: its records are kept in {stray}, and not \
             served. Remove that directory if the topic was deleted or moved; restore the metadata if it was lost"
        ));
    }
    Ok(())
}

/// Gives a stray log its name again, if this partition has one. Returns whether it had.
pub(crate) fn take_back<D: Disk>(
    directory: &mut DataDirectory<D>,
    name: &str,
    topic: Uuid,
    ports: &mut Ports,
) -> Result<bool, Fatal> {
    let Some(stray) = directory.take_back(name, topic)? else { return Ok(false) };
    ports.report(format!("the metadata assigns {stray} to this broker: renamed it to {name}"));
    Ok(true)
}
