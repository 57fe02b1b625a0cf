//! Capabilities beyond [`Capability`](crate::scenario::Capability), which programs match exhaustively and which therefore cannot grow.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::capability::capabilities;

capabilities! {
    /// A capability that a [`Builder`](crate::targets::Builder) declares in [`extensions`](crate::targets::Builder::extensions). An adapter lists it among its capabilities.
    #[non_exhaustive]
    pub enum Extension;

    /// [`Live`](crate::targets::live::Live) and [`Clock`](crate::targets::cluster::Clock): a Raft library that runs its own timers.
    Live = "live",
    /// [`Live::read`](crate::targets::live::Live::read).
    LinearizableReads = "linearizable-reads",
    /// With the capability `cluster`: the brokers speak Kafka's protocol, so the suite's own clients use them, and the adapter only injects faults.
    KafkaProtocol = "kafka-protocol",
    /// [`Live::steady`](crate::targets::live::Live::steady), in simulated time.
    Steady = "steady",
    /// [`Live::transfer`](crate::targets::live::Live::transfer).
    LeaderTransfer = "leader-transfer",
    /// [`Voters`](crate::targets::voters::Voters): voters are added and removed one at a time, and a voter set counts as soon as it is in the log.
    VoterChanges = "voter-changes",
    /// [`Quorum::snapshot`](crate::targets::Quorum::snapshot).
    Snapshots = "snapshots",
    /// [`Live::reconfigure`](crate::targets::live::Live::reconfigure) and [`Live::members`](crate::targets::live::Live::members).
    Reconfiguration = "reconfiguration",
}

impl Extension {
    /// All extensions.
    pub const ALL: &[Self] = &Self::VARIANTS;

    /// Returns the extension with this name.
    pub fn named(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|one| one.word() == word)
    }
}
