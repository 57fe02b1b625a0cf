//! The checks of the clauses `kraft/…`.

use super::Check;

pub(super) const ALL: &[&[Check]] = &[];
