//! `log-directories`: the other directories of a node that has several. The main one lists all the rest; each of those lists
//! the main one.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::Uuid;

use super::uuid;
use crate::LogError;
use crate::disk::{Disk, replace};

/// The file's name.
pub const NAME: &str = "log-directories";

const VERSION: &str = "version 1";

/// The file's contents.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct LogDirectories {
    /// `member ID PATH`: directories that may hold its logs. The path is for messages.
    pub members: BTreeMap<Uuid, String>,
    /// `adopted ID`: directories that the node has or had. The controller may know replicas by this id (KIP-858), so the
    /// broker registers it.
    pub adopted: BTreeSet<Uuid>,
}

/// Parses the file, or describes what was found instead.
pub fn decode(bytes: &[u8]) -> Result<LogDirectories, String> {
    let text = String::from_utf8_lossy(bytes);
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    if lines.next() != Some(VERSION) {
        return Err("a different first line".to_owned());
    }
    let mut found = LogDirectories::default();
    for line in lines {
        let mut fields = line.splitn(3, ' ');
        match (fields.next(), fields.next().and_then(uuid::parse), fields.next()) {
            (Some("member"), Some(id), Some(path)) => _ = found.members.insert(id, path.to_owned()),
            (Some("adopted"), Some(id), None) => _ = found.adopted.insert(id),
            _ => return Err(format!("the line {line:?}")),
        }
    }
    Ok(found)
}

/// Encodes the file.
pub fn encode(directories: &LogDirectories) -> Vec<u8> {
    let mut text = format!("{VERSION}\n");
    for (id, path) in &directories.members {
        text += &format!("member {} {}\n", uuid::format(*id), path.replace('\n', " "));
    }
    for id in &directories.adopted {
        text += &format!("adopted {}\n", uuid::format(*id));
    }
    text.into_bytes()
}

/// Loads the file. The result is empty for a node with one directory.
pub fn load<D: Disk>(disk: &D) -> Result<LogDirectories, LogError> {
    let expected = "version 1, then lines `member ID PATH` or `adopted ID`";
    let advice = "Correct it; or check that log.dirs lists every directory of this node, and remove it.";
    Ok(super::load(disk, NAME, decode, expected, advice)?.unwrap_or_default())
}

/// Replaces the file.
pub(crate) fn save<D: Disk>(disk: &D, directories: &LogDirectories) -> Result<(), LogError> {
    replace(disk, NAME, &encode(directories)).map_err(LogError::io(NAME, "replace it"))
}
