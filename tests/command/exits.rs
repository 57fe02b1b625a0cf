//! Nodes of a launch file that exit by themselves in a case.

use std::fs;

use crate::support::{contains, ends, scratch, utf8};
use crate::workload::{REFERENCE, START};

const BROKER: &str = "{{program}} broker {{dir}}/server.properties";

const RESTART: &str = "cluster: n1\ntopic: t on n1\n\nproduce t a\nstop n1\nstart n1\nexpect t reads is a";
const START_ONLY: &str = "cluster: n1\ntopic: t on n1\n\nproduce t a";
const WITH_SETTING: &str = "cluster: n1\nconfig: log.segment.bytes=2000000\ntopic: t on n1\n\nproduce t a";

/// Plays a case on brokers whose command begins with this script, and expects the exit code.
fn play(code: i32, script: &str, case: &str) -> String {
    play_with(code, script, "", case)
}

fn play_with(code: i32, script: &str, node_keys: &str, case: &str) -> String {
    assert!(REFERENCE.contains(START));
    let (home, command) = (scratch("home"), format!("command = '''{script}\nexec {BROKER}'''\n{node_keys}"));
    let (file, scenario) = (home.join("mine.toml"), home.join("mine.scenario"));
    fs::write(&file, format!("nodes = [1, 2]\nat_once = 1\n{}", REFERENCE.replace(START, &command)))
        .expect("a launch file");
    fs::write(&scenario, format!("title: mine\n{case}\n")).expect("a scenario");
    ends(code, &["replay", utf8(&scenario), "--target", &format!("launch:{}", utf8(&file))])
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
    let printed = play(1, &at_restart("echo my log is corrupt; exit 7"), RESTART);
    contains(&printed, &["clients/recovery/2", "exit status: 7", "| my log is corrupt"]);
}

#[test]
fn exit_that_the_machine_may_have_caused_is_inconclusive() {
    for script in ["echo Address already in use; exit 1", "kill -KILL $$"] {
        contains(&play(3, &at_restart(script), RESTART), &["n1 exited unexpectedly"]);
    }
}

#[test]
fn node_may_refuse_to_run_after_the_loss_of_its_disk() {
    let script = format!("[ -e restarted ] && exit 1\n{}", at_restart("touch restarted"));
    let case = format!("{RESTART}\nwipe n1\nproduce t b");
    contains(&play(3, &script, &case), &["n1 exited unexpectedly"]);
}

#[test]
fn new_node_may_refuse_to_start_but_not_crash() {
    contains(&play(3, &when_alone("echo too few nodes; exit 2"), START_ONLY), &["n1 exited unexpectedly"]);
    for crash in [
        "ulimit -c 0; kill -ABRT $$",
        "echo thread main panicked at src/main.rs:1:1; exit 101",
        "echo panic: runtime error; exit 2",
    ] {
        contains(
            &play(1, &when_alone(crash), WITH_SETTING),
            &["clients/recovery/2", "n1 exited unexpectedly"],
        );
    }
}

#[test]
fn new_node_that_exits_once_it_is_ready_fails_unless_it_got_settings() {
    let script = when_alone("until [ -e {{dir}}/ready ]; do sleep 0.05; done; exit 2");
    let ready = "ready = { command = 'touch {{dir}}/ready' }";
    contains(&play_with(1, &script, ready, START_ONLY), &["clients/recovery/2", "exit status: 2"]);
    contains(&play_with(3, &script, ready, WITH_SETTING), &["exit status: 2"]);
}
