//! The offsets reported to consumers: the log end, timestamp lookups and leader epochs.

use crate::checks::Outcome;
use crate::checks::isr::Exchange;
use crate::scenario::Member;
use crate::targets::cluster::application::Position;
use crate::targets::probe::ProbeResponse;
use crate::{checks, ensure};

/// A leader reports the end offset.
pub(crate) struct EndOffset {
    pub(crate) node: Member,
    pub(crate) end: i64,
    /// The end offset that was reported last.
    pub(crate) reported: i64,
    /// The end of all records acknowledged to producers.
    pub(crate) acknowledged: i64,
}

fn end_offset_never_falls(&EndOffset { node, end, reported, acknowledged }: &EndOffset) -> Outcome {
    let least = reported.max(acknowledged);
    let before = if reported == least { "consumers were told" } else { "was acknowledged" };
    ensure!(
        end >= least,
        "at least {least}, which {before} before",
        "{node}, which leads and gives {end} as the end offset"
    );
    Ok(())
}

/// A consumer fetches a record.
pub(crate) struct FetchedRecord {
    pub(crate) record: Position,
    /// The record at this offset when it was first fetched.
    pub(crate) first: Position,
    /// The highest leader epoch of the records before it, or -1.
    pub(crate) floor: i32,
}

fn timestamp_stays(&FetchedRecord { record, first, .. }: &FetchedRecord) -> Outcome {
    let (Position { offset, time, .. }, was) = (record, first.time);
    ensure!(time == was, "{was}, as before", "the record at offset {offset} with the timestamp {time}");
    Ok(())
}

fn epoch_stays(&FetchedRecord { record, first, .. }: &FetchedRecord) -> Outcome {
    let (Position { offset, epoch, .. }, was) = (record, first.epoch);
    ensure!(epoch == was, "{was}, as before", "the record at offset {offset} in leader epoch {epoch}");
    Ok(())
}

fn epochs_grow_along_log(&FetchedRecord { record, floor, .. }: &FetchedRecord) -> Outcome {
    let Position { offset, epoch, .. } = record;
    ensure!(
        !(0..floor).contains(&epoch),
        "at least {floor}, as before it",
        "the record at offset {offset} in leader epoch {epoch}"
    );
    Ok(())
}

/// A leader looks up the timestamp of one of `records`.
pub(crate) struct Lookup<'a> {
    pub(crate) node: Member,
    pub(crate) records: &'a [Position],
    pub(crate) time: i64,
    pub(crate) response: Position,
    /// The leader epoch in the last response for this timestamp.
    pub(crate) epoch_before: Option<i32>,
}

fn lookup_finds_first_record(&Lookup { node, records, time, response, .. }: &Lookup<'_>) -> Outcome {
    let first = records.iter().find(|record| record.time >= time).map_or(-1, |record| record.offset);
    ensure!(
        response.offset == first,
        "{first}, the first record at or after that time",
        "{node}, which gives offset {} for the time of a record",
        response.offset
    );
    Ok(())
}

fn lookup_epoch_never_falls(&Lookup { node, response, epoch_before, .. }: &Lookup<'_>) -> Outcome {
    let (Position { offset, epoch, .. }, Some(was)) = (response, epoch_before) else { return Ok(()) };
    ensure!(epoch >= was, "{was}, as before", "{node}, which gives leader epoch {epoch} for offset {offset}");
    Ok(())
}

/// A leader responds to OffsetForLeaderEpoch from a consumer that has read offset `last` in that epoch.
pub(crate) struct PositionValidation<'a> {
    pub(crate) exchange: Exchange<'a>,
    pub(crate) last: i64,
}

/// An earlier end makes the consumer think that the log was truncated (KIP-320).
fn epoch_ends_after_its_records(&PositionValidation { exchange, last }: &PositionValidation<'_>) -> Outcome {
    ensure!(
        matches!(*exchange.response, ProbeResponse::EpochEnd { end, .. } if end > last),
        "an end after offset {last}, which is in that epoch",
        "{exchange}"
    );
    Ok(())
}

checks! {
    EndOffset: ["clients/offsets/1" => end_offset_never_falls];
    FetchedRecord: [
        "clients/offsets/2" => timestamp_stays,
        "clients/offsets/3" => epoch_stays,
        "clients/offsets/3" => epochs_grow_along_log,
    ];
    Lookup<'_>: [
        "clients/offsets/2" => lookup_finds_first_record,
        "clients/offsets/3" => lookup_epoch_never_falls,
    ];
    PositionValidation<'_>: ["clients/offsets/3" => epoch_ends_after_its_records];
}
