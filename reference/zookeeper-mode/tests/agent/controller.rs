//! Tests how ZooKeeper-mode brokers and their controller behave, and what they write to the tree.

use highwater_core::controller::{
    BrokerStatus, ConfigChange, ConfigOperation, ConfigResource, ControllerRequest, ControllerResponse,
    TopicReference,
};
use highwater_core::{NodeId, Uuid};
use highwater_wire::ErrorCode;
use highwater_zookeeper_mode::{Rules, tree};
use serde_json::json;

use crate::world::World;

fn created(response: Option<ControllerResponse>) -> Uuid {
    match response {
        Some(ControllerResponse::CreateTopics(Ok(results))) => {
            results.into_iter().next().expect("one topic").expect("created")
        }
        other => panic!("{other:?}"),
    }
}

/// Brokers, and a topic "t" with a partition for each list of replicas.
fn with_topic(brokers: i32, replicas: &[&[i32]]) -> World {
    let mut world = World::with_brokers(brokers, Rules::default());
    created(world.create(1, "t", replicas));
    world
}

#[test]
fn first_broker_is_registered_and_wins_the_first_epoch() {
    let world = World::with_brokers(1, Rules::default());
    assert_eq!(world.controllers(), [(1, 1)]);
    assert_eq!(world.tree.nodes[tree::CONTROLLER_EPOCH].data, b"1");
    assert_eq!(world.tree.json(tree::CONTROLLER)["brokerid"], 1);
    let node = world.tree.json(&tree::broker(NodeId(1)));
    assert_eq!(node["endpoints"], json!(["PLAINTEXT://h:9001"]));
    assert_eq!(node["listener_security_protocol_map"], json!({ "PLAINTEXT": "PLAINTEXT" }));
}

#[test]
fn topic_stands_in_the_tree_as_kafka_has_it_and_every_broker_knows() {
    let mut world = World::with_brokers(3, Rules::default());
    let id = created(world.create(2, "t", &[&[2, 3, 1]]));
    let topic = world.tree.json(&tree::topic("t"));
    assert_eq!(topic["partitions"], json!({ "0": [2, 3, 1] }));
    assert_eq!(topic["topic_id"], highwater_log::files::uuid::format(id));
    let state = world.tree.json(&tree::state("t", 0));
    let expected =
        json!({ "version": 1, "leader": 2, "leader_epoch": 0, "controller_epoch": 1, "isr": [2, 3, 1] });
    assert_eq!(state, expected);
    assert_eq!(world.tree.json(&tree::topic_config("t")), json!({ "version": 1, "config": {} }));
    for broker in 1..=3 {
        let known = &world.broker(broker).known;
        assert_eq!(known.partitions[&("t".to_owned(), 0)].leader, Some(NodeId(2)), "broker {broker}");
        assert_eq!(known.alive.len(), 3, "broker {broker}");
    }
}

#[test]
fn leaderships_of_a_broker_that_goes_move_in_one_transaction() {
    let mut world = with_topic(3, &[&[2, 3, 1][..]; 50]);
    let before = world.tree.transactions;
    world.kill(2);
    assert_eq!(world.tree.transactions, before + 1);
    assert_eq!(world.state("t"), (3, vec![3, 1]));
    let known = &world.broker(1).known;
    assert!(
        known.partitions.values().all(|state| state.leader == Some(NodeId(3)) && state.leader_epoch == 1)
    );
    assert_eq!(known.alive.len(), 2);
}

#[test]
fn broker_that_comes_back_joins_with_a_new_epoch_and_hears_everything() {
    let mut world = with_topic(3, &[&[2, 3, 1]]);
    let old = world.broker(2).epoch;
    world.kill(2);
    world.start(2, Rules::default());
    assert!(world.broker(2).epoch > old);
    assert_eq!(world.broker(2).known.partitions[&("t".to_owned(), 0)].leader, Some(NodeId(3)));
    world.alter(3, "t", &[3, 1, 2]).expect("a response").expect("granted");
    assert_eq!(world.state("t").1, [3, 1, 2]);
}

#[test]
fn successor_restores_what_the_controller_left_and_moves_its_leaderships() {
    let mut world = with_topic(3, &[&[1, 2, 3]]);
    world.kill(1);
    let controllers = world.controllers();
    assert_eq!(controllers.len(), 1);
    assert_eq!(controllers[0].1, 2);
    assert_eq!(world.state("t"), (2, vec![2, 3]));
    created(world.create(3, "u", &[&[2, 3]]));
    assert_eq!(world.broker(2).known.partitions.len(), 2);
}

#[test]
fn partition_whose_last_replica_goes_waits_for_it() {
    let mut world = with_topic(2, &[&[2]]);
    world.kill(2);
    assert_eq!(world.state("t"), (-1, vec![2]));
    world.start(2, Rules::default());
    assert_eq!(world.state("t"), (2, vec![2]));
}

#[test]
fn deposed_controller_changes_nothing_and_obeys_its_successor() {
    let mut world = with_topic(3, &[&[2, 3, 1]]);
    world.end_session(1);
    world.lab.suspend(1);
    world.settle();
    assert_eq!(world.controllers().iter().map(|(_, epoch)| *epoch).max(), Some(2));
    // Its ZooKeeper client has a new session that its agent does not know about.
    let before = world.state("t");
    world.broker(1).session = 0x999;
    world.lab.resume(1);
    world.kill(3);
    assert_eq!(world.controllers().len(), 1, "{:?}", world.controllers());
    assert_eq!(world.state("t").0, before.0);
    assert!(world.obeyed.iter().all(|(epoch, error)| *error == ErrorCode::NONE || *epoch == 1));
}

