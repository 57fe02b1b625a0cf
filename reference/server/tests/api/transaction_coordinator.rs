//! The transaction coordinator over real sockets. The core's transcripts have its rules.

use highwater_core::batch::{BatchBuilder, batches};
use highwater_core::producer::Marker;
use highwater_server::{Server, Sockets};
use highwater_wire::messages::add_partitions_to_txn::request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use highwater_wire::messages::create_topics::request::{CreatableReplicaAssignment, CreatableTopic};
use highwater_wire::messages::describe_transactions::response::TransactionState;
use highwater_wire::messages::*;
use highwater_wire::{ErrorCode, Uuid};

use crate::features::{SAFE_DOWNGRADE, UPGRADE, update};
use crate::harness::{error, fetch, fetched, now_ms, produce, produced, with_node};
use crate::markers::abort;
use crate::support::{
    Connection, abandon_all, brokers, create, creation, delete, found, places, run, serve_all, topic, until,
};

const ID: &str = "shop";

/// The transaction log follows the offsets' replication factor.
const ALONE: [(&str, &str); 2] =
    [("offsets.topic.replication.factor", "1"), ("transaction.state.log.num.partitions", "2")];

type Producer = (i64, i16);

/// Whether a request has succeeded. An error must be one that clients retry.
fn is_done(code: i16) -> bool {
    assert!(code == 0 || error(code).is_retriable(), "{}", error(code));
    code == 0
}

fn lookup(key_type: i8) -> FindCoordinatorRequest {
    FindCoordinatorRequest { key: ID.into(), key_type, ..Default::default() }
}

fn init_request(transaction_timeout_ms: i32) -> InitProducerIdRequest {
    InitProducerIdRequest { transactional_id: Some(ID.into()), transaction_timeout_ms, ..Default::default() }
}

async fn init(coordinator: &mut Connection, timeout_ms: i32) -> Producer {
    found("the producer has an id", async || {
        coordinator.ask(&lookup(1), 3).await;
        let response = coordinator.ask(&init_request(timeout_ms), 5).await;
        is_done(response.error_code).then_some((response.producer_id, response.producer_epoch))
    })
    .await
}

/// Adds partition 0 of each topic. In the brokers' versions it only verifies them.
async fn add(
    connection: &mut Connection,
    (producer_id, producer_epoch): Producer,
    topics: &[&str],
    version: i16,
) -> Vec<ErrorCode> {
    let topics = Vec::from_iter(
        topics.iter().map(|&name| AddPartitionsToTxnTopic { name: name.into(), partitions: vec![0] }),
    );
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: ID.into(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: topics.clone(),
        transactions: vec![AddPartitionsToTxnTransaction {
            transactional_id: ID.into(),
            producer_id,
            producer_epoch,
            verify_only: true,
            topics,
        }],
    };
    let mut response = connection.ask(&request, version).await;
    let topics = response
        .results_by_transaction
        .pop()
        .map_or(response.results_by_topic_v3_and_below, |it| it.topic_results);
    topics.iter().map(|topic| error(topic.results_by_partition[0].partition_error_code)).collect()
}

fn commit((producer_id, producer_epoch): Producer) -> EndTxnRequest {
    EndTxnRequest { transactional_id: ID.into(), producer_id, producer_epoch, committed: true }
}

/// Writes a transaction's first record to a topic, in transaction version 2.
async fn write(leader: &mut Connection, (id, epoch): Producer, name: &'static str) {
    let mut batch = BatchBuilder::default().producer(id, epoch, 0).transactional();
    batch.record(now_ms(), None, Some(b"tea"));
    let request = ProduceRequest {
        transactional_id: Some(ID.into()),
        ..produce(name, Uuid::ZERO, -1, Some(batch.build().into()))
    };
    until("the record is written", async || is_done(produced(&leader.ask(&request, 12).await).0.0)).await;
}

