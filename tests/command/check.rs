//! The command from a user's point of view: exit codes, errors, files and pipes.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::process::Command;

use crate::support::{command, contains, ends, json, piped, prints, scratch, utf8};

#[test]
fn bounds_out_of_range_are_refused_with_limit_and_nearest() {
    prints(2, "check kraft --nodes 0", &["--nodes 0", "nearest is --nodes"]);
    prints(2, "check kraft --nodes 9", &["--nodes 9", "nearest is --nodes"]);
    prints(2, "check kraft --epochs 0", &["--epochs 0", "nearest is --epochs"]);
    prints(2, "check kraft --nodes -1", &["--nodes -1", "nearest is --nodes"]);
    prints(2, "check kraft --nodes 99999999999999999999", &["--nodes"]);
}

#[test]
fn bound_of_another_model_is_refused_with_own_bounds() {
    prints(2, "check zk-election --records 2", &["zk-election", "--records", "it has"]);
}

#[test]
fn unknown_model_is_refused_with_nearest() {
    prints(2, "check krafft", &["krafft", "kraft"]);
}

#[test]
fn unknown_flaw_is_refused_with_nearest() {
    prints(2, "check kraft --flaw A99", &["--flaw A99", "the nearest is", "A01"]);
}

#[test]
fn flaw_of_another_model_is_refused_with_its_model() {
    prints(2, "check kraft --flaw B01", &["--flaw B01", "isr"]);
}

#[test]
fn unknown_rule_and_property_and_granularity_are_refused_with_nearest() {
    prints(2, "check kraft --without comit-gate", &["comit-gate", "nearest is commit-gate"]);
    prints(2, "check kraft --claim leader-completness", &["nearest is leader-completeness"]);
    prints(2, "check kraft --grain finest", &["nearest is fine"]);
}

#[test]
fn contradictory_switches_are_refused() {
    prints(2, "check kraft --flaw A01 --without commit-gate", &["--flaw", "--without"]);
    prints(2, "check kraft --without commit-gate --without commit-gate", &["commit-gate", "twice"]);
    ends(2, &["check", "--without", "commit-gate"]);
    ends(2, &["check", "--svg", "x.svg"]);
}

#[test]
fn absurd_resources_are_refused() {
    prints(2, "check kraft --threads 0", &["--threads"]);
    prints(2, "check kraft --memory 1KB", &["--memory", "at least"]);
    prints(2, "check kraft --memory much", &["--memory"]);
    prints(2, "check kraft --time 0s", &["--time"]);
}

#[test]
fn unwritable_output_is_refused_before_the_search() {
    // The search would take seconds and print progress, but only the error appears.
    prints(
        2,
        "check kraft --deep --json /nonexistent/report.json",
        &["/nonexistent/report.json", "cannot be written"],
    );
    prints(2, "check kraft --svg - --html -", &["both write to -"]);
}

#[test]
fn unreadable_or_foreign_start_is_refused() {
    prints(2, "check kraft --from /nonexistent.json", &["--from /nonexistent.json"]);
    let file = scratch("foreign-start").join("state.json");
    fs::write(&file, "{\"no\": \"state\"}").expect("a file");
    contains(&ends(2, &["check", "kraft", "--from", utf8(&file)]), &["not a state of kraft"]);
}

#[test]
fn search_out_of_time_is_incomplete_and_never_a_pass() {
    let text = prints(
        3,
        "check kraft --deep --no-abstraction --search safety --time 1s",
        &["INCOMPLETE", "out of time", "? unknown"],
    );
    assert!(!text.contains("✓ holds"), "{text}");
}

