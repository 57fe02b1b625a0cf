//! Reserved, long and reused topic names, with a quorum and on ZooKeeper.

use std::fs;

use highwater_coordination::ServiceConfig;
use highwater_core::batch::assign;
use highwater_log::files::partition_metadata;
use highwater_server::config::ServerConfig;
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::*;
use highwater_wire::{ErrorCode, Uuid};

use crate::harness::{SOON, batch, delete_records, error, more_partitions, produce, produced};
use crate::support::{self, Connection, Place, create, creation, found, places, run, topic, until};

const METADATA: &str = "__cluster_metadata";
const OFFSETS: &str = "__consumer_offsets";

fn in_both_modes(test: impl AsyncFn(&Place)) {
    run(async { test(&places(1, &SOON)[0]).await });
    run(async {
        let home = tempfile::tempdir().expect("a directory");
        let text = format!("dataDir={}\nclientPort=2181\n", home.path().join("zookeeper").display());
        let mut config = ServiceConfig::read("zoo.cfg", text.as_bytes(), &[]).expect("a configuration");
        config.client_port = 0;
        let mut zookeeper = highwater_coordination::Server::start(config).await.expect("it starts");
        zookeeper.serves().await.expect("it serves");
        let mut place = places(1, &[]).remove(0);
        place.sockets.remove("CONTROLLER");
        let text = format!(
            "broker.id=1\nzookeeper.connect={}\nlisteners=PLAINTEXT://{}\nlog.dirs={}\n",
            zookeeper.address(),
            place.sockets["PLAINTEXT"].local_addr().expect("bound"),
            home.path().join("broker").display()
        );
        place.config =
            ServerConfig::read("server.properties", text.as_bytes(), &[]).expect("a configuration");
        test(&place).await;
    });
}