async fn describe(coordinator: &mut Connection) -> TransactionState {
    let request = DescribeTransactionsRequest { transactional_ids: vec![ID.into()] };
    coordinator.ask(&request, 0).await.transaction_states.remove(0)
}

async fn reach(coordinator: &mut Connection, state: &str) -> TransactionState {
    found(state, async || Some(describe(coordinator).await).filter(|it| it.transaction_state == state)).await
}

async fn first_marker(leader: &mut Connection, name: &'static str) -> Marker {
    found("there is a marker", async || {
        let records = fetched(&leader.ask(&fetch(name, Uuid::ZERO, 0), 12).await).2;
        let mut controls =
            batches(&records).map(|batch| batch.expect("intact")).filter(|batch| batch.header().is_control());
        controls.find_map(|batch| Marker::read(batch.header(), batch.payload()))
    })
    .await
}

#[test]
fn fenced_producer_gets_the_error_of_its_version() {
    with_node(&ALONE, async |_server, mut c| {
        create(&mut c, "t", 1, 1).await;
        let zombie @ (producer_id, producer_epoch) = init(&mut c, 60_000).await;
        init(&mut c, 60_000).await;
        let again = InitProducerIdRequest { producer_id, producer_epoch, ..init_request(60_000) };
        let offsets = AddOffsetsToTxnRequest {
            transactional_id: ID.into(),
            producer_id,
            producer_epoch,
            group_id: "g".into(),
        };
        for (version, expected) in [(1, ErrorCode::INVALID_PRODUCER_EPOCH), (2, ErrorCode::PRODUCER_FENCED)] {
            assert_eq!(add(&mut c, zombie, &["t"], version).await, [expected]);
            assert_eq!(error(c.ask(&offsets, version).await.error_code), expected);
            assert_eq!(error(c.ask(&commit(zombie), version).await.error_code), expected);
            assert_eq!(error(c.ask(&again, version + 2).await.error_code), expected);
        }
    });
}

#[test]
fn partitions_are_added_all_or_none() {
    with_node(&ALONE, async |_server, mut c| {
        create(&mut c, "t", 1, 1).await;
        create(&mut c, "u", 1, 1).await;
        let producer = init(&mut c, 60_000).await;
        let refused = [
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ErrorCode::OPERATION_NOT_ATTEMPTED,
        ];
        assert_eq!(add(&mut c, producer, &["__transaction_state", "missing", "t"], 3).await, refused);
        assert_eq!(add(&mut c, producer, &["u"], 3).await, [ErrorCode::NONE]);
        assert_eq!(
            add(&mut c, producer, &["t", "u"], 5).await,
            [ErrorCode::TRANSACTION_ABORTABLE, ErrorCode::NONE]
        );
    });
}

#[test]
fn transaction_completes_without_its_deleted_topic() {
    with_node(&ALONE, async |server, mut c| {
        let producer = init(&mut c, 60_000).await;
        for name in ["t", "u"] {
            create(&mut c, name, 1, 1).await;
            write(&mut c, producer, name).await;
        }
        delete(&mut c, "t").await;
        until("it is gone", async || server.node().look(|node| node.image().topic_id("t")).await == Ok(None))
            .await;
        assert_eq!(c.ask(&commit(producer), 5).await.producer_epoch, producer.1 + 1);
        reach(&mut c, "CompleteCommit").await;
        assert!(first_marker(&mut c, "u").await.commit);
    });
}

#[test]
fn fenced_marker_holds_up_no_other_partition_and_is_retried() {
    with_node(&ALONE, async |_server, mut c| {
        let producer = init(&mut c, 60_000).await;
        for name in ["t", "u"] {
            create(&mut c, name, 1, 1).await;
            write(&mut c, producer, name).await;
        }
        assert_eq!(abort(&mut c, "t", (producer.0, 9), 0).await, ErrorCode::NONE);
        assert_eq!(error(c.ask(&commit(producer), 5).await.error_code), ErrorCode::NONE);
        assert!(first_marker(&mut c, "u").await.commit);
        until("one marker is left", async || describe(&mut c).await.topics.len() == 1).await;
        delete(&mut c, "t").await;
        reach(&mut c, "CompleteCommit").await;
    });
}

