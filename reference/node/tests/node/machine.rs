//! A machine that is not ideal: a disk that stalls, a wall clock that jumps, a process that is killed.

use std::time::Duration;

use highwater_core::batch::BatchBuilder;
use highwater_core::controller::ConfigResource;
use highwater_core::partition::{Acks, PartitionError};
use highwater_core::{NodeId, Uuid};
use highwater_log::METADATA;
use highwater_log::disk::{Disk, SimulatedDisk};
use highwater_node::message::{ClientResponse, LogId, PeerRequest, TopicPartition};
use highwater_node::{Node, NodeConfig, Roles};

use crate::cluster::{Cluster, batch_request, combined, produce_request, produced, small_snapshots};
use crate::offsets::{delete_request, deleted, start};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR_MS: i64 = 3_600_000;

fn quick(config: &mut NodeConfig) {
    config.min_insync_replicas = 1;
    // As the server sets it.
    config.quorum_first_election_timeout_max = Some(SECOND / 10);
    config.log_retention_check_interval = SECOND;
    config.topic_defaults.insert("log.cleaner.backoff.ms".to_owned(), "200".to_owned());
}

/// One node that queues its disk work. The driver fails if a step of such a node waits for the disk.
fn lone() -> Cluster {
    let mut cluster = Cluster::start([(1, Roles::COMBINED)], quick);
    cluster.queue_disk_work();
    cluster.settle();
    cluster
}

fn set_clock(cluster: &mut Cluster, wall_ms: i64) {
    let now = cluster.lab.now;
    cluster.node_mut(1).set_clock(now, wall_ms);
}

fn produce_at(cluster: &mut Cluster, partition: TopicPartition, time: i64) -> ClientResponse {
    let mut batch = BatchBuilder::default();
    batch.record(time, Some(b"key"), Some(b"value"));
    cluster.ask(1, batch_request(partition, Acks::All, 30_000, batch.build().into()))
}

fn segments(cluster: &Cluster, id: i32, directory: &str) -> usize {
    let names = cluster.disks[&NodeId(id)].list(directory).expect("a directory");
    names.iter().filter(|name| name.ends_with(".log")).count()
}

#[test]
fn records_are_judged_and_stamped_by_the_wall_clock_after_it_jumps() {
    let mut cluster = lone();
    let created = cluster.create_topic(1, "created", &[1]);
    let config = [("message.timestamp.type", "LogAppendTime")];
    let stamped = cluster.create_topic_with(1, "stamped", &[&[1]], &config)[0];
    cluster.run_for(SECOND);
    let epoch = cluster.node(1).broker_epoch();
    for (wall_ms, result) in [
        (10 * HOUR_MS, Err(PartitionError::InvalidTimestamp)),
        (12 * HOUR_MS, Ok(0)),
        (5 * HOUR_MS, Err(PartitionError::InvalidTimestamp)),
    ] {
        set_clock(&mut cluster, wall_ms);
        let ClientResponse::Produce(answers) = produce_at(&mut cluster, stamped, 0) else { panic!() };
        assert_eq!(answers[0].1.as_ref().map(|produced| produced.log_append_time).ok(), Some(wall_ms));
        assert_eq!(produced(produce_at(&mut cluster, created, 12 * HOUR_MS)), result);
        cluster.run_for(5 * SECOND);
        assert_eq!((cluster.node(1).broker_epoch(), cluster.node(1).fenced()), (epoch, false));
    }
}

#[test]
fn retention_follows_the_wall_clock() {
    let mut cluster = lone();
    let partition = cluster.create_topic_with(1, "t", &[&[1]], &[("retention.ms", "3600000")])[0];
    set_clock(&mut cluster, 10 * HOUR_MS);
    assert_eq!(produced(produce_at(&mut cluster, partition, 10 * HOUR_MS)), Ok(0));
    for (wall_ms, log_start) in [(10 * HOUR_MS, 0), (HOUR_MS, 0), (12 * HOUR_MS, 1)] {
        set_clock(&mut cluster, wall_ms);
        cluster.run_for(3 * SECOND);
        assert_eq!(start(&cluster, 1, partition), log_start);
    }
}

#[test]
fn stalled_roll_holds_up_neither_its_own_records_nor_other_logs() {
    let mut cluster = lone();
    let busy = cluster.create_topic_with(1, "busy", &[&[1]], &[("segment.bytes", "100")])[0];
    let other = cluster.create_topic_with(1, "other", &[&[1]], &[("flush.messages", "1")])[0];
    cluster.run_for(SECOND);
    cluster.stalled = Some((1, "busy-0"));
    for value in ["a", "b", "c"] {
        cluster.commit(1, busy, value);
    }
    cluster.run_for(MINUTE);
    cluster.commit(1, other, "x");
    let third = cluster.create_topic(1, "third", &[1]);
    cluster.commit(1, third, "y");
    assert_eq!((cluster.replica(1, other).log.flushed(), segments(&cluster, 1, "busy-0")), (1, 3));
    cluster.kill(1);
    cluster.stalled = None;
    cluster.restart(1).expect("it starts");
    cluster.settle();
    cluster.run_until_isr(busy, &[1]);
    assert_eq!(cluster.consume(1, busy).0, ["a", "b", "c"]);
}

