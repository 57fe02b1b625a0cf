//! Scripts about where a segment ends, and what that means to retention, the cleaner and waiting fetches.

use std::time::Duration;

use highwater_conformance_history::kafka::{EARLIEST, LATEST, MAX_TIMESTAMP};
use highwater_core::batch::Codec;
use highwater_wire::messages::{FetchRequest, ProduceRequest};
use tokio::time::Instant;

use super::cleaner_passes::header_at;
use super::cleanup::{COMPACT, HOUR, INTERVAL_MS, SEGMENTS};
use super::records::{batch_counts, batch_from, batch_of, compressed};
use super::script::{HOUR_MS, LONG_MS, Script};
use super::topics::SET;
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{Roles, Stage, Step, eventually, same, sleep_ms};

/// The `segment.ms` of [`super::topics::NO_ROLL_BY_AGE`], which these topics have.
const SEGMENT_MS: i64 = 240 * HOUR_MS;

/// No segment fills.
const LARGE: (&str, &str) = (SEGMENTS.0, "100000");

/// Creates a topic with one replica, whose records do not expire yet.
async fn create(s: &mut Script, config: &[(&str, &str)]) -> Step {
    let nodes = s.client.shared.context.nodes();
    s.create_segmented_on(Some(&nodes[..1]), &[config, &[("retention.ms", "-1")]].concat()).await
}

/// `segment.ms` compares the largest timestamps of a batch and of the segment's first. A batch that is
/// earlier, or has no timestamp, does not roll the segment.
pub(super) async fn earlier_batches(s: &mut Script) -> Step {
    create(s, &[LARGE]).await?;
    let first = now() - 3 * SEGMENT_MS;
    let early = first - 3 * SEGMENT_MS;
    let batches = [vec![early], vec![early, first], vec![early], vec![-1], vec![first + SEGMENT_MS]];
    for (offset, times) in [0, 1, 3, 4, 5].into_iter().zip(batches) {
        s.append(s.produce(batch_of("k", &times)), offset).await?;
    }
    s.ok("retention.ms", s.alter(SET, "retention.ms", &(5 * SEGMENT_MS / 2).to_string())).await?;
    s.await_start("the log start at a segment that only its last batch keeps", 1).await
}

/// Timestamp 0 is a time like any other: lookups find it, and it has expired. An empty log starts in its
/// leader's epoch.
pub(super) async fn zero_timestamp(s: &mut Script) -> Step {
    create(s, &[LARGE]).await?;
    let epoch = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    let found = s.ok("the start", s.look_up(EARLIEST, -1)).await?;
    same("the start of a new log, and its epoch", (found.offset, found.leader_epoch), (0, epoch))?;
    s.append(s.produce(batch_of("k", &[-1])), 0).await?;
    same("the offset for a time in a log without timestamps", s.offset(0).await?, -1)?;
    s.append(s.produce(batch_of("k", &[0; 2])), 1).await?;
    for (time, expected) in [(0, (1, 0)), (MAX_TIMESTAMP, (1, 0)), (1, (-1, -1))] {
        let found = s.ok("a time", s.look_up(time, -1)).await?;
        same(&format!("the offset and timestamp for {time}"), (found.offset, found.timestamp), expected)?;
    }
    s.ok("retention.ms", s.alter(SET, "retention.ms", HOUR)).await?;
    eventually!(s, "the start of a log whose largest timestamp is 0", s.offset(EARLIEST).await?, 3);
    let found = s.ok("the start", s.look_up(EARLIEST, -1)).await?;
    same("the epoch at the start of an emptied log", found.leader_epoch, epoch)
}

/// Writes records of these ages, and has them compacted in one pass. Those older than `retention_ms` may then
/// expire.
async fn compact_once(s: &mut Script, ages: &[i64], retention_ms: i64) -> Step {
    // The last closed segment has a duplicate, so the pass is over when that is gone.
    let mut keys = Vec::from_iter("a b c d e f g h i".split(' ').take(ages.len() - 1));
    let (left, twice, time) = (keys.join(" "), keys.len() - 2, now());
    keys.insert(twice, keys[twice]);
    for (offset, (key, age)) in (0..).zip(keys.into_iter().zip(ages)) {
        s.append(s.produce(batch_of(key, &[time - age + offset])), offset).await?;
    }
    s.ok("another policy", s.alter(SET, COMPACT[0].0, COMPACT[0].1)).await?;
    eventually!(s, "the keys after compaction", &s.keys(false).await?, &left);
    s.ok("retention.ms", s.alter(SET, "retention.ms", &retention_ms.to_string())).await?;
    s.ok("both policies", s.alter(SET, COMPACT[0].0, "compact,delete")).await.map(drop)
}

