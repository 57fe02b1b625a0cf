//! Checks of the clauses in `specs/zab.md`.

pub mod discovery;
pub mod liveness;
pub mod log;
pub mod safety;
pub mod sync;
#[cfg(test)]
mod tests;
pub mod vote;

use super::Check;

pub(super) const ALL: &[&[Check]] =
    &[discovery::CHECKS, liveness::CHECKS, log::CHECKS, safety::CHECKS, sync::CHECKS, vote::CHECKS];

/// Whether `count` of the `voters` form a quorum.
pub fn is_quorum(count: usize, voters: usize) -> bool {
    2 * count > voters
}
