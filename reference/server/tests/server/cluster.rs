//! Three nodes.

use highwater_core::NodeId;
use highwater_server::Server;

use crate::support::{Connection, abandon_all, brokers, create, places, run, serve_all, start_all, until};

/// Short timeouts, so that elections do not dominate the test's run time.
const QUICK: &[(&str, &str)] = &[
    ("controller.quorum.fetch.timeout.ms", "400"),
    ("controller.quorum.election.timeout.ms", "200"),
    ("controller.quorum.election.backoff.max.ms", "100"),
];

/// The quorum leader according to this node.
async fn leader(server: &Server) -> Option<NodeId> {
    server.node().look(|node| node.quorum().leader()).await.expect("it runs")
}

#[test]
fn three_nodes_elect_a_leader_and_register_their_brokers() {
    run(async {
        let places = places(3, QUICK);
        let servers = start_all(&places).await;
        for server in &servers {
            until("all brokers are registered", async || brokers(server).await == 3).await;
        }
        let leaders = [leader(&servers[0]).await, leader(&servers[1]).await, leader(&servers[2]).await];
        assert!(leaders[0].is_some() && leaders.iter().all(|leader| *leader == leaders[0]));
        abandon_all(servers).await;
    });
}

#[test]
fn leader_of_three_dies_and_another_leads() {
    run(async {
        let places = places(3, QUICK);
        let mut servers = start_all(&places).await;
        let first = crate::support::found("somebody leads", async || leader(&servers[0]).await).await;
        let position = servers.iter().position(|server| server.config().node_id == first);
        servers.remove(position.expect("one of them")).abandon().await;
        for server in &servers {
            until("another leads", async || leader(server).await.is_some_and(|leader| leader != first)).await;
        }
    });
}

#[test]
fn nodes_that_stop_one_after_the_other_stop_in_good_order() {
    run(async {
        let places = places(3, QUICK);
        let servers = serve_all(&places).await;
        for (server, place) in servers.into_iter().zip(&places) {
            server.stop().await.expect("a stop in good order");
            assert!(place.directory().join(".kafka_cleanshutdown").exists());
        }
    });
}

#[test]
fn nodes_that_stop_at_once_do_not_wait_for_each_other_for_long() {
    run(async {
        let places = places(3, QUICK);
        let servers = serve_all(&places).await;
        let mut stops = tokio::task::JoinSet::new();
        for server in servers {
            stops.spawn(server.stop());
        }
        while let Some(stopped) = stops.join_next().await {
            stopped.expect("no panic").expect("a stop in good order");
        }
    });
}

#[test]
fn last_node_of_a_cluster_stops_without_waiting_for_those_that_are_gone() {
    run(async {
        // Waiting for an election would exceed the test's time limit.
        let mut places = places(3, &[("controller.quorum.fetch.timeout.ms", "20000")]);
        let servers = start_all(&places).await;
        // Drop the test's copies of the sockets, so that nothing listens once the servers have stopped.
        places.iter_mut().for_each(|place| place.sockets.clear());
        for server in &servers {
            server.serves().await.expect("it serves");
        }
        for (server, place) in servers.into_iter().zip(&places) {
            server.stop().await.expect("a stop in good order");
            assert!(place.directory().join(".kafka_cleanshutdown").exists());
        }
    });
}

#[test]
fn node_that_died_comes_back_and_follows() {
    run(async {
        let places = places(3, QUICK);
        let mut servers = start_all(&places).await;
        for server in &servers {
            until("all brokers are registered", async || brokers(server).await == 3).await;
        }
        let last = servers.pop().expect("three servers");
        let applied = last.node().look(|node| node.metadata_applied()).await.expect("it runs");
        last.abandon().await;
        let again = places[2].start().await;
        until("it has applied what it had, and more", async || {
            again.node().look(|node| node.metadata_applied()).await.is_ok_and(|now| now > applied)
        })
        .await;
        again.abandon().await;
        abandon_all(servers).await;
    });
}

#[test]
fn snapshots_of_the_metadata_hold_nobody_up() {
    run(async {
        let often = [QUICK, &[("metadata.log.max.record.bytes.between.snapshots", "500")]].concat();
        let places = places(3, &often);
        let servers = serve_all(&places).await;
        let mut connection = Connection::to(&servers[0]).await;
        for number in 0..60 {
            create(&mut connection, &format!("topic-{number}"), 1, 1).await;
        }
        for server in &servers {
            until("it has heard of all topics", async || {
                server.node().look(|node| node.image().topics().len()).await.expect("it runs") == 60
            })
            .await;
        }
        abandon_all(servers).await;
    });
}
