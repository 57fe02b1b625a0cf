//! The verdicts of `cargo spec isr` and `cargo spec compaction`.

use std::process::ExitCode;

use clap::ValueEnum;
use highwater_specification::isr::Rule;

fn run(line: &str) -> Result<(String, ExitCode), clap::Error> {
    let threads = (!line.contains("--walks")).then_some("--threads=1");
    highwater_specification::run(line.split(' ').chain(threads).map(Into::into).collect())
}

fn assert_report(line: &str, code: u8, text: &str) {
    let (report, found) = run(line).unwrap();
    assert!(found == code.into() && report.contains(text), "{line}: expected {text:?} in\n{report}");
}

fn assert_holds(line: &str) {
    assert_report(line, 0, "holds");
}

fn assert_breaks(line: &str, property: &str) {
    assert_report(line, 1, &format!("{property} is violated"));
}

fn name(rule: Rule) -> String {
    rule.to_possible_value().unwrap().get_name().into()
}

#[test]
fn clean_elections_hold_in_both_searches() {
    assert_holds("isr --nodes 2");
    assert_holds("isr --nodes 2 --stateright");
}

#[test]
fn unclean_elections_lose_records_but_logs_still_match() {
    assert_breaks("isr --unclean-election --property leader-completeness", "leader-completeness");
    assert_holds("isr --unclean-election --property log-matching --records 2 --changes 2 --crashes 0");
}

#[test]
fn every_rule_matters_at_its_own_bounds() {
    // The one that is left out takes a larger search, in the full test below.
    for &rule in Rule::value_variants().iter().filter(|rule| **rule != Rule::RemovalMinIsr) {
        assert_report(&format!("isr --without {}", name(rule)), 1, "is violated after");
    }
}

#[test]
fn given_bounds_replace_those_of_a_rule() {
    assert_holds("isr --without refusal --proposals 1 --epochs 1");
}

#[test]
fn kafka_rules_lose_an_acknowledged_record() {
    assert_breaks("isr --rules kafka-4.3.1 --property leader-completeness", "leader-completeness");
}

#[test]
fn last_known_leader_loses_exactly_what_it_lacks_unless_it_is_switched_off() {
    for cause in ["--overlapping-crashes", "--min-isr-changes 2"] {
        let line = format!("isr {cause} --proposals 0");
        assert_breaks(&format!("{line} --property leader-completeness"), "leader-completeness");
        assert_holds(&format!("{line} --property last-known-leader-cause --property last-known-leader-loss"));
        assert_holds(&format!("{line} --no-last-known-leader"));
    }
}

#[test]
fn min_isr_may_change_while_proposals_are_in_flight() {
    assert_holds("isr --min-isr-changes 2 --epochs 1 --changes 4 --crashes 0");
}

#[test]
fn reassignments_lose_records_only_with_unclean_elections() {
    assert_holds("isr --reassignments 2 --changes 3");
    let unclean = "isr --reassignments 2 --changes 3 --unclean-election --property";
    assert_breaks(&format!("{unclean} leader-completeness"), "leader-completeness");
    assert_holds(&format!("{unclean} log-matching"));
}

#[test]
fn deleted_key_returns_exactly_after_a_missed_tombstone() {
    assert_breaks("compaction", "latest-value");
    assert_holds("compaction --cause --nodes 2 --records 4");
}

#[test]
fn deleted_key_stays_deleted_only_with_both_halves_of_the_setting() {
    assert_holds("compaction --recopy");
    assert_breaks("compaction --recopy --without recopy", "latest-value");
    assert_breaks("compaction --recopy --without keep-tombstones", "latest-value");
}

const FIVE: &str =
    "isr --nodes 5 --min-isr 3 --epochs 12 --records 8 --changes 40 --crashes 6 --fetches 8 --proposals 3";

#[test]
fn walks_over_five_replicas_are_only_a_sample() {
    assert_report(&format!("{FIVE} --walks 100"), 3, "sampled");
}

#[test]
fn walks_over_five_replicas_find_known_flaws() {
    for rule in ["high-watermark-gate", "follower-state", "divergence", "expansion", "broker-epoch"] {
        assert_report(&format!("{FIVE} --walks 1000 --without {rule}"), 1, "VIOLATED");
    }
}

#[test]
fn impossible_options_are_refused() {
    for (line, why) in [
        ("isr --nodes 2 --min-isr 3", "more than --nodes 2"),
        ("isr --spare 2", "fewer replicas than --min-isr 2"),
        ("isr --nodes 0", "--nodes"),
        ("isr --property strong", "expected strong-isr"),
        ("compaction --without recopy", "--recopy"),
    ] {
        assert!(run(line).unwrap_err().to_string().contains(why), "{line}");
    }
}

#[test]
#[ignore = "a minute: .ci/specifications"]
fn full_two_three_and_five_replicas_hold() {
    assert_holds("isr --nodes 2 --changes 4");
    assert_holds("isr");
    assert_holds("isr --reassignments 3");
    assert_breaks("isr --without removal-min-isr", "enough-candidates");
    assert_holds("isr --nodes 5 --min-isr 3 --changes 1 --proposals 0");
}
