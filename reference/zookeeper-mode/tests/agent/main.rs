//! Drives brokers' agents step by step against an in-memory tree.

mod controller;
#[cfg(feature = "flaws")]
mod flaws;
mod tree;
mod world;
