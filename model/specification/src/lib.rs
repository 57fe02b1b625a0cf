//! Kafka's three leader elections as plain Stateright models. `cargo spec` checks them; see `specs/manual/specifications.md`.

#[doc(hidden)]
pub mod check;
pub mod compaction;
pub mod isr;
pub mod kraft;
#[doc(hidden)]
pub mod proof;
#[doc(hidden)]
pub mod walk;
pub mod zookeeper;
