//! The result of a check.

use std::fmt;

use serde::Serialize;

use crate::Event;

/// The result of a check.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
pub enum Verdict {
    /// No event breaks a rule.
    Admitted {
        /// The number of events checked.
        events: usize,
    },
    /// An event breaks a rule.
    Refused {
        /// How many events were admitted before it.
        at: usize,
        /// The event.
        event: Box<Event>,
        /// Its file and line, in JSON Lines.
        place: Option<String>,
        /// The rule's clause in `specs/kraft.md`.
        clause: &'static str,
        /// What the rule requires.
        rule: &'static str,
    },
    /// The trace could not be checked to its end.
    Incomplete {
        /// How many events were admitted.
        admitted: usize,
        /// What is missing.
        because: String,
    },
}

impl Verdict {
    /// How many events were checked.
    pub fn events(&self) -> usize {
        match self {
            Self::Admitted { events } | Self::Incomplete { admitted: events, .. } => *events,
            Self::Refused { at, .. } => at + 1,
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Admitted { .. } => write!(f, "admitted"),
            Self::Refused { at, event, place, clause, rule } => {
                let place = place.as_ref().map(|place| format!(" ({place})")).unwrap_or_default();
                writeln!(f, "refused: event {}{place} breaks {clause}", at + 1)?;
                write!(f, "  found    {event}\n  expected {rule}")
            }
            Self::Incomplete { admitted, because } => {
                write!(f, "incomplete: {admitted} events fit; {because}")
            }
        }
    }
}
