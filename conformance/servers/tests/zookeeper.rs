//! Runs the suite's cases on real Apache ZooKeeper. `.ci/zookeeper-cases` downloads it and runs this test.
//!
//! `HIGHWATER_ZOOKEEPER_LIB` names the directory of its jars.

#![expect(clippy::print_stdout, reason = "what a test prints is shown if it fails")]

#[path = "plays/cases.rs"]
mod cases;

use std::path::PathBuf;
use std::time::Duration;

use highwater_conformance_servers::Product;

/// All cases together take minutes. A run longer than this is hung.
const WITHIN: Duration = Duration::from_secs(20 * 60);

#[test]
#[ignore = "needs the real ZooKeeper, and root: .ci/zookeeper-cases"]
fn zookeeper_does_as_the_cases_say() {
    let lib = std::env::var_os("HIGHWATER_ZOOKEEPER_LIB").map_or_else(
        || PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/zookeeper/lib")),
        PathBuf::from,
    );
    cases::hold(&Product::ZooKeeper { java: "java".into(), lib }, "", WITHIN);
}
