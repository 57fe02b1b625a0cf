//! Ids, time, rule switches and assertions, shared by Kafka's and ZooKeeper's cores. Use them through
//! `highwater-core`.
#![no_std]

extern crate alloc;

#[doc(hidden)]
pub mod collect;
mod invalid;
mod invariant;
mod rules;
mod types;

pub use invalid::{InvalidMessage, InvalidMessages, LastInvalid};
pub use invariant::broken_invariant;
#[cfg(feature = "flaws")]
pub use rules::Flaw;
pub use types::{Epoch, Instant, NO_EPOCH, NodeId, Offset, Rng, ServerId, Token, Uuid, Zxid};

// The former name.
#[doc(hidden)]
pub use Rng as Dice;
