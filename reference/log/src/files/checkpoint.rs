//! The text format of Kafka's checkpoint files: a version, a count, and a line for each entry.

use std::fmt::{Display, Write as _};

/// The only format version.
const VERSION: &str = "0";

/// Returns the entry lines after checking their count, or describes what was found instead.
pub(super) fn parse(bytes: &[u8]) -> Result<Vec<&str>, String> {
    let text = std::str::from_utf8(bytes).map_err(|_| "invalid UTF-8".to_owned())?;
    // The file was created but never written. Kafka reads that as no entries.
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let mut lines = text.lines();
    let version = lines.next().unwrap_or_default();
    if version != VERSION {
        return Err(format!("version {version:?}"));
    }
    let count_line = lines.next().unwrap_or_default();
    let count: usize = count_line.parse().map_err(|_| format!("{count_line:?} as the entry count"))?;
    let entries: Vec<&str> = lines.collect();
    if entries.len() == count {
        Ok(entries)
    } else {
        Err(format!("{} entries where the count says {count}", entries.len()))
    }
}

/// The file with these entries.
pub(super) fn format(count: usize, entries: impl Iterator<Item = impl Display>) -> Vec<u8> {
    let mut text = format!("{VERSION}\n{count}\n");
    for entry in entries {
        let _ = writeln!(text, "{entry}");
    }
    text.into_bytes()
}

/// A description of the format, for error messages.
pub(super) const EXPECTED: &str = "a checkpoint: version 0, the entry count, and one line per entry";

/// The maximum size of a checkpoint.
pub(super) const SIZE_MAX: u64 = 64 << 20;
