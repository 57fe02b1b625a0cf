//! The table of capabilities. It cannot grow without breaking users' programs: add an [`Extension`] instead.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[cfg(doc)]
use super::*;

macro_rules! capabilities {
    ($($(#[$doc:meta])* $variant:ident = $word:literal,)*) => {
        /// What a system can do, or how it goes about it. A scenario that needs what a target has not is skipped, never passed.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
        pub enum Capability {
            $($(#[$doc])* #[serde(rename = $word)] $variant,)*
        }

        impl Capability {
            /// Every capability.
            pub const ALL: [Self; 36] = [$(Self::$variant),*];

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
    /// [`Lifecycle::crash`]: what was not flushed is lost.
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
    /// [`NodeView::voted`] is told.
    Votes = "votes",
    /// Candidates can ask for the promise of votes first.
    PreVote = "pre-vote",
    /// Candidates can do without.
    NoPreVote = "no-pre-vote",
    /// Followers fetch: a message of records answers one of position.
    Pull = "pull",
    /// Leaders send: a message of position answers one of records.
    Push = "push",
    /// A leader's epoch begins with a record of its own: a LeaderChange record, or a no-op.
    OpeningRecord = "opening-record",
    /// A leader takes clients' records at once, before its opening record is committed.
    EagerAppends = "eager-appends",
    /// A flush is a message of its own ([`Kind::Flush`]), which can be held back.
    Flushes = "flushes",
    /// Leaders announce themselves by a message that carries nothing else.
    Announcements = "announcements",
    /// A leader that restarts does not vote in its epoch again, nor lead it (KRaft's resigned).
    ResignedAfterRestart = "resigned-after-restart",
    /// A leader that a majority is silent to resigns when its timer runs out.
    CheckQuorum = "check-quorum",
    /// A disk that was lost comes back as another voter (KIP-853's directory ids).
    DirectoryIds = "directory-ids",
    /// [`Lifecycle::stop`]: a node ends in good order.
    GracefulStop = "graceful-stop",
    /// [`cluster::Partitions`], [`cluster::Clients`] and [`cluster::Clock`]: a cluster of brokers.
    Cluster = "cluster",
    /// [`cluster::Links`].
    Links = "links",
    /// [`cluster::Pauses`].
    Pauses = "pauses",
    /// Eligible leader replicas (KIP-966).
    EligibleLeaders = "eligible-leaders",
    /// Whoever knows of no leader asks the other voters who leads, and follows whom they name.
    Searches = "searches",
    /// Some nodes of a cluster can be brokers alone ([`Setup::controllers`]).
    BrokersAlone = "brokers-alone",
    /// [`cluster::Letters`]: messages between nodes of a cluster, or between servers of an ensemble, can be held back.
    LateMessages = "late-messages",
    /// [`cluster::Clients::consume_at`]: consumers can read from followers (KIP-392).
    FollowerReads = "follower-reads",
    /// [`probe::Probes`].
    Probes = "probes",
    /// [`probe::Forgeries`]: answers to fetches of a quorum can be made up; of an ensemble, [`ensemble::Servers::notify`].
    Forgeries = "forgeries",
    /// [`ensemble::Servers`]: servers of a coordination service, with a tree of nodes.
    Ensemble = "ensemble",
    /// [`ensemble::Sessions`] and [`ensemble::Candidates`]: clients that elect a leader among themselves through a coordination service.
    Candidates = "candidates",
    /// [`ensemble::Lines`]: what clients and a coordination service say to each other can be held back.
    Lines = "lines",
    /// [`ensemble::Servers::zab`]: servers tell which epochs they have on their disks, and whom they have elected.
    Epochs = "epochs",
    /// Some servers of an ensemble can be observers ([`Setup::observers`]).
    Observers = "observers",
    /// [`Events`]: the nodes of a quorum write down each of their steps.
    Events = "events",
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

impl FromStr for Capability {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|one| one.word() == text).ok_or_else(|| {
            let known: Vec<&str> = Self::ALL.iter().map(|one| one.word()).collect();
            format!("found {text:?}, expected a capability: {}", known.join(", "))
        })
    }
}
