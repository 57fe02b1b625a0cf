//! Raising `min.insync.replicas` while a leader's metadata lags (`isr/elr/4`).

use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::controller::{ConfigResource, MIN_ISR};
use highwater_core::partition::Acks;
use highwater_node::message::PeerResponse;

use crate::cluster::{produce_request, separate};

#[test]
fn leader_commits_nothing_that_an_eligible_replica_lacks() {
    for resource in [ConfigResource::Topic("t".to_owned()), ConfigResource::Broker(None)] {
        let mut cluster = separate(|config| {
            config.min_insync_replicas = 1;
            // The leader goes on knowing the controller.
            config.quorum_fetch_timeout = Duration::from_secs(60);
        });
        let partition = cluster.create_topic(1, "t", &[2, 3]);
        cluster.commit(2, partition, "a");
        cluster.tamper = Some(Box::new(|_, to, response| {
            to != NodeId(2) || !matches!(response, PeerResponse::Quorum(..))
        }));
        cluster.configure(resource, MIN_ISR, "2");
        cluster.kill(3);
        cluster.ask(2, produce_request(partition, Acks::Leader, &["b"]));
        // The leader asks to drop its follower, whose session then expires.
        cluster.run_for(Duration::from_secs(12));
        assert_eq!(cluster.consume(2, partition).1, 1);
        assert_eq!(cluster.replica(2, partition).isr, [NodeId(2), NodeId(3)]);
        // It gets the setting and the smaller ISR at once.
        cluster.tamper = None;
        cluster.run_until_isr(partition, &[2]);
        assert_eq!(cluster.consume(2, partition).1, 1);
    }
}
