//! The fast model `isr` does what the specification says.

use std::collections::{BTreeSet, HashSet};

use highwater_protocols::compiled::Compiled;
use highwater_protocols::family::{Family, Scale};
use highwater_protocols::isr::{self as packed, Bounds, Isr as Fast, Rules};
use highwater_search::{Options, Spec, Stop};
use highwater_specification::check::Specification;
use highwater_specification::isr::{Isr, State};
use stateright::{Expectation, Model};

use crate::{fast, reachable};

fn models(bounds: Bounds, rules: Rules) -> (Fast, Isr) {
    (Fast::new(bounds, rules), fast::specification(bounds, rules))
}

fn changed(change_bounds: fn(&mut Bounds), change_rules: fn(&mut Rules)) -> (Bounds, Rules) {
    let (mut bounds, mut rules) = (small(), Rules::default());
    change_bounds(&mut bounds);
    change_rules(&mut rules);
    (bounds, rules)
}

fn small() -> Bounds {
    Fast::bounds_at(Scale::Flaw)
}

fn broken<M: Model>(model: &M, state: &M::State) -> BTreeSet<&'static str> {
    let invariants = model.properties().into_iter().filter(|one| one.expectation == Expectation::Always);
    invariants.filter(|one| !(one.condition)(model, state)).map(|one| one.name).collect()
}

/// Each step is the specification's, and both models break the same properties after it.
fn assert_path(model: &Fast, plain: &Isr, steps: &[(packed::Action, packed::State)]) {
    let mut before = model.init_states()[0];
    assert_eq!(plain.init_states(), [fast::state(plain, &before)]);
    for &(action, after) in steps {
        fast::assert_step(plain, false, &before, action, &after);
        assert_eq!(broken(plain, &fast::state(plain, &after)), broken(model, &after), "{plain:?}");
        before = after;
    }
}

#[test]
fn every_fast_step_is_a_sequence_of_steps_of_the_specification() {
    let three = Bounds { nodes: 3, changes: 2, messages: 1, ..small() };
    let counts = [Fast::bounds_at(Scale::Test), three, Bounds { atomic_fetch: 1, changes: 3, ..three }].map(
        |bounds| {
            let ((model, plain), mut steps) = (models(bounds, Rules::default()), 0);
            for before in reachable(&model, |state| model.canonical(state)) {
                for (action, after) in model.next_steps(&before) {
                    fast::assert_step(&plain, bounds.atomic_fetch == 1, &before, action, &after);
                    steps += 1;
                }
            }
            steps
        },
    );
    assert_eq!(counts, [841_912, 85_307, 57_977]);
}

#[test]
fn random_paths_agree_at_the_largest_bounds_under_every_flaw() {
    let mut rng = fastrand::Rng::with_seed(1);
    let flawed = Fast::flaws().iter().map(|flaw| changed(flaw.bounds, flaw.change));
    for (bounds, rules) in flawed.chain([(small(), Rules::default())]) {
        let large =
            Bounds { nodes: 3, epochs: 4, records: 4, messages: 3, changes: 15, crashes: 2, ..bounds };
        let (model, plain) = models(large, rules);
        for _ in 0..100 {
            let mut step = |state: &packed::State| rng.choice(model.next_steps(state));
            let first = step(&model.init_states()[0]);
            let steps: Vec<_> = std::iter::successors(first, |(_, state)| step(state)).take(100).collect();
            assert_path(&model, &plain, &steps);
        }
    }
}

