#![doc = include_str!("../README.md")]
//!
//! This crate is Highwater's oracle: one small abstract model per protocol, independent of any
//! implementation. Read it in this order:
//!
//! 1. [`check`]: what a model must provide ([`check::Spec`], and its properties as [`check::SpecProperty`]), and the
//!    search itself.
//! 2. [`family`]: a model as users see it, with named bounds, rules, flaws and granularities.
//! 3. The models: [`kraft`], [`kraft_voters`], [`raft`], [`raft_members`], [`isr`], [`zab`], [`zk_election`],
//!    [`zk_controller`]; [`kip320`] is a benchmark. The two ZooKeeper models share [`coordination`], [`kraft`] and
//!    [`raft`] share [`voting`], and their variants with changing voters share [`reconfig`]. [`slots`] holds
//!    messages in flight, and [`orders`] supports symmetry reduction.
//! 4. [`trace`]: a counterexample as a story, rendered as text, JSON, SVG, HTML or ITF. [`family::Execution`]
//!    replays and explains one.
//!
//! **Invariants.** The models do not use tokio, files, sockets or clocks. A model reads only rules, never
//! flaws. A bound is a parameter of the model, never a cap on the search. Nothing here prints.

pub mod family;
#[doc(hidden)]
pub mod scenario;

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
