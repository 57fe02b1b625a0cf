//! Tests of the partition core: one transcript per behaviour, high watermark arithmetic, and random runs that
//! check the properties of `specs/isr.md`. With the `flaws` feature, they also check that each flaw violates
//! one of them.

mod controller;
mod fetching;
#[cfg(feature = "flaws")]
mod flaws;
mod high_watermark;
mod invariants;
mod random;
mod script;
mod show;
mod world;
