//! DeleteRecords, retention and gaps, with followers and restarts.

use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::batch::assign;
use highwater_core::partition::Acks;
use highwater_log::disk::{Disk, File};

use crate::cluster::{produce_request, produced, records, settled, settled_with};
use crate::offsets::{delete_request, deleted, start};

const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn follower_rejoins_a_log_that_starts_inside_a_batch() {
    let mut cluster = settled_with(|config| config.min_insync_replicas = 1);
    let partition = cluster.create_topic(1, "t", &[1, 2]);
    cluster.shut_down(2, MINUTE);
    cluster.run_until_isr(partition, &[1]);
    assert_eq!(produced(cluster.ask(1, produce_request(partition, Acks::All, &["a", "b"]))), Ok(0));
    assert_eq!(deleted(cluster.ask(1, delete_request(partition, Some(1), 30_000))), Ok(1));
    assert_eq!(cluster.produce(1, partition, Acks::All, "c"), Ok(2));
    cluster.restart(2).expect("it starts");
    cluster.run_until_isr(partition, &[1, 2]);
    cluster.crash(2);
    cluster.restart(2).expect("it starts");
    assert_eq!(start(&cluster, 2, partition), 1);
    cluster.assert_same_log(partition, 1, 2);
}

#[test]
fn acknowledged_deletion_outlives_the_crash_of_all_replicas() {
    for before in [1, 2] {
        let mut cluster = settled();
        let partition = cluster.create_topic(1, "t", &[1, 2]);
        assert_eq!(produced(cluster.ask(1, produce_request(partition, Acks::All, &["a", "b"]))), Ok(0));
        assert_eq!(deleted(cluster.ask(1, delete_request(partition, Some(before), 30_000))), Ok(before));
        for id in [1, 2] {
            cluster.crash(id);
            cluster.restart(id).expect("it starts");
            assert_eq!(start(&cluster, id, partition), before);
        }
    }
}

#[test]
fn follower_copies_a_log_with_gaps() {
    for policy in ["compact", "delete"] {
        let mut cluster = settled_with(|config| config.min_insync_replicas = 1);
        let partition = cluster.create_topic_with(1, "t", &[&[1, 2]], &[("cleanup.policy", policy)])[0];
        cluster.shut_down(2, MINUTE);
        cluster.run_until_isr(partition, &[1]);
        cluster.kill(1);
        let compacted = [3, 4, 9].map(|base| {
            let mut batch = records(&["a"]).to_vec();
            assign(&mut batch, base, 0).expect("assigned");
            batch
        });
        let segment = cluster.disks[&NodeId(1)].open("t-0/00000000000000000000.log").expect("there");
        segment.write_at(0, &compacted.concat()).expect("written");
        for id in [1, 2] {
            cluster.restart(id).expect("it starts");
        }
        cluster.run_until_isr(partition, &[1, 2]);
        assert_eq!(cluster.produce(1, partition, Acks::All, "b"), Ok(10));
        assert_eq!(cluster.consume(1, partition).0, ["a", "a", "a", "b"]);
        cluster.assert_same_log(partition, 1, 2);
    }
}

#[test]
fn quiet_topic_is_emptied_on_all_replicas() {
    let mut cluster = settled_with(|config| config.log_retention_check_interval = Duration::from_secs(1));
    let partition = cluster.create_topic_with(1, "t", &[&[1, 2, 3]], &[("retention.ms", "1000")])[0];
    for offset in 0..2 {
        assert_eq!(cluster.produce(1, partition, Acks::All, "a"), Ok(offset));
        cluster.run_until("empty logs", MINUTE, |cluster| {
            (1..=3).all(|id| start(cluster, id, partition) == offset + 1)
        });
    }
}

#[test]
fn restart_does_not_apply_the_default_retention_to_topics_that_keep_their_records() {
    let mut cluster = settled_with(|config| {
        config.log_retention = Some(Duration::from_secs(1));
        config.log_retention_check_interval = Duration::from_millis(100);
        config.log_segment_bytes = 100;
    });
    let topics: [(&str, &[(&str, &str)]); 3] = [
        ("kept", &[("retention.ms", "-1")]),
        ("compacted", &[("cleanup.policy", "compact")]),
        ("__consumer_offsets", &[]),
    ];
    let partitions = topics.map(|(name, configs)| cluster.create_topic_with(1, name, &[&[1]], configs)[0]);
    for partition in partitions.repeat(2) {
        cluster.commit(1, partition, "a");
    }
    cluster.run_for(Duration::from_secs(2));
    cluster.shut_down(1, MINUTE);
    cluster.restart(1).expect("it starts");
    cluster.settle();
    cluster.run_for(Duration::from_secs(1));
    assert_eq!(partitions.map(|partition| start(&cluster, 1, partition)), [0; 3]);
}
