//! The checks of `specs/kraft.md` that can apply to any quorum. A file has the observations of one section.
//!
//! An observation that several drivers build names its node by a `&dyn Display`, so that each driver can say
//! what the node is and what has just happened to it.

pub mod commit;
pub mod epoch;
pub(crate) mod fetch;
pub(crate) mod liveness;
pub(crate) mod probe;
pub(crate) mod safety;
pub(crate) mod shared_log;
pub(crate) mod state;
#[cfg(test)]
mod tests;
pub mod vote;
pub mod voters;

use super::Check;

pub(super) const ALL: &[&[Check]] = &[
    commit::CHECKS,
    epoch::CHECKS,
    fetch::CHECKS,
    liveness::CHECKS,
    probe::CHECKS,
    safety::CHECKS,
    vote::CHECKS,
    voters::CHECKS,
];

/// An epoch. It is wide enough for the suite's unsigned numbers and for Kafka's signed ones.
pub type Epoch = i128;
/// An offset, as wide as [`Epoch`].
pub type Offset = i128;

/// The clause that two leaders of one epoch violate.
pub(crate) const ELECTION_SAFETY: &str = "kraft/safety/1";
/// The clause that a record violates if it is committed on a minority.
pub(crate) const DURABILITY: &str = "kraft/safety/8";
/// A scenario with `judge: invariants` that names this clause ends with a recovery.
pub(crate) const RECOVERY: &str = "kraft/liveness/2";
/// The clauses that are checked after each step and that correspond to a property of the model.
pub(crate) const MODEL_PROPERTIES: [&str; 6] = [
    ELECTION_SAFETY,
    "kraft/safety/2",
    "kraft/safety/4",
    "kraft/safety/5",
    "kraft/safety/6",
    "kraft/safety/7",
];

fn is_majority(count: usize, voters: usize) -> bool {
    2 * count > voters
}
