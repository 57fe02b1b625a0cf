//! The script of `action.yml`, with the environment that a runner gives it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::support::{contains, scratch, text};

/// Runs the step, which must exit with `code`, and returns its working directory.
fn step(code: i32, command: &str, target: &str, args: &str) -> PathBuf {
    let directory = scratch("workspace");
    let output = Command::new("bash")
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/.ci/action"))
        .current_dir(&directory)
        .envs([("INPUT_COMMAND", command), ("INPUT_TARGET", target), ("INPUT_ARGS", args)])
        .envs([("INPUT_JUNIT", "out/junit.xml"), ("INPUT_BINARY", env!("CARGO_BIN_EXE_highwater"))])
        .envs([("GITHUB_OUTPUT", "output"), ("GITHUB_STEP_SUMMARY", "summary")])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(code), "{}", text(&output));
    directory
}

#[test]
fn each_verdict_is_in_exit_code_output_summary_and_junit() {
    for (code, command, target, args, verdict, element) in [
        (0, "conformance", "model", "KH-01\nKH-02", "holds", "KH-02"),
        (1, "check", "", "kraft --flaw A01", "violated", "<failure"),
        (3, "check", "", "kraft --deep --search safety --memory 16MiB", "incomplete", "<error"),
    ] {
        let directory = step(code, command, target, args);
        let read = |name| fs::read_to_string(directory.join(name)).unwrap();
        assert_eq!(read("output"), format!("verdict={verdict}\n"));
        contains(&read("summary"), &[&format!("## Highwater {command}: {verdict}")]);
        contains(&read("out/junit.xml"), &[element]);
    }
}

#[test]
fn arguments_are_split_but_not_expanded() {
    let directory = step(0, "conformance", "model", "KH-01 --json \"a $(b) *.json\"");
    assert!(directory.join("a $(b) *.json").exists());
}

#[test]
fn wrong_inputs_are_refused() {
    step(2, "cluster", "", "");
    step(2, "conformance", "", "");
    step(2, "check", "", "'kraft");
}
