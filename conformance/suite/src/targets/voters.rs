//! Quorums whose voters change (KIP-853), and snapshots on request.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Fault;
use crate::scenario::Member;

/// A system from [`Builder::build_dynamic`](super::Builder::build_dynamic).
///
/// In a quorum a change is done once the leader has appended it. In a cluster it is done once it is committed, and `at` is any running node.
pub trait Voters {
    /// Asks `at` to add `voter` as a voter, with its current disk.
    ///
    /// # Errors
    /// [`Fault::Refused`] if nothing was appended. In a cluster the message begins with the Kafka error name.
    fn add(&mut self, at: Member, voter: Member) -> Result<(), Fault>;

    /// Asks `at` to remove the voter that has this node's id, whatever its disk.
    ///
    /// # Errors
    /// As [`add`](Self::add).
    fn remove(&mut self, at: Member, voter: Member) -> Result<(), Fault>;

    /// Returns the voters according to a node, or `None` if it is down or cannot tell.
    fn voters(&mut self, node: Member) -> Result<Option<VoterView>, Fault>;
}

/// An entry in a voter set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Voter {
    /// The node.
    pub node: Member,
    /// Stands in for the directory id: the number of times the node had been wiped when it got that id.
    #[serde(default)]
    pub disk: u8,
}

/// A voter set in a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct VotersRecord {
    /// The record's offset.
    pub offset: u64,
    /// The voters, in any order.
    pub voters: Vec<Voter>,
}

/// A node's view of the voters.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct VoterView {
    /// Its effective voters, in any order. Empty if it has not learned any yet.
    pub voters: Vec<Voter>,
    /// The voter sets in its log, except those replaced by a snapshot. A cluster omits them.
    #[serde(default)]
    pub records: Vec<VotersRecord>,
}

/// `n2`, or `n2'` after one lost disk.
impl fmt::Display for Voter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.node, "'".repeat(self.disk.into()))
    }
}

/// Formats a voter set for messages and diagrams: `{n1,n2'}`.
pub(crate) fn set_text(voters: &[Voter]) -> String {
    format!("{{{}}}", voters.iter().map(Voter::to_string).collect::<Vec<_>>().join(","))
}

impl VoterView {
    /// Sorts everything, so that views can be compared.
    pub(crate) fn sorted(mut self) -> Self {
        self.voters.sort_unstable();
        self.records.sort_by_key(|record| record.offset);
        self.records.iter_mut().for_each(|record| record.voters.sort_unstable());
        self
    }

    /// The voters' nodes.
    pub(crate) fn nodes(&self) -> Vec<Member> {
        self.voters.iter().map(|voter| voter.node).collect()
    }
}
