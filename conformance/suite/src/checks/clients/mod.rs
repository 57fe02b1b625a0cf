//! The clauses of `specs/clients.md`: what applications see through a client library.

pub(crate) mod errors;
pub(crate) mod group;
pub(crate) mod offsets;
pub(crate) mod producer;

use super::Check;

/// The checks of this module.
pub(super) const ALL: &[&[Check]] = &[errors::CHECKS, group::CHECKS, offsets::CHECKS, producer::CHECKS];
