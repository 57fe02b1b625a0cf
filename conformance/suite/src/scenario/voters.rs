//! Steps that change or inspect the voters, and snapshots on request.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ExpectedOutcome, Member, Step, Who};
use crate::wording::prefixed;

/// [`Step`] cannot grow, so a [`VoterStep`] is stored as a [`Step::Configure`] with this key, no topic, and JSON for the value.
const KEY: &str = "highwater.voters";

/// A step about voters or snapshots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum VoterStep {
    /// A node becomes a voter, with its current disk.
    Add(VoterRequest),
    /// A voter is removed.
    Remove(VoterRequest),
    /// A node of a quorum takes a snapshot.
    Snapshot(Member),
    /// Expects this set of voters.
    Expect {
        /// In a quorum, the node whose voter set is checked. In a cluster, all nodes must agree.
        at: Option<Member>,
        /// The voters.
        voters: Vec<Member>,
    },
}

/// A request to add or remove a voter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct VoterRequest {
    /// The node to add or remove.
    pub voter: Who,
    /// In a quorum, the node that receives the request. A cluster finds its controller itself.
    pub at: Option<Member>,
    /// The expected outcome.
    pub fate: ExpectedOutcome,
}

impl From<VoterStep> for Step {
    fn from(step: VoterStep) -> Self {
        let value = serde_json::to_string(&step).expect("a step is JSON");
        Self::Configure { topic: String::new(), key: KEY.to_owned(), value, refused: None }
    }
}

impl Step {
    /// Returns this step as a voter or snapshot step, if it is one.
    pub fn voter_step(&self) -> Option<VoterStep> {
        let Self::Configure { key, value, refused: None, .. } = self else { return None };
        (key == KEY).then(|| serde_json::from_str(value).ok())?
    }
}

impl VoterStep {
    /// The node that the step is addressed to.
    pub(crate) fn at(&self) -> Option<Member> {
        match self {
            Self::Add(request) | Self::Remove(request) => request.at,
            Self::Snapshot(node) => Some(*node),
            Self::Expect { at, .. } => *at,
        }
    }

    /// All nodes that the step names, starting with the one it is addressed to.
    pub(crate) fn who(&self) -> Vec<Who> {
        let others = match self {
            Self::Add(request) | Self::Remove(request) => vec![request.voter],
            Self::Snapshot(_) => Vec::new(),
            Self::Expect { voters, .. } => voters.iter().copied().map(Who::Node).collect(),
        };
        self.at().map(Who::Node).into_iter().chain(others).collect()
    }
}

impl fmt::Display for VoterStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = prefixed(" at ", self.at());
        match self {
            Self::Add(VoterRequest { voter, fate, .. }) => write!(f, "add-voter {voter}{at}{fate}"),
            Self::Remove(VoterRequest { voter, fate, .. }) => write!(f, "remove-voter {voter}{at}{fate}"),
            Self::Snapshot(node) => write!(f, "snapshot {node}"),
            Self::Expect { at, voters } => {
                write!(f, "expect{} voters{}", prefixed(" ", at), prefixed(" ", voters))
            }
        }
    }
}
