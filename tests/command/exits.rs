//! Nodes of a launch file that exit by themselves in a case.

use std::fs;
use std::process::Output;

use crate::support::{command, contains, scratch, text};
use crate::workload::{REFERENCE, START};

const BROKER: &str = "{{program}} broker {{dir}}/server.properties";
const CLAUSE: &str = "clients/recovery/2";

const RESTART: &str = "cluster: n1\ntopic: t on n1\n\nproduce t a\nstop n1\nstart n1\nexpect t reads is a";
const START_ONLY: &str = "cluster: n1\ntopic: t on n1\n\nproduce t a";
const WITH_SETTING: &str = "cluster: n1\nconfig: log.segment.bytes=2000000\ntopic: t on n1\n\nproduce t a";

/// Plays a case on brokers whose command begins with this script.
fn play(script: &str, node_keys: &str, case: &str) -> Output {
    assert!(REFERENCE.contains(START));
    let node = REFERENCE.replace(START, &format!("command = '''{script}\nexec {BROKER}'''\n{node_keys}"));
    let home = scratch("home");
    fs::write(home.join("mine.toml"), format!("nodes = [1, 2]\nat_once = 1\n{node}")).expect("a launch file");
    fs::write(home.join("mine.scenario"), format!("title: mine\n{case}\n")).expect("a scenario");
    let mut replay = command(&["replay", "mine.scenario", "--target", "launch:mine.toml"]);
    replay.current_dir(home).output().expect("the command runs")
}

/// Other tests may overload the machine. The violation is then reported without a verdict.
fn violates(output: &Output) {
    let printed = text(output);
    let code = if printed.contains("the machine was too slow") { 3 } else { 1 };
    assert_eq!(output.status.code(), Some(code), "{printed}");
    contains(&printed, &["n1 exited unexpectedly", CLAUSE]);
    assert!(!printed.contains('⏎'), "the lines of the log are joined: {printed}");
}

fn is_excused(output: &Output) {
    let printed = text(output);
    assert_eq!(output.status.code(), Some(3), "{printed}");
    assert!(printed.contains("n1 exited unexpectedly") && !printed.contains(CLAUSE), "{printed}");
}

fn at_restart(script: &str) -> String {
    format!("mkdir {{{{dir}}}}/started 2> /dev/null || {{ {script}; }}")
}

/// The first cluster has two nodes, and starts.
fn when_alone(script: &str) -> String {
    format!("if [ {{{{nodes}}}} = 1 ]; then {script}; fi")
}

#[test]
fn exit_in_a_case_is_a_violation() {
    let output = play(&at_restart("echo my log is corrupt; exit 7"), "", RESTART);
    violates(&output);
    contains(&text(&output), &["exit status: 7", "| my log is corrupt"]);
}

#[test]
fn exit_that_the_machine_may_have_caused_is_inconclusive() {
    for script in ["echo Address already in use; exit 1", "kill -KILL $$"] {
        is_excused(&play(&at_restart(script), "", RESTART));
    }
}

#[test]
fn node_may_refuse_to_run_after_the_loss_of_its_disk() {
    let script = format!("[ -e restarted ] && exit 1\n{}", at_restart("touch restarted"));
    is_excused(&play(&script, "", &format!("{RESTART}\nwipe n1\nproduce t b")));
}

#[test]
fn new_node_may_refuse_to_start_but_not_crash() {
    is_excused(&play(&when_alone("echo too few nodes; exit 2"), "", START_ONLY));
    for crash in [
        "ulimit -c 0; kill -ABRT $$",
        "echo thread main panicked at src/main.rs:1:1; exit 101",
        "echo panic: runtime error; exit 2",
    ] {
        violates(&play(&when_alone(crash), "", WITH_SETTING));
    }
}

#[test]
fn panic_that_names_a_given_setting_is_a_refusal() {
    let rust = "echo thread main panicked at src/main.rs:1:1:; echo unknown key log.segment.bytes";
    for refusal in [
        format!("{rust}; exit 101"),
        format!("{rust}; ulimit -c 0; kill -ABRT $$"),
        "echo panic: unknown key log.segment.bytes; exit 2".to_owned(),
    ] {
        is_excused(&play(&when_alone(&refusal), "", WITH_SETTING));
    }
    let crash = "echo using log.segment.bytes; echo panic: runtime error; exit 2";
    violates(&play(&when_alone(crash), "", WITH_SETTING));
}

#[test]
fn new_node_that_exits_once_it_is_ready_fails_unless_it_got_settings() {
    let script = when_alone("until [ -e {{dir}}/ready ]; do sleep 0.05; done; exit 2");
    let ready = "ready = { command = 'touch {{dir}}/ready' }";
    violates(&play(&script, ready, START_ONLY));
    is_excused(&play(&script, ready, WITH_SETTING));
}
