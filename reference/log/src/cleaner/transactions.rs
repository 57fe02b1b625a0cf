//! Determines which transactional batches are committed in a log that Kafka wrote. Uses the markers, not the
//! `.txnindex` files.

use highwater_core::Offset;
use highwater_core::batch::{BatchHeader, ControlRecord, RecordBatch, Records};

use super::OffsetMap;

/// The outcomes of the transactions from some offset on. Memory grows with the number of producers and
/// aborted transactions.
#[derive(Debug)]
pub(super) struct Transactions {
    /// The end offset of each producer's last marker.
    last_marker: OffsetMap,
    /// Aborted transactions, keyed by producer and the end of its previous marker.
    aborted: OffsetMap,
    /// The end offset of each producer's last marker that [`Transactions::is_committed_data`] has seen.
    passed: OffsetMap,
}

impl Transactions {
    pub(super) fn new() -> Self {
        let unbounded = || OffsetMap::new(u64::MAX);
        Self { last_marker: unbounded(), aborted: unbounded(), passed: unbounded() }
    }

    /// Must be called for each batch up to the high watermark, in order.
    pub(super) fn look_ahead(&mut self, batch: &RecordBatch<'_>) {
        let header = batch.header();
        if !header.is_control() || !header.is_transactional() {
            return;
        }
        let producer = header.producer_id.to_be_bytes();
        let record = Records::new(header, batch.payload()).next().and_then(Result::ok);
        if !matches!(record.as_ref().map(ControlRecord::decode), Some(Ok(ControlRecord::Commit { .. }))) {
            self.aborted.put(&transaction(header, self.last_marker.get(&producer)), 0);
        }
        self.last_marker.put(&producer, header.end_offset());
    }

    /// Whether this batch has committed records (`compaction/keep/6`). Must be called for each transactional
    /// batch, in a second pass over the same batches.
    pub(super) fn is_committed_data(&mut self, header: &BatchHeader) -> bool {
        let producer = header.producer_id.to_be_bytes();
        if header.is_control() {
            self.passed.put(&producer, header.end_offset());
            return false;
        }
        self.last_marker.get(&producer).is_some_and(|end| end > header.end_offset())
            && self.aborted.get(&transaction(header, self.passed.get(&producer))).is_none()
    }
}

fn transaction(header: &BatchHeader, marker_before: Option<Offset>) -> [u8; 16] {
    (i128::from(header.producer_id) << 64 | i128::from(marker_before.unwrap_or(0))).to_be_bytes()
}
