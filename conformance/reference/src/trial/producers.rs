//! Trials of a replica's idempotent producer state.

use highwater_core::batch::{BatchBuilder, BatchHeader};
use highwater_core::producer::{Producers, Snapshot, Verdict};
use highwater_core::{LogView, Rng};
use highwater_log::disk::SimulatedDisk;
use highwater_node::Node;
use highwater_node::message::{LogId, TopicPartition};

use super::{Check, pick};

const CLAUSE: &str = "isr/produce/5";
/// No producer in a schedule uses this id.
const PRODUCER: i64 = i64::MAX;
/// How many requests a producer may have in flight.
const WINDOW: usize = 5;

/// Each record in a schedule has its own producer, so a replica must know exactly the producers in its log.
pub(super) fn match_log(node: &Node<SimulatedDisk>, id: TopicPartition, log: &LogView) -> Check {
    let (Some(producers), me) = (node.producers(id), node.id()) else { return Ok(()) };
    let (mut next, mut logged) = (log.start(), 0);
    while next < log.end() {
        let batches = node.read(LogId::Partition(id), next, usize::MAX)?;
        demand!(
            !batches.is_empty(),
            "isr/safety/6",
            "a record",
            "nothing at offset {next} in the log of {me}"
        );
        for (base, _, bytes) in batches {
            let header = BatchHeader::parse(&bytes).map_err(|error| error.to_string())?;
            next = header.end_offset();
            if header.producer_id >= 0 {
                logged += 1;
                let is_known = matches!(producers.check([header]), Ok(Verdict::Duplicate(first)) if first.base_offset() == base);
                demand!(
                    is_known,
                    CLAUSE,
                    "a retry to be recognised",
                    "{me} not knowing the producer of its record at offset {base}"
                );
            }
        }
    }
    let known =
        producers.iter().filter(|(_, it)| it.newest().is_some_and(|batch| batch.last_offset >= log.start()));
    demand!(
        known.count() == logged,
        CLAUSE,
        "a retry of it to be appended",
        "{me} remembering a batch that is not in its log"
    );
    Ok(())
}

/// Sequences wrap around to 0.
fn after(sequence: i32, records: i32) -> i32 {
    sequence.wrapping_add(records) & i32::MAX
}

/// One producer writes in two epochs, with retries, gaps and stale epochs in between.
pub(super) fn run(node: &Node<SimulatedDisk>, id: TopicPartition, rng: &mut Rng) -> Check {
    let (Some(mut state), me) = (node.producers(id).cloned(), node.id()) else { return Ok(()) };
    let mut builder = BatchBuilder::new(0, 0).producer(PRODUCER, 0, 0);
    builder.record(0, None, None);
    let mut batch = BatchHeader::parse(&builder.build()).map_err(|error| error.to_string())?;
    for (epoch, first) in [(1, pick(rng, &[0, i32::MAX - 3])), (2, 0)] {
        (batch.producer_epoch, batch.base_sequence) = (epoch, first);
        let mut sent = Vec::new();
        for _ in 0..=WINDOW {
            (batch.base_offset, batch.last_offset_delta) = (state.end(), rng.below(2) as i32);
            demand!(
                state.check([batch]) == Ok(Verdict::Append),
                CLAUSE,
                "it to be appended",
                "a copy of {me} rejecting the next batch, sequence {}",
                batch.base_sequence
            );
            state.append_batch(&batch, &[]);
            sent.push(batch);
            if rng.below(8) == 0 {
                let snapshot =
                    Snapshot::decode(&state.snapshot().encode()).map_err(|error| error.to_string())?;
                // A snapshot keeps only the last batch.
                (state, sent) = (Producers::load(snapshot, state.end()), vec![batch]);
            }
            for (age, retry) in sent.iter().rev().enumerate() {
                let is_right = match state.check([*retry]) {
                    Ok(Verdict::Duplicate(first)) => first.base_offset() == retry.base_offset,
                    Ok(Verdict::Append) => false,
                    Err(_) => age >= WINDOW,
                };
                demand!(
                    is_right,
                    CLAUSE,
                    "its first offset",
                    "a copy of {me} not recognising a retry after {age} later batches"
                );
            }
            let (last, next) = (batch.base_sequence, after(batch.base_sequence, batch.last_offset_delta + 1));
            for (producer_epoch, base_sequence) in [
                (epoch, after(next, 1)),
                (epoch - 1, next),
                (epoch - 1, last),
                (epoch - 1, 0),
                (epoch + 1, next.max(1)),
            ] {
                demand!(
                    state.check([BatchHeader { producer_epoch, base_sequence, ..batch }]).is_err(),
                    CLAUSE,
                    "a refusal",
                    "a copy of {me} accepting sequence {base_sequence} of producer epoch {producer_epoch}, where {next} of {epoch} is next"
                );
            }
            batch.base_sequence = next;
        }
    }
    Ok(())
}
