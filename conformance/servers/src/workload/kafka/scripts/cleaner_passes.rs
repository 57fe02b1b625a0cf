//! Scripts about what one pass of the cleaner leaves to the next: delete horizons, markers and the first dirty offset.

use highwater_conformance_history::kafka::{LATEST, MAX_TIMESTAMP, Record};
use highwater_core::batch::{BatchBuilder, BatchHeader, Codec};
use tokio::time::Instant;

use super::cleanup::{COMPACT, HOUR};
use super::records::compressed;
use super::script::{HOUR_MS, LONG_MS, Script};
use super::topics::SET;
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::kafka::topics::{MIN_ISR, UNCLEAN_ELECTION};
use crate::workload::scripts::{Roles, Stage, Step, eventually, same};

/// The attribute that makes a batch's base timestamp its delete horizon (KIP-534).
const DELETE_HORIZON: i16 = 0x40;

pub(super) fn horizon(header: BatchHeader) -> Option<i64> {
    (header.attributes & DELETE_HORIZON != 0).then_some(header.base_timestamp)
}

/// The first batch from this offset on.
pub(super) async fn header_at(s: &mut Script, offset: i64) -> Step<Option<BatchHeader>> {
    let data = s.read("a batch", s.fetch(offset)).await?;
    Ok(whole_batches(&data).next().map(|it| *it.header()))
}

/// A batch keeps its first delete horizon and its codec while it loses records. A marker outlasts its transaction's records.
pub(super) async fn delete_horizons(s: &mut Script) -> Step {
    let (mut producer, nodes) = (Producer::new(s, false, LONG_MS).await?, s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &[COMPACT[0], COMPACT[1], ("delete.retention.ms", HOUR)])
        .await?;
    let (mut batch, began) = (BatchBuilder::default(), now());
    for key in ["a", "deleted", "b"] {
        batch.record(began - 9 * HOUR_MS, Some(key.as_bytes()), None);
    }
    s.append(s.produce(compressed(batch.build(), Codec::Gzip)), 0).await?;
    for is_commit in [false, true] {
        producer.write(s, "a").await?;
        producer.end(s, is_commit).await?;
    }
    s.await_stable().await?;
    s.await_compaction("deleted b a", "deleted b a").await?;
    s.roll().await?;

    s.await_stage(Stage::Restarted).await?;
    s.await_compaction("deleted b a", "deleted b a").await?;
    let first = header_at(s, 0).await?.and_then(horizon);
    let is_due = first.map(|at| (began + HOUR_MS / 2..now() + 3 * HOUR_MS / 2).contains(&at));
    same("whether the delete horizon is delete.retention.ms after a pass", is_due, Some(true))?;
    let marker = header_at(s, 4).await?.map(|it| (it.base_offset, it.count));
    same("a marker within delete.retention.ms", marker, Some((4, 1)))?;
    s.ok("a shorter retention", s.alter(SET, "delete.retention.ms", "1")).await?;
    s.ok("a record", s.produce_one("b")).await?;
    s.await_compaction("deleted a b", "deleted a b").await?;
    let found = header_at(s, 0).await?.map(|it| (it.base_offset..it.end_offset(), it.codec(), horizon(it)));
    same("a rewritten batch's offsets, codec and delete horizon", found, Some((0..3, Codec::Gzip, first)))
}

/// Each batch's keys (capitals for tombstones), how many a pass leaves, and whether it sets a delete horizon.
/// The first batch is in a transaction, and the second is idempotent and compressed.
const REWRITTEN: [(&str, i32, bool); 6] = [
    ("A b", 2, true),
    ("c d e", 2, false),
    ("f g", 2, false),
    ("H i", 1, false),
    ("j K", 2, true),
    ("c h x x", 3, false),
];

/// What no pass may change in a header.
fn identity(it: BatchHeader) -> (i64, i64, i32, i16, i64, i16, i32) {
    let (end, attributes) = (it.end_offset(), it.attributes & !DELETE_HORIZON);
    (it.base_offset, end, it.leader_epoch, attributes, it.producer_id, it.producer_epoch, it.base_sequence)
}

