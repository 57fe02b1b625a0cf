//! Several produce requests in one step, and the writes that a leader keeps for its followers.

use std::time::Duration;

use bytes::Bytes;
use highwater_core::NodeId;
use highwater_core::partition::Acks;
use highwater_core::producer::AppendOrigin;
use highwater_node::message::{Produce, TopicPartition};

use crate::cluster::{Cluster, orders, orders_with, produced, records, settled};
use crate::producers::sent;

const SECOND: Duration = Duration::from_secs(1);
const FIRST_TOKEN: u64 = 1 << 40;

fn produce_together(cluster: &mut Cluster, first: u64, batches: &[(TopicPartition, Bytes)]) {
    let requests = (FIRST_TOKEN + first..).zip(batches).map(|(token, batch)| {
        let produce = Produce { acks: Acks::Leader, timeout_ms: 1_000, partitions: vec![batch.clone()] };
        (token, produce, AppendOrigin::default())
    });
    cluster.act(NodeId(2), |node, now| node.handle_produces(now, requests));
}

#[test]
fn responses_and_files_are_those_of_separate_steps() {
    let rolls: [&[_]; 3] =
        [&[], &[("segment.bytes", "300")], &[("segment.index.bytes", "60"), ("index.interval.bytes", "1")]];
    for configs in rolls {
        let outcome = |per_step: usize| {
            let mut cluster = settled();
            let partitions = cluster.create_topic_with(1, "t", &[&[2, 1, 3], &[2, 1, 3]], configs);
            // With a duplicate and a gap, which only the earlier batches of the step show.
            let mut batches = [0, 1, 1, 5, 2, 3, 4, 5, 6, 7, 8, 9, 10]
                .map(|sequence| (partitions[0], sent(0, sequence, "a")))
                .to_vec();
            batches.insert(9, (partitions[1], records(&["b"])));
            for (first, step) in (0..).step_by(per_step).zip(batches.chunks(per_step)) {
                produce_together(&mut cluster, first, step);
            }
            cluster.run_for(SECOND);
            cluster.assert_same_log(partitions[0], 2, 3);
            assert_eq!(cluster.replica(2, partitions[0]).high_watermark, Some(11));
            let responses: Vec<_> = (FIRST_TOKEN..)
                .take(batches.len())
                .map(|token| cluster.answer(token).map(produced))
                .collect();
            let mut files = cluster.disks[&NodeId(2)].files();
            files.retain(|path, _| path.starts_with("t-"));
            (responses, files)
        };
        assert_eq!(outcome(100), outcome(1), "{configs:?}");
    }
}

#[test]
fn batches_of_a_step_take_one_write_and_followers_no_read() {
    let (mut cluster, partition) = orders(&[2, 1, 3]);
    cluster.commit(2, partition, "a");
    cluster.run_for(SECOND);
    let before = cluster.disks[&NodeId(2)].operations();
    produce_together(&mut cluster, 0, &vec![(partition, records(&["b"])); 5]);
    cluster.run_until("they are committed", SECOND, |cluster| {
        cluster.replica(2, partition).high_watermark == Some(6)
    });
    let after = cluster.disks[&NodeId(2)].operations();
    assert_eq!((after.writes - before.writes, after.reads - before.reads), (1, 0));
}

#[test]
fn nothing_is_acknowledged_if_the_write_fails() {
    let (mut cluster, partition) = orders(&[2, 1, 3]);
    cluster.commit(2, partition, "a");
    let disk = &cluster.disks[&NodeId(2)];
    disk.set_capacity(disk.used());
    produce_together(&mut cluster, 0, &vec![(partition, records(&["b"])); 2]);
    assert!(cluster.answer(FIRST_TOKEN).is_none() && cluster.answer(FIRST_TOKEN + 1).is_none());
    assert_ne!(cluster.leader_after(2, partition), 2);
}

#[test]
fn followers_get_kept_writes_whatever_their_fetch_size() {
    for bytes in [1, 150, 300, 1 << 20] {
        let (mut cluster, partition) =
            orders_with(&[2, 1, 3], |config| config.replica_fetch_max_bytes = bytes);
        for (first, count) in (0..).step_by(10).zip([1, 3, 1, 1, 6, 2]) {
            produce_together(&mut cluster, first, &vec![(partition, records(&[&first.to_string()])); count]);
        }
        cluster.run_for(SECOND);
        assert_eq!(cluster.replica(2, partition).high_watermark, Some(14));
        cluster.assert_same_log(partition, 2, 1);
    }
}
