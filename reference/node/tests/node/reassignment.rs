//! Moving partitions between brokers (`isr/reassign`), and its throttles.

use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::controller::{ConfigResource, ControllerError, MIN_ISR};
use highwater_core::partition::Acks;
use highwater_log::disk::Disk;
use highwater_node::message::{LogId, TopicPartition};
use highwater_node::{NodeConfig, Roles};

use crate::cluster::{Cluster, produce_request, small_snapshots};
use crate::offsets::{delete_request, deleted, start};

const CONTROLLER: i32 = 9;
const MOMENT: Duration = Duration::from_secs(2);
const MINUTE: Duration = Duration::from_secs(60);

/// Four brokers, and the topic "t" with the record "a".
fn four(replicas: &[i32], min_isr: &str, adapt: fn(&mut NodeConfig)) -> (Cluster, TopicPartition) {
    let mut cluster =
        Cluster::start((1..=4).map(|id| (id, Roles::BROKER)).chain([(CONTROLLER, Roles::CONTROLLER)]), adapt);
    cluster.settle();
    let partition = cluster.create_topic_with(1, "t", &[replicas], &[(MIN_ISR, min_isr)])[0];
    cluster.commit(replicas[0], partition, "a");
    (cluster, partition)
}

fn topic() -> ConfigResource {
    ConfigResource::Topic("t".to_owned())
}

impl Cluster {
    fn alter(&mut self, target: Option<&[i32]>, may_change_factor: bool) -> Result<(), i16> {
        let (target, mut results) = (target.map(|ids| ids.iter().copied().map(NodeId).collect()), Vec::new());
        self.act(NodeId(CONTROLLER), |node, now| {
            results = node.alter_reassignments(now, &[("t", 0, target)], may_change_factor).expect("active");
        });
        self.run_for(MOMENT);
        results.remove(0).map_err(|error| error.code)
    }

    fn reassign(&mut self, target: &[i32]) {
        assert_eq!(self.alter(Some(target), true), Ok(()));
    }

    fn cancel(&mut self) -> Result<(), i16> {
        self.alter(None, true)
    }

    /// The replicas, and the adding and the removing ones.
    fn assignment(&self, partition: TopicPartition) -> String {
        let found = self.node(CONTROLLER).image().registration(partition.topic, 0).expect("it exists");
        let ids = |ids: &[NodeId]| ids.iter().map(|id| id.0.to_string()).collect::<String>();
        format!("{} +{} -{}", ids(&found.state.replicas), ids(&found.adding), ids(&found.removing))
    }

    fn await_assignment(&mut self, partition: TopicPartition, expected: &str) {
        self.run_until(expected, MINUTE, |cluster| cluster.assignment(partition) == expected);
    }

    /// Whether a broker has a folder of the partition, including a stray.
    fn has_folder(&self, id: i32) -> bool {
        self.disks[&NodeId(id)].list("").expect("listed").iter().any(|name| name.starts_with("t-0"))
    }
}

#[test]
fn move_keeps_the_records_and_the_log_start_and_deletes_the_old_replicas() {
    let (mut cluster, partition) = four(&[1, 2], "2", |_| {});
    cluster.commit(1, partition, "b");
    assert_eq!(deleted(cluster.ask(1, delete_request(partition, Some(1), 30_000))), Ok(1));
    let bytes = cluster.bytes_of(1, LogId::Partition(partition));
    cluster.reassign(&[4, 3]);
    assert_eq!((cluster.assignment(partition), cluster.leader(partition)), ("43 + -".into(), Some(4)));
    assert_eq!((start(&cluster, 4, partition), cluster.bytes_of(4, LogId::Partition(partition))), (1, bytes));
    assert_eq!([1, 2, 3, 4].map(|id| cluster.has_folder(id)), [false, false, true, true]);
}

