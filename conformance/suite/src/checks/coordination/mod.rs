//! Checks of the clauses in `specs/coordination.md`.

pub mod node;
pub mod session;

use super::Check;

pub(super) const ALL: &[&[Check]] = &[node::CHECKS, session::CHECKS];
