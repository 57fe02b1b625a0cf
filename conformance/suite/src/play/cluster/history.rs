//! The history of client operations, and its invariants.
//!
//! | invariant | meaning | clause |
//! |---|---|---|
//! | one leader per epoch | no two nodes are reported, by any node, to lead a partition in the same leader epoch | `isr/elect/1` |
//! | high watermark | no replica's high watermark is past its log end | `isr/commit/1` |
//! | known records | every record read was sent to that topic | `isr/safety/6` |
//! | refused records | a refused record is never read | `isr/produce/3` |
//! | single records | a record sent once is read at only one offset | `isr/produce/1` |
//! | growing offsets | a consumer's offsets increase, and a record sent after another was acknowledged gets a higher offset | `isr/produce/1` |
//! | one value per offset | the record at an offset never changes | `isr/safety/6` |
//! | kept records | a consumer that reads past a record that was acknowledged with acks=all, or read before, also reads that record | `isr/safety/3`, `isr/safety/5` |
//! | durable records | at the end, every record acknowledged with acks=all is read at its offset | `isr/safety/4` |
//!
//! The last three, and increasing offsets between records, are not checked for topics that may lose records
//! ([`Scenario::loses`](crate::scenario::Scenario::loses)).
//!
//! # Cost, and why this is enough
//! Checking linearizability is NP-hard in general, because the checker must search for an order that explains
//! the history. No search is needed here. Every record has a unique value, a partition's log has a single
//! order, and every acknowledgement and read reports a position in it. The history thus comes with its order,
//! and checking takes one index lookup (`O(log n)`) per record sent or read. Reads start from the beginning,
//! so k reads of n records cost `O(kn log n)`. `cargo run --release -p highwater-conformance --example
//! history` measures this: 0.2 s for 100,000 records and 2.2 s for a million (one core of a shared machine,
//! 2026).
//!
//! The checker does not see when during a request it took effect, only that an acknowledged one did so before
//! the next began. The suite's clients do one thing at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::View;
use crate::checks::Observation;
use crate::checks::isr::elect::ReportedLeader;
use crate::checks::isr::produce::{AcknowledgedRecord, Acknowledgement, Record, Records};
use crate::checks::isr::read::ReportedReplica;
use crate::checks::isr::safety::{Committed, FinalRead, Reread};
use crate::play::End;
use crate::play::environment::not_yet;
use crate::play::invariant::Broken;
use crate::scenario::{Member, Value};
use crate::targets::cluster::Acks;

/// A record that a producer sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Produced {
    /// The topic.
    pub topic: String,
    /// The node it was sent to, whether or not that is the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Member>,
    /// The acknowledgement level it waited for.
    pub acks: Acks,
    /// The record.
    pub value: Value,
    /// The outcome.
    pub outcome: Outcome,
    /// The target's own message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub told: String,
}

/// The outcome of sending a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The record was acknowledged.
    Acknowledged {
        /// Its offset.
        offset: u64,
    },
    /// The record was sent without waiting for a response.
    Sent,
    /// The record was not written.
    Refused,
    /// The record may or may not have been written.
    InDoubt,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Acknowledged { offset } => write!(f, "acknowledged at offset {offset}"),
            Self::Sent => f.write_str("sent"),
            Self::Refused => f.write_str("refused"),
            Self::InDoubt => f.write_str("in doubt"),
        }
    }
}

/// The records returned to a consumer that read from the beginning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Consumed {
    /// The topic.
    pub topic: String,
    /// The node it read from, whether or not that is the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Member>,
    /// Offsets and values.
    pub records: Vec<(u64, Value)>,
}

/// The client history so far.
#[derive(Debug, Default)]
pub struct History {
    topics: BTreeMap<String, Topic>,
    loses: BTreeSet<String>,
    /// By topic and epoch.
    leaders: BTreeMap<(String, u64), Member>,
}

#[derive(Debug, Default)]
struct Topic {
    sent: BTreeMap<Value, Sent>,
    /// Records that were acknowledged with acks=all or read, by offset.
    committed: BTreeMap<u64, Committed>,
    /// The highest offset acknowledged with acks=all.
    last: Option<u64>,
    read: Vec<(u64, Value)>,
}

#[derive(Debug, Default)]
struct Sent {
    /// How many times it may have been written.
    writes: u32,
    /// Its offset, if it was acknowledged with acks=all.
    at: Option<u64>,
}

impl History {
    /// Creates an empty history. The topics in `loses` are checked less strictly.
    pub fn new(loses: &[String]) -> Self {
        Self { loses: loses.iter().cloned().collect(), ..Self::default() }
    }

