//! A model as users see it: a name, and named bounds, rules, flaws and granularities.
//!
//! A [`Family`] is a model with its parameters. An [`Entry`] is a type-erased family, which is all that the
//! command sees. [`catalogue`] lists them.
//!
//! - A **bound** is an integer parameter (nodes, epochs, records, …) that makes the state space finite.
//! - A **rule** is one rule of the protocol, correct by default; `off` is the default way to break it.
//! - A **flaw** is a known bug: a named change to the rules, with the properties that it must violate and the
//!   length of each shortest counterexample.
//! - A **control** is a change that looks like a flaw but must violate nothing.
//! - A **granularity** is a coarser model of the same protocol, which allows larger bounds.

mod catalogue;
mod entry;
mod execution;
mod explorer;
mod matrix;
mod quick;
pub(crate) mod replay;
mod request;
pub mod stepper;

pub use catalogue::{catalogue, find};
pub use entry::{BoundCard, Card, Entry, FlawCard, Planned, PropertyCard, RuleCard};
pub use execution::Execution;
pub use highwater_protocols::family::{Bound, Break, Control, Family, Flaw, Granularity, Rule, Scale};
pub use highwater_story::report::{PropertyReport, Report, RunReport};
pub use matrix::{Broken, ControlReport, FlawReport, Kept};
pub use request::{Request, RunScale, Searches, Switch, Usage};

// Former names.
#[doc(hidden)]
pub use {entry::PropertyCard as ClaimCard, highwater_protocols::family::Grain};
