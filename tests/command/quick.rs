//! `check --quick`, on its cheapest models. .ci/run checks the share of all flaws that it finds.

use std::collections::BTreeSet;
use std::fs;

use highwater_model::catalogue;
use highwater_model::family::{Searches, Switch};
use serde_json::Value;

use crate::support::{contains, ends, json, prints, scratch, utf8};

#[test]
fn no_flaw_or_rule_changes_the_bounds_or_the_properties() {
    for entry in catalogue() {
        let searches = |switch: Switch| -> Vec<(String, String)> {
            let planned = entry.plan_quick(&switch, Searches::Both).unwrap();
            let parameters = planned.iter().flat_map(|search| search.charter(&Default::default()).0);
            parameters.filter(|(name, _)| name.starts_with("--") || name == "the claim").collect()
        };
        let (correct, card) = (searches(Switch::Nothing), entry.card());
        assert!(!correct.is_empty());
        assert_eq!(searches(Switch::Flaw(card.flaws[0].id.to_owned())), correct);
        assert_eq!(searches(Switch::Without(vec![card.rules[0].name.to_owned()])), correct);
    }
}

#[test]
fn every_report_has_the_bounds() {
    let directory = scratch("reports");
    let (report, junit) = (directory.join("report.json"), directory.join("junit.xml"));
    let text =
        ends(0, &["check", "raft-members", "--quick", "--json", utf8(&report), "--junit", utf8(&junit)]);
    let report: Value = serde_json::from_slice(&fs::read(report).unwrap()).unwrap();
    let (runs, junit) = (report["runs"].as_array().unwrap(), fs::read_to_string(junit).unwrap());
    let suites = || junit.split("<testsuite name=\"").skip(1);
    assert!(runs.len() > 2);
    assert_eq!(BTreeSet::from_iter(suites().map(|suite| suite.split('"').next())).len(), runs.len());
    for ((run, line), suite) in runs.iter().zip(text.lines()).zip(suites()) {
        for name in ["nodes", "voters", "epochs"] {
            let value = &run["bounds"][name];
            contains(line, &[&format!("{name}={value}")]);
            contains(suite, &[&format!("<property name=\"{name}\" value=\"{value}\"")]);
        }
    }
}

#[test]
fn a_broken_rule_fails_or_the_report_says_where_it_would() {
    prints(1, "check zk-election --quick --without fence", &["safety    VIOLATED"]);
    prints(1, "check --quick --flaw D10 --search liveness", &["liveness  VIOLATED"]);
    prints(0, "check raft-members --quick --flaw F01", &["this does not show that the change is safe"]);
}

#[test]
fn a_flaw_out_of_reach_counts_as_missed() {
    let report = json(&["flaws", "raft-members", "--check", "--quick"]);
    assert_eq!([&report["missed"], &report["unexpected"], &report["incomplete"]], [1, 0, 0]);
    assert_eq!(report["found"], report["flaws"].as_array().unwrap().len() - 1);
}

#[test]
fn a_search_that_is_cut_short_does_not_pass() {
    prints(3, "check zk-election --quick --time 1ns", &["INCOMPLETE"]);
    prints(3, "flaws zk-election --check --quick --time 1ns", &["INCOMPLETE"]);
}

#[test]
fn other_bounds_are_refused() {
    prints(2, "check kraft --quick --epochs 2", &["--epochs 2: --quick has fixed bounds"]);
    prints(2, "check --quick --deep", &["cannot be used with"]);
    prints(2, "flaws --quick", &["--check"]);
}
