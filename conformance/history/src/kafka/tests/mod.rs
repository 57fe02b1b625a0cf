//! Each check on the smallest history that it must refuse, and on similar ones that Kafka gives.

mod consumer_groups;
mod transactions;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::checks;
use crate::History;

/// Expands lines such as `1-2 n1 ok produce [a b] offset=0` into a history of the partition `t-0` and the group `g`.
/// The transaction is `x`, and its transactional id `i`.
/// An outcome may have an error after a colon. A record is `VALUE`, `KEY=VALUE` or `KEY=`, then `@OFFSET`, `/EPOCH` and `+TIMESTAMP`.
fn history(text: &str) -> History {
    let mut lines = vec![json!({"history": "kafka"})];
    for line in text.split([';', '\n']).map(str::trim).filter(|line| !line.is_empty()) {
        let (line, records) =
            match line.split_once(" [").and_then(|(head, rest)| Some((head, rest.split_once(']')?))) {
                Some((head, (records, tail))) => {
                    (format!("{head}{tail}"), Some(records.split_whitespace().map(record).collect::<Value>()))
                }
                None => (line.to_owned(), None),
            };
        let words: Vec<&str> = line.split_whitespace().collect();
        let (start, end) = words[0].split_once('-').unwrap_or((words[0], words[0]));
        let (node, (outcome, error)) =
            (value(&words[1][1..]), words[2].split_once(':').unwrap_or((words[2], "")));
        let mut line = match words.get(3).copied() {
            None => json!({"op": "fault", "outcome": "ok", "action": outcome, "nodes": [node]}),
            Some(op) => {
                let mut line = json!({"client": "c", "node": node, "outcome": outcome, "op": op});
                let of_topic =
                    op.ends_with("-topic") || op.ends_with("-configs") || op == "create-partitions";
                let of_group =
                    op.ends_with("-group") || op.ends_with("heartbeat") || op == "await-assignments";
                let is_commit =
                    matches!(op, "offset-commit" | "offset-fetch" | "offset-delete" | "txn-offset-commit");
                let has_topic =
                    !of_group && op != "list-topics" && !op.starts_with("init-") && !op.ends_with("-txn");
                for (key, default, has) in [
                    ("group", json!("g"), of_group || is_commit),
                    ("topic", json!("t"), has_topic),
                    ("transaction", json!("x"), op.contains("txn")),
                    ("transactional_id", json!("i"), op == "init-transactions"),
                    ("partition", json!(0), has_topic && !of_topic),
                ] {
                    line.as_object_mut().expect("an object").extend(has.then(|| (key.to_owned(), default)));
                }
                line
            }
        };
        let fields = words
            .iter()
            .skip(4)
            .map(|word| word.split_once('=').expect("KEY=VALUE"))
            .map(|(key, text)| (key, value(text)));
        let rest = [
            ("start", Some(value(start))),
            ("end", Some(value(end))),
            ("records", records),
            ("error", (!error.is_empty()).then(|| json!(error))),
        ];
        fields
            .chain(rest.into_iter().filter_map(|(key, value)| Some((key, value?))))
            .for_each(|(key, value)| line[key] = value);
        lines.push(line);
    }
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    History::parse(&text).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn value(text: &str) -> Value {
    serde_json::from_str(&text.replace('\'', "\"")).unwrap_or_else(|_| json!(text))
}

fn record(mut text: &str) -> Value {
    let mut record = json!({});
    for (mark, key) in [('+', "timestamp"), ('/', "leader_epoch"), ('@', "offset")] {
        if let Some((rest, number)) = text.split_once(mark) {
            (text, record[key]) = (rest, value(number));
        }
    }
    let (key, value) = text.split_once('=').map_or((None, text), |(key, value)| (Some(key), value));
    (record["key"], record["value"]) = (json!(key), json!(Some(value).filter(|value| !value.is_empty())));
    record
}

const COMPACTED: &str = "0 n1 ok create-topic config={'cleanup.policy':'compact'}";
const UNCLEAN: &str = "0 n1 ok create-topic config={'unclean.leader.election.enable':'true'}";
const FIRST: &str = "producer={'id':7,'epoch':0,'sequence':0}";
const SECOND: &str = "producer={'id':7,'epoch':0,'sequence':1}";
const THIRD: &str = "producer={'id':7,'epoch':0,'sequence':2}";
const LEADS: &str = "0 n1 ok metadata leader=1 leader_epoch=0 replicas=[1,2,3] isr=[1,2,3]";
const JOINED: &str = "1 n1 ok join-group member=a generation=2 timeout=1000; 2 n1 ok offset-commit member=a generation=2 offset=1";
const EVICTED: &str = "failed:UNKNOWN_MEMBER_ID heartbeat member=a generation=2";
const MIN_ISR: &str = "0 n1 ok create-topic config={'min.insync.replicas':'2'}";

/// The check that must be the first to fail, and the history.
fn anomalies() -> Vec<(&'static str, String)> {
    let all = [
        ("acknowledged_records_keep_their_offsets", "1-2 n1 ok produce [a] offset=0; 3-4 n2 ok produce [b] offset=0"),
        ("acknowledged_records_keep_their_offsets", "1-2 n1 ok produce [a] offset=0; 3 n2 unknown produce [b]; 5 n2 ok fetch [b@0] offset=0"),
        ("reads_agree", "1 n1 unknown produce [a]; 1 n2 unknown produce [b]; 2 n1 ok fetch [a@0] offset=0; 3 n2 ok fetch [b@0] offset=0"),
        ("reads_agree", "UNCLEAN; 1 n1 ok produce [a] offset=0; 1 n2 ok produce [b] offset=0; 2 n1 recovered; 3 n1 ok fetch [a@0] offset=0; 3 n2 ok fetch [b@0] offset=0"),
        ("only_sent_records_are_read", "1 n1 ok fetch [a@0] offset=0"),
        ("only_sent_records_are_read", "1 n1 failed:NOT_ENOUGH_REPLICAS produce [a]; 2 n1 ok fetch [a@0] offset=0"),
        ("only_sent_records_are_read", "1 n1 ok fetch offset=0 undecodable=checksum"),
        ("records_are_stored_once", "1 n1 unknown produce [a] FIRST; 2 n2 ok produce [a] FIRST offset=1; 3 n2 ok fetch [a@0 a@1] offset=0"),
        ("no_record_is_skipped", "1 n1 ok produce [a b] offset=0; 2 n2 ok fetch [b@1] offset=0"),
        ("acknowledged_batches_are_in_the_log", "1 n1 ok produce [a]; 2 n2 ok produce [b] offset=0; 3 n2 ok fetch [b@0] offset=0"),
        ("compaction_keeps_the_latest_records", "COMPACTED; 1 n1 ok produce [k=a j=b] offset=0; 2 n1 ok fetch [j=b@1] offset=0 high_watermark=2; 3 n1 ok produce [k=c] offset=2"),
        ("compaction_keeps_the_latest_records", "COMPACTED; 1 n1 ok produce [k=a k= j=b] offset=0; 2 n1 ok fetch [j=b@2] offset=0 high_watermark=3"),
        ("coordinators_translate_log_errors", "1 n1 failed:NOT_ENOUGH_REPLICAS offset-commit offset=1"),
        ("coordinators_translate_log_errors", "1 n1 unknown:NOT_ENOUGH_REPLICAS_AFTER_APPEND offset-commit offset=1"),
        ("coordinators_translate_log_errors", "1 n1 unknown:NOT_LEADER_OR_FOLLOWER init-transactions"),
        ("fetches_are_in_order", "1 n1 ok produce [a b] offset=0; 2 n1 ok fetch [b@1 a@0] offset=0"),
        ("batches_are_whole", "1 n1 unknown produce [a b]; 1 n1 unknown produce [c]; 2 n1 ok fetch [a@0 c@1] offset=0"),
        ("batches_are_whole", "1 n1 ok produce [a] acks=1 offset=4; 2 n1 ok fetch [a@0] offset=0"),
        ("later_batches_get_higher_offsets", "1 n1 ok produce [a] offset=1; 2 n1 ok produce [b] offset=0"),
        ("sequences_have_no_gaps", "1 n1 ok produce [a] FIRST offset=0; 2 n1 ok produce [b] THIRD offset=1"),
        ("sequences_have_no_gaps", "1-3 n1 ok produce [a] FIRST offset=1; 2-3 n1 ok produce [b] SECOND offset=0"),
        ("acknowledgements_need_enough_replicas", "MIN_ISR; LEADS; 1 n2 kill; 1 n3 pause; 2-3 n1 ok produce [a] offset=0; 4 n3 resume"),
        (
            "reads_are_below_the_high_watermark",
            "1 n1 unknown produce [a]; 2 n2 ok fetch [a@0/3] offset=0 leader_epoch=3 high_watermark=0; 3 n2 ok fetch offset=0 leader_epoch=3 high_watermark=0",
        ),
        ("acknowledgements_need_enough_replicas",
            "LEADS; 0 n1 ok create-topic; 0 n1 ok alter-configs config={'min.insync.replicas':'2'}; 1 n1 ok describe-configs config={'min.insync.replicas':'2'}
             2 n2 kill; 2 n3 kill; 3 n1 ok produce [a] offset=0"),
        ("deleted_records_stay_deleted", "1 n1 ok delete-records offset=3; 2 n1 stop; 3 n1 start; 4 n1 ok list-offsets timestamp=-2 offset=0"),
        ("deleted_records_stay_deleted", "1 n1 ok delete-records offset=3; 2 n1 ok delete-records offset=1; 3 n1 ok list-offsets timestamp=-2 offset=1"),
        ("settings_go_with_their_topic",
            "0 n1 ok create-topic config={'k':'5'}; 1 n1 ok describe-configs config={'k':'5'}; 2 n1 ok delete-topic; 3 n1 ok create-topic topic=t#2; 4 n1 ok list-topics topics={'t#2':1}
             5 n1 ok describe-configs topic=t#2 config={'k':'5'}"),
        ("only_deleted_records_are_gone", "1 n1 ok produce [a b] offset=0; 2 n1 ok delete-records offset=1; 3 n1 ok list-offsets timestamp=-2 offset=2"),
        ("end_offset_never_decreases", "1 n1 ok produce [a] offset=0; 2 n1 ok list-offsets timestamp=-1 offset=0"),
        ("end_offset_never_decreases", "1 n1 ok list-offsets timestamp=-1 offset=5 leader_epoch=0; 2 n2 ok list-offsets timestamp=-1 offset=4 leader_epoch=1"),
        ("committed_offsets_are_in_range", "LEADS; 1 n1 ok produce [a] offset=0; 2 n1 failed:OFFSET_OUT_OF_RANGE fetch offset=1 leader_epoch=0"),
        ("deleted_records_stay_deleted", "1 n1 ok delete-records offset=3 low_watermark=3; 2 n1 ok list-offsets timestamp=-2 offset=0"),
        ("deleted_records_stay_deleted",
            "LEADS; 1 n1 ok delete-records offset=3; 2 n2 ok fetch offset=2 log_start_offset=0; 3 n1 ok metadata leader=1 leader_epoch=0 isr=[1,2]"),
        ("leader_knows_the_producer",
            "LEADS; 1 n1 ok produce [a] FIRST offset=0 leader_epoch=0; 2 n1 ok produce [b] SECOND offset=1 leader_epoch=0
             3 n1 ok produce [c] THIRD offset=2 leader_epoch=0; 4 n1 failed:OUT_OF_ORDER_SEQUENCE_NUMBER produce [b] SECOND leader_epoch=0"),
        ("leader_knows_the_producer", "1 n1 ok produce [a] FIRST offset=0; 2 n1 kill; 3 n1 start; 4 n1 failed:OUT_OF_ORDER_SEQUENCE_NUMBER produce [b] SECOND"),
        ("records_keep_their_timestamps", "1 n1 ok produce [a+5] offset=0; 2 n1 ok fetch [a@0+6] offset=0"),
        ("lookups_find_the_first_record", "1 n1 ok produce [a+9 b+5 c+9] offset=0; 2 n1 ok list-offsets timestamp=6 offset=2"),
        ("lookups_find_the_first_record", "1 n1 ok produce [a+9] offset=0; 2 n1 ok list-offsets timestamp=6"),
        ("lookups_find_the_first_record", "LEADS; 1 n1 kill; 2 n1 start; 3 n1 ok produce [a+9] offset=0; 4 n1 ok list-offsets timestamp=6"),
        ("lookups_find_the_first_record", "1 n1 ok produce [a+9 b+5 c+9] offset=0; 2 n1 ok list-offsets-committed timestamp=6 offset=2"),
        ("records_are_stored_once", "1 n1 ok produce [a] FIRST offset=0; 2 n1 ok produce [a] FIRST offset=1; 3 n1 ok delete-records offset=2"),
        ("largest_timestamp_is_found", "1 n1 ok produce [a+9 b+5] offset=0; 2 n1 recovered; 3 n1 ok list-offsets timestamp=-3 offset=1"),
        ("leader_epochs_follow_the_log", "1 n1 ok produce [a b] offset=0; 2 n1 ok fetch [a@0/2 b@1/1] offset=0"),
        (
            "epochs_end_after_their_last_record",
            "1 n1 ok produce [a b] offset=0; 2 n1 recovered; 3 n1 ok fetch [a@0/0 b@1/2] offset=0; 4 n1 ok offset-for-leader-epoch epoch=1 end_offset=0",
        ),
        ("epoch_has_one_leader", "LEADS; 1 n2 ok metadata leader=2 leader_epoch=0"),
        ("epochs_never_decrease", "1 n1 ok metadata leader=2 leader_epoch=4; 2 n1 ok metadata leader=1 leader_epoch=3"),
        ("partition_has_one_owner", "1 n1 ok sync-group member=a generation=1 assignment=['t-0']; 2 n2 ok sync-group member=b generation=1 assignment=['t-0']"),
        ("members_get_what_the_leader_assigned", "1 n1 ok sync-group member=a generation=1 assignments={'a':['t-0']} assignment=['t-1']"),
        ("older_generations_cannot_commit", "1 n1 ok sync-group member=a generation=2; 2 n2 ok offset-commit member=b generation=1 offset=5"),
        ("only_members_can_commit", "1 n1 ok sync-group member=a generation=2 assignments={'a':[]}; 2 n1 ok offset-commit member=b generation=2 offset=5"),
        (
            "only_members_can_commit",
            "1 n1 ok sync-group member=a generation=2; 2 n1 ok offset-commit generation=-1 offset=4; 3 n1 ok offset-commit member=a generation=2 offset=5",
        ),
        (
            "replaced_static_members_cannot_commit",
            "1 n1 ok join-group member=a instance=i generation=1; 2 n1 ok join-group member=b instance=i generation=1
             3 n1 ok sync-group member=b instance=i generation=1; 4 n1 ok offset-commit member=a instance=i generation=1 offset=5",
        ),
        ("latest_commit_is_returned", "1 n1 ok offset-commit offset=1; 2 n1 ok offset-commit offset=2; 3 n1 ok offset-fetch offset=1"),
        ("latest_commit_is_returned", "1 n1 ok offset-commit offset=1; 2 n2 ok offset-fetch; 3 n2 ok offset-commit offset=2"),
        ("latest_commit_is_returned", "1 n1 failed:ILLEGAL_GENERATION offset-commit offset=1; 2 n1 ok offset-fetch offset=1"),
        ("latest_commit_is_returned", "1 n1 ok offset-commit offset=1; 2 n1 ok offset-delete; 3 n1 recovered; 4 n2 ok offset-fetch offset=1"),
        ("latest_commit_is_returned", "1 n1 ok offset-commit offset=1; 2 n1 unknown offset-commit offset=2; 3 n1 ok offset-fetch offset=2; 4 n1 ok offset-fetch offset=1"),
        ("generations_never_decrease", "1 n1 ok sync-group member=a generation=2; 2 n1 ok sync-group member=b generation=1"),
        ("unknown_generations_cannot_commit", "JOINED; 3 n1 ok offset-commit member=a generation=3 offset=5"),
        ("members_that_left_cannot_commit", "JOINED; 3 n1 ok leave-group member=a; 4 n1 ok offset-commit member=a generation=2 offset=5"),
        ("older_generations_are_told_to_rejoin", "JOINED; 3 n1 ok heartbeat member=a generation=1; 4 n1 ok offset-commit member=a generation=2 offset=5"),
        ("heartbeats_keep_a_member", "JOINED; 3 n1 ok heartbeat member=a generation=2; 5 n1 EVICTED"),
        (
            "new_subscription_starts_a_rebalance",
            "1 n1 ok sync-group member=a generation=2 subscription=['t']; 2 n1 ok join-group member=a generation=2 subscription=['t','u']",
        ),
        ("producer_ids_are_unique", "1 n1 ok init-producer-id producer_id=7; 2 n2 ok init-producer-id producer_id=7"),
        ("topic_changes_stay", "1 n1 ok create-topic partitions=1; 2 n1 ok create-topic topic=u; 3 n2 ok list-topics topics={'u':1}"),
        (
            "topic_changes_stay",
            "1 n1 ok create-topic partitions=1; 2 n1 ok create-topic topic=u#2; 3 n2 ok list-topics topics={'u#2':1}; 4 n2 ok list-topics topics={'u#2':1}",
        ),
        ("topic_changes_stay", "1 n1 ok create-topic partitions=2; 2 n1 ok create-topic topic=u#2; 3 n2 ok list-topics topics={'t':1,'u#2':1}"),
        ("topic_changes_stay", "1 n1 ok create-topic; 2 n1 ok delete-topic; 3 n1 ok create-topic topic=u; 4 n2 ok list-topics topics={'t':1,'u':1}"),
        (
            "settings_stay",
            "1 n1 ok create-topic config={'k':'1'}; 2 n1 ok alter-configs config={'k':'2'}; 3 n1 ok create-topic topic=u
             4 n2 ok list-topics topics={'t':1,'u':1}; 5 n2 ok describe-configs config={'k':'1'}",
        ),
    ];
    all.into_iter()
        .chain(transactions::ANOMALIES.iter().chain(consumer_groups::ANOMALIES).copied())
        .map(|(check, text)| (check, expanded(text)))
        .collect()
}

fn expanded(text: &str) -> String {
    let names = [
        ("COMPACTED", COMPACTED),
        ("UNCLEAN", UNCLEAN),
        ("FIRST", FIRST),
        ("SECOND", SECOND),
        ("THIRD", THIRD),
        ("LEADS", LEADS),
        ("JOINED", JOINED),
        ("EVICTED", EVICTED),
        ("MIN_ISR", MIN_ISR),
    ];
    names
        .iter()
        .chain(transactions::NAMES)
        .chain(consumer_groups::NAMES)
        .fold(text.to_owned(), |text, (name, lines)| text.replace(name, lines))
}

#[test]
fn each_check_finds_its_anomaly_also_in_the_cut_history() {
    let mut unused: BTreeSet<&str> = checks::all().map(|check| check.function).collect();
    for (function, text) in anomalies() {
        let check = checks::all().find(|check| check.function.ends_with(function)).expect("a check");
        let whole = history(&format!("{text}; 9 n1 ok produce [other] topic=other acks=1"));
        let findings = whole.check();
        let anomaly = findings.anomalies.first().unwrap_or_else(|| panic!("{function} passes {text}"));
        assert_eq!(anomaly.clause, check.clause, "{text}: {anomaly:?}");
        unused.remove(check.function);

        let mut lines = Vec::new();
        whole.cut(anomaly).write(&mut lines).expect("lines");
        let cut = History::parse(std::str::from_utf8(&lines).expect("text")).expect("a history");
        assert!(cut.len() < whole.len(), "{text}");
        assert_eq!(cut.check().anomalies.first().map(|again| &again.found), Some(&anomaly.found), "{text}");
        assert!(!whole.story(anomaly, "t", "").steps.is_empty());
    }
    assert_eq!(unused, BTreeSet::new());
}

#[test]
fn what_kafka_permits_is_no_anomaly() {
    for (why, text) in [
        ("a timed-out write may be stored", "1-2 n1 unknown produce [a]; 3 n1 ok produce [b] offset=0; 4 n1 ok fetch [b@0 a@1] offset=0"),
        ("acks=1 may be lost", "1 n1 ok produce [a] acks=1 offset=0; 2 n2 ok produce [b] offset=0"),
        ("a plain producer may send a value twice", "1 n1 unknown produce [a]; 2 n1 ok produce [a] offset=1; 3 n1 ok fetch [a@0 a@1] offset=0"),
        ("an unclean election loses records", "UNCLEAN; 1 n1 ok produce [a] offset=0; 2 n2 ok produce [b] offset=0"),
        ("compaction during a fetch", "COMPACTED; 1 n1 ok produce [k=a j=b] offset=0; 2-4 n1 ok fetch [j=b@1] offset=0 high_watermark=2; 3-5 n1 ok produce [k=c] offset=2"),
        ("compaction for a record that nobody read", "COMPACTED; 1 n1 ok produce [k=a j=b] offset=0; 2 n1 unknown produce [k=c]; 3 n1 ok fetch [j=b@1] offset=0 high_watermark=3; 4 n1 ok produce [k=d] offset=3"),
        ("the retry of a deleted batch", "1 n1 ok produce [a] FIRST offset=0; 2 n1 ok delete-records offset=1; 3 n2 ok produce [a] FIRST offset=1"),
        ("compaction", "COMPACTED; 1 n1 ok produce [k=a k=b] offset=0; 2 n1 ok fetch [k=b@1] offset=0 high_watermark=2"),
        (
            "the later record was never read",
            "COMPACTED; 1 n1 ok produce [k=a j=b] offset=0; 2 n1 unknown produce [k=c]; 3 n1 ok fetch [j=b@1] offset=0 high_watermark=3",
        ),
        ("a deletion timed out", "1 n1 ok produce [a b] offset=0; 2 n1 unknown delete-records offset=2; 3 n1 ok list-offsets timestamp=-2 offset=2"),
        ("a follower was fenced during a deletion",
            "LEADS; 1 n1 ok delete-records offset=3; 2 n2 ok fetch offset=2 log_start_offset=0; 2 n3 ok metadata leader=1 leader_epoch=0 isr=[1]
             3 n1 ok metadata leader=1 leader_epoch=0 isr=[1,2]"),
        ("the log start was not on disk", "1 n1 ok delete-records offset=3; 2 n1 kill; 3 n1 start; 4 n1 ok list-offsets timestamp=-2 offset=0"),
        ("a deposed leader", "1 n2 ok list-offsets timestamp=-1 offset=5 leader_epoch=1; 2 n1 ok list-offsets timestamp=-1 offset=4 leader_epoch=0"),
        ("concurrent requests", "1-3 n1 ok produce [a] offset=0; 2-4 n1 ok list-offsets timestamp=-1 offset=0"),
        ("a follower is behind", "LEADS; 1 n1 ok produce [a] offset=0; 2 n2 failed:OFFSET_OUT_OF_RANGE fetch offset=1 leader_epoch=0"),
        ("a stale high watermark", "1 n1 unknown produce [a]; 2 n1 ok fetch [a@0/0] offset=0 leader_epoch=0 high_watermark=0"),
        ("a retry of a committed batch", "MIN_ISR; LEADS; 1 n1 unknown produce [a] FIRST; 2 n2 kill; 2 n3 kill; 3 n1 ok produce [a] FIRST offset=0"),
        (
            "a restarted leader knows only the last batch",
            "1 n1 ok produce [a] FIRST offset=0; 2 n1 ok produce [b] SECOND offset=1; 3 n1 ok produce [c] THIRD offset=2
             4 n1 stop; 5 n1 start; 6 n1 failed:OUT_OF_ORDER_SEQUENCE_NUMBER produce [b] SECOND",
        ),
        (
            "a leader without epochs may have followed and truncated",
            "1 n1 ok produce [a] FIRST offset=0; 2 n1 ok produce [b] SECOND offset=1; 3 n1 ok produce [c] THIRD offset=2
             4 n1 ok produce [d] offset=3; 5 n1 failed:OUT_OF_ORDER_SEQUENCE_NUMBER produce [b] SECOND",
        ),
        ("a deposed coordinator", "1 n1 ok offset-commit offset=1; 2 n2 ok offset-commit offset=2; 3 n1 ok offset-fetch offset=1; 4 n1 unknown offset-commit offset=3"),
        ("a late commit", "1-2 n1 unknown offset-commit offset=1; 3 n1 ok offset-commit offset=2; 4 n1 ok offset-fetch offset=1"),
        ("a commit before the rebalance ends", "1 n1 ok join-group member=a generation=2; 2 n2 ok offset-commit member=b generation=1 offset=5"),
        ("a deposed coordinator's assignment", "1 n2 ok sync-group member=a generation=2; 2 n1 ok sync-group member=b generation=1"),
        ("a loading coordinator's heartbeat", "1 n1 ok sync-group member=a generation=2; 2 n1 ok heartbeat member=b generation=1"),
        (
            "a static member restarts",
            "1 n1 ok sync-group member=a instance=i generation=1 assignment=['t-0']; 2 n1 ok sync-group member=b instance=i generation=1 assignment=['t-0']",
        ),
        ("the next coordinator knows a member that left", "JOINED; 3 n1 ok leave-group member=a; 4 n2 ok offset-commit member=a generation=2 offset=5"),
        (
            "a restarted coordinator's heartbeat",
            "JOINED; 3 n1 kill; 4 n1 start; 5 n1 ok heartbeat member=a generation=1; 6 n1 ok offset-commit member=a generation=2 offset=5",
        ),
        ("a slow heartbeat", "JOINED; 3 n1 ok heartbeat member=a generation=2; 5-600000 n1 EVICTED"),
        ("a member commits and misses the rebalance", "JOINED; 5 n1 EVICTED"),
        ("a member ignores the rebalance", "JOINED; 3 n1 ok heartbeat member=a generation=2; 4 n1 failed:REBALANCE_IN_PROGRESS heartbeat member=a generation=2; 5 n1 EVICTED"),
        ("a member has left", "JOINED; 3 n1 ok heartbeat member=a generation=2; 4 n1 unknown leave-group member=a; 5 n1 EVICTED"),
        ("a fault between heartbeats", "JOINED; 3 n1 ok heartbeat member=a generation=2; 4 n1 kill; 5 n1 EVICTED"),
        ("a follower rejoins unchanged", "1 n1 ok sync-group member=a generation=2 subscription=['t']; 2 n1 ok join-group member=a generation=2 subscription=['t']"),
        (
            "the retry of a deleted batch is stored again",
            "1 n1 unknown produce [a] FIRST; 2 n1 ok produce [b] SECOND offset=1; 3 n1 ok delete-records offset=2
             4 n1 ok produce [a] FIRST offset=2; 5 n1 ok produce [b] SECOND offset=3; 6 n1 ok produce [c] THIRD offset=4
             7 n1 ok fetch [a@2 b@3 c@4] offset=2",
        ),
        ("a sequence wraps", "1 n1 ok produce [a] producer={'id':7,'epoch':0,'sequence':2147483647} offset=0; 2 n1 ok produce [c] SECOND offset=2"),
        ("a leader has not heard of a setting", "LEADS; 0 n1 ok create-topic; 0 n2 ok alter-configs config={'min.insync.replicas':'2'}; 2 n2 kill; 2 n3 kill; 3 n1 ok produce [a] offset=0"),
        ("names are collected before their topics", "1 n1 ok create-topic partitions=1; 2 n1 ok create-topic topic=u#2; 3 n2 ok list-topics topics={'u#2':1}"),
        ("a node lags", "1 n1 ok create-topic; 2 n1 ok create-topic topic=u; 3 n2 ok list-topics topics={'t':1}"),
    ] {
        assert_eq!(history(&expanded(text)).check().anomalies, [], "{why}");
    }
}

#[test]
fn defects_of_kafka_are_warnings() {
    for (clause, text) in [
        ("clients/offsets/2", "LEADS; 1 n2 kill; 2 n2 start; 3 n2 ok produce [a+9] offset=0; 4 n2 ok list-offsets timestamp=6"),
        ("clients/group/1", "OWNS; 2 n1 COMMITS; 3 n1 REFUSED; 4 n1 ok offset-fetch"),
        ("clients/group/1", "OWNS; 2 n1 COMMITS; 3-4 n1 unknown join-group member=b; 5 n1 ok offset-fetch"),
        ("clients/group/1", "OWNS; 2 n1 COMMITS; 3-6 n1 REFUSED; 4 n1 kill; 5 n1 start; 7 n1 ok offset-fetch"),
        ("groups/commit/5", "OWNS; 2 n1 ok txn-offset-commit offset=5; 3 n1 ok commit-txn; 4 n1 REFUSED; 5 n1 ok offset-fetch"),
        ("clients/metadata/3",
            "0 n1 ok create-topic config={'k':'5'}; 1 n1 ok describe-configs config={'k':'5'}; 2 n1 ok delete-topic; 3 n1 ok create-topic topic=t#2
             4 n1 stop; 5 n1 start; 6 n1 ok list-topics topics={'t#2':1}; 7 n1 ok describe-configs topic=t#2 config={'k':'5'}"),
    ] {
        let findings = history(&expanded(text)).check();
        assert_eq!(findings.anomalies, []);
        assert_eq!(findings.warnings.iter().map(|one| one.clause).collect::<Vec<_>>(), [clause]);
    }
}

#[test]
fn retry_is_excused_only_at_an_offset_that_another_leader_has_deleted() {
    let clauses = |deletion: &str| {
        let text = format!(
            "1 n1 unknown produce [a] FIRST; 2 n2 unknown produce [b]; 3 n2 ok fetch [b@0] offset=0; {deletion}; 6 n1 ok produce [a] FIRST offset=0"
        );
        let findings = history(&expanded(&text)).check();
        [findings.anomalies, findings.warnings].map(|all| all.first().map(|one| one.clause))
    };
    assert_eq!(clauses("4-5 n2 unknown delete-records offset=1"), [None, Some("isr/safety/3")]);
    for deletion in [
        "",
        "4 n2 ok delete-records offset=0",
        "4 n1 ok delete-records offset=1",
        "4 n2 failed:OFFSET_OUT_OF_RANGE delete-records offset=1",
        "7 n2 ok delete-records offset=1",
    ] {
        assert_eq!(clauses(deletion), [Some("isr/safety/3"), None], "{deletion}");
    }
}

#[test]
fn retry_is_excused_at_a_deleted_marker_but_not_for_a_record_that_stays() {
    let clauses = |read: &str| {
        let text = format!(
            "1 n1 unknown produce [a b] FIRST; 2 n2 unknown produce [c]; 3 n2 ok fetch {read}; 4 n2 ok delete-records offset=1; 6 n1 ok produce [a b] FIRST offset=0"
        );
        let findings = history(&expanded(&text)).check();
        [findings.anomalies, findings.warnings].map(|all| all.first().map(|one| one.clause))
    };
    assert_eq!(clauses("offset=0 next_offset=1"), [None, Some("isr/safety/3")]);
    assert_eq!(clauses("[c@1] offset=1"), [Some("isr/safety/3"), None]);
}

#[test]
fn retry_at_a_deleted_offset_is_not_excused_for_another_anomaly() {
    let text = "1 n1 unknown produce [a] FIRST; 2 n2 unknown delete-records offset=-1; 3 n1 ok produce [a] FIRST offset=5
        4 n1 ok list-offsets timestamp=-1 offset=2";
    let findings = history(&expanded(text)).check();
    assert_eq!(findings.anomalies[0].clause, "clients/offsets/1");
    assert_eq!(findings.warnings, []);
}

#[test]
fn lost_metadata_of_an_offset_is_named() {
    let findings =
        history("1 n1 ok offset-commit offset=1 metadata=m; 2 n1 ok offset-fetch offset=1").check();
    assert_eq!(
        findings.anomalies[0].found,
        "n1 returned 1 for t-0 in g, which was committed with the metadata \"m\""
    );
}

#[test]
fn history_that_never_reads_its_writes_does_not_pass() {
    assert!(
        history("1 n1 ok produce [a] offset=0").check().unverified[0]
            .contains("1 acknowledged records of t-0")
    );
    assert_eq!(history("1 n1 unknown produce [a]").check().unverified, ["no operation succeeded"]);
    assert!(
        history("1 n1 ok produce [a] offset=0; 2 n1 ok fetch [a@0] offset=0").check().unverified.is_empty()
    );
}

#[test]
fn invalid_line_is_named_with_its_fix() {
    let fetch = r#""op":"fetch","topic":"t","partition":0,"offset":0"#;
    for (fields, message) in [
        (format!(r#""start":1.5,"end":2,{fetch}"#), "times are whole microseconds"),
        (format!(r#""start":3,"end":2,{fetch}"#), "`end` is before `start`"),
        (format!(r#""start":1,{fetch}"#), "has no `end`"),
        (format!(r#""start":1,"end":2,{fetch},"ofset":1"#), "unknown field `ofset`"),
        (format!(r#""start":1,"end":2,{fetch},"records":[{{"value":"a"}}]"#), "needs its `offset`"),
        (r#""start":1,"end":2,"op":"poll""#.to_owned(), "found `poll`, expected one of"),
    ] {
        let error = History::parse(&format!(
            "{{\"history\":\"kafka\"}}\n\n{{\"client\":\"c\",\"outcome\":\"ok\",{fields}}}"
        ))
        .expect_err("refused");
        assert!(error.starts_with("line 3: ") && error.contains(message), "{error}");
    }
    assert!(
        History::parse("{\"client\":\"c\"}")
            .expect_err("no first line")
            .contains("begin with {\"history\":\"kafka\"}")
    );
}
