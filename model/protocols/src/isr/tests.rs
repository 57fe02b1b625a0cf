//! Checks exact state counts, exact counterexample lengths, and the properties that must hold.

use std::collections::HashSet;

use stateright::Model;

use super::*;
use crate::check::{Options, Outcome, Stop, Verdict, liveness, search};
use crate::family::Scale;
use crate::family::testing::{self, adjusted, assert_refused, changed, flawed, verdicts};

fn correct(bounds: Bounds) -> Isr {
    Isr::new(bounds, Rules::default())
}

fn whole(model: &Isr, symmetry: bool) -> Outcome<Isr> {
    search(model, &testing::exhausted(symmetry))
}

/// The violated properties. Witnesses are excluded, since they apply to the standard scales and not to all
/// bounds.
fn refuted(outcome: &Outcome<Isr>) -> Vec<&'static str> {
    testing::violated(outcome).into_iter().map(|(name, _)| name).collect()
}

fn three_replicas() -> Bounds {
    Bounds { nodes: 3, changes: 2, messages: 1, ..Isr::bounds_at(Scale::Flaw) }
}

#[test]
fn protocol_holds_at_test_scale_with_the_counts_of_stateright() {
    testing::assert_counts::<Isr>(229_122, 33);
}

#[test]
fn symmetry_changes_no_verdict() {
    for (bounds, orbit) in [(Isr::bounds_at(Scale::Test), 2), (three_replicas(), 6)] {
        let (full, reduced) = (whole(&correct(bounds), false), whole(&correct(bounds), true));
        assert_eq!(verdicts(&full), verdicts(&reduced));
        // n1 leads initially, so an orbit's members may lie at different depths. The shallowest one counts.
        assert!(reduced.depth <= full.depth);
        assert!(reduced.unique < full.unique && reduced.unique * orbit >= full.unique);
    }
}

#[test]
fn every_member_of_an_orbit_has_the_same_representative() {
    testing::assert_canonical(&correct(three_replicas()), usize::MAX, |state| {
        symmetry::orbit(state, 3).collect()
    });
}

#[test]
fn renamed_states_go_to_renamed_states() {
    let model = correct(three_replicas());
    let successors = |state: &State| -> HashSet<State> {
        let mut actions = Vec::new();
        model.actions(state, &mut actions);
        actions.iter().map(|&action| model.canonical(&model.step(state, action))).collect()
    };
    for state in testing::reachable(&model, usize::MAX) {
        let expected = successors(&state);
        for renamed in symmetry::orbit(&state, 3) {
            assert_eq!(successors(&renamed), expected, "{state:?}");
        }
    }
}

#[test]
fn broken_rules_under_symmetry_break_the_same_properties() {
    for id in ["B11", "E24", "B38a"] {
        let model = flawed(testing::flaw::<Isr>(id));
        assert_eq!(refuted(&whole(&model, true)), refuted(&whole(&model, false)), "{id}");
    }
}

#[test]
fn flaws_break_what_they_say_in_as_many_steps() {
    let mut wrong = Vec::new();
    for flaw in Isr::flaws() {
        let model: Isr = flawed(flaw);
        assert_ne!(model.rules, Rules::default(), "{}", flaw.id);
        let goals: Vec<&'static str> =
            flaw.breaks.iter().map(|broken| broken.claim).filter(|&name| name != "converges").collect();
        let stop = if flaw.keeps.is_empty() { Stop::Decided(&goals) } else { Stop::Exhausted };
        let outcome = search(&model, &Options { stop, ..Options::default() });
        let live = Isr::new(adjusted::<Isr>(Scale::Liveness, flaw.bounds), model.rules);
        for broken in flaw.breaks {
            let outcome = match broken.claim {
                "converges" => &liveness(&live, &Options::default()),
                _ => &outcome,
            };
            let walk = testing::counterexample(outcome, broken.claim);
            if walk.steps.len() != broken.steps {
                wrong.push(format!("{} {}: {} steps", flaw.id, broken.claim, walk.steps.len()));
            }
            testing::assert_path_narrated(&model, walk);
        }
        testing::assert_keeps(flaw, &outcome);
    }
    assert_eq!(wrong, Vec::<String>::new());
}

#[test]
fn replicas_converge_once_faults_have_ceased() {
    let outcome = liveness(&correct(Isr::bounds_at(Scale::Liveness)), &Options::default());
    assert_eq!(outcome.verdict, Verdict::Holds);
    assert_eq!((outcome.unique, outcome.depth), (132_029, 34));
    for kind in ["restart", "expand", "handle-response", "stabilise"] {
        assert!(outcome.actions.iter().any(|fired| fired.name == kind && fired.fired > 0), "{kind}");
    }
}

#[test]
fn reductions_change_no_verdict() {
    let with_flaws =
        ["B11", "B14", "B20", "B38a", "B43", "E24", "E28"].map(|id| flawed(testing::flaw::<Isr>(id)));
    for model in [Isr::bounds_at(Scale::Test), three_replicas()].map(correct).into_iter().chain(with_flaws) {
        let (reduced, literal) = (whole(&model, true), whole(&model.literally(), true));
        assert_eq!(refuted(&reduced), refuted(&literal), "{model:?}");
        assert!(reduced.unique < literal.unique);
    }
}

#[test]
fn controls_stay_green() {
    for control in Isr::controls() {
        let outcome = testing::safety::<Isr>(changed::<Isr>(control.change), control.bounds);
        assert_eq!(refuted(&outcome), Vec::<&str>::new(), "{}", control.name);
    }
}

#[test]
fn every_rule_and_every_property_has_a_flaw() {
    testing::assert_matrix::<Isr>(&[Isr::bounds_at(Scale::Test)]);
}

#[test]
fn atomic_fetch_holds_too() {
    let bounds = Bounds { atomic_fetch: 1, ..Isr::bounds_at(Scale::Test) };
    assert_eq!(refuted(&whole(&correct(bounds), true)), Vec::<&str>::new());
}

#[test]
fn readable_states_are_lossless() {
    let model = correct(Bounds { crashes: 1, changes: 3, ..Isr::bounds_at(Scale::Flaw) });
    testing::assert_lossless(&model, usize::MAX);
}

#[test]
fn impossible_states_are_refused() {
    let model = correct(Isr::bounds_at(Scale::Test));
    assert_refused(&model, "not produced", |state| state.replicas[0].log.push("x@1".to_owned()));
    assert_refused(&model, "x@1", |state| state.replicas[1].log.push("q@1".to_owned()));
    assert_refused(&model, "high-watermark", |state| state.replicas[0].high_watermark = 1);
    assert_refused(&model, "replica 9", |state| state.controller.isr.push(9));
    assert_refused(&model, "--nodes", |state| drop(state.replicas.pop()));
}

#[test]
fn absurd_bounds_are_refused() {
    let bounds = Bounds { min_isr: 3, ..Isr::bounds_at(Scale::Test) };
    testing::assert_bounds_refused::<Isr>(bounds, "--min-isr 2");
    for scale in testing::SCALES {
        assert_eq!(Isr::admit(&Isr::bounds_at(scale), &Rules::default()), Ok(()));
        for bound in Isr::bound_table() {
            assert!((bound.min..=bound.max).contains(&(bound.get)(&Isr::bounds_at(scale))), "{}", bound.name);
        }
    }
}
