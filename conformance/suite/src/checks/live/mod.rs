//! The checks of the clauses `live/…`.

use super::Check;

pub(super) const ALL: &[&[Check]] = &[];
