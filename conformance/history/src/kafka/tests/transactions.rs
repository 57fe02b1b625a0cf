//! Histories with transactions.

use super::{expanded, history};
use crate::History;

pub(super) const NAMES: &[(&str, &str)] = &[
    ("WROTE", "1 n1 ok begin-txn OLD; 2 n1 ok txn-produce [a b] offset=0"),
    ("INPUT", "0 n1 ok produce [a b c] offset=0; 1 n1 ok txn-offset-commit offset=1 consumed=[0]"),
    (
        "STALE",
        "1 n1 unknown produce [a]; 2 n1 ok fetch-committed [a@0/3] offset=0 leader_epoch=3 last_stable_offset=0",
    ),
    ("OLD", "producer_id=7 producer_epoch=0"),
    ("NEW", "producer_id=7 producer_epoch=1"),
];

#[rustfmt::skip]
pub(super) const ANOMALIES: &[(&str, &str)] = &[
    ("pending_offsets_are_awaited", "1 n1 ok txn-offset-commit generation=-1 offset=5; 2 n1 ok commit-txn; 3 n2 ok offset-fetch; 4 n2 ok txn-offset-commit transaction=y generation=-1 offset=6"),
    ("commit_is_refused_only_for_a_cause", "0 n2 unknown:NOT_COORDINATOR init-transactions; 0 n1 ok init-transactions OLD timeout=1000; WROTE; 3 n1 failed:INVALID_TXN_STATE commit-txn; 4 n1 ok init-transactions NEW"),
    ("decision_is_final", "WROTE; 3 n1 ok commit-txn; 4 n1 ok abort-txn"),
    ("only_committed_records_are_read", "WROTE; 3 n1 ok abort-txn; 4 n1 ok fetch-committed [a@0 b@1] offset=0"),
    ("only_committed_records_are_read", "WROTE; 3 n1 ok fetch-committed [a@0 b@1] offset=0; 4 n1 ok commit-txn"),
    ("only_committed_records_are_read", "1 n1 unknown txn-produce [a]; 2 n1 failed commit-txn; 3 n1 ok fetch-committed [a@0] offset=0"),
    ("transaction_is_not_torn", "WROTE; 3 n1 unknown commit-txn; 4 n1 ok fetch-committed [b@1] offset=0"),
    ("transaction_is_not_torn", "WROTE; 3 n1 ok txn-offset-commit offset=5; 4 n1 unknown commit-txn; 5 n1 ok offset-fetch offset=5; 6 n1 ok fetch-committed offset=0 next_offset=3"),
    ("committed_transaction_is_not_lost", "WROTE; 3 n1 ok commit-txn; 4 n1 ok fetch-committed offset=0 next_offset=3"),
    ("committed_transaction_is_not_lost", "0 n1 unknown abort-txn transaction=w OLD; WROTE; 3 n1 ok commit-txn; 4 n1 ok fetch-committed offset=0 next_offset=3"),
    ("only_committed_offsets_are_read", "1 n1 ok txn-offset-commit offset=5; 2 n1 ok abort-txn; 3 n1 ok offset-fetch offset=5"),
    ("no_record_is_skipped", "WROTE; 3 n1 ok produce [c] offset=2; 4 n1 ok fetch-committed offset=0 next_offset=4"),
    ("compaction_keeps_the_latest_records", "COMPACTED; 1 n1 ok produce [k=a] offset=0; 2 n1 ok txn-produce [k=b] offset=1; 3 n1 ok abort-txn; 4 n1 ok fetch offset=0 next_offset=3"),
    ("leader_knows_the_producer", "1 n1 ok txn-produce [a] FIRST offset=0; 2 n1 ok txn-produce [b] SECOND offset=1; 3 n1 failed:OUT_OF_ORDER_SEQUENCE_NUMBER txn-produce [b] SECOND; 4 n1 ok commit-txn"),
    ("leader_knows_the_producer", "1 n1 ok txn-produce [a] FIRST offset=0; 2 n1 ok txn-produce [b] SECOND offset=1; 3 n1 ok commit-txn; 4 n1 failed:OUT_OF_ORDER_SEQUENCE_NUMBER txn-produce [b] SECOND leader_epoch=0"),
    ("zombies_are_fenced", "0 n1 ok init-transactions NEW; WROTE"),
    ("zombies_are_fenced", "WROTE; 3 n1 ok init-transactions NEW; 4 n1 ok txn-offset-commit offset=1"),
    ("zombies_are_fenced", "0 n1 ok init-transactions OLD; WROTE; 3 n1 ok init-transactions producer_id=8 producer_epoch=0; 4 n1 ok commit-txn"),
    ("input_is_processed_exactly_once", "INPUT; 2 n1 ok commit-txn; 3 n1 ok txn-offset-commit transaction=y offset=2 consumed=[0,1]; 4 n1 ok commit-txn transaction=y"),
    ("input_is_processed_exactly_once", "INPUT; 2 n1 ok commit-txn; 3 n1 ok txn-offset-commit transaction=y offset=3 consumed=[2]; 4 n1 ok commit-txn transaction=y"),
    ("stable_offset_stops_at_open_transactions", "WROTE; 3 n1 ok list-offsets-committed timestamp=-1 offset=1; 4 n1 ok commit-txn"),
    ("stable_offset_stops_at_open_transactions", "WROTE; 3 n1 ok fetch-committed offset=0 last_stable_offset=2; 4 n1 ok commit-txn"),
    ("pending_offsets_are_awaited", "1 n1 ok txn-offset-commit offset=5; 2 n1 ok offset-fetch; 3 n1 ok commit-txn"),
    ("pending_offsets_are_awaited", "WROTE; 3 n1 ok txn-offset-commit offset=5; 4 n1 unknown commit-txn; 5 n1 ok fetch-committed [a@0] offset=0; 6 n1 ok offset-fetch"),
    ("committed_reads_are_below_the_stable_offset", "STALE; 3 n1 ok fetch-committed offset=0 leader_epoch=3 last_stable_offset=0"),
    ("stable_offset_advances", "WROTE; 3-8 n1 ok await-stable-offset offset=2 last_stable_offset=0"),
    ("new_producer_gets_a_new_epoch", "1 n1 ok init-transactions NEW; 2 n2 ok init-transactions NEW"),
    ("new_producer_gets_a_new_epoch", "WROTE; 3 n2 ok init-transactions OLD"),
    ("new_producer_gets_a_new_epoch", "1 n1 ok init-transactions NEW; 2 n1 ok init-transactions current_epoch=0 NEW"),
    ("commit_is_refused_only_for_a_cause", "0 n1 ok init-transactions OLD timeout=1000; WROTE; 3 n1 failed:INVALID_TXN_STATE commit-txn; 4 n1 ok init-transactions NEW"),
    ("producer_ids_are_unique", "1 n1 ok init-transactions OLD; 2 n1 ok init-producer-id producer_id=7"),
    ("older_generations_cannot_commit", "1 n1 ok sync-group member=a generation=2; 2 n1 ok txn-offset-commit member=b generation=1 offset=5"),
];

