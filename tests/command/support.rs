//! Runs the command and checks its output.

use serde_json::Value;

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

pub(crate) fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
    command.args(arguments);
    command
}

/// Both streams, standard output first.
pub(crate) fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// Runs the command, which must exit with `code`, and returns what it printed on both streams.
pub(crate) fn ends(code: i32, arguments: &[&str]) -> String {
    let output = command(arguments).output().expect("the command runs");
    assert_eq!(output.status.code(), Some(code), "highwater {arguments:?}\n{}", text(&output));
    text(&output)
}

/// Runs a command line, split at spaces. It must exit with `code`, and print each of `parts`.
pub(crate) fn prints(code: i32, line: &str, parts: &[&str]) -> String {
    let printed = ends(code, &line.split(' ').collect::<Vec<_>>());
    contains(&printed, parts);
    printed
}

/// Starts the command with a pipe for each stream.
pub(crate) fn piped(command: &mut Command) -> Child {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command runs")
}

/// Runs the command with this input.
pub(crate) fn fed(command: &mut Command, input: &str) -> Output {
    let mut child = piped(command);
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");
    child.wait_with_output().expect("an exit")
}

/// Runs the command with `--json -`. Nothing but JSON may be on standard output.
pub(crate) fn json(arguments: &[&str]) -> Value {
    let output = command(arguments).args(["--json", "-"]).output().expect("the command runs");
    serde_json::from_slice(&output.stdout).expect("JSON alone")
}

pub(crate) fn contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

/// A scratch directory private to this test.
pub(crate) fn scratch(name: &str) -> PathBuf {
    let test = std::thread::current().name().unwrap_or_default().replace("::", "-");
    let directory = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(test).join(name);
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(&directory).expect("a scratch directory");
    directory
}

pub(crate) fn utf8(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}
