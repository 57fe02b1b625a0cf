#![doc = include_str!("../README.md")]

mod clock;
mod cluster;
mod driver;
mod holds;
pub mod host;
pub mod invariant;
mod lab;
mod log;
pub mod network;
mod queue;
pub mod random;
#[cfg(feature = "transcripts")]
pub mod transcript;

pub use clock::Clock;
pub use cluster::Cluster;
pub use driver::Driver;
pub use highwater_core::Instant;
pub use holds::Holds;
pub use lab::{Lab, Story};
pub use log::{Log, log_view};
pub use queue::Queue;

// The former name.
#[doc(hidden)]
pub use self::random as chance;
