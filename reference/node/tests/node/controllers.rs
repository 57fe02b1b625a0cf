//! Controllers and the broker lifecycle: elections, registration, fencing, shutdown.

use std::time::Duration;

use highwater_core::NodeId;
use highwater_core::controller::{ControllerRequest, ControllerResponse, RegisterBroker};
use highwater_core::partition::Acks;
use highwater_node::message::{ClientRequest, ClientResponse, PeerRequest, PeerResponse};
use highwater_node::{Role, Roles};

use crate::cluster::{Cluster, orders, settled};

const SOON: Duration = Duration::from_secs(60);

#[test]
fn cluster_that_starts_elects_a_controller_and_unfences_all_brokers() {
    let mut cluster = settled();
    cluster.run_for(Duration::from_secs(1));
    let leading = cluster.nodes.values().filter(|node| node.metadata().role == Role::Leader).count();
    assert_eq!(leading, 1);
    let ClientResponse::Metadata(view) = cluster.ask(1, ClientRequest::Metadata) else { panic!() };
    assert_eq!(view.controller.map(|id| id.0), cluster.active());
    assert_eq!(view.brokers, [1, 2, 3].map(NodeId));
}

#[test]
fn brokers_apart_from_their_controllers_are_registered() {
    let controllers = (101..=103).map(|id| (id, Roles::CONTROLLER));
    let brokers = (1..=3).map(|id| (id, Roles::BROKER));
    let mut cluster = Cluster::start(controllers.chain(brokers), |_| {});
    cluster.settle();
    assert_eq!(cluster.node(1).metadata().role, Role::Observer);
    let partition = cluster.create_topic(2, "orders", &[3, 1, 2]);
    assert_eq!(cluster.produce(3, partition, Acks::All, "a"), Ok(0));
}

#[test]
fn topic_created_by_way_of_any_node_is_known_to_all() {
    let mut cluster = settled();
    let (_, other) = cluster.active_and_another();
    let partition = cluster.create_topic(other, "orders", &[1, 2, 3]);
    cluster.run_for(Duration::from_secs(1));
    for id in 1..=3 {
        let ClientResponse::Metadata(view) = cluster.ask(id, ClientRequest::Metadata) else { panic!() };
        let topics: Vec<_> = view.topics.iter().map(|(name, id, _)| (name.as_str(), *id)).collect();
        assert_eq!(topics, [("orders", partition.topic)], "node {id}");
    }
}

#[test]
fn standby_controller_takes_over_with_all_that_was_committed() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    let active = cluster.active().expect("a controller");
    cluster.crash(active);
    cluster.run_until("another controller", SOON, |cluster| cluster.active().is_some_and(|id| id != active));
    let successor = cluster.active().expect("a controller");
    let image = cluster.node(successor).controller().expect("a controller").image();
    assert_eq!(image.topic_id("orders"), Some(partition.topic));
    let other = cluster.create_topic(successor, "payments", &[successor]);
    assert_ne!(other.topic, partition.topic);
}

#[test]
fn broker_that_is_silent_is_fenced_and_comes_back() {
    let mut cluster = settled();
    let (active, silent) = cluster.active_and_another();
    let before = cluster.node(silent).broker_epoch().expect("a broker epoch");
    cluster.crash(silent);
    cluster.run_until("it is fenced", SOON, |cluster| {
        cluster.node(active).image().broker(NodeId(silent)).is_some_and(|broker| broker.fenced)
    });
    cluster.restart(silent).expect("the disk is sound");
    cluster.settle();
    assert!(cluster.node(silent).broker_epoch().expect("a broker epoch") > before);
}

#[test]
fn broker_told_to_stop_leads_nothing_before_it_does() {
    let mut cluster = settled();
    let (_, leaving) = cluster.active_and_another();
    let others: Vec<i32> = (1..=3).filter(|&id| id != leaving).collect();
    let partition = cluster.create_topic(1, "orders", &[leaving, others[0], others[1]]);
    cluster.commit(leaving, partition, "a");
    let now = cluster.lab.now;
    cluster.shut_down(leaving, SOON);
    assert_eq!(cluster.stopped[&NodeId(leaving)], None);
    assert_ne!(cluster.replica(leaving, partition).role, Role::Leader);
    // The others carry on at once, without waiting for a session to expire.
    let leader = cluster.leader(partition).expect("another leader");
    assert_eq!(cluster.produce(leader, partition, Acks::All, "b"), Ok(1));
    assert!(cluster.lab.now.since(now) < Duration::from_secs(5), "{:?}", cluster.lab.now.since(now));
}

