//! The clauses of `specs/isr.md` that only the reference can show. They follow `specs/`, and call none of the
//! rules that they check.

pub(crate) mod broker;
pub(crate) mod commit;
pub(crate) mod elect;
pub(crate) mod fetch;
pub(crate) mod idempotence;
pub(crate) mod metadata;
pub(crate) mod model;
pub(crate) mod produce;
pub(crate) mod proposal;
pub(crate) mod replica;
pub(crate) mod step;
#[cfg(test)]
mod tests;
pub(crate) mod truncate;
mod words;

use highwater_conformance_suite::checks::Check;

/// The checks of this module.
pub(super) const ALL: &[&[Check]] = &[
    broker::CHECKS,
    commit::CHECKS,
    elect::CHECKS,
    fetch::CHECKS,
    idempotence::CHECKS,
    produce::CHECKS,
    proposal::CHECKS,
    step::CHECKS,
    truncate::CHECKS,
];
