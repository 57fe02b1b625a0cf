//! Partitions: produced records are replicated, committed and read, and survive the loss of their leader.

use std::time::Duration;

use highwater_core::controller::ConfigResource;
use highwater_core::partition::{Acks, PartitionError};
use highwater_lab::Driver;
use highwater_node::Role;
use highwater_node::message::{ListedOffset, LogId, OffsetAt, TopicPartition};

use crate::cluster::{
    Cluster, batch_request, create_request, fetch_request, fetched, listed, new_topic, offset_request,
    orders, orders_with, produce_request, produced, records, settled, settled_with,
};

const SOON: Duration = Duration::from_secs(30);

#[test]
fn record_acknowledged_by_all_is_read_by_consumers() {
    let (mut cluster, partition) = orders(&[2, 1, 3]);
    assert_eq!(cluster.produce(2, partition, Acks::All, "a"), Ok(0));
    assert_eq!(cluster.produce(2, partition, Acks::All, "b"), Ok(1));
    assert_eq!(cluster.consume(2, partition), (vec!["a".to_owned(), "b".to_owned()], 2));
}

#[test]
fn record_acknowledged_by_all_is_in_every_log_of_the_isr() {
    let (mut cluster, partition) = orders(&[2, 1, 3]);
    cluster.commit(2, partition, "a");
    let of_leader = cluster.bytes_of(2, LogId::Partition(partition));
    assert!(!of_leader.is_empty());
    for follower in [1, 3] {
        assert_eq!(cluster.bytes_of(follower, LogId::Partition(partition)), of_leader, "node {follower}");
    }
}

#[test]
fn produce_to_a_follower_is_refused() {
    let (mut cluster, partition) = orders(&[2, 1, 3]);
    assert_eq!(cluster.produce(1, partition, Acks::All, "a"), Err(PartitionError::NotLeaderOrFollower));
}

#[test]
fn produce_of_bytes_that_are_no_batch_is_refused() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    let mut bytes = records(&["a"]).to_vec();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    let answer = produced(cluster.ask(1, batch_request(partition, Acks::All, 1_000, bytes.into())));
    assert_eq!(answer, Err(PartitionError::CorruptMessage));
    assert_eq!(cluster.replica(1, partition).log.end(), 0);
}

#[test]
fn consumer_that_waits_is_answered_when_a_record_is_committed() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    let sent_at = cluster.lab.now;
    let waiting = cluster.send(1, fetch_request(partition, 0, 20_000));
    cluster.run_for(Duration::from_secs(2));
    assert!(cluster.answer(waiting).is_none(), "a response before there was anything to say");
    cluster.commit(1, partition, "a");
    cluster.run_for(Duration::from_millis(10));
    let Some(answer) = cluster.answer(waiting) else {
        panic!("no response {:?} after the fetch", cluster.lab.now.since(sent_at));
    };
    let (fetched, bytes) = fetched(answer);
    assert_eq!((fetched.error, fetched.high_watermark), (None, 1));
    assert!(!bytes.is_empty());
}

#[test]
fn consumer_that_waits_in_vain_is_answered_at_its_deadline() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    let sent_at = cluster.lab.now;
    let (fetched, bytes) = cluster.fetch(1, partition, 0, 700);
    assert_eq!((fetched.error, bytes.len()), (None, 0));
    assert_eq!(cluster.lab.now.since(sent_at), Duration::from_millis(700));
}

#[test]
fn leader_that_crashes_is_replaced_without_loss() {
    let (mut cluster, partition) = orders(&[2, 1, 3]);
    cluster.commit(2, partition, "a");
    cluster.crash(2);
    let leader = cluster.leader_after(2, partition);
    cluster.run_until_isr(partition, &[1, 3]);
    assert_eq!(cluster.produce(leader, partition, Acks::All, "b"), Ok(1));
    assert_eq!(cluster.consume(leader, partition).0, ["a", "b"]);
}

#[test]
fn leader_that_crashed_comes_back_as_a_follower_with_the_same_log() {
    let (mut cluster, partition) = orders(&[2, 1, 3]);
    cluster.commit(2, partition, "a");
    cluster.crash(2);
    cluster.run_until_isr(partition, &[1, 3]);
    let leader = cluster.leader(partition).expect("a leader");
    cluster.commit(leader, partition, "b");
    cluster.restart(2).expect("the disk is sound");
    cluster.run_until_isr(partition, &[1, 2, 3]);
    assert_eq!(cluster.replica(2, partition).role, Role::Follower);
    cluster.assert_same_log(partition, leader, 2);
}