#[test]
fn cluster_told_to_stop_and_started_again_goes_on() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    cluster.commit(1, partition, "a");
    for id in [3, 2, 1] {
        cluster.shut_down(id, Duration::from_secs(400));
        assert_eq!(cluster.stopped[&NodeId(id)], None);
        cluster.kill(id);
    }
    for id in 1..=3 {
        cluster.restart(id).expect("the disk is sound");
    }
    cluster.settle();
    cluster.run_until_isr(partition, &[1, 2, 3]);
    let leader = cluster.leader(partition).expect("a leader");
    cluster.commit(leader, partition, "b");
    assert_eq!(cluster.consume(leader, partition).0, ["a", "b"]);
}

#[test]
fn same_inputs_give_the_same_outputs() {
    let run = || {
        let mut cluster = settled();
        let partition = cluster.create_topic(1, "orders", &[2, 1, 3]);
        cluster.commit(2, partition, "a");
        cluster.crash(2);
        cluster.run_until_isr(partition, &[1, 3]);
        cluster.restart(2).expect("the disk is sound");
        cluster.run_until_isr(partition, &[1, 2, 3]);
        (
            cluster.lab.now,
            cluster.work.values().map(|work| work.steps).sum::<u64>(),
            format!("{:?}", cluster.nodes[&NodeId(2)].metadata()),
        )
    };
    assert_eq!(run(), run());
}

#[test]
fn broker_that_was_forgotten_registers_again() {
    let (mut cluster, partition) = orders(&[1, 2, 3]);
    let (active, forgotten) = cluster.active_and_another();
    let before = cluster.node(forgotten).broker_epoch().expect("a broker epoch");
    let request = ControllerRequest::UnregisterBroker(NodeId(forgotten));
    cluster.controller_request(active, request).expect("a response");
    cluster.run_until("another broker epoch", SOON, |cluster| {
        cluster.node(forgotten).broker_epoch().is_some_and(|epoch| epoch > before)
    });
    cluster.settle();
    cluster.run_until_isr(partition, &[1, 2, 3]);
    let replica = cluster.replica(forgotten, partition);
    assert_eq!(Some(replica.broker_epoch), cluster.node(forgotten).broker_epoch());
}

#[test]
fn broker_that_stopped_cleanly_says_so_when_it_registers() {
    let mut cluster = settled();
    let (active, leaving) = cluster.active_and_another();
    let epoch = cluster.node(leaving).broker_epoch().expect("a broker epoch");
    cluster.shut_down(leaving, SOON);
    cluster.kill(leaving);
    cluster.restart(leaving).expect("the disk is sound");
    let request = registration_of(&mut cluster, leaving, active);
    assert_eq!(request.previous_broker_epoch, epoch);
}

#[test]
fn broker_told_to_stop_while_it_registers_knows_its_newest_epoch_at_the_next_start() {
    let mut cluster = settled();
    let (active, leaving) = cluster.active_and_another();
    let before = cluster.node(leaving).broker_epoch().expect("a broker epoch");
    cluster.crash(leaving);
    cluster.restart(leaving).expect("the disk is sound");
    // The registration succeeds, but the response is lost.
    cluster.lose_one(move |to, response| {
        matches!(response, PeerResponse::Controller(ControllerResponse::RegisterBroker(Ok(_))))
            && to == NodeId(leaving)
    });
    let registered = |cluster: &Cluster| {
        let broker = cluster.node(active).image().broker(NodeId(leaving));
        broker.map(|broker| broker.epoch).filter(|&epoch| epoch > before)
    };
    cluster.run_until("it is registered", SOON, |cluster| registered(cluster).is_some());
    assert_eq!(cluster.node(leaving).broker_epoch(), None);
    cluster.shut_down(leaving, SOON);
    cluster.kill(leaving);
    cluster.restart(leaving).expect("the disk is sound");
    let request = registration_of(&mut cluster, leaving, active);
    assert_eq!(Some(request.previous_broker_epoch), registered(&cluster));
}

#[test]
fn broker_that_crashed_does_not_say_that_it_stopped_cleanly() {
    let mut cluster = settled();
    let (active, crashing) = cluster.active_and_another();
    cluster.crash(crashing);
    cluster.restart(crashing).expect("the disk is sound");
    let request = registration_of(&mut cluster, crashing, active);
    assert_eq!(request.previous_broker_epoch, -1);
}

/// The registration request that a newly started node sends to the active controller.
fn registration_of(cluster: &mut Cluster, id: i32, active: i32) -> RegisterBroker {
    let sent = |cluster: &Cluster| {
        cluster.requests.iter().find_map(|(from, to, request)| match request {
            PeerRequest::Controller(ControllerRequest::RegisterBroker(request)) => {
                ((from.0, to.0, request.id.0) == (id, active, id)).then(|| request.clone())
            }
            _ => None,
        })
    };
    cluster.run_until("a registration", SOON, |cluster| sent(cluster).is_some());
    sent(cluster).expect("a registration")
}