#[test]
fn invalid_requests_change_nothing() {
    let (mut cluster, partition) = four(&[1, 2], "2", |_| {});
    for target in [&[][..], &[1, 1], &[1, 7], &[1, -1]] {
        assert_eq!(cluster.alter(Some(target), true), Err(ControllerError::INVALID_REPLICA_ASSIGNMENT));
    }
    assert_eq!(cluster.alter(Some(&[3]), false), Err(ControllerError::INVALID_REPLICATION_FACTOR));
    assert_eq!(cluster.cancel(), Err(ControllerError::NO_REASSIGNMENT_IN_PROGRESS));
    assert_eq!(cluster.assignment(partition), "12 + -");
}

#[test]
fn move_waits_for_an_adding_replica_across_a_restart_of_the_controller() {
    let (mut cluster, partition) = four(&[1, 2], "1", |_| {});
    cluster.shut_down(3, MINUTE);
    cluster.reassign(&[1, 3]);
    assert_eq!(cluster.assignment(partition), "132 +3 -2");
    cluster.crash(CONTROLLER);
    for id in [CONTROLLER, 3] {
        cluster.restart(id).expect("it starts");
    }
    cluster.run_until_isr(partition, &[1, 3]);
    assert_eq!((cluster.assignment(partition), cluster.replica(1, partition).epoch), ("13 + -".into(), 1));
}

#[test]
fn move_to_fewer_replicas_waits_for_all_of_them() {
    let (mut cluster, partition) = four(&[1, 2, 3], "1", |_| {});
    cluster.shut_down(3, MINUTE);
    cluster.reassign(&[2, 3]);
    assert_eq!(cluster.assignment(partition), "231 + -1");
    cluster.restart(3).expect("it starts");
    cluster.await_assignment(partition, "23 + -");
}

#[test]
fn eligible_leader_replica_lets_a_move_complete_below_min_isr() {
    let (mut cluster, partition) = four(&[1, 2], "2", |_| {});
    cluster.shut_down(2, MINUTE);
    cluster.reassign(&[2, 3]);
    assert_eq!(cluster.assignment(partition), "23 + -");
    cluster.crash(3);
    cluster.restart(2).expect("it starts");
    assert_eq!(cluster.leader_after(3, partition), 2);
    assert_eq!(cluster.replica(2, partition).log.end(), 1);
}

#[test]
fn target_that_only_drops_the_adding_replica_waits_for_a_cancellation() {
    let (mut cluster, partition) = four(&[1, 2], "2", |_| {});
    cluster.shut_down(3, MINUTE);
    cluster.reassign(&[1, 3]);
    cluster.reassign(&[1, 2]);
    assert_eq!(cluster.assignment(partition), "123 +3 -3");
    assert_eq!((cluster.cancel(), cluster.assignment(partition)), (Ok(()), "12 + -".into()));
}

#[test]
fn cancellation_keeps_min_isr_copies_of_an_acknowledged_record() {
    let (mut cluster, partition) = four(&[1, 2], "2", |_| {});
    cluster.shut_down(4, MINUTE);
    cluster.reassign(&[3, 4]);
    cluster.shut_down(2, MINUTE);
    cluster.commit(1, partition, "b");
    assert_eq!(cluster.cancel(), Err(ControllerError::INVALID_REPLICA_ASSIGNMENT));
    cluster.restart(2).expect("it starts");
    cluster.run_until_isr(partition, &[1, 2, 3]);
    assert_eq!((cluster.cancel(), cluster.has_folder(3)), (Ok(()), false));
}

#[test]
fn cancellation_without_an_original_replica_in_sync_needs_unclean_elections() {
    let (mut cluster, partition) = four(&[2], "1", |_| {});
    cluster.shut_down(4, MINUTE);
    cluster.reassign(&[3, 4]);
    cluster.shut_down(2, MINUTE);
    assert_eq!(cluster.leader_after(2, partition), 3);
    cluster.commit(3, partition, "b");
    assert_eq!(cluster.cancel(), Err(ControllerError::INVALID_REPLICA_ASSIGNMENT));
    cluster.configure(topic(), "unclean.leader.election.enable", "true");
    assert_eq!(cluster.cancel(), Ok(()));
    cluster.restart(2).expect("it starts");
    cluster.run_until_isr(partition, &[2]);
    cluster.run_for(MOMENT);
    assert_eq!(cluster.consume(2, partition).0, ["a"]);
}

