//! Errors from starting a cluster or running a command on it.

use std::fmt;
use std::io;
use std::path::Path;

/// An error whose message says what was found, what was expected, and what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterError {
    /// The command line is invalid, or names something unavailable.
    Refused(String),
    /// The operation started, but failed.
    Failed(String),
}

impl ClusterError {
    pub(crate) fn file(path: &Path, what: &str, error: &io::Error) -> Self {
        Self::Refused(format!("{}: {what}: {error}. Give --dir a writable directory.", path.display()))
    }
}

impl fmt::Display for ClusterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(why) | Self::Failed(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for ClusterError {}
