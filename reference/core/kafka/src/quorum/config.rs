//! A quorum core's configuration: its identity, the voters and the timeouts.

use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use super::ReplicaKey;
use crate::{Epoch, NodeId, Offset};

/// The settings of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// This node, and the directory that holds its log.
    pub me: ReplicaKey,
    /// The voters (`controller.quorum.voters`). A directory of [`Uuid::ZERO`](crate::Uuid::ZERO) matches any
    /// directory.
    pub voters: Vec<ReplicaKey>,
    /// The minimum time a voter without a leader waits before it campaigns
    /// (`controller.quorum.election.timeout.ms`). Random jitter adds up to the same amount again.
    pub election_timeout: Duration,
    /// The maximum random wait of a voter that starts without a known leader. Applies only with pre-vote.
    /// `None` means the election timeout, as in Kafka. Asking immediately is harmless, because a node that
    /// follows a leader grants no pre-vote, and pre-votes are not binding (KIP-996).
    pub first_election_timeout_max: Option<Duration>,
    /// How long a follower goes without a response before it campaigns
    /// (`controller.quorum.fetch.timeout.ms`). A leader resigns if it has not heard from a majority for 1.5
    /// times this long, and re-announces itself to silent voters at half this interval.
    pub fetch_timeout: Duration,
    /// The maximum backoff after a lost election (`controller.quorum.election.backoff.max.ms`).
    pub election_backoff_max: Duration,
    /// How long a request may go unanswered before it is retried (`controller.quorum.request.timeout.ms`). A
    /// fetch uses half the fetch timeout if that is less. A leader is never asked to hold a fetch for more
    /// than three quarters of that time.
    pub request_timeout: Duration,
    /// The delay before a failed request is retried (`controller.quorum.retry.backoff.ms`).
    pub retry_backoff: Duration,
    /// How long a leader may hold this node's fetch when it has nothing to return, in milliseconds.
    pub fetch_max_wait_ms: u32,
    /// Whether to run a pre-vote before campaigning (KIP-996).
    pub pre_vote: bool,
}

impl Config {
    /// Kafka's defaults.
    pub fn new(me: ReplicaKey, voters: Vec<ReplicaKey>) -> Self {
        Self {
            me,
            voters,
            election_timeout: Duration::from_millis(1000),
            first_election_timeout_max: None,
            fetch_timeout: Duration::from_millis(2000),
            election_backoff_max: Duration::from_millis(1000),
            request_timeout: Duration::from_millis(2000),
            retry_backoff: Duration::from_millis(20),
            fetch_max_wait_ms: 500,
            pre_vote: true,
        }
    }

    /// Settings that keep time out of the state, for a driver whose `now` never advances and that fires
    /// timers only through [`Quorum::expire`](super::Quorum::expire). Nothing is measured, and the RNG is not
    /// used.
    pub fn timeless(me: ReplicaKey, voters: Vec<ReplicaKey>) -> Self {
        Self {
            election_timeout: Duration::ZERO,
            fetch_timeout: Duration::ZERO,
            election_backoff_max: Duration::ZERO,
            request_timeout: Duration::ZERO,
            retry_backoff: Duration::ZERO,
            ..Self::new(me, voters)
        }
    }
}

/// A core's timers. It has at most one of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A voter without a leader, a node in a round of voting, or a resigned leader campaigns.
    Election,
    /// A follower's or observer's leader has not responded for too long.
    Fetch,
    /// An unanswered or postponed request is sent or retried.
    Retry,
    /// A leader resigns unless a majority has fetched in the meantime.
    CheckQuorum,
    /// A leader sends BeginQuorumEpoch to voters that have been silent.
    Beat,
    /// A leader answers its longest-held fetch, even though there is nothing new.
    Hold,
}

/// Records were rejected because this node does not lead the epoch they were meant for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotLeader {
    /// This node's current epoch.
    pub epoch: Epoch,
    /// That epoch's leader, if known.
    pub leader: Option<NodeId>,
}

