//! Acknowledgements, and how the records that consumers read relate to those that were sent.

use crate::checks::Outcome;
use crate::scenario::Value;
use crate::{checks, ensure};

/// A record is acknowledged with acks=all, in a topic that may not lose records.
pub(crate) struct Acknowledgement<'a> {
    pub(crate) value: &'a Value,
    pub(crate) offset: u64,
    /// The highest offset that was acknowledged before it was sent.
    pub(crate) last: Option<u64>,
    /// The record that a consumer read at this offset.
    pub(crate) read: Option<&'a Value>,
}

fn acknowledged_offsets_grow(&Acknowledgement { value, offset, last, .. }: &Acknowledgement<'_>) -> Outcome {
    let Some(last) = last else { return Ok(()) };
    ensure!(
        offset > last,
        "one beyond {last}, which was acknowledged before it was sent",
        "{value} acknowledged at offset {offset}"
    );
    Ok(())
}

fn acknowledges_what_was_read(&Acknowledgement { value, offset, read, .. }: &Acknowledgement<'_>) -> Outcome {
    let Some(read) = read else { return Ok(()) };
    ensure!(read == value, "{read}, which was read there before", "{value} acknowledged at offset {offset}");
    Ok(())
}

/// The records of one read, with their offsets.
pub(crate) struct Records<'a>(pub(crate) &'a [(u64, Value)]);

fn read_offsets_grow(Records(records): &Records<'_>) -> Outcome {
    for pair in records.windows(2) {
        let (before, offset) = (pair[0].0, pair[1].0);
        ensure!(
            before < offset,
            "offsets that grow",
            "a consumer that is given offset {offset} after offset {before}"
        );
    }
    Ok(())
}

/// One record of a read.
pub(crate) struct Record<'a> {
    pub(crate) value: &'a Value,
    pub(crate) offset: u64,
    /// How many times it was sent and not refused. `None` if it was never sent.
    pub(crate) writes: Option<u32>,
    /// An earlier offset at which the same read has it.
    pub(crate) also_at: Option<u64>,
}

fn record_was_sent(&Record { value, offset, writes, .. }: &Record<'_>) -> Outcome {
    ensure!(writes.is_some(), "what somebody sent there", "{value} read at offset {offset}");
    Ok(())
}

fn record_was_not_refused(&Record { value, offset, writes, .. }: &Record<'_>) -> Outcome {
    ensure!(
        writes != Some(0),
        "nothing that was refused",
        "{value} read at offset {offset}, which was refused"
    );
    Ok(())
}

fn record_is_read_once(&Record { value, offset, writes, also_at }: &Record<'_>) -> Outcome {
    let Some(first) = also_at else { return Ok(()) };
    ensure!(
        writes != Some(1),
        "each record to be read once",
        "{value} read at offset {first} and at offset {offset}"
    );
    Ok(())
}

/// A consumer reads a record that was acknowledged with acks=all, in a topic that may not lose records.
pub(crate) struct AcknowledgedRecord<'a> {
    pub(crate) value: &'a Value,
    pub(crate) offset: u64,
    /// How many times it was sent and not refused.
    pub(crate) writes: u32,
    pub(crate) acknowledged_at: u64,
}

fn record_is_where_acknowledged(record: &AcknowledgedRecord<'_>) -> Outcome {
    let AcknowledgedRecord { value, offset, writes, acknowledged_at } = *record;
    ensure!(
        writes != 1 || offset == acknowledged_at,
        "it at offset {acknowledged_at}, where it was acknowledged",
        "{value} read at offset {offset}"
    );
    Ok(())
}

checks! {
    Acknowledgement<'_>: [
        "isr/produce/1" => acknowledged_offsets_grow,
        "isr/safety/6" => acknowledges_what_was_read,
    ];
    Records<'_>: ["isr/produce/1" => read_offsets_grow];
    Record<'_>: [
        "isr/safety/6" => record_was_sent,
        "isr/produce/3" => record_was_not_refused,
        "isr/produce/1" => record_is_read_once,
    ];
    AcknowledgedRecord<'_>: ["isr/produce/1" => record_is_where_acknowledged];
}
