//! Changes of the ISR: what a leader proposes, and how the controller responds.

use std::time::Duration;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::controller::Image;
use highwater_core::partition::{AlterPartition, LeaderRecovery, PartitionError, PartitionState};
use highwater_core::{NodeId, Offset};

use super::metadata::{Registration, broker_epoch, registration};
use super::words::names;

pub(crate) fn proposes(proposal: &AlterPartition, node: NodeId) -> bool {
    proposal.isr.iter().any(|(id, _)| *id == node)
}

pub(crate) fn members(proposal: &AlterPartition) -> Vec<NodeId> {
    proposal.isr.iter().map(|(id, _)| *id).collect()
}

/// A leader makes a new proposal.
pub(crate) struct Proposal<'a> {
    pub(crate) node: NodeId,
    pub(crate) state: &'a PartitionState,
    pub(crate) broker_epoch: i64,
    pub(crate) proposal: &'a AlterPartition,
}

fn proposal_has_own_epochs(&Proposal { node, state, broker_epoch, proposal }: &Proposal<'_>) -> Outcome {
    ensure!(
        (proposal.leader, proposal.leader_epoch, proposal.partition_epoch, proposal.broker_epoch)
            == (node, state.leader_epoch, state.partition_epoch, broker_epoch)
            && proposes(proposal, node),
        "its own epochs, and itself as a member",
        "{node} proposing {} under leader epoch {}, partition epoch {} and broker epoch {}",
        names(&members(proposal)),
        proposal.leader_epoch,
        proposal.partition_epoch,
        proposal.broker_epoch
    );
    Ok(())
}

/// A leader proposes to add a follower to the ISR.
pub(crate) struct Expansion<'a> {
    pub(crate) node: NodeId,
    pub(crate) recovery: LeaderRecovery,
    pub(crate) high_watermark: Offset,
    /// The leader's log end when its epoch began.
    pub(crate) epoch_start: Offset,
    pub(crate) follower: NodeId,
    /// The follower's broker epoch in the proposal.
    pub(crate) broker_epoch: i64,
    /// The offset and broker epoch of each of its fetches in this leader epoch that matches the leader's log.
    pub(crate) fetches: &'a [(Offset, i64)],
    /// Its registration, as far as the leader knows.
    pub(crate) registration: Option<Registration>,
}

impl Expansion<'_> {
    fn needed(&self) -> Offset {
        self.high_watermark.max(self.epoch_start)
    }

    /// The broker epochs under which the follower has caught up.
    fn caught_up(&self) -> impl Iterator<Item = i64> {
        self.fetches.iter().filter(|(offset, _)| *offset >= self.needed()).map(|(_, epoch)| *epoch)
    }

    /// Whether every check passes.
    pub(super) fn is_allowed(&self) -> bool {
        self.caught_up().any(|epoch| epoch == self.broker_epoch)
            && self.registration.is_some_and(|broker| broker.is_eligible(self.broker_epoch))
            && self.recovery == LeaderRecovery::Recovered
    }
}

fn new_member_has_caught_up(expansion @ Expansion { node, follower, .. }: &Expansion<'_>) -> Outcome {
    ensure!(
        expansion.caught_up().next().is_some(),
        "a follower that has reached the high watermark and the start of the epoch",
        "{node} proposing {follower}, which has not fetched up to {}",
        expansion.needed()
    );
    Ok(())
}

fn new_member_has_its_broker_epoch(expansion: &Expansion<'_>) -> Outcome {
    let Expansion { node, follower, broker_epoch, .. } = *expansion;
    ensure!(
        expansion.caught_up().any(|epoch| epoch == broker_epoch),
        "the broker epoch under which it caught up",
        "{node} proposing {follower} with broker epoch {broker_epoch}"
    );
    Ok(())
}

fn new_member_is_active(&Expansion { node, follower, registration, .. }: &Expansion<'_>) -> Outcome {
    ensure!(
        registration.is_some_and(|broker| broker.is_active),
        "no member that it knows to be fenced or shutting down",
        "{node} proposing {follower}"
    );
    Ok(())
}

fn leader_has_recovered(&Expansion { node, follower, recovery, .. }: &Expansion<'_>) -> Outcome {
    ensure!(
        recovery == LeaderRecovery::Recovered,
        "it to stay the only member until it has recovered",
        "the recovering leader {node} proposing {follower}"
    );
    Ok(())
}

fn new_member_has_not_restarted(expansion: &Expansion<'_>) -> Outcome {
    let Expansion { node, follower, broker_epoch, registration, .. } = *expansion;
    ensure!(
        registration.is_none_or(|broker| broker.is_current(broker_epoch)),
        "it to stay outside the ISR",
        "{node} proposing {follower} under broker epoch {broker_epoch}, which is not the registered one"
    );
    Ok(())
}

