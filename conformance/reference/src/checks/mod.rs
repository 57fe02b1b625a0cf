//! Checks of observations that only the reference shows. They add to [the suite's](mod@highwater_conformance_suite::checks).

pub(crate) mod controller;
pub(crate) mod coordination;
pub(crate) mod isr;
pub(crate) mod kraft;
pub(crate) mod zab;

use highwater_conformance_suite::checks::{self, Check};

/// The tables of every protocol.
const ALL: &[&[&[Check]]] = &[controller::ALL, coordination::ALL, isr::ALL, kraft::ALL, zab::ALL];

/// Every check that applies to the reference: the suite's, and then its own.
pub fn all() -> impl Iterator<Item = &'static Check> {
    checks::all().chain(ALL.iter().copied().flatten().copied().flatten())
}

/// The checks of a clause, such as `kraft/vote/1`.
pub fn find(clause: &str) -> impl Iterator<Item = &'static Check> {
    all().filter(move |check| check.clause == clause)
}
