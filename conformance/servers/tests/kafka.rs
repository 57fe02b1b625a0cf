//! Runs the plays and the suite's cases on real Apache Kafka. `.ci/kafka-cases` downloads it and runs this
//! test.
//!
//! `HIGHWATER_KAFKA_LIB` names the directory of its jars.

#![expect(clippy::print_stdout, reason = "what a test prints is shown if it fails")]

mod plays;

use std::path::PathBuf;
use std::time::Duration;

use highwater_conformance_servers::{Product, Started};

/// All cases together take at most 15 minutes on a mostly idle machine. A run longer than this is hung.
const WITHIN: Duration = Duration::from_secs(30 * 60);

/// The known violations of Kafka 4.3.1.
const EXPECTED_FAILURES: &str = include_str!("../kafka-4.3.1.expected-failures");

fn product() -> Product {
    let lib = std::env::var_os("HIGHWATER_KAFKA_LIB").map_or_else(
        || PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/kafka/lib")),
        PathBuf::from,
    );
    Product::Kafka { java: "java".into(), lib }
}

/// A single test, so that only one cluster runs at a time.
#[test]
#[ignore = "needs the real Kafka, and root: .ci/kafka-cases"]
fn kafka_does_as_the_plays_and_the_cases_say() {
    let mut kafka = Started::new(product()).unwrap_or_else(|fault| panic!("{fault}"));
    assert_eq!(kafka.unlinked(), None, "links cannot be cut; `.ci/kafka-cases` sees to it");
    plays::records_that_are_written_are_read(&mut kafka);
    plays::leader_that_is_killed_is_followed_and_comes_back(&mut kafka);
    plays::too_few_in_sync_replicas_refuse_and_commit_nothing(&mut kafka);
    plays::leader_that_stands_still_is_replaced_and_follows(&mut kafka);
    plays::controller_that_is_killed_is_followed(&mut kafka);
    plays::disk_that_is_lost_is_filled_again(&mut kafka);
    plays::follower_that_is_not_heard_leaves_the_isr_until_healed(&mut kafka);
    drop(kafka);
    plays::cases::hold(&product(), EXPECTED_FAILURES, WITHIN);
}
