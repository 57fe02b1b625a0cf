//! Tests implementations for conformance to the models.
//!
//! | module | purpose |
//! |---|---|
//! | [`scenario`] | the suite's language of actions and expectations |
//! | [`targets`] | the traits used to test a system, and the available targets: models, the reference, adapters |
//! | [`play`] | plays a scenario on a target, checks invariants after each step, and gives a verdict |
//! | [`case`] | the test cases |
//! | [`admission`] | checks whether an observed trace is a behaviour of the model |
//! | [`suite`] | selects cases, runs them on one target across threads, and collects the results |
//! | [`explore`] | tests generated from the models, and guided search |
//! | [`random`] | unguided random schedules |
//! | [`counterexample`] | converts a model's counterexample into a scenario |
//! | [`report`] | human- and machine-readable results |
//! | [`starter`] | the launch files and adapters that `highwater conformance init` writes |
//! | [`witness`] | checks that the model can reach the states that the partition cases reach |
//!
//! Two more parts are separate crates: `cores` model-checks the reference's cores, and `servers` has the targets
//! that are real processes.

pub mod admission;
pub mod case;
pub mod counterexample;
pub mod explore;
pub mod play;
pub mod random;
pub mod report;
pub mod scenario;
pub mod starter;
pub mod suite;
pub mod targets;
pub mod witness;
mod wording;

/// The former name of [`targets`].
#[doc(no_inline)]
pub use targets as target;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
