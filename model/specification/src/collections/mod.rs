//! Collections that are cloned without allocating, because a search clones a state for every step.
//!
//! Read [`List`] as `Vec`, [`Set`] and [`BitSet`] as `BTreeSet`, [`Map`] as `BTreeMap`, and [`Shared<T>`] as `T`.
//! They iterate, compare and print in the same way. `N` is only how many items are stored inline: more than that
//! move to the heap. Items need a `Default`, which fills the unused slots.

mod bits;
mod shared;
mod sorted;

pub use bits::{BitSet, Member};
pub use shared::Shared;
pub use sorted::{Map, Set};

/// A sequence of any length.
pub type List<T, const N: usize = 4> = tinyvec::TinyVec<[T; N]>;