/// A pass changes nothing but what it removes, and gives a delete horizon only to a batch that keeps a
/// tombstone. The largest timestamp is in the first segment, where a lookup finds it also after a restart.
pub(super) async fn rewritten_batches(s: &mut Script) -> Step {
    let (mut producer, nodes) = (Producer::new(s, false, LONG_MS).await?, s.client.shared.context.nodes());
    // With a delete horizon in 60 days, the timestamp deltas need more than 32 bits.
    let config = [COMPACT[1], ("delete.retention.ms", "5184000000")];
    s.create_segmented_on(Some(&nodes[nodes.len() - 1..]), &config).await?;
    s.ok("a partition", producer.add(s)).await?;
    let (id, newest, mut batches) = (s.producer_id().await?, now() + HOUR_MS / 2, Vec::new());
    for (place, (keys, count, has_horizon)) in (0_i64..).zip(REWRITTEN) {
        let (mut batch, codec) = match place {
            0 => (producer.next_batch(s), Codec::None),
            1 => (BatchBuilder::default().producer(id, 1, 0), Codec::Lz4),
            _ => (BatchBuilder::default(), Codec::None),
        };
        // 64 is the least timestamp delta that takes two bytes.
        for (time, key) in (newest - 64 - 1000 * place..).step_by(64).zip(keys.split(' ')) {
            let own = key.to_lowercase();
            batch.record(time, Some(own.as_bytes()), (own == key).then_some(b"v"));
        }
        let batch = compressed(batch.build(), codec);
        let request = if place == 0 { producer.write_of(s, batch) } else { s.produce(batch) };
        let offset = s.ok("a batch", request).await?.base_offset;
        batches.push((offset, header_at(s, offset).await?.map(|it| (identity(it), count, has_horizon))));
    }
    producer.end(s, true).await?;
    s.await_stable().await?;
    s.roll().await?;
    let all = s.keyed_records(0, 1 << 20, true).await?;
    let is_last = |it: &&Record| !all.iter().any(|later| later.key == it.key && later.offset > it.offset);
    let left = Vec::from_iter(all.iter().filter(is_last).cloned());
    s.ok("another policy", s.alter(SET, COMPACT[0].0, COMPACT[0].1)).await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "the records after a pass", &s.keyed_records(0, 1 << 20, true).await?, &left);
        for (offset, expected) in &batches {
            let found =
                header_at(s, *offset).await?.map(|it| (identity(it), it.count, horizon(it).is_some()));
            same("a batch's header after a pass, and whether it has a delete horizon", &found, expected)?;
        }
        same("the newest record in a compacted log", s.offset(MAX_TIMESTAMP).await?, 1)?;
    }
    Ok(())
}

/// The cleaner tells keys apart by all of their bytes, which need not be text.
pub(super) async fn similar_keys(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    s.create_segmented_on(Some(&nodes[..1]), &COMPACT).await?;
    let long = |place: usize| {
        let mut key = vec![b'k'; 300];
        key[place] = b'x';
        key
    };
    let short: [&[u8]; 8] = [b"\x80", b"\x81", b"a", b"A", b"a\0", b"a ", b"ab", b"ba"];
    let mut offsets = Vec::new();
    // The first key comes again, so that the pass shows.
    for keys in [
        short.map(<[u8]>::to_vec).to_vec(),
        [0, 1].map(long).into(),
        [298, 299].map(long).into(),
        vec![short[0].into()],
    ] {
        let mut batch = BatchBuilder::default();
        keys.iter().for_each(|key| _ = batch.record(now(), Some(key), Some(b"v")));
        let first = s.ok("a batch", s.produce(batch.build())).await?.base_offset;
        offsets.extend((first..).take(keys.len()).map(Some));
    }
    s.roll().await?;
    let (began, mut left) = (Instant::now(), Vec::new());
    eventually!(
        s,
        "whether a key's earlier record is gone",
        {
            s.roll_again(began).await?;
            left.clear();
            left.extend(s.keyed_records(0, 1 << 20, false).await?.iter().map(|it| it.offset));
            left.contains(&offsets[0])
        },
        false
    );
    same("the offsets of different keys after compaction", &left[..], &offsets[1..])
}

/// The markers of transactions without records expire. A batch stays of one that alone has its producer's epoch.
pub(super) async fn expired_markers(s: &mut Script) -> Step {
    let (mut producer, nodes) = (Producer::new(s, false, LONG_MS).await?, s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &[COMPACT[0], COMPACT[1], ("delete.retention.ms", "1")]).await?;
    let (fenced, mut last) = (s.producer_id().await?, 0);
    for epoch in [2, 3] {
        s.ok("a marker", s.abort_marker((fenced, epoch), 0)).await?;
    }
    for is_commit in [true, false, true] {
        last = producer.write(s, "a").await?;
        producer.end(s, is_commit).await?;
    }
    s.await_stable().await?;
    s.await_compaction("a", "a").await?;
    s.roll().await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        let began = Instant::now();
        eventually!(
            s,
            "the first batch after expired markers",
            {
                s.roll_again(began).await?;
                header_at(s, 2).await?.map(|it| it.base_offset)
            },
            Some(last)
        );
        let first = header_at(s, 0).await?.map(|it| (it.producer_id, it.producer_epoch));
        same("the only batch of a producer", first, Some((fenced, 3)))?;
        same("the committed keys", s.keys(true).await?.as_str(), "a")?;
    }
    Ok(())
}

