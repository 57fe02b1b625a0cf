//! A model as its users meet it: a name, bounds, rules, flaws and grains, each by name.
//!
//! A [`Family`] is a model with its parameters; an [`Entry`] is the same with its types erased, which is all
//! that the command sees. [`catalogue`] lists them.
//!
//! - A **bound** is an integer parameter (nodes, epochs, records, …) that makes the state space finite.
//! - A **rule** is one rule of the protocol, correct by default; `off` is how it is broken when nobody says how.
//! - A **flaw** is a historic bug: a name plus a change to the rules, with the claims that it must break and
//!   the length of the shortest way there.
//! - A **control** is a change that looks like a flaw and must break nothing.
//! - A **grain** is a coarser model of the same protocol that affords larger bounds.

mod catalogue;
mod entry;
mod matrix;
mod request;

pub use catalogue::{catalogue, find};
pub use entry::{BoundCard, Card, ClaimCard, Entry, FlawCard, Planned, RuleCard};
pub use highwater_protocols::family::{Bound, Break, Control, Family, Flaw, Grain, Rule, Scale};
pub use highwater_story::report::{PropertyReport, Report, RunReport};
pub use matrix::{Broken, ControlReport, FlawReport, Kept};
pub use request::{Request, RunScale, Searches, Switch, Usage};
