//! Client errors, classified by whether the request may have taken effect.

use std::fmt;
use std::time::Duration;

use highwater_core::batch::BatchError;
use highwater_wire::{ErrorCode, Str};

use crate::codec::CodecError;

/// The reason that a request was not confirmed as successful.
///
/// A failed request may still have taken effect. See [`ClientError::is_in_doubt`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientError {
    /// No connection could be made, so nothing was sent.
    Unreachable {
        /// The address as `host:port`, or a comma-separated list of them.
        place: String,
        /// The cause.
        because: String,
    },
    /// The request was not sent, and had no effect.
    Unsent {
        /// The destination address.
        place: String,
        /// The API's name.
        api: &'static str,
        /// The cause.
        because: String,
    },
    /// The request was sent but got no response. It may have taken effect, or may still do so.
    InDoubt {
        /// The destination address.
        place: String,
        /// The API's name.
        api: &'static str,
        /// The cause.
        because: String,
    },
    /// The peer and this client have no version of the request in common.
    Unsupported {
        /// The peer's address.
        place: String,
        /// The API's name.
        api: &'static str,
    },
    /// The response contains an error code.
    Broker {
        /// The API's name.
        api: &'static str,
        /// The topic, partition or group concerned.
        about: String,
        /// The error code.
        code: ErrorCode,
        /// The broker's error message.
        message: Option<String>,
    },
    /// Retries ran out of time. Whether the request took effect depends on the last attempt.
    TimedOut {
        /// The operation.
        what: String,
        /// How long it was tried.
        after: Duration,
        /// The last attempt's error, if any.
        last: Option<Box<ClientError>>,
    },
    /// A broker sent bytes that are not valid records.
    Records {
        /// The partition, as `topic-partition`.
        about: String,
        /// The offset that the read started at.
        offset: i64,
        /// The cause.
        because: String,
    },
    /// The caller's request is invalid. Nothing was sent.
    Invalid(String),
    /// The producer or consumer is closed. Nothing was sent.
    Closed,
}

impl ClientError {
    /// Whether the request may have taken effect, or may still do so.
    pub fn is_in_doubt(&self) -> bool {
        match self {
            Self::InDoubt { .. } => true,
            Self::TimedOut { last, .. } => last.as_ref().is_some_and(|last| last.is_in_doubt()),
            Self::Broker { api, code, .. } => match *code {
                ErrorCode::REQUEST_TIMED_OUT
                | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
                | ErrorCode::UNKNOWN_SERVER_ERROR => true,
                // A leader also returns these if it appended the records and was deposed, or lost its disk,
                // before they were replicated. The next leader may have them.
                ErrorCode::NOT_LEADER_OR_FOLLOWER
                | ErrorCode::FENCED_LEADER_EPOCH
                | ErrorCode::KAFKA_STORAGE_ERROR => *api == "Produce",
                _ => false,
            },
            _ => false,
        }
    }

    /// Whether a retry may succeed, possibly on another broker.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Unsent { .. } | Self::InDoubt { .. } => true,
            Self::Broker { code, .. } => code.is_retriable(),
            _ => false,
        }
    }

    /// The protocol error code, if any.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Broker { code, .. } => Some(*code),
            Self::TimedOut { last, .. } => last.as_ref().and_then(|last| last.code()),
            _ => None,
        }
    }

    /// The broker's error message if there is one, otherwise our own.
    pub fn plain(&self) -> String {
        match self {
            Self::Broker { code, message, .. } => message.clone().unwrap_or_else(|| code.to_string()),
            other => other.to_string(),
        }
    }

    pub(crate) fn broker(
        api: &'static str,
        about: impl Into<String>,
        code: i16,
        message: Option<Str>,
    ) -> Self {
        let message = message.map(|message| message.to_string()).filter(|message| !message.is_empty());
        Self::Broker { api, about: about.into(), code: ErrorCode(code), message }
    }

    pub(crate) fn records(about: String, offset: i64, because: &dyn fmt::Display) -> Self {
        Self::Records { about, offset, because: because.to_string() }
    }
}

/// Converts a nonzero error code into an error.
pub(crate) fn check(
    api: &'static str,
    about: impl FnOnce() -> String,
    code: i16,
    message: Option<Str>,
) -> Result<(), ClientError> {
    match code {
        0 => Ok(()),
        _ => Err(ClientError::broker(api, about(), code, message)),
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable { place, because } => {
                write!(f, "{place} cannot be reached: {because}. Is a broker listening there?")
            }
            Self::Unsent { place, api, because } => {
                write!(f, "{api} was not sent to {place}: {because}. It had no effect.")
            }
            Self::InDoubt { place, api, because } => {
                write!(
                    f,
                    "{api} was sent to {place}, but got no response: {because}. It may have taken effect."
                )
            }
            Self::Unsupported { place, api } => {
                write!(f, "{place} supports no version of {api} that this client knows")
            }
            Self::Broker { api, about, code, message } => {
                write!(f, "{api} of {about}: {code}")?;
                message.as_ref().map_or(Ok(()), |message| write!(f, ": {message}"))
            }
            Self::TimedOut { what, after, last } => {
                write!(f, "{what}: timed out after {} ms", after.as_millis())?;
                last.as_ref().map_or(Ok(()), |last| write!(f, "; last error: {last}"))
            }
            Self::Records { about, offset, because } => {
                write!(f, "{about} at offset {offset}: cannot decode the broker's response: {because}")
            }
            Self::Invalid(sentence) => write!(f, "{sentence}"),
            Self::Closed => write!(f, "already closed: nothing was sent"),
        }
    }
}

impl std::error::Error for ClientError {}

/// Why fetched bytes could not be decoded as records.
#[derive(Debug)]
pub(crate) enum Unreadable {
    Batch(BatchError),
    Codec(CodecError),
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Batch(error) => write!(f, "{error}"),
            Self::Codec(error) => write!(f, "{error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_whose_leader_was_deposed_may_have_been_written() {
        let said = |api, code: ErrorCode| ClientError::broker(api, "a topic", code.0, None);
        let deposed = said("Produce", ErrorCode::NOT_LEADER_OR_FOLLOWER);
        assert!(deposed.is_in_doubt());
        let last = Some(Box::new(deposed));
        assert!(ClientError::TimedOut { what: String::new(), after: Duration::ZERO, last }.is_in_doubt());
        // Nothing is appended without enough replicas, and other requests have no effect on the wrong broker.
        assert!(!said("Produce", ErrorCode::NOT_ENOUGH_REPLICAS).is_in_doubt());
        assert!(!said("DeleteRecords", ErrorCode::NOT_LEADER_OR_FOLLOWER).is_in_doubt());
    }
}
