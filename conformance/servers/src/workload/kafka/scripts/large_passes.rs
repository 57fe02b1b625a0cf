//! Scripts in which the cleaner has more to read, to decompress or to map than fits into its buffers.

use std::collections::BTreeMap;

use highwater_core::batch::{BatchBuilder, Codec};

use super::cleanup::{COMPACT, HOUR, INTERVAL_MS};
use super::indexes::check_indexes;
use super::records::{FILLER, batch_of, compressed, decode};
use super::script::{HOUR_MS, Script};
use super::topics::SET;
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::RETENTION_INTERVAL;
use crate::workload::kafka::settings::DEDUPE_BYTES;
use crate::workload::scripts::{Stage, Step, eventually, same, sleep_ms, sorted};

const BATCHES: usize = 48;
const VALUE_BYTES: usize = 12_000;
const KEYS: u8 = 90;

/// Kafka's offset map takes a key for each 24 bytes, until it is 90 % full.
const BYTES_PER_KEY: usize = 26;
const KEYS_PER_BATCH: usize = 5000;

/// Creates a topic with one replica, whose segments end at gaps in time. It is not compacted yet.
async fn create(s: &mut Script, config: &[(&str, &str)]) -> Step {
    let mut topic = s.assigned_topic(vec![s.broker_ids()[..1].to_vec()]);
    let config = [&[("segment.ms", HOUR), ("retention.ms", "-1"), COMPACT[1]], config].concat();
    topic.configs = s.topic(1, 1, &config).configs;
    s.create_as(topic).await
}

/// A megabyte becomes compacted at once. It has a large batch, compressed ones, records without keys, an empty key, and an
/// aborted transaction from end to end.
pub(super) async fn large_pass(s: &mut Script) -> Step {
    s.needs_setting(RETENTION_INTERVAL)?;
    let mut aborted = Producer::newest(s).await?;
    create(s, &[]).await?;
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

/// The offsets and keys of the records with values, without fillers.
async fn values(s: &mut Script) -> Step<Vec<(i64, String)>> {
    let (mut all, mut offset) = (Vec::new(), 0);
    loop {
        let (records, next) = decode(&s.read("all records", s.fetch(offset)).await?, offset)?;
        let records = records.into_iter().filter(|it| it.value.is_some());
        all.extend(records.filter_map(|it| it.offset.zip(it.key)).filter(|it| it.1 != FILLER));
        match next.filter(|next| *next > offset) {
            Some(next) => offset = next,
            None => return Ok(all),
        }
    }
}

/// More keys than the offset map holds are written, and most are then replaced or deleted. Each pass goes on where the map of the
/// last one filled, and no tombstone expires before it was mapped. A transaction that the first pass does not
/// reach stays aborted, although its segment is replaced.
pub(super) async fn full_map(s: &mut Script) -> Step {
    s.needs_setting(RETENTION_INTERVAL)?;
    let keys = s.drawn::<usize>(DEDUPE_BYTES)? / BYTES_PER_KEY;
    let mut aborted = Producer::newest(s).await?;
    create(s, &[("delete.retention.ms", "0")]).await?;
    // The second segment is young enough to take the marker.
    let (second, mut last) = (now() - HOUR_MS / 2, BTreeMap::new());
    let again = (0..keys).filter(|key| key % 97 != 0).map(|key| (key, key % 5 != 0));
    let all = Vec::from_iter((0..keys).map(|key| (key, true)).chain(again));
    for (place, records) in all.chunks(KEYS_PER_BATCH).enumerate() {
        let (mut batch, first) = (BatchBuilder::default(), (place * KEYS_PER_BATCH) as i64);
        let time = second - if place < 4 { 2 * HOUR_MS } else { 0 };
        for (offset, (key, has_value)) in (first..).zip(records) {
            batch.record(time, Some(key.to_string().as_bytes()), has_value.then_some(b"v"));
            last.insert(key, has_value.then_some(offset));
        }
        let codec = s.client.rng.choice([Codec::None, Codec::Lz4]).unwrap_or(Codec::None);
        s.append(s.produce(compressed(batch.build(), codec)), first).await?;
    }
    aborted.write(s, "0").await?;
    aborted.end(s, false).await?;
    s.await_stable().await?;
    let late = batch_of(FILLER, &[second + HOUR_MS + 1]);
    s.ok("a batch that is too late for the segment", s.produce(late)).await?;
    s.ok("another policy", s.alter(SET, COMPACT[0].0, COMPACT[0].1)).await?;
    let left = sorted(last.into_iter().filter_map(|(key, offset)| Some((offset?, key.to_string()))));

    s.await_stage(Stage::Restarted).await?;
    loop {
        let found = values(s).await?;
        let wrong = found.iter().zip(&left).find(|(found, left)| found != left).map(|it| it.0);
        let step = "the number of values after passes with a full map, and the first that is wrong";
        let Err(end) = same(step, (found.len(), wrong), (left.len(), None)) else { return Ok(()) };
        s.attempt.retry(end).await?;
        // Each look reads a megabyte.
        sleep_ms(INTERVAL_MS).await;
    }
}
