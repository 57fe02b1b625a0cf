//! The page of a checkpoint that says what else belongs to it.

use std::fs;
use std::path::{Path, PathBuf};

use super::super::charter::Charter;
use super::super::sweep::Totals;

/// Of the files described in the module's essay.
const FORMAT: u32 = 1;

/// Before the sum of a manifest.
const SUM: &str = "crc32c ";

/// All that a search is told before it reads the files.
#[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
pub(super) struct Manifest {
    pub(super) format: u32,
    pub(super) charter: Charter,
    /// The level that was finished last.
    pub(super) level: u32,
    pub(super) totals: Totals,
    /// Claims that are decided.
    pub(super) found: Vec<FoundBefore>,
    pub(super) files: Vec<File>,
}

/// A state that decided a claim.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct FoundBefore {
    pub(crate) claim: String,
    pub(crate) fingerprint: u64,
    pub(crate) level: u32,
}

/// A file that belongs to a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct File {
    pub(super) name: String,
    pub(super) holds: Holds,
    pub(super) bytes: u64,
    pub(super) crc32c: u32,
}

/// What a file holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Holds {
    /// Fingerprints.
    Visited,
    /// States.
    Waiting,
}

impl Manifest {
    pub(super) fn new(
        charter: &Charter,
        level: u32,
        totals: &Totals,
        found: Vec<FoundBefore>,
        files: Vec<File>,
    ) -> Self {
        Self { format: FORMAT, charter: charter.clone(), level, totals: totals.clone(), found, files }
    }

    pub(super) fn name(level: u32) -> String {
        format!("level-{level}.manifest")
    }

    pub(super) fn text(&self) -> String {
        let json = serde_json::to_string_pretty(self).expect("a manifest is JSON");
        let sum = crc32c::crc32c(json.as_bytes());
        format!("{json}\n{SUM}{sum:08x}\n")
    }

    /// Reads one; the message says what is wrong with it.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (json, sum) = text
            .trim_end()
            .rsplit_once('\n')
            .and_then(|(json, last)| Some((json, last.strip_prefix(SUM)?)))
            .ok_or("its last line, with its checksum, is missing")?;
        let found = format!("{:08x}", crc32c::crc32c(json.as_bytes()));
        if found != sum {
            return Err(format!("its checksum is {found}, expected {sum}"));
        }
        // Another format may have other fields.
        let value: serde_json::Value = serde_json::from_str(json).map_err(|error| error.to_string())?;
        if value["format"] != FORMAT {
            return Err(format!("it has format {}, and this version reads {FORMAT}", value["format"]));
        }
        serde_json::from_value(value).map_err(|error| error.to_string())
    }
}

/// The newest manifest in a directory: its level and where it is.
pub(super) fn newest(directory: &Path) -> Result<Option<(u32, PathBuf)>, String> {
    let refuse = |error: std::io::Error| format!("{}: cannot be read: {error}", directory.display());
    let mut newest = None;
    for entry in fs::read_dir(directory).map_err(refuse)? {
        let path = entry.map_err(refuse)?.path();
        let level = level_of(&path).filter(|_| path.extension().is_some_and(|kind| kind == "manifest"));
        newest = newest.max(level.map(|level| (level, path)));
    }
    Ok(newest)
}

/// The level in the name of a file of ours.
pub(super) fn level_of(path: &Path) -> Option<u32> {
    path.file_name()?.to_str()?.strip_prefix("level-")?.split('.').next()?.parse().ok()
}
