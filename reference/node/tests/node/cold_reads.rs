//! Reads that miss the page cache. The driver fails if a step waits for one.

use std::time::Duration;

use highwater_core::batch::BatchBuilder;
use highwater_core::controller::ConfigResource;
use highwater_core::partition::{Acks, PartitionError};
use highwater_core::{NodeId, Offset};
use highwater_log::METADATA;
use highwater_log::disk::{Failure, Operation, SimulatedDisk};
use highwater_node::message::{ClientRequest, ClientResponse, Input, OffsetAt, TopicPartition};
use highwater_node::{Node, NodeConfig, Roles};

use crate::cluster::{
    Cluster, batch_request, fetch_request, fetched, listed, offset_request, produced, small_snapshots,
    values_of,
};
use crate::offsets::{delete_request, deleted};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Each batch gets a segment of its own.
const ROLLING: [(&str, &str); 1] = [("segment.bytes", "100")];

fn cluster(nodes: i32, adapt: impl Fn(&mut NodeConfig)) -> Cluster {
    let mut cluster = Cluster::start((1..=nodes).map(|id| (id, Roles::COMBINED)), |config| {
        config.min_insync_replicas = 1;
        config.topic_defaults.insert("log.cleaner.backoff.ms".to_owned(), "200".to_owned());
        adapt(config);
    });
    cluster.queue_disk_work();
    cluster.cold_reads = Some(SimulatedDisk::cold_reads);
    cluster.nodes.values_mut().for_each(Node::queue_disk_work_and_reads);
    cluster.settle();
    cluster
}

/// A lone node whose topic "t" has the records a, b and c, none of them in the page cache.
fn evicted(configs: &[(&str, &str)]) -> (Cluster, TopicPartition) {
    let mut cluster = cluster(1, |_| {});
    let partition = cluster.create_topic_with(1, "t", &[&[1]], configs)[0];
    for value in ["a", "b", "c"] {
        cluster.commit(1, partition, value);
    }
    cluster.run_for(SECOND);
    evict(&cluster, 1);
    (cluster, partition)
}

fn evict(cluster: &Cluster, id: i32) {
    cluster.disks[&NodeId(id)].evict(|_| true);
}

/// Sends a request while the reads of t-0 stall, and checks that only it waits.
fn stalled(cluster: &mut Cluster, request: ClientRequest) -> u64 {
    cluster.unread = Some((1, "t-0"));
    let token = cluster.send(1, request);
    let other = cluster.create_topic(1, &format!("other{token}"), &[1]);
    cluster.commit(1, other, "x");
    assert_eq!(cluster.consume(1, other).0, ["x"]);
    cluster.run_for(MINUTE);
    assert!(cluster.answer(token).is_none() && !cluster.node(1).fenced());
    token
}

fn resumed(cluster: &mut Cluster, token: u64) -> ClientResponse {
    cluster.unread = None;
    cluster.run_for(SECOND);
    cluster.answer(token).expect("a response")
}

#[test]
fn fetch_waits_alone_for_its_records() {
    for (configs, expected) in [(&ROLLING[..], &["b"][..]), (&[], &["b", "c"])] {
        let (mut cluster, partition) = evicted(configs);
        let token = stalled(&mut cluster, fetch_request(partition, 1, 0));
        assert_eq!(values_of(&fetched(resumed(&mut cluster, token)).1), expected);
    }
}

#[test]
fn fetch_of_cached_records_queues_no_read() {
    let (mut cluster, partition) = evicted(&[]);
    cluster.unread = Some((1, "t-0"));
    cluster.commit(1, partition, "d");
    assert_eq!(values_of(&cluster.fetch(1, partition, 3, 0).1), ["d"]);
    assert!(cluster.reads.values().all(Vec::is_empty));
}

