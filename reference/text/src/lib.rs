//! Reads text files as editors and shells save them, within a size limit.
//!
//! - A byte-order mark selects UTF-8, UTF-16 or UTF-32, and is dropped.
//! - UTF-16 without a mark is recognised by its zero bytes.
//! - Otherwise each line is UTF-8 if it is valid as such, and Windows-1252 if not.
//! - CRLF and CR become LF, so line numbers match the editor's.
//!
//! Like those of [`std::fs`], the errors do not name the file: the caller does.
//!
//! [`printable`] is for the other direction: text from outside that goes to a terminal.

mod encoding;
mod printable;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

pub use encoding::{declares_unicode, decode};
pub use printable::{printable, printable_json, printable_lines, printable_styled};

/// Reads and [decodes](decode) a file of at most `limit_bytes`.
///
/// # Errors
/// See [`read_bytes`] and [`decode`].
pub fn read(path: &Path, limit_bytes: u64) -> io::Result<String> {
    decode(&read_bytes(path, limit_bytes)?)
}

/// Like [`read`], for a stream such as standard input.
///
/// # Errors
/// See [`read`].
pub fn read_from(reader: impl Read, limit_bytes: u64) -> io::Result<String> {
    decode(&take(reader, limit_bytes)?)
}

/// Reads a file of at most `limit_bytes` without decoding it. The limit also applies to pipes and devices.
///
/// # Errors
/// [`ErrorKind::FileTooLarge`] past the limit, or any error from the operating system.
pub fn read_bytes(path: &Path, limit_bytes: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if metadata.is_file() && metadata.len() > limit_bytes {
        return Err(too_large(&format!("{} bytes", metadata.len()), limit_bytes));
    }
    take(file, limit_bytes)
}

fn take(reader: impl Read, limit_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(limit_bytes.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit_bytes {
        return Err(too_large(&format!("at least {} bytes", bytes.len()), limit_bytes));
    }
    Ok(bytes)
}

fn too_large(size: &str, limit_bytes: u64) -> io::Error {
    let (shift, unit) = match limit_bytes.trailing_zeros() {
        30..64 => (30, "GiB"),
        20..30 => (20, "MiB"),
        10..20 => (10, "KiB"),
        _ => (0, "bytes"),
    };
    let message = format!("{size}, larger than the limit of {} {unit}", limit_bytes >> shift);
    io::Error::new(ErrorKind::FileTooLarge, message)
}