#[test]
fn lost_answer_makes_the_controller_read_the_tree_and_go_on() {
    let mut world = with_topic(3, &[&[2, 3, 1]]);
    world.loses_answer_of = Some(1);
    // The controller cannot tell whether the write succeeded, but it did.
    assert!(world.alter(2, "t", &[2, 3]).is_none_or(|result| result.is_err()));
    assert_eq!(world.state("t").1, [2, 3]);
    world.alter(2, "t", &[2, 3, 1]).expect("a response").expect("granted");
    assert_eq!(world.state("t").1, [2, 3, 1]);
}

#[test]
fn broker_that_wants_to_stop_leads_nothing_any_more_when_it_may() {
    let mut world = with_topic(3, &[&[2, 3, 1]]);
    let stands = world.heartbeat(2, true);
    let expected = BrokerStatus { caught_up: true, fenced: false, should_shut_down: true };
    assert_eq!(stands, Some(ControllerResponse::Heartbeat(Ok(expected))));
    assert_eq!(world.state("t"), (3, vec![3, 1]));
}

#[test]
fn deleted_topic_leaves_nothing() {
    let mut world = World::with_brokers(2, Rules::default());
    let before: Vec<String> = world.tree.nodes.keys().cloned().collect();
    created(world.create(1, "t", &[&[1, 2], &[2, 1]]));
    let topics = vec![TopicReference::Name("t".into())];
    let response = world.ask(2, ControllerRequest::DeleteTopics(topics));
    assert_eq!(response, Some(ControllerResponse::DeleteTopics(Ok(vec![Ok(())]))));
    assert_eq!(world.tree.nodes.keys().cloned().collect::<Vec<_>>(), before);
    assert!(world.broker(2).known.partitions.is_empty());
}

#[test]
fn topic_that_a_tool_left_to_the_controller_gets_leaders() {
    let mut world = World::with_brokers(2, Rules::default());
    let topic = json!({ "version": 3, "topic_id": "J8aAPcfLQt2bqs1JT_rMgQ", "partitions": { "0": [2, 1] } });
    let node = highwater_zookeeper_mode::Node { data: topic.to_string().into_bytes(), ..Default::default() };
    world.tree.nodes.insert(tree::topic("t"), node);
    world.settle();
    assert_eq!(world.state("t"), (2, vec![2, 1]));
    assert_eq!(world.broker(1).known.partitions[&("t".to_owned(), 0)].leader, Some(NodeId(2)));
}

#[test]
fn topic_that_a_node_wants_deleted_is_deleted() {
    let mut world = with_topic(2, &[&[1, 2]]);
    world.tree.nodes.insert(tree::deletion("t"), highwater_zookeeper_mode::Node::default());
    world.settle();
    assert!(!world.tree.nodes.contains_key(&tree::topic("t")));
    assert!(!world.tree.nodes.contains_key(&tree::deletion("t")));
}

#[test]
fn configuration_reaches_the_tree_and_all_brokers() {
    let mut world = with_topic(3, &[&[2, 3, 1]]);
    let change =
        ConfigChange { key: "min.insync.replicas".into(), operation: ConfigOperation::Set("2".into()) };
    let changes = vec![(ConfigResource::Topic("t".into()), vec![change])];
    let response = world.ask(3, ControllerRequest::AlterConfigs { changes, validate_only: false });
    assert_eq!(response, Some(ControllerResponse::AlterConfigs(Ok(vec![Ok(())]))));
    let config = world.tree.json(&tree::topic_config("t"));
    assert_eq!(config["config"], json!({ "min.insync.replicas": "2" }));
    for broker in 1..=3 {
        assert_eq!(world.broker(broker).known.configs["t"]["min.insync.replicas"], "2", "broker {broker}");
    }
}

#[test]
fn producer_ids_are_never_given_twice_over_controllers() {
    let mut world = World::with_brokers(2, Rules::default());
    let block = |world: &mut World, id: i32| {
        let broker_epoch = world.broker(id).epoch.expect("registered");
        match world.ask(id, ControllerRequest::AllocateProducerIds { broker: NodeId(id), broker_epoch }) {
            Some(ControllerResponse::AllocateProducerIds(Ok((first, _)))) => first,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(block(&mut world, 2), 0);
    assert_eq!(world.tree.json(tree::PRODUCER_IDS)["block_end"], "999");
    world.kill(1);
    assert_eq!(block(&mut world, 2), 1_000);
}

#[test]
fn settings_too_large_for_a_node_are_refused() {
    let mut world = with_topic(1, &[&[1]]);
    // JSON needs six bytes for each of these whitespace characters.
    let operation = ConfigOperation::Set("\u{b}".repeat(32_000) + "1");
    let keys = [
        "retention.ms",
        "retention.bytes",
        "segment.ms",
        "flush.ms",
        "flush.messages",
        "delete.retention.ms",
    ];
    let changes = keys.map(|key| ConfigChange { key: key.into(), operation: operation.clone() });
    let changes = vec![(ConfigResource::Topic("t".into()), changes.into())];
    let answer = world.ask(1, ControllerRequest::AlterConfigs { changes, validate_only: false });
    assert!(
        matches!(answer, Some(ControllerResponse::AlterConfigs(Err(error))) if error.code == ErrorCode::INVALID_CONFIG.0)
    );
}
