//! The suite on the textbook Raft: it passes without a flaw, and fails with each.

use super::Textbook;
use crate::tests::changed;
use highwater_conformance_suite::case::cases;
use highwater_conformance_suite::explore::{self, PARTS, Plan};
use highwater_conformance_suite::play::{Verdict, play};
use highwater_conformance_suite::results;
use highwater_conformance_suite::results::CaseReport;
use highwater_conformance_suite::scenario::parse;
use highwater_conformance_suite::suite::{Options, Silent};

fn search(flaw: Option<&str>, schedules: usize) -> CaseReport {
    let parts = PARTS.iter().filter(|part| part.id == "search-live").copied().collect();
    let plan = changed(Plan::default(), |plan| {
        plan.parts = parts;
        plan.schedules = Some(schedules);
        plan.shrink_runs = 0;
    });
    let target = crate::registry().open("textbook", flaw).unwrap();
    explore::run(&target, &plan, &Options::default(), &Silent).unwrap().cases.remove(0)
}

#[test]
fn correct_rules_pass_the_cases_and_the_search() {
    for case in cases().unwrap().iter().filter(|case| case.scenario.is_live() && case.id != "LV-12") {
        for seed in 1..=3 {
            let verdict = play(&case.scenario, &mut Textbook::default(), seed).verdict;
            assert_eq!(verdict, Verdict::Pass, "{} with seed {seed}", case.id);
        }
    }
    let searched = search(None, 300);
    assert_eq!(searched.verdict, results::Verdict::Pass, "{searched:?}");
}

/// `play/tests.rs` checks that a case fails with the flaws that it names.
#[test]
fn every_flaw_that_the_reference_lacks_is_named_by_a_case_and_found_by_the_search() {
    let cases = cases().unwrap();
    for flaw in Textbook::flaws().filter(|flaw| *flaw >= "F30") {
        assert!(cases.iter().any(|case| case.scenario.kills.iter().any(|id| id == flaw)), "{flaw}");
        assert!(search(Some(flaw), 1_500).violates, "{flaw}");
    }
}

fn failure(steps: &str) -> String {
    let scenario = parse(&format!("title: t\nneeds: live\nquorum: n1 n2 n3\n{steps}\n")).unwrap();
    match play(&scenario, &mut Textbook::default(), 1).verdict {
        Verdict::Fail(failure) => failure.found,
        other => format!("{other:?}"),
    }
}

#[test]
fn progress_is_demanded_only_of_a_majority_of_known_voters() {
    assert_eq!(failure("reconfigure n1; kill n2; kill n3; propose a"), "Pass");
    assert_eq!(failure("reconfigure n1; kill n1; propose a"), "no connected majority");
    assert_eq!(failure("reconfigure n1 n2 at leader; kill n3; propose a"), "no connected majority");
    assert_eq!(failure("kill n3; reconfigure n1 n2"), "a node that is down, paused or cut off");
    assert_eq!(failure("reconfigure n1; campaign n2"), "n2 cut off, stopped or not known to be a voter");
}

#[test]
fn read_at_a_deposed_leader_fails_only_if_it_answers() {
    let steps = "campaign n1; propose a; isolate n1; pass 2000; propose to leader b; read n1";
    assert_eq!(failure(steps), "Pass");
    assert_eq!(failure("kill n2; read n2"), "n2 down or paused");
    let scenario = parse(&format!("title: t\nneeds: live\nquorum: n1 n2 n3\n{steps}\n")).unwrap();
    let stale = Textbook::flaws().filter(|flaw| {
        let verdict = play(&scenario, &mut Textbook::with_flaw(flaw).unwrap(), 1).verdict;
        matches!(verdict, Verdict::Fail(failure) if failure.step == "read n1")
    });
    assert_ne!(stale.count(), 0, "a flaw of the leases shows at this step");
}

#[test]
fn live_steps_are_read_as_written_and_refused_where_they_make_no_sense() {
    let read = |head: &str, step: &str| parse(&format!("title: t\n{head}\n{step}\n"));
    let live = "needs: live\nquorum: n1 n2";
    for step in
        ["reconfigure n2", "reconfigure n1 n2 at leader", "transfer leader -> n2", "race 10", "pass 0"]
    {
        assert_eq!(read(live, step).unwrap().steps[0].step.to_string(), step);
        assert!(read("quorum: n1 n2", step).unwrap_err().because.contains("needs: live"), "{step}");
    }
    for (step, because) in [
        ("reconfigure", "at least one voter"),
        ("reconfigure n1 n1", "each only once"),
        ("reconfigure n3", "expected one of n1 n2"),
        ("race 1s", "a number of milliseconds"),
        ("campaign n1 loses", "with needs: live"),
    ] {
        let found = read(live, step).unwrap_err().because;
        assert!(found.contains(because), "{step}: {found}");
    }
}
