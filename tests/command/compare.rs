//! A small end-to-end run of `highwater compare` that checks its report's figures against each other.

use serde_json::Value;

use crate::support::{command, contains, prints, utf8};

const PARTITIONS: [u64; 1] = [40];

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("found {value}, expected a number"))
}

#[test]
#[ignore = "waits for half a minute: .ci/run"]
fn report_has_every_moment_in_order_and_the_bytes_between_processes() {
    let directory = tempfile::tempdir().expect("a directory");
    let (json, svg) = (directory.path().join("report.json"), directory.path().join("plot.svg"));
    let output = command(&["compare", "--json", utf8(&json), "--svg", utf8(&svg)])
        .args(["--partitions", "40", "--rounds", "1", "--session-timeout", "2s", "--pause", "1s"])
        .output()
        .expect("the command runs");
    let (table, printed) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(0), "{table}{printed}");
    let report = std::fs::read_to_string(json).expect("a report");
    let report: Value = serde_json::from_str(&report).expect("JSON");
    assert_eq!(number(&report["session_timeout_ms"]), 2_000.0);

    let deaths = report["deaths"].as_array().expect("deaths");
    let found: Vec<_> =
        deaths.iter().map(|case| (case["mode"].as_str(), case["partitions"].as_u64())).collect();
    let expected: Vec<_> = PARTITIONS
        .iter()
        .flat_map(|partitions| ["zookeeper", "kraft"].map(|mode| (Some(mode), Some(*partitions))))
        .collect();
    assert_eq!(found, expected);
    for case in deaths {
        let death = &case["rounds"][0];
        let at = |moment: &str| number(&death[moment]);
        // Logs have millisecond resolution. The last heartbeat preceded the kill, since brokers send one
        // every third of a session.
        let (over, first, last) = (at("session_over_ms"), at("first_leader_ms"), at("last_leader_ms"));
        assert!(over + 1.0 >= 2_000.0 - 800.0 && over <= first + 1.0 && first <= last, "{case:#}");
        let controller = at("controller_ms");
        assert!(controller > 0.0 && controller <= last, "{case:#}");
        let bytes = |talk: &str| number(&death["bytes"][talk]);
        assert!(bytes("brokers") > 0.0, "{case:#}");
        match case["mode"].as_str() {
            // The session must expire before another broker can be elected.
            Some("zookeeper") => {
                assert!(controller + 1.0 >= over, "{case:#}");
                assert!(
                    bytes("sessions") > 0.0 && bytes("ensemble") > 0.0 && bytes("quorum") == 0.0,
                    "{case:#}"
                );
            }
            _ => assert!(bytes("quorum") > 0.0 && bytes("sessions") + bytes("ensemble") == 0.0, "{case:#}"),
        }
    }

    let pauses = report["pauses"].as_array().expect("pauses");
    assert_eq!(pauses.len(), 2);
    for case in pauses {
        assert_eq!((case["pause_ms"].as_u64(), case["partitions"].as_u64()), (Some(1_000), Some(40)));
        // The pause is half a session, so no node may be declared dead.
        assert_eq!(case["rounds"][0]["sessions_lost"], 0, "{case:#}");
        assert_eq!(case["rounds"][0]["partitions_moved"], 0, "{case:#}");
    }

    contains(&table, &["ZooKeeper", "KRaft", "session over", "bytes moved", "in both modes"]);
    let plot = std::fs::read_to_string(svg).expect("a plot");
    assert!(
        plot.starts_with("<svg") && plot.contains("prefers-color-scheme: dark") && plot.ends_with("</svg>\n")
    );
    assert_eq!(
        plot.matches("<circle").count(),
        1 + 2 * PARTITIONS.len(),
        "a dot in the legend, and one a case and panel"
    );
}

#[test]
fn nonsense_is_refused_before_anything_starts() {
    for flag in ["--partitions 0", "--nodes 2", "--session-timeout 1ms", "--json /nowhere/x"] {
        prints(2, &format!("compare {flag}"), &[]);
    }
}