/// The cleaner joins segments that fit into `segment.bytes`, even if they lose no record, and they then
/// expire together. It does not join those whose time or offset indexes would exceed `segment.index.bytes`.
pub(super) async fn joined_segments(s: &mut Script) -> Step {
    let (mut indexed, bytes) = (s.other("indexed"), (3 * batch_of("k", &[0]).len()).to_string());
    let mut level = s.other("offsets");
    let config = [COMPACT[1], LARGE, ("index.interval.bytes", "1"), ("segment.index.bytes", "48")];
    let by_size = async {
        create(s, &[COMPACT[1], (SEGMENTS.0, &bytes)]).await?;
        // Each gap in time begins a segment. Only the second and the third fit into one.
        compact_once(s, &[8, 8, 6, 6, 4, 2, 2, 0].map(|age| age * SEGMENT_MS), 5 * SEGMENT_MS).await?;
        s.await_start("the log start at an old segment that was joined with a younger one", 2).await
    };
    let by_index = async {
        create(&mut indexed, &config).await?;
        // Four batches fill a time index.
        let ages = [9, 9, 9, 9, 1, 1, 1, 1, 1].map(|hours| hours * HOUR_MS);
        compact_once(&mut indexed, &ages, 5 * HOUR_MS).await?;
        indexed.await_start("the log start after segments with full indexes were compacted", 4).await
    };
    let by_offsets = async {
        create(&mut level, &config).await?;
        // The records of a segment have one timestamp, so only its offset index grows.
        let ages = (0..).zip([8, 8, 8, 8, 8, 2, 2, 2, 2, 0]).map(|(offset, age)| age * SEGMENT_MS + offset);
        compact_once(&mut level, &Vec::from_iter(ages), 5 * SEGMENT_MS).await?;
        level.await_start("the log start after segments with long offset indexes were compacted", 5).await
    };
    tokio::try_join!(by_size, by_index, by_offsets).map(drop)
}

/// `max.compaction.lag.ms` counts from the first dirty batch. Old records that are clean do not make a pass
/// due.
pub(super) async fn young_duplicates(s: &mut Script) -> Step {
    create(s, &[COMPACT[0], ("min.cleanable.dirty.ratio", "1")]).await?;
    for (offset, (key, hours)) in (0..).zip([("a", 2), ("a", 2), ("b", 0)]) {
        s.append(s.produce(batch_of(key, &[now() - hours * HOUR_MS])), offset).await?;
    }
    s.ok("a deadline", s.alter(SET, "max.compaction.lag.ms", HOUR)).await?;
    eventually!(s, "the keys after the deadline", s.keys(false).await?, "a b".to_owned());
    for offset in 3..5 {
        s.append(s.produce_one("b"), offset).await?;
    }
    sleep_ms(2 * INTERVAL_MS).await;
    same("the keys before the next deadline", s.keys(false).await?.as_str(), "a b b b")
}

/// The base offset, number of records, codec, and base and largest timestamps of the first batch from this
/// offset on.
async fn batch_at(s: &mut Script, offset: i64) -> Step<Option<(i64, i32, Codec, i64, i64)>> {
    let header = header_at(s, offset).await?;
    Ok(header.map(|it| (it.base_offset, it.count, it.codec(), it.base_timestamp, it.max_timestamp)))
}

/// Before Kafka 4.4, the last batch of a pass stays as an empty header, without its codec. The next pass removes it,
/// and keeps the producer's last batch in the same way.
pub(super) async fn emptied_batches(s: &mut Script) -> Step {
    let (mut producer, time) = (Producer::new(s, false, LONG_MS).await?, now());
    create(s, &COMPACT).await?;
    s.append(s.produce(batch_of("a", &[time; 2])), 0).await?;
    s.ok("a partition", producer.add(s)).await?;
    // Only the compressed batch fits into the first segment.
    for (offset, codec) in [(2, Codec::Gzip), (3, Codec::None)] {
        let batch = compressed(batch_from(producer.next_batch(s), "aborted", &[time + offset]), codec);
        let request = producer.write_of(s, batch);
        s.append(request, offset).await?;
        *producer.sequences.entry(0).or_default() += 1;
    }
    producer.end(s, false).await?;
    s.await_stable().await?;
    let empty = |offset: i64| Some((offset, 0, Codec::None, -1, time + offset));
    let expected =
        if s.is_kafka_4_4().await? { Some((3, 1, Codec::None, time + 3, time + 3)) } else { empty(2) };
    eventually!(s, "the last batch of a pass", batch_at(s, 2).await?, expected);
    same("the keys around an emptied batch", s.keys(false).await?.as_str(), "a aborted")?;
    s.roll().await?;
    eventually!(s, "the last batch of a producer", batch_at(s, 2).await?, empty(3));
    same("the keys after the next pass", s.keys(false).await?.as_str(), "a")
}

