//! The checks of the clauses `zk-election/…`.

use super::Check;

pub(super) const ALL: &[&[Check]] = &[];
