//! Tests of the controller core: one transcript per behaviour, record encodings, and random runs that check
//! the invariants. With the `flaws` feature, they also check that each flaw causes a violation.

pub(crate) mod bytes;
mod failover;
#[cfg(feature = "flaws")]
mod flaws;
mod image;
mod invariants;
mod random;
mod requests;
mod roles;
mod samples;
mod script;
mod show;
mod world;