/// For `read_committed`, only the bytes below the last stable offset count towards `min_bytes`. A fetch waits
/// if that offset is in its own segment, even a closed one, and does not if it begins the next.
pub(super) async fn stable_segments(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    create(s, &[]).await?;
    s.append(s.produce_one("a"), 0).await?;
    same("the offset of a transaction", producer.write(s, "b").await?, 1)?;
    let min_bytes = batch_of("a", &[0]).len() as i32 + 1;
    let short = FetchRequest { isolation_level: 1, max_wait_ms: 300, min_bytes, ..s.fetch(0) };
    // The first write closes the segment.
    for offset in 2..4 {
        let since = Instant::now();
        let found = batch_counts(s.ok("too few stable bytes", short.clone()).await?);
        let found = (found, since.elapsed() > Duration::from_millis(200));
        same("the stable batches, and whether it waited for min_bytes", found, (vec![(0, 1)], true))?;
        s.append(s.produce_one("c"), offset).await?;
    }
    producer.end(s, true).await?;
    s.await_stable().await?;
    same("the offset of a transaction in a new segment", producer.write(s, "d").await?, 5)?;
    let long = FetchRequest { isolation_level: 1, max_wait_ms: LONG_MS, min_bytes: 1 << 16, ..s.fetch(2) };
    let found = batch_counts(s.ok("a closed segment that is stable", long).await?);
    same("the batches before an open transaction", found, vec![(0, 3)])?;
    producer.end(s, true).await
}

/// A truncation reopens a closed segment. That still rolls by the time of its first batch, and expires by the largest
/// timestamp that is left.
pub(super) async fn reopened_segment(s: &mut Script) -> Step {
    expire_truncated(s, Stage::Rejoined).await
}

/// It has been closed again, and is loaded from its files. Its time index must not have the truncated tail.
pub(super) async fn reloaded_segment(s: &mut Script) -> Step {
    expire_truncated(s, Stage::Restarted).await
}

/// Retention begins at this stage.
async fn expire_truncated(s: &mut Script, stage: Stage) -> Step {
    const TENTH_MS: i64 = SEGMENT_MS / 10;
    let (Roles { isolated, spare, .. }, first) = (s.attempt.roles()?, now() - 30 * TENTH_MS);
    s.needs_clean_rejoin()?;
    let config = [LARGE, (MIN_ISR, "1"), ("index.interval.bytes", "1"), ("retention.ms", "-1")];
    s.create_segmented_on(Some(&[isolated, spare]), &config).await?;
    let after = |tenths: i64| batch_of("k", &[first + tenths * TENTH_MS]);
    for (offset, tenths) in (0..).zip([0, 5, 2, 3]) {
        s.append(s.produce(after(tenths)), offset).await?;
    }
    s.await_isr(&[isolated, spare]).await?;
    s.await_stage(Stage::Isolated).await?;
    for tenths in [9, 20] {
        s.once(isolated, ProduceRequest { acks: 1, ..s.produce(after(tenths)) }, 300).await?;
    }
    s.await_takeover().await?;
    s.append(s.produce(after(4)), 4).await?;
    s.await_stage(Stage::Rejoined).await?;
    s.move_to(&[isolated, spare]).await?;
    same("the record with the largest timestamp after a truncation", s.offset(MAX_TIMESTAMP).await?, 1)?;
    s.append(s.produce(after(11)), 5).await?;
    if stage == Stage::Restarted {
        s.await_stage(stage).await?;
        s.move_to(&[isolated, spare]).await?;
    }
    s.ok("retention.ms", s.alter(SET, "retention.ms", &(23 * TENTH_MS).to_string())).await?;
    s.await_start("the log start after a segment that was truncated", 5).await
}

/// Several segments go at once, by DeleteRecords and by retention. The one that holds the log start stays
/// whole, and none comes back at a restart.
pub(super) async fn freed_segments(s: &mut Script) -> Step {
    const END: i64 = 15;
    let (node, size) = (s.client.shared.context.nodes()[0], batch_of("k", &[0]).len() as i64);
    let from = |base: i64| vec![((END - base) * size, 0, false)];
    create(s, &[]).await?;
    for offset in 0..END {
        s.append(s.produce_one("k"), offset).await?;
    }
    for (start, base) in [(5, 4), (8, 8)] {
        s.ok("two segments", s.delete_records(start)).await?;
        eventually!(s, "the size and lag of a log after DeleteRecords", s.stored(node).await?, from(base));
    }
    s.ok("retention.bytes", s.alter(SET, "retention.bytes", &(3 * size).to_string())).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "the size and lag of a log after retention", s.stored(node).await?, from(12));
        same("the log start after two segments have expired", s.offset(EARLIEST).await?, 12)?;
    }
    Ok(())
}
