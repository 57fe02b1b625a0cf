//! The types of the first releases that could not grow, and the functions that mention them. Each converts to the suite's own.
//!
//! Nothing here changes when the suite gains a step, a capability or an act.

pub(crate) mod adapter;
pub(crate) mod capability;
pub(crate) mod domain;
pub(crate) mod explore;
pub(crate) mod play;
pub(crate) mod random;
pub(crate) mod registry;
pub(crate) mod run;
pub(crate) mod scenario;
pub(crate) mod step;
pub(crate) mod system;

/// Converts each item.
fn each<'a, A: Clone + 'a, B: From<A>>(items: impl IntoIterator<Item = &'a A>) -> Vec<B> {
    items.into_iter().cloned().map(B::from).collect()
}
