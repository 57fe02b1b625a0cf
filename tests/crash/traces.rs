//! Checks the nodes' quorum events with `highwater validate`.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::process::Command;

use crate::cluster::{NODES, Nodes};
use crate::story::Story;

/// Leaves half a line in a dead node's trace, as a kill occasionally does.
pub(crate) fn tear(nodes: &Nodes, id: i32) {
    let mut file = OpenOptions::new().append(true).open(nodes.trace(id)).expect("a trace");
    file.write_all(br#"{"node":"n"#).expect("written");
}

/// Checks that the stopped nodes' traces are admitted, and are rejected once the votes are removed.
pub(crate) fn assert_admitted(story: &Story, nodes: &Nodes) {
    story.say(admit(nodes, 0).trim_end());
    for id in NODES {
        let mut text = fs::read_to_string(nodes.trace(id)).expect("a trace");
        for candidate in NODES {
            text = text.replace(&format!(r#""voted":"n{candidate}","#), "");
        }
        fs::write(nodes.trace(id), text).expect("written");
    }
    let verdict = admit(nodes, 1);
    assert!(verdict.contains("breaks kraft/"), "{verdict}");
}

fn admit(nodes: &Nodes, exit_code: i32) -> String {
    let files = NODES.map(|id| nodes.trace(id));
    let output =
        Command::new(env!("CARGO_BIN_EXE_highwater")).arg("validate").args(&files).output().expect("it runs");
    let verdict = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let traces = files.map(|file| fs::read_to_string(file).expect("a trace"));
    assert_eq!(output.status.code(), Some(exit_code), "{verdict}\n{}", traces.concat());
    verdict
}
