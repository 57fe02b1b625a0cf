//! The settings that a seed draws for the nodes' files.

use fastrand::Rng;

use super::last_settings::OFFSET_RETENTION;
use super::topics::UNCLEAN_ELECTION;
use super::{MEMBERS_MAX, consumer_members};
use crate::workload::files::compaction::FOLLOWER_FETCH_BYTES;

pub(super) const RETENTION_INTERVAL: &str = "log.retention.check.interval.ms";
pub(super) const TASK_DELAY: &str = "log.initial.task.delay.ms";
pub(super) const OFFSETS_REPLICAS: &str = "offsets.topic.replication.factor";
pub(super) const TRANSACTION_REPLICAS: &str = "transaction.state.log.replication.factor";
pub(super) const CONSUMER_SESSION: &str = "group.consumer.session.timeout.ms";
pub(super) const SESSION_SLOTS: &str = "max.incremental.fetch.session.cache.slots";
pub(super) const CLEANER_BACKOFF: (&str, &str) = ("log.cleaner.backoff.ms", "500");
pub(super) const GROUP_SIZE: &str = "group.consumer.max.size";
pub(super) const CLASSIC_GROUP_SIZE: &str = "group.max.size";
pub(super) const UNCLEAN_INTERVAL: &str = "unclean.leader.election.interval.ms";
pub(super) const AUTO_CREATION: &str = "auto.create.topics.enable";
pub(super) const EXPIRY_INTERVAL: &str = "offsets.retention.check.interval.ms";
pub(super) const ID_RETENTION: &str = "transactional.id.expiration.ms";
pub(super) const ID_EXPIRY_INTERVAL: &str = "transaction.remove.expired.transaction.cleanup.interval.ms";
pub(super) const PARTITIONS: &str = "num.partitions";
pub(super) const REPLICAS: &str = "default.replication.factor";
pub(super) const RACK: &str = "broker.rack";
pub(super) const RETENTION_MINUTES: &str = "log.retention.minutes";
pub(super) const ROLL: &str = "log.roll.ms";
pub(super) const FETCH_BYTES: &str = "fetch.max.bytes";
pub(super) const PAGE_SIZE: &str = "max.request.partition.size.limit";
pub(super) const REQUEST_BYTES: &str = "socket.request.max.bytes";
pub(super) const DEDUPE_BYTES: &str = "log.cleaner.dedupe.buffer.size";
pub(super) const SNAPSHOT_BYTES: &str = "metadata.log.max.record.bytes.between.snapshots";

/// No round writes this much metadata.
pub(super) const USUAL_SNAPSHOT_BYTES: u32 = 20 << 20;

