//! Topic settings and their sources and effects, flushes inside and outside a step, and the quorum's
//! replicas.

use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::controller::{ConfigResource, TOPIC_CONFIG};
use highwater_core::partition::Acks;
use highwater_lab::Driver;
use highwater_log::disk::{Failure, Operation};
use highwater_node::message::{Input, LogId, TopicPartition};
use highwater_node::{ConfigSource, Roles, TopicConfigEntry};

use crate::cluster::{Cluster, create_request, new_topic, orders, settled, settled_with, small_snapshots};

fn entry(cluster: &Cluster, topic: &str, key: &str) -> TopicConfigEntry {
    let entries = cluster.node(1).topic_config(topic);
    entries.into_iter().find(|entry| entry.key.name == key).expect("a key of topics")
}

#[test]
fn value_comes_from_who_is_nearest_to_the_topic() {
    let mut cluster = settled_with(|config| {
        config.topic_defaults.insert("log.retention.hours".to_owned(), "2".to_owned());
    });
    cluster.create_topic(1, "orders", &[1, 2, 3]);
    let holds = |cluster: &Cluster| {
        let entry = entry(cluster, "orders", "retention.ms");
        (entry.value.clone(), entry.source())
    };
    assert_eq!(holds(&cluster), ("7200000".to_owned(), ConfigSource::File));
    cluster.configure(ConfigResource::Broker(None), "log.retention.minutes", "3");
    assert_eq!(holds(&cluster), ("180000".to_owned(), ConfigSource::AllBrokers));
    cluster.configure(ConfigResource::Broker(Some(NodeId(1))), "log.retention.ms", "4");
    assert_eq!(holds(&cluster), ("4".to_owned(), ConfigSource::Broker));
    cluster.configure(ConfigResource::Topic("orders".to_owned()), "retention.ms", "5");
    assert_eq!(holds(&cluster), ("5".to_owned(), ConfigSource::Topic));
    let said: Vec<_> =
        entry(&cluster, "orders", "retention.ms").said.iter().map(|said| (said.source, said.name)).collect();
    assert_eq!(
        said,
        [
            (ConfigSource::Topic, "retention.ms"),
            (ConfigSource::Broker, "log.retention.ms"),
            (ConfigSource::AllBrokers, "log.retention.minutes"),
            (ConfigSource::File, "log.retention.hours"),
            (ConfigSource::Default, "log.retention.ms"),
        ]
    );
    // Another broker gets the default for all brokers.
    let entries = cluster.node(2).topic_config("orders");
    let other = entries.iter().find(|entry| entry.key.name == "retention.ms").expect("the key");
    assert_eq!(other.said[1].source, ConfigSource::AllBrokers);
}

#[test]
fn every_key_has_a_value_that_it_may_have() {
    let cluster = settled();
    let entries = cluster.node(1).topic_config("no-topic");
    assert_eq!(entries.len(), TOPIC_CONFIG.len());
    for entry in entries {
        assert_eq!(entry.key.check(&entry.value), Ok(()), "{entry:?}");
        let expected = match entry.key.name {
            // These tests override the default, and the controllers make their value the default for all
            // brokers.
            "min.insync.replicas" => ConfigSource::AllBrokers,
            _ => ConfigSource::Default,
        };
        assert_eq!(entry.source(), expected, "{entry:?}");
    }
}

#[test]
fn segments_of_a_topic_are_as_large_as_it_says() {
    let mut cluster = settled();
    let small = cluster.create_topic_with(1, "small", &[&[1, 2, 3]], &[("segment.bytes", "200")])[0];
    let other = cluster.create_topic(1, "other", &[1, 2, 3]);
    for _ in 0..10 {
        cluster.commit(1, small, "a");
        cluster.commit(1, other, "a");
    }
    assert!(segments(&cluster, 1, "small-0") > 3);
    assert!(segments(&cluster, 2, "small-0") > 3);
    assert_eq!(segments(&cluster, 1, "other-0"), 1);
    cluster.configure(ConfigResource::Topic("small".to_owned()), "segment.bytes", "1000000");
    let before = segments(&cluster, 1, "small-0");
    for _ in 0..10 {
        cluster.commit(1, small, "a");
    }
    assert_eq!(segments(&cluster, 1, "small-0"), before);
}

