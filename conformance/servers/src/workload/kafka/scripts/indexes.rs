//! Scripts about the indexes of segments: when they are full, and what they find after a restart or a compaction.

use highwater_conformance_history::kafka::{EARLIEST, MAX_TIMESTAMP};
use highwater_core::batch::{BatchBuilder, Codec};
use highwater_wire::messages::{FetchRequest, ProduceRequest};

use super::cleanup::{COMPACT, SEGMENTS};
use super::records::{FILLER, batch_from, batch_of, compressed, decode};
use super::script::{HOUR_MS, LONG_MS, Script};
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{Roles, Stage, Step, eventually, same};

/// Only a full index ends a segment, and retention then deletes it.
const SMALL_INDEXES: [(&str, &str); 4] = [
    (SEGMENTS.0, "100000"),
    ("index.interval.bytes", "1"),
    ("segment.index.bytes", "48"),
    ("retention.bytes", "1"),
];

/// A record's offset and timestamp.
pub(super) type Stamped = (i64, i64);

/// Reads from every `step`th of a log's records, and looks up its time and the next millisecond.
pub(super) async fn check_indexes(s: &mut Script, records: &[Stamped], step: usize) -> Step {
    for &(offset, time) in records.iter().step_by(step) {
        let data = s.read("one batch", FetchRequest { max_bytes: 1, ..s.fetch(offset) }).await?;
        let first = decode(&data, offset)?.0.first().and_then(|it| it.offset.zip(it.timestamp));
        same("the record at an offset", first, Some((offset, time)))?;
        for time in [time, time + 1] {
            let Some(expected) = records.iter().find(|it| it.1 >= time) else { continue };
            let found = s.ok("a time", s.look_up(time, -1)).await?;
            same("the first record since a time", (found.offset, found.timestamp), *expected)?;
        }
    }
    Ok(())
}

/// `records` are all that the log has.
async fn check_newest(s: &mut Script, records: &[Stamped]) -> Step {
    let newest = records.iter().rev().max_by_key(|it| it.1).copied().unwrap_or_default();
    let found = s.ok("the largest timestamp", s.look_up(MAX_TIMESTAMP, -1)).await?;
    same("the first record with the largest timestamp", (found.offset, found.timestamp), newest)?;
    same("the offset for a time after all records", s.offset(newest.1 + 1).await?, -1)
}

/// Times rise unevenly through segments with sparse indexes. There is one replica, so no truncation blurs a lookup.
pub(super) async fn sparse_indexes(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    let config = [(SEGMENTS.0, "6000"), ("index.interval.bytes", "1000"), ("retention.ms", "-1")];
    s.create_segmented_on(Some(&nodes[nodes.len() - 1..]), &config).await?;
    let (base, mut records) = (now() - HOUR_MS, Vec::new());
    for (stage, batches) in [(Stage::Healthy, 30), (Stage::Restarted, 8)] {
        s.await_stage(stage).await?;
        if stage == Stage::Restarted {
            check_indexes(s, &records, 1).await?;
        }
        for place in 0..batches {
            let (offset, rng) = (records.len() as i64, &mut s.client.rng);
            // The first batches after the restart are older than their segment's newest record.
            let trend = if place < 3 { base } else { base + 2 * offset };
            let times: Vec<_> = (0..rng.u8(1..=3)).map(|_| trend + rng.i64(0..12)).collect();
            let codec = if rng.u8(..5) == 0 { Codec::Snappy } else { Codec::None };
            s.append(s.produce(compressed(batch_of("k", &times), codec)), offset).await?;
            records.extend((offset..).zip(times));
            if stage == Stage::Restarted {
                check_newest(s, &records).await?;
            }
        }
        check_indexes(s, &records, 3).await?;
    }
    Ok(())
}

