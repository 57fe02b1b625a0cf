//! The workloads of the target `reference`, on whole servers in virtual time.

use std::fs;

use crate::support::{command, contains, prints, scratch, text};

/// Runs one small cluster for a short time. Returns what was printed, and its history.
fn run(code: i32, protocol: &str, flags: &str) -> (String, String) {
    let home = scratch("home");
    let line = format!("conformance --target reference workload-{protocol} --histories . {flags}");
    let output = command(&line.split(' ').collect::<Vec<_>>()).current_dir(&home).output().expect("it runs");
    assert_eq!(output.status.code(), Some(code), "{}", text(&output));
    let history = fs::read_to_string(home.join(format!("highwater-{protocol}-seed-1.jsonl")));
    (text(&output), history.expect("a history"))
}

/// Returns the history.
fn repeats(protocol: &str, flags: &str) -> String {
    let [first, second] = [1, 2].map(|threads| run(0, protocol, &format!("{flags} --threads {threads}")).1);
    let difference = first.lines().zip(second.lines()).find(|(first, second)| first != second);
    assert!(first == second, "see the rules in reference/net/src/simulation/mod.rs: {difference:#?}");
    first
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_seed_repeats_a_history_with_groups_and_transactions() {
    contains(
        &repeats("kafka", "--nodes 1 --workload-time 1s"),
        &["offset-commit", "commit-txn", "consumer-group-heartbeat"],
    );
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_seed_repeats_the_history_of_an_ensemble() {
    contains(&repeats("zookeeper", "--nodes 2 --workload-time 1s"), &["multi"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_ensembles_get_observers_and_torn_writes() {
    contains(&run(0, "zookeeper", "--nodes 4 --workload-time 1s").1, &["4 nodes, 3 voters"]);
    contains(&run(0, "zookeeper", "--nodes 1 --workload-time 20s").1, &["end in a torn write"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_flaw_of_the_group_coordinator_fails_the_reference() {
    let (printed, _) = run(1, "kafka", "--nodes 1 --workload-time 3s --flaw G18");
    contains(&printed, &["accepted", "--target reference --flaw G18 --seed 1"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_brokers_take_writes_without_their_dedicated_controllers() {
    let (_, history) =
        run(0, "kafka", "--dedicated-controllers --workload-time 20s --sequence lost-controllers");
    contains(&history, &["6 nodes, 3 voters that are only controllers", r#""client":"outage-"#]);
}

#[test]
fn dedicated_controllers_need_enough_kafka_nodes() {
    let line = "conformance --target reference --dedicated-controllers";
    prints(2, &format!("{line} workload-kafka --nodes 3"), &["found 3 nodes, expected at least 6"]);
    prints(2, &format!("{line} workload-zookeeper"), &["only Kafka has them"]);
    prints(2, &format!("{line} KH"), &["--dedicated-controllers: no workload is selected"]);
}

#[test]
fn dedicated_controllers_are_refused_before_any_server_starts() {
    let line = "conformance --dedicated-controllers --target";
    prints(2, &format!("{line} reference-tcp --nodes 3"), &["found 3 nodes, expected at least 6"]);
    prints(2, &format!("{line} coordination-tcp"), &["does not start Kafka nodes for this target"]);
}

#[test]
fn flaw_that_the_servers_lack_is_no_pass() {
    prints(3, "simulate workload kafka --flaw A01", &["no flaw A01 in these servers"]);
    prints(3, "simulate workload zookeeper --flaw G18", &["no flaw G18 in these servers"]);
    prints(2, "simulate workload kafka --flaw G99", &["no flaw G99"]);
}

#[test]
fn mistaken_flags_are_refused_with_the_fix() {
    prints(2, "simulate --flaw G18", &["highwater simulate workload kafka --flaw G18"]);
    prints(2, "simulate workload raft", &["kafka, zookeeper"]);
    prints(2, "simulate workload kafka --trace", &["--seed N"]);
    prints(2, "simulate workload kafka --seeds 5000000000", &["expected at most"]);
}

#[test]
fn only_chosen_sequences_are_drawn_and_each_must_be_played() {
    let (printed, history) =
        run(3, "zookeeper", "--nodes 1 --workload-time 5s --sequence torn-write,minority");
    contains(&printed, &["--sequence minority was not played", "not chosen with --sequence"]);
    assert!(history.matches("end in a torn write").count() > 2 && !history.contains(r#""pause""#));
}

#[test]
fn excluded_sequences_are_not_drawn_and_are_reported() {
    let flags = "--nodes 1 --workload-time 5s --except-sequence quick-restart,failover,outage,clean-restart";
    let (printed, history) = run(0, "zookeeper", flags);
    contains(&printed, &["clean-restart, failover, outage, quick-restart (excluded with --except-sequence)"]);
    assert!(history.matches("end in a torn write").count() > 2 && !history.contains(r#""pause""#));
}

#[test]
fn run_that_excludes_every_sequence_is_inconclusive() {
    let all = "quick-restart,failover,outage,clean-restart,torn-write";
    let (printed, _) = run(3, "zookeeper", &format!("--nodes 1 --workload-time 5s --except-sequence {all}"));
    contains(&printed, &["no sequence of faults was played; name fewer in --except-sequence"]);
}

#[test]
fn sequences_are_either_chosen_or_excluded_and_only_for_a_workload() {
    let line = "conformance --target reference --except-sequence outage";
    prints(2, &format!("{line} workload --sequence failover"), &["cannot be used with"]);
    prints(2, &format!("{line} KH"), &["--except-sequence: no workload is selected"]);
    prints(2, &format!("{line}s workload"), &["'outages'", "pending-shrink"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_brokers_give_up_a_stalled_connection() {
    let (printed, history) = run(0, "kafka", "--nodes 2 --workload-time 1s --sequence stalled-connection");
    contains(&history, &["watch BrokerHeartbeat request", "watch Fetch response", "watch Fetch request"]);
    // These come after the history has ended. The report names any that were not played to their end.
    for name in ["stalled-forwarding", "stalled-producer-ids", "stalled-restarts"] {
        assert!(!printed.contains(name), "{printed}");
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_brokers_recover_with_stalled_connections() {
    let (_, history) = run(0, "kafka", "--nodes 3 --workload-time 30s --sequence stalled-recovery");
    contains(&history, &["hold Vote response", "hold BrokerRegistration response"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_ensemble_needs_its_deposed_leader() {
    let (_, history) = run(0, "zookeeper", "--nodes 3 --workload-time 1s --sequence needed-controller");
    let faults = history.lines().filter_map(|line| {
        ["cut", "kill", "heal"].into_iter().find(|it| line.contains(&format!("\"{it}\"")))
    });
    assert_eq!(Vec::from_iter(faults.take(3)), ["cut", "kill", "heal"]);
}