#[test]
fn both_reach_the_same_logs_and_commits() {
    let seen = |state: &State| {
        let mut logs: Vec<_> =
            state.brokers.iter().map(|one| (one.log.clone(), one.high_watermark)).collect();
        logs.sort();
        (logs, state.history.acknowledged.clone(), state.history.read.clone())
    };
    let base = Bounds { records: 2, changes: 2, messages: 1, unfence: 1, ..small() };
    let counts = [
        Bounds { crashes: 1, ..base },
        Bounds { min_isr: 1, ..base },
        Bounds { nodes: 3, records: 1, changes: 1, ..base },
    ]
    .map(|bounds| {
        let (model, mut plain) = models(bounds, Rules::default());
        plain.bounds.proposals = 1;
        let states = reachable(&model, |state| model.canonical(state));
        let by_fast: HashSet<_> = states.iter().map(|state| seen(&fast::state(&plain, state))).collect();
        let by_plain: HashSet<_> =
            reachable(&plain, |state| plain.representative(state)).iter().map(seen).collect();
        assert_eq!(by_fast.difference(&by_plain).next(), None, "only in the fast model at {bounds:?}");
        assert_eq!(by_plain.difference(&by_fast).next(), None, "only in the specification at {bounds:?}");
        by_plain.len()
    });
    assert_eq!(counts, [97, 50, 18]);
}

#[test]
fn every_flaw_breaks_the_same_properties() {
    for flaw in Fast::flaws() {
        let (bounds, rules) = changed(flaw.bounds, flaw.change);
        let (model, plain) = models(bounds, rules);
        // The specification has no liveness.
        let goals: Vec<_> =
            flaw.breaks.iter().map(|one| one.claim).filter(|&name| name != "converges").collect();
        assert!(!goals.is_empty(), "{}", flaw.id);
        let outcome = model.search(&Options { stop: Stop::Decided(&goals), ..Options::default() });
        for goal in &goals {
            let claim = outcome.claims.iter().find(|claim| claim.name == *goal).unwrap();
            let steps = &claim.walk.as_ref().expect(flaw.id).steps;
            assert_path(&model, &plain, steps);
            assert!(
                broken(&plain, &fast::state(&plain, &steps.last().unwrap().1)).contains(goal),
                "{}",
                flaw.id
            );
        }
    }
}

#[test]
#[should_panic(expected = "left == right")]
fn step_under_another_commit_rule_is_noticed() {
    let ungated = Rules { high_watermark_gate: packed::HighWatermarkGate::Open, ..Rules::default() };
    let (model, plain) = (Fast::new(small(), ungated), fast::specification(small(), Rules::default()));
    for before in reachable(&model, |state| model.canonical(state)) {
        for (action, after) in model.next_steps(&before) {
            fast::assert_step(&plain, false, &before, action, &after);
        }
    }
}

/// Searches at these bounds, but with two changes, and one message of each kind in flight.
fn broken_anywhere((bounds, rules): (Bounds, Rules)) -> BTreeSet<&'static str> {
    let mut plain = fast::specification(bounds, rules);
    (plain.bounds.changes, plain.bounds.fetches, plain.bounds.proposals) = (2, 1, 1);
    reachable(&plain, |state| plain.representative(state))
        .iter()
        .flat_map(|state| broken(&plain, state))
        .collect()
}

#[test]
#[ignore = "a minute: .ci/specifications"]
fn full_flaws_and_controls_keep_the_same_properties() {
    for flaw in Fast::flaws().iter().filter(|flaw| !flaw.keeps.is_empty()) {
        let broken = broken_anywhere(changed(flaw.bounds, flaw.change));
        assert!(flaw.breaks.iter().any(|one| broken.contains(one.claim)), "{}: {broken:?}", flaw.id);
        assert!(flaw.keeps.iter().all(|kept| !broken.contains(kept)), "{}: {broken:?}", flaw.id);
    }
    for control in Fast::controls() {
        assert_eq!(
            broken_anywhere(changed(control.bounds, control.change)),
            BTreeSet::new(),
            "{}",
            control.name
        );
    }
}

#[test]
fn symmetry_loses_no_state_and_adds_none() {
    let mut plain =
        fast::specification(Bounds { nodes: 3, changes: 1, messages: 1, ..small() }, Rules::default());
    plain.bounds.proposals = 1;
    let (all, reduced) =
        (reachable(&plain, State::clone), reachable(&plain, |state| plain.representative(state)));
    assert!(reduced == all.iter().map(|state| plain.representative(state)).collect());
    assert!(reduced.len() < all.len());
}