/// A topic may take any timestamp, such as one in nanoseconds. These need up to all 64 bits of a time index's entry,
/// and up to all ten bytes of a record's delta, in either direction.
pub(super) async fn distant_times(s: &mut Script) -> Step {
    let (nodes, unlimited) = (s.client.shared.context.nodes(), i64::MAX.to_string());
    let config = [
        (SEGMENTS.0, "100000"),
        ("index.interval.bytes", "1"),
        ("retention.ms", "-1"),
        ("message.timestamp.after.max.ms", unlimited.as_str()),
    ];
    s.create_segmented_on(Some(&nodes[nodes.len() - 1..]), &config).await?;
    // Each of these times begins a segment. The last leaves room for a lookup after it.
    let far = [31, 32, 41, 48, 55, 62].map(|bits| 1_i64 << bits).into_iter().chain([i64::MAX - 2]);
    let batches = Vec::from_iter(far.flat_map(|time| [[0, time], [time + 1, 0]]));
    let mut records: Vec<Stamped> = Vec::new();
    for (times, codec) in batches.into_iter().zip([Codec::None, Codec::Lz4, Codec::None].into_iter().cycle())
    {
        let offset = records.len() as i64;
        s.append(s.produce(compressed(batch_of("k", &times), codec)), offset).await?;
        records.extend((offset..).zip(times));
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        check_indexes(s, &records, 1).await?;
        check_newest(s, &records).await?;
    }
    Ok(())
}

/// A segment rolls once either index is full. Retention shows where.
pub(super) async fn full_indexes(s: &mut Script) -> Step {
    let (base, nodes) = (now(), s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &SMALL_INDEXES).await?;
    for offset in 0..6 {
        s.append(s.produce(batch_of("k", &[base + offset])), offset).await?;
    }
    s.await_start("the log start after a full time index", 4).await?;
    for offset in 6..12 {
        s.append(s.produce(batch_of("k", &[base])), offset).await?;
    }
    eventually!(s, "whether a full offset index ends its segment", s.offset(EARLIEST).await? > 4, true);
    // A broker may keep the last entry free.
    let start = s.offset(EARLIEST).await?;
    same("the log start after a full offset index", start, start.clamp(10, 11))
}

/// Compaction removes the records with the largest timestamps: from a batch, with their batch, and from one that must stay.
pub(super) async fn compacted_times(s: &mut Script) -> Step {
    let (base, nodes) = (now() - HOUR_MS, s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &COMPACT).await?;
    let mut first = BatchBuilder::default();
    first.record(base + 9, Some(b"a"), Some(b"v"));
    s.append(s.produce(batch_from(first, "b", &[base + 3; 2])), 0).await?;
    for (offset, (key, time)) in (3..).zip([("c", 8), ("c", 4), ("a", 1), ("d", 5), ("e", 2)]) {
        s.append(s.produce(batch_of(key, &[base + time])), offset).await?;
    }
    let left = [(2, 3), (4, 4), (5, 1), (6, 5), (7, 2)].map(|(offset, time)| (offset, base + time));
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "the keys after compaction", s.keys(false).await?, "b c a d e".to_owned());
        check_indexes(s, &left, 1).await?;
        check_newest(s, &left).await?;
    }
    let idempotent = BatchBuilder::default().producer(s.producer_id().await?, 0, 0);
    s.append(s.produce(batch_from(idempotent, "f", &[base + 20])), 8).await?;
    for (offset, (key, time)) in (9..).zip([("f", 6), ("g", 0), ("h", 0)]) {
        s.append(s.produce(batch_of(key, &[base + time])), offset).await?;
    }
    eventually!(s, "the keys around an emptied batch", s.keys(false).await?, "b c a d e f g h".to_owned());
    same("the offset for a time that only an emptied batch has", s.offset(base + 7).await?, -1)?;
    for time in [MAX_TIMESTAMP, base + 6] {
        // Kafka searches only the emptied batch, or its segment.
        let found = Some(s.offset(time).await?).filter(|offset| *offset != -1);
        same("the newest record behind an emptied batch", found.unwrap_or(9), 9)?;
    }
    Ok(())
}

