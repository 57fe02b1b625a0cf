//! The checks for libraries that run their own timers (`specs/adapter.md`). Nodes are observed one after
//! another while they run, so no check compares them at a single instant.

pub(crate) mod apply;
pub(crate) mod leader;
pub(crate) mod progress;

use super::Check;

pub(super) const ALL: &[&[Check]] = &[apply::CHECKS, leader::CHECKS, progress::CHECKS];