#[rustfmt::skip]
const PERMITTED: &[(&str, &str)] = &[
    ("read_uncommitted", "WROTE; 3 n1 ok abort-txn; 4 n1 ok fetch [a@0 b@1] offset=0"),
    ("a commit in doubt takes effect", "WROTE; 3 n1 unknown commit-txn; 4 n1 failed commit-txn; 5 n1 ok fetch-committed [a@0 b@1] offset=0"),
    ("a commit in doubt does not", "WROTE; 3 n1 unknown commit-txn; 4 n1 ok fetch-committed offset=0 next_offset=3"),
    ("markers follow the response", "WROTE; 3 n1 ok commit-txn; 4 n1 ok list-offsets-committed timestamp=-1 offset=0"),
    ("a stale last stable offset", "STALE; 3 n1 ok fetch-committed offset=1 leader_epoch=3 last_stable_offset=1"),
    ("a restart lowers it", "STALE; 3 n1 kill; 4 n1 start; 5 n1 ok fetch-committed offset=0 leader_epoch=3 last_stable_offset=0"),
    ("a timeout", "WROTE; 3 n1 ok list-offsets-committed timestamp=-1 offset=3; 4 n1 unknown commit-txn"),
    ("an open transaction is deleted", "WROTE; 3 n1 ok delete-records offset=1; 4 n1 ok list-offsets-committed timestamp=-1 offset=1; 5 n1 ok commit-txn"),
    ("compaction within a transaction", "COMPACTED; 1 n1 ok txn-produce [k=a k=b] offset=0; 2 n1 ok commit-txn; 3 n1 ok fetch-committed [k=b@1] offset=0"),
    ("compaction of an aborted record", "COMPACTED; 1 n1 ok txn-produce [k=a] offset=0; 3 n1 ok fetch offset=0 next_offset=2"),
    ("a zombie's retry", "WROTE; 3 n1 unknown commit-txn; 4 n2 ok init-transactions NEW; 5 n1 ok commit-txn"),
    ("a marker replaces the last batch", "1 n1 ok txn-produce [a] FIRST offset=0; 2 n1 ok txn-produce [b] SECOND offset=1; 3 n1 ok commit-txn; 4 n1 failed:OUT_OF_ORDER_SEQUENCE_NUMBER txn-produce [b] SECOND"),
    ("a late retry sets the sequence back", "1 n1 ok txn-produce [a] FIRST offset=0; 2 n1 failed txn-produce [a] FIRST; 3 n1 failed:OUT_OF_ORDER_SEQUENCE_NUMBER txn-produce [b] SECOND transaction=y"),
    ("a retried epoch bump", "1 n1 ok init-transactions current_epoch=0 NEW; 2 n1 ok init-transactions current_epoch=0 NEW"),
    ("a deposed coordinator", "0 n1 ok init-transactions OLD timeout=1000; WROTE; 3 n1 failed:INVALID_TXN_STATE commit-txn; 4 n2 ok init-transactions NEW"),
    ("an aborted offset", "1 n1 ok txn-offset-commit offset=5; 2 n1 unknown commit-txn; 3 n1 ok offset-fetch"),
    ("an input is processed again", "INPUT; 2 n1 unknown commit-txn; 3 n1 ok txn-offset-commit transaction=y offset=1 consumed=[0]; 4 n1 ok commit-txn transaction=y"),
];

