//! Scenarios as people mistype them.

use super::super::read;
use super::*;

const QUORUM: &str = "title: t\nquorum: n1 n2 n3\nappend n1 x; append n1 v2\n";
const CLUSTER: &str = "title: t\ncluster: n1 n2 n3\ntopic: t on n1\nproduce t x v2\n";
const ENSEMBLE: &str = "title: t\nensemble: n1 n2 n3\ncreate c1 /a; create c1 /a/x; create c1 /a/v2\n";

#[track_caller]
fn refused(text: &str, expected: &str) {
    let error = read(text).expect_err(text).to_string();
    assert!(error.contains(expected), "{text}: {error}");
}

#[test]
fn list_that_names_no_record_is_refused_wherever_lacks_stands() {
    let lists = [
        "x, z",
        "x,z",
        "z,x",
        "\"x\"",
        "'x'",
        "`x`",
        "\u{201c}x\u{201d}",
        "[x z]",
        "(x)",
        "{x}",
        "x.",
        "X",
        "x|z",
        "x/z",
        "x+v2",
        "x-v2",
        "x..v2",
        "v*",
        "x@1",
        "x\u{200b}",
        "\u{445}",
        "x\u{ff0c}z",
        "any",
        "z at n2",
        "/a/x",
    ];
    let places =
        [(QUORUM, "n1 log"), (QUORUM, "n1 committed"), (CLUSTER, "t reads"), (ENSEMBLE, "/a children")];
    for (head, place) in places {
        for list in lists.iter().filter(|list| head == QUORUM || !list.contains(" at ")) {
            refused(&format!("{head}expect {place} lacks {list}"), "which no step writes");
        }
        parse(&format!("{head}expect {place} lacks x v2 z v3 x-2")).expect("plain words");
    }
    refused(&format!("{CLUSTER}produce t a, b\nexpect t reads lacks a"), "did you mean \"a,\"?");
    refused(&format!("{CLUSTER}produce t a,b\nexpect t reads lacks b"), "did you mean \"a,b\"?");
    parse(&format!("{CLUSTER}produce t a,b\nexpect t reads lacks a,b")).expect("a record with a comma");
    for path in ["/A", "/a,/b", "/a."] {
        refused(&format!("{ENSEMBLE}expect {path} missing"), "which no step writes");
    }
    parse(&format!("{ENSEMBLE}expect /a/b missing")).expect("a plain path");
}

#[test]
fn keyword_is_not_written_as_a_value() {
    for (head, step) in [
        (CLUSTER, "produce t a fail"),
        (CLUSTER, "produce t a FAILS"),
        (CLUSTER, "produce t a (fails)"),
        (CLUSTER, "produce t a refuse"),
        (CLUSTER, "produce t a rejected"),
        (CLUSTER, "produce t a acks 1"),
        (CLUSTER, "produce t acks=1 a"),
        (CLUSTER, "produce t a to n2"),
        (CLUSTER, "produce t a // fails"),
        (CLUSTER, "send t a failed"),
        (QUORUM, "append n1 refused"),
        (ENSEMBLE, "create c1 /b ephemral"),
        (ENSEMBLE, "set c1 /a fails"),
    ] {
        refused(&format!("{head}{step}"), "looks like a keyword");
    }
    parse(&format!("{CLUSTER}produce t tails version2 failover total")).expect("ordinary words");
    parse(&format!("{QUORUM}append n1 failed")).expect("the only value");
}

#[test]
fn no_step_is_lost_in_a_comment() {
    refused(&format!("{QUORUM}expect n1 log has x#1"), "# inside a word");
    refused(&format!("{QUORUM}kill n1#2; expect no leader"), "# inside a word");
    for end in ["\r", "\u{2028}"] {
        let scenario = parse(&format!("{QUORUM}settle#why{end}expect no leader# so")).expect("two lines");
        assert_eq!(scenario.steps.len(), 4);
    }
}

#[test]
fn no_line_of_the_head_is_lost() {
    refused(
        &format!("demand: must\ndemand: varies\n{QUORUM}"),
        "line 2: found demand: varies after demand: must",
    );
    refused(&format!("config: a=1\nconfig: a=2\n{QUORUM}"), "found a=2 after a=1");
    let scenario =
        parse(&format!("clauses: a, b\nclauses: c\nneeds: pull\nneeds: timers\n{QUORUM}")).expect("lists");
    assert_eq!((scenario.clauses.join(" "), scenario.needs.len()), ("a b c".to_owned(), 2));
}

#[test]
fn json_has_no_field_that_is_ignored() {
    let scenario = |fields: &str| {
        let append = r#"{"do": "append", "node": "n1", "value": "x", "refused": false}"#;
        format!(r#"{{"title": "t", "quorum": ["n1"], "steps": [{append}, {{"do": "expect", {fields}}}]}}"#)
    };
    read(&scenario(r#""see": "log", "node": "n1", "lacks": ["x"], "line": 3"#)).expect("a scenario");
    for fields in [
        r#""see": "no-leader", "not": true"#,
        r#""see": "logs-agree", "node": "n1""#,
        r#""see": "log", "node": "n1", "has": ["x"], "not": true"#,
        r#""see": "log", "node": "n1", "has": ["x"], "lacks": ["x"]"#,
        r#""see": "log", "node": "n1", "lacks": ["z"], "lacks": ["x"]"#,
        r#""see": "log", "node": "n1", "lacks": ["x, z"]"#,
        r#""see": "log", "node": "n1", "lacks": []"#,
    ] {
        read(&scenario(fields)).expect_err(fields);
    }
}

#[test]
fn scenario_that_would_take_very_long_is_refused() {
    let appends: String = (0..3_200).map(|number| format!("append n1 r{number}\n")).collect();
    refused(&format!("{QUORUM}{appends}"), "split the scenario");
}
