//! Interleavings of the threads that use one log, checked by loom. `.ci/loom` runs this.
//!
//! The log is the real one, on a simulated disk. Each disk operation is one step.
#![cfg(loom)]

mod flushes;
mod readers;

use highwater_core::batch::BatchBuilder;
use highwater_core::{Epoch, Offset};
use highwater_log::disk::SimulatedDisk;
use highwater_log::{Log, LogConfig, Recorded};

/// A segment of this size holds two batches.
const TWO_BATCHES: u32 = 170;

/// Tries every interleaving with at most three preemptions.
fn explore(test: impl Fn() + Send + Sync + 'static) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = Some(3);
    builder.check(test);
}

fn batch(base: Offset, epoch: Epoch) -> Vec<u8> {
    let mut batch = BatchBuilder::new(base, epoch);
    batch.record(0, None, Some(b"value"));
    batch.build()
}

fn open(disk: &SimulatedDisk, segment_bytes: u32) -> Log<SimulatedDisk> {
    let config = LogConfig { segment_bytes, index_interval_bytes: 0, ..LogConfig::default() };
    Log::open(disk, "topic-0", config, Recorded::default()).expect("opened").0
}

/// A log with one record of epoch 1.
fn log_on(disk: &SimulatedDisk, segment_bytes: u32) -> Log<SimulatedDisk> {
    let mut log = open(disk, segment_bytes);
    log.append(&batch(0, 1)).expect("appended");
    log
}
