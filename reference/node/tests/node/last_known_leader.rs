//! A partition whose eligible replicas have all crashed (`isr/elect/4`).

use std::time::Duration;

use highwater_core::controller::{ControllerRequest, ElectionKind};
use highwater_node::message::TopicPartition;

use crate::cluster::{Cluster, separate};

/// Longer than a session, and than the time between checkpoints.
const A_WHILE: Duration = Duration::from_secs(12);

/// All replicas have a record. They stop in turn and come back, the leader without it.
fn crashed(elects: bool) -> (Cluster, TopicPartition) {
    let mut cluster = separate(|config| config.last_known_leader_election = elects);
    let partition = cluster.create_topic(1, "t", &[1, 2, 3]);
    cluster.commit(1, partition, "a");
    for id in [3, 2] {
        cluster.kill(id);
        cluster.run_for(A_WHILE);
    }
    cluster.crash(1);
    cluster.run_for(A_WHILE);
    for id in [2, 3, 1] {
        cluster.restart(id).expect("it starts");
    }
    cluster.run_for(A_WHILE);
    (cluster, partition)
}

#[test]
fn election_loses_a_record_and_each_node_warns_once() {
    let (mut cluster, partition) = crashed(true);
    assert_eq!(cluster.consume(2, partition), (vec![], 0));
    cluster.kill(9);
    cluster.restart(9).expect("it starts");
    cluster.run_for(A_WHILE);
    assert_eq!(cluster.reporters("t-0: elected the last known leader, broker 1"), [9]);
    assert_eq!(cluster.reporters("t-0: truncating offsets 0 to 0"), [2, 3]);
    // Broker 3 was killed before it learned of the commit.
    assert_eq!(cluster.reporters("Acknowledged records are lost"), [2]);
}

#[test]
fn without_the_election_the_operator_picks_a_replica_that_has_the_record() {
    let (mut cluster, partition) = crashed(false);
    for id in [9, 1] {
        cluster.shut_down(id, A_WHILE);
        cluster.restart(id).expect("it starts");
        cluster.run_for(A_WHILE);
    }
    assert_eq!((cluster.leader(partition), cluster.reporters("stays offline")), (None, vec![9]));
    cluster.shut_down(1, A_WHILE);
    cluster.controller_request(
        2,
        ControllerRequest::ElectLeaders { kind: ElectionKind::Unclean, partitions: None },
    );
    cluster.restart(1).expect("it starts");
    cluster.run_until_isr(partition, &[1, 2, 3]);
    assert_eq!(cluster.consume(2, partition).0, ["a"]);
    cluster.assert_same_log(partition, 1, 2);
    assert_eq!(cluster.reporters("truncating"), [0; 0]);
}
