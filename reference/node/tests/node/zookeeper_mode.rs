//! A node without a quorum, which gets its metadata from the elected controller and sends its requests there.

use std::collections::BTreeMap;

use highwater_core::controller::{BrokerStatus, ConfigKey, ControllerRequest, ControllerResponse, Endpoint};
use highwater_core::partition::{Acks, LeaderRecovery, PartitionError, PartitionState};
use highwater_core::quorum::ReplicaKey;
use highwater_core::{Instant, NodeId, Uuid};
use highwater_log::disk::SimulatedDisk;
use highwater_node::message::{
    ClientRequest, ClientResponse, Input, LiveBrokers, MetadataUpdate, Output, PeerRequest, PeerResponse,
    TopicPartition, TopicUpdate,
};
use highwater_node::{ELECTED, Node, NodeConfig, OpenError, Role, Roles, Rules};

use crate::cluster::{produce_request, produced};

const BROKER_EPOCH: i64 = 77;
const PARTITION: TopicPartition = TopicPartition { topic: Uuid(5), partition: 0 };

fn open(disk: &SimulatedDisk) -> Result<Node<SimulatedDisk>, OpenError> {
    let mut config = NodeConfig::new(NodeId(1), Roles::BROKER, "a-cluster", Uuid(1), Vec::new());
    config.zookeeper = true;
    Node::format(&config, disk)?;
    Node::open(config, Rules::default(), disk.clone(), 1, Instant(0))
}

/// A node that has registered.
fn registered(disk: &SimulatedDisk) -> Node<SimulatedDisk> {
    let mut node = open(disk).expect("its own disk, or an empty one");
    node.elapse(node.deadline().expect("it is to register"));
    answer(&mut node);
    node
}

/// Plays the elected controller: accepts the node's registration and heartbeats.
fn answer(node: &mut Node<SimulatedDisk>) -> Vec<Output> {
    let mut others = Vec::new();
    while let Some(output) = node.poll() {
        let Output::Send { to, correlation, request: PeerRequest::Controller(request) } = output else {
            others.push(output);
            continue;
        };
        assert_eq!(to, ELECTED);
        let response = match request {
            ControllerRequest::RegisterBroker(_) => ControllerResponse::RegisterBroker(Ok(BROKER_EPOCH)),
            ControllerRequest::Heartbeat(heartbeat) => {
                let fenced = heartbeat.want_fence;
                let status = BrokerStatus { caught_up: true, fenced, should_shut_down: false };
                ControllerResponse::Heartbeat(Ok(status))
            }
            other => panic!("{other:?}"),
        };
        let response = PeerResponse::Controller(response);
        node.handle(Instant(1), Input::Response { correlation, response });
    }
    others
}

fn metadata_update(leader_epoch: i32) -> MetadataUpdate {
    let endpoint = Endpoint { name: "PLAINTEXT".into(), host: "h".into(), port: 1, security_protocol: 0 };
    let alive = [1, 2].map(|id| (NodeId(id), (vec![endpoint.clone()], None)));
    let state = PartitionState {
        replicas: vec![NodeId(1)],
        isr: vec![NodeId(1)],
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: Some(NodeId(1)),
        leader_epoch,
        partition_epoch: leader_epoch,
        recovery: LeaderRecovery::Recovered,
    };
    MetadataUpdate {
        controller: Some(NodeId(2)),
        brokers: Some(LiveBrokers { own_epoch: BROKER_EPOCH, alive: BTreeMap::from(alive) }),
        topics: vec![TopicUpdate { name: "t".into(), id: PARTITION.topic, partitions: vec![(0, state)] }],
        ..MetadataUpdate::default()
    }
}

fn tell(node: &mut Node<SimulatedDisk>, update: MetadataUpdate) {
    node.handle(Instant(2), Input::Told(Box::new(update)));
    answer(node);
}

fn produce(node: &mut Node<SimulatedDisk>) -> Result<i64, PartitionError> {
    let request = produce_request(PARTITION, Acks::Leader, &["a"]);
    node.handle(Instant(3), Input::Client { token: 9, request });
    let answers = answer(node).into_iter().filter_map(|output| match output {
        Output::Answer { response, .. } => Some(response),
        _ => None,
    });
    produced(answers.last().expect("a response"))
}

#[test]
fn node_leads_what_it_is_told_to_once_it_is_registered() {
    let disk = SimulatedDisk::new(1);
    let mut node = registered(&disk);
    assert_eq!((node.broker_epoch(), node.fenced()), (Some(BROKER_EPOCH), true));
    tell(&mut node, metadata_update(3));
    node.elapse(node.deadline().expect("a heartbeat is due"));
    answer(&mut node);
    assert!(!node.fenced());
    assert_eq!(node.active_controller(), Some(NodeId(2)));
    let replica = node.replica(PARTITION).expect("a replica");
    assert_eq!((replica.role, replica.epoch), (Role::Leader, 3));
    assert_eq!(produce(&mut node), Ok(0));
}

#[test]
fn older_metadata_change_nothing() {
    let disk = SimulatedDisk::new(1);
    let mut node = registered(&disk);
    tell(&mut node, metadata_update(3));
    tell(&mut node, metadata_update(2));
    assert_eq!(node.replica(PARTITION).expect("a replica").epoch, 3);
}

