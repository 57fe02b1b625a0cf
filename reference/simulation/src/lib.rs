//! Deterministic simulation: whole clusters in one process, under faults, with every invariant checked at each step.
//!
//! A world has 3 to 5 nodes ([`highwater_node`]) on simulated disks, a network and clients. Its event loop, network, clocks and pauses are those of
//! [`highwater_lab`]. The seed decides the order of events, every delay and every fault, so the same seed
//! repeats the same run as long as the code is unchanged.
//!
//! - [`run`] runs one [`Scenario`]; [`Scenario::from_seed`] draws one.
//! - [`sweep`] runs many seeds on several threads. Its result does not depend on the number of threads.
//! - [`shrink`] minimises a failing scenario while the same invariant stays violated.
//! - [`recovery_times`] injects one fault at a time, and measures what clients notice.
//! - [`stage::Stage`] is a cluster without random faults, driven step by step.
//! - [`Invariant`] lists what is checked; the checks are in `invariant/`.
//!
//! # What is checked when
//! After every step of a node, its changes are recorded in the `ledger` and the invariants are checked on those changes
//! only. Logs are compared by chained digests of their batches, so comparing two prefixes takes constant time
//! at any length.
//!
//! # Faults
//! Messages are lost, delayed or duplicated; connections break; links are cut in one or both directions. Nodes crash with or without losing (or tearing)
//! unflushed writes, stop cleanly, pause, or have skewed clocks; disks fill up, fail or are wiped. Meanwhile leaders move, and topics are created and
//! deleted. Each seed enables a subset of these ([`scenario::Profile`]).
//!
//! # Not covered
//! Transactions, consumer groups, voter changes and replica reassignment.
//! A disk that loses only part of its flushed data; a network that corrupts messages.

mod history;
mod invariant;
pub mod kill;
mod ledger;
mod named;
mod numbered;
mod random;
pub mod recovery_times;
pub mod report;
mod rules;
mod run;
pub mod scenario;
mod shrink;
pub mod stage;
mod violation;
mod world;

pub use rules::{UnknownFlaw, flaws};
pub use run::{Sweep, run, sweep};
pub use scenario::{Profile, Scenario, ScenarioOptions};
pub use shrink::{Shrunk, shrink};
pub use violation::{Invariant, Violation};

// The former names.
#[doc(hidden)]
pub use {self::recovery_times as pace, ScenarioOptions as Wishes};
