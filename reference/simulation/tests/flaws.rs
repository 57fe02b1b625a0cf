//! Tests that need a build with flaws: a planted violation is found, reported, shrunk and replayed.
#![cfg(feature = "flaws")]

use highwater_simulation::kill::{TARGETS, kill};
use highwater_simulation::report::Outcome;
use highwater_simulation::{Profile, Scenario, ScenarioOptions, Sweep, run, shrink, sweep};

/// A forgotten vote, which leads to two leaders in one epoch within a few seeds.
fn planted(threads: usize) -> Sweep {
    let options = ScenarioOptions {
        flaw: Some("A06".to_owned()),
        profile: Some(Profile::Elections),
        ..ScenarioOptions::default()
    };
    sweep(0, 200, threads, &options, &|| true).expect("a flaw")
}

#[test]
fn planted_violation_shrinks_and_replays() {
    let outcome = planted(2).failed.expect("some seed fails").1;
    let shrunk = shrink(&outcome, 400).expect("it failed");
    let (before, after) = (&outcome.script, &shrunk.outcome.script);
    assert!(
        after.happenings.len() + after.mischief.len()
            < (before.happenings.len() + before.mischief.len()).max(1),
        "nothing was left out"
    );
    let of = |outcome: &Outcome| outcome.violation.as_ref().map(|violation| violation.invariant);
    assert_eq!(of(&shrunk.outcome), of(&outcome));
    let read = Scenario::from_json(&shrunk.written().to_json()).expect("a scenario");
    let again = run(&read, false).expect("runs");
    assert_eq!(again.violation, shrunk.outcome.violation);
    assert_eq!(again.place, shrunk.outcome.place);
}

#[test]
fn first_failing_seed_does_not_depend_on_threads() {
    let failed = |threads: usize| {
        let sweep = planted(threads);
        (sweep.seeds, sweep.counts.clone(), sweep.failed.map(|(seed, outcome)| (seed, outcome.violation)))
    };
    assert_eq!(failed(1), failed(3));
}

/// The kill table (`highwater simulate kill-table --check specs/simulation.md`) covers all flaws, in an
/// optimised build.
#[test]
fn some_flaws_fall_within_their_budgets() {
    for target in TARGETS.iter().filter(|target| ["A06", "B01", "B11"].contains(&target.id)) {
        let row = kill(*target, 2).expect("a flaw");
        assert!(row.killed.is_some(), "{} survives {} seeds", target.id, target.seeds);
    }
}
