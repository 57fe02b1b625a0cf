//! Constructors for file errors.

use std::io::Error;
use std::sync::Arc;

use highwater_log::{Damage, LogError};

/// Wraps an I/O error on `file`.
pub(crate) fn io(file: &str, doing: &'static str) -> impl FnOnce(Error) -> LogError {
    move |error| LogError::Io { file: file.to_owned(), doing, error: Arc::new(error) }
}

/// Returns the error for a file with invalid contents.
pub(crate) fn damaged(
    file: &str,
    position: impl Into<Option<u64>>,
    found: impl Into<String>,
    expected: impl Into<String>,
    advice: impl Into<String>,
) -> LogError {
    let (position, found, expected, advice) = (position.into(), found.into(), expected.into(), advice.into());
    Damage { file: file.to_owned(), position, found, expected, cure: advice }.into()
}
