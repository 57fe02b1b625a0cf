//! Pins the controller model's state counts, checks its properties, and checks that each flaw violates the
//! expected properties in the documented number of steps.

use super::*;
use crate::check::Verdict;
use crate::coordination::Ephemeral;
use crate::family::Scale;
use crate::family::testing::{self, assert_refused, correct, exhausted, liveness, reachable, safety};

/// Stateright's own search gets the same counts as ours.
#[test]
fn counts_are_pinned_and_stateright_agrees() {
    testing::assert_counts::<ZkController>(126_602, 29);
}

/// The controller elects the leaders of two partitions in one batch, and every property holds for both.
#[test]
fn two_partitions_hold() {
    let bounds = Bounds {
        partitions: 2,
        leader_epochs: 1,
        shrinks: 0,
        faults: 1,
        ..ZkController::bounds_at(Scale::Test)
    };
    let outcome = check::search(&ZkController::new(bounds, Rules::default()), &exhausted(true));
    assert_eq!(outcome.verdict, Verdict::Holds);
    assert_eq!(outcome.unique, 15_293);
}

/// Symmetry reduces the state count and changes no verdict.
#[test]
fn symmetry_agrees() {
    let small = Bounds { faults: 1, epochs: 1, shrinks: 0, ..ZkController::bounds_at(Scale::Test) };
    let wide = Bounds { brokers: 3, leader_epochs: 1, ..small };
    let broken = Rules { electorate: ElectableBrokers::Anyone, ..Rules::default() };
    for (bounds, rules, orbit) in
        [(small, Rules::default(), 2), (small, broken, 2), (wide, Rules::default(), 6)]
    {
        testing::assert_symmetry::<ZkController>(bounds, rules, orbit);
    }
}

/// A representative is the same for every renaming, and is its own representative.
#[test]
fn canonical_is_the_same_for_every_renaming() {
    let bounds = Bounds { brokers: 3, partitions: 2, messages: 2, ..ZkController::bounds_at(Scale::Test) };
    let model = ZkController::new(bounds, Rules::default());
    testing::assert_canonical(&model, 20_000, |state| state.renamings(3).collect());
}

#[test]
fn liveness_holds() {
    let outcome = liveness::<ZkController>(Rules::default());
    assert_eq!(outcome.verdict, Verdict::Holds);
    let properties: Vec<&str> = outcome.claims.iter().map(|property| property.name).collect();
    assert_eq!(properties, ["controller-eventually", "partition-led-eventually"]);
}

/// Each flaw violates the listed properties in the listed number of steps, and preserves those in `keeps`.
#[test]
fn flaws_break_what_they_must() {
    testing::assert_flaws::<ZkController>();
}

/// The converse: every rule has a flaw, and some flaw violates every property that must hold.
#[test]
fn every_rule_and_property_is_broken_by_a_flaw() {
    testing::assert_matrix::<ZkController>(&[ZkController::bounds_at(Scale::Liveness)]);
}

#[test]
fn controls_break_nothing() {
    for control in ZkController::controls() {
        let rules = testing::changed::<ZkController>(control.change);
        assert_eq!(safety::<ZkController>(rules, control.bounds).verdict, Verdict::Holds, "{}", control.name);
    }
}

/// States round-trip through their readable form.
#[test]
fn readable_is_lossless() {
    let wide = Bounds { brokers: 3, partitions: 2, messages: 2, ..ZkController::bounds_at(Scale::Test) };
    for bounds in [wide, ZkController::bounds_at(Scale::Test), ZkController::bounds_at(Scale::Liveness)] {
        testing::assert_lossless(&ZkController::new(bounds, Rules::default()), 10_000);
    }
}

#[test]
fn impossible_states_are_refused() {
    let model: ZkController = correct(Scale::Test);
    assert_refused(&model, "--brokers 1", |state| state.brokers.truncate(1));
    assert_refused(&model, "standby", |state| state.brokers[0].phase = "king".to_owned());
    assert_refused(&model, "above 2", |state| state.partitions[0].leader = 3);
    assert_refused(&model, "limit of 7", |state| state.controller_epoch = 9);
    assert_refused(&model, "deposed-acted", |state| state.stains = vec!["ink".to_owned()]);
}

/// Every step from many states narrates an event on existing lanes.
#[test]
fn every_step_is_narrated() {
    testing::assert_narrated(&correct::<ZkController>(Scale::Test), 10_000, |_, _| true);
}

/// A broker never uses a former session's znode to register or to act as controller.
#[test]
fn former_nodes_are_not_taken() {
    let model: ZkController = correct(Scale::Test);
    for state in reachable(&model, 20_000) {
        for (broker, node) in state.brokers.iter().zip(state.ids) {
            let former = node.exists() && node.tie() == crate::coordination::SessionOwner::Former;
            assert!(!(former && broker.is(REGISTERED) && !broker.is(UNAWARE)));
        }
        assert!(state.controller == Ephemeral::ABSENT || state.epoch > 0);
    }
}
