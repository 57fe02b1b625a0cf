//! The controller's decisions on a partition's leader, ISR and ELR.

use std::collections::BTreeMap;
use std::fmt;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::controller::{Image, MIN_ISR, UNCLEAN_ELECTION};
use highwater_core::partition::{AlterPartition, LeaderRecovery, PartitionState};
use highwater_core::{NodeId, Uuid};
use highwater_node::message::TopicPartition;

use super::metadata::{broker_epoch, is_active, min_isr, registration, same_members, setting};
use super::proposal::members;
use super::words::Words;

/// A partition's ISR in the controller's metadata.
pub(crate) struct Isr<'a> {
    pub(crate) image: &'a Image,
    pub(crate) state: &'a PartitionState,
    /// The members whose new process registered in the last decision.
    pub(crate) restarted: &'a [NodeId],
}

fn isr_is_unfenced(&Isr { image, state, restarted }: &Isr<'_>) -> Outcome {
    ensure!(
        state.isr.iter().all(|node| is_active(image, *node) && !restarted.contains(node)),
        "no member that is fenced, shutting down or newly registered",
        "{}",
        state.words()
    );
    Ok(())
}

/// A partition in committed metadata.
#[derive(Clone, Copy)]
pub(crate) struct CommittedPartition<'a> {
    pub(crate) image: &'a Image,
    pub(crate) id: TopicPartition,
    pub(crate) state: &'a PartitionState,
    /// The brokers' `unclean.leader.election.enable`.
    pub(crate) unclean_by_default: bool,
}

impl CommittedPartition<'_> {
    /// Whether a broker is active and still has the disk of its replica.
    fn may_lead(&self, node: NodeId) -> bool {
        let Self { image, id, .. } = *self;
        let (Some(placed), Some(broker)) = (image.registration(id.topic, id.partition), image.broker(node))
        else {
            return false;
        };
        is_active(image, node) && placed.directories.iter().any(|disk| broker.directories.contains(disk))
    }

    fn allows_unclean(&self) -> bool {
        setting(self.image, self.id, UNCLEAN_ELECTION)
            .map_or(self.unclean_by_default, |it| it.eq_ignore_ascii_case("true"))
    }
}

fn has_leader_if_possible(partition: &CommittedPartition<'_>) -> Outcome {
    let state = partition.state;
    if state.leader.is_none() {
        let candidates = if partition.allows_unclean() { &state.replicas } else { &state.elr };
        ensure!(
            !state.isr.iter().chain(candidates).any(|node| partition.may_lead(*node)),
            "a leader, since a candidate is available",
            "{}",
            state.words()
        );
    }
    Ok(())
}

/// The first state of a partition.
pub(crate) struct NewPartition<'a> {
    pub(crate) image: &'a Image,
    pub(crate) state: &'a PartitionState,
}

fn first_isr_has_active_replicas(&NewPartition { image, state }: &NewPartition<'_>) -> Outcome {
    ensure!(
        state.replicas.iter().all(|node| state.isr.contains(node) == is_active(image, *node))
            && state.leader.map_or(state.isr.is_empty(), |leader| state.isr.contains(&leader)),
        "exactly the active replicas in the first ISR, and a leader among them",
        "{}",
        state.words()
    );
    Ok(())
}

/// One partition before and after a committed batch, and the requests that can justify a change.
pub(crate) struct PartitionChange<'a> {
    pub(crate) new: CommittedPartition<'a>,
    pub(crate) old: &'a PartitionState,
    /// The topic's `min.insync.replicas` before the batch.
    pub(crate) old_min_isr: Option<&'a str>,
    /// The last leader before the batch.
    pub(crate) last_leader: Option<NodeId>,
    /// The broker epochs before the batch.
    pub(crate) broker_epochs: &'a BTreeMap<NodeId, i64>,
    pub(crate) proposals: &'a [(TopicPartition, AlterPartition)],
    /// The number of requests for an unclean election that have not yet led to one.
    pub(crate) unclean_requests: usize,
    /// The broker epoch of the last clean shutdown, as stated by each process. `None` if a process stated
    /// several.
    pub(crate) clean_shutdowns: &'a BTreeMap<Uuid, Option<i64>>,
}

