//! The checks of the clauses `isr/…`.

use super::Check;

pub(super) const ALL: &[&[Check]] = &[];
