//! The voting logic that KRaft and Raft share.
//!
//! A voter casts one vote per epoch, first come first served, and only for a log at least as up to date as
//! its own. The vote is durable before the response is sent (Raft 5.2 and 5.4.1; KIP-595).
//! [`kraft`](crate::kraft) and [`raft`](crate::raft) keep the [`Ballot`] in their states and use
//! [`VoteRules`] to decide on a request.

use bytemuck::{Pod, Zeroable};

/// The value of `voted` in a [`Ballot`], or of a `leader`, when there is none. Voters count from 1.
pub const NOBODY: u8 = 0;

/// A voter's durable state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Pod, Zeroable)]
#[repr(C)]
pub struct Ballot {
    /// The largest epoch (Raft: term) seen.
    pub epoch: u8,
    /// The candidate it voted for in `epoch`, or [`NOBODY`].
    pub voted: u8,
}

/// A log end, in the form that votes compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LogEnd {
    /// Epoch of the last record, or 0 for an empty log.
    pub epoch: u8,
    /// Offset after the last record.
    pub offset: u8,
}

/// How a voter compares a candidate's log with its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogCheck {
    /// The later epoch wins, and the longer log breaks a tie (Raft 5.4.1).
    #[default]
    EpochThenOffset,
    /// The longer log wins, whatever its epochs (flaw A07).
    OffsetOnly,
    /// Any log is accepted (flaw A06).
    Absent,
}

impl LogCheck {
    /// Whether a voter whose log ends at `mine` may vote for a candidate whose log ends at `theirs`.
    pub fn admits(self, theirs: LogEnd, mine: LogEnd) -> bool {
        match self {
            Self::EpochThenOffset => (theirs.epoch, theirs.offset) >= (mine.epoch, mine.offset),
            Self::OffsetOnly => theirs.offset >= mine.offset,
            Self::Absent => true,
        }
    }
}

/// A request for a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct VoteRequest {
    /// The epoch that the candidate wants to lead.
    pub epoch: u8,
    /// The candidate's voter id.
    pub candidate: u8,
    /// Where its log ends.
    pub end: LogEnd,
}

/// The conditions for granting a vote request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct VoteRules {
    /// How the logs are compared.
    pub log_check: LogCheck,
}

impl VoteRules {
    /// Whether the holder of `ballot`, whose log ends at `mine`, grants `request`.
    ///
    /// The request must be for the ballot's epoch, so call [`Ballot::hear`] first. If the vote is already
    /// cast, the request must come from that candidate. A repeated request is granted again, since the reply
    /// may have been lost.
    pub fn grants(self, ballot: Ballot, request: VoteRequest, mine: LogEnd) -> bool {
        ballot.epoch == request.epoch
            && (ballot.voted == NOBODY || ballot.voted == request.candidate)
            && self.log_check.admits(request.end, mine)
    }
}

impl Ballot {
    /// Adopts `epoch` and clears the vote if it is later than ours. Returns whether it was.
    pub fn hear(&mut self, epoch: u8) -> bool {
        if epoch <= self.epoch {
            return false;
        }
        *self = Self { epoch, voted: NOBODY };
        true
    }
}

/// The highest epoch that a majority of three voters has reached.
pub(crate) fn median([a, b, c]: [u8; 3]) -> u8 {
    a.min(b).max(a.max(b).min(c))
}

/// The smallest majority of `voters`.
pub const fn majority(voters: u8) -> u8 {
    voters / 2 + 1
}
