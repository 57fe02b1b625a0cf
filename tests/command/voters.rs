//! Settings and formatting for dynamic voters. The manual's page and `.ci/voters` run the servers.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::{contains, ends, scratch, utf8};

const DIRECTORIES: [&str; 2] = ["JEXY6aqzQY-32P5TStzaFg", "MvDxzVmcRsaTz33bUuRU6A"];

/// Writes a controller's property file, with its data in `data` next to it. Later lines win.
fn properties(more: &str) -> PathBuf {
    let home = scratch("node");
    let text = format!(
        "process.roles=controller\nnode.id=2\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
         listeners=CONTROLLER://localhost:9094\ncontroller.listener.names=CONTROLLER\nlog.dirs={}\n{more}",
        home.join("data").display()
    );
    fs::write(home.join("node.properties"), text).unwrap();
    home.join("node.properties")
}

fn format(code: i32, file: &Path, flags: &str) -> String {
    let mut words = vec!["storage", "format", "-t", "cluster", "-c", utf8(file)];
    words.extend(flags.split_whitespace());
    ends(code, &words)
}

#[test]
fn initial_controllers_go_into_the_first_snapshot_once() {
    let (file, [one, two]) = (properties(""), DIRECTORIES);
    format(0, &file, &format!("--initial-controllers 1@[::1]:9093:{one},2@localhost:9094:{two}"));
    let data = file.with_file_name("data");
    contains(&fs::read_to_string(data.join("meta.properties")).unwrap(), &[&format!("directory.id={two}")]);
    let snapshot = data.join("__cluster_metadata-0/00000000000000000000-0000000000.checkpoint");
    let dump = || ends(0, &["dump-log", "--cluster-metadata-decoder", "--files", utf8(&snapshot)]);
    let before = dump();
    contains(&before, &["KRaftVersion", one, "\"::1\"", two, "9094"]);

    contains(&format(1, &file, "--standalone"), &["is already formatted"]);
    format(0, &file, "--standalone --ignore-formatted");
    assert_eq!(dump(), before);
}

#[test]
fn wrong_settings_and_flags_are_refused_with_the_cure() {
    let [one, two] = DIRECTORIES;
    let broker = "process.roles=broker\nlisteners=PLAINTEXT://localhost:9092\n";
    for (more, flags, code, output) in [
        ("", "", 1, "you must specify one of the following: --standalone"),
        ("", "--standalone -N", 2, "cannot be used with"),
        ("", "-I 2@localhost:9094", 1, "expected ID@HOST:PORT:DIRECTORY"),
        ("", &format!("-I 2@a:1:{one},2@b:1:{two}"), 1, "each node id once"),
        ("", "--standalone -r 3.8", 1, "depends on metadata.version level 21"),
        ("", "--standalone -f kraft.version=0", 1, "Cannot set kraft.version to 0"),
        ("listeners=CONTROLLER://localhost:0\n", "--standalone", 1, "found port 0"),
        (broker, "--standalone", 1, "--standalone is for a controller"),
        (
            &format!("{broker}controller.quorum.auto.join.enable=true"),
            "",
            2,
            "add controller to process.roles",
        ),
    ] {
        let file = properties(more);
        contains(&format(code, &file, flags), &[output]);
        assert!(!file.with_file_name("data").exists(), "{flags}");
    }
}
