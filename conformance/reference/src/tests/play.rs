//! Runs the cases on the models and on the reference.

use highwater_conformance_suite::play::*;
use highwater_conformance_suite::scenario::Step;
use highwater_conformance_suite::targets::{Builder, Capability};
use highwater_model::family::Family;
use highwater_model::kraft::Kraft;

use crate::Reference;
#[cfg(feature = "flaws")]
use crate::textbook::Textbook;
use highwater_conformance_suite::case::{Case, cases};
use highwater_conformance_suite::model::{ElectionModel, KraftModel, Models};

/// All cases except those that need clients on a socket, consumer groups or a cluster with voter changes.
/// `.ci/wire-cases` plays those.
fn simulated_cases() -> Vec<Case> {
    let mut cases = cases().expect("cases that can be read");
    cases.retain(|case| !matches!(highwater_conformance_suite::results::group(case.id), "RQ" | "ZR"));
    cases.retain(|case| !(case.scenario.is_of_cluster() && case.scenario.is_dynamic()));
    let has_group = |step: &Step| matches!(step, Step::Application(usage) if usage.group().is_some());
    cases.retain(|case| !case.scenario.steps.iter().any(|line| has_group(&line.step)));
    cases
}

/// Asserts that a target passes every case, reporting in full any that it fails or cannot play.
fn all_pass(builder: &mut dyn Builder, seed: u64) {
    for case in simulated_cases() {
        let played = play(&case.scenario, builder, seed);
        let lacks = ["has no", "has room for", "metadata.log"];
        let may_skip = matches!(&played.verdict, Verdict::Skip { because } if lacks.iter().any(|what| because.contains(what)));
        assert!(
            played.verdict == Verdict::Pass || may_skip,
            "{} on {} with the seed {seed}: {:?}",
            case.id,
            builder.name(),
            played.verdict
        );
    }
}