#[test]
fn fetch_of_many_partitions_gets_what_it_would_get_from_the_page_cache() {
    let mut cluster = cluster(1, |_| {});
    let partitions = cluster.create_topic_with(1, "t", &[&[1][..]; 5], &[]);
    for (partition, size) in partitions.iter().zip([300, 10, 500, 10, 40]) {
        (0..3).for_each(|_| cluster.commit(1, *partition, &"x".repeat(size)));
    }
    let ClientRequest::Fetch(mut fetch) = fetch_request(partitions[0], 0, 0) else { panic!() };
    let first = fetch.partitions[0];
    let mut requests = Vec::new();
    for (max_bytes, of_each) in
        [(1, 1), (700, 400), (1_000, 1_000), (1_500, 200), (1 << 20, 1), (1 << 20, 600)]
    {
        fetch.max_bytes = max_bytes;
        fetch.partitions = vec![first; partitions.len()];
        for (part, partition) in fetch.partitions.iter_mut().zip(&partitions) {
            (part.partition, part.max_bytes) = (*partition, of_each);
        }
        requests.push(ClientRequest::Fetch(fetch.clone()));
    }
    let sizes = |cluster: &mut Cluster| -> Vec<Vec<usize>> {
        let of = |response| match response {
            ClientResponse::Fetch(parts) => parts.iter().map(|part| part.records.len()).collect(),
            other => panic!("{other:?}"),
        };
        requests.iter().map(|request| of(cluster.ask(1, request.clone()))).collect()
    };
    let cached = sizes(&mut cluster);
    evict(&cluster, 1);
    assert_eq!(sizes(&mut cluster), cached);
    assert!(cluster.disks[&NodeId(1)].cold_reads() > 0);
}

#[test]
fn small_reads_of_many_partitions_run_together_whatever_their_limit() {
    let mut cluster = cluster(1, |_| {});
    let partitions = cluster.create_topic_with(1, "t", &[&[1][..]; 20], &[]);
    partitions.iter().for_each(|partition| cluster.commit(1, *partition, "a"));
    cluster.run_for(SECOND);
    evict(&cluster, 1);
    let ClientRequest::Fetch(mut fetch) = fetch_request(partitions[0], 0, 0) else { panic!() };
    (fetch.max_bytes, fetch.partitions) = (1 << 20, vec![fetch.partitions[0]; partitions.len()]);
    for (part, partition) in fetch.partitions.iter_mut().zip(&partitions) {
        (part.partition, part.max_bytes) = (*partition, 1 << 20);
    }
    let before = cluster.disks[&NodeId(1)].cold_reads();
    cluster.unread = Some((1, "t-0"));
    cluster.send(1, ClientRequest::Fetch(fetch));
    cluster.run_for(SECOND);
    assert!(cluster.disks[&NodeId(1)].cold_reads() - before >= 19, "they wait for the first partition");
}

#[test]
fn fetch_waits_for_its_minimum_of_bytes() {
    let (mut cluster, partition) = evicted(&[]);
    let ClientRequest::Fetch(mut fetch) = fetch_request(partition, 0, 30_000) else { panic!() };
    fetch.min_bytes = 1_000;
    let token = cluster.send(1, ClientRequest::Fetch(fetch));
    for value in ["d", &"e".repeat(1_000)] {
        cluster.run_for(SECOND);
        assert!(cluster.answer(token).is_none());
        cluster.commit(1, partition, value);
    }
    assert_eq!(values_of(&fetched(resumed(&mut cluster, token)).1).len(), 5);
}

#[test]
fn fetch_of_records_that_are_deleted_meanwhile_is_out_of_range() {
    let (mut cluster, partition) = evicted(&ROLLING);
    let token = stalled(&mut cluster, fetch_request(partition, 0, 0));
    assert_eq!(deleted(cluster.ask(1, delete_request(partition, Some(2), 30_000))), Ok(2));
    assert_eq!(fetched(resumed(&mut cluster, token)).0.error, Some(PartitionError::OffsetOutOfRange));
}

