//! A Raft library that runs its own timers and threads. The suite sees no messages, only nodes and client calls.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Fault;
use crate::scenario::{Member, Value};

/// A group whose state machine is a list of records. Time passes through its [`Clock`](super::cluster::Clock).
pub trait Live {
    /// Submits a record to a node once, and waits until the library reports it committed.
    ///
    /// # Errors
    /// [`Fault::Refused`] if the node does not lead, [`Fault::InDoubt`] if `within` passes first.
    fn propose(&mut self, node: Member, value: &Value, within: Duration) -> Result<(), Fault>;

    /// The state of a node; nothing if it is down or cannot tell yet.
    ///
    /// # Errors
    /// See [`Fault`].
    fn status(&mut self, node: Member) -> Result<Option<Status>, Fault>;

    /// The list, by a linearizable read at this node.
    ///
    /// # Errors
    /// As [`propose`](Self::propose).
    fn read(&mut self, node: Member, _within: Duration) -> Result<Vec<Value>, Fault> {
        Err(Fault::Unsupported(format!("a linearizable read at {node}")))
    }
}

/// The state of a running node. The fields need not be read atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Status {
    /// Whether it believes that it leads.
    pub leads: bool,
    /// Its term, if the library shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The records in its state machine.
    #[serde(deserialize_with = "list_or_null")]
    pub applied: Vec<Value>,
}

/// Go writes an empty slice as `null`.
fn list_or_null<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Value>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}