#[test]
fn cluster_whose_processes_were_all_killed_goes_on_where_it_was() {
    let (mut cluster, partition) = orders(&[2, 1, 3]);
    cluster.commit(2, partition, "a");
    for id in 1..=3 {
        cluster.kill(id);
    }
    for id in 1..=3 {
        cluster.restart(id).expect("the disk is sound");
    }
    cluster.settle();
    cluster.run_until("a leader", SOON, |cluster| cluster.leader(partition).is_some());
    let leader = cluster.leader(partition).expect("a leader");
    cluster.run_until("the record committed", SOON, |cluster| {
        cluster.leader(partition) == Some(leader)
            && cluster.node(leader).replica(partition).and_then(|replica| replica.high_watermark) == Some(1)
    });
    assert_eq!(cluster.consume(leader, partition).0, ["a"]);
}

#[test]
fn partition_is_not_starved_by_others_of_its_leader() {
    // A response has room for only one batch.
    let mut cluster = settled_with(|config| config.replica_fetch_response_max_bytes = 100);
    let partitions: Vec<_> =
        (0..8).map(|index| cluster.create_topic(1, &format!("topic-{index}"), &[1, 2, 3])).collect();
    let value = "x".repeat(200);
    for _ in 0..10 {
        for &partition in &partitions {
            cluster.send(1, produce_request(partition, Acks::All, &[&value]));
        }
    }
    // 80 batches, one at a time, each taking two 1 ms messages.
    let began = cluster.lab.now;
    let ends = |cluster: &Cluster| -> Vec<i64> {
        partitions
            .iter()
            .map(|id| cluster.node(2).replica(*id).map_or(0, |replica| replica.log.end()))
            .collect()
    };
    cluster.run_until("the first record of each", SOON, |cluster| ends(cluster).iter().all(|&end| end > 0));
    let found = ends(&cluster);
    assert!(found.iter().all(|&end| end <= 2), "{found:?}");
    cluster.run_until("all responses", SOON, |cluster| ends(cluster).iter().all(|&end| end == 10));
    assert!(cluster.lab.now.since(began) < Duration::from_secs(1), "{:?}", cluster.lab.now.since(began));
}

#[test]
fn topic_that_is_deleted_leaves_nothing_on_any_disk() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    cluster.commit(1, partition, "a");
    cluster.delete_topic("orders");
    cluster.run_until("no replica", SOON, |cluster| {
        (1..=3).all(|id| cluster.node(id).replica(partition).is_none())
    });
    for disk in cluster.disks.values() {
        let names = highwater_log::disk::Disk::list(disk, "").expect("a directory");
        assert!(!names.iter().any(|name| name.starts_with("orders")), "{names:?}");
    }
}

#[test]
fn min_insync_replicas_of_a_topic_is_obeyed_once_set() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    cluster.configure(ConfigResource::Topic("orders".to_owned()), "min.insync.replicas", "3");
    cluster.crash(3);
    cluster.run_until_isr(partition, &[1, 2]);
    let leader = cluster.leader(partition).expect("a leader");
    assert_eq!(cluster.produce(leader, partition, Acks::All, "a"), Err(PartitionError::NotEnoughReplicas));
}

#[test]
fn offsets_for_consumers_end_at_the_high_watermark() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    cluster.commit(1, partition, "a");
    cluster.send(1, produce_request(partition, Acks::Leader, &["b"]));
    let latest = listed(cluster.ask(1, offset_request(partition, OffsetAt::Latest)));
    assert_eq!(latest.map(|latest| latest.map(|latest| latest.offset)), Ok(Some(1)));
    let earliest = listed(cluster.ask(1, offset_request(partition, OffsetAt::Earliest)));
    assert_eq!(earliest.map(|earliest| earliest.map(|earliest| earliest.offset)), Ok(Some(0)));
}

#[test]
fn producer_and_consumer_that_wait_for_a_topic_that_is_deleted_are_told_so() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    // The produced records are never replicated.
    cluster.lose_fetched(|_, _| true);
    cluster.run_for(Duration::from_secs(1));
    let producing = cluster.send(1, produce_request(partition, Acks::All, &["a"]));
    let fetching = cluster.send(1, fetch_request(partition, 0, 30_000));
    cluster.delete_topic("orders");
    cluster.run_for(Duration::from_secs(1));
    let answer = cluster.answer(producing).expect("a response");
    assert_eq!(produced(answer), Err(PartitionError::NotLeaderOrFollower));
    let (answer, _) = fetched(cluster.answer(fetching).expect("a response"));
    assert_eq!(answer.error, Some(PartitionError::UnknownTopicId));
}

