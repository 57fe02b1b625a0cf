//! Pins the election model's state counts, checks its properties, and checks that each flaw violates the
//! expected properties in the documented number of steps.

use super::*;
use crate::check::{PropertyVerdict, Verdict};
use crate::family::Scale;
use crate::family::testing::{self, assert_refused, correct, liveness, safety, verdicts};

/// Stateright's own search gets the same counts as ours.
#[test]
fn counts_are_pinned_and_stateright_agrees() {
    testing::assert_counts::<ZkElection>(48_000, 21);
}

/// Symmetry reduces the state count and changes no verdict.
#[test]
fn symmetry_agrees() {
    let bounds = Bounds { candidates: 3, offers: 2, storms: 1, stabilise: 0 };
    for rules in [Rules::default(), Rules { on_event: OnEvent::Lead, ..Rules::default() }] {
        testing::assert_symmetry::<ZkElection>(bounds, rules, 6);
    }
}

/// A representative is the same for every renaming, and is its own representative.
#[test]
fn canonical_is_the_same_for_every_renaming() {
    testing::assert_canonical(&correct::<ZkElection>(Scale::Test), 4_000, |state| {
        state.renamings(2).collect()
    });
}

#[test]
fn liveness_holds() {
    let outcome = liveness::<ZkElection>(Rules::default());
    assert_eq!(outcome.verdict, Verdict::Holds);
    assert_eq!(verdicts(&outcome), [("leader-eventually", PropertyVerdict::Holds)]);
}

/// Each flaw violates the listed properties in the listed number of steps, and preserves those in `keeps`.
#[test]
fn flaws_break_what_they_must() {
    testing::assert_flaws::<ZkElection>();
}

/// The converse: every rule has a flaw, and some flaw violates every property that must hold.
#[test]
fn every_rule_and_property_is_broken_by_a_flaw() {
    testing::assert_matrix::<ZkElection>(&[ZkElection::bounds_at(Scale::Liveness)]);
}

#[test]
fn controls_break_nothing() {
    for control in ZkElection::controls() {
        let rules = testing::changed::<ZkElection>(control.change);
        let (safety, live) = (safety::<ZkElection>(rules, control.bounds), liveness::<ZkElection>(rules));
        assert_eq!((safety.verdict, live.verdict), (Verdict::Holds, Verdict::Holds), "{}", control.name);
    }
}

/// States round-trip through their readable form.
#[test]
fn readable_is_lossless() {
    for scale in [Scale::Test, Scale::Liveness] {
        testing::assert_lossless(&correct::<ZkElection>(scale), 20_000);
    }
}

#[test]
fn impossible_states_are_refused() {
    let model: ZkElection = correct(Scale::Test);
    assert_refused(&model, "--candidates 1", |state| state.candidates.truncate(1));
    assert_refused(&model, "expired", |state| state.candidates[0].link = "away".to_owned());
    assert_refused(&model, "candidate 2", |state| state.candidates[1].own = 1);
    assert_refused(&model, "never created", |state| state.accepted = 3);
    assert_refused(&model, "herd", |state| state.stains = vec!["ink".to_owned()]);
}

/// Every step from many states narrates an event on existing lanes, and no lane sends to itself.
#[test]
fn every_step_is_narrated() {
    testing::assert_narrated(&correct::<ZkElection>(Scale::Test), 4_000, |from, to| from != to);
}
