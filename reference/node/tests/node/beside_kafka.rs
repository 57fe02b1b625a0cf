//! What Kafka's brokers and controllers send, and ours do not.

use std::time::Duration;

use bytes::Bytes;
use highwater_core::batch::{BatchBuilder, HEADER_SIZE};
use highwater_core::partition::{Acks, PartitionError, PartitionFetch};
use highwater_core::{Epoch, NO_EPOCH, NodeId, Offset, Uuid, quorum};
use highwater_log::disk::Disk;
use highwater_node::Roles;
use highwater_node::message::{
    ClientRequest, ClientResponse, EpochQuery, FetchSession, FetchSessionError, Input, Output, PeerRequest,
    PeerResponse, ReplicaFetch, ReplicaFetchPartition, ReplicaFetched, TopicPartition,
};

use crate::cluster::{Cluster, batch_request, produced, records};
use crate::offsets::{delete_request, deleted};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Brokers 1 and 2, and the controller 3.
fn cluster() -> Cluster {
    let (broker, controller) =
        (Roles { broker: true, controller: false }, Roles { broker: false, controller: true });
    let mut cluster = Cluster::start([(1, broker), (2, broker), (3, controller)], |config| {
        config.min_insync_replicas = 1;
        config.topic_defaults.insert("log.cleaner.backoff.ms".to_owned(), "200".to_owned());
    });
    cluster.settle();
    cluster
}

#[test]
fn incomplete_batch_at_the_end_of_a_response_is_ignored() {
    let next = records(&["next"]);
    for kept in [1, 11, 12, 17, HEADER_SIZE, next.len() - 1] {
        let mut cluster = cluster();
        let next = next.slice(..kept);
        let extend = move |bytes: &mut Bytes| {
            if !bytes.is_empty() {
                *bytes = [&bytes[..], &next].concat().into();
            }
        };
        cluster.tamper_with(u32::MAX, move |_, response| {
            match response {
                PeerResponse::Fetch(Ok(fetched)) => {
                    fetched.answers.iter_mut().for_each(|it| extend(&mut it.2))
                }
                PeerResponse::Quorum(quorum::Response::Fetch(_), bytes) => extend(bytes),
                _ => {}
            }
            true
        });
        let partition = cluster.create_topic(1, "t", &[1, 2]);
        cluster.commit(1, partition, "a");
        cluster.assert_same_log(partition, 1, 2);
        assert_eq!(cluster.reports.iter().find(|(_, report)| report.starts_with("dropped")), None);
    }
}

#[test]
fn follower_backs_off_if_it_is_out_of_range_and_not_told_where_to_go_on() {
    let mut cluster = cluster();
    let partition = cluster.create_topic(1, "t", &[1, 2]);
    cluster.shut_down(2, MINUTE);
    cluster.commit(1, partition, "a");
    assert_eq!(deleted(cluster.ask(1, delete_request(partition, Some(1), 30_000))), Ok(1));
    cluster.tamper_with(u32::MAX, |_, response| {
        let PeerResponse::Fetch(Ok(fetched)) = response else { return false };
        fetched.answers.iter_mut().for_each(|(_, answer, _)| answer.log_start = -1);
        true
    });
    cluster.restart(2).expect("it starts");
    cluster.run_for(5 * SECOND);
    let fetches = cluster.requests.iter().filter(|(.., request)| matches!(request, PeerRequest::Fetch(_)));
    assert!((2..10).contains(&fetches.count()));
    cluster.tamper = None;
    cluster.run_until_isr(partition, &[1, 2]);
}

fn write(cluster: &mut Cluster, partition: TopicPartition, key: &str) {
    let mut batch = BatchBuilder::default();
    batch.record(0, Some(key.as_bytes()), Some(b"value"));
    produced(cluster.ask(1, batch_request(partition, Acks::All, 30_000, batch.build().into())))
        .expect("written");
}

