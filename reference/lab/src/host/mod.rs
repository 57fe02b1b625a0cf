//! Hosts: a protocol core together with a disk in memory.
//!
//! A host applies the core's writes to its disk, and leaves every other effect to whoever runs it. It is a plain value, so the same host
//! serves a [`Cluster`](crate::Cluster), which runs one schedule, and a model checker, which clones and hashes it to try all schedules.

mod partition;
mod quorum;
mod zab;

use highwater_core::{Epoch, Extent, Instant, Offset};

pub use partition::{PartitionHost, PartitionRecord};
pub use quorum::{QuorumHost, QuorumRecord};
pub use zab::{ZabHost, ZabRecord};

/// How a core plugs into the lab.
pub trait Host {
    /// The state machine.
    type Core;
    /// An entry of the log.
    type Record;
    /// An output of the core.
    type Effect;

    /// The core, while the process runs.
    fn core(&self) -> Option<&Self::Core>;

    /// The core, for passing it an input.
    fn core_mut(&mut self) -> Option<&mut Self::Core>;

    /// When the core's next timer fires.
    fn deadline(&self) -> Option<Instant>;

    /// Fires the timers that are due.
    fn elapse(&mut self, now: Instant);

    /// Returns the core's next effect, after applying it to the disk if it is a write. `arrived` are the records of the message being handled.
    fn poll(&mut self, now: Instant, arrived: &[Self::Record]) -> Option<Self::Effect>;

    /// Completes the pending flush, and reports it to the core. Returns false if there is none.
    fn flush(&mut self, now: Instant) -> bool;
}

/// Shortens `extents` to `batch` records, and reads those from a log that begins at `start`.
fn read_extents<R: Clone>(
    log: &[R],
    start: Offset,
    epoch: fn(&R) -> Epoch,
    extents: &mut Vec<Extent>,
    batch: usize,
) -> Vec<R> {
    let mut records = Vec::new();
    extents.retain_mut(|extent| {
        let wanted = &log[index(extent.base - start)..index(extent.end - start)];
        let found = &wanted[..wanted.len().min(batch - records.len())];
        assert!(found.iter().all(|record| epoch(record) == extent.epoch), "the core knows the log");
        extent.end = extent.base + found.len() as Offset;
        records.extend_from_slice(found);
        !found.is_empty()
    });
    records
}

/// Converts an offset, or a difference of offsets, to an index.
fn index(offset: Offset) -> usize {
    usize::try_from(offset).expect("an offset in the log")
}
