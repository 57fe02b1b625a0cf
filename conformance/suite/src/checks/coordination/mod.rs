//! The checks of the clauses `coordination/…`.

use super::Check;

pub(super) const ALL: &[&[Check]] = &[];
