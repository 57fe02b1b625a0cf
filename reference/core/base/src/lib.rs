//! Ids, time and rule switches, shared by Kafka's and ZooKeeper's cores. Use them through `highwater-core`.
#![no_std]

#[doc(hidden)]
pub mod collect;
mod rules;
mod types;

#[cfg(feature = "flaws")]
pub use rules::Flaw;
pub use types::{Epoch, Instant, NO_EPOCH, NodeId, Offset, Rng, ServerId, Token, Uuid, Zxid};

// The former name.
#[doc(hidden)]
pub use Rng as Dice;