/// How far a member of the ISR is behind its leader.
#[derive(Clone, Copy)]
pub(crate) struct Lag {
    pub(crate) node: NodeId,
    pub(crate) follower: NodeId,
    /// The time since it last reached the leader's log end, or joined the ISR.
    pub(crate) time: Duration,
    /// `replica.lag.time.max.ms`.
    pub(crate) time_max: Duration,
    /// Its log end, if it has fetched in this leader epoch.
    pub(crate) fetched: Option<Offset>,
    /// The leader's log end.
    pub(crate) log_end: Offset,
}

impl Lag {
    pub(super) fn is_out_of_sync(&self) -> bool {
        self.time >= self.time_max && self.fetched.is_none_or(|end| end < self.log_end)
    }
}

/// A leader proposes to drop a follower.
pub(crate) struct DroppedFollower(pub(crate) Lag);

fn drops_only_lagging_followers(DroppedFollower(lag): &DroppedFollower) -> Outcome {
    let Lag { node, follower, time, .. } = lag;
    ensure!(
        lag.is_out_of_sync(),
        "only followers that have lagged for replica.lag.time.max.ms to be dropped",
        "{node} proposing to drop {follower}, which was in sync {time:?} ago or later"
    );
    Ok(())
}

/// A leader has no open proposal, and no timer that is due.
pub(crate) struct KeptFollower(pub(crate) Lag);

fn drops_lagging_followers(KeptFollower(lag): &KeptFollower) -> Outcome {
    let Lag { node, follower, time, .. } = lag;
    ensure!(
        !lag.is_out_of_sync(),
        "a proposal to drop it",
        "{node} keeping {follower}, which was last in sync {time:?} ago"
    );
    Ok(())
}

/// A leader had an open proposal before a step.
pub(crate) struct OpenProposal<'a> {
    pub(crate) node: NodeId,
    pub(crate) before: &'a AlterPartition,
    pub(crate) now: Option<&'a AlterPartition>,
    /// The controller's committed state of the partition.
    pub(crate) committed: &'a PartitionState,
}

fn proposal_stays_open(&OpenProposal { node, before, now, committed }: &OpenProposal<'_>) -> Outcome {
    ensure!(
        committed.partition_epoch > before.partition_epoch || now == Some(before),
        "a proposal to stay open while a copy of it could be granted",
        "{node} abandoning its proposal of partition epoch {}",
        before.partition_epoch
    );
    Ok(())
}

/// The errors for a proposal that does not fit the partition's state, each with whether it applies.
pub(crate) fn proposal_errors(
    state: &PartitionState,
    proposal: &AlterPartition,
) -> [(bool, PartitionError); 4] {
    let AlterPartition { leader, leader_epoch, partition_epoch, ref isr, recovery, .. } = *proposal;
    let count = |node| isr.iter().filter(|(id, _)| *id == node).count();
    let is_invalid = state.leader != Some(leader)
        || count(leader) == 0
        || isr.iter().any(|(id, _)| count(*id) > 1 || !state.replicas.contains(id))
        || recovery == LeaderRecovery::Recovering && (isr.len() > 1 || recovery != state.recovery);
    let is_ahead = leader_epoch > state.leader_epoch || partition_epoch > state.partition_epoch;
    [
        (is_ahead, PartitionError::NotController),
        (leader_epoch < state.leader_epoch, PartitionError::FencedLeaderEpoch),
        (partition_epoch < state.partition_epoch, PartitionError::InvalidUpdateVersion),
        (is_invalid, PartitionError::InvalidRequest),
    ]
}

/// Every error with which a controller that has this metadata may reject a proposal.
pub(crate) fn rejections(
    image: &Image,
    state: &PartitionState,
    proposal: &AlterPartition,
) -> Vec<PartitionError> {
    let is_stale = proposal.broker_epoch != broker_epoch(image, proposal.leader);
    let all =
        [(is_stale, PartitionError::StaleBrokerEpoch)].into_iter().chain(proposal_errors(state, proposal));
    let mut errors: Vec<_> = all.filter(|(applies, _)| *applies).map(|(_, error)| error).collect();
    let is_eligible =
        |&(id, stated): &(NodeId, i64)| registration(image, id).is_some_and(|it| it.is_eligible(stated));
    // A leader takes this error to mean that nothing else was wrong.
    if errors.is_empty() && !proposal.isr.iter().all(is_eligible) {
        errors.push(PartitionError::IneligibleReplica);
    }
    errors
}

checks! {
    Proposal<'_>: ["isr/isr/8" => proposal_has_own_epochs];
    Expansion<'_>: [
        "isr/isr/1" => new_member_has_caught_up,
        "isr/isr/3" => new_member_has_its_broker_epoch,
        "isr/isr/4" => new_member_is_active,
        "isr/elect/3" => leader_has_recovered,
        "isr/fetch/3" => new_member_has_not_restarted,
    ];
    DroppedFollower: ["isr/isr/5" => drops_only_lagging_followers];
    KeptFollower: ["isr/isr/5" => drops_lagging_followers];
    OpenProposal<'_>: ["isr/isr/7" => proposal_stays_open];
}
