//! Help, and flags that several subcommands share, in their current and older spellings.

use std::fs;

use crate::support::{command, contains, ends, scratch, utf8};

fn stdout(arguments: &[&str]) -> String {
    let output = command(arguments).output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn help_says_what_to_try_and_who_needs_what() {
    let alone = ends(2, &[]);
    assert_eq!(alone.lines().count(), 10, "{alone}");
    contains(&alone, &["highwater check", "highwater conformance", "highwater cluster"]);
    contains(&stdout(&["--help"]), &["Protocol engineers", "Implementers", "Operators", "dump-log"]);
}

#[test]
fn json_goes_to_a_file_or_to_standard_output() {
    let file = scratch("json").join("report.json");
    for words in [&["flaws", "kraft", "--json"][..], &["simulate", "--seed", "1", "--steps", "50", "--json"]]
    {
        let json = stdout(words);
        serde_json::from_str::<serde_json::Value>(&json).unwrap();
        assert_eq!(stdout(&[words, &["-"]].concat()), json);
        assert_eq!(stdout(&[words, &[utf8(&file)]].concat()), stdout(&words[..words.len() - 1]));
        assert_eq!(fs::read_to_string(&file).unwrap(), json);
    }
}

#[test]
fn older_spellings_mean_what_they_did() {
    assert_eq!(stdout(&["flaws", "--json", "kraft"]), stdout(&["flaws", "kraft", "--json"]));
    for flag in ["--claim", "--property"] {
        contains(
            &ends(2, &["check", "kraft", flag, "leader-completness"]),
            &["no such property", "is leader-completeness"],
        );
    }
    for flag in ["--grain", "--granularity"] {
        contains(&ends(2, &["check", "kraft", flag, "finest"]), &["no such granularity", "is fine"]);
    }
    for flag in ["--from", "--first-seed"] {
        contains(&stdout(&["simulate", "--seeds", "2", "--steps", "50", flag, "7"]), &["7 to 8"]);
    }
    for flag in ["--check", "--expect-table"] {
        contains(&ends(2, &["simulate", "--pace", flag, "absent.md"]), &["absent.md: cannot be read"]);
        contains(
            &ends(2, &["conformance", "--kill-matrix", flag, "absent.md"]),
            &["absent.md: cannot be read"],
        );
    }
}