async fn look_up(connection: &mut Connection, name: &str, allow_auto_topic_creation: bool) -> ErrorCode {
    let topics = Some(vec![MetadataRequestTopic { name: Some(name.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation, ..Default::default() };
    error(connection.ask(&request, 12).await.topics[0].error_code)
}

/// Creates a topic, and waits until the broker knows it.
async fn create_known(connection: &mut Connection, name: &'static str, partitions: i32) -> Uuid {
    let id = create(connection, name, partitions, 1).await;
    until("the topic is known", async || look_up(connection, name, false).await == ErrorCode::NONE).await;
    id
}

async fn delete(connection: &mut Connection, name: &str) {
    support::delete(connection, name).await;
    until("the topic is gone", async || look_up(connection, name, false).await != ErrorCode::NONE).await;
}

/// Appends a record once the topic has a leader, and returns its offset.
async fn append(connection: &mut Connection, name: &'static str) -> i64 {
    found("a record is acknowledged", async || {
        let (error, offset) =
            produced(&connection.ask(&produce(name, Uuid::ZERO, -1, Some(batch(&["x"]))), 12).await);
        (error == ErrorCode::NONE).then_some(offset)
    })
    .await
}

#[test]
fn name_of_the_metadata_log_is_refused() {
    in_both_modes(async |place| {
        let (server, mut c) = place.serve().await;
        create(&mut c, "t", 1, 1).await;
        append(&mut c, "t").await;
        assert_eq!(look_up(&mut c, METADATA, true).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let request = creation(vec![topic(METADATA, 1, 1)]);
        assert_eq!(error(c.ask(&request, 7).await.topics[0].error_code), ErrorCode::INVALID_REQUEST);
        server.stop().await.expect("it stops");
        let (_server, mut c) = place.serve().await;
        assert_eq!(append(&mut c, "t").await, 1);
    });
}

#[test]
fn directory_whose_metadata_log_a_topic_overwrote_opens_and_keeps_its_records() {
    in_both_modes(async |place| {
        let (server, mut c) = place.serve().await;
        let id = create(&mut c, "t", 1, 1).await;
        append(&mut c, "t").await;
        server.stop().await.expect("it stops");
        let segment = |name: &str| place.directory().join(name).join("00000000000000000000.log");
        let before = fs::read(segment("t-0")).expect("there");
        let mut records = batch(&["of a client"]).to_vec();
        assign(&mut records, 0, 0).expect("assigned");
        let log = segment("__cluster_metadata-0");
        fs::write(&log, records).expect("written");
        fs::write(log.with_file_name(partition_metadata::NAME), partition_metadata::encode(Uuid(777)))
            .expect("written");
        let (server, _) = place.serve().await;
        let has_metadata = server.node().look(|node| node.config().zookeeper).await.expect("it runs");
        let kept = if has_metadata { "t-0".to_owned() } else { format!("t-0.{:032x}-stray", id.0) };
        until("the log has its name", async || segment(&kept).exists()).await;
        assert_eq!(fs::read(segment(&kept)).expect("kept"), before);
    });
}

#[test]
fn clients_do_not_change_internal_topics() {
    in_both_modes(async |place| {
        let (_server, mut c) = place.serve().await;
        create(&mut c, "__consumer.offsets", 1, 1).await;
        let refused = ErrorCode::INVALID_TOPIC_EXCEPTION;
        for name in [OFFSETS, "__transaction_state", "__share_group_state"] {
            let id = create_known(&mut c, name, 1).await;
            for version in [12, 13] {
                assert_eq!(
                    produced(&c.ask(&produce(name, id, -1, Some(batch(&["x"]))), version).await).0,
                    refused
                );
            }
            let request = delete_records(name, -1);
            assert_eq!(error(c.ask(&request, 2).await.topics[0].partitions[0].error_code), refused);
            let request = more_partitions(name, 2);
            assert_eq!(error(c.ask(&request, 3).await.results[0].error_code), refused);
        }
    });
}

#[test]
fn topic_with_the_longest_name_is_deleted() {
    in_both_modes(async |place| {
        let name: &str = "n".repeat(249).leak();
        let (server, mut c) = place.serve().await;
        create_known(&mut c, name, 2).await;
        append(&mut c, name).await;
        delete(&mut c, name).await;
        server.stop().await.expect("it stops");
        // A deletion that fails at the rename leaves this behind: a log without `partition.metadata`.
        let left = place.directory().join(format!("{name}-0"));
        fs::create_dir(&left).expect("it was removed");
        fs::write(left.join("00000000000000000000.log"), batch(&["x"])).expect("written");
        let _running = place.serve().await;
        assert!(!left.exists());
    });
}

#[test]
fn name_that_is_used_again_leads_to_the_new_topic_at_once() {
    in_both_modes(async |place| {
        let (_server, mut c) = place.serve().await;
        create(&mut c, "t", 1, 1).await;
        append(&mut c, "t").await;
        delete(&mut c, "t").await;
        create_known(&mut c, "t", 1).await;
        for _ in 0..20 {
            c.send(&produce("t", Uuid::ZERO, 0, Some(batch(&["x"]))), 12).await;
        }
        assert_eq!(append(&mut c, "t").await, 20);
        delete(&mut c, "t").await;
        until("it is created automatically", async || look_up(&mut c, "t", true).await == ErrorCode::NONE)
            .await;
        assert_eq!(append(&mut c, "t").await, 0);
    });
}

#[test]
fn log_without_a_topic_id_keeps_its_records() {
    in_both_modes(async |place| {
        let (server, mut c) = place.serve().await;
        create(&mut c, "t", 1, 1).await;
        append(&mut c, "t").await;
        server.stop().await.expect("it stops");
        let log = place.directory().join("t-0");
        fs::remove_file(log.join(partition_metadata::NAME)).expect("removed");
        let (mut server, mut c) = place.serve().await;
        if !server.node().look(|node| node.config().zookeeper).await.expect("it runs") {
            // Restore it as the warning describes.
            assert_eq!(append(&mut c, "t").await, 0);
            server.stop().await.expect("it stops");
            let mut paths =
                fs::read_dir(place.directory()).expect("listed").map(|entry| entry.expect("read").path());
            let stray = paths.find(|path| path.to_string_lossy().ends_with("-stray")).expect("set aside");
            fs::copy(log.join(partition_metadata::NAME), stray.join(partition_metadata::NAME))
                .expect("copied");
            fs::remove_dir_all(&log).expect("removed");
            fs::rename(stray, &log).expect("renamed");
            (server, c) = place.serve().await;
        }
        assert_eq!(append(&mut c, "t").await, 1);
        server.abandon().await;
    });
}
