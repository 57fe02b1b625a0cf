//! Steps of an application that uses a topic: an idempotent producer, a consumer group, and offset lookups.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::text::check::{StepError, each_step};
use super::text::words::Words;
use super::{ExpectedOutcome, NodeRef, Scenario, Step, Value};
use crate::wording::prefixed;

/// The verbs that [`step`] parses, each with its syntax.
pub(super) const VERBS: &[(&str, &str)] = &[
    ("commit", "commit GROUP TOPIC OFFSET"),
    ("join", "join GROUP TOPIC"),
    ("locate", "locate GROUP TOPIC"),
    ("retry", "retry TOPIC VALUE…"),
    ("send", "send TOPIC [to NODE] VALUE… [fails|anyhow]"),
];

/// What an application does with a topic, or expects of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Usage {
    /// The topic.
    pub topic: String,
    /// The action or expectation.
    pub action: Action,
}

/// What an application does or expects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Action {
    /// The topic's idempotent producer writes records with acks=all.
    Send {
        /// The node to send to. Defaults to the leader.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<NodeRef>,
        /// The records.
        values: Vec<Value>,
        /// The required outcome of each record.
        #[serde(default)]
        fate: ExpectedOutcome,
    },
    /// The producer resends these records with the same sequence numbers, as if the responses were lost.
    Retry(Vec<Value>),
    /// This group's only member joins or rejoins it, and takes the topic.
    Join(String),
    /// Finds this group's coordinator, which later steps refer to as `former`.
    Locate(String),
    /// A group commits an offset.
    Commit {
        /// The group.
        group: String,
        /// The offset.
        offset: u64,
    },
    /// Expected: the group's coordinator returns this offset.
    Committed {
        /// The group.
        group: String,
        /// The offset.
        offset: u64,
    },
    /// Expected: this group's member is still in its generation and is assigned the topic.
    Assigned(String),
    /// Expected: the end offset, timestamp lookups and leader epochs agree with the log and with earlier
    /// responses.
    OffsetsHold,
    /// Expected: every node's Metadata names a leader that responds.
    Served,
}

impl From<Usage> for Step {
    fn from(step: Usage) -> Self {
        Self::Application(step)
    }
}

impl Usage {
    /// The nodes that it names.
    pub(super) fn who(&self) -> Vec<NodeRef> {
        if let Action::Send { to: Some(to), .. } = self.action { vec![to] } else { Vec::new() }
    }

    /// Whether it is written with `expect`.
    pub fn is_expectation(&self) -> bool {
        matches!(
            self.action,
            Action::Committed { .. } | Action::Assigned(_) | Action::OffsetsHold | Action::Served
        )
    }

    /// The group that it names.
    pub fn group(&self) -> Option<&str> {
        match &self.action {
            Action::Join(group)
            | Action::Locate(group)
            | Action::Assigned(group)
            | Action::Commit { group, .. }
            | Action::Committed { group, .. } => Some(group),
            Action::Send { .. } | Action::Retry(_) | Action::OffsetsHold | Action::Served => None,
        }
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topic = &self.topic;
        match &self.action {
            Action::Send { to, values, fate: expected } => {
                write!(f, "send {topic}{} {}{expected}", prefixed(" to ", to), values.join(" "))
            }
            Action::Retry(values) => write!(f, "retry {topic} {}", values.join(" ")),
            Action::Join(group) => write!(f, "join {group} {topic}"),
            Action::Locate(group) => write!(f, "locate {group} {topic}"),
            Action::Commit { group, offset } => write!(f, "commit {group} {topic} {offset}"),
            Action::Committed { group, offset } => write!(f, "expect {topic} committed {offset} by {group}"),
            Action::Assigned(group) => write!(f, "expect {topic} assigned in {group}"),
            Action::OffsetsHold => write!(f, "expect {topic} offsets hold"),
            Action::Served => write!(f, "expect {topic} served"),
        }
    }
}

/// Parses the rest of a `send`, `retry`, `join`, `locate` or `commit` step.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Step, String> {
    let is_of_group = matches!(verb, "join" | "locate" | "commit");
    let group = if is_of_group { words.word("a group name")? } else { "" }.to_owned();
    let topic = words.word("a topic name")?.to_owned();
    let action = match verb {
        "join" => Action::Join(group),
        "locate" => Action::Locate(group),
        "commit" => Action::Commit { group, offset: words.number("an offset")? },
        "retry" => Action::Retry(words.values(&[])),
        _ => {
            let to = words.flag("to").then(|| words.who()).transpose()?;
            let values = words.values(&["fails", "refused", "anyhow", "acks"]);
            Action::Send { to, values, fate: words.expected_outcome(&["fails", "anyhow"]) }
        }
    };
    Ok(Usage { topic, action }.into())
}

/// Parses the rest of an `expect` step if it is an application expectation. Otherwise consumes nothing.
pub(super) fn expectation(all: &mut Words<'_>) -> Result<Option<Step>, String> {
    let mut words = all.clone();
    let Some(topic) = words.maybe().map(str::to_owned) else { return Ok(None) };
    let group = |words: &mut Words<'_>, before: &str| {
        words.exactly(before)?;
        words.word("a group name").map(str::to_owned)
    };
    let action = match words.maybe() {
        Some("served") => Action::Served,
        Some("offsets") => words.exactly("hold").map(|()| Action::OffsetsHold)?,
        Some("assigned") => Action::Assigned(group(&mut words, "in")?),
        Some("committed") => {
            let offset = words.number("an offset")?;
            Action::Committed { offset, group: group(&mut words, "by")? }
        }
        _ => return Ok(None),
    };
    *all = words;
    Ok(Some(Usage { topic, action }.into()))
}

/// Rejects steps that depend on something no earlier step has done.
pub(super) fn check(scenario: &Scenario) -> Result<(), StepError> {
    let (mut sent, mut joined) = (BTreeSet::new(), BTreeSet::new());
    let mut has_topic = !scenario.topics.is_empty();
    each_step(scenario, |step| {
        if !has_topic && step.who().contains(&NodeRef::Leader) {
            return Err("found leader, but no topic exists yet; create one first".to_owned());
        }
        has_topic |= matches!(step, Step::Create(_));
        let Step::Application(Usage { topic, action }) = step else { return Ok(()) };
        let with_topic = |name: &String| (topic.clone(), name.clone());
        match action {
            Action::Send { values, .. } | Action::Retry(values) if values.is_empty() => {
                return Err("found no record, expected at least one value".to_owned());
            }
            Action::Send { fate: ExpectedOutcome::Refused(_), .. } => {
                return Err("found refused, expected fails or anyhow".to_owned());
            }
            Action::Send { values, .. } => sent.extend(values.iter().map(with_topic)),
            Action::Retry(values) => {
                if let Some(value) = values.iter().find(|value| !sent.contains(&with_topic(value))) {
                    return Err(format!("found {value}, expected a value from an earlier `send {topic}`"));
                }
            }
            Action::Join(group) => drop(joined.insert(with_topic(group))),
            Action::Assigned(group) if !joined.contains(&with_topic(group)) => {
                return Err(format!("found {group}, expected `join {group} {topic}` before it"));
            }
            _ => {}
        }
        Ok(())
    })
}
