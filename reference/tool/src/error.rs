//! Tool results and exit codes.

use std::fmt;
use std::io;

use highwater_client::ClientError;
use highwater_server_config::ConfigError;
use highwater_text::{printable, printable_lines};

/// The result of a tool that ran to completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExitKind {
    /// Success: exit code 0.
    Success,
    /// The tool found and reported problems: exit code 1.
    Problems,
}

/// Why a tool did not run to completion.
#[derive(Debug)]
pub enum ToolError {
    /// The property file is invalid: exit code 2.
    Config(ConfigError),
    /// Incompatible arguments: exit code 2.
    Usage(String),
    /// The request cannot be carried out: exit code 1. The message says what was found and what to do.
    Refused(String),
    /// Writing the output failed. A closed pipe does not count as a failure.
    Output(io::Error),
}

impl ToolError {
    /// The exit code, as in Kafka's tools. Code 2 is our own, for usage and configuration errors.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Config(_) | Self::Usage(_) => 2,
            Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe => 0,
            Self::Refused(_) | Self::Output(_) => 1,
        }
    }
}

impl ExitKind {
    /// The exit code.
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Success => 0,
            Self::Problems => 1,
        }
    }
}

impl fmt::Display for ToolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Config(error) => f.write_str(&printable_lines(&error.to_string())),
            Self::Usage(message) | Self::Refused(message) => f.write_str(&printable(message)),
            Self::Output(error) => write!(f, "could not print: {error}"),
        }
    }
}

impl std::error::Error for ToolError {}

impl From<io::Error> for ToolError {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

impl From<ConfigError> for ToolError {
    fn from(error: ConfigError) -> Self {
        Self::Config(error)
    }
}

impl From<ClientError> for ToolError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Invalid(sentence) => Self::Usage(sentence),
            other => Self::Refused(other.to_string()),
        }
    }
}
