//! Tests implementations for conformance to the models.
//!
//! A module imports only from those above it in this table. `tests/tidy/layers.rs` reads the table and checks that.
//!
//! | layer | module | purpose |
//! |---|---|---|
//! | vocabulary | `wording` | turns values into text |
//! | vocabulary | [`scenario`] | the suite's language of actions and expectations |
//! | vocabulary | [`targets`] | the traits that a system under test implements, and what can be observed through them |
//! | checks | [`checks`](mod@checks) | the checks of each clause, as functions of observations |
//! | checks | [`admission`] | checks whether an observed trace is a behaviour of the model |
//! | runner | [`case`] | the written cases |
//! | runner | [`play`] | plays a scenario on a target, checks what it observes after each step, and gives a verdict |
//! | runner | [`results`] | the results of a run, as data |
//! | runner | [`suite`] | runs cases on one target across threads |
//! | search | [`explore`] | tests generated from the models, and guided search |
//! | search | [`random`] | unguided random schedules |
//! | search | [`witness`] | checks that the models can reach the states that the cases reach |
//! | search | [`selection`] | selects cases by id, clause or profile |
//! | reports | [`report`] | renders results for a terminal, as JUnit XML and as HTML |
//! | targets | [`model`] | the models as targets |
//! | targets | [`adapter`] | programs in any language as targets |
//! | tools | [`counterexample`] | converts a model's counterexample into a scenario |
//! | tools | [`starter`] | the launch files and adapters that `highwater conformance init` writes |
//! | tools | `library` | [`conforms`] and [`conforms_with_search`], which run the suite from a test |
//!
//! Targets import only the vocabulary. Two more crates have targets: `highwater-conformance-reference` the simulated
//! reference, and `highwater-conformance-servers` real processes.

pub mod adapter;
pub mod admission;
pub mod case;
pub mod checks;
pub mod counterexample;
pub mod explore;
mod library;
pub mod model;
pub mod play;
pub mod random;
pub mod report;
pub mod results;
pub mod scenario;
pub mod selection;
pub mod starter;
pub mod suite;
pub mod targets;
pub mod witness;
mod wording;

pub use library::{conforms, conforms_with_search};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
