//! Trials of a replica's idempotent producer state.

use highwater_conformance_suite::checks::Observation;
use highwater_core::batch::{BatchBuilder, BatchHeader};
use highwater_core::producer::{Producers, Snapshot};
use highwater_core::{LogView, Rng};
use highwater_log::disk::SimulatedDisk;
use highwater_node::Node;
use highwater_node::message::{LogId, TopicPartition};

use super::{Check, pick};
use crate::checks::isr::idempotence::{LogRead, NewBatch, ProducerState, Retry, WINDOW};
use crate::oracle::with_context;

/// No producer in a schedule uses this id.
const PRODUCER: i64 = i64::MAX;

/// Each record in a schedule has its own producer, so a replica must know exactly the producers in its log.
pub(super) fn match_log(node: &Node<SimulatedDisk>, id: TopicPartition, log: &LogView) -> Check {
    let (Some(producers), me) = (node.producers(id), node.id()) else { return Ok(()) };
    let (mut next, mut logged) = (log.start(), 0);
    while next < log.end() {
        let batches = node.read(LogId::Partition(id), next, usize::MAX)?;
        LogRead { node: me, offset: next, batches: batches.len() }.check()?;
        for (base, _, bytes) in batches {
            let header = BatchHeader::parse(&bytes).map_err(|error| error.to_string())?;
            next = header.end_offset();
            if header.producer_id >= 0 {
                logged += 1;
                Retry { node: me, producers, batch: header, offset: base, later_batches: 0 }.check()?;
            }
        }
    }
    Ok(ProducerState { node: me, producers, log, batches: logged }.check()?)
}

/// Sequences wrap around to 0.
fn after(sequence: i32, records: i32) -> i32 {
    sequence.wrapping_add(records) & i32::MAX
}

/// One producer writes in two epochs, with retries, gaps and stale epochs in between.
pub(super) fn run(node: &Node<SimulatedDisk>, id: TopicPartition, rng: &mut Rng) -> Check {
    let (Some(mut state), me) = (node.producers(id).cloned(), node.id()) else { return Ok(()) };
    let on_copy = |violation| with_context(violation, "on a copy of its producer state");
    let mut builder = BatchBuilder::new(0, 0).producer(PRODUCER, 0, 0);
    builder.record(0, None, None);
    let mut batch = BatchHeader::parse(&builder.build()).map_err(|error| error.to_string())?;
    for (epoch, first) in [(1, pick(rng, &[0, i32::MAX - 3])), (2, 0)] {
        (batch.producer_epoch, batch.base_sequence) = (epoch, first);
        let mut sent = Vec::new();
        for _ in 0..=WINDOW {
            (batch.base_offset, batch.last_offset_delta) = (state.end(), rng.below(2) as i32);
            NewBatch { node: me, producers: &state, batch, next: (epoch, batch.base_sequence) }
                .check()
                .map_err(on_copy)?;
            state.append_batch(&batch, &[]);
            sent.push(batch);
            if rng.below(8) == 0 {
                let snapshot =
                    Snapshot::decode(&state.snapshot().encode()).map_err(|error| error.to_string())?;
                // A snapshot keeps only the last batch.
                (state, sent) = (Producers::load(snapshot, state.end()), vec![batch]);
            }
            for (later_batches, &batch) in sent.iter().rev().enumerate() {
                Retry { node: me, producers: &state, batch, offset: batch.base_offset, later_batches }
                    .check()
                    .map_err(on_copy)?;
            }
            let (last, next) = (batch.base_sequence, after(batch.base_sequence, batch.last_offset_delta + 1));
            for (producer_epoch, base_sequence) in [
                (epoch, after(next, 1)),
                (epoch - 1, next),
                (epoch - 1, last),
                (epoch - 1, 0),
                (epoch + 1, next.max(1)),
            ] {
                let batch = BatchHeader { producer_epoch, base_sequence, ..batch };
                NewBatch { node: me, producers: &state, batch, next: (epoch, next) }
                    .check()
                    .map_err(on_copy)?;
            }
            batch.base_sequence = next;
        }
    }
    Ok(())
}
