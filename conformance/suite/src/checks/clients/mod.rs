//! The checks of the clauses `clients/…`.

use super::Check;

pub(super) const ALL: &[&[Check]] = &[];
