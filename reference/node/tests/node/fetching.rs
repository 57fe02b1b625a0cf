//! Client fetches: multiple partitions, minimum bytes, and kinds of reader.

use std::time::Duration;

use highwater_core::NO_EPOCH;
use highwater_core::partition::{Acks, PartitionError, PartitionFetch};
use highwater_node::message::{
    ClientRequest, ClientResponse, Fetch, FetchPartition, FetchReader, FetchedPartition, Input,
    TopicPartition,
};

use crate::cluster::{Cluster, orders, produce_request, records, settled};

/// A fetch from the start of these partitions.
fn fetch(partitions: &[TopicPartition], max_wait_ms: u32, min_bytes: u32, max_bytes: u32) -> ClientRequest {
    let part = |partition: &TopicPartition| FetchPartition {
        partition: *partition,
        fetch: PartitionFetch { leader_epoch: NO_EPOCH, offset: 0, last_epoch: NO_EPOCH },
        max_bytes: 1 << 20,
    };
    let partitions = partitions.iter().map(part).collect();
    let reader = FetchReader::ConsumerOfLeader;
    ClientRequest::Fetch(Fetch { reader, max_wait_ms, min_bytes, max_bytes, partitions })
}

fn by(reader: FetchReader, request: ClientRequest) -> ClientRequest {
    match request {
        ClientRequest::Fetch(fetch) => ClientRequest::Fetch(Fetch { reader, ..fetch }),
        other => other,
    }
}

fn parts(response: ClientResponse) -> Vec<FetchedPartition> {
    match response {
        ClientResponse::Fetch(parts) => parts,
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_partition_of_a_fetch_is_answered_with_its_own() {
    let mut cluster = settled();
    let partitions = cluster.create_topic_with(1, "orders", &[&[1, 2, 3], &[1, 3, 2], &[2, 1, 3]], &[]);
    cluster.commit(1, partitions[1], "a");
    let answers = parts(cluster.ask(1, fetch(&partitions, 0, 1, 1 << 20)));
    let seen: Vec<_> = answers
        .iter()
        .map(|part| (part.partition, part.answer.error, part.answer.high_watermark, part.records.is_empty()))
        .collect();
    let elsewhere = Some(PartitionError::NotLeaderOrFollower);
    assert_eq!(seen[..2], [(partitions[0], None, 0, true), (partitions[1], None, 1, false)]);
    assert_eq!((seen[2].0, seen[2].1, seen[2].3), (partitions[2], elsewhere, true));
    assert_eq!(answers[2].leader.map(|leader| leader.0), Some(2), "an error comes with the leader");
}

#[test]
fn follower_sends_a_consumer_to_the_leader_whatever_its_offset() {
    let mut cluster = settled();
    let partitions = cluster.create_topic_with(1, "orders", &[&[2, 1, 3]], &[]);
    let ClientRequest::Fetch(mut beyond) = fetch(&partitions, 0, 1, 1 << 20) else { panic!("a fetch") };
    beyond.partitions[0].fetch.offset = 13;
    let answers = parts(cluster.ask(1, ClientRequest::Fetch(beyond)));
    assert_eq!(answers[0].answer.error, Some(PartitionError::NotLeaderOrFollower));
}

#[test]
fn fetch_waits_until_there_are_as_many_bytes_as_it_wants() {
    let mut cluster = settled();
    let partitions = cluster.create_topic_with(1, "orders", &[&[1, 2, 3], &[1, 3, 2]], &[]);
    let size = records(&["a"]).len() as u32;
    cluster.commit(1, partitions[0], "a");
    let token = cluster.send(1, fetch(&partitions, 30_000, 3 * size, 1 << 20));
    cluster.run_for(Duration::from_secs(1));
    cluster.commit(1, partitions[1], "b");
    cluster.run_for(Duration::from_secs(1));
    assert!(cluster.answer(token).is_none(), "a response with two of three batches");
    cluster.commit(1, partitions[1], "c");
    cluster.run_for(Duration::from_millis(10));
    let answers = parts(cluster.answer(token).expect("a response once there are three"));
    let sizes: Vec<_> = answers.iter().map(|part| part.records.len() as u32).collect();
    assert_eq!(sizes, [size, 2 * size]);
}

#[test]
fn fetch_that_waits_for_more_is_answered_at_its_deadline_with_what_there_is() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    let token = cluster.send(1, fetch(&[partition], 2_000, 1_000, 1 << 20));
    cluster.commit(1, partition, "a");
    cluster.run_for(Duration::from_millis(1_900));
    assert!(cluster.answer(token).is_none());
    cluster.run_for(Duration::from_millis(200));
    let answers = parts(cluster.answer(token).expect("a response"));
    assert!(!answers[0].records.is_empty());
}

#[test]
fn fetch_that_waits_for_more_is_answered_when_a_partition_is_led_elsewhere() {
    let mut cluster = settled();
    let partitions = cluster.create_topic_with(1, "orders", &[&[1, 2, 3], &[1, 3, 2]], &[]);
    cluster.commit(1, partitions[0], "a");
    let token = cluster.send(1, fetch(&partitions, 300_000, 1_000_000, 1 << 20));
    cluster.run_for(Duration::from_secs(1));
    cluster.tell(1, Input::ShutDown);
    cluster.run_for(Duration::from_secs(5));
    let answers = parts(cluster.answer(token).expect("a response"));
    let errors: Vec<_> = answers.iter().filter_map(|part| part.answer.error).collect();
    assert!(errors.contains(&PartitionError::NotLeaderOrFollower), "{errors:?}");
}

#[test]
fn fetch_without_a_minimum_is_answered_at_once() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    let token = cluster.send(1, fetch(&[partition], 30_000, 0, 1 << 20));
    assert!(cluster.answer(token).is_some());
}

