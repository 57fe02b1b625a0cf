//! Steps of an application that uses a topic: an idempotent producer, a consumer group, and lookups of offsets.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Fate, Value, Who};

/// What an application does with a topic, or expects of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Usage {
    /// Which topic.
    pub topic: String,
    /// What.
    pub action: Action,
}

/// What an application does or expects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Action {
    /// The topic's idempotent producer writes records with acks=all.
    Send {
        /// To which node; to the leader, if left out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<Who>,
        /// The records.
        values: Vec<Value>,
        /// What must come of each.
        #[serde(default)]
        fate: Fate,
    },
    /// It sends these again with the same sequence numbers, as if their answers were lost.
    Retry(Vec<Value>),
    /// The only member of this group joins it, or joins it again, and takes the topic.
    Join(String),
    /// A group commits an offset.
    Commit {
        /// Which group.
        group: String,
        /// Which offset.
        offset: u64,
    },
    /// Expected: the group's coordinator returns this offset.
    Committed {
        /// Which group.
        group: String,
        /// Which offset.
        offset: u64,
    },
    /// Expected: the member of this group is still in its generation, and has the topic.
    Assigned(String),
    /// Expected: the end offset, lookups by time and leader epochs agree with the log and with earlier answers.
    OffsetsHold,
    /// Expected: every node's Metadata names a leader that answers.
    Served,
}

impl Usage {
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
            Action::Send { to, values, fate } => {
                let to = to.map_or_else(String::new, |node| format!(" to {node}"));
                write!(f, "send {topic}{to} {}{fate}", values.join(" "))
            }
            Action::Retry(values) => write!(f, "retry {topic} {}", values.join(" ")),
            Action::Join(group) => write!(f, "join {group} {topic}"),
            Action::Commit { group, offset } => write!(f, "commit {group} {topic} {offset}"),
            Action::Committed { group, offset } => write!(f, "expect {topic} committed {offset} by {group}"),
            Action::Assigned(group) => write!(f, "expect {topic} assigned in {group}"),
            Action::OffsetsHold => write!(f, "expect {topic} offsets hold"),
            Action::Served => write!(f, "expect {topic} served"),
        }
    }
}
