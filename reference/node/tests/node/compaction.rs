//! The cleaner in a cluster: settings, codecs, followers, producers and a full disk.

use std::time::Duration;

use highwater_compression::{DECOMPRESSED_MAX, compressed, decompress};
use highwater_core::batch::{BatchBuilder, Codec, Records, batches};
use highwater_core::controller::ConfigResource;
use highwater_core::partition::{Acks, PartitionError};
use highwater_core::{NodeId, Offset};
use highwater_node::message::{OffsetAt, TopicPartition};

use crate::cluster::{Cluster, batch_request, listed, offset_request, produced, settled_with};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Each batch gets a segment of its own, and any dirty record makes a pass due.
pub(crate) const EAGER: [(&str, &str); 3] =
    [("segment.bytes", "100"), ("min.cleanable.dirty.ratio", "0"), ("cleanup.policy", "compact")];

fn cluster(enable: &str) -> Cluster {
    settled_with(|config| {
        config.min_insync_replicas = 1;
        for (key, value) in [("log.cleaner.backoff.ms", "200"), ("log.cleaner.enable", enable)] {
            config.topic_defaults.insert(key.to_owned(), value.to_owned());
        }
    })
}

/// A batch with one record per letter, keyed by that letter. Uppercase means a tombstone. Timestamps count up
/// from `time`.
fn batch(mut builder: BatchBuilder, time: i64, keys: &str) -> Vec<u8> {
    for (time, key) in (time..).zip(keys.bytes()) {
        builder.record(time, Some(&[key.to_ascii_lowercase()]), key.is_ascii_lowercase().then_some(b"value"));
    }
    builder.build()
}

fn send(cluster: &mut Cluster, partition: TopicPartition, batch: Vec<u8>) -> Result<Offset, PartitionError> {
    let leader = cluster.leader(partition).expect("a leader");
    produced(cluster.ask(leader, batch_request(partition, Acks::All, 30_000, batch.into())))
}

pub(crate) fn write(cluster: &mut Cluster, partition: TopicPartition, batches: &[&str]) {
    for keys in batches {
        send(cluster, partition, batch(BatchBuilder::default(), 0, keys)).expect("acknowledged");
    }
}

/// The offsets of the records that a consumer gets from a node.
pub(crate) fn offsets(cluster: &mut Cluster, id: i32, partition: TopicPartition) -> Vec<Offset> {
    let (mut offsets, mut from) = (Vec::new(), cluster.fetch(id, partition, 0, 0).0.log_start);
    loop {
        let (answer, bytes) = cluster.fetch(id, partition, from, 0);
        if bytes.is_empty() {
            assert_eq!((answer.error, answer.high_watermark), (None, from));
            return offsets;
        }
        for batch in batches(&bytes).map(|batch| batch.expect("a valid batch")) {
            let header = batch.header();
            let payload =
                decompress(header.codec(), batch.payload(), DECOMPRESSED_MAX).expect("decompressed");
            offsets.extend(Records::new(header, &payload).map(|record| record.expect("valid").offset));
            from = header.end_offset();
        }
    }
}

#[test]
fn every_replica_compacts_batches_of_every_codec() {
    let mut cluster = cluster("true");
    let partition = cluster.create_topic_with(1, "t", &[&[1, 2, 3]], &EAGER)[0];
    let codecs = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
    for (codec, keys) in codecs.into_iter().zip(["xa", "xB", "xc", "xd", "yx"]) {
        let batch = compressed(batch(BatchBuilder::default(), 0, keys), codec).expect("compressed");
        send(&mut cluster, partition, batch).expect("acknowledged");
    }
    write(&mut cluster, partition, &["x", "z"]);
    cluster.run_for(2 * SECOND);
    for id in 1..=3 {
        assert_eq!(offsets(&mut cluster, id, partition), [1, 3, 5, 7, 8, 10, 11]);
    }
    for (offset, codec) in (0..).step_by(2).zip(codecs) {
        let bytes = cluster.fetch(1, partition, offset, 0).1;
        assert_eq!(batches(&bytes).next().expect("a batch").expect("valid").header().codec(), codec);
    }
    assert_eq!(cluster.reports.iter().find(|(_, report)| report.contains("compact")), None);
}

