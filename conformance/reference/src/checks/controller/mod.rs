//! The clauses of `specs/controller.md`, and those of `specs/kraft.md` that concern the controller. Only the
//! reference can show them.

pub(crate) mod decision;
pub(crate) mod failover;
pub(crate) mod log;
pub(crate) mod model;
pub(crate) mod topic;

use highwater_conformance_suite::checks::Check;

/// The checks of this module.
pub(super) const ALL: &[&[Check]] = &[decision::CHECKS, failover::CHECKS, log::CHECKS, topic::CHECKS];
