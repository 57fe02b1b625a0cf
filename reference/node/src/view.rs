//! Read-only views of a node, for invariants, tools and metrics.

use highwater_core::partition::{self, Partition};
use highwater_core::quorum::{Quorum, RoleName};
use highwater_core::{Epoch, LogView, NodeId, Offset};

use crate::message::{LogId, TopicPartition};

/// A node's role for one of its logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Not a replica according to the metadata, or not yet informed (partitions only).
    Unassigned,
    /// Knows of no leader.
    Unattached,
    /// Has voted, and knows of no leader (metadata log only).
    Voted,
    /// Requesting pre-votes (metadata log only).
    Prospective,
    /// Requesting votes (metadata log only).
    Candidate,
    /// The leader.
    Leader,
    /// Led this epoch and has resigned (metadata log only).
    Resigned,
    /// A follower.
    Follower,
    /// A non-voting follower (metadata log only).
    Observer,
}

/// One of a node's logs and its core's state.
#[derive(Debug, Clone)]
pub struct ReplicaView<'a> {
    /// Which log.
    pub id: LogId,
    /// The node's role for this log.
    pub role: Role,
    /// The node's current leader epoch.
    pub epoch: Epoch,
    /// The leader of that epoch, if known.
    pub leader: Option<NodeId>,
    /// Start, end, flushed end and epoch cache.
    pub log: &'a LogView,
    /// The high watermark, if the node knows one.
    pub high_watermark: Option<Offset>,
    /// The committed ISR as the node knows it. For the metadata log, the voters.
    pub isr: Vec<NodeId>,
    /// The union of the committed and proposed ISRs. Equals `isr` on a follower and for the metadata log.
    pub maximal_isr: Vec<NodeId>,
    /// The partition epoch, or -1 for the metadata log.
    pub partition_epoch: i32,
    /// The broker epoch under which the node replicates the log, or -1 for the metadata log.
    pub broker_epoch: i64,
}

/// The view of the metadata log.
pub(crate) fn of_metadata(core: &Quorum) -> ReplicaView<'_> {
    let role = match core.role() {
        RoleName::Unattached => Role::Unattached,
        RoleName::Voted => Role::Voted,
        RoleName::Prospective => Role::Prospective,
        RoleName::Candidate => Role::Candidate,
        RoleName::Leader => Role::Leader,
        RoleName::Follower => Role::Follower,
        RoleName::Resigned => Role::Resigned,
        RoleName::Observer => Role::Observer,
    };
    let voters: Vec<NodeId> = core.voters().ids().collect();
    ReplicaView {
        id: LogId::Metadata,
        role,
        epoch: core.epoch(),
        leader: core.leader(),
        log: core.log(),
        high_watermark: core.high_watermark(),
        isr: voters.clone(),
        maximal_isr: voters,
        partition_epoch: -1,
        broker_epoch: -1,
    }
}

/// The view of a partition.
pub(crate) fn of_partition(id: TopicPartition, core: &Partition) -> ReplicaView<'_> {
    let role = match core.role() {
        partition::Role::Unassigned => Role::Unassigned,
        partition::Role::Leaderless => Role::Unattached,
        partition::Role::Follower { .. } => Role::Follower,
        partition::Role::Leader => Role::Leader,
    };
    ReplicaView {
        id: LogId::Partition(id),
        role,
        epoch: core.leader_epoch(),
        leader: core.state().leader,
        log: core.log(),
        high_watermark: Some(core.high_watermark()),
        isr: core.isr().to_vec(),
        maximal_isr: core.maximal_isr(),
        partition_epoch: core.state().partition_epoch,
        broker_epoch: core.config().broker_epoch,
    }
}
