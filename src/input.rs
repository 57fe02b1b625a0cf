//! Reads the text files that a user names. The limits are documented in `specs/limits.md`.

use std::io;
use std::path::Path;

/// The limit for a start state, a list of hosts or a list of expected failures.
pub(crate) const SMALL: u64 = 1 << 20;

/// The limit for a suite scenario, or a page that holds a table.
#[cfg(feature = "suite")]
pub(crate) const MEDIUM: u64 = 4 << 20;

/// The limit for generated input: a trace, a report, a simulation scenario or a line for `zk`.
#[cfg(feature = "suite")]
pub(crate) const LARGE: u64 = 256 << 20;

/// Reads a text file in any common encoding. `-` is standard input.
pub(crate) fn read(path: &Path, limit_bytes: u64) -> io::Result<String> {
    if path == Path::new("-") {
        highwater_text::read_from(io::stdin().lock(), limit_bytes)
    } else {
        highwater_text::read(path, limit_bytes)
    }
}
