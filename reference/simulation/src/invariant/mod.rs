//! The invariants of every world. [`Invariant`](crate::Invariant) lists them in a table.
//!
//! Each check only examines what a step changed. The checks make the same assumption as the models
//! (`specs/isr.md`): fewer than `min.insync.replicas` replicas of a partition have lost their tails and not
//! yet rejoined the ISR. If a world breaks that assumption, or has an unclean election, the partition is
//! **tainted**. Only log matching and one leader per epoch are then checked for it.

mod controller;
mod election;
mod log;
mod partition;
#[cfg(test)]
mod tests;

pub(crate) use controller::metadata_committed;
pub(crate) use log::{appended, elected, high_watermark_moved, leads, truncating};
pub(crate) use partition::{acknowledged, partition_changed, read};
