//! Tests of the search engine on the `model` target.

use crate::tests::changed;
use highwater_conformance_suite::explore::set::Set;
use highwater_conformance_suite::explore::*;
use highwater_conformance_suite::play::{self, play};
use highwater_conformance_suite::results::Verdict;
use highwater_conformance_suite::scenario::Scenario;
use highwater_conformance_suite::suite::{Observer, Options, Silent, Target};
use std::collections::BTreeSet;
use std::time::Duration;

fn plan(id: &str, schedules: usize) -> Plan {
    let parts = PARTS.iter().filter(|part| part.is_named(id)).copied().collect();
    changed(Plan::default(), |plan| {
        plan.parts = parts;
        plan.schedules = Some(schedules);
    })
}

fn model(flaw: Option<&str>) -> Target {
    crate::registry().open("model", flaw).expect("the model")
}

fn on_model(flaw: Option<&str>, plan: &Plan, threads: usize) -> Explored {
    run(&model(flaw), plan, &Options { threads, ..Options::default() }, &Silent).expect("a run")
}

#[test]
fn failure_is_shrunk_to_a_scenario_that_fails_only_with_the_flaw() {
    let explored = on_model(Some("E40"), &plan("search-quorums", 50), 2);
    let case = &explored.cases[0];
    assert!(case.violates && case.story.is_some(), "{case:?}");
    let scenario = highwater_conformance_suite::scenario::parse(&case.scenario).expect("a scenario");
    assert_eq!(scenario.steps.len(), 1, "{scenario}");
    let verdict = |flaw| play(&scenario, model(flaw).builder().expect("a builder").as_mut(), 1).verdict;
    assert_eq!(Some(verdict(Some("E40"))), case.failure.clone().map(play::Verdict::Fail));
    assert_eq!(verdict(None), play::Verdict::Pass);
    assert_eq!(explored.corpus[0].to_string(), case.scenario, "the next run plays it first");
}

#[test]
fn result_does_not_depend_on_threads_and_its_corpus_is_played_again() {
    let [one, three] = [1, 3].map(|threads| on_model(None, &plan("search-quorums", 40), threads));
    assert_eq!(one.cases[0].verdict, Verdict::Pass, "{:?}", one.cases);
    assert_eq!((&one.cases[0].title, &one.corpus), (&three.cases[0].title, &three.corpus));
    let stored: Set = Set { scenarios: one.corpus, ..Set::default() }.to_string().parse().expect("a set");
    let count = stored.scenarios.len();
    let again = on_model(None, &changed(plan("search-quorums", 1), |plan| plan.corpus = stored.scenarios), 2);
    assert!(again.cases[0].title.contains(&format!("({count} from the corpus)")), "{}", again.cases[0].title);
}

#[test]
fn part_that_is_cut_short_or_cannot_be_played_does_not_pass() {
    struct Interrupted;
    impl Observer for Interrupted {
        fn goes_on(&self) -> bool {
            false
        }
    }
    let corpus = vec![domain::scenario(
        &quorum::head(3, None),
        &[highwater_conformance_suite::scenario::Step::Settle],
    )];
    let search = changed(plan("search-quorums", 10), |plan| plan.corpus = corpus.clone());
    let stopped = run(&model(None), &search, &Options::default(), &Interrupted).expect("a run");
    assert_eq!((stopped.cases[0].verdict, stopped.corpus), (Verdict::Inconclusive, corpus));
    for id in ["generated-raft", "search-quorums"] {
        let hurried = changed(plan(id, 10), |plan| plan.time = Some(Duration::ZERO));
        assert_eq!(on_model(None, &hurried, 1).cases[0].verdict, Verdict::Inconclusive, "{id}");
    }
    assert_eq!(on_model(None, &plan("search-clusters", 10), 1).cases[0].verdict, Verdict::Skip);
}

#[test]
fn search_whose_time_ends_before_its_schedules_does_not_pass() {
    let endless =
        changed(plan("search-quorums", usize::MAX - 1), |plan| plan.time = Some(Duration::from_millis(50)));
    let case = &on_model(None, &endless, 1).cases[0];
    assert_eq!(case.verdict, Verdict::Inconclusive, "{case:?}");
}

#[test]
fn generated_sets_parse_and_have_quorums_of_every_size() {
    for part in PARTS.iter().filter(|part| part.model().is_some()) {
        let set = part.set().expect("a set");
        assert!(!set.classes.is_empty() && !set.scenarios.is_empty(), "{}", part.id);
        assert!(set.scenarios.iter().all(|scenario| scenario.about() == part.about), "{}", part.id);
        assert!(
            set.scenarios.iter().all(|scenario| scenario.is_dynamic() == part.is_dynamic()),
            "{}",
            part.id
        );
        if part.about == highwater_conformance_suite::scenario::ScenarioKind::Quorum && !part.is_dynamic() {
            let sizes: BTreeSet<usize> = set.scenarios.iter().map(|scenario| scenario.quorum.len()).collect();
            assert_eq!(sizes, (1..=5).collect(), "{}", part.id);
        }
    }
}

