//! Each check fires on a history that differs from a valid one in a few lines. Random histories are in `random`.

mod random;

use serde_json::{Value, json};

use super::{Op, checks};
use crate::operation::Operation;
use crate::{History, Operations};

/// Pairs of histories, each under the name of the check that tells them apart.
const CASES: &str = include_str!("cases.txt");

/// Parses `CLIENT NODE START END OUTCOME OP KEY=VALUE…`. An outcome may be an error, and times are in milliseconds.
fn line(text: &str) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    let number = |at: usize| words[at].parse::<u64>().unwrap();
    let mut line = json!({
        "client": words[0], "node": number(1), "start": number(2) * 1000, "end": number(3) * 1000, "op": words[5],
    });
    let (outcome, error) = match words[4] {
        "ok" | "unknown" => (words[4], None),
        "timeout" => ("unknown", Some(super::NO_RESPONSE)),
        error => ("failed", Some(error)),
    };
    (line["outcome"], line["error"]) = (json!(outcome), json!(error));
    for (key, value) in words[6..].iter().map(|word| word.split_once('=').unwrap()) {
        let value: Value = serde_json::from_str(value).unwrap_or_else(|_| json!(value));
        *key.split('.').fold(&mut line, |object, key| &mut object[key]) = value;
    }
    line.to_string()
}

/// The lines of a case without those that begin with `without`. `steady` adds a write every 100 ms for 12 s, from zxid 100.
fn history(lines: &str, without: char) -> History {
    let mut text = vec![r#"{"history":"zookeeper"}"#.to_owned()];
    for one in lines.lines().filter(|one| !one.is_empty() && !one.starts_with(without)) {
        let write =
            |n: u64| line(&format!("w 1 {} {} ok set-data path=/w zxid={}", n * 100, n * 100 + 1, 99 + n));
        match one.trim_start_matches(['+', '-']).trim() {
            "steady" => text.extend((1..=120).map(write)),
            one => text.push(line(one)),
        }
    }
    History::parse(&text.join("\n")).unwrap()
}

fn operations(history: &History) -> &[Operation<Op>] {
    let Operations::ZooKeeper(operations) = &history.operations else { unreachable!() };
    operations
}

fn cases() -> impl Iterator<Item = (&'static str, &'static str)> {
    CASES.split("\n== ").skip(1).map(|case| case.split_once('\n').unwrap())
}

#[test]
fn each_check_tells_its_case_from_a_valid_history_and_keeps_the_evidence() {
    let mut wrong = Vec::new();
    for (name, lines) in cases() {
        let (valid, invalid) = (history(lines, '+').check(), history(lines, '-'));
        wrong.extend(valid.anomalies.first().map(|it| format!("{name}: a false alarm: {}", it.found)));
        let find = |history: &History| {
            let (found, _) = checks::find(operations(history));
            found.into_iter().find(|(check, _)| check.function.ends_with(name)).map(|(_, anomaly)| anomaly)
        };
        match find(&invalid) {
            None => wrong.push(format!("{name} does not fire: {:?}", invalid.check())),
            Some(anomaly) if find(&invalid.cut(&anomaly)).is_none() => {
                wrong.push(format!("{name} is lost in the cut"))
            }
            Some(_) => {}
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_check_has_a_case() {
    for check in checks::all() {
        assert!(cases().any(|(name, _)| check.function.ends_with(name)), "{}", check.function);
    }
}

#[test]
fn incomplete_lines_are_refused_with_advice() {
    for (one, advice) in [
        ("a 1 1 2 ok get-data path=a", "must be absolute"),
        ("a 1 1 2 ok create path=/a/ sequential=true", "`created`"),
        ("a 1 1 2 ok exists path=/a", "NoNode"),
        ("a 1 1 2 ok get-children path=/a", "`children`"),
        ("a 1 1 2 ok sync zxid=-1", "negative"),
        ("a 1 1 2 ok connect", "`session`"),
    ] {
        let error = History::parse(&format!("{{\"history\":\"zookeeper\"}}\n{}", line(one))).unwrap_err();
        assert!(error.starts_with("line 2") && error.contains(advice), "{error}");
    }
}
