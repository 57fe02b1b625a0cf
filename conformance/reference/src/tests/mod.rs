//! Tests of the suite that need a system to play on.

mod admission;
mod cluster;
mod counterexample;
mod ensemble;
mod explore;
mod held_messages;
mod play;
mod random;
mod search_clusters;
mod search_ensembles;
mod story;

/// A value after a change, for types that cannot be written as literals here.
pub(crate) fn changed<T>(mut value: T, change: impl FnOnce(&mut T)) -> T {
    change(&mut value);
    value
}
