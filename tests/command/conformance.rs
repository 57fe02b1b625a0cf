//! `highwater conformance` and `highwater replay` from a user's point of view: exit codes, errors and
//! reports.

use std::fs;

use std::path::Path;

use crate::support::{command, contains, ends, fed, json, prints, scratch, text, utf8};

/// The suite's case for the core of Figure 8.
fn figure_8() -> String {
    utf8(&Path::new(env!("CARGO_MANIFEST_DIR")).join("conformance/cases/KH-01.scenario")).to_owned()
}

#[test]
fn model_and_reference_hold() {
    for target in ["model", "reference"] {
        let summary = format!("target {target}, seed 1");
        let parts = ["KH  commits and high watermarks", "pass", "KH-01", &summary, ": holds"];
        prints(0, &format!("conformance --target {target} written"), &parts);
    }
}

#[test]
fn flawed_model_is_violated_and_the_failure_names_the_command_that_repeats_it() {
    let output = prints(
        1,
        "conformance --target model --flaw A01 --seed 5 KH-01",
        &[
            "FAIL  KH-01",
            "step      line ",
            "found     n1 in epoch",
            "expected  older entries",
            "1 case: 1 fail: violated",
        ],
    );
    let repeat =
        output.lines().find_map(|line| line.trim().strip_prefix("repeat")).expect("a command").trim();
    assert_eq!(repeat, "highwater conformance --target model --flaw A01 --seed 5 KH-01");
    let words: Vec<&str> = repeat.split(' ').skip(1).collect();
    assert_eq!(ends(1, &words), output);
}

#[test]
fn random_schedules_hold_and_one_that_fails_is_written_for_replay() {
    prints(
        0,
        "conformance --random 200 --target model",
        &["pass", "random-quorums", "200 schedules", "holds"],
    );
    let file = scratch("random").join("found.scenario");
    let output = ends(
        1,
        &["conformance", "--random", "200", "--target", "model", "--flaw", "A06", "--scenario", utf8(&file)],
    );
    contains(
        &output,
        &["FAIL", "kraft/safety/5", "highwater conformance random 200 --target model --flaw A06 --seed 1"],
    );
    contains(
        &std::fs::read_to_string(&file).expect("a scenario"),
        &["judge: invariants", "clauses: kraft/safety/5"],
    );
    contains(&ends(1, &["replay", utf8(&file), "--target", "model", "--flaw", "A06"]), &["kraft/safety/5"]);
    ends(0, &["replay", utf8(&file), "--target", "model"]);
    prints(
        0,
        "conformance --random 20 --of clusters --target reference",
        &["random-clusters", "20 schedules"],
    );
    prints(
        2,
        "conformance --random 20 --of clusters --target model",
        &["model has no cluster, which random schedules need"],
    );
    ends(2, &["conformance", "--random", "20"]);
}