/// After an unclean election, the former leader truncates into a gap that compaction left. What follows is dirty again.
pub(super) async fn compacted_tail(s: &mut Script) -> Step {
    let Roles { isolated, lagging, .. } = s.attempt.roles()?;
    let replicas = [isolated, lagging];
    let config = [COMPACT[0], COMPACT[1], (MIN_ISR, "1"), (UNCLEAN_ELECTION, "true")];
    s.create_segmented_on(Some(&replicas), &config).await?;
    for key in ["a", "x"] {
        s.ok("a record", s.produce_one(key)).await?;
    }
    s.await_isr(&replicas).await?;

    s.await_stage(Stage::Lagging).await?;
    for key in ["x", "x", "x", "lost"] {
        s.ok("a record", s.produce_one(key)).await?;
    }
    s.await_compaction("a x lost", "a x lost").await?;

    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;
    s.ok("a record", s.produce_one("b")).await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.move_to(&replicas).await?;
        for key in ["b", "x"] {
            s.ok("a record", s.produce_one(key)).await?;
        }
        s.await_compaction("a b x", "a b x").await?;
    }
    Ok(())
}

/// The cleaner stops at an open transaction. Once that commits, its records supersede older ones, and yield to newer ones.
pub(super) async fn open_compaction(s: &mut Script) -> Step {
    let (mut producer, nodes) = (Producer::newest(s).await?, s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &[COMPACT[0], COMPACT[1], ("delete.retention.ms", "1")]).await?;
    for key in ["a", "x", "x", "y"] {
        s.ok("a record", s.produce_one(key)).await?;
    }
    for key in ["a", "deleted"] {
        producer.write(s, key).await?;
    }
    s.ok("a tombstone", s.produce_tombstone("deleted")).await?;
    s.ok("a record", s.produce_one("y")).await?;
    for stage in [Stage::Healthy, Stage::Rejoined] {
        s.await_stage(stage).await?;
        s.await_compaction("a x y a deleted deleted y", "a x y").await?;
    }
    producer.end(s, true).await?;
    s.await_stable().await?;
    s.roll().await?;

    s.await_stage(Stage::Restarted).await?;
    s.await_compaction("x a y", "x a y").await
}

/// A leader epoch begins where it did after compaction has removed its first records, in a log that starts within another.
pub(super) async fn compacted_epochs(s: &mut Script) -> Step {
    let node = s.attempt.roles()?.isolated;
    s.create_segmented_on(Some(&[node]), &[("cleanup.policy", "compact,delete"), COMPACT[1]]).await?;
    for (offset, key) in (0..).zip(["deleted", "a", "b"]) {
        s.append(s.produce_one(key), offset).await?;
    }
    let first = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;

    s.await_stage(Stage::Isolated).await?;
    s.await_takeover().await?;

    s.await_stage(Stage::Rejoined).await?;
    eventually!(
        s,
        "whether the epoch is new",
        s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch > first,
        true
    );
    s.ok("a record", s.delete_records(1)).await?;
    for (offset, key) in (3..).zip(["b", "b", "b", "c"]) {
        s.append(s.produce_one(key), offset).await?;
    }
    s.roll().await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "the keys after compaction", s.keys_from(1, 1 << 20, false).await?.as_str(), "a b c");
        // After a crash, a broker may take the epochs from the batches that are left.
        let last = if stage == Stage::Rejoined || s.stops_cleanly(node) { 3 } else { 5 };
        let found = s.ok("an epoch", s.end_of(first, -1)).await?;
        let expected = (first, found.end_offset.clamp(3, last));
        same("the end of an epoch before a gap", (found.leader_epoch, found.end_offset), expected)?;
        let mut request = s.fetch(last + 1);
        request.topics[0].partitions[0].last_fetched_epoch = first;
        let found = s.read("an offset beyond its epoch", request).await?.diverging_epoch;
        same("the diverging epoch", (found.epoch, found.end_offset), expected)?;
    }
    Ok(())
}
