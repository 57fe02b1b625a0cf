//! A Raft library that runs its own timers and threads. The suite sees no messages, only nodes and client calls.

use std::num::NonZeroU16;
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

    /// Returns a node's state, or `None` if it is down or cannot tell yet.
    fn status(&mut self, node: Member) -> Result<Option<Status>, Fault>;

    /// Returns the list of records, using a linearizable read at this node.
    ///
    /// # Errors
    /// As [`propose`](Self::propose).
    fn read(&mut self, node: Member, _within: Duration) -> Result<Vec<Value>, Fault> {
        Err(Fault::Unsupported(format!("a linearizable read at {node}")))
    }

    /// Stops the faults and membership changes that the target generates itself. Returns `None` until the
    /// last one is over.
    fn steady(&mut self) -> Result<Option<Timing>, Fault> {
        Err(Fault::Unsupported("a steady group".to_owned()))
    }

    /// Asks the leader `from` to hand over to `to`, and does not wait.
    ///
    /// # Errors
    /// [`Fault::Refused`] if the library declines.
    fn transfer(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        Err(Fault::Unsupported(format!("a leadership transfer from {from} to {to}")))
    }

    /// Asks the leader `node` for the next change towards exactly these voters, and does not wait. All other nodes stay as non-voters.
    ///
    /// # Errors
    /// [`Fault::Refused`] if the library declines.
    fn reconfigure(&mut self, node: Member, _voters: &[Member]) -> Result<(), Fault> {
        Err(Fault::Unsupported(format!("a membership change at {node}")))
    }

    /// Returns a node's effective voters, or `None` if it is down or in a joint configuration.
    fn members(&mut self, node: Member) -> Result<Option<Vec<Member>>, Fault> {
        Err(Fault::Unsupported(format!("the voters of {node}")))
    }
}

/// The timers of a steady group, and the options that it runs with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct Timing {
    /// The time between two heartbeats.
    pub heartbeat_ms: NonZeroU16,
    /// The longest election timeout.
    pub election_timeout_ms: NonZeroU16,
    /// A node raises its term only after a majority has granted a pre-vote.
    #[serde(default)]
    pub pre_vote: bool,
    /// A leader steps down if it does not hear from a majority.
    #[serde(default)]
    pub check_quorum: bool,
    /// Voters ignore or refuse candidates while they hear from a leader.
    #[serde(default)]
    pub sticky: bool,
}

impl Timing {
    /// Creates a timing with all options off.
    pub fn new(heartbeat_ms: NonZeroU16, election_timeout_ms: NonZeroU16) -> Self {
        Self { heartbeat_ms, election_timeout_ms, pre_vote: false, check_quorum: false, sticky: false }
    }

    pub(crate) fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms.get().into())
    }

    pub(crate) fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.election_timeout_ms.get().into())
    }
}

/// The state of a running node. The fields need not be read atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Status {
    /// Whether it believes that it leads.
    pub leads: bool,
    /// Its term, if the library exposes it.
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
