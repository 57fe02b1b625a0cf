//! `OFFSET.snapshot`: a log's producer state as of the records below this offset (KIP-98).
//!
//! One is written when a segment rolls and when the log is closed. Opening a log loads the newest usable
//! snapshot and replays the batches after it. See [`LogProducers`](crate::LogProducers).

use highwater_core::Offset;
use highwater_core::producer::Snapshot;

use crate::disk::{Disk, join, read_whole, replace_soon};
use crate::{Damage, LogError};

const SUFFIX: &str = ".snapshot";

/// The maximum snapshot size, enough for a million producers at 46 bytes each.
const SIZE_MAX: u64 = 64 << 20;

const ADVICE: &str = "Remove it: the state is rebuilt from an older snapshot and the log.";

/// The name of the file.
pub fn name(offset: Offset) -> String {
    format!("{offset:020}{SUFFIX}")
}

/// Parses the offset from a file name.
pub fn parse_name(name: &str) -> Option<Offset> {
    let digits = name.strip_suffix(SUFFIX)?;
    let is_number = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_number)
}

/// The snapshots in the directory of a log, oldest first.
pub fn list<D: Disk>(disk: &D, directory: &str) -> Result<Vec<Offset>, LogError> {
    super::list(disk, directory, parse_name)
}

/// Loads a snapshot.
///
/// # Errors
/// If it is damaged or missing.
pub fn load<D: Disk>(disk: &D, directory: &str, offset: Offset) -> Result<Snapshot, LogError> {
    let path = join(directory, &name(offset));
    let damage = |found: String| Damage::new(&path, found, "a producer snapshot of version 1", ADVICE).into();
    let bytes = match read_whole(disk, &path, SIZE_MAX) {
        Err(error) if error.kind() == std::io::ErrorKind::FileTooLarge => {
            return Err(damage(error.to_string()));
        }
        read => read.map_err(LogError::io(&path, "read it"))?,
    };
    let bytes = bytes.ok_or_else(|| damage("no file".to_owned()))?;
    Snapshot::decode(&bytes).map_err(|error| damage(error.to_string()))
}

/// Writes a snapshot durably. During a deferral ([`Disk::begin_deferral`]) it is not durable until the
/// deferral ends. A crash before then may leave a partial file, which fails validation.
pub fn save<D: Disk>(disk: &D, directory: &str, offset: Offset, snapshot: &Snapshot) -> Result<(), LogError> {
    let path = join(directory, &name(offset));
    replace_soon(disk, &path, &snapshot.encode()).map_err(LogError::io(&path, "replace it"))
}

/// Removes these snapshots durably. During a deferral the removal is not durable until the deferral ends.
pub fn remove<D: Disk>(disk: &D, directory: &str, offsets: &[Offset]) -> Result<(), LogError> {
    if offsets.is_empty() {
        return Ok(());
    }
    for offset in offsets {
        let path = join(directory, &name(*offset));
        match disk.remove(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(LogError::io(&path, "remove it")(error));
            }
            _ => {}
        }
    }
    disk.sync_directory_soon(directory).map_err(LogError::io(directory, "sync the directory"))
}