/// The configuration and stored state are inconsistent. The node must not start, and nothing has been
/// changed.
///
/// The message says what was found, what was expected, and what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenError {
    /// No voters are configured.
    NoVoters,
    /// More voters are configured than a quorum can have.
    TooManyVoters {
        /// The number configured.
        found: usize,
    },
    /// A voter is configured twice.
    DuplicateVoter(NodeId),
    /// The saved epoch is negative.
    NegativeEpoch(Epoch),
    /// The saved leader is not a voter.
    UnknownLeader {
        /// The leader that was saved.
        found: NodeId,
        /// The voters.
        voters: Vec<NodeId>,
    },
    /// The saved vote is for a node that is not a voter.
    UnknownCandidate {
        /// The candidate that was saved.
        found: ReplicaKey,
        /// The voters.
        voters: Vec<NodeId>,
    },
    /// The saved vote names this node with another directory, so the state belongs to another disk.
    ForeignVote {
        /// The candidate that was saved.
        found: ReplicaKey,
        /// This node.
        expected: ReplicaKey,
    },
    /// The saved state says that this node led or voted for itself, but it is not a voter.
    NotAVoter {
        /// This node.
        me: NodeId,
        /// The voters.
        voters: Vec<NodeId>,
    },
    /// The log starts after offset 0, and no snapshot covers the records before that.
    MissingSnapshot {
        /// Where the log starts.
        log_start: Offset,
        /// The end of the latest snapshot, if there is one.
        snapshot_end: Option<Offset>,
    },
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoVoters => write!(
                f,
                "found no voters, expected at least one: name the controllers in controller.quorum.voters"
            ),
            Self::TooManyVoters { found } => write!(
                f,
                "found {found} voters, expected at most {}: name fewer in controller.quorum.voters",
                super::voters::VOTERS_MAX
            ),
            Self::DuplicateVoter(id) => {
                write!(f, "found voter {} twice, expected each once: correct controller.quorum.voters", id.0)
            }
            Self::NegativeEpoch(epoch) => write!(
                f,
                "found epoch {epoch} in quorum-state, expected 0 or more: the file is damaged; restore it, or give \
                 this node a new directory id and a blank directory"
            ),
            Self::UnknownLeader { found, voters } => write!(
                f,
                "found leader {} in quorum-state, expected one of the voters {}: correct controller.quorum.voters, or \
                 this directory is of another cluster",
                found.0,
                Ids(voters)
            ),
            Self::UnknownCandidate { found, voters } => write!(
                f,
                "found a vote for {} with directory {:032x} in quorum-state, expected one of the voters {}: correct \
                 controller.quorum.voters, or this directory is of another cluster",
                found.id.0,
                found.directory.0,
                Ids(voters)
            ),
            Self::ForeignVote { found, expected } => write!(
                f,
                "found a vote for this node, {}, with directory {:032x} in quorum-state, expected directory {:032x}: \
                 quorum-state was copied from another disk; put back that of this directory",
                found.id.0, found.directory.0, expected.directory.0
            ),
            Self::NotAVoter { me, voters } => write!(
                f,
                "found in quorum-state that this node, {}, led or stood for election, expected one of the voters {}: \
                 correct node.id or controller.quorum.voters",
                me.0,
                Ids(voters)
            ),
            Self::MissingSnapshot { log_start, snapshot_end } => {
                write!(f, "found a log that starts at offset {log_start} ")?;
                match snapshot_end {
                    None => write!(f, "and no snapshot")?,
                    Some(end) => write!(f, "and no snapshot that ends after {end}")?,
                }
                write!(
                    f,
                    ", expected a snapshot of everything before the log: restore the .checkpoint file, or give this node \
                     a new directory id and a blank directory"
                )
            }
        }
    }
}

impl core::error::Error for OpenError {}

/// Displays ids separated by commas.
struct Ids<'a>(&'a [NodeId]);

impl fmt::Display for Ids<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, id) in self.0.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{}", id.0)?;
        }
        Ok(())
    }
}
