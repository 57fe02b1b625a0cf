//! The engine, on the target `model`.

use super::set::Set;
use super::*;
use crate::play::{self, play};
use crate::report::Verdict;
use crate::suite::{Observer, Registry};

fn plan(id: &str, schedules: usize) -> Plan {
    let parts = PARTS.iter().filter(|part| part.is_named(id)).copied().collect();
    Plan { parts, schedules: Some(schedules), ..Plan::default() }
}

fn model(flaw: Option<&str>) -> Target {
    Registry::default().open("model", flaw).expect("the model")
}

fn on_model(flaw: Option<&str>, plan: &Plan, threads: usize) -> Explored {
    run(&model(flaw), plan, &Options { threads, ..Options::default() }, &Silent).expect("a run")
}

#[test]
fn failure_is_shrunk_to_a_scenario_that_fails_only_with_the_flaw() {
    let explored = on_model(Some("E40"), &plan("search-quorums", 50), 2);
    let case = &explored.cases[0];
    assert!(case.violates && case.story.is_some(), "{case:?}");
    let scenario = crate::scenario::parse(&case.scenario).expect("a scenario");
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
    let again = on_model(None, &Plan { corpus: stored.scenarios, ..plan("search-quorums", 1) }, 2);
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
    let corpus = vec![domain::scenario(&quorum::head(3, None), &[crate::scenario::Step::Settle])];
    let search = Plan { corpus: corpus.clone(), ..plan("search-quorums", 10) };
    let stopped = run(&model(None), &search, &Options::default(), &Interrupted).expect("a run");
    assert_eq!((stopped.cases[0].verdict, stopped.corpus), (Verdict::Inconclusive, corpus));
    for id in ["generated-raft", "search-quorums"] {
        let hurried = Plan { time: Some(Duration::ZERO), ..plan(id, 10) };
        assert_eq!(on_model(None, &hurried, 1).cases[0].verdict, Verdict::Skip, "{id}");
    }
    assert_eq!(on_model(None, &plan("search-clusters", 10), 1).cases[0].verdict, Verdict::Skip);
}

#[test]
fn search_whose_time_ends_before_its_schedules_does_not_pass() {
    let endless = Plan { time: Some(Duration::from_millis(300)), ..plan("search-quorums", usize::MAX - 1) };
    let case = &on_model(None, &endless, 1).cases[0];
    assert_eq!(case.verdict, Verdict::Skip, "{case:?}");
}

#[test]
fn generated_sets_parse_and_have_quorums_of_every_size() {
    for part in PARTS.iter().filter(|part| part.model().is_some()) {
        let set = part.set().expect("a set");
        assert!(!set.classes.is_empty() && !set.scenarios.is_empty(), "{}", part.id);
        assert!(set.scenarios.iter().all(|scenario| scenario.about() == part.about), "{}", part.id);
        if part.about == crate::scenario::About::Quorum {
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
