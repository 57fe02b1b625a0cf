#![doc = include_str!("../README.md")]

mod cluster;
mod driver;
pub mod host;
pub mod invariant;
mod lab;
mod log;
mod queue;
#[cfg(feature = "transcripts")]
pub mod transcript;

pub use cluster::Cluster;
pub use driver::Driver;
pub use highwater_core::Instant;
pub use lab::{Lab, Story};
pub use log::{Log, log_view};
pub use queue::Queue;
