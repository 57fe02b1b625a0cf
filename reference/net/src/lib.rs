//! Socket code shared by the broker and the coordination server: listeners, connection limits and
//! length-prefixed frames.

mod frames;
mod log_limit;
mod slots;
mod socket;
mod task;

pub use frames::Incoming;
pub use log_limit::LogLimit;
pub use slots::{Refusal, Slot, Slots};
pub use socket::{accept, bind, prepare};
pub use task::{catch_panic, spawn};
