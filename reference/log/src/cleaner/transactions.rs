//! Which transactional batches are committed, in a log that Kafka wrote. The markers tell; `.txnindex` files are not read.

use highwater_core::Offset;
use highwater_core::batch::{BatchHeader, ControlRecord, RecordBatch, Records};

use super::OffsetMap;

/// The outcomes of the transactions from some offset on. It takes memory for each producer and each aborted transaction.
#[derive(Debug)]
pub(super) struct Transactions {
    /// By producer, the end of its last marker.
    last_marker: OffsetMap,
    /// Aborted transactions, by producer and the end of its marker before.
    aborted: OffsetMap,
    /// By producer, the end of the last marker that [`Transactions::is_committed_data`] has seen.
    passed: OffsetMap,
}

impl Transactions {
    pub(super) fn new() -> Self {
        let unbounded = || OffsetMap::new(u64::MAX);
        Self { last_marker: unbounded(), aborted: unbounded(), passed: unbounded() }
    }

    /// Takes each batch up to the high watermark, in order.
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

    /// Takes the transactional ones of the same batches again. Whether this one has committed records (`compaction/keep/6`).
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
