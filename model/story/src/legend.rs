//! Explains the notation and the abbreviations in a story.

use std::collections::HashSet;

use crate::{Event, RecordView, Story, words};

/// A symbol and its meaning.
pub type Entry = (&'static str, &'static str);

/// The values of records that no client wrote.
const RECORDS: [Entry; 6] = [
    ("LC", "the control record with which a leader opens its epoch (LeaderChange)"),
    ("no-op", "the empty entry with which a leader opens its term"),
    ("ctl", "a control record, such as KRaftVersionRecord or VotersRecord"),
    ("…", "the records in a snapshot"),
    ("COMMIT", "a transaction's commit marker"),
    ("ABORT", "a transaction's abort marker"),
];

/// Words in stories about logs.
const OF_LOGS: [Entry; 20] = [
    ("hw", "high watermark: the offsets below it are committed"),
    ("LEO", "log end offset"),
    ("lso", "last stable offset: read_committed consumers read below it"),
    ("end", "the offset after the last record"),
    ("last-epoch", "the epoch of the record before that offset"),
    ("fetched", "the offset that each follower has reached, as the leader knows it"),
    ("isr", "in-sync replicas"),
    ("elr", "eligible leader replicas: outside the ISR, but with every committed record"),
    ("start", "the offset at which the leader's epoch starts"),
    ("version", "the partition epoch"),
    ("prev", "the index before the entries sent"),
    ("next", "the index that the leader sends each follower next"),
    ("match", "the last index known to be on a follower"),
    ("contacts", "the followers that the leader has heard from lately"),
    ("accepted", "the last epoch that a leader proposed to this server"),
    ("claims", "the last transaction that the server reports"),
    ("unlisted", "the transactions that the server would leave out of a DIFF"),
    ("DIFF", "the transactions that a learner lacks"),
    ("TRUNC", "tells a learner to truncate its log"),
    ("SNAP", "the leader's whole state"),
];

/// Words in stories about ZooKeeper's clients.
const OF_ZOOKEEPER: [Entry; 9] = [
    ("zk", "the ZooKeeper service"),
    ("offers", "the ephemeral sequential znodes n_1, n_2, … and their owners; the lowest leads"),
    ("token", "fencing token: the number of the leader's offer"),
    ("ids", "the brokers registered in /brokers/ids"),
    ("alive", "the brokers that a controller takes to be running"),
    ("p0", "a partition: its leader, leader epoch, ISR and znode version (v)"),
    ("isr", "in-sync replicas"),
    ("fence", "the latest controller epoch that the broker has seen"),
    ("LeaderAndIsr", "the controller tells a broker of a partition's state"),
];

/// The entries for what `story` uses. Each renderer adds its own marks.
pub fn of(story: &Story) -> Vec<Entry> {
    let views = || (0..=story.steps.len()).flat_map(|state| &words::scene(story, state).lanes);
    let records: Vec<&RecordView> = views().flat_map(|view| &view.log).flat_map(|log| &log.records).collect();
    let has = |test: &dyn Fn(&str) -> bool| records.iter().any(|record| test(&record.value));
    let messages = story.steps.iter().flat_map(|step| &step.events).filter_map(|event| match event {
        Event::Send { text, .. } | Event::Receive { text, .. } => Some(text),
        _ => None,
    });
    let names = views()
        .flat_map(|view| &view.fields)
        .map(|(name, _)| name)
        .chain(story.lanes.iter().map(|lane| &lane.name));
    let used: HashSet<&str> =
        names.chain(messages).flat_map(|text| text.split([' ', '=', ':', ','])).collect();
    let is_used = |(word, _): &Entry| used.contains(word) || used.contains(word.to_uppercase().as_str());

    let mut entries = Vec::new();
    if !records.is_empty() {
        let meaning = if used.contains("term") {
            "the entry x, written in term 2"
        } else {
            "the record x, written in epoch 2"
        };
        entries.push(("x@2", meaning));
    }
    entries.extend(RECORDS.into_iter().filter(|(symbol, _)| has(&|value| value == *symbol)));
    if has(&|value| value.starts_with('{')) {
        entries.push(("{1,2}@2", "a record that makes n1 and n2 the voters"));
    }
    if has(&|value| value.contains("}+{")) {
        entries.push(("{1}+{2}", "a joint configuration, which needs a majority of each"));
    }
    if used.contains("PROPOSAL") && has(&|value| value == "0") {
        entries.push(("0@2", "a transaction whose counter has overflowed into epoch 2"));
    }
    if used.contains("AlterPartition") && used.contains("version") {
        entries
            .push(("{n1:2,n2:?}", "a proposed ISR, with each member's broker epoch if the leader knows it"));
    }
    if used.contains("directory") {
        entries.push(("2'", "n2 with a new disk, and so a new directory id"));
    }
    if used.contains("zk") {
        entries.extend(OF_ZOOKEEPER.into_iter().filter(is_used));
    } else if used.contains("ISR") || views().any(|view| view.log.is_some()) {
        entries.extend(OF_LOGS.into_iter().filter(is_used));
    }
    entries
}
