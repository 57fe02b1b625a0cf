//! Each flaw breaks its property, which holds without the flaw.

use highwater_core::NodeId;
use highwater_core::controller::ControllerResponse;
use highwater_wire::ErrorCode;
use highwater_zookeeper_mode::{FLAWS, Rules, Watched, tree};

use crate::world::World;

fn flawed(id: &str) -> Rules {
    let flaw = FLAWS.iter().find(|flaw| flaw.id == id).expect("a flaw");
    let mut rules = Rules::default();
    (flaw.change)(&mut rules);
    rules
}

/// Broker 1, the controller, is paused until its session expires, and another is elected. Broker 1 then
/// resumes with a new session that its agent does not know about (zk-controller/session/3), and is the first
/// to see that broker 3 has left.
fn zombie(rules: Rules) -> World {
    let mut world = World::with_brokers(3, rules);
    world.create(1, "t", &[&[3, 2]]);
    world.lab.suspend(1);
    world.end_session(1);
    world.settle();
    world.broker(1).session = 0x999;
    // It misses the watch event for the change that deposed it.
    world.misses(1, Watched::Controller);
    world
}

/// Whether the zombie wrote to the tree after its successor had won.
fn zombie_writes(rules: Rules) -> bool {
    let mut world = zombie(rules);
    world.end_session(3);
    for id in [2, 3] {
        world.lab.suspend(id);
    }
    world.lab.resume(1);
    // The world may never settle.
    world.is_restless(200);
    world.tree.json(&tree::state("t", 0))["leader"] != 3
}

#[test]
fn writes_without_epoch_version() {
    assert!(!zombie_writes(Rules::default()));
    assert!(zombie_writes(flawed("B25")));
}

#[test]
fn zombie_adopts_epoch() {
    assert!(!zombie_writes(Rules::default()));
    assert!(zombie_writes(flawed("B24")));
}

#[test]
fn requests_without_controller_epoch() {
    let refused = |rules: Rules| {
        let mut world = World::with_brokers(2, rules);
        let order = |controller_epoch: i32| {
            let request =
                highwater_wire::messages::UpdateMetadataRequest { controller_epoch, ..Default::default() };
            highwater_zookeeper_mode::Order::UpdateMetadata(request)
        };
        world.order(2, order(5));
        world.order(2, order(4));
        world.obeyed.contains(&(4, ErrorCode::STALE_CONTROLLER_EPOCH))
    };
    assert!(refused(Rules::default()));
    assert!(!refused(flawed("B23")));
}

#[test]
fn version_never_refreshed() {
    let grants_again = |rules: Rules| {
        let mut world = World::with_brokers(3, rules);
        world.create(1, "t", &[&[2, 3, 1]]);
        // Another client wrote the state, as leaders did before Kafka 2.7.
        world.tree.nodes.get_mut(&tree::state("t", 0)).expect("a state").stat.version += 1;
        (0..5).any(|_| matches!(world.alter(2, "t", &[2, 3]), Some(Ok(_))))
    };
    assert!(grants_again(Rules::default()));
    assert!(!grants_again(flawed("B27")));
}

#[test]
fn own_old_node_is_success() {
    let is_registered = |rules: Rules| {
        let mut world = World::with_brokers(2, rules);
        // Broker 2 has restarted, but the old process's session has not expired yet.
        let old = world.broker(2).session;
        world.add(2, rules);
        world.settle();
        let response = world.register(2);
        world.tree.end(old);
        world.settle();
        let believes = matches!(response, Some(ControllerResponse::RegisterBroker(Ok(_))));
        (believes, world.tree.nodes.contains_key(&tree::broker(NodeId(2))))
    };
    assert_eq!(is_registered(Rules::default()), (false, false));
    assert_eq!(is_registered(flawed("D11")), (true, false));
}

#[test]
fn elected_twice() {
    let comes_to_rest = |rules: Rules| {
        let mut world = World::new();
        world.loses_answer_of = Some(1);
        world.add(1, rules);
        !world.is_restless(500)
    };
    assert!(comes_to_rest(Rules::default()));
    assert!(!comes_to_rest(flawed("D12")));
}
