//! Model-checks the reference's cores, so the code that ships is the code that is checked.
//!
//! | cores | model |
//! |---|---|
//! | [`quorum`] | [`kraft`](highwater_model::kraft) |
//! | [`partition`], with the controller | [`isr`](highwater_model::isr) |
//! | [`zab`] | [`zab`](highwater_model::zab), for its properties only |
//!
//! Each core runs in its [host](highwater_lab::host) from the lab, as in the unit tests. The search picks the steps.
//!
//! The models and the reference do not depend on each other. Only the `conformance` crates use both.

pub mod bounds;
mod intern;
mod numbering;
pub mod partition;
mod properties;
pub mod quorum;
#[cfg(test)]
mod testing;
pub mod zab;
