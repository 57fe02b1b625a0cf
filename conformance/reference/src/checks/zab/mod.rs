//! Checks of the clauses in `specs/zab.md` that need a server's packets, disk or core.

pub(crate) mod broadcast;
pub(crate) mod discovery;
pub(crate) mod liveness;
pub(crate) mod log;
pub(crate) mod model;
pub(crate) mod observed;
pub(crate) mod safety;
pub(crate) mod sync;
#[cfg(test)]
mod tests;
pub(crate) mod vote;

use highwater_conformance_suite::checks::Check;

pub(super) const ALL: &[&[Check]] = &[
    broadcast::CHECKS,
    discovery::CHECKS,
    liveness::CHECKS,
    log::CHECKS,
    model::CAUSES,
    model::EFFECTS,
    model::STATE,
    safety::CHECKS,
    sync::CHECKS,
    vote::CHECKS,
];
