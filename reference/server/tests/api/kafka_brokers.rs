//! The requests that only Kafka's brokers send to a controller.

use bytes::Bytes;
use highwater_core::NodeId;
use highwater_server::Server;
use highwater_wire::extension::{self, Extension};
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages::assign_replicas_to_dirs::request::{DirectoryData, PartitionData, TopicData};
use highwater_wire::messages::*;
use highwater_wire::{ErrorCode, Request, Uuid};

use crate::harness::{error, with_node};
use crate::support::{
    CLUSTER, Connection, address, api_versions, creation, places, run, serve_all, topic, until,
};

async fn controller(server: &Server) -> Connection {
    Connection::open(address(server, "CONTROLLER")).await
}

async fn ask<R: Extension>(connection: &mut Connection, request: &R) -> R::Response {
    connection.write(&extension::request(request, 0, 1, None).expect("a frame").to_bytes()).await;
    extension::decode_response::<R>(0, connection.frame().await.expect("a response")).expect("decoded")
}

fn envelope<R: Request>(request: &R, version: i16) -> EnvelopeRequest {
    let frame = Frame::request(request, version, 77, Some("admin".into())).expect("a frame");
    let (request_data, client_host_address) =
        (Bytes::from(frame.to_bytes()).slice(4..), vec![127, 0, 0, 1].into());
    EnvelopeRequest { request_data, request_principal: None, client_host_address }
}

#[test]
fn active_controller_answers_the_request_in_an_envelope_and_the_others_refuse_the_envelope() {
    run(async {
        let places = places(3, &[]);
        let servers = serve_all(&places).await;
        for version in [4, 7] {
            let request = envelope(&creation(vec![topic(&format!("v{version}"), 1, 1)]), version);
            let mut answered = 0;
            for server in &servers {
                let response = ask(&mut controller(server).await, &request).await;
                let Some(inside) = response.response_data else {
                    assert_eq!(error(response.error_code), ErrorCode::NOT_CONTROLLER);
                    continue;
                };
                assert_eq!((response.error_code, &inside[..4]), (0, &77_i32.to_be_bytes()[..]));
                let created = decode_response::<CreateTopicsRequest>(version, inside).expect("decoded");
                assert_eq!(created.topics[0].error_code, 0);
                answered += 1;
            }
            assert_eq!(answered, 1);
        }
    });
}

#[test]
fn envelope_holds_only_requests_that_brokers_forward() {
    with_node(&[], async |server, mut client| {
        let mut connection = controller(&server).await;
        let lists = |response: ApiVersionsResponse| response.api_keys.iter().any(|api| api.api_key == 58);
        assert!(lists(connection.ask(&api_versions(), 4).await));
        assert!(!lists(client.ask(&api_versions(), 4).await));
        let whole = envelope(&creation(Vec::new()), 7);
        let cut =
            |length| EnvelopeRequest { request_data: whole.request_data.slice(..length), ..whole.clone() };
        let nested = extension::request(&whole, 0, 1, None).expect("a frame").to_bytes();
        for (request, expected) in [
            (envelope(&ProduceRequest::default(), 9), ErrorCode::INVALID_REQUEST),
            (envelope(&BrokerHeartbeatRequest::default(), 1), ErrorCode::INVALID_REQUEST),
            (cut(3), ErrorCode::UNSUPPORTED_VERSION),
            (cut(whole.request_data.len() - 3), ErrorCode::UNSUPPORTED_VERSION),
            (
                EnvelopeRequest { request_data: Bytes::from(nested).slice(4..), ..whole.clone() },
                ErrorCode::INVALID_REQUEST,
            ),
        ] {
            assert_eq!(error(ask(&mut connection, &request).await.error_code), expected);
        }
    });
}

const DISKS: [Uuid; 2] = [Uuid(0xa00), Uuid(0xb00)];

/// Registers and unfences broker 7 with two directories, and returns its heartbeat.
async fn join(server: &Server, connection: &mut Connection) -> BrokerHeartbeatRequest {
    let features = server.node().look(|node| node.image().features().clone()).await.expect("it runs");
    let feature = |(name, level): (String, i16)| broker_registration::request::Feature {
        name: name.into(),
        min_supported_version: level,
        max_supported_version: level,
    };
    let registration = BrokerRegistrationRequest {
        broker_id: 7,
        cluster_id: CLUSTER.into(),
        incarnation_id: Uuid(700),
        features: features.into_iter().map(feature).collect(),
        log_dirs: DISKS.to_vec(),
        ..Default::default()
    };
    let broker_epoch = connection.ask(&registration, 4).await.broker_epoch;
    let heartbeat = BrokerHeartbeatRequest {
        broker_id: 7,
        broker_epoch,
        current_metadata_offset: broker_epoch,
        ..Default::default()
    };
    assert!(!connection.ask(&heartbeat, 1).await.is_fenced);
    heartbeat
}

#[test]
fn replicas_are_assigned_to_directories_and_lose_the_lead_when_theirs_fails() {
    with_node(&[("broker.session.timeout.ms", "60000")], async |server, _| {
        let mut connection = controller(&server).await;
        let heartbeat = join(&server, &mut connection).await;
        let mut wanted = topic("t", -1, -1);
        wanted.assignments.extend((0..3).map(|partition_index| {
            create_topics::request::CreatableReplicaAssignment { partition_index, broker_ids: vec![7, 1] }
        }));
        let topic_id = connection.ask(&creation(vec![wanted]), 7).await.topics[0].topic_id;
        let directory = |(partition_index, id)| DirectoryData {
            id,
            topics: vec![TopicData { topic_id, partitions: vec![PartitionData { partition_index }] }],
        };
        let lost = Uuid(2);
        let directories = [(0, DISKS[0]), (1, DISKS[1]), (2, lost), (3, DISKS[0])].map(directory).to_vec();
        let mut request = AssignReplicasToDirsRequest { broker_id: 7, broker_epoch: 0, directories };
        assert_eq!(error(ask(&mut connection, &request).await.error_code), ErrorCode::STALE_BROKER_EPOCH);
        request.broker_epoch = heartbeat.broker_epoch;
        let response = ask(&mut connection, &request).await;
        let errors: Vec<_> =
            response.directories.iter().map(|it| it.topics[0].partitions[0].error_code).collect();
        assert_eq!(errors, [0, 0, 0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0]);
        let placed = async || {
            let placed = server.node().look(move |node| {
                let partitions = node.image().topic(topic_id).expect("there").partitions.values();
                partitions.map(|it| (it.directories[0], it.state.leader)).collect::<Vec<_>>()
            });
            placed.await.expect("it runs")
        };
        let (ours, kafkas) = (Some(NodeId(1)), Some(NodeId(7)));
        assert_eq!(placed().await, [(DISKS[0], kafkas), (DISKS[1], kafkas), (lost, ours)]);

        let failed = BrokerHeartbeatRequest { offline_log_dirs: vec![DISKS[1]], ..heartbeat };
        assert_eq!(connection.ask(&failed, 1).await.error_code, 0);
        let expected = [(DISKS[0], kafkas), (DISKS[1], ours), (lost, ours)];
        until("the leader has moved", async || placed().await == expected).await;
    });
}
