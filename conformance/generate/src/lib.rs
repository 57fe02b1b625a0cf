//! Generates the scenario sets in `conformance/generated` from the models. `specs/search.md` describes the method.
//!
//! The sets are committed, so users neither compile nor run this crate.

mod ensemble;
mod isr;
mod quorum;
mod voters;
mod walk;

use highwater_conformance::explore::set::Set;

/// Generates the scenario set for one model. The same source always gives the same set.
pub type Generator = fn() -> Result<Set, String>;

/// Each model with its generator.
pub const GENERATORS: &[(&str, Generator)] = &[
    ("isr", || isr::generate().map(Set::from)),
    ("kraft", || quorum::kraft().map(Set::from)),
    ("kraft-voters", || voters::generate().map(Set::from)),
    ("raft", || quorum::raft().map(Set::from)),
    ("zab", || ensemble::zab().map(Set::from)),
    ("zk-election", || ensemble::zk_election().map(Set::from)),
    ("zk-controller", || ensemble::zk_controller().map(Set::from)),
];
