//! `.kafka_cleanshutdown`: marks a clean shutdown, after which nothing needs to be scanned.

use serde::Deserialize;

use super::SIZE_MAX;
use crate::LogError;
use crate::disk::{Disk, read_whole, replace};

/// The file's name, in the data directory.
pub const NAME: &str = ".kafka_cleanshutdown";

/// A clean shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct CleanShutdown {
    /// The broker epoch of the process that stopped (KIP-966), if it is known.
    pub broker_epoch: Option<i64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    broker_epoch: Option<i64>,
}

/// Parses the file. The shutdown was clean whatever it contains.
pub fn decode(bytes: &[u8]) -> CleanShutdown {
    let content: Option<Content> = serde_json::from_slice(bytes).ok();
    CleanShutdown { broker_epoch: content.and_then(|content| content.broker_epoch) }
}

/// Encodes the file.
pub fn encode(shutdown: CleanShutdown) -> Vec<u8> {
    let epoch = shutdown.broker_epoch.unwrap_or(-1);
    format!("{{\"version\":0,\"brokerEpoch\":{epoch}}}").into_bytes()
}

/// Marks all logs as closed. This is the last thing that a process does.
pub fn note<D: Disk>(disk: &D, shutdown: CleanShutdown) -> Result<(), LogError> {
    replace(disk, NAME, &encode(shutdown)).map_err(LogError::io(NAME, "replace it"))
}

/// Reads the file, if it exists.
pub(crate) fn load<D: Disk>(disk: &D) -> Result<Option<CleanShutdown>, LogError> {
    let bytes = read_whole(disk, NAME, SIZE_MAX).map_err(LogError::io(NAME, "read it"))?;
    Ok(bytes.map(|bytes| decode(&bytes)))
}

/// Reads the file and durably removes it, so that a later crash counts as unclean. Returns `None` if it does
/// not exist.
pub fn take<D: Disk>(disk: &D) -> Result<Option<CleanShutdown>, LogError> {
    let Some(shutdown) = load(disk)? else { return Ok(None) };
    disk.remove(NAME).map_err(LogError::io(NAME, "remove it"))?;
    disk.sync_directory("").map_err(LogError::io("", "sync the data directory"))?;
    Ok(Some(shutdown))
}
