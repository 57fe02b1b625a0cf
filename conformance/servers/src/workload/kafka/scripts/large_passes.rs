//! A script in which one pass of the cleaner has more to read and to decompress than fits into its buffers.

use std::collections::BTreeMap;

use highwater_core::batch::{BatchBuilder, Codec};

use super::cleanup::{COMPACT, HOUR};
use super::indexes::check_indexes;
use super::records::{FILLER, compressed};
use super::script::{HOUR_MS, Script};
use super::topics::SET;
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::RETENTION_INTERVAL;
use crate::workload::scripts::{Stage, Step, eventually, sorted};

const BATCHES: usize = 48;
const VALUE_BYTES: usize = 12_000;
const KEYS: u8 = 90;

/// A megabyte becomes compacted at once. It has a large batch, compressed ones, records without keys, an empty key, and an
/// aborted transaction from end to end.
pub(super) async fn large_pass(s: &mut Script) -> Step {
    s.needs_setting(RETENTION_INTERVAL)?;
    let mut aborted = Producer::newest(s).await?;
    let mut topic = s.assigned_topic(vec![s.broker_ids()[..1].to_vec()]);
    topic.configs = s.topic(1, 1, &[("segment.ms", HOUR), ("retention.ms", "-1"), COMPACT[1]]).configs;
    s.create_as(topic).await?;
    let (base, mut last) = (now() - 5 * HOUR_MS, BTreeMap::new());
    // No lookup is for the time of a record that may go without being superseded.
    aborted.age_ms = 5 * HOUR_MS + HOUR_MS / 2;
    let mut value = vec![b' '; VALUE_BYTES];
    value[0] = b'v';
    for place in 0..BATCHES {
        let (mut batch, mut records, rng) = (BatchBuilder::default(), Vec::new(), &mut s.client.rng);
        // A gap in time begins a second segment.
        let trend = base + 3 * place as i64 + if place < BATCHES / 3 { 0 } else { 2 * HOUR_MS };
        for _ in 0..if place == 9 { 25 } else { rng.u8(1..=4) } {
            let key = if place % 20 == 3 { String::new() } else { rng.u8(..KEYS).to_string() };
            let time = trend + rng.i64(1..20);
            batch.record(time, Some(key.as_bytes()), Some(&value));
            records.push((key, time));
        }
        if place % 7 == 0 {
            batch.record(base, None, (place % 2 == 0).then_some(&value[..1]));
        }
        let codec = if place < BATCHES / 2 { Codec::None } else { [Codec::Lz4, Codec::Zstd][place % 2] };
        let first = s.ok("a batch", s.produce(compressed(batch.build(), codec))).await?.base_offset;
        if place % 8 == 4 {
            aborted.write(s, &records[0].0).await?;
        }
        for (delta, (key, time)) in (0..).zip(records) {
            last.insert(key, (first.saturating_add(delta), time));
        }
    }
    aborted.end(s, false).await?;
    s.await_stable().await?;
    s.ok("a batch that is too late for the segment", s.produce_one(FILLER)).await?;
    s.ok("another policy", s.alter(SET, COMPACT[0].0, COMPACT[0].1)).await?;
    let left = sorted(last.into_iter().map(|(key, stamped)| (stamped, key)));
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        // A broker may keep or remove the records without keys.
        eventually!(
            s,
            "the records after a large pass",
            &{
                let all = s.keyed_records(0, 1 << 20, false).await?.into_iter();
                Vec::from_iter(all.filter_map(|it| it.offset.zip(it.timestamp).zip(it.key)))
            },
            &left
        );
        check_indexes(s, &Vec::from_iter(left.iter().map(|it| it.0)), 4).await?;
    }
    Ok(())
}
