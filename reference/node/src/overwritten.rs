//! Handles data directories in which a client's topic called `__cluster_metadata` replaced the metadata log.
//!
//! Earlier versions allowed that name. Creating the topic replaced the log's first segment and left the
//! topic's id in `partition.metadata`. The node fetches the metadata again if another node has it. If none
//! does, the topics are lost from the metadata, and their logs become strays.

use highwater_core::Uuid;
use highwater_core::batch::{BatchHeader, HEADER_SIZE};
use highwater_log::disk::{Disk, File, join};
use highwater_log::files::partition_metadata;
use highwater_log::{LogError, METADATA};

use crate::ports::{Fatal, Ports};

/// Whether a client's topic has ever used the directory of the metadata log.
fn happened<D: Disk>(disk: &D) -> Result<bool, LogError> {
    Ok(partition_metadata::load(disk, METADATA)?.is_some_and(|id| id != Uuid::METADATA))
}

/// Renames segments with a client's records, so that they are not read as metadata.
pub(crate) fn set_records_aside<D: Disk>(disk: &D, ports: &mut Ports) -> Result<(), Fatal> {
    if !happened(disk)? {
        return Ok(());
    }
    let failed = |error| Fatal::new(METADATA, error);
    let mut segments = disk.list(METADATA).map_err(failed)?;
    segments.retain(|name| name.ends_with(".log"));
    let Some(first) = segments.first() else { return Ok(()) };
    let mut front = [0; HEADER_SIZE];
    disk.open(&join(METADATA, first)).and_then(|file| file.read_at(0, &mut front)).map_err(failed)?;
    // A quorum's log begins with a control batch, which no client can write.
    if !BatchHeader::parse(&front).is_ok_and(|header| header.base_offset == 0 && !header.is_control()) {
        return Ok(());
    }
    // Rename the first segment last, so that after a crash it shows that there is more to do.
    for name in segments.iter().rev() {
        let path = join(METADATA, name);
        disk.rename(&path, &format!("{path}.stray"))
            .and_then(|()| disk.sync_directory(METADATA))
            .map_err(failed)?;
        ports.report(format!(
            "{path} held a client's records instead of metadata: renamed it to {name}.stray"
        ));
    }
    Ok(())
}
