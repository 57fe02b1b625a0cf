//! Idempotent producers: their ids, and what a replica remembers of their batches.

use std::ops::Range;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::batch::BatchHeader;
use highwater_core::producer::{Producers, Verdict};
use highwater_core::{LogView, NodeId, Offset};

/// How many requests a producer may have in flight.
pub(crate) const WINDOW: usize = 5;

/// The controller hands out a block of producer ids.
pub(crate) struct ProducerIds {
    /// Empty for an error.
    pub(crate) block: Range<i64>,
    /// The end of the last block.
    pub(crate) used: i64,
}

fn producer_ids_are_unused(ProducerIds { block, used }: &ProducerIds) -> Outcome {
    ensure!(
        block.start >= *used && !block.is_empty(),
        "unused ids",
        "producer ids from {} to {}, with {used} used",
        block.start,
        block.end
    );
    Ok(())
}

/// A node reads an offset within a replica's log.
pub(crate) struct LogRead {
    pub(crate) node: NodeId,
    pub(crate) offset: Offset,
    pub(crate) batches: usize,
}

fn log_has_no_gap(&LogRead { node, offset, batches }: &LogRead) -> Outcome {
    ensure!(batches > 0, "a record", "nothing at offset {offset} in the log of {node}");
    Ok(())
}

/// The producer state of a replica whose batches each have a producer of their own.
pub(crate) struct ProducerState<'a> {
    pub(crate) node: NodeId,
    pub(crate) producers: &'a Producers,
    pub(crate) log: &'a LogView,
    /// How many batches in the log have a producer.
    pub(crate) batches: usize,
}

fn remembers_only_logged_batches(
    &ProducerState { node, producers, log, batches }: &ProducerState<'_>,
) -> Outcome {
    let known =
        producers.iter().filter(|(_, it)| it.newest().is_some_and(|batch| batch.last_offset >= log.start()));
    ensure!(
        known.count() == batches,
        "a retry of it to be appended",
        "{node} remembering a batch that is not in its log"
    );
    Ok(())
}

/// A producer retries a batch.
pub(crate) struct Retry<'a> {
    pub(crate) node: NodeId,
    pub(crate) producers: &'a Producers,
    pub(crate) batch: BatchHeader,
    /// Where it was appended.
    pub(crate) offset: Offset,
    /// How many of the producer's batches were appended after it.
    pub(crate) later_batches: usize,
}

fn retry_gets_first_offset(&Retry { node, producers, batch, offset, later_batches }: &Retry<'_>) -> Outcome {
    let is_recognised = match producers.check([batch]) {
        Ok(Verdict::Duplicate(first)) => first.base_offset() == offset,
        Ok(Verdict::Append) => false,
        Err(_) => later_batches >= WINDOW,
    };
    ensure!(
        is_recognised,
        "its first offset",
        "{node} not recognising a retry of the batch at offset {offset}, after {later_batches} later batches"
    );
    Ok(())
}

/// A producer sends a batch that is not a retry.
pub(crate) struct NewBatch<'a> {
    pub(crate) node: NodeId,
    pub(crate) producers: &'a Producers,
    pub(crate) batch: BatchHeader,
    /// The producer epoch and sequence that come next.
    pub(crate) next: (i16, i32),
}

fn appends_only_in_sequence(&NewBatch { node, producers, batch, next }: &NewBatch<'_>) -> Outcome {
    let (BatchHeader { producer_epoch, base_sequence, .. }, verdict) = (batch, producers.check([batch]));
    ensure!(
        if (producer_epoch, base_sequence) == next {
            verdict == Ok(Verdict::Append)
        } else {
            verdict.is_err()
        },
        "the next batch to be appended, and any other to be rejected",
        "{node} responding to sequence {base_sequence} of producer epoch {producer_epoch} with {verdict:?}, where \
         {} of {} is next",
        next.1,
        next.0
    );
    Ok(())
}

checks! {
    ProducerIds: ["isr/produce/5" => producer_ids_are_unused];
    LogRead: ["isr/safety/6" => log_has_no_gap];
    ProducerState<'_>: ["isr/produce/5" => remembers_only_logged_batches];
    Retry<'_>: ["isr/produce/5" => retry_gets_first_offset];
    NewBatch<'_>: ["isr/produce/5" => appends_only_in_sequence];
}
