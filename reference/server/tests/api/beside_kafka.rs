//! Replication with Kafka's brokers. `.ci/mixed-brokers` runs the real ones.

use std::net::SocketAddr;

use bytes::Bytes;
use highwater_node::message::TopicPartition;
use highwater_server::Server;
use highwater_wire::frame::Frame;
use highwater_wire::header::{RequestHeader, decode_response};
use highwater_wire::messages::create_topics::request::CreatableReplicaAssignment;
use highwater_wire::messages::fetch::request::ReplicaState;
use highwater_wire::messages::*;
use highwater_wire::{Api, ErrorCode, Message, Uuid};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::{append, delete_records, fetch};
use crate::support::{Connection, address, creation, places, run, serve_all, topic, until};

/// The newest Fetch version of Kafka 3.4.
const FETCH: i16 = 13;

/// Relays a connection to our broker, and changes its responses into those of Kafka 3.4. Partition 1 always
/// gets an error that ours never return.
async fn like_kafka(mut client: TcpStream, broker: SocketAddr) -> Option<()> {
    let mut broker = Connection::open(broker).await;
    loop {
        let length = client.read_u32().await.ok()?;
        let mut request = vec![0; length as usize];
        client.read_exact(&mut request).await.ok()?;
        broker.write(&[&length.to_be_bytes()[..], &request].concat()).await;
        let (RequestHeader { api, version, correlation, .. }, body) =
            RequestHeader::decode(request.into()).ok()?;
        let response = broker.frame().await?;
        let frame = match api {
            Api::ApiVersions => {
                let mut response = decode_response::<ApiVersionsRequest>(version, response).ok()?;
                response.api_keys.iter_mut().find(|it| it.api_key == Api::Fetch.key())?.max_version = FETCH;
                Frame::response::<ApiVersionsRequest>(&response, version, correlation).ok()?
            }
            Api::Fetch if version > FETCH || FetchRequest::decode(version, body).ok()?.replica_id < 0 => {
                return None;
            }
            Api::Fetch => {
                let mut response = decode_response::<FetchRequest>(version, response).ok()?;
                for partition in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    if partition.partition_index == 1 {
                        partition.error_code = ErrorCode::INCONSISTENT_TOPIC_ID.0;
                    }
                    if partition.error_code != 0 {
                        (partition.log_start_offset, partition.high_watermark) = (-1, -1);
                        partition.diverging_epoch = Default::default();
                    }
                }
                Frame::response::<FetchRequest>(&response, version, correlation).ok()?
            }
            _ => {
                Frame { pieces: vec![Bytes::from((response.len() as u32).to_be_bytes().to_vec()), response] }
            }
        };
        client.write_all(&frame.to_bytes()).await.ok()?;
    }
}

/// Creates the topic `t` with two partitions on these brokers, and returns the first once `leader` leads it.
async fn create_on(leader: &Server, broker_ids: Vec<i32>) -> TopicPartition {
    let mut wanted = topic("t", -1, -1);
    let assignment =
        |partition_index| CreatableReplicaAssignment { partition_index, broker_ids: broker_ids.clone() };
    wanted.assignments = vec![assignment(0), assignment(1)];
    let created = Connection::to(leader).await.ask(&creation(vec![wanted]), 7).await;
    let partition = TopicPartition { topic: created.topics[0].topic_id, partition: 0 };
    until_it_leads(leader, partition, None).await;
    partition
}

async fn until_it_leads(server: &Server, partition: TopicPartition, isr: Option<usize>) {
    let leads = move |node: &highwater_node::Node<_>| {
        let replica = node.replica(partition);
        replica.is_some_and(|it| it.leader == Some(node.id()) && isr.is_none_or(|isr| it.isr.len() == isr))
    };
    until("it leads", async || server.node().look(leads).await.expect("it runs")).await;
}

