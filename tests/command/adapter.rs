//! `highwater adapter`, and the suite's targets served through the adapter protocol.

use std::process::Output;

use highwater_conformance_reference::Reference;
use highwater_conformance_suite::adapter::{Adapter, Limits};
use highwater_conformance_suite::case::cases;
use highwater_conformance_suite::model::Models;
use highwater_conformance_suite::play::{Verdict, play};
use highwater_conformance_suite::targets::{Builder, Capability};

use crate::support::{command, contains, ends, scratch, utf8};

const HIGHWATER: &str = env!("CARGO_BIN_EXE_highwater");

fn serve(target: &str) -> String {
    format!("exec '{HIGHWATER}' adapter serve {target}")
}

fn check(arguments: &[&str]) -> Output {
    command(&["adapter", "check"]).args(arguments).output().expect("it can be run")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Checks with every quorum, cluster and ensemble case that the protocol can express all that a target can
/// do.
fn ends_cases_as_without(target: &str, direct: &mut dyn Builder) {
    let mut adapter = Adapter::start(&serve(target), Limits::default()).expect("it says hello");
    let mut promised = direct.capabilities();
    promised.insert(Capability::Events);
    assert_eq!(adapter.capabilities(), promised);
    for case in cases().expect("cases that can be read") {
        let (through, without) = (play(&case.scenario, &mut adapter, 1), play(&case.scenario, direct, 1));
        if case
            .scenario
            .steps
            .iter()
            .any(|line| matches!(line.step, highwater_conformance_suite::scenario::Step::Application(_)))
        {
            // Only Kafka's own protocol carries these steps.
            assert!(matches!(through.verdict, Verdict::Skip { .. }), "{}: {:?}", case.id, through.verdict);
            continue;
        }
        // The full results are pages long, so compare the verdicts first.
        assert_eq!(through.verdict, without.verdict, "{}", case.id);
        assert!(through.scenes == without.scenes, "{}: the scenes differ", case.id);
        assert!(through.events == without.events, "{}: the events differ", case.id);
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_model_behind_the_protocol_plays_every_case_as_it_does_without() {
    ends_cases_as_without("model", &mut Models::default());
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_reference_behind_the_protocol_plays_every_case_as_it_does_without() {
    ends_cases_as_without("reference", &mut Reference::default());
}

/// This target uses wall-clock time, and its processes are slow.
#[test]
fn cluster_of_processes_behind_the_protocol_passes_a_case() {
    let mut adapter = Adapter::start(&serve("reference-tcp"), Limits::default()).expect("it says hello");
    let all = cases().expect("cases that can be read");
    let case = all.iter().find(|case| case.id == "PA-02").expect("it is there");
    let played = play(&case.scenario, &mut adapter, 1);
    assert_eq!(played.verdict, Verdict::Pass, "{:#?}", played.scenes);
}

#[test]
fn check_of_a_sound_adapter_finds_sense_in_every_answer() {
    for target in ["model", "reference"] {
        let output = check(&[&serve(target)]);
        let printed = text(&output.stdout);
        assert_eq!(output.status.code(), Some(0), "{printed}{}", text(&output.stderr));
        assert!(
            printed.starts_with(&format!("{target}, protocol version 1\npromises:         processes,")),
            "{printed}"
        );
        assert!(printed.contains("\nlost-tails: crash\n  ok     {\"id\":"), "{printed}");
        assert!(printed.ends_with(" make sense, 0 do not\n"), "{printed}");
    }
}

#[test]
fn check_says_of_an_answer_without_sense_what_was_sent_what_came_and_what_was_expected() {
    // The adapter reports a running node as down.
    let adapter = r#"n=0; while read -r line; do n=$((n+1)); case $line in
        *hello*) ok='{"version":1,"name":"blind","capabilities":["quorum"]}';; *) ok=null;; esac
        echo "{\"id\":$n,\"ok\":$ok}"; done"#;
    let output = check(&[adapter]);
    let printed = text(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    let wrong = "  WRONG  {\"id\":3,\"do\":\"view\",\"node\":\"n1\"}\n         {\"id\":3,\"ok\":null}\n         \
        expected a view of n1, which is up (build)\n";
    assert!(printed.contains(wrong), "{printed}");
    assert!(printed.contains("\ndoes not promise: processes,"), "{printed}");
}

#[test]
fn check_of_what_is_no_adapter_ends_with_the_cause() {
    let output =
        check(&["--time-limit", "2s", "read -r line; echo 'no such port' >&2; echo 'starting'; exit 3"]);
    let printed = text(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert!(printed.contains("BROKE OFF: found starting"), "{printed}");
    assert!(printed.contains("its standard error ends in: no such port, expected"), "{printed}");
}

#[test]
fn check_writes_its_report_as_json() {
    let output = check(&["--json", "-", &serve("model")]);
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("it is JSON");
    assert_eq!(report["name"], "model");
    assert_eq!(report["findings"][0]["judgement"], "sense");
    assert!(report["broke"].is_null());
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_threads_alone_start_no_more_copies_of_an_adapter() {
    let started = |words: &[&str]| {
        let log = scratch(&format!("copies{}", words.concat())).join("started");
        let target = format!("exec:echo >> '{}'; {}", log.display(), serve("model"));
        ends(0, &[&["conformance", "--target", &target, "KH"], words].concat());
        std::fs::read_to_string(log).expect("it was started").lines().count()
    };
    let alone = started(&["--threads", "1"]);
    assert_eq!(started(&["--threads", "4"]), alone);
    assert!(started(&["--threads", "4", "--copies", "4"]) > alone);
}

#[test]
fn random_schedule_that_fails_only_once_is_still_written() {
    let directory = scratch("fails-once");
    let (marker, file) = (directory.join("failed"), directory.join("found.scenario"));
    // The adapter exits on the first request to expire a timer.
    let filter = format!(
        r#"while read -r line; do case $line in *expire*) mkdir '{}' && exit;; esac; printf '%s\n' "$line"; done"#,
        marker.display()
    );
    let target = format!("exec:{filter} | {}", serve("model"));
    let words = ["conformance", "--random", "5", "--shrink-runs", "0", "--target", &target];
    contains(&ends(3, &[&words[..], &["--scenario", utf8(&file)]].concat()), &["is not deterministic"]);
    assert!(std::fs::read_to_string(file).expect("a scenario").contains("judge: invariants"));
}
