//! Two ways to use the checker from your own crate. `cargo test` runs both.

pub mod election;
pub mod new_rule;
