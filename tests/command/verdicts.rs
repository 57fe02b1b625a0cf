//! Nothing untested passes, nothing correct is reported as violated, and JUnit agrees with the exit code.

use std::fs;

use highwater_model::catalogue;
use highwater_model::check::{Options, Verdict};
use highwater_model::family::{Request, RunScale, Searches, Switch};

use crate::support::{contains, ends, prints, scratch, utf8};

#[test]
fn a_trace_without_events_is_incomplete() {
    let file = scratch("trace").join("trace.json");
    fs::write(&file, r#"{"quorum": ["n1", "n2", "n3"], "events": []}"#).unwrap();
    contains(&ends(3, &["validate", utf8(&file)]), &["no events"]);
}

#[test]
fn a_scenario_in_which_no_step_is_taken_is_incomplete() {
    let file = scratch("scenario").join("empty.scenario");
    for (text, reason) in [
        ("quorum: n1 n2 n3", "no steps"),
        ("cluster: n1 n2 n3", "no steps"),
        ("ensemble: n1 n2 n3", "no steps"),
        ("cluster: n1 n2 n3\njudge: invariants\n\nstart n1", "not one of the steps"),
    ] {
        fs::write(&file, format!("title: Nothing\n{text}\n")).unwrap();
        contains(&ends(3, &["replay", utf8(&file), "--target", "reference"]), &[reason]);
    }
}

#[test]
fn no_model_is_violated_with_one_bound_at_its_minimum() {
    for entry in catalogue() {
        let mut searched = 0;
        for bound in entry.card().bounds.iter().filter(|bound| bound.min < bound.default) {
            let request = Request {
                scale: RunScale::Test,
                searches: Searches::Safety,
                bounds: vec![(bound.name.to_owned(), bound.min.into())],
                ..Request::default()
            };
            // Some combinations of bounds are rejected.
            let Ok(planned) = entry.plan(&request) else { continue };
            let run = planned[0].run(&Options::default());
            assert_eq!(
                run.verdict,
                Verdict::Holds,
                "{} --{}: {:?}",
                entry.name(),
                bound.name,
                run.properties
            );
            searched += 1;
        }
        assert!(searched > 2, "{}", entry.name());
    }
}

#[test]
fn every_rule_that_is_switched_off_gets_the_search_of_one_of_its_flaws() {
    for entry in catalogue() {
        let search = |switch| {
            let planned = entry.plan(&Request { switch, ..Request::default() }).unwrap();
            let violation = planned[0].known_violations().concat();
            (planned.len(), violation.split_once("violates").map(|(_, place)| place.to_owned()))
        };
        let card = entry.card();
        for rule in card.rules.iter().map(|rule| rule.name) {
            let without = search(Switch::Without(vec![rule.into()]));
            let mut flaws = card.flaws.iter().filter(|flaw| flaw.rule == rule);
            let found = flaws.any(|flaw| search(Switch::Flaw(flaw.id.into())) == without);
            assert!(found && without.1.is_some(), "{} --without {rule}: {without:?}", card.name);
        }
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_every_rule_that_is_switched_off_gives_the_announced_counterexample() {
    for entry in catalogue() {
        for rule in entry.card().rules {
            let what = format!("{} --without {}", entry.name(), rule.name);
            let switch = Switch::Without(vec![rule.name.into()]);
            let planned = entry.plan(&Request { switch, ..Request::default() }).unwrap();
            assert_eq!(planned.len(), 1, "{what}");
            let run = planned[0].run(&Options::default());
            assert_eq!(run.verdict, Verdict::Violated, "{what}");
            let announced = format!("{what}` violates {},", run.counterexample.expect(&what).claim);
            contains(&planned[0].known_violations().concat(), &[&announced]);
        }
    }
}

#[test]
fn rules_that_need_other_bounds_than_the_default_are_violated() {
    for rules in ["own-epoch-commit", "catch-up", "install-discards-log", "catch-up --without pre-vote"] {
        prints(1, &format!("check kraft-voters --without {rules}"), &["BROKEN"]);
    }
}

#[test]
fn broken_protocol_that_holds_at_the_users_bounds_says_where_it_fails() {
    for switch in ["--without own-epoch-commit", "--flaw F01"] {
        let note =
            format!("{switch}` violates leader-completeness, in the safety search at nodes=4 voters=4");
        for format in ["", " --json"] {
            prints(0, &format!("check kraft-voters {switch} --epochs 1 --changes 1{format}"), &[&note]);
        }
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_default_check_of_voter_changes_appends_records() {
    for model in ["kraft-voters", "raft-members"] {
        let planned = highwater_model::family::find(model).unwrap().plan(&Request::default()).unwrap();
        let run = planned.last().unwrap().run(&Options::default());
        assert_eq!(run.verdict, Verdict::Holds);
        assert!(run.actions.iter().any(|action| action.name == "append" && action.fired > 0), "{model}");
    }
}

#[test]
fn an_unreachable_witness_fails_only_when_asked_for() {
    let small = ["check", "raft", "--nodes", "2", "--search", "safety"];
    contains(&ends(0, &small), &["witnesses left out at these bounds", "two-leaders"]);
    contains(&ends(1, &[&small[..], &["--claim", "two-leaders"]].concat()), &["NEVER"]);
}

/// Counts the test cases, failures and errors in a command's JUnit file, which must be well-formed.
fn junit(code: i32, arguments: &[&str]) -> (usize, usize, usize) {
    let file = scratch("junit").join("report.xml");
    ends(code, &[arguments, &["--junit", utf8(&file)]].concat());
    let xml = fs::read_to_string(file).unwrap();
    let document = roxmltree::Document::parse(&xml).unwrap();
    ["testcase", "failure", "error"]
        .map(|tag| document.descendants().filter(|node| node.has_tag_name(tag)).count())
        .into()
}

#[test]
fn junit_of_check_agrees_with_the_exit_code() {
    assert!(matches!(junit(0, &["check", "kraft", "--epochs", "1", "--search", "safety"]), (9.., 0, 0)));
    assert!(matches!(junit(1, &["check", "kraft", "--flaw", "A01"]), (9.., 1.., 0)));
    assert!(matches!(
        junit(3, &["check", "kraft", "--deep", "--search", "safety", "--memory", "16MiB"]),
        (9.., 0, 1..)
    ));
}

#[test]
fn junit_is_well_formed_whatever_text_goes_into_it() {
    let target = format!(
        "exec:'{}' adapter serve model # \u{ffff}\u{fffe}\u{1}]]><&",
        env!("CARGO_BIN_EXE_highwater")
    );
    assert_eq!(junit(0, &["conformance", "--target", &target, "KH-01"]), (1, 0, 0));
}