#[test]
fn records_for_a_log_that_is_not_created_yet_wait_in_order() {
    let mut cluster = lone();
    cluster.stalled = Some((1, "t-0"));
    let partition = cluster.create_topic(1, "t", &[1]);
    let tokens = ["a", "b"].map(|value| cluster.send(1, produce_request(partition, Acks::Leader, &[value])));
    cluster.run_for(SECOND);
    assert!(tokens.iter().all(|token| cluster.answer(*token).is_none()));
    cluster.stalled = None;
    cluster.run_for(SECOND);
    assert_eq!(tokens.map(|token| cluster.answer(token).map(produced)), [Some(Ok(0)), Some(Ok(1))]);
}

#[test]
fn follower_takes_no_records_until_its_log_is_created() {
    let mut cluster = combined(quick);
    cluster.queue_disk_work();
    cluster.settle();
    cluster.stalled = Some((2, "t-0"));
    let partition = cluster.create_topic(1, "t", &[1, 2]);
    let token = cluster.send(1, produce_request(partition, Acks::All, &["a"]));
    cluster.run_for(SECOND);
    assert!(cluster.answer(token).is_none() && cluster.replica(2, partition).log.end() == 0);
    cluster.stalled = None;
    cluster.run_for(SECOND);
    assert_eq!(cluster.answer(token).map(produced), Some(Ok(0)));
    cluster.assert_same_log(partition, 1, 2);
}

#[test]
fn producers_wait_once_many_rolls_are_queued() {
    let mut cluster = lone();
    let partition = cluster.create_topic_with(1, "t", &[&[1]], &[("segment.bytes", "100")])[0];
    cluster.commit(1, partition, "first");
    cluster.stalled = Some((1, "t-0"));
    let tokens: Vec<u64> =
        (0..100).map(|_| cluster.send(1, produce_request(partition, Acks::Leader, &["a"]))).collect();
    assert!((5..30).contains(&segments(&cluster, 1, "t-0")));
    cluster.stalled = None;
    cluster.run_for(MINUTE);
    for (offset, token) in (1..).zip(tokens) {
        assert_eq!(cluster.answer(token).map(produced), Some(Ok(offset)));
    }
}

#[test]
fn deletion_of_records_is_answered_once_every_replica_has_checkpointed_it() {
    for stalled in [1, 2] {
        let mut cluster = combined(quick);
        cluster.queue_disk_work();
        cluster.settle();
        let partition = cluster.create_topic(1, "t", &[1, 2]);
        assert_eq!(produced(cluster.ask(1, produce_request(partition, Acks::All, &["a", "b"]))), Ok(0));
        cluster.stalled = Some((stalled, ""));
        let token = cluster.send(1, delete_request(partition, Some(1), 30_000));
        cluster.run_for(5 * SECOND);
        assert!(cluster.answer(token).is_none());
        cluster.commit(1, partition, "c");
        cluster.stalled = None;
        cluster.run_for(2 * SECOND);
        assert_eq!(cluster.answer(token).map(deleted), Some(Ok(1)));
        for id in [1, 2] {
            cluster.crash(id);
            cluster.restart(id).expect("it starts");
            assert_eq!(start(&cluster, id, partition), 1);
        }
    }
}

#[test]
fn voter_says_nothing_until_its_election_state_is_durable() {
    let mut cluster = combined(quick);
    cluster.queue_disk_work();
    cluster.settle();
    let (active, stalled) = cluster.active_and_another();
    let epoch = cluster.node(stalled).metadata().epoch;
    cluster.stalled = Some((stalled, METADATA));
    cluster.crash(active);
    cluster.run_for(10 * SECOND);
    assert_eq!(cluster.active(), None);
    cluster.requests.clear();
    cluster.run_for(10 * SECOND);
    let speaks =
        |(from, _, request): &(NodeId, _, _)| from.0 == stalled && matches!(request, PeerRequest::Quorum(_));
    assert!(cluster.node(stalled).metadata().epoch >= epoch && !cluster.requests.iter().any(speaks));
    cluster.stalled = None;
    cluster.run_until("a controller", MINUTE, |cluster| cluster.active().is_some());
}

