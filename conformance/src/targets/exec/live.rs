//! The acts of a library that runs its own timers.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::Remote;
use super::extension::Call;
use super::protocol::{Act, missing, told};
use crate::scenario::{Member, Value};
use crate::targets::live::{Live, Status, Timing};
use crate::targets::{Extension, Fault, Setup, System};

/// Returns the request that builds a live group. An adapter that also supports the message level must be told
/// which is meant.
pub(super) fn build(setup: &Setup, has_both_levels: bool) -> Call {
    if has_both_levels { Call::BuildLive(setup.clone()) } else { Act::Build(setup.clone()).into() }
}

/// A request to a live library.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
#[non_exhaustive]
pub enum LiveAct {
    /// Submits a record once, and waits until it is committed.
    Propose {
        /// The node.
        node: Member,
        /// The record.
        value: Value,
        /// How long to wait.
        within_ms: u64,
    },
    /// Returns a node's [`Status`], or `null` if it is down.
    Status {
        /// The node.
        node: Member,
    },
    /// Performs a linearizable read and returns the list of records.
    Read {
        /// The node.
        node: Member,
        /// How long to wait.
        within_ms: u64,
    },
    /// Stops the faults that the adapter injects itself. Returns a [`Timing`], or `null` until the last fault
    /// is over.
    Steady,
    /// Starts a leadership transfer.
    Transfer {
        /// The leader.
        from: Member,
        /// The new leader.
        to: Member,
    },
    /// Starts the next change towards exactly these voters. All other nodes stay as non-voters.
    Reconfigure {
        /// The leader.
        node: Member,
        /// The voters.
        voters: Vec<Member>,
    },
    /// Returns the list of voters, or `null` if the node is down or in a joint configuration.
    Members {
        /// The node.
        node: Member,
    },
}

impl LiveAct {
    /// The act's name in `do`, and the capability that implies support for it.
    pub(super) fn promise(&self) -> (&'static str, Extension) {
        match self {
            Self::Propose { .. } => ("propose", Extension::Live),
            Self::Status { .. } => ("status", Extension::Live),
            Self::Read { .. } => ("read", Extension::LinearizableReads),
            Self::Steady => ("steady", Extension::Steady),
            Self::Transfer { .. } => ("transfer", Extension::LeaderTransfer),
            Self::Reconfigure { .. } => ("reconfigure", Extension::Reconfiguration),
            Self::Members { .. } => ("members", Extension::Reconfiguration),
        }
    }

    /// How long the act may block.
    pub(super) fn takes(&self) -> Duration {
        match self {
            Self::Propose { within_ms, .. } | Self::Read { within_ms, .. } => {
                Duration::from_millis(*within_ms)
            }
            _ => Duration::ZERO,
        }
    }

    /// Performs the act on one of the suite's targets.
    pub(super) fn answer(self, system: &mut dyn System) -> Result<Json, Fault> {
        let (live, within) = (system.live().ok_or_else(|| missing(self.promise().0))?, self.takes());
        match self {
            Self::Propose { node, value, .. } => told(live.propose(node, &value, within)),
            Self::Status { node } => told(live.status(node)),
            Self::Read { node, .. } => told(live.read(node, within)),
            Self::Steady => told(live.steady()),
            Self::Transfer { from, to } => told(live.transfer(from, to)),
            Self::Reconfigure { node, voters } => told(live.reconfigure(node, &voters)),
            Self::Members { node } => told(live.members(node)),
        }
    }
}

impl Live for Remote {
    fn propose(&mut self, node: Member, value: &Value, within: Duration) -> Result<(), Fault> {
        self.ask(LiveAct::Propose { node, value: value.clone(), within_ms: within.as_millis() as u64 })
    }

    fn status(&mut self, node: Member) -> Result<Option<Status>, Fault> {
        self.ask(LiveAct::Status { node })
    }

    fn read(&mut self, node: Member, within: Duration) -> Result<Vec<Value>, Fault> {
        let list: Option<_> = self.ask(LiveAct::Read { node, within_ms: within.as_millis() as u64 })?;
        Ok(list.unwrap_or_default())
    }

    fn steady(&mut self) -> Result<Option<Timing>, Fault> {
        self.ask(LiveAct::Steady)
    }

    fn transfer(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.ask(LiveAct::Transfer { from, to })
    }

    fn reconfigure(&mut self, node: Member, voters: &[Member]) -> Result<(), Fault> {
        self.ask(LiveAct::Reconfigure { node, voters: voters.to_vec() })
    }

    fn members(&mut self, node: Member) -> Result<Option<Vec<Member>>, Fault> {
        self.ask(LiveAct::Members { node })
    }
}
