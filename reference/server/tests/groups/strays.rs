//! Records in `__consumer_offsets` that no coordinator wrote.

use highwater_core::batch::BatchBuilder;
use highwater_core::group::partition_of;
use highwater_core::partition::Acks;
use highwater_node::message::{ClientRequest, ClientResponse, Produce, TopicPartition};
use highwater_wire::ErrorCode;

use crate::harness::{Member, PARTITIONS, committed, fetched, loaded, one};
use crate::support::{Connection, address, run};

#[test]
fn stray_record_does_not_end_the_groups_of_its_partition() {
    run(async {
        let (place, server, mut connection) = one().await;
        let topic = server.node().look(|node| node.image().topic_id("__consumer_offsets")).await;
        let topic = topic.expect("it runs").expect("the topic");
        let now = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as i64;
        let mut stray = BatchBuilder::default();
        stray.record(now, Some(b"k"), Some(b"hello")).record(now, Some(b"\0\x01cut"), None);
        // Straight to the node, since Produce refuses it.
        let partitions =
            vec![(TopicPartition { topic, partition: partition_of("g", PARTITIONS) }, stray.build().into())];
        let produce = ClientRequest::Produce(Produce { acks: Acks::All, timeout_ms: 10_000, partitions });
        let answer = server.node().ask(produce).await;
        assert!(matches!(answer, Ok(ClientResponse::Produce(parts)) if parts[0].1.is_ok()));
        assert_eq!(committed(&connection.ask(&Member::of("g").commit(7), 9).await), ErrorCode::NONE);
        server.stop().await.expect("it stops");
        let server = place.start().await;
        let mut connection = Connection::open(address(&server, "PLAINTEXT")).await;
        loaded(&mut connection, "g").await;
        assert_eq!(fetched(&mut connection, "g", 0).await, (0, 7));
    });
}
