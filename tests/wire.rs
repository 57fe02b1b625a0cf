//! The suite's `reference-tcp` target: real processes of this command, reached over sockets.
//!
//! The full set of cluster cases, which cuts links, is ignored unless `.ci/wire-cases` runs it.

#![expect(clippy::print_stdout, reason = "what a test prints is shown if it fails")]

#[path = "../conformance/servers/tests/plays/mod.rs"]
mod plays;

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use highwater_conformance_servers::{Product, Reached, Started};
use highwater_conformance_suite::targets::{Builder, Capability};

fn reference() -> Started {
    let program = env!("CARGO_BIN_EXE_highwater").into();
    Started::new(Product::Reference { program }).unwrap_or_else(|fault| panic!("{fault}"))
}

fn play(play: impl FnOnce(&mut dyn Builder)) {
    play(&mut reference());
}

#[test]
fn records_that_are_written_are_read() {
    play(plays::records_that_are_written_are_read);
}

#[test]
fn cluster_that_others_started_is_read_and_written_and_spared() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
    command.args(["cluster", "--nodes", "3", "--dir"]).arg(directory.path());
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    let mut cluster = command.stderr(Stdio::null()).spawn().expect("it starts");
    // Each line is the address of a broker that is serving.
    let lines = BufReader::new(cluster.stdout.take().expect("its output")).lines();
    let places: Result<Vec<String>, _> = lines.take(3).collect();
    let places = places.expect("addresses").join(",");
    let outcome = std::panic::catch_unwind(|| {
        let mut reached = Reached::new(&places).unwrap_or_else(|fault| panic!("{fault}"));
        assert_eq!(reached.name(), format!("kafka:{places}"));
        assert!(!reached.capabilities().contains(&Capability::Processes));
        plays::records_that_are_written_are_read(&mut reached);
        // The first run cleaned up after itself, so it can be repeated.
        plays::records_that_are_written_are_read(&mut reached);
    });
    // The nodes exit with their parent.
    cluster.kill().expect("killed");
    cluster.wait().expect("its end");
    outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

#[test]
fn leader_that_is_killed_is_followed_and_comes_back() {
    play(plays::leader_that_is_killed_is_followed_and_comes_back);
}

#[test]
fn too_few_in_sync_replicas_refuse_and_commit_nothing() {
    play(plays::too_few_in_sync_replicas_refuse_and_commit_nothing);
}

#[test]
fn leader_that_stands_still_is_replaced_and_follows() {
    play(plays::leader_that_stands_still_is_replaced_and_follows);
}

#[test]
fn controller_that_is_killed_is_followed() {
    play(plays::controller_that_is_killed_is_followed);
}

#[test]
fn disk_that_is_lost_is_filled_again() {
    play(plays::disk_that_is_lost_is_filled_again);
}

#[test]
fn follower_that_is_not_heard_leaves_the_isr_until_healed() {
    let mut reference = reference();
    if let Some(obstacle) = reference.unlinked() {
        println!("SKIPPED: links cannot be cut: {obstacle}");
        return;
    }
    plays::follower_that_is_not_heard_leaves_the_isr_until_healed(&mut reference);
}

/// All cases take about a minute on an idle machine, so exceeding this means a hang.
const WITHIN: std::time::Duration = std::time::Duration::from_secs(15 * 60);

#[test]
#[ignore = "takes minutes and needs root: .ci/wire-cases"]
fn reference_does_as_the_cases_say() {
    plays::cases::hold(&Product::Reference { program: env!("CARGO_BIN_EXE_highwater").into() }, "", WITHIN);
}

#[test]
#[ignore = "starts two ensembles: .ci/wire-cases"]
fn coordination_service_passes_the_cases_of_requests() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
    let output =
        command.args(["conformance", "--target", "coordination-tcp", "ZR"]).output().expect("it runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && !printed.contains("skip"), "{printed}");
}