#[test]
fn model_passes_every_case() {
    all_pass(&mut Models::default(), 1);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_reference_passes_every_case_whatever_the_seed() {
    (1..=3).for_each(|seed| all_pass(&mut Reference::default(), seed));
}

#[test]
fn reference_plays_every_case_of_clusters() {
    for case in simulated_cases().iter().filter(|case| case.scenario.is_of_cluster()) {
        assert_eq!(play(&case.scenario, &mut Reference::default(), 1).verdict, Verdict::Pass, "{}", case.id);
    }
}

/// Plays a scenario on the reference, and returns the failure message, if any.
pub(super) fn failure_on_reference(text: &str) -> Option<String> {
    let scenario = highwater_conformance_suite::scenario::parse(text).expect("it makes sense");
    match play(&scenario, &mut Reference::default(), 1).verdict {
        Verdict::Pass => None,
        Verdict::Fail(failure) => Some(failure.to_string()),
        other => panic!("{other:?}"),
    }
}

fn fails(case: &Case, builder: &mut dyn Builder) -> bool {
    matches!(play(&case.scenario, builder, 1).verdict, Verdict::Fail(_))
}

/// Every flaw of the model fails some case, except those that no case can detect. The kill matrix covers the
/// reference's flaws.
#[test]
fn no_flaw_of_the_model_survives_the_cases() {
    let cases = cases().expect("cases that can be read");
    let model = |flaw: &str| KraftModel::with_flaw(flaw).expect("the model has it");
    let survives = |flaw: &&str| !cases.iter().any(|case| fails(case, &mut model(flaw)));
    let survivors: Vec<&str> = Kraft::flaws().iter().map(|flaw| flaw.id).filter(survives).collect();
    // E09 needs a vote to arrive after the candidate's machine has failed, but here its connections break
    // with it.
    assert_eq!(survivors, ["E09"]);
}

/// Runs on the reference, the textbook Raft or the model, so it also covers model-only flaws that the kill
/// matrix skips. The command's `tests/flaws.rs` covers the flaws of candidates.
#[cfg(feature = "flaws")]
#[test]
fn case_fails_with_each_flaw_that_it_names() {
    let mut passed = Vec::new();
    let of_candidates = |case: &Case| needs(&case.scenario).contains(&Capability::Candidates);
    for case in cases().expect("cases that can be read").into_iter().filter(|case| !of_candidates(case)) {
        let passes = |flaw: &&String| {
            let on_reference =
                Reference::with_flaw(flaw).is_ok_and(|mut reference| fails(&case, &mut reference));
            let on_textbook = Textbook::with_flaw(flaw).is_ok_and(|mut textbook| fails(&case, &mut textbook));
            !on_reference
                && !on_textbook
                && !KraftModel::with_flaw(flaw).is_ok_and(|mut model| fails(&case, &mut model))
        };
        let kills = case.scenario.kills.iter().filter(passes);
        passed.extend(kills.map(|flaw| format!("{} with {flaw}", case.id)));
    }
    assert!(passed.is_empty(), "{passed:?} pass");
}

/// Flaws of the election recipe that no case can detect on the model, each with the reason.
const UNSEEN_IN_ELECTIONS: [(&str, &str); 4] = [
    ("D01", "a candidate would have to stand still while it leads"),
    ("D07", "a response would have to be lost: ZE-11 does that to candidates of real services"),
    ("D10", "an offer would have to go between two steps of a candidate: ZE-06 does that there"),
    ("D17", "a connection would have to be lost: ZE-14 does that there"),
];

#[test]
fn no_flaw_of_the_election_recipe_survives_the_cases() {
    use highwater_model::family::Family;
    let cases = cases().expect("cases that can be read");
    let of_ensembles: Vec<&Case> = cases
        .iter()
        .filter(|case| case.scenario.about() == highwater_conformance_suite::scenario::ScenarioKind::Ensemble)
        .collect();
    let model = |flaw: &str| ElectionModel::with_flaw(flaw).expect("the model has it");
    let flaws = highwater_model::zk_election::ZkElection::flaws().iter().map(|flaw| flaw.id);
    let survivors: Vec<&str> =
        flaws.filter(|flaw| !of_ensembles.iter().any(|case| fails(case, &mut model(flaw)))).collect();
    assert_eq!(survivors, UNSEEN_IN_ELECTIONS.map(|(id, _)| id));
}

/// n3's first request is lost, and is for a snapshot that is gone by then. It gets the new one late, in
/// several parts.
#[test]
fn recovery_waits_for_a_snapshot_that_is_being_fetched() {
    let text = "title: t\nclauses: kraft/liveness/2\nquorum: n1 n2 n3\npre-vote: off\njudge: invariants
        config: metadata.log.max.record.bytes.between.snapshots=1
        expire n2; exchange n2 -- n1; expire n3; expire n3; expire n3; expire n3; expire n3; exchange n3 -- n2
        expire n3; deliver vote n3 -> n2; expire n3; expire n2; expire n2; expire n2; crash n2; start n2; beat n2; expire n3
        deliver vote n2 -> n3; deliver vote-answer n3 -> n2; deliver announcement n2 -> n3
        deliver position n3 -> n2; deliver records n2 -> n3";
    let scenario = highwater_conformance_suite::scenario::read(text).expect("a scenario");
    assert_eq!(play(&scenario, &mut Reference::default(), 1).verdict, Verdict::Pass);
}

/// n4 loses a response. The timers of its many campaigns are due before it repeats the fetch.
#[test]
fn recovery_waits_for_a_follower_to_repeat_its_fetch() {
    let text = "title: t\nclauses: kraft/liveness/2\nneeds: voter-changes\nquorum: n1 n2 n3 n4 n5\nobservers: n5\npre-vote: off\njudge: invariants
        campaign n1; isolate n2; campaign n4; campaign n4; campaign n4; campaign n4; heal; campaign n2; settle; snapshot n2";
    let scenario = highwater_conformance_suite::scenario::read(text).expect("a scenario");
    assert_eq!(play(&scenario, &mut Reference::default(), 8304).verdict, Verdict::Pass);
}
