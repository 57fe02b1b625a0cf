//! Checks exact counts under two searches, symmetry, every flaw, liveness and Figure 8.

use stateright::{Checker, Model};

use super::*;
use crate::check::{Options, Outcome, PropertyVerdict, Stop, Verdict, liveness, search};
use crate::family::Scale;
use crate::family::testing::{self, adjusted, changed};
use crate::narration;
use crate::trace::{Event, Mark, Storyboard};

fn small() -> Bounds {
    Bounds { records: 0, ..Raft::bounds_at(Scale::Test) }
}

fn exhaust(model: &Raft, symmetry: bool) -> Outcome<Raft> {
    let options = Options { threads: 2, symmetry, stop: Stop::Exhausted, ..Options::default() };
    if model.bounds.stabilises == 1 { liveness(model, &options) } else { search(model, &options) }
}

#[test]
fn test_scale_holds_with_the_counts_of_stateright() {
    let model = Raft::new(small(), Rules::default());
    let ours = exhaust(&model, false);
    let theirs = model.checker().spawn_bfs().join();
    assert_eq!(ours.verdict, Verdict::Holds);
    assert_eq!(theirs.unique_state_count() as u64, ours.unique);
    assert_eq!((ours.unique, ours.generated, ours.depth), (41_561, 198_295, 28));
}

#[test]
fn test_scale_holds_under_symmetry() {
    let model = Raft::new(Raft::bounds_at(Scale::Test), Rules::default());
    let outcome = exhaust(&model, true);
    assert_eq!(outcome.verdict, Verdict::Holds);
    assert_eq!((outcome.unique, outcome.depth), (39_432, 35));
}

#[test]
fn symmetry_finds_the_same_in_fewer_states() {
    let bounds = Bounds { terms: 1, records: 2, ..small() };
    for rules in [Rules::default(), Rules { one_vote: false, ..Rules::default() }] {
        let model = Raft::new(bounds, rules);
        let (full, reduced) = (exhaust(&model, false), exhaust(&model, true));
        assert!(reduced.unique < full.unique);
        // Three servers and two records have at most 3! · 2! renamings.
        assert!(reduced.unique * 12 >= full.unique);
        for (one, other) in full.claims.iter().zip(&reduced.claims) {
            assert_eq!((one.name, one.verdict), (other.name, other.verdict));
            let length = |outcome: &crate::check::PropertyOutcome<Raft>| {
                outcome.walk.as_ref().map(|walk| walk.steps.len())
            };
            assert_eq!(length(one), length(other), "{}", one.name);
        }
    }
}

#[test]
fn every_flaw_breaks_what_it_says() {
    for flaw in Raft::flaws() {
        let live =
            flaw.breaks.iter().any(|broken| testing::liveness_properties::<Raft>().contains(broken.claim));
        let bounds = adjusted::<Raft>(if live { Scale::Liveness } else { Scale::Flaw }, flaw.bounds);
        let goals: Vec<&'static str> = flaw.breaks.iter().map(|broken| broken.claim).collect();
        let stop = if flaw.keeps.is_empty() { Stop::Decided(&goals) } else { Stop::Exhausted };
        let options = Options { threads: 2, stop, ..Options::default() };
        let model = Raft::new(bounds, changed::<Raft>(flaw.change));
        let outcome = if live { liveness(&model, &options) } else { search(&model, &options) };
        for broken in flaw.breaks {
            let steps = testing::steps(&outcome, broken.claim);
            assert_eq!(steps, Some(broken.steps), "{} {}", flaw.id, broken.claim);
        }
        testing::assert_keeps(flaw, &outcome);
    }
}

#[test]
fn controls_stay_green() {
    for control in Raft::controls() {
        let bounds = adjusted::<Raft>(Scale::Flaw, control.bounds);
        let outcome = exhaust(&Raft::new(bounds, changed::<Raft>(control.change)), true);
        for property in outcome.claims.iter().filter(|property| property.kind != "sometimes") {
            assert_eq!(property.verdict, PropertyVerdict::Holds, "{} {}", control.name, property.name);
        }
    }
}

#[test]
fn a_stable_network_elects_and_commits() {
    let outcome = exhaust(&Raft::new(Raft::bounds_at(Scale::Liveness), Rules::default()), false);
    assert_eq!(outcome.verdict, Verdict::Holds);
    assert_eq!(outcome.unique, 166_070);
}

#[test]
fn figure_8_from_nothing_passes_a_to_d() {
    let bounds = Bounds { terms: 4, ..Raft::bounds_at(Scale::Flaw) };
    let model = Raft::new(bounds, Rules { commit_gate: false, ..Rules::default() });
    let outcome = search(&model, &Options { threads: 2, ..Options::default() });
    let walk = testing::counterexample(&outcome, "leader-completeness");
    let names: Vec<String> = model.landmarks(walk).into_iter().map(|(_, name)| name).collect();
    assert_eq!(names, ["Figure 8 (a)", "Figure 8 (b)", "Figure 8 (c)", "Figure 8 (d)"]);
    let steps = narration::states(walk).into_iter().zip(&walk.steps);
    let events = steps.flat_map(|(before, (action, after))| model.narrate(before, action, after));
    assert_eq!(events.filter(|event| matches!(event, Event::Note { mark: Mark::Elected, .. })).count(), 4);
}

/// Models whose states together cover every feature of a state.
fn varied() -> [Raft; 3] {
    let bounds = Bounds { terms: 1, records: 1, messages: 1, ..small() };
    [
        Raft::new(bounds, Rules::default()),
        Raft::new(bounds, Rules { flush: false, one_vote: false, ..Rules::default() }),
        Raft::new(Bounds { nodes: 2, terms: 3, stabilises: 1, ..bounds }, Rules::default()),
    ]
}

#[test]
fn readable_is_lossless() {
    varied().iter().for_each(|model| testing::assert_lossless(model, 20_000));
}

#[test]
#[ignore = "takes a minute: .ci/slow-tests"]
fn every_state_reads_back() {
    for model in varied() {
        testing::assert_lossless(&model, usize::MAX);
        for state in testing::reachable(&model, usize::MAX) {
            assert_eq!(model.view(&state).len(), model.lanes().len());
        }
    }
}

#[test]
fn bounds_that_do_not_fit_are_refused() {
    let default = Raft::bounds_at(Scale::Default);
    assert_eq!(Raft::admit(&default, &Rules::default()), Ok(()));
    testing::assert_bounds_refused::<Raft>(Bounds { records: 3, ..default }, "--records 2");
    testing::assert_bounds_refused::<Raft>(Bounds { terms: 3, stabilises: 1, ..default }, "--epochs 4");
}

#[test]
fn reductions_hide_nothing() {
    let shrink = |flaw: &str, bounds: &mut Bounds| {
        // These two have by far the most states. Under E53 a term can be won again and again.
        bounds.nodes = if flaw == "E53" { 2 } else { bounds.nodes };
        let terms = if matches!(flaw, "E53" | "E54") { 1 } else { 2 };
        (bounds.terms, bounds.stabilises) = (bounds.terms.min(terms), 0);
        let messages = if terms == 2 && bounds.terms == 1 { 2 } else { 1 };
        (bounds.records, bounds.messages) = (bounds.records.min(1), bounds.messages.min(messages));
    };
    let unreduced = |model| Raft { forgets: false, literal: true, ..model };
    let (broken, differing) = testing::compare_reductions::<Raft>(shrink, unreduced);
    assert!(differing.is_empty() && broken >= 10, "{differing:?} {broken}");
}
