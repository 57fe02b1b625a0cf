//! Scripts about retention, compaction and the expiry of producers. Old timestamps take the place of long waits.

use std::time::Duration;

use highwater_conformance_history::kafka::{EARLIEST, LATEST, MAX_TIMESTAMP};
use highwater_conformance_history::operation::Node;
use highwater_core::batch::BatchBuilder;
use highwater_net::simulation;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{CreateTopicsRequest, ProduceRequest};
use tokio::time::{Instant, sleep};

use super::records::{FILLER, batch_from, batch_of};
use super::script::{HOUR_MS, LONG_MS, Script, needs};
use super::topics::{SET, creating};
use super::transactions::Producer;
use crate::client::now;
use crate::workload::kafka::RETENTION_INTERVAL;
use crate::workload::scripts::{End, Stage, Step, eventually, same, sleep_ms};

/// Each segment takes two batches.
pub(super) const SEGMENTS: (&str, &str) = ("internal.segment.bytes", "1024");
pub(super) const COMPACT: [(&str, &str); 2] =
    [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")];
pub(super) const HOUR: &str = "3600000";

/// Longer than the intervals of retention and of the cleaner.
pub(super) const INTERVAL_MS: u64 = 600;

/// When a wait for the cleaner begins to slow down, and the most that it adds to a pause.
const BACKOFF_AFTER: Duration = Duration::from_secs(10);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

impl Script {
    pub(super) async fn create_segmented(&mut self, config: &[(&str, &str)]) -> Step {
        self.create_segmented_on(None, config).await
    }

    pub(super) async fn create_segmented_on(
        &mut self,
        nodes: Option<&[Node]>,
        config: &[(&str, &str)],
    ) -> Step {
        self.needs_setting(RETENTION_INTERVAL)?;
        let mut config = config.to_vec();
        if config.iter().all(|it| it.0 != SEGMENTS.0) {
            config.push(SEGMENTS);
        }
        let created = match nodes {
            Some(nodes) => self.create_replicas(nodes, &config).await,
            None => self.create(&config).await,
        };
        self.unless_segments_are_refused(created).await
    }

    /// Leaves the script out if its topic was refused for its small segments. Any other refusal is wrong.
    pub(super) async fn unless_segments_are_refused(&mut self, created: Step) -> Step {
        if matches!(&created, Err(End::Wrong { found, .. }) if found.contains("INVALID_CONFIG")) {
            needs(!self.refuses(&[SEGMENTS]).await? || self.refuses(&[]).await?, "small segments")?;
        }
        created
    }

    /// Whether these settings alone are invalid for a new topic.
    async fn refuses(&mut self, config: &[(&str, &str)]) -> Step<bool> {
        let request = CreateTopicsRequest { validate_only: true, ..creating(self.topic(1, 1, config)) };
        Ok(self.ask("fewer settings", request, ErrorCode::NONE).await?.0 == ErrorCode::INVALID_CONFIG)
    }

    /// Whether this node has had the time to write its checkpoints at each stop up to [`Stage::Restarted`].
    pub(super) fn stops_cleanly(&self, node: Node) -> bool {
        let is_killed = self.attempt.lost().ok() == Some(node) || self.attempt.was_stop_forced();
        self.client.shared.context.restarts_cleanly() && !is_killed
    }

    /// Waits for a stage, and leaves the script out unless this node [stops cleanly](Self::stops_cleanly).
    pub(super) async fn await_without_kill(&mut self, stage: Stage, node: Node) -> Step {
        self.await_stage(stage).await?;
        self.stops_cleanly(node).then_some(()).ok_or(End::NotDrawn("nodes that stop cleanly"))
    }

    /// Leaves the script out if the node that is cut off may crash before [`Stage::Rejoined`].
    pub(super) fn needs_clean_rejoin(&self) -> Step {
        if self.client.shared.context.has_crashes { Err(End::NotDrawn("clean restarts")) } else { Ok(()) }
    }

    /// Closes the active segment.
    pub(super) async fn roll(&mut self) -> Step {
        for _ in 0..2 {
            self.ok("a filler", self.produce(batch_of(FILLER, &[now(); 2]))).await?;
        }
        Ok(())
    }

    /// Gives the cleaner another segment, and time for it. A wait that lasts slows down: the load of its segments would
    /// otherwise excuse a cleaner that never runs.
    pub(super) async fn roll_again(&mut self, waits_since: Instant) -> Step {
        self.roll().await?;
        let backoff = (waits_since.elapsed().saturating_sub(BACKOFF_AFTER) / 2).min(BACKOFF_MAX);
        sleep(Duration::from_millis(INTERVAL_MS) + backoff).await;
        Ok(())
    }

    /// Waits until the log starts at this offset, where it must stay.
    pub(super) async fn await_start(&mut self, step: &str, offset: i64) -> Step {
        eventually!(self, step, self.offset(EARLIEST).await?.min(offset), offset);
        sleep_ms(INTERVAL_MS).await;
        same(step, self.offset(EARLIEST).await?, offset)
    }

    /// Keeps the cleaner busy until only these keys are left. `read_committed` consumers must get `committed` then.
    pub(super) async fn await_compaction(&mut self, left: &str, committed: &str) -> Step {
        let began = Instant::now();
        eventually!(
            self,
            "the keys after compaction",
            {
                self.roll_again(began).await?;
                self.keys(false).await?
            },
            left.to_owned()
        );
        same("the committed keys after compaction", self.keys(true).await?.as_str(), committed)
    }
}

pub(super) async fn retention(s: &mut Script) -> Step {
    s.create_segmented(&[("retention.ms", "-1")]).await?;
    for (offset, hours) in (0..).zip([9, 9, 9, 5, 0, 9, 9, 9, 0, 0, 0, 0]) {
        s.append(s.produce(batch_of("k", &[now() - hours * HOUR_MS])), offset).await?;
    }
    s.await_start("the log start without retention", 0).await?;
    s.ok("retention.ms", s.alter(SET, "retention.ms", &(7 * HOUR_MS).to_string())).await?;
    s.await_start("the log start at a segment whose last record is young", 2).await?;

    let mut sized = s.other("bytes");
    let bytes = (4 * batch_of("k", &[0]).len()).to_string();
    sized.create_segmented(&[("retention.bytes", &bytes)]).await?;
    for offset in 0..8 {
        sized.append(sized.produce_one("k"), offset).await?;
    }
    sized.await_start("the log start under retention.bytes", 4).await?;
    sized.gets("an offset after the end", sized.delete_records(9), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    sized.gets("a negative offset", sized.delete_records(-2), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    for (offset, start) in [(5, 5), (1, 5), (LATEST, 8)] {
        same(
            "the low watermark",
            sized.ok("an offset", sized.delete_records(offset)).await?.low_watermark,
            start,
        )?;
        same("the first record that is left", sized.offset(0).await?, if start < 8 { start } else { -1 })?;
        sized.gets("a deleted offset", sized.fetch(start - 1), ErrorCode::OFFSET_OUT_OF_RANGE).await?;
    }

    s.await_stage(Stage::Restarted).await?;
    sized.append(sized.produce_one("k"), 8).await?;
    s.ok("retention.ms", s.alter(SET, "retention.ms", HOUR)).await?;
    s.await_start("the log start at a segment whose first record is young", 4).await?;
    s.ok("retention.ms", s.alter(SET, "retention.ms", "1")).await?;
    eventually!(s, "the start of a log that has expired", s.offset(EARLIEST).await?, 12);
    s.append(s.produce_one("k"), 12).await
}

/// An idle log that never rolled expires too, by time and by size, and each time goes on at its end. Each replica frees the space.
pub(super) async fn sole_segment(s: &mut Script) -> Step {
    s.create_segmented(&[("retention.ms", HOUR)]).await?;
    for offset in 0..2 {
        s.append(s.produce(batch_of("k", &[now() - 9 * HOUR_MS])), offset).await?;
        eventually!(s, "the start of a log whose only segment is old", s.offset(EARLIEST).await?, offset + 1);
    }
    let replicas = s.replicas().await?.concat();
    let nodes = Vec::from_iter(replicas.iter().filter_map(|id| s.client.node_of(*id)));
    same("how many replicas are on known brokers", nodes.len(), replicas.len().max(1))?;
    for node in nodes {
        eventually!(
            s,
            "the size and lag of a log that has expired",
            s.stored(node).await?,
            vec![(0, 0, false)]
        );
    }
    s.append(s.produce_one("k"), 2).await?;
    s.ok("retention.bytes", s.alter(SET, "retention.bytes", "0")).await?;
    eventually!(s, "the start of a log whose only segment is too large", s.offset(EARLIEST).await?, 3);
    s.append(s.produce_one("k"), 3).await
}

/// Compaction among tombstones and transactions, with a `delete.retention.ms` that lets their markers go too.
pub(super) async fn compaction(s: &mut Script) -> Step {
    let mut producer = Producer::newest(s).await?;
    s.create_segmented(&[COMPACT[0], COMPACT[1], ("delete.retention.ms", "100")]).await?;
    let id = s.producer_id().await?;
    let replaced = batch_from(BatchBuilder::default().producer(id, 0, 0), "a", &[now(); 2]);
    s.append(s.produce(replaced.clone()), 0).await?;
    for key in ["b", "deleted", "a"] {
        s.ok("a record", s.produce_one(key)).await?;
    }
    s.ok("a tombstone", s.produce_tombstone("deleted")).await?;
    for (key, is_commit) in [("b", false), ("c", true), ("aborted", false), ("d", true)] {
        producer.write(s, key).await?;
        // Its marker is in another segment.
        s.roll().await?;
        producer.end(s, is_commit).await?;
    }
    s.await_stable().await?;
    s.await_compaction("b a c d", "b a c d").await?;
    s.gets("a compacted topic", s.delete_records(1), ErrorCode::POLICY_VIOLATION).await?;
    producer.write(s, "c").await?;
    s.roll().await?;

    s.await_stage(Stage::Restarted).await?;
    s.await_compaction("b a c d c", "b a c d").await?;
    s.append(s.produce(replaced), 0).await?;
    producer.end(s, false).await?;
    s.ok("a record", s.produce_one("b")).await?;
    s.await_stable().await?;
    s.await_compaction("a c d b", "a c d b").await
}

/// The cleaner leaves young records alone, and retention applies only with `cleanup.policy=delete`.
pub(super) async fn compaction_lag(s: &mut Script) -> Step {
    s.create_segmented(&[COMPACT[0], COMPACT[1], ("min.compaction.lag.ms", HOUR), ("retention.ms", HOUR)])
        .await?;
    let records = [("a", 2), ("b", 2), ("a", 2), ("c", 2), ("d", 2), ("d", 0), ("d", 0), ("e", 0)];
    for (offset, (key, hours)) in (0..).zip(records) {
        s.append(s.produce(batch_of(key, &[now() - hours * HOUR_MS])), offset).await?;
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.await_compaction("b a c d d d e", "b a c d d d e").await?;
    }
    s.ok("both policies", s.alter(SET, "cleanup.policy", "compact,delete")).await?;
    s.await_start("the log start under both policies", 4).await
}

/// Without a least lag, even records from the future are compacted. Full segments are not joined, so they still expire one by one.
pub(super) async fn compacted_segments(s: &mut Script) -> Step {
    let config = [COMPACT[0], COMPACT[1], ("retention.ms", HOUR), ("message.timestamp.after.max.ms", HOUR)];
    s.create_segmented(&config).await?;
    let (old, ahead) = (-2 * HOUR_MS, HOUR_MS / 2);
    let records =
        [("a", old), ("b", old), ("c", old), ("d", old), ("e", 0), ("f", 0), ("g", ahead), ("g", ahead)];
    for (offset, (key, later)) in (0..).zip(records) {
        s.append(s.produce(batch_of(key, &[now() + later])), offset).await?;
    }
    s.await_compaction("a b c d e f g", "a b c d e f g").await?;
    s.ok("both policies", s.alter(SET, "cleanup.policy", "compact,delete")).await?;
    s.await_start("the log start after old segments were compacted with young ones", 4).await
}

/// A leader forgets a producer whose last batch is a day old, unless its transaction is open.
pub(super) async fn producer_expiry(s: &mut Script) -> Step {
    s.needs_setting(RETENTION_INTERVAL)?;
    let mut open = Producer::newest(s).await?;
    s.create(&[]).await?;
    open.age_ms = 30 * HOUR_MS;
    open.write(s, "open").await?;
    let (young, old) = (s.producer_id().await?, s.producer_id().await?);
    for (id, hours) in [(young, 20), (old, 30)] {
        let batch =
            batch_from(BatchBuilder::default().producer(id, 0, 0), FILLER, &[now() - hours * HOUR_MS]);
        s.ok("an old batch", s.produce(batch)).await?;
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "whether an expired producer is known", s.producer_state(old).await?.is_some(), false);
        same("whether a younger producer is known", s.producer_state(young).await?.is_some(), true)?;
        same(
            "an old transaction's start",
            s.producer_state(open.id).await?.map(|it| it.current_txn_start_offset),
            Some(0),
        )?;
    }
    open.end(s, false).await?;
    s.await_stable().await?;
    let is_renewed = s.producer_state(open.id).await?.map(|it| it.last_timestamp > now() - 20 * HOUR_MS);
    same("whether a marker renews its producer", is_renewed, Some(true))?;
    same("the committed keys", s.keys(true).await?.as_str(), "")
}

/// A segment rolls once a batch is more than `segment.ms` later than its first.
pub(super) async fn segment_age(s: &mut Script) -> Step {
    s.needs_setting(RETENTION_INTERVAL)?;
    s.create_as(s.topic(1, 1, &[("segment.ms", HOUR), ("retention.ms", "-1")])).await?;
    let first = now() - 10 * HOUR_MS;
    for (offset, later) in (0..).zip([0, HOUR_MS, HOUR_MS + 1, 2 * HOUR_MS, 10 * HOUR_MS]) {
        // The first batch's time must be found again.
        if offset == 2 {
            s.await_stage(Stage::Restarted).await?;
        }
        s.append(s.produce(batch_of("k", &[first + later])), offset).await?;
    }
    s.ok("retention.ms", s.alter(SET, "retention.ms", &(17 * HOUR_MS / 2).to_string())).await?;
    s.await_start("the log start at the second segment", 2).await
}

/// `max.compaction.lag.ms` overrules `min.cleanable.dirty.ratio`. Lookups by time then find what is left.
/// `retention.bytes` does not apply.
pub(super) async fn compaction_deadline(s: &mut Script) -> Step {
    s.create_segmented(&[COMPACT[0], ("min.cleanable.dirty.ratio", "1"), ("retention.bytes", "1")]).await?;
    let first = now() - 2 * HOUR_MS;
    for (offset, key) in (0..).zip(["a", "b", "a", "a", "c", "c"]) {
        s.append(s.produce(batch_of(key, &[first + offset])), offset).await?;
    }
    let last = now();
    s.append(s.produce(batch_of("d", &[last])), 6).await?;
    sleep_ms(2 * INTERVAL_MS).await;
    same("the keys below the dirty ratio", s.keys(false).await?.as_str(), "a b a a c c d")?;
    s.ok("a deadline", s.alter(SET, "max.compaction.lag.ms", HOUR)).await?;
    eventually!(s, "the keys after the deadline", s.keys(false).await?, "b a c d".to_owned());
    for (time, offset) in [(first, 1), (first + 2, 3), (first + 4, 5), (MAX_TIMESTAMP, 6), (EARLIEST, 0)] {
        same("an offset in a compacted log", s.offset(time).await?, offset)?;
    }
    same("the keys from a removed offset", s.keys_from(2, 1, false).await?.as_str(), "a c d")
}

/// Retention leaves what a leader knows of a producer. Records without timestamps are as old as their segment's file.
pub(super) async fn retained_producer(s: &mut Script) -> Step {
    s.create_segmented(&[("retention.ms", "-1")]).await?;
    let (id, time) = (s.producer_id().await?, now() - 2 * HOUR_MS);
    let from =
        |epoch, sequence| batch_from(BatchBuilder::default().producer(id, epoch, sequence), "k", &[time; 2]);
    s.append(s.produce(from(1, 0)), 0).await?;
    s.append(s.produce(batch_of("k", &[-1; 2])), 2).await?;
    s.roll().await?;
    s.ok("retention.ms", s.alter(SET, "retention.ms", HOUR)).await?;
    s.await_start("the log start at a segment without timestamps", 2).await?;
    s.append(s.produce(from(1, 0)), 0).await?;
    s.gets("a gap", s.produce(from(1, 3)), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER).await?;
    s.gets("an older epoch", s.produce(from(0, 2)), ErrorCode::INVALID_PRODUCER_EPOCH).await?;
    // A simulated file has no age.
    if !simulation::is_active() {
        s.ok("retention.ms", s.alter(SET, "retention.ms", "1")).await?;
        eventually!(s, "whether a segment without timestamps expires", s.offset(EARLIEST).await? > 2, true);
    }
    Ok(())
}

/// A leader that is cut off takes records that it will truncate. They must not supersede or push out a committed one.
pub(super) async fn uncommitted_cleanup(s: &mut Script) -> Step {
    let (roles, mut sized) = (s.attempt.roles()?, s.other("bytes"));
    let nodes = [roles.isolated, roles.spare];
    s.create_segmented_on(Some(&nodes), &COMPACT).await?;
    sized.create_segmented_on(Some(&nodes), &[("retention.bytes", "1000")]).await?;
    for s in [&mut *s, &mut sized] {
        s.append(s.produce_one("a"), 0).await?;
    }
    s.await_stage(Stage::Isolated).await?;
    for s in [&mut *s, &mut sized] {
        for _ in 0..5 {
            s.once(roles.isolated, ProduceRequest { acks: 1, ..s.produce_one("a") }, 300).await?;
        }
    }
    tokio::join!(sleep_ms(2 * INTERVAL_MS), s.await_takeover()).1?;
    if let Some((ErrorCode::NONE, start)) =
        sized.once(roles.isolated, sized.look_up(EARLIEST, -1), 300).await?
    {
        same("the start of a log whose first segment is not committed", start.offset, 0)?;
    }
    tokio::try_join!(s.await_stage(Stage::Rejoined), sized.await_stage(Stage::Rejoined))?;
    for s in [&mut *s, &mut sized] {
        s.append(s.produce_one("b"), 1).await?;
        same("the keys after the truncation", s.keys(false).await?.as_str(), "a b")?;
    }
    s.append(s.produce_one("b"), 2).await?;
    s.await_compaction("a b", "a b").await
}

/// A topic stops being compacted. It keeps new duplicates, and its gaps survive a move and a restart.
pub(super) async fn former_compaction(s: &mut Script) -> Step {
    s.create_segmented(&COMPACT).await?;
    let replicas = s.replicas().await?.concat();
    let nodes: Vec<_> = replicas.iter().filter_map(|id| s.client.node_of(*id)).collect();
    same("whether the topic has replicas", nodes.is_empty(), false)?;
    s.move_to(&nodes[..1]).await?;
    for key in ["a", "b", "b", "b", "c"] {
        s.ok("a record", s.produce_one(key)).await?;
    }
    s.await_compaction("a b c", "a b c").await?;
    s.ok("another policy", s.alter(SET, "cleanup.policy", "delete")).await?;
    s.move_to(&nodes[nodes.len() - 1..]).await?;

    s.await_stage(Stage::Restarted).await?;
    s.ok("a record", s.produce_one("a")).await?;
    s.await_compaction("a b c a", "a b c a").await
}

/// A topic becomes compacted. The next pass is due once the dirty bytes outweigh the clean ones.
pub(super) async fn dirty_ratio(s: &mut Script) -> Step {
    let nodes = s.client.shared.context.nodes();
    let node = nodes[nodes.len() - 1];
    s.create_segmented_on(Some(&[node]), &[("min.cleanable.dirty.ratio", "0.5")]).await?;
    for key in "a a b c d e f g h".split(' ') {
        s.ok("a record", s.produce_one(key)).await?;
    }
    s.ok("another policy", s.alter(SET, "cleanup.policy", "compact")).await?;
    eventually!(s, "the keys after the first pass", s.keys(false).await?, "a b c d e f g h".to_owned());
    // Four batches are dirty then, and seven clean.
    for key in ["a", "i", "j", "k"] {
        s.ok("a record", s.produce_one(key)).await?;
    }
    sleep_ms(2 * INTERVAL_MS).await;
    same("the keys below the dirty ratio", s.keys(false).await?.as_str(), "a b c d e f g h a i j k")?;

    s.await_stage(Stage::Restarted).await?;
    if s.stops_cleanly(node) {
        sleep_ms(INTERVAL_MS).await;
        same("the keys that are still below it", s.keys(false).await?.as_str(), "a b c d e f g h a i j k")?;
    }
    s.roll().await?;
    s.roll().await?;
    eventually!(
        s,
        "the keys above the dirty ratio",
        s.keys(false).await?,
        "b c d e f g h a i j k".to_owned()
    );
    Ok(())
}

/// `max.compaction.lag.ms` closes a segment that is far from full, at the next write or while it is idle. A young one stays open.
pub(super) async fn overdue_segment(s: &mut Script) -> Step {
    s.needs_setting(RETENTION_INTERVAL)?;
    let nodes = s.client.shared.context.nodes();
    let config = [COMPACT[0], COMPACT[1], ("max.compaction.lag.ms", HOUR)];
    let mut idle = s.other("idle");
    let producer = BatchBuilder::default().producer(s.producer_id().await?, 0, 0);
    let old = batch_from(producer, "a", &[now() - 2 * HOUR_MS; 2]);
    for s in [&mut idle, &mut *s] {
        s.create_replicas(&nodes[..1], &config).await?;
        s.append(s.produce(old.clone()), 0).await?;
    }
    s.append(s.produce_one("b"), 2).await?;
    eventually!(s, "the keys after the deadline", s.keys(false).await?, "a b".to_owned());
    s.append(s.produce_one("b"), 3).await?;

    tokio::try_join!(s.await_stage(Stage::Restarted), idle.await_stage(Stage::Restarted))?;
    idle.append(idle.produce(old), 0).await?;
    idle.append(idle.produce_one("b"), 2).await?;
    eventually!(idle, "the keys of a log that was idle", idle.keys(false).await?, "a b".to_owned());
    same("the keys of a segment that is not overdue", s.keys(false).await?.as_str(), "a b b")
}

/// A log with both policies is compacted from a start within a segment. A new replica then finds a producer's sequence in
/// what is left of its aborted batch.
pub(super) async fn both_policies(s: &mut Script) -> Step {
    let (mut producer, nodes) = (Producer::new(s, false, LONG_MS).await?, s.client.shared.context.nodes());
    s.create_segmented_on(Some(&nodes[..1]), &[("cleanup.policy", "delete,compact"), COMPACT[1]]).await?;
    for key in ["deleted", "a"] {
        s.ok("a record", s.produce_one(key)).await?;
    }
    s.ok("a topic with both policies", s.delete_records(1)).await?;
    s.ok("two records", s.produce(batch_of("b", &[now(); 2]))).await?;
    producer.write(s, "a").await?;
    producer.end(s, false).await?;
    s.await_stable().await?;
    s.roll().await?;
    eventually!(s, "the keys after compaction", s.keys_from(1, 1, false).await?, "a b".to_owned());
    same("the log start after compaction", s.offset(EARLIEST).await?, 1)?;

    s.await_stage(Stage::Rejoined).await?;
    s.move_to(&nodes[nodes.len() - 1..]).await?;
    commit_after_abort(s, &mut producer, "c").await?;
    same("the committed keys", s.keys_from(1, 1, true).await?.as_str(), "a b c")
}

/// The cleaner has emptied the producer's only batch, which was aborted. The leader must still know its sequence.
pub(super) async fn commit_after_abort(s: &mut Script, producer: &mut Producer, key: &str) -> Step {
    let found =
        s.producer_state(producer.id).await?.map(|it| (it.last_sequence, it.current_txn_start_offset));
    same("the last sequence and the open transaction after an emptied batch", found, Some((0, -1)))?;
    producer.write(s, key).await?;
    producer.end(s, true).await?;
    s.await_stable().await
}
