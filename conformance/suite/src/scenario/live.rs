//! Steps for a live library beyond faults and proposals: membership changes, leadership transfers and lease
//! races.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Member, Step, Who};
use crate::scenario::Extension;
use crate::wording::prefixed;

/// [`Step`] cannot gain variants, so a [`LiveStep`] is stored as a [`Step::Configure`] with this key, no
/// topic and a JSON value.
const KEY: &str = "highwater.live";

/// A step of a scenario with `needs: live`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum LiveStep {
    /// Exactly these nodes become the voters. The others stay as non-voters.
    Reconfigure {
        /// The new voters.
        voters: Vec<Member>,
        /// The node to ask once, accepting any outcome. If omitted, the change must complete.
        at: Option<Who>,
    },
    /// A leadership transfer is requested once, accepting any outcome.
    Transfer {
        /// The current leader.
        from: Who,
        /// The intended new leader.
        to: Member,
    },
    /// Time passes with no client activity.
    Pass {
        /// The duration in milliseconds.
        ms: u16,
    },
    /// Time passes until a new leader has committed a record. A read goes to that leader just before, and to
    /// every leader just after.
    Race {
        /// The maximum wait in milliseconds.
        ms: u16,
    },
}

impl From<LiveStep> for Step {
    fn from(step: LiveStep) -> Self {
        let value = serde_json::to_string(&step).expect("a step is JSON");
        Self::Configure { topic: String::new(), key: KEY.to_owned(), value, refused: None }
    }
}

impl Step {
    /// This step as a [`LiveStep`], if it is one.
    pub fn live_step(&self) -> Option<LiveStep> {
        let Self::Configure { key, value, refused: None, .. } = self else { return None };
        (key == KEY).then(|| serde_json::from_str(value).ok())?
    }

    /// The extension that a live library must declare to take this step.
    pub(super) fn live_extension(&self) -> Option<Extension> {
        match self.live_step() {
            Some(LiveStep::Reconfigure { .. }) => Some(Extension::Reconfiguration),
            Some(LiveStep::Transfer { .. }) => Some(Extension::LeaderTransfer),
            _ => matches!(self, Self::Campaign { .. }).then_some(Extension::LeaderTransfer),
        }
    }
}

impl LiveStep {
    /// All nodes that it names.
    pub(super) fn who(&self) -> Vec<Who> {
        match self {
            Self::Reconfigure { voters, at } => {
                at.iter().copied().chain(voters.iter().copied().map(Who::Node)).collect()
            }
            Self::Transfer { from, to } => vec![*from, Who::Node(*to)],
            Self::Pass { .. } | Self::Race { .. } => Vec::new(),
        }
    }
}

impl fmt::Display for LiveStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reconfigure { voters, at } => {
                write!(f, "reconfigure{}{}", prefixed(" ", voters), prefixed(" at ", at))
            }
            Self::Transfer { from, to } => write!(f, "transfer {from} -> {to}"),
            Self::Pass { ms } => write!(f, "pass {ms}"),
            Self::Race { ms } => write!(f, "race {ms}"),
        }
    }
}