#[test]
fn first_batch_is_sent_however_large_and_no_other_beyond_the_limit() {
    let mut cluster = settled();
    let partitions = cluster.create_topic_with(1, "orders", &[&[1, 2, 3], &[1, 3, 2], &[1, 2, 3]], &[]);
    for partition in &partitions {
        cluster.produce(1, *partition, Acks::Leader, "a").expect("acknowledged");
        cluster.produce(1, *partition, Acks::Leader, "b").expect("acknowledged");
    }
    cluster.run_for(Duration::from_secs(1));
    let size = records(&["a"]).len();
    let sizes = |cluster: &mut Cluster, max_bytes: u32| -> Vec<usize> {
        let answers = parts(cluster.ask(1, fetch(&partitions, 0, 1, max_bytes)));
        answers.iter().map(|part| part.records.len() / size).collect()
    };
    assert_eq!(sizes(&mut cluster, 1), [1, 0, 0]);
    assert_eq!(sizes(&mut cluster, 0), [1, 0, 0]);
    assert_eq!(sizes(&mut cluster, 3 * size as u32), [2, 1, 0]);
    assert_eq!(sizes(&mut cluster, 1 << 20), [2, 2, 2]);
}

#[test]
fn limit_of_a_partition_holds_for_it_alone() {
    let mut cluster = settled();
    let partitions = cluster.create_topic_with(1, "orders", &[&[1, 2, 3], &[1, 3, 2]], &[]);
    for partition in &partitions {
        cluster.commit(1, *partition, "a");
        cluster.commit(1, *partition, "b");
    }
    let size = records(&["a"]).len();
    let ClientRequest::Fetch(mut request) = fetch(&partitions, 0, 1, 1 << 20) else { panic!() };
    request.partitions[0].max_bytes = size as u32;
    let answers = parts(cluster.ask(1, ClientRequest::Fetch(request)));
    let sizes: Vec<_> = answers.iter().map(|part| part.records.len() / size).collect();
    assert_eq!(sizes, [1, 2]);
}

#[test]
fn consumer_of_leaders_is_refused_by_a_follower_and_any_other_is_served() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    cluster.commit(1, partition, "a");
    cluster.run_for(Duration::from_secs(1));
    let of_leader = parts(cluster.ask(2, fetch(&[partition], 0, 1, 1 << 20)));
    assert_eq!(of_leader[0].answer.error, Some(PartitionError::NotLeaderOrFollower));
    let any = parts(cluster.ask(2, by(FetchReader::Consumer, fetch(&[partition], 0, 1, 1 << 20))));
    assert_eq!((any[0].answer.error, any[0].records.is_empty()), (None, false));
}

#[test]
fn debugging_reader_sees_what_is_not_committed_of_any_replica() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    // Nothing is committed: follower fetches get no response, and 2 and 3 stay in the ISR for a while.
    cluster.lose_fetched(|from, _| from == 1);
    cluster.send(1, produce_request(partition, Acks::Leader, &["a"]));
    let consumer = parts(cluster.ask(1, fetch(&[partition], 0, 1, 1 << 20)));
    assert!(consumer[0].records.is_empty(), "a consumer reads what is not committed");
    let debug = parts(cluster.ask(1, by(FetchReader::Debug, fetch(&[partition], 0, 1, 1 << 20))));
    assert!(!debug[0].records.is_empty());
    // A fetch waiting on a follower is woken when the follower appends.
    let waiting = cluster.send(2, by(FetchReader::Debug, fetch(&[partition], 60_000, 1, 1 << 20)));
    assert!(cluster.answer(waiting).is_none());
    cluster.tamper = None;
    cluster.run_for(Duration::from_secs(40));
    assert!(!parts(cluster.answer(waiting).expect("a response"))[0].records.is_empty());
}
