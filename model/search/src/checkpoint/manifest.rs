//! A checkpoint's manifest, which lists the files that belong to it.

use std::fs;
use std::path::{Path, PathBuf};

use super::super::parameters::SearchParameters;
use super::super::sweep::Totals;

/// The version of the file format described in the module docs.
const FORMAT: u32 = 1;

/// The prefix of a manifest's checksum line.
const SUM: &str = "crc32c ";

/// Everything that a search needs before it reads the files.
#[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
pub(super) struct Manifest {
    pub(super) format: u32,
    #[serde(rename = "charter")]
    pub(super) parameters: SearchParameters,
    /// The last completed level.
    pub(super) level: u32,
    pub(super) totals: Totals,
    /// The properties already decided.
    pub(super) found: Vec<SavedDiscovery>,
    pub(super) files: Vec<File>,
}

/// A state that decided a property.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct SavedDiscovery {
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
        parameters: &SearchParameters,
        level: u32,
        totals: &Totals,
        found: Vec<SavedDiscovery>,
        files: Vec<File>,
    ) -> Self {
        Self { format: FORMAT, parameters: parameters.clone(), level, totals: totals.clone(), found, files }
    }

    pub(super) fn name(level: u32) -> String {
        format!("level-{level}.manifest")
    }

    pub(super) fn text(&self) -> String {
        let json = serde_json::to_string_pretty(self).expect("a manifest is JSON");
        let sum = crc32c::crc32c(json.as_bytes());
        format!("{json}\n{SUM}{sum:08x}\n")
    }

    /// Parses a manifest. The error says what is wrong with it.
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

/// The level and path of the newest manifest in a directory.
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

/// The level in a checkpoint file's name.
pub(super) fn level_of(path: &Path) -> Option<u32> {
    path.file_name()?.to_str()?.strip_prefix("level-")?.split('.').next()?.parse().ok()
}
