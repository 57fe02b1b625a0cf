//! `partition.metadata`: the topic whose log a directory holds.

use highwater_core::Uuid;

use super::{SIZE_MAX, uuid};
use crate::disk::{Disk, File, join, read_whole};
use crate::{Damage, LogError};

/// The file's name, in the directory of the log.
pub const NAME: &str = "partition.metadata";

/// Parses the file, or describes what was found instead.
pub fn decode(bytes: &[u8]) -> Result<Uuid, String> {
    let text = std::str::from_utf8(bytes).map_err(|_| "invalid UTF-8".to_owned())?;
    let mut lines = text.lines();
    let mut field = |name: &str| {
        let line = lines.next().unwrap_or_default();
        let value = line.strip_prefix(name).and_then(|rest| rest.strip_prefix(':'));
        value.map(|value| value.trim().to_owned()).ok_or_else(|| format!("the line {line:?}"))
    };
    let version = field("version")?;
    if version != "0" {
        return Err(format!("version {version:?}"));
    }
    let topic = field("topic_id")?;
    uuid::parse(&topic).filter(|id| *id != Uuid::ZERO).ok_or_else(|| format!("topic_id {topic:?}"))
}

/// Encodes the file.
pub fn encode(topic: Uuid) -> Vec<u8> {
    format!("version: 0\ntopic_id: {}", uuid::format(topic)).into_bytes()
}

/// The text before the topic id.
const FRONT: &str = "version: 0\ntopic_id: ";
/// The length of an id in characters.
const ID_LENGTH: usize = 22;

/// Whether this could be a torn write: a prefix of a valid file, followed by any number of zeros.
fn is_torn(bytes: &[u8]) -> bool {
    let written = bytes.len() - bytes.iter().rev().take_while(|byte| **byte == 0).count();
    match bytes[..written].strip_prefix(FRONT.as_bytes()) {
        None => FRONT.as_bytes().starts_with(&bytes[..written]),
        Some(id) => {
            let is_of_an_id = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
            id.len() < ID_LENGTH && id.iter().all(is_of_an_id)
        }
    }
}

/// Loads the file. Returns `None` if it is missing or was torn by a crash, which is safe because it becomes
/// durable before the rest of the log.
pub fn load<D: Disk>(disk: &D, directory: &str) -> Result<Option<Uuid>, LogError> {
    let path = join(directory, NAME);
    let bytes = read_whole(disk, &path, SIZE_MAX).map_err(LogError::io(&path, "read it"))?;
    let Some(bytes) = bytes.filter(|bytes| !is_torn(bytes)) else { return Ok(None) };
    let decoded = decode(&bytes).map_err(|found| {
        let advice =
            "Restore the file, or remove the directory so that the replica is copied from the leader again.";
        Damage::new(&path, found, "version: 0 and the topic_id", advice)
    })?;
    Ok(Some(decoded))
}

/// Writes the file in a directory that has none. It becomes durable with the log's first flush.
pub fn save<D: Disk>(disk: &D, directory: &str, topic: Uuid) -> Result<(), LogError> {
    let path = join(directory, NAME);
    let file = disk.create(&path).map_err(LogError::io(&path, "create it"))?;
    file.write_at(0, &encode(topic)).map_err(LogError::io(&path, "write it"))
}

/// Syncs the file if it exists, but not its directory entry. The sync may be deferred.
pub(crate) fn sync_soon<D: Disk>(disk: &D, directory: &str) -> Result<(), LogError> {
    let path = join(directory, NAME);
    match disk.open(&path) {
        Ok(file) => file.sync_soon().map_err(LogError::io(&path, "sync it")),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(LogError::io(&path, "open it")(error)),
    }
}
