//! What a driver sees when a controller gains or loses leadership.

use highwater_core::controller::{
    BeginTransactionRecord, Config, Controller, ControllerError, ControllerRequest, ControllerResponse,
    Effect, Image, PartitionRecord, Rules, Timer,
};
use highwater_core::{Instant, NodeId, Rng};

use crate::controller::image::{TOPIC, partition, topic};
use crate::controller::requests::{create_topic, nodes, placed_topic, registration};
use crate::controller::world::{World, config, config_with_elr};

const NOW: Instant = Instant(0);

/// A standby controller that has applied the log of a three-broker cluster.
fn standby() -> (Controller, World) {
    let world = World::with_brokers(config(), Rules::default(), 3);
    let image = world.image().clone();
    (Controller::open(config(), Rules::default(), image, world.end(), Rng::new(5), NOW), world)
}

fn create() -> ControllerRequest {
    create_topic(placed_topic("t", 1, 3))
}

#[test]
fn leader_that_wrote_nothing_goes_back_before_its_own_first_record() {
    let (mut controller, world) = standby();
    let end = world.end();
    controller.lead(NOW, 2, end);
    assert!(controller.is_active());
    assert_eq!(controller.applied(), end + 1);
    controller.unlead(NOW);
    // A different record may end up at that offset.
    assert_eq!(controller.applied(), end);
}

#[test]
fn leader_whose_first_record_is_committed_stays_behind_it() {
    let (mut controller, world) = standby();
    let end = world.end();
    controller.lead(NOW, 2, end);
    controller.committed(NOW, end + 1);
    controller.unlead(NOW);
    assert_eq!(controller.applied(), end + 1);
}

#[test]
fn batch_not_yet_taken_is_dropped_with_the_leadership() {
    let (mut controller, world) = standby();
    controller.lead(NOW, 2, world.end());
    controller.handle(NOW, 7, create());
    controller.unlead(NOW);
    let response = ControllerResponse::CreateTopics(Err(ControllerError::not_controller()));
    assert_eq!(controller.poll(), Some(Effect::Reply { token: 7, response }));
    assert_eq!(controller.poll(), None);
    assert_eq!(controller.image(), world.image());
}

#[test]
fn batch_that_the_quorum_refuses_ends_the_leadership() {
    let (mut controller, world) = standby();
    controller.lead(NOW, 2, world.end());
    controller.handle(NOW, 7, create());
    assert!(matches!(controller.poll(), Some(Effect::Append { epoch: 2, .. })));
    controller.append_refused(NOW);
    assert!(!controller.is_active());
    assert!(matches!(controller.poll(), Some(Effect::Reply { token: 7, .. })));
    assert_eq!(controller.image(), world.image());
}

#[test]
fn takeover_of_several_batches_aborts_an_open_transaction_first() {
    let config = Config { records_per_batch_max: 2, ..config_with_elr() };
    let mut image = Image::default();
    image.apply(&BeginTransactionRecord { name: None }.into()).expect("a first transaction");
    let mut controller = Controller::open(config, Rules::default(), image.clone(), 1, Rng::new(5), NOW);
    controller.lead(NOW, 2, 1);
    let mut batches = 0;
    while let Some(Effect::Append { records, .. }) = controller.poll() {
        batches += 1;
        for record in &records {
            image.apply(record).expect("a record that a standby can apply");
        }
    }
    assert!(batches > 2 && image == *controller.image());
}

#[test]
fn timers_run_only_while_active() {
    let (mut controller, world) = standby();
    assert_eq!((controller.timers().count(), controller.deadline()), (0, None));
    controller.lead(NOW, 2, world.end());
    let sessions: Vec<Timer> = (1..=3).map(|id| Timer::Session(NodeId(id))).collect();
    assert_eq!(controller.timers().collect::<Vec<_>>(), sessions);
    assert_eq!(controller.deadline(), Some(NOW + config().session_timeout));
    controller.unlead(NOW);
    assert_eq!((controller.timers().count(), controller.deadline()), (0, None));
}

#[test]
fn snapshot_makes_up_for_records_that_a_claim_waits_for() {
    let (mut controller, world) = standby();
    controller.lead(NOW, 2, world.end() + 10);
    assert!(!controller.is_active());
    controller.restore(NOW, world.image().clone(), world.end() + 9);
    assert!(!controller.is_active());
    controller.restore(NOW, world.image().clone(), world.end() + 10);
    assert!(controller.is_active());
}

#[test]
fn older_snapshot_is_passed_over() {
    let (mut controller, world) = standby();
    controller.restore(NOW, Image::default(), world.end() - 1);
    assert_eq!(controller.image(), world.image());
}

#[test]
fn batch_that_is_applied_is_passed_over() {
    let (mut controller, world) = standby();
    for batch in &world.log {
        controller.replay(NOW, batch.end, batch.epoch, &batch.records).expect("a log of controllers");
    }
    assert_eq!((controller.image(), controller.applied()), (world.image(), world.end()));
}

#[test]
fn record_that_does_not_fit_is_an_error() {
    let (_, world) = standby();
    let mut controller = Controller::open(config(), Rules::default(), Image::default(), 0, Rng::new(5), NOW);
    let last = world.log.last().expect("a log");
    assert!(controller.replay(NOW, last.end, last.epoch, &last.records).is_err());
}

#[test]
fn same_requests_with_the_same_seed_make_the_same_controller() {
    let live = || {
        let (mut controller, world) = standby();
        controller.lead(NOW, 2, world.end());
        controller.handle(NOW, 1, create());
        controller.handle(NOW, 2, ControllerRequest::RegisterBroker(registration(4, 4, -1)));
        controller
    };
    assert_eq!(live(), live());
}

#[test]
fn partition_without_epochs_left_stays_as_it_is() {
    let (_, world) = standby();
    let mut image = world.image().clone();
    image.apply(&topic()).expect("a topic");
    let partition = PartitionRecord { isr: nodes(&[1, 2]), partition_epoch: i32::MAX, ..partition() };
    image.apply(&partition.into()).expect("a partition");
    let mut controller = Controller::open(config(), Rules::default(), image, 50, Rng::new(5), NOW);
    controller.lead(NOW, 2, 50);
    controller.expire(NOW, Timer::Session(NodeId(1)));
    assert!(controller.image().broker(NodeId(1)).is_some_and(|broker| broker.fenced));
    assert_eq!(controller.image().partition(TOPIC, 0).and_then(|state| state.leader), Some(NodeId(1)));
}

#[test]
fn session_of_the_former_leader_counts_from_when_it_was_heard_of() {
    let (mut controller, world) = standby();
    let timeout = config().session_timeout;
    controller.heard(NOW, NodeId(2));
    let taken_over = NOW + timeout / 2;
    controller.lead(taken_over, 2, world.end());
    assert_eq!(controller.deadline(), Some(NOW + timeout));
    controller.elapse(NOW + timeout);
    let fenced = |id: i32| controller.image().brokers()[&NodeId(id)].fenced;
    assert_eq!([1, 2, 3].map(fenced), [false, true, false]);
}

#[test]
fn former_leader_that_was_silent_for_long_has_time_to_be_heard() {
    let (mut controller, world) = standby();
    let timeout = config().session_timeout;
    controller.heard(NOW, NodeId(2));
    let taken_over = NOW + timeout * 5;
    controller.lead(taken_over, 2, world.end());
    assert_eq!(controller.deadline(), Some(taken_over + timeout / 4));
}