#[test]
fn lagging_follower_copies_the_compacted_log_and_then_knows_its_producers() {
    let mut cluster = cluster("true");
    let partition = cluster.create_topic_with(1, "t", &[&[1, 2]], &EAGER)[0];
    write(&mut cluster, partition, &["a"]);
    cluster.shut_down(2, MINUTE);
    let idempotent = batch(BatchBuilder::default().producer(7, 0, 0), 500, "ab");
    write(&mut cluster, partition, &["a"]);
    assert_eq!(send(&mut cluster, partition, idempotent.clone()), Ok(2));
    send(&mut cluster, partition, batch(BatchBuilder::default(), 100, "ba")).expect("acknowledged");
    write(&mut cluster, partition, &["z"]);
    cluster.run_for(SECOND);
    cluster.restart(2).expect("it starts");
    cluster.run_until_isr(partition, &[1, 2]);
    cluster.shut_down(1, MINUTE);
    cluster.run_for(SECOND);
    assert_eq!(offsets(&mut cluster, 2, partition), [4, 5, 6]);
    assert_eq!(send(&mut cluster, partition, idempotent), Ok(2), "a duplicate");
    let request =
        [OffsetAt::Earliest, OffsetAt::Timestamp(1), OffsetAt::Timestamp(500), OffsetAt::MaxTimestamp];
    let found = request.map(|at| listed(cluster.ask(2, offset_request(partition, at))).expect("a response"));
    assert_eq!(found.map(|found| found.map(|found| found.offset)), [Some(0), Some(4), None, Some(5)]);
}

#[test]
fn policy_and_enable_decide_what_is_compacted() {
    for (enable, compacted) in [("true", &[1, 2][..]), ("false", &[0, 1, 2])] {
        let mut cluster = cluster(enable);
        let topics = ["t", "changed", "__consumer_offsets"];
        let partitions = topics.map(|name| cluster.create_topic_with(1, name, &[&[1]], &EAGER[..2])[0]);
        partitions.into_iter().for_each(|partition| write(&mut cluster, partition, &["a", "a", "z"]));
        cluster.configure(ConfigResource::Topic("changed".to_owned()), "cleanup.policy", "compact,delete");
        let found = partitions.map(|partition| offsets(&mut cluster, 1, partition));
        assert_eq!(found, [&[0, 1, 2], compacted, compacted]);
    }
}

#[test]
fn quiet_topic_is_compacted_after_its_maximum_lag_and_the_checkpoint_is_written() {
    let mut cluster = cluster("true");
    let configs = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "2000")];
    let partition = cluster.create_topic_with(1, "t", &[&[1]], &configs)[0];
    let now = cluster.node(1).config().timestamp_ms(cluster.lab.now);
    send(&mut cluster, partition, batch(BatchBuilder::default(), now, "aab")).expect("acknowledged");
    cluster.run_for(SECOND);
    assert_eq!(offsets(&mut cluster, 1, partition), [0, 1, 2]);
    cluster.run_for(2 * SECOND);
    assert_eq!(offsets(&mut cluster, 1, partition), [1, 2]);
    cluster.shut_down(1, MINUTE);
    assert_eq!(cluster.disks[&NodeId(1)].files()["cleaner-offset-checkpoint"], b"0\n1\nt 0 3\n");
}

#[test]
fn full_disk_is_reported_and_the_node_goes_on() {
    let mut cluster = cluster("true");
    let partition = cluster.create_topic_with(1, "t", &[&[1]], &EAGER[..2])[0];
    let mut large = BatchBuilder::default();
    large.record(0, Some(b"a"), None).record(0, Some(b"a"), Some(&[0; 100_000]));
    send(&mut cluster, partition, large.build()).expect("acknowledged");
    write(&mut cluster, partition, &["z"]);
    let disk = cluster.disks[&NodeId(1)].clone();
    disk.set_capacity(disk.used() + 50_000);
    cluster.configure(ConfigResource::Topic("t".to_owned()), "cleanup.policy", "compact");
    let reports: Vec<_> =
        cluster.reports.iter().filter(|(_, report)| report.contains("compaction")).collect();
    assert!(matches!(reports[..], [(_, report)] if report.ends_with("no storage space")), "{reports:?}");
    write(&mut cluster, partition, &["y"]);
    assert_eq!(offsets(&mut cluster, 1, partition), [0, 1, 2, 3]);
    disk.set_capacity(u64::MAX);
    cluster.run_for(MINUTE);
    assert_eq!(offsets(&mut cluster, 1, partition), [1, 2, 3]);
}
