//! A line of a history.

use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::History;

/// A node's id.
pub type Node = i32;

/// Microseconds on a monotonic clock that all clients share.
pub type Time = u64;

/// The end of an operation that never returned.
pub(crate) const NEVER: Time = Time::MAX;

/// A request and its response, or a fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Operation<T> {
    /// Who sent the request.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub client: String,
    /// No later than the request was sent.
    pub start: Time,
    /// No earlier than the response arrived, or the client gave up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<Time>,
    /// Where the request went.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Node>,
    /// Whether it took effect.
    pub outcome: Outcome,
    /// The error code, or why there was no response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The fields of the request and of the response.
    #[serde(flatten)]
    pub op: T,
}

/// Whether an operation took effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Outcome {
    /// It did.
    Ok,
    /// It did not, and never will.
    #[serde(alias = "fail")]
    Failed,
    /// It may have, or may do so later.
    #[serde(alias = "info")]
    Unknown,
}

impl<T> Operation<T> {
    pub(crate) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    pub(crate) fn is_failed(&self) -> bool {
        self.outcome == Outcome::Failed
    }

    /// When the client saw it end, or [`NEVER`].
    pub(crate) fn ended(&self) -> Time {
        self.end.unwrap_or(NEVER)
    }

    /// Whether its error is this one.
    pub(crate) fn has_error(&self, name: &str) -> bool {
        self.error.as_deref() == Some(name)
    }

    /// Its node, for a message.
    pub(crate) fn place(&self) -> String {
        self.node.map_or_else(|| "a node".to_owned(), |node| format!("n{node}"))
    }
}

/// Something that was done to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// What was done.
    pub action: Action,
    /// The nodes that it was done to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Node>,
    /// The links that were cut or healed, each from a sender to a receiver.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<(Node, Node)>,
    /// The proxies' rule, or a remark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

/// A kind of fault, or its repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Action {
    /// `kill -9`.
    Kill,
    /// A clean shutdown.
    Stop,
    /// Starts a node that is down.
    Start,
    /// Kills a node, erases its disk and starts it.
    Wipe,
    /// Suspends a node's processes.
    Pause,
    /// Ends a pause.
    Resume,
    /// Cuts links.
    Cut,
    /// Heals links.
    Heal,
    /// Sets a rule for single messages.
    Rule,
    /// Clears all such rules, and delivers what they held.
    Release,
    /// From here on every replica is in sync, and no node acts on an outdated view.
    Recovered,
    /// Holds the flushes of a node's files, or delays its calls on them, until the fault's end.
    Stall,
    /// Fails writes or flushes of a node's files. It may have exited or stopped serving by the fault's end.
    #[serde(rename = "disk-error")]
    DiskError,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.action {
            Action::DiskError => f.write_str("disk error at")?,
            action => f.write_str(&format!("{action:?}").to_lowercase())?,
        }
        self.nodes.iter().try_for_each(|node| write!(f, " n{node}"))?;
        for &(from, to) in &self.links {
            match self.links.contains(&(to, from)) {
                true if from > to => {}
                true => write!(f, " n{from}↔n{to}")?,
                false => write!(f, " n{from}→n{to}")?,
            }
        }
        self.text.iter().try_for_each(|text| write!(f, ": {text}"))
    }
}

/// The operations of Kafka's or ZooKeeper's protocol.
pub trait Protocol: Clone + Serialize + DeserializeOwned + Send + 'static {
    /// Its name in the first line of a history.
    const NAME: &'static str;

    /// Makes a history of these operations.
    fn history(operations: Vec<Operation<Self>>) -> History;

    /// A fault as a line of the history.
    fn from_fault(fault: Fault) -> Self;

    /// The fault that it is, if any.
    fn as_fault(&self) -> Option<&Fault>;

    /// The request in a few words. `offset` is the one that the anomaly is about.
    fn request(&self, offset: Option<i64>) -> String;

    /// A successful response in a few words.
    fn response(&self, offset: Option<i64>) -> String;

    /// The node that it shows to lead, and a note for that node's lane. Such an operation is not drawn as a request.
    fn election(&self) -> Option<(Node, String)> {
        None
    }

    /// Says which field a successful operation lacks, or has a value that cannot be.
    ///
    /// # Errors
    /// What is wrong, and how to fix it.
    fn validate(&self, outcome: Outcome) -> Result<(), String>;
}
