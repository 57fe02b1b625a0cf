//! The clauses of `specs/isr.md` that any cluster can show: in what its nodes report, in what clients see, and
//! in responses to probes.

pub(crate) mod elect;
pub(crate) mod fetch;
pub(crate) mod liveness;
pub(crate) mod produce;
pub mod read;
pub(crate) mod safety;

use std::fmt;

use super::Check;
use crate::scenario::Member;
use crate::targets::probe::{ProbeRequest, ProbeResponse};

/// The checks of this module.
pub(super) const ALL: &[&[Check]] =
    &[elect::CHECKS, fetch::CHECKS, liveness::CHECKS, produce::CHECKS, read::CHECKS, safety::CHECKS];

/// A request to one node, and its response.
#[derive(Clone, Copy)]
pub(crate) struct Exchange<'a> {
    pub(crate) node: Member,
    pub(crate) request: &'a ProbeRequest,
    pub(crate) response: &'a ProbeResponse,
}

impl fmt::Display for Exchange<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, which responds to \"{}\" with: {}", self.node, self.request, self.response)
    }
}

/// Whether a violation of this clause may be no more than the loss of records.
pub(crate) fn is_record_loss(clause: &str) -> bool {
    ["isr/safety/4", "isr/safety/5", "isr/safety/6", "isr/produce/1"].contains(&clause)
}