#[test]
fn search_out_of_memory_is_incomplete_and_never_a_pass() {
    let text = prints(
        3,
        "check kraft --deep --search safety --memory 32MiB",
        &["INCOMPLETE", "out of memory", "? unknown"],
    );
    assert!(!text.contains("✓ holds"), "{text}");
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_search_that_spills_finishes_in_memory_that_is_too_small() {
    let directory = scratch("spill");
    let search = ["check", "kraft-voters", "--records", "0", "--no-abstraction", "--memory", "16MiB"];
    contains(&ends(3, &search), &["out of memory", "--spill"]);
    contains(&ends(0, &[&search[..], &["--spill", utf8(&directory)]].concat()), &["1,334,713"]);
    assert_eq!(std::fs::read_dir(&directory).expect("the directory").count(), 0);
    prints(2, "check kraft --spill /proc/none", &["--spill /proc/none", "cannot be written"]);
}

#[cfg(unix)]
#[test]
fn search_interrupted_is_incomplete_and_never_a_pass() {
    // The first search must outlast the wait for a progress line on any machine. This one has 170 million states.
    let check = ["check", "kraft", "--deep", "--no-abstraction", "--threads", "1", "--json", "-"];
    let mut child = piped(&mut command(&check));
    // The first progress line shows that the search has started.
    let mut progress = BufReader::new(child.stderr.take().expect("a pipe"));
    progress.read_line(&mut String::new()).expect("a line of progress");
    let signalled = Command::new("kill").args(["-INT", &child.id().to_string()]).status();
    assert!(signalled.expect("kill runs").success());
    let output = child.wait_with_output().expect("an exit");
    assert_eq!(output.status.code(), Some(3));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let runs = report["runs"].as_array().expect("runs");
    assert_eq!(runs.len(), 1, "what was not begun is not reported");
    assert_eq!((&runs[0]["verdict"], &runs[0]["cut"]), (&"incomplete".into(), &"interrupted".into()));
}

#[test]
fn figure_8_is_found_and_drawn() {
    let directory = scratch("figure-8");
    let (svg, html, json) = (directory.join("f.svg"), directory.join("f.html"), directory.join("f.json"));
    let files = ["--svg", utf8(&svg), "--html", utf8(&html), "--json", utf8(&json)];
    let text = ends(1, &[&["check", "kraft", "--flaw", "A01"][..], &files].concat());
    contains(
        &text,
        &["VIOLATED", "leader-completeness", "Figure 8 (a)", "Figure 8 (b)", "Figure 8 (c)", "Figure 8 (d)"],
    );
    contains(&fs::read_to_string(svg).expect("the picture"), &["<svg", "leader-completeness"]);
    contains(&fs::read_to_string(html).expect("the page"), &["<html", "Figure 8 (d)"]);
    let report: serde_json::Value =
        serde_json::from_str(&fs::read_to_string(json).expect("the report")).expect("JSON");
    let run = &report["runs"][0];
    assert_eq!(run["verdict"], "violated");
    assert_eq!(run["counterexample"]["claim"], "leader-completeness");
}

#[test]
fn state_of_a_counterexample_starts_a_search() {
    let directory = scratch("seeded");
    let report = json(&["check", "kraft", "--flaw", "A01"]);
    let steps = report["runs"][0]["counterexample"]["steps"].as_array().expect("steps").clone();
    let middle = directory.join("middle.json");
    fs::write(&middle, steps[steps.len() / 2]["scene"]["state"].to_string()).expect("a file");
    let seeded = json(&["check", "kraft", "--flaw", "A01", "--from", utf8(&middle)]);
    let rest = seeded["runs"][0]["counterexample"]["steps"].as_array().expect("steps").len();
    // A suffix of a shortest path is a shortest path.
    assert_eq!(rest, steps.len() - steps.len() / 2 - 1);
}

#[test]
fn nothing_to_draw_leaves_no_file() {
    let file = scratch("nothing").join("none.svg");
    let small = ["check", "kraft", "--epochs", "1", "--search", "safety", "--svg", utf8(&file)];
    contains(&ends(0, &small), &["not written", "holds"]);
    assert!(!file.exists());
}

#[test]
fn closed_pipe_is_no_error() {
    let mut child = piped(&mut command(&["flaws"]));
    drop(child.stdout.take());
    let mut complaint = String::new();
    child.stderr.take().expect("a pipe").read_to_string(&mut complaint).expect("UTF-8");
    assert_eq!(child.wait().expect("an exit").code(), Some(0), "{complaint}");
    assert_eq!(complaint, "");
}

#[test]
fn lists_help_completions_and_man_pages_come() {
    prints(0, "--help", &["Exit codes", "check", "flaws", "explore"]);
    prints(0, "check --help", &["--epochs", "--without", "--memory", "Examples"]);
    prints(0, "flaws", &["A01", "B01", "D01"]);
    prints(
        0,
        "models",
        &["zk-election", "zk-controller", "isr", "kraft", "raft", "kraft-voters", "raft-members"],
    );
    prints(0, "models kraft", &["commit-gate", "leader-completeness", "A01"]);
    prints(0, "completions bash", &["highwater"]);
    let directory = scratch("man");
    ends(0, &["man", utf8(&directory)]);
    assert!(directory.join("highwater-check.1").exists());
    ends(2, &["man", "/nonexistent"]);
}

fn orbits_represent_all_states(model: &[&str]) {
    let report = |flag: &str| json(&[&["check", "--search=safety", flag], model].concat())["runs"][0].take();
    let (reduced, full) = (report("--count-states"), report("--no-symmetry"));
    assert!(reduced["unique"].as_u64() < full["unique"].as_u64(), "{model:?}");
    assert_eq!(reduced["represented"], full["unique"], "{model:?}");
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_orbits_represent_the_states_in_other_models_and_with_four_nodes() {
    orbits_represent_all_states(&["kraft", "--nodes=4", "--epochs=1", "--records=1", "--messages=1"]);
    orbits_represent_all_states(&["raft", "--nodes=4", "--epochs=1", "--messages=1"]);
    orbits_represent_all_states(&["zab", "--epochs=1", "--transactions=1"]);
    orbits_represent_all_states(&["zk-election", "--offers=3"]);
    orbits_represent_all_states(&["zk-controller", "--epochs=1", "--faults=1"]);
}

#[test]
fn orbits_represent_the_states_of_the_search_without_symmetry() {
    orbits_represent_all_states(&["kraft", "--epochs=2", "--records=1", "--messages=1"]);
    prints(0, "check kraft --search=safety --epochs=1 --count-states", &["states without symmetry"]);
}

#[test]
fn search_that_holds_takes_one_line_unless_details_are_requested() {
    let output = command(&["check", "isr", "--search", "liveness"]).output().expect("the command runs");
    let brief = String::from_utf8_lossy(&output.stdout);
    assert_eq!(brief.lines().count(), 2, "{brief}");
    contains(&brief, &["holds", "132,029 states", "nodes=2", "1 hold"]);
    prints(
        0,
        "check kraft --epochs 1 --search safety --verbose",
        &["distinct states", "✓ holds  no deadlock"],
    );
}

#[test]
fn what_only_a_specification_has_names_its_command() {
    prints(2, "check transactions", &["`cargo spec transactions`"]);
    prints(2, "check --flaw KAFKA-17754", &["`cargo spec transactions --flaw G02`"]);
    prints(2, "check kraft --flaw assigned-before-revoked", &["`cargo spec groups --flaw assigned-"]);
    prints(2, "check --flaw KIP-447", &["G13 (", "G14 (", "give one"]);
    prints(0, "rules transactions/coordinator/4", &["end-bump", "G02"]);
}

#[test]
fn flaw_is_found_by_its_ticket() {
    prints(1, "check --flaw KAFKA-12619", &["(flaw A02 ", "1 violated"]);
    prints(1, "check kraft-voters --flaw raft-rs#57", &["(flaw F14 "]);
    // E02 of kraft has the same source.
    prints(1, "check kraft-voters --flaw kafka-16530", &["(flaw F09 "]);
    // Its page has "ZOOKEEPER-1154, 1156".
    prints(2, "check kraft --flaw ZOOKEEPER-1156", &["C08", "belongs to zab"]);
    prints(2, "check isr --flaw KIP-903", &["B17 (", "E29 (", "give one"]);
    prints(2, "check --flaw KAFKA-1261", &["no model has this flaw"]);
    prints(1, "conformance --target model --flaw logcabin#44 KH-01", &["--flaw A01"]);
    prints(2, "simulate --flaw KIP-966", &["B20 (", "E20 (", "give one"]);
    prints(0, "simulate --flaw KIP-279 --seed 1 --steps 1", &["seed 1 holds"]);
}