/// In the second, the leader never had the deleted records.
#[test]
fn former_leader_does_not_acknowledge_a_retry_that_it_never_committed() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("conformance/kafka-rules/isr");
    for name in ["deleted-tail.scenario", "deleted-tail-at-late-leader.scenario"] {
        contains(
            &ends(0, &["replay", utf8(&folder.join(name)), "--target", "reference"]),
            &["1 pass: holds"],
        );
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_follower_that_has_truncated_learns_the_high_watermark() {
    let scenario = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("conformance/kafka-rules/isr/stale-high-watermark.scenario");
    contains(&ends(0, &["replay", utf8(&scenario), "--target", "reference-tcp"]), &["1 pass: holds"]);
}

#[test]
fn counterexample_is_written_as_a_scenario_that_fails_on_the_model_with_the_flaw_alone() {
    let file = scratch("counterexample").join("figure-8.scenario");
    ends(1, &["check", "kraft", "--flaw", "A01", "--scenario", utf8(&file)]);
    contains(&ends(1, &["replay", utf8(&file), "--target", "model", "--flaw", "A01"]), &["kraft/commit/1"]);
    for target in ["model", "reference"] {
        contains(&ends(0, &["replay", utf8(&file), "--target", target]), &["1 pass: holds"]);
    }
    let output = ends(1, &["check", "kraft", "--flaw", "E09", "--scenario", utf8(&file)]);
    contains(&output, &["cannot be written as a scenario"]);
}

#[test]
fn list_names_every_case_with_what_it_needs_and_kills() {
    prints(0, "conformance --list", &["KH-01", "MUST", "kraft/commit/1", "messages", "A01"]);
    assert_eq!(
        ends(0, &["conformance", "--list", "KH-01"]).lines().filter(|line| line.contains(" MUST ")).count(),
        1
    );
}

#[test]
fn witness_of_a_case_about_a_cluster_is_reported_and_drawn() {
    let page = scratch("witness").join("witness.html");
    let output = ends(0, &["conformance", "--witness", "IC-14", "--html", utf8(&page)]);
    contains(&output, &["model isr", "IC-14: ", "1 of 1 cluster and ensemble cases"]);
    contains(&fs::read_to_string(&page).expect("the page"), &["<html", "<svg", "IC-14"]);
    prints(
        3,
        "conformance --witness CF-07 KH-01",
        &["CF-07: none: a disk is wiped", "1 quorum and candidate cases", "0 of 1"],
    );
}

#[test]
fn trace_of_a_replay_is_admitted_unless_the_target_has_a_flaw() {
    let directory = scratch("validate");
    let trace = directory.join("trace.json");
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/conformance/cases/KH-01.scenario");
    let replay = |code: i32, more: &[&str]| {
        let mut arguments = vec!["replay", scenario, "--target", "model", "--events", utf8(&trace)];
        arguments.extend(more);
        ends(code, &arguments)
    };
    replay(0, &[]);
    contains(&ends(0, &["validate", utf8(&trace)]), &["events, model kraft: admitted"]);
    replay(1, &["--flaw", "A01"]);
    contains(&ends(1, &["validate", utf8(&trace)]), &["refused: event", "found    n1 leader", "possible"]);
    contains(&ends(2, &["validate", scenario]), &["cannot be read", "specs/trace.schema.json"]);
}

#[test]
fn nonsense_is_refused_with_what_there_is() {
    prints(2, "conformance", &["no target given", "--target model"]);
    prints(
        2,
        "conformance --target kafak",
        &[
            "--target kafak",
            "the targets are model, reference, textbook, exec:COMMAND, reference-tcp, kafka-real:LIB, kafka:HOST:PORT",
        ],
    );
    prints(2, "conformance --target model KH-99", &["KH-99: no case", "the nearest is K"]);
    prints(2, "conformance --target model --flaw Q1", &["no flaw Q1"]);
    prints(2, "conformance --target model:x", &["after the colon"]);
    prints(2, "conformance --target exec:", &["expected the command that starts the adapter"]);
    prints(2, "conformance --target kafka:127.0.0.1:1", &["127.0.0.1:1"]);
    prints(2, "conformance --target kafka-real:/nonexistent", &["/nonexistent"]);
    prints(2, "conformance --target model --json - --html -", &["both write to -"]);
    prints(2, "conformance --target model --json /nonexistent/x", &["cannot be written"]);
}

#[test]
fn expected_failures_hold_and_an_unexpected_pass_is_a_violation() {
    let file = scratch("expected").join("expected.txt");
    let with = |content: &str, code: i32, flaw: &[&str]| {
        fs::write(&file, content).expect("a file");
        let mut arguments =
            vec!["conformance", "--target", "model", "KH-01", "--expected-failures", utf8(&file)];
        arguments.extend(flaw);
        ends(code, &arguments)
    };
    contains(&with("KH-01 a bug of ours\n", 0, &["--flaw", "A01"]), &["1 xfail: holds"]);
    contains(
        &with("KH-01 a bug of ours\n", 1, &[]),
        &["XPASS  KH-01", "a bug of ours", "remove it from the expected", "1 xpass: violated"],
    );
    contains(&with("KH-77 what\n", 2, &[]), &["expected.txt: line 1: there is no case KH-77"]);
    contains(&with("# why\nKH-01\n", 2, &[]), &["line 2", "without a reason"]);
}

#[test]
fn reports_are_written_and_several_targets_make_one_page() {
    let directory = scratch("reports");
    let file = |name: &str| utf8(&directory.join(name)).to_owned();
    let (json, junit, page) = (file("model.json"), file("model.xml"), file("matrix.html"));
    let flawed =
        ["conformance", "--target", "model", "--flaw", "A01", "KH-01", "--json", &json, "--junit", &junit];
    ends(1, &flawed);
    let report: serde_json::Value =
        serde_json::from_str(&fs::read_to_string(&json).expect("the report")).expect("JSON");
    assert_eq!((&report["outcome"], &report["flaw"]), (&"violated".into(), &"A01".into()));
    assert_eq!(report["cases"][0]["failure"]["step"], "replicate n1 -> n3 until x");
    assert_eq!(report["cases"][0]["story"]["claim"], "KH-01");
    contains(&fs::read_to_string(&junit).expect("the XML"), &["<testsuite name=\"KH\"", "<failure", "KH-01"]);

    ends(0, &["conformance", "--target", "reference", "KH-01", "--html", &page, "--with", &json]);
    let matrix = fs::read_to_string(&page).expect("the page");
    contains(&matrix, &["<html", "model with A01", "reference", "<svg", "leads epoch 3", "campaign n1"]);
    assert!(!matrix.contains("src=") && !matrix.contains("<link"), "the page is self-contained");

    let output = ends(1, &["conformance", "--html", &page, "--with", &json]);
    contains(&output, &["target model with A01, seed 1"]);
    contains(&ends(2, &["conformance", "--html", &page, "--with", &junit]), &["is not a conformance report"]);
}

#[test]
fn json_on_standard_output_stands_alone() {
    assert_eq!(json(&["conformance", "--target", "model", "KH"])["outcome"], "holds");
}

#[test]
fn replay_passes_fails_and_draws() {
    let directory = scratch("replay");
    let figure = figure_8();
    contains(&ends(0, &["replay", &figure, "--target", "reference"]), &["1 case: 1 pass: holds"]);
    let (svg, html) = (directory.join("f.svg"), directory.join("f.html"));
    let arguments =
        ["replay", &figure, "--target", "model", "--flaw", "A01", "--svg", utf8(&svg), "--html", utf8(&html)];
    let output = ends(1, &arguments);
    contains(
        &output,
        &[
            "★ n1 leads epoch 3",
            "FAIL  KH-01",
            "repeat    highwater replay ",
            "--target model --flaw A01 --seed 1",
        ],
    );
    contains(&fs::read_to_string(&svg).expect("the picture"), &["<svg", "leads epoch 3"]);
    contains(&fs::read_to_string(&html).expect("the page"), &["<html", "leads epoch 3"]);
}

#[test]
fn replay_reads_json_and_standard_input() {
    let scenario = r#"{"title": "An election", "quorum": ["n1", "n2", "n3"], "steps": [
        {"do": "campaign", "node": "n1"}, {"do": "expect", "see": "role", "node": "n1", "role": "leader"}]}"#;
    let output = fed(&mut command(&["replay", "-", "--target", "model"]), scenario);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
}

#[test]
fn scenario_that_makes_no_sense_is_refused_with_line_and_cure() {
    let file = scratch("nonsense").join("bad.scenario");
    let refused = |content: &str, parts: &[&str]| {
        fs::write(&file, content).expect("a file");
        contains(&ends(2, &["replay", utf8(&file), "--target", "model"]), parts);
    };
    refused(
        "title: t\nquorum: n1\n\ncampain n1\n",
        &["bad.scenario: line 4: found \"campain\", expected a step"],
    );
    refused("{\n\"title\": 3}", &["bad.scenario: line 2: column", "specs/scenario.schema.json"]);
    refused(
        r#"{"title": "t", "quorum": ["n1"], "steps": [{"do": "kill", "node": "n4"}]}"#,
        &["found n4, expected one of n1"],
    );
    prints(2, "replay /nonexistent --target model", &["/nonexistent: cannot be read"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_kill_matrix_is_as_the_specification_has_it() {
    let specification = Path::new(env!("CARGO_MANIFEST_DIR")).join("specs/conformance.md");
    contains(
        &ends(0, &["conformance", "--kill-matrix", "--check", utf8(&specification)]),
        &["| A01 commit-old-epoch"],
    );
}
