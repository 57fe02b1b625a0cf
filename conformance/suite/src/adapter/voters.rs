//! The acts of a quorum whose voters change, and snapshots on request.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::Remote;
use super::protocol::{json, missing};
use crate::scenario::Member;
use crate::targets::voters::{VoterView, Voters};
use crate::targets::{Capability, Fault, System};

/// A request about voters or snapshots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum VoterAct {
    /// The leader appends a voter set with one more voter.
    AddVoter {
        /// The node that receives the request.
        node: Member,
        /// The new voter.
        voter: Member,
    },
    /// The leader appends a voter set without this voter.
    RemoveVoter {
        /// The node that receives the request.
        node: Member,
        /// The voter.
        voter: Member,
    },
    /// Returns the node's voters and the voter sets in its log, or `null` if it is down.
    Voters {
        /// The node.
        node: Member,
    },
    /// The node takes a snapshot of what it has applied, and discards its log before that.
    Snapshot {
        /// The node.
        node: Member,
    },
}

impl VoterAct {
    /// The act's name in `do`, and the capability that implies support for it.
    pub(super) fn promise(&self) -> (&'static str, &'static [Capability]) {
        match self {
            Self::AddVoter { .. } => ("add-voter", &[Capability::VoterChanges]),
            Self::RemoveVoter { .. } => ("remove-voter", &[Capability::VoterChanges]),
            Self::Voters { .. } => ("voters", &[Capability::VoterChanges]),
            Self::Snapshot { .. } => ("snapshot", &[Capability::Snapshots]),
        }
    }

    /// Performs the act on one of the suite's targets.
    pub(super) fn answer(&self, system: &mut dyn System) -> Result<Json, Fault> {
        let missing = || missing(self.promise().0);
        match *self {
            Self::AddVoter { node, voter } => json(system.voters().ok_or_else(missing)?.add(node, voter)),
            Self::RemoveVoter { node, voter } => {
                json(system.voters().ok_or_else(missing)?.remove(node, voter))
            }
            Self::Voters { node } => json(system.voters().ok_or_else(missing)?.voters(node)),
            Self::Snapshot { node } => json(system.quorum().ok_or_else(missing)?.snapshot(node)),
        }
    }
}

impl Voters for Remote {
    requests! {
        fn add(node: Member, voter: Member) = VoterAct::AddVoter { node, voter };
        fn remove(node: Member, voter: Member) = VoterAct::RemoveVoter { node, voter };
        fn voters(node: Member) -> Option<VoterView> = VoterAct::Voters { node };
    }
}