#[test]
fn log_is_flushed_after_as_many_records_as_configured() {
    let (mut cluster, partition) =
        orders_with(&[1, 2, 3], |config| config.log_flush_interval_messages = Some(2));
    let flushed = |cluster: &Cluster| [1, 2, 3].map(|id| cluster.replica(id, partition).log.flushed());
    cluster.commit(1, partition, "a");
    cluster.run_for(Duration::from_millis(10));
    assert_eq!(flushed(&cluster), [0, 0, 0]);
    cluster.commit(1, partition, "b");
    cluster.run_for(Duration::from_millis(10));
    assert_eq!(flushed(&cluster), [2, 2, 2]);
}

#[test]
fn batch_that_is_too_large_is_refused() {
    let (mut cluster, partition) = orders_with(&[1, 2, 3], |config| config.message_max_bytes = 200);
    let answer = cluster.produce(1, partition, Acks::All, &"x".repeat(200));
    assert_eq!(answer, Err(PartitionError::MessageTooLarge));
}

#[test]
fn topic_made_anew_under_the_same_name_begins_empty() {
    let (mut cluster, before) = orders(&[1, 2, 3]);
    cluster.commit(1, before, "a");
    cluster.crash(3);
    cluster.delete_topic("orders");
    cluster.settle();
    let after = cluster.create_topic(1, "orders", &[1, 2, 3]);
    assert_ne!(after.topic, before.topic);
    // Its disk still has the old topic.
    cluster.restart(3).expect("the disk is sound");
    cluster.run_until("the new topic's replica", SOON, |cluster| cluster.node(3).replica(after).is_some());
    cluster.run_until_isr(after, &[1, 2, 3]);
    assert!(cluster.node(3).replica(before).is_none());
    cluster.commit(1, after, "b");
    cluster.assert_same_log(after, 3, 1);
    assert_eq!(cluster.consume(1, after).0, ["b"]);
}

/// A cluster in which each batch gets its own segment and old segments are deleted quickly.
fn cluster_that_deletes() -> (Cluster, TopicPartition) {
    orders_with(&[1, 2, 3], |config| {
        config.log_segment_bytes = 80;
        config.log_retention_bytes = Some(200);
        config.log_retention_check_interval = Duration::from_secs(1);
    })
}

#[test]
fn log_start_moves_when_there_is_too_much() {
    let (mut cluster, partition) = cluster_that_deletes();
    for index in 0..10 {
        cluster.commit(1, partition, &index.to_string());
    }
    cluster.run_for(Duration::from_secs(2));
    for id in 1..=3 {
        let log = cluster.replica(id, partition).log.clone();
        assert!((6..10).contains(&log.start()), "node {id}: {log:?}");
    }
    let (fetched, _) = cluster.fetch(1, partition, 0, 0);
    assert_eq!(fetched.error, Some(PartitionError::OffsetOutOfRange));
    let earliest = listed(cluster.ask(1, offset_request(partition, OffsetAt::Earliest)));
    assert!(matches!(earliest, Ok(Some(ListedOffset { offset: 6.., .. }))), "{earliest:?}");
}

#[test]
fn follower_whose_end_its_leader_has_deleted_begins_anew() {
    let (mut cluster, partition) = cluster_that_deletes();
    cluster.commit(1, partition, "first");
    let active = cluster.active().expect("a controller");
    let behind = (2..=3).find(|&id| id != active).expect("another");
    cluster.kill(behind);
    cluster.run_until_isr(partition, if behind == 2 { &[1, 3] } else { &[1, 2] });
    let leader = cluster.leader(partition).expect("a leader");
    for index in 0..10 {
        cluster.commit(leader, partition, &index.to_string());
    }
    cluster.run_for(Duration::from_secs(2));
    cluster.restart(behind).expect("the disk is sound");
    cluster.run_until_isr(partition, &[1, 2, 3]);
    let log = cluster.replica(behind, partition).log.clone();
    assert!(log.start() >= 6 && log.end() == 11, "{log:?}");
}

/// Creating files takes time. A node that created them all in one step would be presumed dead in the
/// meantime.
#[test]
fn many_new_partitions_are_made_in_many_steps() {
    let mut cluster = settled();
    cluster.send(1, create_request(new_topic("orders", 730, 3)));
    let count = |cluster: &Cluster| [1, 2, 3].map(|id| cluster.node(id).replicas().count());
    let (mut before, mut most) = (count(&cluster), 0);
    while before != [730; 3] {
        cluster.step();
        let now = count(&cluster);
        most = most.max((0..3).map(|node| now[node] - before[node]).max().expect("three nodes"));
        before = now;
    }
    assert_eq!(most, 100);
    cluster.run_until("leaders", SOON, |cluster| {
        cluster.node(1).replicas().all(|replica| replica.role != Role::Unassigned)
    });
}