#[test]
fn replica_of_a_topic_that_nobody_named_is_kept_until_all_were_named() {
    let disk = SimulatedDisk::new(1);
    let mut node = registered(&disk);
    tell(&mut node, metadata_update(3));
    drop(node);
    let mut node = registered(&disk);
    let nothing = MetadataUpdate { topics: Vec::new(), ..metadata_update(3) };
    tell(&mut node, nothing.clone());
    assert!(node.replica(PARTITION).is_some());
    tell(&mut node, MetadataUpdate { is_complete: true, ..nothing });
    assert!(node.replica(PARTITION).is_none());
}

#[test]
fn replica_of_a_topic_that_was_deleted_while_the_broker_was_away_goes() {
    let disk = SimulatedDisk::new(1);
    tell(&mut registered(&disk), metadata_update(3));
    let mut node = registered(&disk);
    assert!(node.replica(PARTITION).is_some());
    tell(&mut node, MetadataUpdate { topics: Vec::new(), removed: vec!["t".into()], ..metadata_update(3) });
    assert!(node.replica(PARTITION).is_none());
}

#[test]
fn deleted_topic_goes_with_its_configuration() {
    let disk = SimulatedDisk::new(1);
    let mut node = registered(&disk);
    let values = BTreeMap::from([("retention.ms".to_owned(), "5".to_owned())]);
    tell(&mut node, MetadataUpdate { configs: vec![(ConfigKey::topic("t"), values)], ..metadata_update(3) });
    assert_eq!(node.image().topic_config("t", "retention.ms"), Some("5"));
    tell(&mut node, MetadataUpdate { removed: vec!["t".into()], ..MetadataUpdate::default() });
    assert!(node.replica(PARTITION).is_none());
    assert_eq!(node.image().topic_config("t", "retention.ms"), None);
}

#[test]
fn requests_for_the_controller_go_to_who_was_elected() {
    let disk = SimulatedDisk::new(1);
    let mut node = registered(&disk);
    let request = ControllerRequest::DeleteTopics(Vec::new());
    node.handle(Instant(3), Input::Client { token: 4, request: ClientRequest::Controller(request) });
    let Some(Output::Send { to: ELECTED, correlation, .. }) = node.poll() else { panic!("nobody is asked") };
    node.handle(Instant(4), Input::Failed { correlation });
    let Some(Output::Answer { token: 4, response: ClientResponse::Controller(None) }) = node.poll() else {
        panic!("the client gets no response")
    };
}

#[test]
fn disk_with_the_metadata_of_a_quorum_is_refused() {
    let disk = SimulatedDisk::new(1);
    let voter = ReplicaKey { id: NodeId(1), directory: Uuid(1) };
    let config = NodeConfig::new(NodeId(1), Roles::COMBINED, "a-cluster", Uuid(1), vec![voter]);
    Node::format(&config, &disk).expect("an empty disk");
    let mut node = Node::open(config, Rules::default(), disk.clone(), 1, Instant(0)).expect("its own disk");
    // As the only voter it elects itself and starts its log.
    while node.metadata().log.end() == 0 {
        let deadline = node.deadline().expect("an election is due");
        node.elapse(deadline);
        while node.poll().is_some() {}
    }
    node.handle(Instant(u64::MAX / 2), Input::ShutDown);
    node.handle(Instant(u64::MAX / 2), Input::ShutDown);
    drop(node);
    let refused = open(&disk).expect_err("it has another past").to_string();
    assert!(refused.contains("process.roles"), "{refused}");
}

#[test]
fn topic_that_was_recreated_unnoticed_starts_empty_with_its_own_settings() {
    for restarts in [true, false] {
        let disk = SimulatedDisk::new(1);
        let mut node = registered(&disk);
        tell(&mut node, metadata_update(3));
        assert_eq!(produce(&mut node), Ok(0));
        if restarts {
            node = registered(&disk);
        }
        let values = BTreeMap::from([("retention.ms".to_owned(), "-1".to_owned())]);
        tell(
            &mut node,
            MetadataUpdate { configs: vec![(ConfigKey::topic("t"), values)], ..MetadataUpdate::default() },
        );
        let mut again = metadata_update(0);
        again.topics[0].id = Uuid(6);
        tell(&mut node, again);
        assert!(!node.stopped());
        assert_eq!(node.replicas().map(|replica| replica.log.end()).collect::<Vec<_>>(), [0]);
        assert_eq!(node.image().topic_config("t", "retention.ms"), Some("-1"));
    }
}

#[test]
fn topic_with_the_name_of_the_metadata_log_gets_no_replica() {
    let mut node = registered(&SimulatedDisk::new(1));
    let mut reserved = metadata_update(0);
    reserved.topics[0].name = "__cluster_metadata".into();
    tell(&mut node, reserved);
    assert!(!node.stopped() && node.replica(PARTITION).is_none());
}

#[test]
fn former_names_are_aliases() {
    use std::any::TypeId;

    use highwater_node::message::{Told, ToldBrokers, ToldTopic};
    assert_eq!(
        TypeId::of::<(Told, ToldBrokers, ToldTopic)>(),
        TypeId::of::<(MetadataUpdate, LiveBrokers, TopicUpdate)>()
    );
}
