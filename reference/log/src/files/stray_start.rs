//! `log-start-offset`: the start offset of a log that was set aside, in its own directory. The data directory's checkpoints go by
//! name, and the name may pass to another topic. Without this file, deleted records would return with the log.

use highwater_core::Offset;

use crate::LogError;
use crate::disk::{Disk, join, replace};

/// The file's name, in the directory of the log.
pub(crate) const NAME: &str = "log-start-offset";

/// Writes the file, unless no record was deleted.
pub(crate) fn save<D: Disk>(disk: &D, directory: &str, start: Offset) -> Result<(), LogError> {
    if start == 0 {
        return Ok(());
    }
    let path = join(directory, NAME);
    replace(disk, &path, format!("{start}\n").as_bytes()).map_err(LogError::io(&path, "replace it"))
}

pub(crate) fn load<D: Disk>(disk: &D, directory: &str) -> Result<Option<Offset>, LogError> {
    let advice = "Remove it: the log then starts with its first segment.";
    super::load(disk, &join(directory, NAME), super::decode_offset, "an offset", advice)
}

pub(crate) fn remove<D: Disk>(disk: &D, directory: &str) -> Result<(), LogError> {
    let path = join(directory, NAME);
    disk.remove(&path).map_err(LogError::io(&path, "remove it"))?;
    disk.sync_directory(directory).map_err(LogError::io(directory, "sync the directory"))
}
