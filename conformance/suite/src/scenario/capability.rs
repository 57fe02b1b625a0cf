//! The table of capabilities.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[cfg(doc)]
use super::Kind;
#[cfg(doc)]
use crate::targets::*;

/// Defines the enum from the table of names.
macro_rules! capabilities {
    ($($(#[$doc:meta])* $variant:ident = $word:literal,)*) => {
        /// A feature or design choice of a system. A scenario that needs a capability the target lacks is
        /// skipped, never passed.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
        #[non_exhaustive]
        pub enum Capability {
            $($(#[$doc])* #[serde(rename = $word)] $variant,)*
        }

        impl Capability {
            /// Every capability.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Its name in scenarios, reports and the adapter protocol.
            pub fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }
        }
    };
}

capabilities! {
    /// [`Lifecycle::kill`] and [`Lifecycle::start`].
    Processes = "processes",
    /// [`Lifecycle::crash`]: unflushed data is lost.
    LostTails = "lost-tails",
    /// [`Lifecycle::wipe`].
    LostDisks = "lost-disks",
    /// [`Timers`].
    Timers = "timers",
    /// [`Messages`].
    Messages = "messages",
    /// [`Quorum`].
    Quorum = "quorum",
    /// [`Quorum::resign`].
    Resign = "resign",
    /// [`NodeView::voted`] is reported.
    Votes = "votes",
    /// Candidates can use pre-vote.
    PreVote = "pre-vote",
    /// Candidates can run without pre-vote.
    NoPreVote = "no-pre-vote",
    /// Followers fetch: a records message answers a position message.
    Pull = "pull",
    /// Leaders push: a position message answers a records message.
    Push = "push",
    /// A leader begins its epoch with a control record: a LeaderChange record or a no-op.
    OpeningRecord = "opening-record",
    /// A leader accepts client records immediately, before its opening record is committed.
    EagerAppends = "eager-appends",
    /// A flush is a separate message ([`Kind::Flush`]), which can be held back.
    Flushes = "flushes",
    /// Leaders announce themselves with a dedicated message.
    Announcements = "announcements",
    /// A restarted leader neither votes nor leads again in its epoch (KRaft's Resigned state).
    ResignedAfterRestart = "resigned-after-restart",
    /// A leader that has not heard from a majority resigns when its timer fires.
    CheckQuorum = "check-quorum",
    /// A node that lost its disk comes back as a different voter (KIP-853's directory ids).
    DirectoryIds = "directory-ids",
    /// [`Lifecycle::stop`]: a node shuts down gracefully.
    GracefulStop = "graceful-stop",
    /// [`cluster::Partitions`], [`cluster::Clients`] and [`cluster::Clock`]: a cluster of brokers.
    Cluster = "cluster",
    /// [`cluster::Links`].
    Links = "links",
    /// [`cluster::Pauses`].
    Pauses = "pauses",
    /// Eligible leader replicas (KIP-966).
    EligibleLeaders = "eligible-leaders",
    /// A node with no known leader asks the other voters for the leader, and follows the one they name.
    Searches = "searches",
    /// Some nodes of a cluster can be broker-only ([`Setup::controllers`]).
    BrokersAlone = "brokers-alone",
    /// [`cluster::HeldMessages`]: messages between nodes of a cluster, or between servers of an ensemble, can be held back.
    LateMessages = "late-messages",
    /// [`cluster::Clients::consume_at`]: consumers can read from followers (KIP-392).
    FollowerReads = "follower-reads",
    /// [`probe::Probes`].
    Probes = "probes",
    /// [`probe::Forgeries`]: a quorum's fetch responses can be forged. For an ensemble,
    /// [`ensemble::Servers::notify`].
    Forgeries = "forgeries",
    /// [`ensemble::Servers`]: servers of a coordination service, with a tree of znodes.
    Ensemble = "ensemble",
    /// [`ensemble::Sessions`] and [`ensemble::Candidates`]: clients that elect a leader among themselves through a coordination service.
    Candidates = "candidates",
    /// [`ensemble::Lines`]: messages between clients and a coordination service can be held back.
    Lines = "lines",
    /// [`ensemble::Servers::zab`]: servers report their persisted epochs and the leader they elected.
    Epochs = "epochs",
    /// Some servers of an ensemble can be observers ([`Setup::observers`]).
    Observers = "observers",
    /// [`Events`]: the nodes of a quorum record each of their steps.
    Events = "events",
    /// [`Live`](live::Live) and [`Clock`](cluster::Clock): a Raft library that runs its own timers.
    Live = "live",
    /// [`Live::read`](live::Live::read).
    LinearizableReads = "linearizable-reads",
    /// With the capability `cluster`: the brokers speak Kafka's protocol, so the suite's own clients use them, and the adapter only injects faults.
    KafkaProtocol = "kafka-protocol",
    /// [`Live::steady`](live::Live::steady), in simulated time.
    Steady = "steady",
    /// [`Live::transfer`](live::Live::transfer).
    LeaderTransfer = "leader-transfer",
    /// [`Voters`](voters::Voters): voters are added and removed one at a time, and a voter set counts as soon as it is in the log.
    VoterChanges = "voter-changes",
    /// [`Quorum::snapshot`](Quorum::snapshot).
    Snapshots = "snapshots",
    /// [`Live::reconfigure`](live::Live::reconfigure) and [`Live::members`](live::Live::members).
    Reconfiguration = "reconfiguration",
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

impl FromStr for Capability {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.iter().copied().find(|one| one.word() == text).ok_or_else(|| {
            let known: Vec<&str> = Self::ALL.iter().map(|one| one.word()).collect();
            format!("found {text:?}, expected a capability: {}", known.join(", "))
        })
    }
}
