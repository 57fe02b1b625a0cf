//! Three nodes: controller requests sent to other brokers, and partitions led elsewhere.

use std::collections::BTreeSet;

use highwater_wire::ErrorCode;
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::*;

use crate::harness::{batch, error, fetch, produce, produced};
use crate::support::{Connection, create, creation, delete, newest, places, run, serve_all, topic};

/// Runs a test with a connection to each of three ready nodes, and the controller's index.
fn with_cluster(test: impl AsyncFnOnce(Vec<Connection>, usize)) {
    run(async {
        // An election needs two syncs and their threads in turn, within this time.
        let places = places(3, &[("controller.quorum.election.timeout.ms", "300")]);
        let servers = serve_all(&places).await;
        let mut connections = Vec::new();
        for server in &servers {
            connections.push(Connection::to(server).await);
        }
        let leader = servers[0].node().look(|node| node.quorum().leader()).await.expect("it runs");
        test(connections, leader.expect("a leader").0 as usize - 1).await;
    });
}

#[test]
fn broker_sends_on_what_the_controller_decides() {
    with_cluster(async |mut connections, controller| {
        let other = (controller + 1) % 3;
        let connection = &mut connections[other];
        let id = create(connection, "t", 3, 3).await;
        // The client that created the topic sees it on this broker.
        let named = MetadataRequestTopic { name: Some("t".into()), ..Default::default() };
        let request = MetadataRequest { topics: Some(vec![named]), ..Default::default() };
        let metadata = connection.ask(&request, 12).await;
        assert_eq!(metadata.topics[0].topic_id, id);
        assert_eq!(metadata.brokers.len(), 3);
        assert_eq!(metadata.controller_id, controller as i32 + 1, "the active controller is a broker, too");
        // A rejection comes back with its message.
        let refused = connection.ask(&creation(vec![topic("t", 1, 1)]), 7).await;
        assert_eq!(error(refused.topics[0].error_code), ErrorCode::TOPIC_ALREADY_EXISTS);
        assert!(refused.topics[0].error_message.as_deref().is_some_and(|message| message.contains('t')));
        delete(connection, "t").await;
    });
}

#[test]
fn quorum_is_described_by_every_broker_as_its_leader_sees_it() {
    with_cluster(async |mut connections, controller| {
        for connection in &mut connections {
            let response = connection.ask(&DescribeQuorumRequest::default(), 2).await;
            assert_eq!((response.error_code, response.nodes.len()), (0, 3));
            let partition = &response.topics[0].partitions[0];
            assert_eq!((partition.error_code, partition.leader_id), (0, controller as i32 + 1));
            assert_eq!((partition.current_voters.len(), partition.observers.len()), (3, 0));
            assert!(
                partition.current_voters.iter().all(|voter| voter.last_fetch_timestamp > 1_600_000_000_000)
            );
            assert!(partition.high_watermark > 0);
        }
    });
}

#[test]
fn who_does_not_lead_names_the_leader() {
    with_cluster(async |mut connections, _| {
        let id = create(&mut connections[0], "t", 1, 1).await;
        let mut led = BTreeSet::new();
        for connection in &mut connections {
            let response = connection.ask(&produce("t", id, -1, Some(batch(&["x"]))), 13).await;
            let (error, _) = produced(&response);
            let partition = &response.responses[0].partition_responses[0];
            let read = connection.ask(&fetch("t", id, 0), newest::<FetchRequest>()).await;
            let read_partition = &read.responses[0].partitions[0];
            if error == ErrorCode::NONE {
                assert!(response.node_endpoints.is_empty());
                continue;
            }
            // This broker has not heard of the topic yet.
            if error == ErrorCode::UNKNOWN_TOPIC_ID {
                continue;
            }
            assert_eq!(error, ErrorCode::NOT_LEADER_OR_FOLLOWER);
            assert_eq!(read_partition.error_code, error.0);
            led.insert((partition.current_leader.leader_id, partition.current_leader.leader_epoch));
            led.insert((read_partition.current_leader.leader_id, read_partition.current_leader.leader_epoch));
            assert_eq!(response.node_endpoints[0].node_id, partition.current_leader.leader_id);
            assert_eq!(read.node_endpoints[0].port, response.node_endpoints[0].port);
        }
        assert!(led.len() <= 1, "all name the same leader: {led:?}");
    });
}

#[test]
fn producers_of_all_brokers_get_ids_of_their_own() {
    with_cluster(async |mut connections, _| {
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        let mut ids = BTreeSet::new();
        for connection in &mut connections {
            let response = connection.ask(&request, 5).await;
            assert_eq!(error(response.error_code), ErrorCode::NONE);
            ids.insert(response.producer_id);
        }
        assert_eq!(ids.len(), 3);
    });
}