#[test]
fn forgotten_fetch_is_not_read() {
    let (mut cluster, partition) = evicted(&ROLLING);
    let token = stalled(&mut cluster, fetch_request(partition, 0, 0));
    cluster.tell(1, Input::Forget { token });
    cluster.unread = None;
    cluster.run_for(SECOND);
    assert!(cluster.answer(token).is_none() && cluster.disks[&NodeId(1)].cold_reads() == 0);
}

#[test]
fn failed_read_stops_the_node() {
    let (mut cluster, partition) = evicted(&ROLLING);
    let failure = Failure { operation: Operation::Read, path: "t-0".to_owned(), after: 0, times: 1 };
    cluster.disks[&NodeId(1)].fail(failure);
    assert!(cluster.ask_while_running(1, fetch_request(partition, 0, 0)).is_none());
    assert!(cluster.stopped[&NodeId(1)].as_ref().is_some_and(|why| why.contains("reading t-0")));
}

#[test]
fn lookup_by_timestamp_waits_alone_and_is_repeated_if_its_segments_go() {
    let (mut cluster, partition) = evicted(&ROLLING);
    for (at, start) in [(OffsetAt::Timestamp(0), 1), (OffsetAt::MaxTimestamp, 2)] {
        let token = stalled(&mut cluster, offset_request(partition, at));
        assert_eq!(deleted(cluster.ask(1, delete_request(partition, Some(start), 30_000))), Ok(start));
        assert_eq!(
            listed(resumed(&mut cluster, token)).map(|found| found.map(|it| it.offset)),
            Ok(Some(start))
        );
    }
}

#[test]
fn follower_that_waits_for_one_partition_gets_the_others() {
    let mut cluster = cluster(3, |_| {});
    let lagging = cluster.create_topic_with(1, "t", &[&[1, 2]], &ROLLING)[0];
    let other = cluster.create_topic_with(1, "other", &[&[1, 2]], &[("min.insync.replicas", "2")])[0];
    cluster.kill(2);
    for value in ["a", "b", "c"] {
        assert!(cluster.produce(1, lagging, Acks::Leader, value).is_ok());
    }
    cluster.run_until_isr(lagging, &[1]);
    cluster.disks[&NodeId(1)].evict(|path| path.starts_with("t-0"));
    cluster.unread = Some((1, "t-0"));
    cluster.restart(2).expect("it starts");
    cluster.run_until_isr(other, &[1, 2]);
    cluster.commit(1, other, "x");
    assert_eq!(cluster.replica(2, lagging).log.end(), 0);
    assert_eq!(cluster.reads[&NodeId(1)].len(), 1, "its fetches share one read");
    cluster.unread = None;
    cluster.run_until("it catches up", SECOND / 4, |cluster| cluster.replica(2, lagging).log.end() == 3);
    cluster.run_until_isr(lagging, &[1, 2]);
    assert_eq!(cluster.consume(2, lagging).0, ["a", "b", "c"]);
}

#[test]
fn follower_catches_up_in_more_cold_partitions_than_can_be_read_at_once() {
    let mut cluster = cluster(3, |_| {});
    let partitions = cluster.create_topic_with(1, "t", &[&[1, 2][..]; 400], &[]);
    cluster.run_for(SECOND);
    cluster.kill(2);
    cluster.run_until_isr(partitions[0], &[1]);
    partitions.iter().for_each(|partition| cluster.commit(1, *partition, "a"));
    evict(&cluster, 1);
    cluster.unread = Some((1, "t-0"));
    cluster.restart(2).expect("it starts");
    partitions[1..].iter().for_each(|partition| cluster.run_until_isr(*partition, &[1, 2]));
    assert_eq!(cluster.replica(2, partitions[0]).log.end(), 0);
}

