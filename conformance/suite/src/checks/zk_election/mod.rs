//! Checks of the clauses in `specs/zk-election.md`.

pub(crate) mod liveness;
pub(crate) mod safety;

use super::Check;

pub(super) const ALL: &[&[Check]] = &[liveness::CHECKS, safety::CHECKS];
