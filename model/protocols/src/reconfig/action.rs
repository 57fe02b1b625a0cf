//! The steps of the shared state machine.

use super::state::Voters;

/// One step. Nodes count from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// A node campaigns and wins.
    Elect {
        /// The candidate.
        node: u8,
        /// The other nodes that vote for it, one bit for each.
        votes: u8,
    },
    /// A leader appends a client's record.
    Append(u8),
    /// A leader appends a voter set.
    Change(u8, Voters),
    /// KRaft: a fetch and its response.
    Fetch {
        /// The node that fetches.
        follower: u8,
        /// The leader that it fetches from.
        leader: u8,
        /// Whether the response arrives.
        answered: bool,
    },
    /// Raft: AppendEntries with at most one entry.
    Replicate {
        /// The sender.
        leader: u8,
        /// The receiver.
        follower: u8,
        /// Whether the response arrives.
        answered: bool,
    },
    /// A node crashes and restarts.
    Restart(u8),
    /// A follower's election timeout expires.
    Timeout(u8),
    /// A node wins a pre-vote, and its new epoch deposes a leader.
    Depose {
        /// The candidate.
        node: u8,
        /// The leader that steps down.
        leader: u8,
    },
    /// KRaft: a node takes a snapshot and deletes its log below it.
    Snapshot(u8),
    /// KRaft: a node comes back with an empty disk and a new directory id.
    Wipe(u8),
    /// Raft: a leader sends TimeoutNow.
    Transfer {
        /// The sender.
        leader: u8,
        /// The receiver.
        successor: u8,
    },
    /// Raft: a leader aborts a transfer and takes its lease back. Only a flaw enables this.
    AbortTransfer(u8),
    /// Raft: a leader serves a read under its lease.
    Read(u8),
}

pub(super) const KRAFT_KINDS: &[&str] =
    &["elect", "append", "change", "fetch", "restart", "timeout", "depose", "snapshot", "wipe"];
pub(super) const RAFT_KINDS: &[&str] =
    &["elect", "append", "change", "replicate", "restart", "timeout", "depose", "transfer", "read"];

impl Action {
    /// The action's index in its protocol's list of kinds.
    #[inline]
    pub(super) fn kind(&self) -> usize {
        match self {
            Self::Elect { .. } => 0,
            Self::Append(_) => 1,
            Self::Change(..) => 2,
            Self::Fetch { .. } | Self::Replicate { .. } => 3,
            Self::Restart(_) => 4,
            Self::Timeout(_) => 5,
            Self::Depose { .. } => 6,
            Self::Snapshot(_) | Self::Transfer { .. } | Self::AbortTransfer(_) => 7,
            Self::Wipe(_) | Self::Read(_) => 8,
        }
    }
}
