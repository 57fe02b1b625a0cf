//! Capabilities beyond [`Capability`](super::Capability), which programs match exhaustively and which therefore cannot grow.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::capability::capabilities;

capabilities! {
    /// A capability that a [`Builder`](super::Builder) declares in [`extensions`](super::Builder::extensions). An adapter lists it among its capabilities.
    #[non_exhaustive]
    pub enum Extension;

    /// [`Live`](super::live::Live) and [`Clock`](super::cluster::Clock): a Raft library that runs its own timers.
    Live = "live",
    /// [`Live::read`](super::live::Live::read).
    LinearizableReads = "linearizable-reads",
    /// With the capability `cluster`: the brokers speak Kafka's protocol, so the suite's own clients use them, and the adapter only injects faults.
    KafkaProtocol = "kafka-protocol",
    /// [`Live::steady`](super::live::Live::steady), in simulated time.
    Steady = "steady",
    /// [`Live::transfer`](super::live::Live::transfer).
    LeaderTransfer = "leader-transfer",
    /// [`Voters`](super::voters::Voters): voters are added and removed one at a time, and a voter set counts as soon as it is in the log.
    VoterChanges = "voter-changes",
    /// [`Quorum::snapshot`](super::Quorum::snapshot).
    Snapshots = "snapshots",
    /// [`Live::reconfigure`](super::live::Live::reconfigure) and [`Live::members`](super::live::Live::members).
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
