//! The checks of the clauses `isr/…` that need the reference's internals.

use highwater_conformance_suite::checks::Check;

pub(super) const ALL: &[&[Check]] = &[];
