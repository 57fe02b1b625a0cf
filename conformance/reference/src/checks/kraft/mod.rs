//! The checks of the clauses `kraft/…` that need the reference's internals. A file has the observations of one
//! section of `specs/kraft.md`, and `model` has the history that the quorum's fuzzer keeps for them.
//!
//! They follow the clauses, and call none of the core's rules that they check.

pub(crate) mod commit;
pub(crate) mod epoch;
pub(crate) mod fetch;
pub(crate) mod follower;
pub(crate) mod liveness;
pub(crate) mod model;
pub(crate) mod snapshot;
#[cfg(test)]
mod tests;
pub(crate) mod timers;
pub(crate) mod vote;
pub(crate) mod voters;

use highwater_conformance_suite::checks::Check;
use highwater_conformance_suite::scenario::Member;
use highwater_core::quorum::ReplicaKey;
use highwater_core::{Epoch, NodeId, Offset, Uuid};

pub(super) const ALL: &[&[Check]] = &[
    commit::CHECKS,
    epoch::CHECKS,
    fetch::CHECKS,
    follower::CHECKS,
    liveness::CHECKS,
    snapshot::CHECKS,
    timers::CHECKS,
    vote::CHECKS,
    voters::CHECKS,
];

/// A node in the suite's terms.
pub(crate) fn member(id: NodeId) -> Member {
    Member(u8::try_from(id.0).expect("voters and candidates have small ids"))
}

/// Whether a voter's key matches this replica.
pub(crate) fn names(voter: ReplicaKey, replica: ReplicaKey) -> bool {
    voter.id == replica.id && (voter.directory == Uuid::ZERO || voter.directory == replica.directory)
}

/// Whether this is a valid log end.
fn is_position(offset: Offset, last_epoch: Epoch) -> bool {
    offset >= 0 && (last_epoch >= 0 || (offset, last_epoch) == (0, -1))
}

/// Why a request must be refused, or must not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defect {
    OtherEpoch,
    /// Its sender or its receiver is not a voter.
    NotAVoter,
    /// It comes from a voter's node with another disk, or is addressed to another disk.
    OtherDisk,
    /// The end of the sender's log is impossible, or does not match the leader's log.
    Position,
    /// It names another leader than the one that the epoch has.
    OtherLeader,
}

impl Defect {
    fn of_sender(sender: ReplicaKey, voters: &[ReplicaKey]) -> Option<Self> {
        match voters.iter().find(|voter| voter.id == sender.id) {
            Some(voter) => (!names(*voter, sender)).then_some(Self::OtherDisk),
            None => Some(Self::NotAVoter),
        }
    }
}