fn end_of_epoch(cluster: &mut Cluster, id: i32, partition: TopicPartition, epoch: Epoch) -> Option<Offset> {
    let query = EpochQuery { partition, current_leader_epoch: NO_EPOCH, epoch };
    match cluster.ask(id, ClientRequest::OffsetsForLeaderEpoch(vec![query])) {
        ClientResponse::OffsetsForLeaderEpoch(answers) => answers[0].1.expect("a leader").map(|it| it.end),
        other => panic!("{other:?}"),
    }
}

#[test]
fn epoch_of_a_copied_log_begins_at_its_first_batch_and_not_in_the_gap_before() {
    let eager = [("segment.bytes", "100"), ("min.cleanable.dirty.ratio", "0"), ("cleanup.policy", "compact")];
    // The gap follows a record that stays, or is at the start of the log.
    for first in ["stays", "k"] {
        let mut cluster = cluster();
        let partition = cluster.create_topic_with(1, "t", &[&[1, 2]], &eager)[0];
        cluster.shut_down(2, MINUTE);
        [first, "k", "k"].into_iter().for_each(|key| write(&mut cluster, partition, key));
        cluster.shut_down(1, MINUTE);
        cluster.restart(1).expect("it starts");
        cluster.run_until("a leader", MINUTE, |cluster| cluster.leader(partition) == Some(1));
        ["k", "last"].into_iter().for_each(|key| write(&mut cluster, partition, key));
        cluster.run_for(2 * SECOND);
        assert_eq!(cluster.consume(1, partition).0.len(), 2 + usize::from(first == "stays"));
        assert_eq!(end_of_epoch(&mut cluster, 1, partition, 0), Some(3));

        cluster.restart(2).expect("it starts");
        cluster.run_until_isr(partition, &[1, 2]);
        cluster.shut_down(1, MINUTE);
        assert_eq!(cluster.leader_after(1, partition), 2);
        assert_eq!(end_of_epoch(&mut cluster, 2, partition, 0), Some(3), "{first}");
        cluster.kill(2);
        cluster.disks[&NodeId(2)].remove("t-0/leader-epoch-checkpoint").expect("there");
        cluster.restart(2).expect("it starts");
        cluster.run_until("a leader", MINUTE, |cluster| cluster.leader(partition) == Some(2));
        assert_eq!(end_of_epoch(&mut cluster, 2, partition, 0), Some(3), "{first}, rebuilt");
    }
}

/// Broker 1's response to a fetch of broker 2 that does not wait.
fn fetch(
    cluster: &mut Cluster,
    session: FetchSession,
    listed: &[TopicPartition],
) -> Result<ReplicaFetched, FetchSessionError> {
    let fetch = PartitionFetch { leader_epoch: 0, offset: 0, last_epoch: NO_EPOCH };
    let part = |&partition| ReplicaFetchPartition { partition, fetch, log_start: 0, max_bytes: 1000 };
    let request = PeerRequest::Fetch(ReplicaFetch {
        broker_epoch: cluster.node(2).broker_epoch().expect("registered"),
        session,
        partitions: listed.iter().map(part).collect(),
        forgotten: Vec::new(),
        max_wait_ms: 0,
        min_bytes: 1,
        max_bytes: 1000,
    });
    let now = cluster.lab.now;
    cluster.node_mut(1).handle(now, Input::Request { token: u64::MAX, from: NodeId(2), request });
    match cluster.node_mut(1).poll() {
        Some(Output::Reply { response: PeerResponse::Fetch(fetched), .. }) => fetched,
        other => panic!("{other:?}"),
    }
}

/// Kafka's follower lists a partition only if its position has changed.
#[test]
fn session_ends_if_its_follower_still_counts_on_a_partition_that_was_unknown() {
    let mut cluster = cluster();
    let unknown = TopicPartition { topic: Uuid(1234), partition: 0 };
    let started = fetch(&mut cluster, FetchSession::NEW, &[unknown]).expect("a session");
    assert_eq!(started.answers[0].1.error, Some(PartitionError::UnknownTopicId));
    let session = FetchSession::first_incremental(started.session);
    assert_eq!(fetch(&mut cluster, session, &[unknown]).map(|fetched| fetched.answers.len()), Ok(1));
    assert_eq!(fetch(&mut cluster, session.next(), &[]), Err(FetchSessionError::InvalidEpoch));
}
