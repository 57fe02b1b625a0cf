//! Crash tests that inject faults into three real processes, each both a broker and a controller. No
//! acknowledged record may be lost, none may be duplicated, and each writer's records must stay in order.
//!
//! A story injects faults while writers produce, and then heals them. It checks the writers' responses
//! against what consumers receive and against each replica's files (`check`). `highwater validate` must accept
//! the nodes' quorum events (`traces`). A story also fails if too little happened, or if it exceeds its fixed
//! time limit.
//!
//! | variable | |
//! |---|---|
//! | `HIGHWATER_EFFORT=20` | stories take 20 times as long |
//! | `HIGHWATER_SEED=1` | the same random choices; how the processes react still depends on the machine |
//!
//! `cargo test` runs two short stories. `.ci/crash` runs all, including those that need root and their own network
//! namespaces.
//!
//! # Not covered
//! - Machine crashes. A killed process's writes survive, flushed or not. The simulation has disks that lose
//!   unflushed writes.
//! - Nodes that come back with an empty disk.

#![expect(clippy::print_stdout, reason = "what a test prints is shown if it fails")]

mod check;
mod cluster;
mod disks;
mod drained;
mod ending;
mod killed;
mod load;
mod root;
mod story;
mod traces;
mod zombies;
