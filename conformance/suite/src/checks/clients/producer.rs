//! Leaders remember idempotent producers.

use crate::checks::Outcome;
use crate::scenario::{Member, Value};
use crate::{checks, ensure};

/// Errors meaning that the broker has forgotten the producer or its batches.
const FORGOTTEN: [&str; 2] = ["OUT_OF_ORDER_SEQUENCE_NUMBER", "UNKNOWN_PRODUCER_ID"];

/// A node responds with an error to a batch that is in sequence.
pub(crate) struct ProduceError<'a> {
    pub(crate) node: Member,
    pub(crate) value: &'a Value,
    pub(crate) sequence: usize,
    pub(crate) error: &'a str,
}

fn producer_is_remembered(&ProduceError { node, value, sequence, error }: &ProduceError<'_>) -> Outcome {
    ensure!(
        !FORGOTTEN.contains(&error),
        "a leader that remembers the producer's batches",
        "{node}, which responds to {value}, batch {sequence} of its producer, with {error}"
    );
    Ok(())
}

/// A batch is acknowledged at offset `first`, and its retry at offset `again`.
pub(crate) struct Retry<'a> {
    pub(crate) value: &'a Value,
    pub(crate) first: u64,
    pub(crate) again: u64,
}

fn retry_gets_first_offset(&Retry { value, first, again }: &Retry<'_>) -> Outcome {
    ensure!(
        again == first,
        "offset {first}, as the first time",
        "the retry of {value} acknowledged at offset {again}"
    );
    Ok(())
}

checks! {
    ProduceError<'_>: ["clients/producer/2" => producer_is_remembered];
    Retry<'_>: ["clients/producer/1" => retry_gets_first_offset];
}
