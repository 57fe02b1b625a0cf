//! The files that hold one number: `acceptedEpoch`, `currentEpoch`, `myid`.
//!
//! A number is replaced atomically, by a rename. ZooKeeper had a bug where it refused to start after a crash
//! between the write and the rename (ZOOKEEPER-4269). Nothing was promised on the basis of a file that was
//! never renamed, so it is ignored here.

use highwater_core::ServerId;
use highwater_log::LogError;
use highwater_log::disk::{self, Disk};

use super::{damaged, io};

const ACCEPTED: &str = "version-2/acceptedEpoch";
const CURRENT: &str = "version-2/currentEpoch";
const MYID: &str = "myid";

/// The maximum size of these files.
const SIZE_MAX: u64 = 4 << 10;

/// Loads the accepted and current epochs. Each is `None` if its file is missing.
pub(crate) fn load<D: Disk>(disk: &D) -> Result<(Option<u32>, Option<u32>), LogError> {
    Ok((read(disk, ACCEPTED)?, read(disk, CURRENT)?))
}

/// Makes the accepted epoch durable.
pub(crate) fn save_accepted<D: Disk>(disk: &D, epoch: u32) -> Result<(), LogError> {
    disk::replace(disk, ACCEPTED, epoch.to_string().as_bytes()).map_err(io(ACCEPTED, "replace it"))
}

/// Makes the current epoch durable.
pub(crate) fn save_current<D: Disk>(disk: &D, epoch: u32) -> Result<(), LogError> {
    disk::replace(disk, CURRENT, epoch.to_string().as_bytes()).map_err(io(CURRENT, "replace it"))
}

/// Rejects a directory that belongs to another server.
pub(crate) fn check_myid<D: Disk>(disk: &D, id: ServerId) -> Result<(), LogError> {
    match read::<D, u8>(disk, MYID)? {
        Some(found) if found != id.0 => Err(damaged(
            MYID,
            None,
            found.to_string(),
            format!("{}, this server's configured id", id.0),
            "Give each server its own dataDir, or correct myid.",
        )),
        _ => Ok(()),
    }
}

fn read<D: Disk, N: std::str::FromStr>(disk: &D, path: &str) -> Result<Option<N>, LogError> {
    let Some(bytes) = disk::read_whole(disk, path, SIZE_MAX).map_err(io(path, "read it"))? else {
        return Ok(None);
    };
    // `myid` is written by hand. Bytes that are not text appear in the error below.
    let text =
        highwater_text::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    let number = text.trim_start().lines().next().and_then(|line| line.trim().parse().ok());
    number.map(Some).ok_or_else(|| {
        let advice =
            "Write the id that the other servers use for this one, or start it with an empty directory.";
        damaged(path, None, format!("{text:?}"), "a number", advice)
    })
}
