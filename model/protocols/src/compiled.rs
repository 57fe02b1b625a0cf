//! The search, instantiated here for each model.
//!
//! Generic code is compiled in the crate that calls it, at that crate's optimisation level. These functions are not generic, so an
//! unoptimised caller searches at full speed and does not compile the search again.
//!
//! The opposite holds for `#[inline]` functions. Those of each model's `story.rs` and `readable.rs` have that attribute so that they are compiled
//! in their unoptimised callers: they run once for each counterexample, and would be a fifth of this crate's build.

use crate::check::{self, Options, Outcome, Setting};
use crate::family::Family;
use crate::{isr, kraft, raft, zab, zk_controller, zk_election};

/// A model whose searches are compiled in this crate.
pub trait Compiled: Family {
    /// See [`check::search`].
    fn search(&self, options: &Options<'_>) -> Outcome<Self>;
    /// See [`check::search_in`].
    fn search_in(&self, options: &Options<'_>, setting: Setting<'_, '_>) -> Result<Outcome<Self>, String>;
    /// See [`check::liveness`].
    fn liveness(&self, options: &Options<'_>) -> Outcome<Self>;
}

macro_rules! compile {
    ($($model:ty),*) => {$(
        impl Compiled for $model {
            #[inline(never)]
            fn search(&self, options: &Options<'_>) -> Outcome<Self> {
                check::search(self, options)
            }

            #[inline(never)]
            fn search_in(&self, options: &Options<'_>, setting: Setting<'_, '_>) -> Result<Outcome<Self>, String> {
                check::search_in(self, options, setting)
            }

            #[inline(never)]
            fn liveness(&self, options: &Options<'_>) -> Outcome<Self> {
                check::liveness(self, options)
            }
        }
    )*};
}

compile!(isr::Isr, kraft::Kraft, raft::Raft, zab::Zab, zk_controller::ZkController, zk_election::ZkElection);