#[test]
fn error_in_a_set_names_the_line_of_the_file() {
    let text = "# Highwater scenario set, version 1\r\n---\r\ntitle: a\r\nquorum: n1\r\nsettle\r\n---\r\ntitle: b\r\nquorum: n1\r\nsetle\r\n";
    assert_eq!(text.parse::<Set>().expect_err("a typo").line, 9);
    assert_eq!(text.replace("setle", "settle").parse::<Set>().expect("a set").scenarios.len(), 2);
    assert_eq!("title: a\nquorum: n1\n".parse::<Set>().expect_err("one scenario").line, 1);
}

fn written(head: &str, steps: &str) -> Scenario {
    let text = format!("title: t\nquorum: n1 n2 n3\njudge: invariants\n{head}\n{steps}\n");
    highwater_conformance_suite::scenario::parse(&text).expect("a scenario")
}

#[test]
fn final_check_that_the_target_cannot_support_is_reported() {
    // The model has no room for the record that the recovery check appends.
    let full =
        written("clauses: kraft/liveness/2", "campaign n1; settle; append n1 a; append n1 b; append n1 c");
    let explored = on_model(None, &changed(plan("search-quorums", 10), |plan| plan.corpus = vec![full]), 1);
    let note = explored.cases[0].because.as_deref().unwrap_or_default();
    assert!(note.contains("without all final checks, the first because of: another record"), "{note}");
}

#[test]
fn failure_does_not_say_that_a_winner_loses() {
    let corpus = vec![written("", "campaign n1 loses")];
    let explored = on_model(Some("E40"), &changed(plan("search-quorums", 1), |plan| plan.corpus = corpus), 1);
    assert_eq!(explored.cases[0].failure.as_ref().expect("a failure").step, "campaign n1");
}

/// The reference cluster with the capabilities of real processes.
fn processes() -> Box<dyn highwater_conformance_suite::targets::Builder> {
    use crate::ReferenceCluster;
    use highwater_conformance_suite::targets::{Builder, Capability, Fault, Setup, System};
    struct Processes(ReferenceCluster);
    impl Builder for Processes {
        fn name(&self) -> String {
            self.0.name()
        }

        fn capabilities(&self) -> BTreeSet<Capability> {
            &self.0.capabilities() - &[Capability::LateMessages].into()
        }

        fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
            self.0.build(setup)
        }
    }
    Box::new(Processes(ReferenceCluster::default()))
}

#[test]
fn real_broker_is_stopped_only_while_it_can_reach_a_controller() {
    use highwater_conformance_suite::explore::domain::{Domain, Job};
    for (before, stops) in [("stop n2", true), ("cut n1 -> n3", false), ("stop n2; stop n3", false)] {
        let text = format!(
            "title: t\ncluster: n1 n2 n3\njudge: invariants\ntopic: t on n1 n2 n3\n{before}; stop n1"
        );
        let job = Job::of(&highwater_conformance_suite::scenario::parse(&text).expect("a scenario"));
        let run = cluster::Clusters.run(&job, &mut *processes(), 1);
        assert_eq!(run.steps.last() == job.before.last(), stops, "{before}");
    }
}

#[test]
fn default_run_on_an_external_cluster_plays_a_sample_and_says_so() {
    let target = Target::new("processes", 1, || Ok(processes()));
    let plan = changed(plan("generated-isr", 0), |plan| plan.schedules = None);
    let case = &run(&target, &plan, &Options::default(), &Silent).expect("a run").cases[0];
    assert!(case.verdict == Verdict::Pass && case.title.starts_with("8 of "), "{case:?}");
    assert!(case.because.as_ref().is_some_and(|note| note.contains("not in this seed's sample")));
}

#[test]
fn diverging_entry_below_the_leaders_snapshot_is_not_acknowledged() {
    let scenario = written(
        "pre-vote: off\nconfig: metadata.log.max.record.bytes.between.snapshots=1",
        "expire n2; deliver vote n2 -> n3; deliver vote-answer n3 -> n2\n\
         expire n3; deliver vote n3 -> n1; deliver vote-answer n1 -> n3\n\
         deliver announcement n3 -> n2; deliver position n2 -> n3; exchange n3 -- n1\n\
         beat n2; deliver records n3 -> n2",
    );
    let played = play(&scenario, &mut crate::Reference::default(), 1);
    assert_eq!(played.verdict, play::Verdict::Pass);
}

#[test]
fn copy_that_does_not_fit_the_model_is_no_violation() {
    let text = "title: t\nquorum: n1 n2 n3 n4\njudge: invariants\n\
        expire n2; deliver vote n2 -> n4; deliver vote n2 -> n3; deliver vote-answer n4 -> n2; deliver vote-answer n3 -> n2\n\
        deliver announcement n2 -> n3; campaign n1 loses; beat n1; deliver announcement n2 -> n4\n\
        beat n3; copy position n3 -> n2; deliver position n3 -> n2\n\
        beat n4; copy position n4 -> n2; deliver position n4 -> n2";
    let scenario = highwater_conformance_suite::scenario::parse(text).expect("a scenario");
    let verdict = play(&scenario, &mut highwater_conformance_suite::model::KraftModel::default(), 1).verdict;
    assert_eq!(verdict, play::Verdict::Pass);
}

#[test]
fn tests_of_another_kind_of_system_are_skipped_even_when_the_time_is_used() {
    let late = changed(plan("generated-isr", 10), |plan| plan.time = Some(Duration::ZERO));
    assert_eq!(on_model(None, &late, 1).cases[0].verdict, Verdict::Skip);
}
