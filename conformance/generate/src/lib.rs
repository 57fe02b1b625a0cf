//! Generates the scenario sets in `conformance/generated` from the models. `specs/search.md` describes the method.
//!
//! The sets are committed, so users neither compile nor run this crate.

mod ensemble;
mod isr;
mod quorum;
mod voters;
mod walk;

use highwater_conformance_suite::explore::set::Set;

/// Generates the scenario set for one model. The same source always gives the same set.
pub type Generator = fn() -> Result<Set, String>;

/// Each model with its generator.
pub const GENERATORS: &[(&str, Generator)] = &[
    ("isr", isr::generate),
    ("kraft", quorum::kraft),
    ("kraft-voters", voters::generate),
    ("raft", quorum::raft),
    ("zab", ensemble::zab),
    ("zk-election", ensemble::zk_election),
    ("zk-controller", ensemble::zk_controller),
];