#[test]
fn what_kafka_permits_is_no_anomaly() {
    for (why, text) in PERMITTED {
        assert_eq!(history(&expanded(text)).check().anomalies, [], "{why}");
    }
}

#[test]
fn late_end_is_blamed_only_if_it_may_have_arrived_in_the_same_epoch() {
    for (end, is_blamed) in [
        ("3 n1 ok commit-txn", true),
        ("0 n1 unknown commit-txn", true),
        ("0 n1 ok commit-txn", false),
        ("3 n1 failed commit-txn", false),
    ] {
        for (epoch, is_same) in [("OLD", true), ("NEW", false)] {
            let text = format!(
                "0 n1 ok begin-txn transaction=w {epoch}; {end} transaction=w; WROTE; 5 n1 ok fetch-committed [a@0] offset=0"
            );
            let findings = history(&expanded(&text)).check();
            assert_eq!(findings.anomalies[0].found.contains("KAFKA-17754"), is_blamed && is_same, "{text}");
        }
    }
}

#[test]
fn skipped_marker_is_a_warning_only_where_kafka_skips_it() {
    let next =
        "7 n1 ok txn-produce [c] transaction=y partition=1 offset=0; 6 n1 ok begin-txn transaction=y NEW";
    let (none, back) = ("ok metadata leader_epoch=1", "ok metadata leader=1 leader_epoch=2");
    for (between, is_warning) in [
        (format!("5 n1 {none}; {next}"), true),
        (format!("LEADS; 5 n2 {back}; {next}"), true),
        (format!("LEADS; 5 n2 {none} leader=2; {next}"), false),
        (format!("5 n1 {none}"), false),
        (format!("5 n1 {none}; 10 n1 ok begin-txn transaction=y NEW"), false),
        (format!("5 n1 {none} partition=1; {next}"), false),
        (format!("2 n1 ok txn-produce [d] partition=2 offset=0; 5 n1 {none} partition=2; {next}"), false),
        (format!("0 n1 {none}; 1 n1 {back}; {next}"), false),
        (format!("4 n1 ok fetch-committed offset=2 last_stable_offset=3; 5 n1 {none}; {next}"), false),
    ] {
        let text = format!("WROTE; 3 n1 ok abort-txn; {between}; 9 n1 ok fetch-committed [a@0 b@1] offset=0");
        let findings = history(&expanded(&text)).check();
        let counts = (findings.warnings.len(), findings.anomalies.len());
        assert_eq!(counts, if is_warning { (1, 0) } else { (0, 1) }, "{text}: {findings:?}");
    }
}

