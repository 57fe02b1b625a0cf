#![doc = include_str!("../README.md")]
//!
//! This crate is the oracle of Highwater: small abstract models, one a protocol, and nothing of any
//! implementation. Read it in this order:
//!
//! 1. [`check`]: what a model owes the checker ([`check::Spec`], [`check::Claim`]) and the search itself.
//! 2. [`family`]: a model as its users meet it: bounds, rules, flaws, grains, by name.
//! 3. The models: [`kraft`], [`kraft_voters`], [`raft`], [`raft_members`], [`isr`], [`zab`], [`zk_election`], [`zk_controller`]; [`kip320`] is a benchmark.
//!    The two ZooKeeper models share [`coordination`].
//!    [`kraft`] and [`raft`] share [`voting`], and their variants with changing voters share [`reconfig`];
//!    [`slots`] hold what is in flight,
//!    [`orders`] are for symmetry.
//! 4. [`trace`]: a counterexample as a story, and its renderings as text, JSON, SVG and HTML.
//!
//! **Invariants, many about absence.** The models know nothing of tokio, files, sockets or clocks. A model
//! never reads a flaw, only a rule. A bound is a parameter of the model, never a cap on the search.
//! Nothing here prints.

pub mod family;

pub use family::catalogue;
#[doc(inline)]
pub use highwater_protocols::{
    coordination, isr, kip320, kraft, kraft_voters, orders, raft, raft_members, reconfig, slots, voting,
    whole_words, zab, zk_controller, zk_election,
};
#[doc(inline)]
pub use highwater_search as check;
#[doc(inline)]
pub use highwater_story::{self as trace, explorer_views};
