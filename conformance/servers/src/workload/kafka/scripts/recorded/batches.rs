//! Record batches, as a recording describes them.

use highwater_client::codec::decompress;
use highwater_core::batch::{self, RecordBatch, Records};
use serde_json::{Value, json};

use super::layout::Coded;

/// Where a batch has its producer id.
const PRODUCER_ID: std::ops::Range<usize> = 43..51;

/// No recorded batch is nearly as large.
const BATCH_BYTES_MAX: usize = 1 << 16;

/// The recorded bytes, which may be invalid on purpose, with the producer id of this run.
pub(super) fn encode(batch: &Value) -> Coded<Vec<u8>> {
    let mut bytes = hex::decode(batch["Bytes"].as_str().ok_or("a batch has no bytes")?)?;
    let id = batch["ProducerId"].as_i64().ok_or("a batch has no producer id")?.to_be_bytes();
    if bytes[PRODUCER_ID] != id {
        bytes[PRODUCER_ID].copy_from_slice(&id);
        batch::seal(&mut bytes);
    }
    Ok(bytes)
}

/// As for a consumer, a partial batch at the end does not count.
pub(super) fn decode(bytes: &[u8]) -> Coded<Value> {
    batch::batches(batch::whole(bytes)?).map(|batch| describe(&batch?)).collect()
}

fn describe(batch: &RecordBatch<'_>) -> Coded<Value> {
    let header = batch.header();
    let (payload, mut entries) = (decompress(header.codec(), batch.payload(), BATCH_BYTES_MAX)?, Vec::new());
    let text = |bytes: Option<&[u8]>| Value::from(bytes.map(String::from_utf8_lossy));
    for record in Records::new(header, &payload) {
        let it = record?;
        let headers =
            Value::from_iter(it.headers.iter().map(|it| json!({"Key": it.key, "Value": text(it.value)})));
        entries.push(json!({
            "Offset": it.offset, "Timestamp": it.timestamp, "Key": text(it.key), "Value": text(it.value),
            "Headers": headers,
        }));
    }
    Ok(json!({
        "Offset": header.base_offset, "LastOffset": header.last_offset(), "LeaderEpoch": header.leader_epoch,
        "Attributes": header.attributes, "Timestamp": header.max_timestamp, "Count": header.count,
        "ProducerId": header.producer_id, "ProducerEpoch": header.producer_epoch,
        "Sequence": header.base_sequence, "Entries": entries,
    }))
}
