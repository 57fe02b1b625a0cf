//! The release build has none of the historic bugs that `cargo test` builds in, and says how to get a build
//! with them.

use crate::cargo::cargo;

/// Checks that `cargo run --release --` rejects these arguments.
fn refused(arguments: &[&str]) {
    let output =
        cargo().args(["run", "--release", "--quiet", "--"]).args(arguments).output().expect("cargo runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{arguments:?}: {said}");
    assert!(said.contains("cargo build --release --features flaws"), "{arguments:?}: {said}");
}

#[test]
#[ignore = "builds what ships: .ci/run"]
fn flaws_are_refused_with_the_command_that_builds_them() {
    refused(&["simulate", "--flaw", "A01", "--seed", "1"]);
    refused(&["conformance", "--kill-matrix"]);
    refused(&["conformance", "--target", "reference", "--flaw", "A01"]);
}