impl fmt::Display for PartitionChange<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a change from {} to {}", self.old.words(), self.new.state.words())
    }
}

/// Whether a broker has another epoch than it had before.
pub(crate) fn has_restarted(image: &Image, before: &BTreeMap<NodeId, i64>, node: NodeId) -> bool {
    before.get(&node) != Some(&broker_epoch(image, node))
}

impl<'a> PartitionChange<'a> {
    fn has_restarted(&self, node: NodeId) -> bool {
        has_restarted(self.new.image, self.broker_epochs, node)
    }

    /// The new leader, if it was not in the ISR.
    fn leader_from_outside(&self) -> Option<NodeId> {
        self.new
            .state
            .leader
            .filter(|leader| Some(*leader) != self.old.leader && !self.old.isr.contains(leader))
    }

    fn is_unclean_election(&self) -> bool {
        self.leader_from_outside().is_some_and(|leader| !self.old.elr.contains(&leader))
    }

    /// Whether it is an unclean election that only a request allows.
    pub(crate) fn needs_request(&self) -> bool {
        let all_restarted = || self.old.isr.iter().chain(&self.old.elr).all(|node| self.has_restarted(*node));
        self.is_unclean_election()
            && !self.new.allows_unclean()
            && !(all_restarted() && self.last_leader == self.new.state.leader)
    }

    pub(crate) fn elr(&self) -> Elr<'a> {
        let CommittedPartition { image, id, state, .. } = self.new;
        Elr {
            state,
            min_isr: min_isr(image, id),
            has_new_min_isr: self.old_min_isr != setting(image, id, MIN_ISR),
            had_unclean_election: self.is_unclean_election(),
        }
    }
}

fn election_starts_epoch(change: &PartitionChange<'_>) -> Outcome {
    let (old, new) = (change.old, change.new.state);
    let available = |node: &NodeId| change.new.may_lead(*node);
    ensure!(
        new.leader == old.leader
            || new.leader_epoch > old.leader_epoch
                && new.leader.iter().all(available)
                && (!old.leader.iter().any(available) || new.leader == new.replicas.first().copied()),
        "a new epoch, and a live leader replaced only by the preferred replica",
        "{change}"
    );
    Ok(())
}

fn elects_from_isr_then_elr(change: &PartitionChange<'_>) -> Outcome {
    let (Some(leader), old) = (change.leader_from_outside(), change.old) else { return Ok(()) };
    let mut better = old.isr.iter().chain(old.elr.iter().filter(|_| change.is_unclean_election()));
    ensure!(
        !better.any(|node| change.new.may_lead(*node)) && change.new.state.isr == [leader],
        "a leader from the ISR, else the ELR, else any replica; one from outside the ISR becomes its only member",
        "{change}"
    );
    Ok(())
}

fn unclean_election_is_allowed(change: &PartitionChange<'_>) -> Outcome {
    ensure!(
        !change.is_unclean_election()
            || (!change.needs_request() || change.unclean_requests > 0)
                && change.new.state.recovery == LeaderRecovery::Recovering,
        "an unclean election only where it is allowed, and a recovering leader after it",
        "{change}"
    );
    Ok(())
}

