//! A broker that has not joined its cluster yet.

use highwater_wire::messages::*;

use crate::support::{Connection, api_versions, places, run, serve_all};

#[test]
fn broker_gives_no_answer_that_depends_on_metadata_until_it_has_joined() {
    run(async {
        let places = places(3, &[]);
        let alone = places[0].start().await;
        let mut connections = Vec::new();
        for _ in 0..2 {
            let mut connection = Connection::to(&alone).await;
            assert_eq!(connection.ask(&api_versions(), 4).await.error_code, 0);
            connections.push(connection);
        }
        connections[0].send(&MetadataRequest::default(), 12).await;
        connections[1].send(&DescribeClusterRequest::default(), 0).await;
        assert_eq!(connections[0].frame().await, None);
        let _others = serve_all(&places[1..]).await;
        let waited = connections[1].receive::<DescribeClusterRequest>(0).await;
        assert!(waited.brokers.iter().any(|broker| broker.broker_id == 1));
    });
}
