//! Cases where clients depend on what Kafka does rather than on its protocol guide. `.ci/differential`
//! compares much more against real Kafka.

use highwater_core::batch::{BatchBuilder, Codec};
use highwater_wire::messages::create_topics::request::{CreatableTopic, CreatableTopicConfig};
use highwater_wire::messages::list_offsets::request::ListOffsetsPartition;
use highwater_wire::messages::*;
use highwater_wire::{Api, ErrorCode, Uuid};

use crate::harness::{
    batch, delete_records, fetch, fetched, list, more_partitions, now_ms, produce, produced, with_node,
};
use crate::support::{Connection, api_versions, create, places, run, serve_all, topic, until};

/// Sends a request with the correlation id 7. `rest` starts with the client id.
async fn send_raw(connection: &mut Connection, key: i16, version: i16, rest: &[u8]) {
    let frame = [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 7], rest].concat();
    connection.write(&[&(frame.len() as u32).to_be_bytes()[..], &frame].concat()).await;
}

/// Appends batches of one record with a value of `size` bytes to the topic `t`.
async fn fill(connection: &mut Connection, id: Uuid, batches: usize, size: usize) {
    let request = produce("t", id, -1, Some(batch(&[&"v".repeat(size)])));
    for _ in 0..batches {
        assert_eq!(produced(&connection.ask(&request, 12).await).0, ErrorCode::NONE);
    }
}

#[test]
fn librdkafkas_metadata_request_with_trailing_bytes_lists_all_topics() {
    with_node(&[], async |_server, mut connection| {
        create(&mut connection, "t", 1, 1).await;
        send_raw(&mut connection, 3, 13, &[0, 0, 0, /* body */ 0, 0, 0, 0, 1, 0, 0]).await;
        let response = connection.receive::<MetadataRequest>(13).await;
        assert_eq!(response.topics[0].name.as_deref(), Some("t"));
    });
}

#[test]
fn client_id_need_not_be_utf8() {
    with_node(&[], async |_server, mut connection| {
        send_raw(&mut connection, 18, 0, b"\0\x04caf\xe9").await;
        assert_eq!(connection.receive::<ApiVersionsRequest>(0).await.error_code, 0);
    });
}

#[test]
fn newer_group_protocols_and_sasl_are_advertised_and_refused() {
    with_node(&[], async |_server, mut connection| {
        let advertised = connection.ask(&api_versions(), 4).await.api_keys;
        let heartbeat = &[0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 35][..];
        let handshake = &[0, 0, 0, 7, 0, 34][..];
        for (key, start, advice) in [(76, heartbeat, "share groups"), (17, handshake, "")] {
            assert!(advertised.iter().any(|api| api.api_key == key), "{key}");
            send_raw(&mut connection, key, 1, &[0, 0, 0, 0]).await;
            let answer = connection.frame().await.expect("a response");
            assert!(
                answer.starts_with(start) && String::from_utf8_lossy(&answer).contains(advice),
                "{answer:?}"
            );
        }
    });
}

#[test]
fn produce_is_advertised_from_version_0() {
    with_node(&[], async |_server, mut connection| {
        let advertised = connection.ask(&api_versions(), 4).await.api_keys;
        assert_eq!((advertised[0].api_key, advertised[0].min_version), (Api::Produce.key(), 0));
    });
}

#[test]
fn fetch_does_not_wait_when_the_log_holds_its_minimum() {
    with_node(&[], async |_server, mut connection| {
        let id = create(&mut connection, "t", 1, 1).await;
        fill(&mut connection, id, 5, 1000).await;
        // Whole batches never add up to exactly the limit, whether that is the partition's or the request's.
        for (partition_max_bytes, max_bytes) in [(3000, i32::MAX), (i32::MAX, 3000)] {
            let mut request =
                FetchRequest { min_bytes: 3000, max_bytes, max_wait_ms: i32::MAX, ..fetch("t", id, 0) };
            request.topics[0].partitions[0].partition_max_bytes = partition_max_bytes;
            assert_eq!(fetched(&connection.ask(&request, 12).await).2.len() / 1000, 2);
        }
    });
}

#[test]
fn fetch_from_a_closed_segment_does_not_wait() {
    with_node(&[("log.segment.bytes", "1048576")], async |_server, mut connection| {
        let id = create(&mut connection, "t", 1, 1).await;
        fill(&mut connection, id, 2, 600_000).await;
        let request = FetchRequest { min_bytes: 10 << 20, max_wait_ms: i32::MAX, ..fetch("t", id, 0) };
        assert_eq!(fetched(&connection.ask(&request, 12).await).2.len() / 1000, 600);
    });
}

