//! A controller that loses the leadership of the quorum, or gains it.

use std::ops::RangeInclusive;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Offset;
use highwater_core::controller::{Controller, Image};

/// A controller has lost the leadership.
pub(crate) struct Deposed<'a> {
    pub(crate) core: &'a Controller,
    /// How many records it has written since.
    pub(crate) written: Offset,
    /// From the end of its last committed decision to the high watermark.
    pub(crate) committed: RangeInclusive<Offset>,
    /// The metadata built from the log, up to the offset that the controller has applied.
    pub(crate) image: &'a Image,
}

fn deposed_controller_decides_nothing(&Deposed { core, written, .. }: &Deposed<'_>) -> Outcome {
    ensure!(written == 0 && !core.is_active(), "none", "decisions after it was deposed");
    Ok(())
}

fn uncommitted_decisions_are_undone(Deposed { core, committed, image, .. }: &Deposed<'_>) -> Outcome {
    ensure!(
        committed.contains(&core.applied()) && core.image() == *image,
        "the committed metadata, at an offset in {committed:?}",
        "a deposed controller at offset {}, with uncommitted decisions or without committed ones",
        core.applied()
    );
    Ok(())
}

/// A controller leads the quorum.
pub(crate) struct Takeover<'a> {
    pub(crate) core: &'a Controller,
    /// How far it has been given the log, as records or in a snapshot.
    pub(crate) replayed: Offset,
    /// Where its epoch starts.
    pub(crate) epoch_start: Offset,
}

fn is_active_once_caught_up(&Takeover { core, replayed, epoch_start }: &Takeover<'_>) -> Outcome {
    ensure!(
        core.is_active() == (replayed >= epoch_start),
        "it to take over once it has applied all earlier records",
        "{} controller at offset {replayed}, in an epoch that starts at {epoch_start}",
        if core.is_active() { "an active" } else { "an inactive" }
    );
    Ok(())
}

/// A controller has taken over a log that ends in an open transaction, which allocates producer ids.
pub(crate) struct OpenTransaction<'a> {
    pub(crate) image: &'a Image,
    /// Before the transaction.
    pub(crate) next_producer_id: i64,
}

fn open_transaction_is_aborted(
    &OpenTransaction { image, next_producer_id }: &OpenTransaction<'_>,
) -> Outcome {
    ensure!(
        !image.is_in_transaction() && image.next_producer_id() == next_producer_id,
        "it to be aborted",
        "its predecessor's unfinished transaction kept"
    );
    Ok(())
}

checks! {
    Deposed<'_>: [
        "kraft/activation/1" => deposed_controller_decides_nothing,
        "kraft/safety/6" => uncommitted_decisions_are_undone,
    ];
    Takeover<'_>: ["kraft/activation/1" => is_active_once_caught_up];
    OpenTransaction<'_>: ["kraft/activation/1" => open_transaction_is_aborted];
}
