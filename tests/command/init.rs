//! `highwater conformance init`: the files that it writes work with the commands that it prints.

use std::fs;

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{command, contains, ends, fed, scratch, text, utf8};

/// Writes a starter, runs the printed commands with `selection` added to the last, and returns what they print.
fn try_as_printed(directory: &Path, flags: &[&str], selection: &str) -> String {
    let printed = ends(0, &[&["conformance", "init", utf8(directory)], flags].concat());
    let commands: Vec<&str> = printed.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    let binaries = Path::new(env!("CARGO_BIN_EXE_highwater")).parent().unwrap();
    let output = Command::new("sh")
        .args(["-ec", &format!("{} {selection}", commands.join("\n"))])
        .env("PATH", format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap()))
        .output()
        .unwrap();
    assert!(output.status.success(), "{commands:?}\n{}", text(&output));
    text(&output)
}

#[test]
#[ignore = "needs Go, Java, Maven and Python: .ci/adapters"]
fn adapters_in_every_language_pass_as_they_are_written() {
    for language in ["python", "go", "java", "rust"] {
        let directory = scratch(&format!("my {language} raft"));
        let flags = |kind| ["--kind", kind, "--language", language];
        let core = try_as_printed(&directory, &flags("raft-core"), "written");
        contains(&core, &["pass          KH-01", ": holds"]);
        // The second build reuses the first one's dependencies.
        for entry in fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path()) {
            match entry.file_name().and_then(|name| name.to_str()) {
                Some("target" | "Cargo.lock") => {}
                _ if entry.is_dir() => fs::remove_dir_all(entry).unwrap(),
                _ => fs::remove_file(entry).unwrap(),
            }
        }
        contains(&try_as_printed(&directory, &flags("raft-library"), "LV-01 LV-05"), &["2 pass: holds"]);
    }
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_launch_files_pass_as_they_are_written() {
    for (kind, case) in [("kafka-broker", "IC-01"), ("zookeeper-service", "ZE-01")] {
        contains(&try_as_printed(&scratch(kind), &["--kind", kind], case), &["1 pass: holds"]);
    }
}

/// Writes the starter of a Python library, with one line replaced, and runs the suite on it.
fn python_library_with(line: &str, replacement: &str, flags: &[&str]) -> (PathBuf, String) {
    let directory = scratch("changed");
    ends(0, &["conformance", "init", utf8(&directory), "--kind", "raft-library", "--language", "python"]);
    let adapter = fs::read_to_string(directory.join("adapter.py")).unwrap();
    assert!(adapter.contains(line));
    fs::write(directory.join("adapter.py"), adapter.replace(line, replacement)).unwrap();
    let mut suite = command(&["conformance", "--target", "exec:python3 adapter.py"]);
    let output = text(&suite.args(flags).current_dir(&directory).output().unwrap());
    (directory, output)
}

#[test]
fn exception_in_an_adapter_is_named_and_no_violation() {
    let (_, output) = python_library_with("self.cuts.clear()", "raise KeyError('oops')", &["LV-01"]);
    contains(&output, &["KeyError('oops')", "1 inconclusive: incomplete"]);
}

#[test]
fn failure_that_does_not_replay_is_drawn_as_it_happened() {
    let line = "leads, term = self.running[name].status()  # YOURS";
    let once = r#"
        if name == "n2" and len(self.applied[name]) > 1 and not __import__("os").path.exists("once"):
            open("once", "w").close()
            self.applied[name][0] = "forged""#;
    let flags = ["search-quorums", "--shrink-runs", "0", "--svg", "failure.svg"];
    let (directory, output) = python_library_with(line, &format!("{line}{once}"), &flags);
    contains(&output, &["FAIL  search-quorums", "but not when it was replayed", "draw it"]);
    contains(&fs::read_to_string(directory.join("failure.svg")).unwrap(), &["forged"]);
}

#[test]
fn asks_for_what_is_not_given() {
    let directory = scratch("asked");
    let output = fed(command(&["conformance", "init"]).current_dir(&directory), "4\r\nGo\r\n");
    contains(
        &text(&output),
        &["What do you want to test?", "In which language?", "Wrote adapter.go, toy_library.go"],
    );
    assert!(directory.join("go.mod").is_file());
    contains(&ends(2, &["conformance", "init", utf8(&directory)]), &["no answer", "--kind kafka-broker|"]);
}

#[test]
fn writes_nothing_if_a_file_exists() {
    let directory = scratch("taken");
    fs::write(directory.join("Cargo.toml"), "mine").unwrap();
    let refusal =
        ends(2, &["conformance", "init", "--kind", "raft-core", "--language", "rust", utf8(&directory)]);
    contains(&refusal, &["Cargo.toml exists, so nothing was written"]);
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    assert_eq!(fs::read_to_string(directory.join("Cargo.toml")).unwrap(), "mine");
}
