//! A replica's state, and what the clauses derive from it.

use std::cmp::Ordering;

use highwater_core::partition::{Partition, PartitionError, PartitionFetch, PartitionState, Role};
use highwater_core::{Epoch, EpochEnd, LogView, NO_EPOCH, NodeId, Offset};

/// A replica at one instant.
#[derive(Clone, Copy)]
pub(crate) struct ReplicaState<'a> {
    pub(crate) node: NodeId,
    pub(crate) role: Role,
    pub(crate) state: &'a PartitionState,
    pub(crate) log: &'a LogView,
    pub(crate) high_watermark: Offset,
}

/// A fetch's position relative to a log.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Located {
    Within,
    Diverging(EpochEnd),
    Refused(PartitionError),
}

/// The role of a replica that is assigned to the partition.
pub(super) fn role_of(node: NodeId, state: &PartitionState) -> Role {
    match state.leader {
        Some(leader) if leader == node => Role::Leader,
        Some(leader) => Role::Follower { leader },
        None => Role::Leaderless,
    }
}

impl<'a> ReplicaState<'a> {
    pub(crate) fn of(core: &'a Partition) -> Self {
        let (node, high_watermark) = (core.config().me, core.high_watermark());
        Self { node, role: core.role(), state: core.state(), log: core.log(), high_watermark }
    }

    /// Where an epoch ends in its log. A leader knows its own epoch before it has a record in it.
    pub(super) fn end_of(&self, epoch: Epoch) -> EpochEnd {
        let is_own = self.role == Role::Leader && epoch == self.state.leader_epoch;
        if is_own { EpochEnd { epoch, end: self.log.end() } } else { self.log.end_of(epoch) }
    }

    pub(crate) fn locate(&self, fetch: &PartitionFetch) -> Located {
        self.locate_if(true, fetch)
    }

    /// Only a reader that `is_trusted` is taken to match records whose epochs are unknown (`isr/truncate/7`).
    pub(super) fn locate_if(&self, is_trusted: bool, fetch: &PartitionFetch) -> Located {
        let (log, outside) = (self.log, Located::Refused(PartitionError::OffsetOutOfRange));
        if fetch.offset < log.start() || fetch.last_epoch > self.state.leader_epoch {
            return outside;
        }
        let mut shared = self.end_of(fetch.last_epoch);
        if is_trusted && shared.epoch == NO_EPOCH && log.start() > 0 && log.base_epoch() == NO_EPOCH {
            // The epochs of deleted records are unknown.
            shared.epoch = fetch.last_epoch;
        }
        if fetch.last_epoch >= 0 && (shared.epoch < fetch.last_epoch || shared.end < fetch.offset) {
            Located::Diverging(shared)
        } else if fetch.offset > log.end() {
            outside
        } else {
            Located::Within
        }
    }

    /// The error, if any, for a request that states this leader epoch.
    pub(super) fn fence(&self, stated: Epoch) -> Option<PartitionError> {
        match stated.cmp(&self.state.leader_epoch) {
            Ordering::Less if stated >= 0 => Some(PartitionError::FencedLeaderEpoch),
            Ordering::Greater => Some(PartitionError::UnknownLeaderEpoch),
            _ => None,
        }
    }

    /// Like `fence`, for a request that only the leader serves.
    pub(super) fn fence_as_leader(&self, stated: Epoch) -> Option<PartitionError> {
        self.fence(stated).or((self.role != Role::Leader).then_some(PartitionError::NotLeaderOrFollower))
    }

    /// What its next fetch must report.
    pub(super) fn position(&self) -> PartitionFetch {
        let (offset, last_epoch) = (self.log.end(), self.log.last_epoch());
        PartitionFetch { leader_epoch: self.state.leader_epoch, offset, last_epoch }
    }

    /// Its leader and its position, if it is a follower.
    pub(super) fn next_fetch(&self) -> Option<(NodeId, PartitionFetch)> {
        let Role::Follower { leader } = self.role else { return None };
        Some((leader, self.position()))
    }
}
