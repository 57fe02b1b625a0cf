//! The acts of a library that runs its own timers.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::protocol::{Act, json, missing};
use super::{Remote, millis};
use crate::scenario::{Member, Value};
use crate::targets::live::{Live, Status, Timing};
use crate::targets::{Capability, Fault, Setup, System};

/// Returns the request that builds a live group. An adapter that also supports the message level must be told
/// which is meant.
pub(super) fn build(setup: &Setup, has_both_levels: bool) -> Act {
    if has_both_levels { Act::BuildLive(setup.clone()) } else { Act::Build(setup.clone()) }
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
    pub(super) fn promise(&self) -> (&'static str, &'static [Capability]) {
        match self {
            Self::Propose { .. } => ("propose", &[Capability::Live]),
            Self::Status { .. } => ("status", &[Capability::Live]),
            Self::Read { .. } => ("read", &[Capability::LinearizableReads]),
            Self::Steady => ("steady", &[Capability::Steady]),
            Self::Transfer { .. } => ("transfer", &[Capability::LeaderTransfer]),
            Self::Reconfigure { .. } => ("reconfigure", &[Capability::Reconfiguration]),
            Self::Members { .. } => ("members", &[Capability::Reconfiguration]),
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
            Self::Propose { node, value, .. } => json(live.propose(node, &value, within)),
            Self::Status { node } => json(live.status(node)),
            Self::Read { node, .. } => json(live.read(node, within)),
            Self::Steady => json(live.steady()),
            Self::Transfer { from, to } => json(live.transfer(from, to)),
            Self::Reconfigure { node, voters } => json(live.reconfigure(node, &voters)),
            Self::Members { node } => json(live.members(node)),
        }
    }
}

impl Live for Remote {
    requests! {
        fn propose(node: Member, value: &Value, within: Duration) =
            LiveAct::Propose { node, value: value.clone(), within_ms: millis(within) };
        fn status(node: Member) -> Option<Status> = LiveAct::Status { node };
        fn steady() -> Option<Timing> = LiveAct::Steady;
        fn transfer(from: Member, to: Member) = LiveAct::Transfer { from, to };
        fn reconfigure(node: Member, voters: &[Member]) =
            LiveAct::Reconfigure { node, voters: voters.to_vec() };
        fn members(node: Member) -> Option<Vec<Member>> = LiveAct::Members { node };
    }

    fn read(&mut self, node: Member, within: Duration) -> Result<Vec<Value>, Fault> {
        let list: Option<_> = self.ask(LiveAct::Read { node, within_ms: millis(within) })?;
        Ok(list.unwrap_or_default())
    }
}