#[test]
fn follower_of_an_older_kafka_asks_where_the_log_starts_if_it_is_out_of_range() {
    run(async {
        let relay = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let mut places = places(3, &[("min.insync.replicas", "1")]);
        places[0].config.advertised_listeners[0].port = relay.local_addr().expect("bound").port();
        let mut servers = serve_all(&places).await;
        let leader = address(&servers[0], "PLAINTEXT");
        tokio::spawn(async move {
            while let Ok((client, _)) = relay.accept().await {
                tokio::spawn(like_kafka(client, leader));
            }
        });
        let partition = create_on(&servers[0], vec![1, 3]).await;
        servers.pop().expect("the follower").stop().await.expect("it stops");
        until_it_leads(&servers[0], partition, Some(1)).await;
        let mut connection = Connection::to(&servers[0]).await;
        for value in ["a", "b", "c"] {
            append(&mut connection, partition.topic, value).await;
        }
        assert_eq!(connection.ask(&delete_records("t", 2), 2).await.topics[0].partitions[0].low_watermark, 2);
        let follower = places[2].start().await;
        until_it_leads(&servers[0], partition, Some(2)).await;
        let log = follower
            .node()
            .look(move |node| node.replica(partition).map(|it| (it.log.start(), it.log.end())));
        assert_eq!(log.await.expect("it runs"), Some((2, 3)));
    });
}

/// A fetch of broker 3 from offset 0.
fn fetch_of_follower(topic: Uuid, replica_epoch: i64) -> FetchRequest {
    FetchRequest { replica_state: ReplicaState { replica_id: 3, replica_epoch }, ..fetch("t", topic, 0) }
}

/// Kafka's epoch cache has an entry for an epoch in which the broker led and wrote nothing.
#[test]
fn divergence_before_the_leaders_first_epoch_names_an_epoch() {
    run(async {
        let places = places(3, &[]);
        let mut servers = serve_all(&places).await;
        let partition = create_on(&servers[2], vec![3, 1]).await;
        servers.pop().expect("the leader").stop().await.expect("it stops");
        until_it_leads(&servers[0], partition, None).await;
        let mut request = fetch_of_follower(partition.topic, -1);
        request.topics[0].partitions[0].last_fetched_epoch = 0;
        let response = Connection::to(&servers[0]).await.ask(&request, 17).await;
        let answer = &response.responses[0].partitions[0];
        assert_eq!(ErrorCode(answer.error_code), ErrorCode::NONE);
        assert_eq!((answer.diverging_epoch.epoch, answer.diverging_epoch.end_offset), (0, 0));
    });
}

#[test]
fn only_the_first_fetcher_thread_of_a_broker_gets_a_session() {
    run(async {
        let places = places(3, &[]);
        let servers = serve_all(&places).await;
        let partition = create_on(&servers[0], vec![1]).await;
        let registered =
            |node: &highwater_node::Node<_>| Some(node.image().broker(highwater_core::NodeId(3))?.epoch);
        let epoch =
            crate::support::found("it is known", async || servers[0].node().look(registered).await.ok()?);
        let request = FetchRequest { session_epoch: 0, ..fetch_of_follower(partition.topic, epoch.await) };
        let mut connection = Connection::to(&servers[0]).await;
        for (client, has_session) in [("broker-3-fetcher-0", true), ("broker-3-fetcher-1", false)] {
            connection
                .write(&Frame::request(&request, 17, 1, Some(client.into())).expect("a frame").to_bytes())
                .await;
            assert_eq!(connection.receive::<FetchRequest>(17).await.session_id != 0, has_session, "{client}");
        }
    });
}

#[test]
fn fetch_with_the_debugging_replica_id_is_a_consumers() {
    run(async {
        let places = places(3, &[]);
        let servers = serve_all(&places).await;
        let partition = create_on(&servers[0], vec![1, 3]).await;
        let follows =
            async || servers[2].node().look(move |node| node.replica(partition).map(|_| ())).await.ok()?;
        crate::support::found("it has a replica", follows).await;
        let mut follower = Connection::to(&servers[2]).await;
        let request = FetchRequest { replica_id: -2, max_wait_ms: 0, ..fetch("t", partition.topic, 0) };
        // Consumers may read from followers since version 11.
        let response = follower.ask(&request, 10).await;
        let error = ErrorCode(response.responses[0].partitions[0].error_code);
        assert_eq!(error, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    });
}
