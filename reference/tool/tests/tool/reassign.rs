//! `reassign` on a broker with two log directories.

use std::fs;
use std::time::{Duration, Instant};

use crate::broker::Broker;

const TWO: &str = "log.dirs=HOME/a,HOME/b/";

#[test]
fn move_between_directories_is_throttled_cancelled_and_resumed() {
    let home = tempfile::tempdir().unwrap();
    let (at, broker) = (|name: &str| home.path().join(name), Broker::start_with(home.path(), TWO).unwrap());
    for (file, directory) in [("move", at("b/")), ("absent", at("c")), ("relative", "b".into())] {
        let item =
            serde_json::json!({"topic": "t", "partition": 0, "replicas": [1], "log_dirs": [directory]});
        fs::write(at(file), serde_json::json!({"partitions": [item]}).to_string()).unwrap();
    }
    broker.run("topics --create --topic t");
    let records = "x".repeat(9999) + "\n";
    broker.feed("produce --topic t", records.as_bytes());
    for (rest, why) in [
        ("--reassignment-json-file HOME/absent", "has no log directory"),
        ("--reassignment-json-file HOME/relative", "absolute path"),
        ("--drain 7", "Unknown broker id 7"),
    ] {
        let refusal = broker.refusal(&format!("reassign --execute {rest}"));
        assert!(refusal.contains(why), "{refusal}");
    }
    let run = |broker: &Broker, action: &str| {
        broker.run(&format!("reassign --reassignment-json-file HOME/move {action}"))
    };
    let slowly = "--execute --replica-alter-log-dirs-throttle 1";
    assert!(run(&broker, slowly).contains(&format!("\"log_dirs\":[{:?}]", at("a"))), "the rollback");
    assert!(run(&broker, "--cancel").contains("cancelled the move of replica t-0-1"));
    assert!(run(&broker, "--verify").contains("is not being moved"));
    run(&broker, slowly);
    broker.stop();

    let broker = Broker::start_with(home.path(), TWO).unwrap();
    let status = run(&broker, "--verify");
    assert!(status.contains("t-0-1 is still in progress") && !status.contains("Clearing"), "{status}");
    run(&broker, "--execute --additional --replica-alter-log-dirs-throttle 1000000");
    let deadline = Instant::now() + Duration::from_secs(60);
    while !run(&broker, "--verify").contains("t-0-1 completed successfully") {
        assert!(Instant::now() < deadline, "the move does not complete");
    }
    assert!(!broker.run("configs --describe --broker 1").contains("log.dirs.io"));
    assert_eq!(broker.run("consume --topic t --partition 0 --offset 0 --max-messages 1"), records);
    broker.stop();
    assert!(at("b/t-0").exists() && !at("a/t-0").exists());
}