fn segments(cluster: &Cluster, id: i32, directory: &str) -> usize {
    use highwater_log::disk::Disk;
    let names = cluster.disks[&NodeId(id)].list(directory).expect("a directory");
    names.iter().filter(|name| name.ends_with(".log")).count()
}

#[test]
fn retention_of_a_topic_is_its_own_and_a_compacted_one_keeps_all() {
    let mut cluster = settled_with(|config| {
        config.log_retention_check_interval = Duration::from_secs(1);
        config.log_segment_bytes = 150;
    });
    let configs: [&[(&str, &str)]; 3] =
        [&[("retention.ms", "1000")], &[], &[("retention.ms", "1000"), ("cleanup.policy", "compact")]];
    let names = ["short", "long", "compacted"];
    let partitions =
        [0, 1, 2].map(|at| cluster.create_topic_with(1, names[at], &[&[1, 2, 3]], configs[at])[0]);
    for partition in &partitions {
        for _ in 0..4 {
            cluster.commit(1, *partition, "a");
        }
    }
    cluster.run_for(Duration::from_secs(5));
    let starts = partitions.map(|partition| cluster.replica(1, partition).log.start());
    assert!(starts[0] > 0, "{starts:?}");
    assert_eq!(starts[1..], [0, 0]);
}

#[test]
fn records_are_flushed_when_they_have_waited_for_as_long_as_the_topic_says() {
    let mut cluster = settled();
    let partition = cluster.create_topic_with(1, "orders", &[&[1, 2, 3]], &[("flush.ms", "500")])[0];
    cluster.commit(1, partition, "a");
    let flushed = |cluster: &Cluster| cluster.replica(1, partition).log.flushed();
    assert_eq!(flushed(&cluster), 0);
    cluster.run_for(Duration::from_secs(1));
    assert_eq!(flushed(&cluster), 1);
}

// ---- flushes outside a step ----

/// A leader with an unflushed record.
fn with_unflushed() -> (Cluster, TopicPartition) {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    cluster.commit(1, partition, "a");
    (cluster, partition)
}

#[test]
fn flush_on_another_thread_claims_what_there_was_when_it_began() {
    let (mut cluster, partition) = with_unflushed();
    let log = LogId::Partition(partition);
    let flusher = cluster.node_mut(1).flusher(log).expect("something to flush");
    cluster.commit(1, partition, "b");
    let flushed = std::thread::spawn(move || flusher.flush()).join().expect("flushed");
    cluster.tell(1, Input::Flushed { log, flushed });
    let view = cluster.replica(1, partition).log.clone();
    assert_eq!((view.flushed(), view.end()), (1, 2));
}

#[test]
fn what_is_flushed_already_has_no_flusher() {
    let (mut cluster, partition) = with_unflushed();
    let log = LogId::Partition(partition);
    cluster.tell(1, Input::Flush(log));
    assert!(cluster.node_mut(1).flusher(log).is_none());
}

#[test]
fn log_that_a_snapshot_has_flushed_meanwhile_counts_as_flushed_once_its_flusher_is_asked_for() {
    let mut cluster = settled_with(small_snapshots);
    let active = cluster.active().expect("a controller");
    // The other two commit without it.
    cluster.unflushed = Some(active);
    for index in 0..10_000 {
        cluster.send(active, create_request(new_topic(&format!("topic-{index}"), 1, 1)));
        let before = cluster.node(active).quorum().snapshot();
        cluster.step();
        let core = cluster.node(active).quorum();
        // A snapshot has just flushed everything, but the core only knows about the part in the snapshot.
        if core.snapshot() != before && core.log().flushed() < core.log().end() {
            let node = cluster.node_mut(active);
            assert!(node.flusher(LogId::Metadata).is_none(), "something is left to flush");
            let log = node.quorum().log();
            assert_eq!(log.flushed(), log.end());
            return;
        }
    }
    panic!("no snapshot was taken while records were on their way");
}

#[test]
fn flush_that_fails_on_another_thread_stops_the_node() {
    let (mut cluster, partition) = with_unflushed();
    let log = LogId::Partition(partition);
    let flusher = cluster.node_mut(1).flusher(log).expect("something to flush");
    let path = "orders-0/".to_owned();
    cluster.disks[&NodeId(1)].fail(Failure { operation: Operation::Sync, path, after: 0, times: 1 });
    let flushed = flusher.flush();
    cluster.tell(1, Input::Flushed { log, flushed });
    let why = cluster.stopped[&NodeId(1)].clone().expect("a reason");
    assert!(why.contains("orders-0"), "{why}");
}

