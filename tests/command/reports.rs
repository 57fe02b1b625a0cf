//! The final report of `highwater conformance`: profiles, the worst failure, known failures, and a run that
//! is interrupted twice.

use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant};

use highwater_conformance_suite::results::{Report, Verdict};
use rustix::process::{Pid, Signal, kill_process};

use crate::support::{command, contains, ends, prints, scratch, text, utf8};

#[test]
fn profile_selects_the_cases_that_apply() {
    let list = |profile| ends(0, &["conformance", "--list", "--profile", profile]);
    let (raft, kraft) = (list("raft-library"), list("kraft-quorum"));
    contains(&raft, &["KH-01", "search-quorums"]);
    assert!(!raft.contains("IC-01") && !raft.contains("directory-ids") && kraft.contains("directory-ids"));
    prints(
        2,
        "conformance --target model --profile kafka-broker KH-01",
        &["none of the named cases is in it"],
    );
}

#[test]
fn last_lines_name_the_worst_failure_and_the_command_that_draws_it() {
    let printed = prints(
        1,
        "conformance --target model --flaw A01 KH-01 KE-01",
        &["passed 1 of 2 that Raft libraries can play\nworst failure  KH-01"],
    );
    let draw = printed.lines().find_map(|line| line.strip_prefix("draw it")).unwrap();
    let directory = scratch("drawn");
    command(&draw.split_whitespace().skip(1).collect::<Vec<_>>()).current_dir(&directory).output().unwrap();
    roxmltree::Document::parse(&fs::read_to_string(directory.join("KH-01.svg")).unwrap()).unwrap();
}

#[test]
fn schedules_go_on_past_a_known_failure_and_do_not_pass() {
    for run in [&["--random", "60"][..], &["search-quorums", "--schedules", "60"]] {
        let flawed = |code, more: &[&str]| {
            ends(
                code,
                &[&["conformance", "--target", "model", "--flaw", "A06", "--shrink-runs", "0"], run, more]
                    .concat(),
            )
        };
        contains(
            &flawed(0, &["--except", "kraft"]),
            &["60 schedules", "schedules ended in this failure", "1 xfail"],
        );
        contains(&flawed(1, &["--except", "kraft/fetch"]), &["FAIL", "--except kraft/fetch"]);
    }
}

#[test]
fn second_interrupt_leaves_the_report_of_what_was_played() {
    let directory = scratch("interrupted");
    let [json, hanging] = ["report.json", "hanging"].map(|name| directory.join(name));
    // An adapter that serves the model until the second case appends its record, and then hangs.
    let adapter = format!(
        "exec:while read -r line; do case $line in *'\"value\":\"x\"'*) [ -z \"$given\" ] || {{ touch '{}'; sleep 60; }}; given=1;; esac; \
         printf '%s\\n' \"$line\"; done | '{}' adapter serve model",
        hanging.display(),
        env!("CARGO_BIN_EXE_highwater")
    );
    let mut run =
        command(&["conformance", "--target", &adapter, "KH-01", "KH-02", "search", "--json", utf8(&json)]);
    let mut child = run.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let deadline = Instant::now() + Duration::from_secs(60);
    while child.try_wait().unwrap().is_none() {
        assert!(Instant::now() < deadline, "the run does not end");
        if hanging.exists() {
            kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(3), "{}", text(&output));
    contains(&text(&output), &["interrupted twice", "1 pass"]);
    let report = Report::from_json(&fs::read_to_string(json).unwrap()).unwrap();
    let verdicts: Vec<Verdict> = report.cases.iter().map(|case| case.verdict).collect();
    assert_eq!(verdicts[..3], [Verdict::Pass, Verdict::Inconclusive, Verdict::Inconclusive]);
}

#[test]
fn run_that_ends_early_leaves_no_empty_report() {
    let directory = scratch("reports");
    let mut arguments = vec!["conformance".to_owned(), "--target=exec:false".to_owned(), "KH-01".to_owned()];
    arguments.extend(
        ["junit", "json", "html", "svg"].map(|kind| format!("--{kind}={}", utf8(&directory.join(kind)))),
    );
    ends(2, &arguments.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(fs::read_dir(&directory).expect("the directory").count(), 0);
}

#[test]
fn long_scenario_is_checked_whole_and_drawn_from_its_end() {
    let file = scratch("long").join("long.scenario");
    let appends: String = (0..520).map(|number| format!("append n1 v{number}\n")).collect();
    let text = format!("title: t\nquorum: n1 n2 n3\ncampaign n1; settle\n{appends}expect n1 log lacks v0\n");
    fs::write(&file, text).expect("a file");
    let printed = ends(1, &["replay", utf8(&file), "--target", "reference"]);
    contains(&printed, &["the first 503 steps, which are not drawn", "append n1 v519", "lacks v0"]);
    assert!(!printed.contains("append n1 v500"), "{printed}");
}
