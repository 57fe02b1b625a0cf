//! `check` across several processes and from checkpoints, from a user's point of view.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::support::{command, contains, ends, scratch, text};

fn highwater(arguments: &[&str]) -> Command {
    let mut command = command(&["check"]);
    command.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// The report on standard output, without the fields that depend on the machine or the processes.
fn report(code: i32, arguments: &[&str]) -> Value {
    let output = highwater(arguments).args(["--json", "-"]).output().expect("the command runs");
    assert_eq!(output.status.code(), Some(code), "{arguments:?}\n{}", text(&output));
    let mut report: Value = serde_json::from_slice(&output.stdout).expect("JSON alone");
    for varies in ["seconds", "memory_bytes_peak"] {
        report["runs"][0][varies].take();
    }
    report
}

/// A search that takes a few seconds.
const SEARCH: [&str; 5] = ["kraft", "--epochs", "3", "--messages", "1"];

#[test]
fn counterexample_is_the_same_in_several_processes() {
    let alone = report(1, &["kraft", "--flaw", "A01"]);
    assert_eq!(report(1, &["kraft", "--flaw", "A01", "--processes", "3"]), alone);
}

/// The children of a process.
fn children(parent: u32) -> Vec<u32> {
    let stat = |pid: u32| fs::read_to_string(format!("/proc/{pid}/stat")).ok();
    let parent_of = |pid: u32| stat(pid)?.rsplit_once(')')?.1.split_whitespace().nth(1)?.parse::<u32>().ok();
    let entries = fs::read_dir("/proc").expect("Linux").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    pids.filter(|pid| parent_of(*pid) == Some(parent)).collect()
}

fn kill(pid: u32) {
    assert!(Command::new("kill").args(["-KILL", &pid.to_string()]).status().expect("kill runs").success());
}

/// Reads the search's standard error until it reports a checkpoint.
fn after_a_checkpoint(search: &mut Child) -> BufReader<std::process::ChildStderr> {
    let mut said = BufReader::new(search.stderr.take().expect("a pipe"));
    let mut line = String::new();
    while !line.contains("checkpoint after level") {
        line.clear();
        assert_ne!(said.read_line(&mut line).expect("text"), 0, "it ended before it had a checkpoint");
    }
    said
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_search_whose_process_was_killed_goes_on_from_the_checkpoint() {
    let directory = scratch("killed");
    let path = directory.to_str().expect("UTF-8");
    let saving =
        [&SEARCH[..], &["--search", "safety", "--checkpoint", path, "--checkpoint-every", "0s"]].concat();
    let mut search = highwater(&saving).args(["--processes", "3"]).spawn().expect("the command runs");
    let mut said = after_a_checkpoint(&mut search);
    let victims = children(search.id());
    assert_eq!(victims.len(), 2);
    kill(victims[1]);
    let mut rest = String::new();
    said.read_to_string(&mut rest).expect("text");
    let output = search.wait_with_output().expect("an exit");
    let text = format!("{}{rest}", text(&output));
    assert_eq!(output.status.code(), Some(3), "{text}");
    assert!(text.contains("process 2 (127.0.0.1:") && text.contains("was lost"), "{text}");
    assert!(text.contains("add --resume to the same command to continue after level"), "{text}");

    let alone = report(0, &[&SEARCH[..], &["--search", "safety"]].concat());
    let resumed = [&saving[..], &["--resume"]].concat();
    assert_eq!(report(0, &resumed), alone, "one process goes on where three were");
}

#[test]
fn search_without_a_rule_resumes_at_the_default_bounds_of_its_checkpoint() {
    let directory = scratch("without");
    let path = directory.to_str().expect("UTF-8");
    let saving = ["kraft-voters", "--without=own-epoch-commit", "--checkpoint", path];
    let mut search =
        highwater(&saving).args(["--records=0", "--checkpoint-every=0s"]).spawn().expect("the command runs");
    let said = after_a_checkpoint(&mut search);
    kill(search.id());
    drop(said);
    search.wait().expect("an exit");
    contains(&ends(3, &[&["check"], &saving[..], &["--resume", "--time=1ms"]].concat()), &["INCOMPLETE"]);
}

#[test]
fn checkpoint_in_the_way_is_refused() {
    let directory = scratch("in-the-way");
    let path = directory.to_str().expect("UTF-8");
    let saving =
        [&SEARCH[..], &["--search", "safety", "--checkpoint", path, "--checkpoint-every", "0s"]].concat();
    let mut search = highwater(&saving).spawn().expect("the command runs");
    let said = after_a_checkpoint(&mut search);
    kill(search.id());
    drop(said);
    search.wait().expect("an exit");
    let refused =
        |arguments: &[&str], reasons: &[&str]| contains(&ends(2, &[&["check"], arguments].concat()), reasons);
    refused(&saving, &["has a checkpoint", "--resume"]);
    refused(
        &[&saving[..], &["--resume", "--records", "1"]].concat(),
        &["to a different search", "--records"],
    );
    refused(&["raft", "--checkpoint", path, "--resume", "--search", "safety"], &["to a different search"]);
}

#[test]
fn processes_with_different_arguments_refuse_each_other() {
    let directory = scratch("different");
    let hosts = directory.join("hosts");
    let mut reserved = highwater_ports::Reservations::default();
    let ports = [(); 2].map(|()| reserved.any().expect("a free port"));
    let [one, other] = ports.map(|port| format!("127.0.0.1:{port}"));
    fs::write(&hosts, format!("# two of them\n{one}\n{other} # here\n")).expect("a file");
    let start = |index: &str, epochs: &str| {
        let hosts = hosts.to_str().expect("UTF-8");
        highwater(&["kraft", "--epochs", epochs, "--hosts", hosts, "--process", index])
            .spawn()
            .expect("the command runs")
    };
    let searches = [start("0", "3"), start("1", "4")];
    for (search, (here, there)) in searches.into_iter().zip([(3, 4), (4, 3)]) {
        let output = search.wait_with_output().expect("an exit");
        assert_eq!(output.status.code(), Some(2), "{}", text(&output));
        contains(&text(&output), &[&format!("--epochs is {there} there and {here} here")]);
    }
}

#[test]
fn senseless_sharing_is_refused() {
    let directory = scratch("senseless");
    let hosts = directory.join("hosts");
    let path = hosts.to_str().expect("UTF-8").to_owned();
    let refused = |content: &str, arguments: &[&str], reason: &str| {
        fs::write(&hosts, content).expect("a file");
        contains(&ends(2, &[&["check"], arguments].concat()), &[reason]);
    };
    let with = ["kraft", "--hosts", &path, "--process", "2"];
    refused("127.0.0.1:7000\n", &with, "has 1 processes");
    refused("127.0.0.1\n", &with, "line 1: 127.0.0.1 is not HOST:PORT");
    refused("a:7000\na:7000\n", &with, "is listed twice");
    refused("\n", &with, "lists no hosts");
    refused("", &["kraft", "--hosts", &path], "--process");
    refused("", &["--processes", "2"], "MODEL");
    refused("", &["kraft", "--processes", "2", "--search", "liveness"], "liveness");
    refused("", &["kraft", "--resume"], "--checkpoint");
    refused("127.0.0.1:9\n127.0.0.1:0\n", &["kraft", "--hosts", &path, "--process", "0"], "is not HOST:PORT");
}
