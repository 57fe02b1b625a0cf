//! Group state survives changes of coordinator.

use highwater_compression::compressed;

use highwater_core::batch::{BatchBuilder, Codec};
use highwater_core::group::{GroupRecord, OffsetCommitKey, OffsetCommitValue};
use highwater_server::Server;
use highwater_wire::ErrorCode;
use highwater_wire::messages::*;

use crate::harness::{Member, SOON, committed, coordinator, fetched, find, is_passing, one, write_offsets};
use crate::support::{Connection, abandon_all, brokers, create, places, run, serve_all, until};

#[test]
fn offsets_survive_a_restart_of_their_coordinator() {
    run(async {
        let (place, server, mut connection) = one().await;
        let mut member = Member::of("g");
        member.settle(&mut connection).await;
        assert_eq!(committed(&connection.ask(&member.commit(42), 9).await), ErrorCode::NONE);
        server.abandon().await;
        let servers = [place.start().await];
        let server = coordinator(&servers, "g").await;
        let mut connection = Connection::to(server).await;
        assert_eq!(fetched(&mut connection, "g", 0).await, (0, 42));
        // The last generation with assignments is restored, so its member carries on.
        assert_eq!(member.heartbeat(&mut connection).await, ErrorCode::NONE);
        assert_eq!(committed(&connection.ask(&member.commit(43), 9).await), ErrorCode::NONE);
        abandon_all(servers).await;
    });
}

#[test]
fn who_does_not_coordinate_a_group_says_so() {
    run(async {
        let (_places, servers) = three().await;
        let found = coordinator(&servers, "g").await.config().node_id;
        for server in servers.iter().filter(|server| server.config().node_id != found) {
            let mut connection = Connection::to(server).await;
            let response = connection.ask(&Member::of("g").join(), 9).await;
            assert_eq!(ErrorCode(response.error_code), ErrorCode::NOT_COORDINATOR);
        }
        abandon_all(servers).await;
    });
}

#[test]
fn offsets_survive_the_death_of_their_coordinator() {
    run(async {
        let (_places, mut servers) = three().await;
        let first = coordinator(&servers, "g").await;
        let id = first.config().node_id;
        let mut connection = Connection::to(first).await;
        let mut member = Member::of("g");
        member.settle(&mut connection).await;
        for offset in 1..=20 {
            assert_eq!(committed(&connection.ask(&member.commit(offset), 9).await), ErrorCode::NONE);
        }
        let place = servers.iter().position(|server| server.config().node_id == id);
        servers.remove(place.expect("one of them")).abandon().await;
        let second = coordinator(&servers, "g").await;
        assert_ne!(second.config().node_id, id);
        let mut connection = Connection::to(second).await;
        assert_eq!(fetched(&mut connection, "g", 0).await, (0, 20));
        // The member survives under the new coordinator, and can commit again with two of three brokers.
        assert_eq!(member.heartbeat(&mut connection).await, ErrorCode::NONE);
        until("it commits", async || {
            let mut connection = Connection::to(second).await;
            let error = committed(&connection.ask(&member.commit(21), 9).await);
            assert!(error == ErrorCode::NONE || is_passing(error.0), "{error}");
            error == ErrorCode::NONE
        })
        .await;
        abandon_all(servers).await;
    });
}

/// Three ready nodes, with the topics `t` and `__consumer_offsets` on all of them.
async fn three() -> (Vec<crate::support::Place>, Vec<Server>) {
    let places = places(3, &SOON);
    let servers = serve_all(&places).await;
    let mut connection = Connection::to(&servers[0]).await;
    until("three brokers are there", async || brokers(&servers[0]).await == 3).await;
    create(&mut connection, "t", 2, 3).await;
    find(&mut connection, "g").await;
    (places, servers)
}

#[test]
fn coordinator_that_loads_asks_for_a_retry_and_then_knows_everything() {
    run(async {
        let (place, server, mut connection) = one().await;
        // More than one chunk of log, all in one partition.
        let long: highwater_wire::Str = "n".repeat(4_000).into();
        for offset in 0..200 {
            let mut commit = Member::of("g").commit(offset);
            commit.topics[0].partitions[0].committed_metadata = Some(long.clone());
            assert_eq!(committed(&connection.ask(&commit, 9).await), ErrorCode::NONE);
        }
        server.abandon().await;
        let server = place.start().await;
        let mut connection = Connection::to(&server).await;
        loop {
            match fetched(&mut connection, "g", 0).await {
                (0, offset) => {
                    assert_eq!(offset, 199, "nothing is told before everything is known");
                    break;
                }
                (error, _) => assert!(is_passing(error), "{error}"),
            }
        }
        let heartbeat = HeartbeatRequest { group_id: "g".into(), ..Default::default() };
        let error = ErrorCode(connection.ask(&heartbeat, 4).await.error_code);
        assert_eq!(error, ErrorCode::UNKNOWN_MEMBER_ID);
        server.abandon().await;
    });
}

#[test]
fn compressed_records_of_offsets_are_loaded() {
    run(async {
        let (place, server, _) = one().await;
        for (offset, codec) in (1..).zip([Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd]) {
            write_as_kafka(&server, &format!("{codec:?}"), offset, codec).await;
        }
        server.abandon().await;
        let servers = [place.start().await];
        for (offset, codec) in (1..).zip([Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd]) {
            let group = format!("{codec:?}");
            let server = coordinator(&servers, &group).await;
            let mut connection = Connection::to(server).await;
            assert_eq!(fetched(&mut connection, &group, 0).await, (0, offset), "{group}");
        }
        abandon_all(servers).await;
    });
}

/// Writes a committed offset for partition 0 of `t`, bypassing the coordinator, as Kafka does with
/// `offsets.topic.compression.codec`.
async fn write_as_kafka(server: &Server, group: &str, offset: i64, codec: Codec) {
    let record = GroupRecord::OffsetCommit {
        key: OffsetCommitKey { group: group.to_owned(), topic: "t".to_owned(), partition: 0 },
        value: Some(OffsetCommitValue {
            offset,
            leader_epoch: -1,
            metadata: "a note that is said often, often, often, often, often, often".to_owned(),
            commit_timestamp: i64::MAX / 2,
            expire_timestamp: -1,
            topic_id: highwater_core::Uuid(0),
        }),
    };
    let mut batch = BatchBuilder::default();
    batch.record(1, Some(&record.encode_key()), record.encode_value().as_deref());
    write_offsets(server, group, compressed(batch.build(), codec).expect("compressed")).await;
}
