//! A file's errors, all reported at once, each by file and line.

use std::fmt;

/// Where a value comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    /// This line of the file, counted from 1.
    Line(usize),
    /// The nth `--override`, counted from 1.
    Override(usize),
    /// It is not set.
    Unset,
}

/// A configuration error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// Its location.
    pub place: Place,
    /// The key concerned.
    pub key: String,
    /// What was found.
    pub found: String,
    /// What was expected.
    pub expected: String,
    /// How to fix it, in one or more sentences.
    pub cure: String,
}

/// A problem that does not prevent the server from starting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The file.
    pub file: String,
    /// Its location.
    pub place: Place,
    /// The key concerned.
    pub key: String,
    /// The message.
    pub message: String,
}

/// An invalid configuration. It has at least one fault, and they are sorted by place. Displays as one line
/// per fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// The file.
    pub file: String,
    /// The file's errors.
    pub faults: Vec<Fault>,
}

impl Place {
    /// Writes the location prefix of a message: `server.properties:7`.
    fn write(self, file: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => write!(f, "{file}:{line}"),
            Self::Override(_) => write!(f, "--override"),
            Self::Unset => write!(f, "{file}"),
        }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, fault) in self.faults.iter().enumerate() {
            if index > 0 {
                writeln!(f)?;
            }
            fault.place.write(&self.file, f)?;
            let Fault { key, found, expected, cure: advice, .. } = fault;
            write!(f, ": ")?;
            if !key.is_empty() {
                write!(f, "{key}: ")?;
            }
            write!(f, "found {found}, expected {expected}. {advice}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.place.write(&self.file, f)?;
        write!(f, ": {}: {}", self.key, self.message)
    }
}

impl std::error::Error for ConfigError {}