#[test]
fn fetch_takes_any_negative_replica_id() {
    with_node(&[], async |_server, mut connection| {
        let id = create(&mut connection, "t", 1, 1).await;
        fill(&mut connection, id, 1, 1).await;
        for replica_id in [-3, -4, i32::MIN] {
            let request = FetchRequest { replica_id, ..fetch("t", id, 0) };
            assert!(!fetched(&connection.ask(&request, 12).await).2.is_empty());
        }
    });
}

#[test]
fn list_offsets_checks_its_queries_as_kafka_does() {
    with_node(&[], async |_server, mut connection| {
        create(&mut connection, "t", 1, 1).await;
        // Partition, timestamp and number of repeats, then the expected error and leader epoch.
        for (partition_index, timestamp, times, expected) in [
            (0, -2, 1, (ErrorCode::NONE, 0)),
            (0, -2, 2, (ErrorCode::INVALID_REQUEST, -1)),
            (0, -7, 1, (ErrorCode::UNSUPPORTED_VERSION, -1)),
            (1, -5, 1, (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, -1)),
        ] {
            let mut request = list("t", timestamp);
            let partitions = &mut request.topics[0].partitions;
            *partitions = vec![ListOffsetsPartition { partition_index, ..partitions[0].clone() }; times];
            let response = connection.ask(&request, 10).await;
            let first = &response.topics[0].partitions[0];
            assert_eq!((ErrorCode(first.error_code), first.leader_epoch), expected, "{timestamp}");
        }
    });
}

#[test]
fn lookup_by_time_skips_the_deleted_part_of_a_compressed_batch() {
    with_node(&[], async |_server, mut connection| {
        let (id, now) = (create(&mut connection, "t", 1, 1).await, now_ms());
        let mut records = BatchBuilder::new(0, -1);
        records.record(now, None, None);
        records.record(now - 5, None, None);
        let records = highwater_compression::compressed(records.build(), Codec::Gzip).expect("compressed");
        let request = produce("t", id, -1, Some(records.into()));
        for base in [0, 2] {
            assert_eq!(produced(&connection.ask(&request, 12).await), (ErrorCode::NONE, base));
        }
        connection.ask(&delete_records("t", 1), 2).await;
        for (timestamp, expected) in [(now, 2), (now - 5, 1)] {
            let response = connection.ask(&list("t", timestamp), 10).await;
            assert_eq!(response.topics[0].partitions[0].offset, expected);
        }
    });
}

#[test]
fn bytes_after_a_produced_batch_are_dropped() {
    with_node(&[], async |_server, mut connection| {
        let (id, whole) = (create(&mut connection, "t", 1, 1).await, batch(&["v"]));
        let request = produce("t", id, -1, Some([&whole[..], &[0; 3]].concat().into()));
        assert_eq!(produced(&connection.ask(&request, 12).await), (ErrorCode::NONE, 0));
        assert_eq!(fetched(&connection.ask(&fetch("t", id, 0), 12).await).2.len(), whole.len());
    });
}

#[test]
fn new_topic_takes_the_last_value_of_a_repeated_setting() {
    with_node(&[], async |_server, mut connection| {
        let name = "min.cleanable.dirty.ratio";
        let configs = ["x", "0.25f"]
            .map(|value| CreatableTopicConfig { name: name.into(), value: Some(value.into()) })
            .into();
        let topic = CreatableTopic { configs, ..topic("t", 1, 1) };
        let response =
            connection.ask(&CreateTopicsRequest { topics: vec![topic], ..Default::default() }, 7).await;
        let set = response.topics[0].configs.iter().flatten().find(|config| config.name == name);
        assert_eq!(set.and_then(|config| config.value.as_deref()), Some("0.25f"), "{response:?}");
    });
}

#[test]
fn topic_named_twice_gets_no_partitions() {
    with_node(&[], async |_server, mut connection| {
        create(&mut connection, "t", 1, 1).await;
        let mut request = more_partitions("t", 2);
        request.topics.push(request.topics[0].clone());
        assert_eq!(connection.ask(&request, 3).await.results[0].error_code, ErrorCode::INVALID_REQUEST.0);
    });
}

#[test]
fn follower_serves_a_consumer_without_a_rack() {
    run(async {
        let places = places(2, &[]);
        let servers = serve_all(&places).await;
        let mut connections = Vec::new();
        for server in &servers {
            connections.push(Connection::to(server).await);
        }
        let id = create(&mut connections[0], "t", 1, 2).await;
        let request = FetchRequest { max_wait_ms: 0, ..fetch("t", id, 0) };
        for connection in &mut connections {
            until("the replica serves", async || {
                fetched(&connection.ask(&request, 12).await).0 == ErrorCode::NONE
            })
            .await;
        }
    });
}
