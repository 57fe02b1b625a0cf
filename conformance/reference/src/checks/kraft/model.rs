//! What the quorum's fuzzer knows about its node, from the inputs and the effects alone.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::quorum::{Config, ElectionState, FetchRequest, ReplicaKey, RoleName, SnapshotId};
use highwater_core::{Epoch, Instant, LogView, NodeId, Offset, Token};

/// What a voter has done or learned in its epoch.
#[derive(Default)]
pub(crate) struct EpochHistory {
    pub(crate) voted: Option<NodeId>,
    pub(crate) leader: Option<NodeId>,
    /// Whether that leader has announced its resignation. A restart clears this.
    pub(crate) resigned: bool,
}

/// A follower's request to its leader.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum PendingFetch {
    Records(Epoch, Offset, Epoch),
    Part(Epoch, SnapshotId, u64),
}

/// What has happened since the role, the epoch or the followed leader changed.
#[derive(Default)]
pub(crate) struct RoleHistory {
    pub(crate) since: Instant,
    /// When it must give up this role.
    pub(crate) due: Option<Instant>,
    /// When it last sent each voter a request, or had no reason to.
    pub(crate) contact: BTreeMap<NodeId, Instant>,
    pub(crate) granted: BTreeSet<NodeId>,
    /// The voters that refused their vote or acknowledged the resignation.
    pub(crate) answered: BTreeSet<NodeId>,
    /// For a leader: the start of its epoch, each voter's last and highest valid offset, and when each
    /// fetched.
    pub(crate) start: Offset,
    pub(crate) reached: BTreeMap<NodeId, (Offset, Offset)>,
    pub(crate) fetched: BTreeMap<NodeId, Instant>,
    /// For a follower: a request that is known to be outstanding.
    pub(crate) in_flight: Option<PendingFetch>,
    /// Whether its leader has responded. `None` if it was free to accept or drop the response.
    pub(crate) heard: Option<bool>,
    pub(crate) answered_at: Instant,
    /// How much of a snapshot it has written, and the snapshot that it has completed.
    pub(crate) written: Option<(SnapshotId, u64)>,
    pub(crate) complete: Option<SnapshotId>,
}

/// A node whose voters do not change, with its disk.
pub(crate) struct Model {
    pub(crate) config: Config,
    pub(crate) is_voter: bool,
    /// The other voters.
    pub(crate) others: Vec<NodeId>,
    pub(crate) now: Instant,
    pub(crate) saved: ElectionState,
    pub(crate) log: LogView,
    pub(crate) snapshot: Option<SnapshotId>,
    /// The flush in progress.
    pub(crate) flush: Option<Offset>,
    pub(crate) committed: Offset,
    /// Whether the state machine leads.
    pub(crate) active: bool,
    /// The role and the election state. They are updated once the change that a step made has been checked.
    pub(crate) role: RoleName,
    pub(crate) election: ElectionState,
    pub(crate) in_epoch: EpochHistory,
    pub(crate) in_role: RoleHistory,
    /// The fetches that it has not answered yet, each with its deadline.
    pub(crate) held: Vec<(Token, FetchRequest, Instant)>,
}

impl Model {
    pub(crate) fn me(&self) -> NodeId {
        self.config.me.id
    }

    pub(crate) fn majority(&self) -> usize {
        self.config.voters.len() / 2 + 1
    }

    pub(crate) fn leads(&self) -> bool {
        self.role == RoleName::Leader
    }

    pub(crate) fn is_flushed(&self) -> bool {
        self.log.flushed() == self.log.end()
    }

    /// Whether it cannot fetch or campaign until a flush has ended.
    pub(crate) fn awaits_flush(&self) -> bool {
        self.is_voter && (!self.is_flushed() || self.flush.is_some())
    }

    /// The leader that it fetches from.
    pub(crate) fn followed(&self) -> Option<NodeId> {
        self.election.leader.filter(|_| matches!(self.role, RoleName::Follower | RoleName::Observer))
    }

    /// Whether it may fetch from this node.
    pub(crate) fn may_fetch_from(&self, node: NodeId) -> bool {
        !self.in_epoch.resigned && self.followed().is_none_or(|leader| leader == node)
    }

    /// The latest time since which `count` other voters have fetched.
    pub(crate) fn fetched_by(&self, count: usize) -> Instant {
        let mut moments: Vec<_> = self.in_role.fetched.values().copied().collect();
        moments.sort_unstable();
        moments.into_iter().nth_back(count - 1).unwrap_or(self.in_role.since)
    }
}

/// A request that a node has sent, and the node as it was then.
pub(crate) struct Sent<'a, R> {
    pub(crate) model: &'a Model,
    pub(crate) to: NodeId,
    pub(crate) request: &'a R,
}

impl<R> Sent<'_, R> {
    /// Whether `epoch` is the node's, and the request goes to another node. An observer may share a voter's id.
    pub(super) fn is_to_a_peer_in(&self, epoch: Epoch) -> bool {
        epoch == self.model.election.epoch && (self.to != self.model.me() || !self.model.is_voter)
    }

    pub(super) fn is_to(&self, voter: ReplicaKey) -> bool {
        self.model.config.voters.contains(&voter) && voter.id == self.to
    }
}
