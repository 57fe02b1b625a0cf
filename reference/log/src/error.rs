//! Log errors and their remedies.

use std::fmt;
use std::io;
use std::sync::Arc;

use highwater_core::batch::BatchError;
use highwater_core::{Offset, OutOfOrder};

/// A file that cannot be used as it is. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// The file or directory, relative to the data directory.
    pub file: String,
    /// The byte position in it, if known.
    pub position: Option<u64>,
    /// What was found.
    pub found: String,
    /// What was expected.
    pub expected: String,
    /// How to fix it.
    pub cure: String,
}

/// Why a log operation failed.
#[derive(Debug, Clone)]
pub enum LogError {
    /// An I/O error. After a failed write or sync, the log is unusable.
    Io {
        /// The file.
        file: String,
        /// The operation that was attempted.
        doing: &'static str,
        /// The underlying error.
        error: Arc<io::Error>,
    },
    /// A file has invalid contents. Nothing was changed.
    Damaged(Box<Damage>),
    /// An earlier write or sync failed, so the log's contents are unknown until it is reopened.
    Poisoned {
        /// The original failure.
        because: Arc<str>,
    },
    /// Invalid batches.
    Batch(BatchError),
    /// Batches that do not continue from the end of the log.
    OutOfOrder(OutOfOrder),
    /// An offset that the log does not hold.
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The log start offset.
        start: Offset,
        /// The log end offset.
        end: Offset,
    },
    /// The truncation offset was inside a batch, so the log was truncated before that batch.
    NoBoundary {
        /// The requested offset.
        wanted: Offset,
        /// The new log end offset.
        end: Offset,
    },
    /// The data was truncated while it was being read.
    Truncated,
}

impl LogError {
    /// The message without the advice to restart, for a failure that does not stop the node.
    pub fn without_advice(&self) -> String {
        match self {
            Self::Io { file, doing, error } => format!("{file}: could not {doing}: {error}"),
            error => error.to_string(),
        }
    }

    pub(crate) fn io(file: &str, doing: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Io { file: file.to_owned(), doing, error: Arc::new(error) }
    }
}

/// Returns a sentence of advice for the operator about a disk error.
pub fn advice(error: &io::Error) -> &'static str {
    use io::ErrorKind;
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::FileTooLarge | ErrorKind::QuotaExceeded => {
            "Free up space or raise the limit, then restart."
        }
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
            "Give this process's user access to it, then restart."
        }
        ErrorKind::WouldBlock => "Stop that process, or use another directory.",
        ErrorKind::NotFound => "Check whether it was moved or removed.",
        _ => "Check the disk and the system log, then restart.",
    }
}

impl Damage {
    pub(crate) fn new(
        file: &str,
        found: impl Into<String>,
        expected: impl Into<String>,
        advice: impl Into<String>,
    ) -> Self {
        let (found, expected, advice) = (found.into(), expected.into(), advice.into());
        Self { file: file.to_owned(), position: None, found, expected, cure: advice }
    }

    pub(crate) fn at(mut self, position: u64) -> Self {
        self.position = Some(position);
        self
    }
}

impl From<Damage> for LogError {
    fn from(damage: Damage) -> Self {
        Self::Damaged(Box::new(damage))
    }
}

impl From<BatchError> for LogError {
    fn from(error: BatchError) -> Self {
        Self::Batch(error)
    }
}

impl From<OutOfOrder> for LogError {
    fn from(error: OutOfOrder) -> Self {
        Self::OutOfOrder(error)
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file)?;
        if let Some(position) = self.position {
            write!(f, ", byte {position}")?;
        }
        write!(f, ": found {}, expected {}. {}", self.found, self.expected, self.cure)
    }
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io { file, doing, error } => {
                write!(f, "{file}: could not {doing}: {error}. {}", advice(error))
            }
            Self::Damaged(damage) => write!(f, "{damage}"),
            Self::Poisoned { because } => write!(f, "the log is unusable: {because}"),
            Self::Batch(error) => write!(f, "{error}"),
            Self::OutOfOrder(OutOfOrder { extent, end, last_epoch }) => write!(
                f,
                "records {} to {} of epoch {} do not fit a log that ends at {end} in epoch {last_epoch}",
                extent.base, extent.end, extent.epoch
            ),
            Self::OutOfRange { offset, start, end } => {
                write!(f, "offset {offset} is not in the log, which holds {start} to {end}")
            }
            Self::NoBoundary { wanted, end } => {
                write!(
                    f,
                    "cannot truncate to {wanted}, which is not a batch boundary: the log now ends at {end}"
                )
            }
            Self::Truncated => write!(f, "the log was truncated during the read"),
        }
    }
}

impl std::error::Error for Damage {}

impl std::error::Error for LogError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Io { error, .. } => Some(&**error),
            Self::Damaged(damage) => Some(&**damage),
            Self::Batch(error) => Some(error),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_of_a_disk_names_file_error_and_cure() {
        let describe = |number| {
            LogError::io("orders-0/0.log", "write it")(io::Error::from_raw_os_error(number)).to_string()
        };
        // Linux's ENOSPC, EROFS and EIO.
        let full = "No space left on device (os error 28). Free up space or raise the limit, then restart.";
        assert_eq!(describe(28), format!("orders-0/0.log: could not write it: {full}"));
        assert!(describe(30).ends_with("Give this process's user access to it, then restart."));
        assert!(describe(5).contains("Check the disk"));
    }
}
