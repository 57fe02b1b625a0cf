//! The rules of voter changes, snapshots and pre-vote, and their flaws. Both are named as in the model `kraft-voters`.
//!
//! They reach a core through [`Membership::rules`](super::Membership::rules), because [`Rules`](super::Rules) is exhaustive and cannot grow.

#[cfg(feature = "flaws")]
mod flaws;
mod rules;

#[cfg(feature = "flaws")]
pub use flaws::FLAWS;
pub use rules::Rules;