fn isr_changes_on_proposal(change: &PartitionChange<'_>) -> Outcome {
    let (CommittedPartition { image, id, state: new, .. }, old) = (change.new, change.old);
    let recovers = old.recovery == LeaderRecovery::Recovering && new.recovery != old.recovery;
    let stay: Vec<NodeId> = old.isr.iter().copied().filter(|node| is_active(image, *node)).collect();
    if !recovers && (same_members(&stay, &new.isr) || stay.is_empty() && new.isr == new.leader.as_slice()) {
        return Ok(());
    }
    let is_current =
        |&(node, stated): &(NodeId, i64)| registration(image, node).is_some_and(|it| it.is_current(stated));
    let was_proposed = change.proposals.iter().any(|(of, proposal)| {
        (*of, Some(proposal.leader), proposal.partition_epoch) == (id, old.leader, old.partition_epoch)
            && same_members(&members(proposal), &new.isr)
            && proposal.isr.iter().all(is_current)
    });
    ensure!(was_proposed, "a proposal by the leader, with current partition and broker epochs", "{change}");
    Ok(())
}

fn elr_has_former_members(change: &PartitionChange<'_>) -> Outcome {
    let (CommittedPartition { image, state: new, .. }, old) = (change.new, change.old);
    if change.elr().must_be_empty() {
        return Ok(());
    }
    for node in &new.replicas {
        let mut eligible = (old.isr.contains(node) || old.elr.contains(node)) && !new.isr.contains(node);
        if eligible && change.has_restarted(*node) {
            // A broker that registers with the controller in its own process sends no message.
            let stated = image.broker(*node).and_then(|it| *change.clean_shutdowns.get(&it.incarnation)?);
            let Some(stated) = stated else { continue };
            eligible = change.broker_epochs.get(node) == Some(&stated);
        }
        ensure!(
            new.elr.contains(node) == eligible,
            "an ELR of exactly the replicas that left a small ISR and have had no unclean shutdown since",
            "{change}"
        );
    }
    Ok(())
}

/// A partition's ELR after a decision.
pub(crate) struct Elr<'a> {
    pub(crate) state: &'a PartitionState,
    /// The effective `min.insync.replicas`.
    pub(crate) min_isr: usize,
    pub(crate) has_new_min_isr: bool,
    pub(crate) had_unclean_election: bool,
}

impl Elr<'_> {
    fn must_be_empty(&self) -> bool {
        self.had_unclean_election || self.has_new_min_isr || self.state.isr.len() >= self.min_isr
    }
}

fn elr_is_emptied(elr: &Elr<'_>) -> Outcome {
    ensure!(
        elr.state.elr.is_empty() || !elr.must_be_empty(),
        "an empty ELR once records can be committed without its members",
        "{}, with min.insync.replicas {}",
        elr.state.words(),
        elr.min_isr
    );
    Ok(())
}

/// A partition before and after an election of preferred leaders.
pub(crate) struct PreferredElection<'a> {
    pub(crate) old: &'a PartitionState,
    pub(crate) new: &'a PartitionState,
}

fn elects_preferred_replica(&PreferredElection { old, new }: &PreferredElection<'_>) -> Outcome {
    let expected = old.replicas.first().copied().filter(|first| old.isr.contains(first)).or(old.leader);
    ensure!(
        new.leader == expected && (new.leader == old.leader || new.leader_epoch > old.leader_epoch),
        "the preferred replica in a new epoch if it is in the ISR, and otherwise no change",
        "an election for all partitions that goes from {} to {}",
        old.words(),
        new.words()
    );
    Ok(())
}

checks! {
    Isr<'_>: ["isr/safety/10" => isr_is_unfenced];
    CommittedPartition<'_>: ["isr/elect/1" => has_leader_if_possible];
    NewPartition<'_>: ["isr/isr/6" => first_isr_has_active_replicas];
    PartitionChange<'_>: [
        "isr/elect/1" => election_starts_epoch,
        "isr/elect/1" => elects_from_isr_then_elr,
        "isr/elect/3" => unclean_election_is_allowed,
        "isr/isr/2" => isr_changes_on_proposal,
        "isr/elr/1" => elr_has_former_members,
    ];
    Elr<'_>: ["isr/elr/3" => elr_is_emptied];
    PreferredElection<'_>: ["isr/elect/2" => elects_preferred_replica];
}
