//! Capabilities beyond [`Capability`](super::Capability), which programs match exhaustively and which therefore cannot grow.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A capability that a [`Builder`](super::Builder) declares in [`extensions`](super::Builder::extensions). An adapter lists it among its capabilities.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Extension {
    /// [`Live`](super::live::Live) and [`Clock`](super::cluster::Clock): a Raft library that runs its own timers.
    Live,
    /// [`Live::read`](super::live::Live::read).
    LinearizableReads,
    /// With the capability `cluster`: the brokers speak Kafka's protocol, so the suite's own clients use them, and the adapter only injects faults.
    KafkaProtocol,
    /// [`Live::steady`](super::live::Live::steady), in simulated time.
    Steady,
    /// [`Live::transfer`](super::live::Live::transfer).
    LeaderTransfer,
    /// [`Voters`](super::voters::Voters): voters are added and removed one at a time, and a voter set counts as soon as it is in the log.
    VoterChanges,
    /// [`Quorum::snapshot`](super::Quorum::snapshot).
    Snapshots,
    /// [`Live::reconfigure`](super::live::Live::reconfigure) and [`Live::members`](super::live::Live::members).
    Reconfiguration,
}

impl Extension {
    /// All extensions.
    pub const ALL: &[Self] = &[
        Self::Live,
        Self::LinearizableReads,
        Self::KafkaProtocol,
        Self::Steady,
        Self::LeaderTransfer,
        Self::VoterChanges,
        Self::Snapshots,
        Self::Reconfiguration,
    ];

    /// Returns the extension with this name.
    pub fn named(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|one| one.word() == word)
    }

    /// Its name in the adapter protocol.
    pub fn word(self) -> &'static str {
        match self {
            Self::Live => "live",
            Self::LinearizableReads => "linearizable-reads",
            Self::KafkaProtocol => "kafka-protocol",
            Self::Steady => "steady",
            Self::LeaderTransfer => "leader-transfer",
            Self::VoterChanges => "voter-changes",
            Self::Snapshots => "snapshots",
            Self::Reconfiguration => "reconfiguration",
        }
    }
}

impl fmt::Display for Extension {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}
