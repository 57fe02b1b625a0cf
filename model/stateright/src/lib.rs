#![doc = include_str!("../README.md")]
//!
//! # Design
//!
//! The visited set, the limits and the search for fair cycles come from `highwater-search`, and the reports
//! and renderers from `highwater-story`. The loop over a level (`search/`) is this crate's own. The one in
//! `highwater-search` lets any thread keep either of two states with the same fingerprint, and finds paths in
//! a second pass. Neither works for third-party models: a `Hash` may omit fields, a `Representative` is
//! seldom canonical, and every `sometimes` property needs its path. So here threads expand states in any
//! order, but new states are admitted in the order of a sequential breadth-first search.
//!
//! An `ActorModel` is searched in a packed form (`actors/`). Every path is replayed on the model itself
//! before it is reported.

use std::fmt::Debug;
use std::hash::Hash;

use stateright::Model;

mod actors;
mod builder;
mod draw;
mod reduction;
mod results;
mod run;
mod running;
mod search;
mod space;
mod subject;
#[cfg(test)]
mod tests;

pub use builder::{AnyModel, Builder};
pub use draw::itf_value;
pub use highwater_search::{Progress, Verdict};
#[doc(no_inline)]
pub use highwater_story as story;
pub use results::{Limit, Results};
pub use running::Running;

/// A model that can be checked: what Stateright's `spawn_bfs` and `assert_properties` require together.
pub trait Checkable:
    Model<State: Clone + Debug + Hash + PartialEq + Send + Sync, Action: Clone + Debug + PartialEq>
    + Send
    + Sync
    + 'static
{
}

impl<M> Checkable for M
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync,
    M::Action: Clone + Debug + PartialEq,
{
}

/// Gives every model the method `highwater`.
pub trait Highwater: Checkable {
    /// A replacement for [`Model::checker`].
    fn highwater(self) -> Builder<Self> {
        checker(self)
    }
}

impl<M: Checkable> Highwater for M {}

/// A replacement for [`Model::checker`].
pub fn checker<M: Checkable>(model: M) -> Builder<M> {
    Builder::new(model)
}