pub(super) fn draw(rng: &mut Rng, nodes: usize, seed: u64) -> Vec<(&'static str, String)> {
    // With frequent snapshots a node that returns seldom truncates or replays its metadata log, so each run has both kinds.
    let snapshot_bytes = [4096, 1024, USUAL_SNAPSHOT_BYTES][(seed % 3) as usize];
    let mut one_of = |values: &[u32]| rng.choice(values).map(u32::to_string).unwrap_or_default();
    let mut all = vec![
        ("offsets.topic.num.partitions", "3".to_owned()),
        (OFFSETS_REPLICAS, nodes.min(3).to_string()),
        ("group.min.session.timeout.ms", "500".to_owned()),
        (CONSUMER_SESSION, consumer_members::TIMEOUT_MS.to_string()),
        ("group.consumer.min.session.timeout.ms", "500".to_owned()),
        ("group.consumer.heartbeat.interval.ms", "200".to_owned()),
        ("group.consumer.min.heartbeat.interval.ms", "200".to_owned()),
        ("transaction.state.log.num.partitions", "3".to_owned()),
        // The two factors differ only where the larger leaves a broker to move to.
        (TRANSACTION_REPLICAS, if nodes > 4 { 4 } else { nodes.min(3) }.to_string()),
        ("transaction.state.log.min.isr", nodes.min(3).div_ceil(2).to_string()),
        ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "300".to_owned()),
        (TASK_DELAY, "500".to_owned()),
        (RETENTION_INTERVAL, "500".to_owned()),
        // Nothing is old enough to expire.
        (EXPIRY_INTERVAL, "2000".to_owned()),
        // `last_settings` lowers it. A broker that refuses it must do so at its first start, which is no violation.
        (OFFSET_RETENTION.0, "10080".to_owned()),
        (ID_EXPIRY_INTERVAL, "2000".to_owned()),
        ("producer.id.expiration.check.interval.ms", "500".to_owned()),
        (SESSION_SLOTS, one_of(&[1, 1000, 1000, 1000])),
        // No pass is slowed down much, unless its bytes are miscounted.
        ("log.cleaner.io.max.bytes.per.second", "500000000".to_owned()),
        (CLEANER_BACKOFF.0, CLEANER_BACKOFF.1.to_owned()),
        ("log.cleaner.min.cleanable.ratio", "0.05".to_owned()),
        (ROLL, one_of(&[4000, 10_000])),
        ("log.index.interval.bytes", one_of(&[64, 1024, 4096])),
        ("log.flush.offset.checkpoint.interval.ms", one_of(&[1000, 60_000])),
        ("replica.high.watermark.checkpoint.interval.ms", one_of(&[500, 5000])),
        (FOLLOWER_FETCH_BYTES, one_of(&[768, 4096, 1 << 20])),
        (SNAPSHOT_BYTES, snapshot_bytes.to_string()),
        ("metadata.log.segment.ms", "5000".to_owned()),
        ("metadata.max.retention.ms", "5000".to_owned()),
        ("controller.quorum.fetch.snapshot.max.bytes", one_of(&[1024, 1 << 20])),
        ("controller.quorum.fetch.max.bytes", [1 << 20, 2048][(seed % 2) as usize].to_string()),
        ("group.consumer.assignment.interval.ms", one_of(&[0, 200])),
        ("group.consumer.max.session.timeout.ms", "1800000".to_owned()),
        ("group.initial.rebalance.delay.ms", one_of(&[0, 100])),
        ("replica.fetch.response.max.bytes", one_of(&[8192, 10 << 20, 10 << 20])),
        (UNCLEAN_INTERVAL, "500".to_owned()),
        // Until then, a request to a controller that is cut off holds up all changes of ISRs.
        ("controller.socket.timeout.ms", "3000".to_owned()),
        (AUTO_CREATION, "true".to_owned()),
        (GROUP_SIZE, MEMBERS_MAX.to_string()),
        (CLASSIC_GROUP_SIZE, MEMBERS_MAX.to_string()),
        // These differ from the defaults, and matter only to the scripts about them.
        (PARTITIONS, "3".to_owned()),
        (REPLICAS, nodes.min(2).to_string()),
        (RACK, "rack-1".to_owned()),
        (RETENTION_MINUTES, "10100".to_owned()),
        ("log.retention.hours", "200".to_owned()),
        (FETCH_BYTES, "1100000".to_owned()),
        (PAGE_SIZE, "25".to_owned()),
        (REQUEST_BYTES, "5000000".to_owned()),
        // Buffers and queues that fill, and other values that change no response. Kafka accepts no smaller map.
        (DEDUPE_BYTES, ((1 << 20) + 1).to_string()),
        ("queued.max.requests", one_of(&[16, 500])),
        ("queued.max.request.bytes", one_of(&[6_000_000, 1 << 30])),
        ("num.network.threads", one_of(&[1, 2])),
        ("compression.gzip.level", one_of(&[1, 9])),
        (ID_RETENTION, one_of(&[604_800_000, i32::MAX.unsigned_abs()])),
        ("connections.max.idle.ms", if rng.bool() { "-1" } else { "600000" }.to_owned()),
    ];
    // `opposite_defaults` keeps it from taking effect.
    all.extend((nodes > 2 && seed.is_multiple_of(3)).then(|| (UNCLEAN_ELECTION, "true".to_owned())));
    // A write to the transaction log waits this long, so it times out while a script has its coordinator cut off.
    all.extend((seed % 6 == 4).then(|| ("request.timeout.ms", "4000".to_owned())));
    all
}