#[test]
fn metadata_are_committed_by_flushes_on_another_thread() {
    let mut cluster = settled();
    cluster.flushes_elsewhere = true;
    let partition = cluster.create_topic(1, "orders", &[1, 2, 3]);
    assert_eq!(cluster.produce(1, partition, Acks::All, "a"), Ok(0));
}

// ---- the quorum's replicas ----

#[test]
fn leader_of_the_quorum_knows_voters_and_observers_and_when_they_fetched() {
    let roles = [(1, Roles::CONTROLLER), (2, Roles::CONTROLLER), (3, Roles::CONTROLLER), (4, Roles::BROKER)];
    let mut cluster = Cluster::start(roles, |_| {});
    cluster.settle();
    cluster.run_for(Duration::from_secs(2));
    let leader = cluster.active().expect("a leader");
    let replicas = cluster.node(leader).quorum_replicas();
    let end = cluster.node(leader).metadata().log.end();
    let now = cluster.lab.now;
    let ids: Vec<(i32, bool)> = replicas.iter().map(|replica| (replica.key.id.0, replica.is_voter)).collect();
    assert_eq!(ids, [(1, true), (2, true), (3, true), (4, false)]);
    for replica in &replicas {
        assert_eq!(replica.log_end, end, "{replica:?}");
        let (fetch, caught_up) =
            (replica.last_fetch.expect("fetched"), replica.last_caught_up.expect("caught up"));
        assert!(caught_up <= fetch && now.since(fetch) < Duration::from_secs(1), "{replica:?}");
    }
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    assert!(cluster.node(follower).quorum_replicas().is_empty());
    // A crashed follower's last fetch time stops advancing.
    cluster.crash(follower);
    let gone_at = cluster.lab.now;
    cluster.run_for(Duration::from_secs(5));
    let replicas = cluster.node(leader).quorum_replicas();
    let gone = replicas.iter().find(|replica| replica.key.id.0 == follower).expect("a voter");
    assert!(gone.last_fetch.expect("fetched") <= gone_at, "{gone:?}");
}

#[test]
fn values_that_only_kafka_refuses_work_with_a_warning() {
    let mut cluster = settled();
    let odd = [
        ("cleanup.policy", "delete,"),
        ("compression.gzip.level", "0"),
        ("leader.replication.throttled.replicas", "all"),
        ("min.compaction.lag.ms", "2"),
        ("segment.bytes", "1000"),
    ];
    let fine = [("max.compaction.lag.ms", "1"), ("follower.replication.throttled.replicas", "0:1, 1:2")];
    cluster.create_topic_with(1, "t", &[&[1]], &[&odd[..], &fine].concat());
    let warnings: Vec<_> = cluster.reports.iter().filter(|(id, _)| *id == NodeId(1)).collect();
    assert_eq!(warnings.len(), odd.len(), "{warnings:?}");
    for ((key, value), (_, warning)) in odd.iter().zip(warnings) {
        assert!(warning.starts_with(&format!("topic t: {key}={value} ")), "{warning}");
    }
}

#[test]
fn values_are_read_as_kafka_reads_them() {
    let mut cluster = settled();
    let values = [
        ("compression.type", " zstd ", "zstd"),
        ("cleanup.policy", "compact, delete", "compact,delete"),
        ("remote.storage.enable", "False", "false"),
        ("local.retention.ms", "+05", "5"),
        ("min.cleanable.dirty.ratio", "1", "1.0"),
        ("internal.segment.bytes", "100", "100"),
    ];
    cluster.create_topic_with(1, "t", &[&[1]], &values.map(|(key, given, _)| (key, given)));
    let entries = cluster.node(1).topic_config("t");
    for (key, _, read) in values {
        assert_eq!(entries.iter().find(|entry| entry.key.name == key).expect(key).value, read);
    }
}

#[test]
fn every_topic_setting_is_documented_with_its_default() {
    let page = include_str!("../../../../specs/topic-settings.md");
    for key in TOPIC_CONFIG {
        let default = key.default.replace(&i64::MAX.to_string(), "no limit");
        let row = format!("| `{}` | {default} |", key.name);
        assert!(page.contains(&row), "specs/topic-settings.md lacks {row}");
    }
}