#[test]
fn abort_on_timeout_follows_the_feature_level() {
    with_node(&ALONE, async |_server, mut c| {
        create(&mut c, "t", 1, 1).await;
        // Only in version 2 can the producer go on from the epoch that timed out.
        for (direction, level, expected) in
            [(UPGRADE, 2, ErrorCode::NONE), (SAFE_DOWNGRADE, 1, ErrorCode::PRODUCER_FENCED)]
        {
            assert_eq!(update(&mut c, direction, &[("transaction.version", level)]).await, ErrorCode::NONE);
            let producer @ (producer_id, producer_epoch) = init(&mut c, 1).await;
            assert_eq!(add(&mut c, producer, &["t"], 3).await, [ErrorCode::NONE]);
            assert_eq!(reach(&mut c, "CompleteAbort").await.producer_epoch, producer_epoch + 1);
            let again = InitProducerIdRequest { producer_id, producer_epoch, ..init_request(1) };
            assert_eq!(error(c.ask(&again, 5).await.error_code), expected);
        }
        assert!(!first_marker(&mut c, "t").await.commit);
    });
}

#[test]
fn settings_limit_the_timeout_and_expire_the_id() {
    let settings = [
        ("transaction.max.timeout.ms", "7"),
        ("transactional.id.expiration.ms", "1"),
        ("transaction.remove.expired.transaction.cleanup.interval.ms", "5"),
    ];
    with_node(&[&ALONE[..], &settings].concat(), async |_server, mut c| {
        let first = init(&mut c, 7).await;
        assert_eq!(
            error(c.ask(&init_request(8), 5).await.error_code),
            ErrorCode::INVALID_TRANSACTION_TIMEOUT
        );
        until("it expires", async || {
            error(describe(&mut c).await.error_code) == ErrorCode::TRANSACTIONAL_ID_NOT_FOUND
        })
        .await;
        assert_ne!(init(&mut c, 7).await.0, first.0);
    });
}

#[test]
fn list_applies_each_filter() {
    with_node(&ALONE, async |_server, mut c| {
        create(&mut c, "t", 1, 1).await;
        let producer = init(&mut c, 60_000).await;
        write(&mut c, producer, "t").await;
        let all = ListTransactionsRequest::default;
        until("all partitions are loaded", async || is_done(c.ask(&all(), 2).await.error_code)).await;
        let state = |name: &str| ListTransactionsRequest { state_filters: vec![name.into()], ..all() };
        let pattern =
            |text: &str| ListTransactionsRequest { transactional_id_pattern: Some(text.into()), ..all() };
        let of = |id| ListTransactionsRequest { producer_id_filters: vec![id], ..all() };
        let old = ListTransactionsRequest { duration_filter: 3_600_000, ..all() };
        for (listing, hiding) in [
            (all(), old),
            (state("Ongoing"), state("ongoing")),
            (pattern("s.*"), pattern("sho")),
            (of(producer.0), of(-5)),
        ] {
            assert_eq!(c.ask(&listing, 2).await.transaction_states.len(), 1, "{listing:?}");
            assert_eq!(c.ask(&hiding, 2).await.transaction_states, [], "{hiding:?}");
        }
        assert_eq!(c.ask(&state("ongoing"), 2).await.unknown_state_filters, ["ongoing"]);
        assert_eq!(error(c.ask(&pattern("a)(b"), 2).await.error_code), ErrorCode::INVALID_REGULAR_EXPRESSION);
    });
}

