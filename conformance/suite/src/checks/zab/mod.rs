//! The checks of the clauses `zab/…`.

use super::Check;

pub(super) const ALL: &[&[Check]] = &[];