#[test]
fn quorum_goes_on_while_a_follower_waits_for_old_metadata() {
    for takes_snapshots in [false, true] {
        let mut cluster = cluster(3, |config| {
            if takes_snapshots {
                small_snapshots(config)
            }
        });
        let (active, lagging) = cluster.active_and_another();
        cluster.kill(lagging);
        for index in 0..10 {
            cluster.create_topic(active, &format!("t{index}"), &[active]);
        }
        cluster.run_for(SECOND);
        assert_eq!(cluster.node(active).quorum().snapshot().is_some(), takes_snapshots);
        evict(&cluster, active);
        cluster.unread = Some((active, METADATA));
        cluster.restart(lagging).expect("it starts");
        cluster
            .run_until("a read", MINUTE, |it| it.reads.get(&NodeId(active)).is_some_and(|it| !it.is_empty()));
        let partition = cluster.create_topic(active, "later", &[active]);
        cluster.commit(active, partition, "x");
        assert!(cluster.node(lagging).image().topic_id("t9").is_none());
        cluster.unread = None;
        cluster.run_until("it catches up", MINUTE, |it| it.node(lagging).image().topic_id("later").is_some());
    }
}

#[test]
fn cleaner_waits_alone_for_its_input() {
    for due in [("min.cleanable.dirty.ratio", "0"), ("max.compaction.lag.ms", "1")] {
        let (mut cluster, partition) = evicted(&[ROLLING[0], ("min.cleanable.dirty.ratio", "1")]);
        cluster.unread = Some((1, "t-0"));
        for (key, value) in [due, ("cleanup.policy", "compact")] {
            cluster.configure(ConfigResource::Topic("t".to_owned()), key, value);
        }
        assert!(!cluster.reads[&NodeId(1)].is_empty());
        cluster.unread = None;
        cluster.run_for(5 * SECOND);
        // The active segment is compacted only if it is overdue.
        let expected = if due.1 == "0" { &["b", "c"][..] } else { &["c"] };
        assert_eq!(cluster.consume(1, partition).0, expected);
        assert!(!cluster.reports.iter().any(|(_, what)| what.contains("failed")), "{:?}", cluster.reports);
    }
}

/// Appends the batch with this sequence number of producer 7.
fn produce_numbered(cluster: &mut Cluster, id: i32, partition: TopicPartition, sequence: i32) -> Offset {
    let mut batch = BatchBuilder::default().producer(7, 0, sequence);
    batch.record(sequence.into(), None, Some(b"value"));
    produced(cluster.ask(id, batch_request(partition, Acks::Leader, 30_000, batch.build().into())))
        .expect("taken")
}

#[test]
fn follower_truncates_and_rebuilds_its_producers_from_queued_reads() {
    for segment_bytes in ["100", "250", "100000"] {
        let mut cluster = cluster(3, |_| {});
        let configs = [("segment.bytes", segment_bytes), ("index.interval.bytes", "1")];
        let partition = cluster.create_topic_with(1, "t", &[&[1, 2]], &configs)[0];
        for sequence in 0..8 {
            if sequence == 5 {
                cluster.run_for(SECOND);
                cluster.lose_fetched(|from, _| from == 1);
            }
            assert_eq!(produce_numbered(&mut cluster, 1, partition, sequence), Offset::from(sequence));
        }
        cluster.kill(1);
        cluster.tamper = None;
        assert_eq!(cluster.leader_after(1, partition), 2);
        cluster.commit(2, partition, "new");
        cluster.restart(1).expect("it starts");
        cluster.disks[&NodeId(1)].evict(|path| path.starts_with("t-0"));
        cluster.unread = Some((1, "t-0"));
        cluster.run_for(MINUTE);
        assert!(cluster.replica(1, partition).log.end() == 8 && !cluster.node(1).fenced());
        cluster.unread = None;
        cluster.run_until_isr(partition, &[1, 2]);
        assert_eq!(cluster.node(1).producers(partition), cluster.node(2).producers(partition));
        cluster.run_for(SECOND);
        assert_eq!(cluster.consume(1, partition), cluster.consume(2, partition));
    }
}
