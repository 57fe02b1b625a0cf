//! A quorum's counterexamples on real controllers.

use std::fs;

use crate::support::{contains, ends, scratch, utf8};

const REFERENCE: &str = include_str!("../../conformance/launch/reference.toml");
const START: &str = r#"command = ["{{program}}", "broker", "{{dir}}/server.properties"]"#;

/// n3 helps to commit a record, restarts, and is asked for its vote by a node that lacks it. That node must know the
/// leader's epoch, so that it campaigns in a later one.
const RESTARTED_VOTER: &str = "title: A voter keeps what it has fetched
quorum: n1 n2 n3
pre-vote: off
judge: invariants

expire n1; bring vote n1 -> n3; bring vote-answer n3 -> n1; bring announcement n1 -> n3
bring position n3 -> n1; bring records n1 -> n3; bring position n3 -> n1
bring announcement n1 -> n2; kill n3; start n3
expire n2; bring vote n2 -> n3; bring vote-answer n3 -> n2
";

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_figure_8_plays_on_real_controllers() {
    let scenario = scratch("home").join("A01.scenario");
    ends(1, &["check", "kraft", "--flaw", "A01", "--scenario", utf8(&scenario)]);
    let printed = ends(0, &["replay", utf8(&scenario), "--target", "reference-tcp", "--trace"]);
    contains(&printed, &["1 pass", "n1 leads epoch", "n1 ⇒ n2 vote"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_controller_that_loses_its_log_in_a_restart_is_found() {
    let home = scratch("home");
    let (scenario, launch) = (home.join("voter.scenario"), home.join("forgetful.toml"));
    let forgetful = "command = 'rm -f {{data}}/__cluster_metadata-0/*.log; exec {{program}} broker {{dir}}/server.properties'";
    assert!(REFERENCE.contains(START));
    fs::write(&launch, REFERENCE.replace(START, forgetful)).expect("a launch file");
    fs::write(&scenario, RESTARTED_VOTER).expect("a scenario");
    let printed = ends(1, &["replay", utf8(&scenario), "--target", &format!("launch:{}", utf8(&launch))]);
    contains(&printed, &["invariant kraft/"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_counterexample_with_voter_changes_fails_just_the_controllers_with_its_flaw() {
    let home = scratch("home");
    let (scenario, launch) = (home.join("F09.scenario"), home.join("flawed.toml"));
    ends(1, &["check", "kraft-voters", "--flaw", "F09", "--scenario", utf8(&scenario)]);
    let printed = ends(0, &["replay", utf8(&scenario), "--target", "reference-tcp", "--trace"]);
    contains(&printed, &["1 pass", "n1 moves its high watermark"]);
    fs::write(&launch, REFERENCE.replace("\n{{settings}}", "\n{{settings}}\nhighwater.flaw=F09"))
        .expect("a launch file");
    let printed = ends(1, &["replay", utf8(&scenario), "--target", &format!("launch:{}", utf8(&launch))]);
    contains(&printed, &["invariant kraft/"]);
}

#[test]
fn counterexample_is_skipped_on_a_product_without_proxies() {
    let home = scratch("home");
    let (scenario, launch) = (home.join("voter.scenario"), home.join("fixed.toml"));
    fs::write(&launch, format!("nodes = 1\n{REFERENCE}")).expect("a launch file");
    fs::write(&scenario, RESTARTED_VOTER).expect("a scenario");
    let printed = ends(3, &["replay", utf8(&scenario), "--target", &format!("launch:{}", utf8(&launch))]);
    contains(&printed, &["SKIP", "has no late-messages"]);
}