/// A truncation takes a tail out of the time index too. Its records are older than those that replace it.
/// Those are from the log's first producer, which the former leader must then know.
pub(super) async fn truncated_times(s: &mut Script) -> Step {
    let (Roles { isolated, spare, .. }, time) = (s.attempt.roles()?, now());
    // After a crash, Kafka may miss a record in a lookup by time.
    s.needs_clean_rejoin()?;
    s.create_replicas(&[isolated, spare], &[(MIN_ISR, "1"), ("index.interval.bytes", "1")]).await?;
    s.append(s.produce(batch_of("k", &[time])), 0).await?;
    let id = s.producer_id().await?;
    let replacement = |offset: i64| {
        batch_from(BatchBuilder::default().producer(id, 0, offset as i32 - 1), "k", &[time + 1 + offset])
    };
    s.await_isr(&[isolated, spare]).await?;

    s.await_stage(Stage::Isolated).await?;
    s.once(isolated, ProduceRequest { acks: 1, ..s.produce(batch_of("lost", &[time + 1; 3])) }, 300).await?;
    s.await_takeover().await?;
    for offset in 1..4 {
        s.append(s.produce(replacement(offset)), offset).await?;
    }

    s.await_stage(Stage::Rejoined).await?;
    s.move_to(&[isolated, spare]).await?;
    same("the first record after a truncated tail", s.offset(time + 2).await?, 1)?;
    s.append(s.produce(replacement(3)), 3).await
}

/// A truncation takes an abort marker out of a closed segment's transaction index, also on the disk. The
/// transaction is open again from its first offset, which only a snapshot has, and commits after the restart.
pub(super) async fn truncated_abort(s: &mut Script) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    let (mut producer, replicas) = (Producer::new(s, false, LONG_MS).await?, [isolated, spare]);
    s.create_segmented_on(Some(&replicas), &[(MIN_ISR, "1")]).await?;
    for key in ["deleted", "a"] {
        producer.write(s, key).await?;
    }
    s.append(s.produce_one("b"), 2).await?;
    s.ok("the first record of a transaction", s.delete_records(1)).await?;
    s.await_isr(&replicas).await?;

    s.await_stage(Stage::Isolated).await?;
    s.once(isolated, s.abort_marker((producer.id, producer.epoch), 0), 300).await?;
    for _ in 0..2 {
        s.once(isolated, ProduceRequest { acks: 1, ..s.produce_one("lost") }, 300).await?;
    }
    s.await_takeover().await?;
    s.append(s.produce_one(FILLER), 3).await?;

    s.await_stage(Stage::Rejoined).await?;
    s.move_to(&replicas).await?;
    // After a crash, Kafka 4.3.1 may rebuild its snapshots from the records that are left.
    if !s.client.shared.context.has_crashes {
        check_first_offset(s, &producer).await?;
    }
    // A later segment gets a transaction index too.
    let mut other = s.other("aborted");
    let mut aborted = Producer::newest(&mut other).await?;
    aborted.write(&mut other, "aborted").await?;
    aborted.end(&mut other, false).await?;
    other.await_state("CompleteAbort").await?;
    s.roll().await?;

    s.await_stage(Stage::Restarted).await?;
    s.move_to(&replicas).await?;
    if s.stops_cleanly(isolated) {
        check_first_offset(s, &producer).await?;
    }
    producer.end(s, true).await?;
    s.await_stable().await?;
    same("the committed keys after a truncated abort", s.keys_from(1, 1 << 20, true).await?.as_str(), "a b")
}

async fn check_first_offset(s: &mut Script, producer: &Producer) -> Step {
    let found = s.producer_state(producer.id).await?.map(|it| it.current_txn_start_offset);
    same("the start of an open transaction whose first record is deleted", found, Some(0))
}

/// Both indexes of the active segment go on growing after a restart, so each still fills. Equal times add no time entries.
pub(super) async fn reopened_indexes(s: &mut Script) -> Step {
    let (base, nodes) = (now(), s.client.shared.context.nodes());
    let mut logs = [(s.other("times"), 1, 6), (s.other("offsets"), 0, 10)];
    for (s, ..) in &mut logs {
        s.create_segmented_on(Some(&nodes[nodes.len() - 1..]), &SMALL_INDEXES).await?;
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        for (s, step_ms, end) in &mut logs {
            s.await_stage(stage).await?;
            for offset in if stage == Stage::Healthy { 0..2 } else { 2..*end } {
                s.append(s.produce(batch_of("k", &[base + *step_ms * offset])), offset).await?;
            }
        }
    }
    for (s, ..) in &mut logs {
        eventually!(s, "whether an index fills after a restart", s.offset(EARLIEST).await? > 0, true);
    }
    Ok(())
}