#[test]
fn broker_deletes_a_replica_that_moved_while_it_was_down() {
    for adapt in [(|_| {}) as fn(&mut NodeConfig), small_snapshots] {
        let (mut cluster, _) = four(&[1, 2], "1", adapt);
        let fill_metadata = |cluster: &mut Cluster| {
            for bytes in 5000..5012 {
                cluster.configure(topic(), "max.message.bytes", &bytes.to_string());
            }
        };
        fill_metadata(&mut cluster);
        cluster.shut_down(2, MINUTE);
        cluster.reassign(&[1, 3]);
        fill_metadata(&mut cluster);
        cluster.restart(2).expect("it starts");
        assert!(cluster.has_folder(2));
        cluster.settle();
        assert!(!cluster.has_folder(2));
    }
}

#[test]
fn replica_returns_while_its_deletion_is_queued() {
    let (mut cluster, partition) = four(&[1, 2], "1", |_| {});
    cluster.queue_disk_work();
    cluster.configure(topic(), "flush.messages", "1");
    cluster.stalled = Some((2, "t-0"));
    cluster.ask(1, produce_request(partition, Acks::Leader, &["b"]));
    cluster.run_for(MOMENT);
    cluster.reassign(&[1]);
    cluster.reassign(&[2]);
    assert_eq!(cluster.assignment(partition), "21 +2 -1");
    cluster.stalled = None;
    assert_eq!(cluster.leader_after(1, partition), 2);
    assert_eq!(cluster.consume(2, partition).0, ["a", "b"]);
}

fn throttle(cluster: &mut Cluster, side: &str, rate: u32) {
    cluster.configure(topic(), &format!("{side}.replication.throttled.replicas"), "*");
    cluster.configure(
        ConfigResource::Broker(None),
        &format!("{side}.replication.throttled.rate"),
        &rate.to_string(),
    );
}

#[test]
fn move_runs_at_its_throttle() {
    const RATE: u32 = 5000;
    // Two followers share a leader's rate.
    for (sides, copies) in [(&["leader"][..], 2.0), (&["follower"], 1.0), (&["leader", "follower"], 2.0)] {
        let (mut cluster, partition) = four(&[1], "1", |config| config.replica_fetch_max_bytes = 1000);
        for _ in 0..60 {
            cluster.commit(1, partition, &"x".repeat(900));
        }
        for side in sides {
            throttle(&mut cluster, side, RATE);
        }
        let (bytes, began) = (cluster.bytes_of(1, LogId::Partition(partition)).len(), cluster.lab.now);
        cluster.reassign(&[2, 3]);
        cluster.await_assignment(partition, "23 + -");
        let rate = copies * bytes as f64 / cluster.lab.now.since(began).as_secs_f64();
        assert!((rate / f64::from(RATE) - 1.0).abs() < 0.1, "{sides:?}: {rate} B/s");
    }
}

#[test]
fn throttle_spares_the_isr_and_a_new_rate_applies_at_once() {
    for side in ["leader", "follower"] {
        let (mut cluster, partition) = four(&[1, 2], "2", |config| config.replica_fetch_max_bytes = 1);
        throttle(&mut cluster, side, 1);
        for value in ["b", "c", "d"] {
            cluster.commit(1, partition, value);
        }
        cluster.reassign(&[1, 3]);
        cluster.commit(1, partition, "e");
        assert_eq!(cluster.assignment(partition), "132 +3 -2");
        throttle(&mut cluster, side, 1_000_000);
        assert_eq!(cluster.assignment(partition), "13 + -");
    }
}
