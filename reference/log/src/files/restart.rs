//! `restart-offset`: records that all of a log's records are being dropped, and the offset at which it
//! restarts. It exists only during that operation. If it is found when the log is opened, the operation is
//! completed.

use highwater_core::Offset;

use crate::LogError;
use crate::disk::{Disk, join, replace};

/// The file's name, in the directory of the log.
pub(crate) const NAME: &str = "restart-offset";

/// Records the intent to restart at `start`.
pub(crate) fn intend<D: Disk>(disk: &D, directory: &str, start: Offset) -> Result<(), LogError> {
    let path = join(directory, NAME);
    replace(disk, &path, format!("{start}\n").as_bytes()).map_err(LogError::io(&path, "replace it"))
}

/// Marks the restart as complete.
pub(crate) fn done<D: Disk>(disk: &D, directory: &str) -> Result<(), LogError> {
    let path = join(directory, NAME);
    disk.remove(&path).map_err(LogError::io(&path, "remove it"))?;
    disk.sync_directory(directory).map_err(LogError::io(directory, "sync the directory"))
}

/// Returns the offset of an unfinished restart, if there is one.
pub(crate) fn unfinished<D: Disk>(disk: &D, directory: &str) -> Result<Option<Offset>, LogError> {
    let advice = "Remove the log's directory so that the replica is copied from the leader again.";
    super::load(disk, &join(directory, NAME), super::decode_offset, "an offset", advice)
}