#[test]
fn aborted_read_is_a_warning_only_where_kafka_omits_the_transaction() {
    let other = "6 n1 ok txn-produce [d] transaction=z producer={'id':8,'epoch':0,'sequence':0} offset=5";
    for (first_end, third, node, next, is_warning) in [
        ("abort", other, "n2", 4, true),
        ("commit", other, "n2", 4, false),
        ("abort", "", "n2", 4, false),
        ("abort", other, "n1", 4, false),
        ("abort", other, "n2", 6, false),
    ] {
        let text = format!(
            "WROTE; 3 n1 ok {first_end}-txn; 4 n1 ok begin-txn transaction=y NEW; 4 n1 ok txn-produce [c] transaction=y offset=3
             5 n1 ok abort-txn transaction=y; {third}; 9 {node} ok fetch-committed [c@3] offset=3 next_offset={next}"
        );
        let findings = history(&expanded(&text)).check();
        let reports = |all: &[crate::Anomaly]| all.iter().any(|one| one.clause == "transactions/safety/1");
        let found = (reports(&findings.warnings), reports(&findings.anomalies));
        assert_eq!(found, (is_warning, !is_warning), "{text}: {findings:?}");
    }
}

#[test]
fn cycles_are_reported_apart_from_anomalies() {
    for (step, expected) in [
        ("6 n1 ok commit-txn", ""),
        ("5 n1 ok txn-produce [d] offset=4; 6 n1 ok abort-txn", ""),
        ("5 n1 ok txn-produce [d] offset=4; 6 n1 ok commit-txn", "G0 x y"),
        ("5 n1 ok txn-offset-commit partition=1 offset=1 consumed=[0]; 6 n1 ok commit-txn", "G1c y x"),
    ] {
        let other = "3 n1 ok txn-produce [c] transaction=y offset=2; 3 n1 ok txn-produce [e] transaction=y partition=1 offset=0";
        let findings =
            history(&expanded(&format!("WROTE; {other}; 4 n1 ok commit-txn transaction=y; {step}"))).check();
        let cycles: Vec<_> = findings
            .cycles
            .iter()
            .map(|one| format!("{} {}", one.kind, one.transactions.join(" ")))
            .collect();
        assert_eq!((cycles.concat().as_str(), findings.anomalies), (expected, Vec::new()), "{step}");
    }
}

#[test]
fn misspelt_field_is_refused() {
    let line = r#"{"client":"c","start":1,"outcome":"unknown","op":"fetch-committed","topic":"t","partition":0,"offset":0,"lso":1}"#;
    let error = History::parse(&format!("{{\"history\":\"kafka\"}}\n{line}")).expect_err("refused");
    assert!(error.contains("unknown field `lso`"), "{error}");
}
