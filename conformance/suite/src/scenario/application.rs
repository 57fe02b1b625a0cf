//! Steps of an application that uses a topic: an idempotent producer, a consumer group, and offset lookups.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ExpectedOutcome, Step, Value, Who};
use crate::wording::prefixed;

/// [`Step`] cannot gain variants, so a [`Usage`] is stored as a [`Step::Configure`] with this key and its
/// [`Action`] as a JSON value.
const KEY: &str = "highwater.application";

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
        to: Option<Who>,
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
    fn from(Usage { topic, action }: Usage) -> Self {
        let value = serde_json::to_string(&action).expect("an action is JSON");
        Self::Configure { topic, key: KEY.to_owned(), value, refused: None }
    }
}

impl Step {
    /// This step as a [`Usage`], if it is one.
    pub fn usage(&self) -> Option<Usage> {
        let Self::Configure { topic, key, value, refused: None } = self else { return None };
        let action = (key == KEY).then(|| serde_json::from_str(value).ok())??;
        Some(Usage { topic: topic.clone(), action })
    }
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
            Action::Send { to, values, fate } => {
                write!(f, "send {topic}{} {}{fate}", prefixed(" to ", to), values.join(" "))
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