/// Rolls, snapshots, elections, truncation, compaction, retention, and the creation and deletion of topics.
#[test]
fn no_step_in_the_life_of_a_cluster_waits_for_the_disk() {
    let mut cluster = combined(|config| {
        quick(config);
        small_snapshots(config);
    });
    cluster.queue_disk_work();
    cluster.settle();
    let config =
        [("segment.bytes", "100"), ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")];
    let partition = cluster.create_topic_with(1, "t", &[&[1, 2, 3]], &config)[0];
    (0..5).for_each(|_| cluster.commit(1, partition, "a"));
    cluster.run_until("compaction", MINUTE, |cluster| {
        let first = cluster.node(1).read(LogId::Partition(partition), 0, 1).expect("readable");
        first[0].0 > 0
    });
    cluster.lose_fetched(|from, _| from == 1);
    assert_eq!(cluster.produce(1, partition, Acks::Leader, "lost"), Ok(5));
    cluster.kill(1);
    cluster.tamper = None;
    let leader = cluster.leader_after(1, partition);
    cluster.commit(leader, partition, "b");
    cluster.restart(1).expect("it starts");
    cluster.run_until_isr(partition, &[1, 2, 3]);
    let last = |id| cluster.node(id).read(LogId::Partition(partition), 5, 1).expect("readable");
    assert_eq!(last(1), last(leader));
    cluster.configure(ConfigResource::Topic("t".to_owned()), "cleanup.policy", "delete");
    cluster.configure(ConfigResource::Topic("t".to_owned()), "retention.ms", "1");
    cluster.run_until("retention", MINUTE, |cluster| start(cluster, 1, partition) == 6);
    cluster.delete_topic("t");
    let again = cluster.create_topic(1, "t", &[1, 2, 3]);
    assert_eq!(cluster.produce(1, again, Acks::All, "c"), Ok(0));
    assert!(cluster.node(1).quorum().snapshot().is_some());
    cluster.shut_down(1, MINUTE);
    cluster.crash(1);
    cluster.restart(1).expect("it starts");
    assert_eq!(cluster.replica(1, again).log.end(), 1);
}

#[test]
fn lone_broker_serves_within_a_second_of_a_kill() {
    let mut cluster = lone();
    let partition = cluster.create_topic(1, "t", &[1]);
    cluster.commit(1, partition, "a");
    let epoch = cluster.node(1).broker_epoch();
    cluster.kill(1);
    cluster.restart(1).expect("it starts");
    cluster.run_until("it leads", SECOND / 2, |cluster| cluster.leader(partition) == Some(1));
    assert_eq!(cluster.produce(1, partition, Acks::All, "b"), Ok(1));
    assert!(cluster.node(1).broker_epoch() > epoch);
}

#[test]
fn controller_on_another_directory_does_not_end_the_session_of_a_broker_with_its_id() {
    let mut cluster = Cluster::start([(1, Roles::COMBINED)], quick);
    cluster.settle();
    cluster.kill(1);
    // The same metadata under another directory id, as far as the node can tell.
    let config = cluster.configs.get_mut(&NodeId(1)).expect("a node");
    config.directory_id = Uuid(0x2001);
    config.voters[0].directory = config.directory_id;
    let disk: &SimulatedDisk = &cluster.disks[&NodeId(1)];
    disk.remove("meta.properties").expect("removed");
    disk.remove("__cluster_metadata-0/quorum-state").expect("removed");
    Node::format(config, disk).expect("formatted");
    cluster.restart(1).expect("it starts");
    cluster.run_for(5 * SECOND);
    assert_eq!((cluster.active(), cluster.node(1).broker_epoch()), (Some(1), None));
    cluster.settle();
}

/// Nodes 1 and 2 have a topic that flushes each write, and its directory stalls at one of them.
fn with_stalled_flushes(node: i32) -> (Cluster, TopicPartition) {
    let mut cluster = combined(quick);
    cluster.queue_disk_work();
    cluster.settle();
    let partition = cluster.create_topic_with(1, "t", &[&[1, 2]], &[("flush.messages", "1")])[0];
    cluster.commit(1, partition, "first");
    cluster.run_for(SECOND);
    cluster.stalled = Some((node, "t-0"));
    (cluster, partition)
}

#[test]
fn write_is_acknowledged_only_after_the_flush_that_it_makes_due() {
    for (stalled, acks) in [(1, Acks::Leader), (1, Acks::All), (2, Acks::All)] {
        let (mut cluster, partition) = with_stalled_flushes(stalled);
        let tokens = ["a", "b"].map(|value| cluster.send(1, produce_request(partition, acks, &[value])));
        cluster.run_for(SECOND / 2);
        assert!(tokens.iter().all(|token| cluster.answer(*token).is_none()), "{stalled} {acks:?}");
        cluster.stalled = None;
        cluster.run_for(SECOND / 10);
        assert_eq!(tokens.map(|token| cluster.answer(token).map(produced)), [Some(Ok(1)), Some(Ok(2))]);
    }
}

#[test]
fn write_that_waits_for_a_flush_fails_when_its_leader_resigns() {
    let (mut cluster, partition) = with_stalled_flushes(1);
    let token = cluster.send(1, produce_request(partition, Acks::Leader, &["a"]));
    cluster.delete_topic("t");
    cluster.run_for(SECOND);
    assert_eq!(cluster.answer(token).map(produced), Some(Err(PartitionError::NotLeaderOrFollower)));
}