#[test]
fn what_cannot_be_coordinated_is_refused_with_its_reason() {
    with_node(
        &[&ALONE[..], &[("transaction.state.log.replication.factor", "3")]].concat(),
        async |_server, mut c| {
            until("the lookup names the settings", async || {
                let response = c.ask(&lookup(1), 3).await;
                assert_eq!(error(response.error_code), ErrorCode::COORDINATOR_NOT_AVAILABLE);
                response.error_message.is_some_and(|message| message.contains("transaction.state.log"))
            })
            .await;
            assert!(
                c.ask(&lookup(2), 3)
                    .await
                    .error_message
                    .is_some_and(|message| message.contains("share groups"))
            );
            for (request, expected) in [
                (init_request(1), ErrorCode::NOT_COORDINATOR),
                (init_request(0), ErrorCode::INVALID_TRANSACTION_TIMEOUT),
                (
                    InitProducerIdRequest { enable2_pc: true, ..init_request(1) },
                    ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                ),
                (
                    InitProducerIdRequest { keep_prepared_txn: true, ..init_request(1) },
                    ErrorCode::UNSUPPORTED_VERSION,
                ),
            ] {
                assert_eq!(error(c.ask(&request, 6).await.error_code), expected);
            }
            // StreamsGroupHeartbeat, version 0, correlation 7, no client id.
            c.write(&[0, 0, 0, 11, 0, 88, 0, 0, 0, 0, 0, 7, 255, 255, 0]).await;
            assert!(
                String::from_utf8_lossy(&c.frame().await.expect("a response")).contains("streams groups")
            );
        },
    );
    let place = places(1, &[("transaction.two.phase.commit.enable", "true")]).remove(0);
    assert!(format!("{:?}", place.config.warnings).contains("two-phase commit is not supported"));
}

#[test]
fn flaw_needs_a_build_that_has_it() {
    let (name, reason) = if cfg!(feature = "flaws") {
        ("G99", "expected one of A01, ")
    } else {
        ("G02", "this build has no flaws")
    };
    run(async {
        let place = places(1, &[("highwater.flaw", name)]).remove(0);
        let refused = Server::start(place.config.clone(), Sockets::new()).await.expect_err("refused");
        assert!(refused.to_string().contains(reason), "{refused}");
    });
    if cfg!(feature = "flaws") {
        with_node(&[&ALONE[..], &[("highwater.flaw", "G02")]].concat(), async |_server, mut c| {
            create(&mut c, "t", 1, 1).await;
            let producer = init(&mut c, 60_000).await;
            write(&mut c, producer, "t").await;
            assert_eq!(c.ask(&commit(producer), 5).await.producer_epoch, producer.1);
        });
    }
}

#[test]
fn successor_takes_the_marker_to_a_leader_that_was_down() {
    run(async {
        let places = places(
            3,
            &[("controller.quorum.election.timeout.ms", "200"), ("broker.heartbeat.interval.ms", "100")],
        );
        let mut servers = serve_all(&places).await;
        let mut first = Connection::to(&servers[0]).await;
        until("all brokers are there", async || brokers(&servers[0]).await == 3).await;
        let placed = |name, broker_ids| CreatableTopic {
            assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids }],
            ..topic(name, -1, -1)
        };
        first.ask(&creation(vec![placed("__transaction_state", vec![1, 2]), placed("t", vec![3])]), 7).await;
        let producer = init(&mut first, 60_000).await;
        write(&mut Connection::to(&servers[2]).await, producer, "t").await;
        servers.remove(2).stop().await.expect("the leader stops");
        until("it commits", async || is_done(first.ask(&commit(producer), 5).await.error_code)).await;
        assert_eq!(describe(&mut first).await.transaction_state, "PrepareCommit");
        servers.remove(0).stop().await.expect("the coordinator stops");
        let (third, mut leader) = places[2].serve().await;
        servers.push(third);
        let marker = first_marker(&mut leader, "t").await;
        assert!(
            marker.commit && marker.producer_epoch == producer.1 + 1 && marker.coordinator_epoch > 0,
            "{marker:?}"
        );
        abandon_all(servers).await;
    });
}