    /// Whether anything was sent to the topic.
    pub fn knows(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    /// Whether the scenario allows a topic to lose records.
    pub(super) fn may_lose(&self, topic: &str) -> bool {
        self.loses.contains(topic)
    }

    /// The offset after the last record acknowledged with acks=all.
    pub(super) fn acknowledged_end(&self, topic: &str) -> u64 {
        self.topics.get(topic).and_then(|topic| topic.last).map_or(0, |last| last + 1)
    }

    /// Whether a record was acknowledged with acks=all.
    pub(super) fn is_acknowledged(&self, topic: &str, value: &Value) -> bool {
        self.topics.get(topic).and_then(|topic| topic.sent.get(value)).is_some_and(|sent| sent.at.is_some())
    }

    /// The values most recently read from a topic.
    pub fn last_read(&self, topic: &str) -> Vec<Value> {
        let read = self.topics.get(topic).map(|topic| topic.read.iter().map(|(_, value)| value.clone()));
        read.into_iter().flatten().collect()
    }

    /// Checks the state that the nodes report.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn look(&mut self, view: &View) -> Result<(), Broken> {
        for (topic, nodes) in &view.topics {
            for (&node, report) in nodes {
                if let Some((epoch, leader)) =
                    report.partition.as_ref().and_then(|it| Some((it.leader_epoch, it.leader?)))
                {
                    let first = *self.leaders.entry((topic.clone(), epoch)).or_insert(leader);
                    ReportedLeader { topic, node, epoch, leader, first }.check()?;
                }
                if let Some(replica) = report.replica {
                    ReportedReplica { topic, node, replica }.check()?;
                }
            }
        }
        Ok(())
    }

    /// Notes that a record is about to be sent.
    pub fn sends(&mut self, topic: &str, value: &Value) {
        let topic = self.topics.entry(topic.to_owned()).or_default();
        topic.sent.entry(value.clone()).or_default().writes += 1;
    }

    /// Checks and records the outcome of sending a record.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn produced(&mut self, produced: &Produced) -> Result<(), Broken> {
        let loses = self.loses.contains(&produced.topic);
        let topic = self.topics.entry(produced.topic.clone()).or_default();
        let sent = topic.sent.entry(produced.value.clone()).or_default();
        let offset = match produced.outcome {
            Outcome::Refused => {
                sent.writes = sent.writes.saturating_sub(1);
                return Ok(());
            }
            Outcome::Acknowledged { offset } if produced.acks == Acks::All => offset,
            _ => return Ok(()),
        };
        sent.at = Some(offset);
        if loses {
            return Ok(());
        }
        let value = &produced.value;
        let read = topic.committed.get(&offset).map(|committed| &committed.value);
        Acknowledgement { value, offset, last: topic.last, read }.check()?;
        topic.last = Some(offset);
        topic.committed.insert(offset, Committed { value: value.clone(), acknowledged: true });
        Ok(())
    }

    /// Checks and records what a consumer read.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn consumed(&mut self, consumed: &Consumed) -> Result<(), Broken> {
        let loses = self.loses.contains(&consumed.topic);
        let topic = self.topics.entry(consumed.topic.clone()).or_default();
        topic.well_formed(&consumed.records)?;
        if !loses {
            topic.keeps(&consumed.records)?;
        }
        topic.read.clone_from(&consumed.records);
        Ok(())
    }

    /// Checks that the last read included every record that must be kept.
    pub(super) fn is_complete(&self, topic: &str) -> Result<(), End> {
        let Some(known) = self.topics.get(topic).filter(|_| !self.loses.contains(topic)) else {
            return Ok(());
        };
        let read = FinalRead { topic, committed: &known.committed, read: &known.read };
        read.check().map_err(|violation| not_yet(violation.found, violation.expected))
    }
}

impl Topic {
    /// Checks the invariants that hold even if records may be lost.
    fn well_formed(&self, records: &[(u64, Value)]) -> Result<(), Broken> {
        Records(records).check()?;
        let mut seen: BTreeMap<&Value, u64> = BTreeMap::new();
        for &(offset, ref value) in records {
            let writes = self.sent.get(value).map(|sent| sent.writes);
            Record { value, offset, writes, also_at: seen.insert(value, offset) }.check()?;
        }
        Ok(())
    }

    /// Checks the invariants that hold only if no records may be lost.
    fn keeps(&mut self, records: &[(u64, Value)]) -> Result<(), Broken> {
        let end = records.last().map_or(0, |(offset, _)| offset + 1);
        let given: BTreeMap<u64, &Value> = records.iter().map(|(offset, value)| (*offset, value)).collect();
        for (&offset, committed) in self.committed.range(..end) {
            Reread { offset, committed, read: given.get(&offset).copied() }.check()?;
        }
        for &(offset, ref value) in records {
            if let Some(&Sent { writes, at: Some(acknowledged_at) }) = self.sent.get(value) {
                AcknowledgedRecord { value, offset, writes, acknowledged_at }.check()?;
            }
            self.committed
                .entry(offset)
                .or_insert_with(|| Committed { value: value.clone(), acknowledged: false });
        }
        Ok(())
    }
}
