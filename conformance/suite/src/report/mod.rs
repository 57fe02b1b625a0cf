//! Renders the [results](crate::results) of a run.
//!
//! | format | for | where |
//! |---|---|---|
//! | terminal output | the person running it | [`terminal`] |
//! | JSON | other programs, and pages covering several runs; the schema is `specs/conformance.schema.json` | serde |
//! | JUnit XML | continuous integration | [`junit`] |
//! | one HTML page | a matrix of cases and targets, with a diagram of each failure | [`html`] |
//!
//! A failure is represented as a [story](crate::results::story), like the models' counterexamples, so the same
//! renderers draw it.

mod closing;
mod folded;
pub mod html;
pub mod junit;
pub mod terminal;

pub use crate::wording::first_line;
pub use closing::worst_first;
