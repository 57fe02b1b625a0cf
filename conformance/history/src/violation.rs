//! Violations that a history states, because none of its operations shows them.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use crate::Anomaly;
use crate::operation::{Operation, Protocol, Time};
use crate::story::leading_up_to;

/// The `op` of its line.
pub(crate) const OP: &str = "violation";

/// Something that was found while the clients ran, such as a node's exit or a wait in vain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Violation {
    op: String,
    /// When it was found.
    start: Time,
    clause: String,
    found: String,
    expected: String,
    /// The messages that show it: those of a script, or those between the nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<Message>,
}

/// A request, response or event that is no operation of the history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Message {
    pub(crate) start: Time,
    /// A node such as `n1`, or else a client.
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) text: String,
    /// What it carries. This is listed, and not drawn.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub fields: String,
}

impl Message {
    /// A message that was seen at this time.
    pub fn new(start: Time, from: &str, to: &str, text: &str) -> Self {
        let [from, to, text] = [from, to, text].map(str::to_owned);
        Self { start, from, to, text, fields: String::new() }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, text, fields, .. } = self;
        write!(f, "{from} → {to}: {text}{}{fields}", if fields.is_empty() { "" } else { " " })
    }
}

impl Violation {
    /// A violation that was found at this time.
    pub fn new(start: Time, clause: &str, found: &str, expected: &str) -> Self {
        let [op, clause, found, expected] = [OP, clause, found, expected].map(str::to_owned);
        Self { op, start, clause, found, expected, messages: Vec::new() }
    }

    /// With the operations that led up to it. `position` is its place among the history's violations.
    pub(crate) fn anomaly<T: Protocol>(&self, position: usize, all: &[Operation<T>]) -> Anomaly {
        Anomaly {
            clause: interned(&self.clause),
            found: self.found.clone(),
            expected: self.expected.clone(),
            operations: leading_up_to(all, self.start),
            messages: self.messages.clone(),
            violation: Some(position),
            ..Anomaly::default()
        }
    }
}

/// An anomaly's clause is static, so each one that a file names is kept once.
fn interned(clause: &str) -> &'static str {
    static CLAUSES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut all = CLAUSES.lock().unwrap_or_else(PoisonError::into_inner);
    all.get(clause).copied().unwrap_or_else(|| {
        let kept: &str = clause.to_owned().leak();
        all.insert(kept);
        kept
    })
}

#[cfg(test)]
mod tests {
    use highwater_story::Event;

    use super::*;
    use crate::{History, Operations, kafka};

    const LOST: &str = r#"{"history":"kafka"}
{"client":"p","start":1,"end":2,"outcome":"ok","op":"produce","topic":"t","partition":0,"records":[{"value":"a"}],"offset":0}
{"client":"p","start":3,"end":4,"outcome":"ok","op":"produce","topic":"t","partition":0,"records":[{"value":"b"}],"offset":0}"#;

    const HISTORY: &str = r#"{"history":"zookeeper"}
{"op":"violation","start":33000000,"clause":"clients/recovery/1","found":"n1 exited. Its last lines:\npanic","expected":"a node"}
{"client":"old","start":1000000,"end":1000001,"node":2,"outcome":"failed","error":"NoAuth","op":"sync"}
{"start":30000000,"end":30000001,"outcome":"ok","op":"fault","action":"kill","nodes":[1]}
{"client":"first","start":31000000,"end":31000001,"node":2,"outcome":"unknown","error":"ConnectionLoss","op":"sync"}
{"client":"violation","start":32000000,"end":32000001,"node":2,"outcome":"unknown","error":"ConnectionLoss","op":"sync"}
{"start":50000000,"end":50000001,"outcome":"ok","op":"fault","action":"start","nodes":[1]}
{"op":"violation","start":60000000,"clause":"zab/vote/1","found":"two votes","expected":"one","messages":[{"start":40000000,"from":"c","to":"n2","text":"a vote","fields":"epoch=3"}]}"#;

    fn saved(history: &History) -> History {
        let mut lines = Vec::new();
        history.write(&mut lines).unwrap();
        History::parse(str::from_utf8(&lines).unwrap()).unwrap()
    }

    #[test]
    fn violation_is_shown_with_the_faults_and_the_last_error_of_each_kind() {
        let history = saved(&History::parse(HISTORY).unwrap());
        let anomaly = &history.check().anomalies[0];
        let listing = history.listing(anomaly);
        let lines: Vec<&str> = listing.lines().collect();
        assert!(
            matches!(lines[..], [kill, last] if kill.ends_with("kill n1") && last.contains("violation → n2")),
            "{listing}"
        );
        assert_eq!(anomaly.found, "n1 exited. Its last lines:\npanic");
    }

    #[test]
    fn violation_without_a_failed_request_is_drawn_on_a_node() {
        let history = History::parse(HISTORY).unwrap();
        let story =
            history.story(&Anomaly { messages: Vec::new(), ..history.check().anomalies.remove(1) }, "", "");
        assert_eq!((story.lanes.len(), story.steps.len()), (1, 2));
        assert!(matches!(story.steps[1].events.last(), Some(Event::Note { lane: 0, .. })));
    }

    #[test]
    fn cut_keeps_one_violation_with_its_messages() {
        let history = History::parse(HISTORY).unwrap();
        let cut = saved(&history.cut(&history.check().anomalies[1]));
        let [anomaly] = &cut.check().anomalies[..] else { panic!("not one anomaly") };
        assert_eq!((anomaly.clause, cut.len()), ("zab/vote/1", 2));
        assert_eq!(
            cut.listing(anomaly),
            "   0.000 kill n1\n  10.000 c → n2: a vote epoch=3\n  20.000 start n1"
        );
        let story = cut.story(anomaly, "", "");
        assert_eq!(Vec::from_iter(story.lanes.iter().map(|lane| &lane.name)), ["n1", "n2", "c"]);
        assert_eq!(story.steps[1].events[0], Event::Send { from: 2, to: 1, text: "a vote".to_owned() });
    }

    #[test]
    fn later_operations_are_shown_and_not_checked() {
        let Operations::Kafka(mut all) = History::parse(LOST).unwrap().operations else { panic!() };
        let whole = kafka::Op::history(all.clone());
        assert_eq!(whole.check().anomalies[0].clause, "isr/safety/3");
        let later = all.split_off(all.len() - 1);
        let violation = Violation::new(Time::MAX, "clients/recovery/1", "an exit", "none");
        let history = saved(&History::with_violations(all, later, vec![violation]));
        let clauses = Vec::from_iter(history.check().anomalies.iter().map(|it| it.clause));
        assert_eq!((clauses, history.len()), (vec!["clients/recovery/1"], whole.len()));
    }

    #[test]
    fn incomplete_violation_is_refused_with_its_line() {
        let error = History::parse(&HISTORY.replace(r#""found":"two votes","#, "")).unwrap_err();
        assert_eq!(error, "line 8: missing field `found`");
    }
}
