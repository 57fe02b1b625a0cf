//! Events, as written in both trace formats.

use std::fmt;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// `n` and a node id, such as `n1` or `n3000`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NodeName(pub u32);

impl TryFrom<String> for NodeName {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let id = text.strip_prefix('n').and_then(|digits| digits.parse().ok());
        id.map(Self).ok_or_else(|| format!("found {text:?}, expected the name of a node, such as n1"))
    }
}

impl From<NodeName> for String {
    fn from(name: NodeName) -> Self {
        name.to_string()
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A whole trace as one JSON value, or the first line of a trace in JSON Lines.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct Document {
    /// The version of the JSON Lines format.
    pub(crate) highwater_trace: Option<u32>,
    /// The voters, which start empty.
    pub quorum: Vec<NodeName>,
    /// Whether a candidate may be asking for pre-votes.
    #[serde(default)]
    pub pre_vote: bool,
    /// Whether leaders push records.
    #[serde(default)]
    pub push: bool,
    /// Whether every vote appears in [`State::voted`].
    #[serde(default)]
    pub votes: bool,
    /// The nodes whose events it holds. Defaults to all voters.
    pub watched: Option<Vec<NodeName>>,
    /// The events, in causal order.
    #[serde(default)]
    pub events: Vec<Event>,
}

impl Document {
    /// Parses a trace from UTF-8 JSON.
    ///
    /// # Errors
    /// If it is not a valid trace.
    #[inline(never)] // Keeps the parser in this crate, where it is optimised.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        serde_json::from_slice(json).map_err(|error| error.to_string())
    }
}

/// One step of a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Event {
    pub(crate) node: NodeName,
    pub(crate) number: u64,
    #[serde(rename = "cause", skip_serializing)]
    _cause: Option<IgnoredAny>,
    pub(crate) seen: Seen,
}

impl Event {
    /// Creates an event. `number` counts the node's events from 1, and may start over when the node starts.
    pub fn new(node: NodeName, number: u64, seen: Seen) -> Self {
        Self { node, number, _cause: None, seen }
    }
}

/// A node's state after a step.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Seen {
    /// It has stopped, and all its steps are in the trace.
    Down,
    /// It has started. Unless it was `Down`, its last step may be missing from the trace.
    Started(State),
    /// Its disk has been wiped.
    Wiped,
    /// It is running.
    Up(State),
}

/// What is known about a running node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct State {
    /// Its role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Its epoch, or term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Its vote in that epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub voted: Option<NodeName>,
    /// The end of the part of its log that `log` does not repeat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Position>,
    /// The rest of its log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<Vec<Entry>>,
    /// Its high watermark, or 0 if it knows none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub high_watermark: Option<u64>,
}

/// The role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// It leads.
    Leader,
    /// It follows a leader.
    Follower,
    /// It is requesting votes or pre-votes.
    Candidate,
    /// It knows no leader, or has resigned.
    Unattached,
    /// It is not a voter.
    Observer,
}

/// The end of a log. A greater position is more up to date.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Position {
    /// The epoch of the last record, or 0 if there is none.
    pub epoch: u64,
    /// The number of records.
    pub end: u64,
}

/// One record, or `count` records whose values are not given.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    pub(crate) epoch: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) count: Option<std::num::NonZeroU64>,
}

impl Entry {
    /// Creates one record. Control records have no value.
    pub fn new(epoch: u64, value: Option<String>) -> Self {
        Self { epoch, value, count: None }
    }
}

impl State {
    /// The end of its log, if that is given.
    pub(crate) fn position(&self) -> Option<Position> {
        let given = self.after.is_some() || self.log.is_some();
        given.then(|| self.log.iter().flatten().fold(self.after.unwrap_or_default(), Position::with))
    }
}

impl Position {
    pub(crate) fn with(self, entry: &Entry) -> Self {
        Self { epoch: entry.epoch, end: self.end.saturating_add(entry.count.map_or(1, u64::from)) }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (started, state) = match &self.seen {
            Seen::Down => return write!(f, "{} down", self.node),
            Seen::Wiped => return write!(f, "{} on a blank disk", self.node),
            Seen::Started(state) => (" started,", state),
            Seen::Up(state) => ("", state),
        };
        let parts = [
            state.role.map(|role| format!(" {role:?}").to_lowercase()),
            state.epoch.map(|epoch| format!(" in epoch {epoch}")),
            state.voted.map(|candidate| format!(", voted for {candidate}")),
            state.position().map(|log| format!(", log end {}@{}", log.end, log.epoch)),
            state.high_watermark.map(|offset| format!(", high watermark {offset}")),
        ];
        write!(f, "{}{started}{}", self.node, parts.into_iter().flatten().collect::<String>())
    }
}
