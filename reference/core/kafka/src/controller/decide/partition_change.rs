//! The only place where a partition's leader, ISR or replicas change.

use alloc::vec::Vec;

use super::reassignment::without;
use crate::controller::image::PartitionRegistration;
use crate::controller::record::{
    MetadataVersion, NO_LEADER, NO_LEADER_CHANGE, NO_RECOVERY_CHANGE, PartitionChangeRecord,
};
use crate::controller::rules::{Election, ElrLife, LastMember, Rules};
use crate::partition::LeaderRecovery;
use crate::{NodeId, Uuid, invariant};

/// How a leader is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ElectionRule {
    /// From the replicas that have all committed records. The current leader stays if it can.
    Online,
    /// Like `Online`, but the preferred replica takes over if it is eligible.
    Preferred,
    /// Like `Online`, falling back to any live replica.
    Unclean,
}

/// A partition change in progress, following KIP-966 and Kafka 4.3.
///
/// The caller supplies the target ISR and says which brokers can lead. The leader, the eligible leader
/// replicas, the recovery state and the epochs are derived from those.
pub(super) struct PartitionChange<'a> {
    pub(super) rules: Rules,
    pub(super) version: MetadataVersion,
    /// Whether eligible leader replicas are enabled.
    pub(super) has_elr: bool,
    /// Whether to elect the last leader uncleanly if it is back and no other candidate is left (KIP-966,
    /// balanced recovery).
    pub(super) last_known_leader: bool,
    pub(super) min_isr: usize,
    pub(super) election: ElectionRule,
    pub(super) old: &'a PartitionRegistration,
    /// The target ISR.
    pub(super) isr: Vec<NodeId>,
    pub(super) recovery: LeaderRecovery,
    /// A replica that may have lost records, and so is no longer eligible.
    pub(super) unclean_shutdown: Option<NodeId>,
    /// The target directories.
    pub(super) directories: Vec<Uuid>,
    /// All replicas, including the adding and the removing ones.
    pub(super) replicas: Vec<NodeId>,
    pub(super) adding: Vec<NodeId>,
    pub(super) removing: Vec<NodeId>,
    pub(super) completes_reassignment: bool,
}

/// A record that changes only the partition epoch.
pub(super) fn nothing(topic: Uuid, partition: i32) -> PartitionChangeRecord {
    PartitionChangeRecord {
        partition,
        topic,
        leader: NO_LEADER_CHANGE,
        isr: None,
        elr: None,
        last_known_elr: None,
        recovery: NO_RECOVERY_CHANGE,
        replicas: None,
        removing: None,
        adding: None,
        directories: None,
    }
}

/// The result of an election.
struct Elected {
    leader: Option<NodeId>,
    unclean: bool,
}

impl PartitionChange<'_> {
    /// Builds the record, if anything changes. `may_lead` says which brokers are available to lead.
    pub(super) fn build(
        mut self,
        topic: Uuid,
        partition: i32,
        may_lead: impl Fn(NodeId) -> bool,
    ) -> Option<PartitionChangeRecord> {
        let old = &self.old.state;
        if old.partition_epoch == i32::MAX || old.leader_epoch == i32::MAX {
            // The epochs are exhausted. No controller gets this far, but a log written elsewhere might.
            return None;
        }
        if self.completes_reassignment {
            self.complete_reassignment();
        }
        let removed = without(&old.replicas, &self.replicas);
        let may_lead = |id| !removed.contains(&id) && may_lead(id);
        if self.isr.is_empty() && !self.isr_may_be_empty() {
            self.isr.clone_from(&old.isr);
        }
        let mut elr = self.eligible();
        elr.retain(|member| !removed.contains(member));
        let elected = self.elect(&elr, &may_lead);
        let is_elected = elected.leader != old.leader;
        let mut recovery = self.recovery;
        if is_elected {
            match elected.leader {
                Some(leader) if elected.unclean => {
                    // No other replica is known to have this one's records.
                    self.isr = Vec::from([leader]);
                    elr.clear();
                    recovery = LeaderRecovery::Recovering;
                }
                Some(leader) if !self.isr.contains(&leader) => {
                    self.isr = Vec::from([leader]);
                    elr.retain(|&member| member != leader);
                }
                _ => {}
            }
        }
        if self.isr.iter().any(|member| removed.contains(member)) {
            // An unclean cancellation found no live replica, and the ISR may not be empty.
            self.isr = self.replicas[..1].to_vec();
        }
        if !self.has_elr {
            elr.clear();
        }
        if let Some(leader) = elected.leader.filter(|_| is_elected) {
            let isr = &self.isr;
            invariant!(
                may_lead(leader) && isr.contains(&leader) && !elr.contains(&leader),
                "isr/elect/1",
                "{leader} is elected with the ISR {isr:?} and the ELR {elr:?}, after {old:?}"
            );
            invariant!(
                !elected.unclean || isr.len() == 1 && recovery == LeaderRecovery::Recovering,
                "isr/elect/3",
                "{leader} is elected uncleanly with the ISR {isr:?}, and is {recovery:?}"
            );
        }
        let shrinks = old.isr.iter().any(|member| !self.isr.contains(member));
        let bumps = is_elected || shrinks && self.version.bumps_epoch_on_shrink();
        let bumps = bumps || !removed.is_empty(); // isr/reassign/5
        let leader = if bumps { elected.leader.map_or(NO_LEADER, |id| id.0) } else { NO_LEADER_CHANGE };
        let last_known_elr = self.last_known(leader);
        let last_known_elr = without(last_known_elr.as_ref().unwrap_or(&old.last_known_elr), &removed);
        let changed = |new: Vec<NodeId>, old: &[NodeId]| (new != old).then_some(new);
        let record = PartitionChangeRecord {
            partition,
            topic,
            leader,
            isr: changed(self.isr, &old.isr),
            elr: changed(elr, &old.elr),
            last_known_elr: changed(last_known_elr, &old.last_known_elr),
            recovery: if recovery == old.recovery { NO_RECOVERY_CHANGE } else { recovery as i8 },
            replicas: changed(self.replicas, &old.replicas),
            removing: changed(self.removing, &self.old.removing),
            adding: changed(self.adding, &self.old.adding),
            directories: (self.directories != self.old.directories).then_some(self.directories),
        };
        (record != nothing(topic, partition)).then_some(record)
    }

    /// Without eligible leader replicas, the last member stays in the ISR as the record of which replica has
    /// everything.
    fn isr_may_be_empty(&self) -> bool {
        self.has_elr && self.rules.last_member() == LastMember::Leaves
    }

    /// Computes the eligible leader replicas: those that left an ISR that is now below min.insync.replicas.
    /// They miss no committed records, because the high watermark stops advancing at that point.
    fn eligible(&self) -> Vec<NodeId> {
        let old = &self.old.state;
        if !self.has_elr {
            return old.elr.clone();
        }
        let min_isr = self.min_isr.min(self.replicas.len());
        let lives_on = self.rules.elr() == ElrLife::Forever;
        if self.isr.len() >= min_isr && !lives_on {
            return Vec::new();
        }
        let leavers = old.isr.iter().filter(|_| self.isr.len() < min_isr);
        let stays = |member: &NodeId| !self.isr.contains(member) && self.unclean_shutdown != Some(*member);
        let mut eligible: Vec<NodeId> = old.elr.iter().chain(leavers).copied().filter(stays).collect();
        eligible.sort_unstable();
        eligible.dedup();
        eligible
    }

    fn elect(&self, elr: &[NodeId], may_lead: &impl Fn(NodeId) -> bool) -> Elected {
        let old = &self.old.state;
        let is_eligible = |&id: &NodeId| {
            (self.isr.contains(&id) || self.isr.is_empty() && elr.contains(&id)) && may_lead(id)
        };
        let preferred = self.replicas.first().copied().filter(|_| self.election == ElectionRule::Preferred);
        let clean = preferred
            .filter(is_eligible)
            .or_else(|| old.leader.filter(is_eligible))
            .or_else(|| self.replicas.iter().copied().find(is_eligible));
        if clean.is_some() {
            return Elected { leader: clean, unclean: false };
        }
        let anyone = || self.replicas.iter().copied().find(|&id| may_lead(id));
        if self.rules.election() == Election::Anyone {
            return Elected { leader: anyone(), unclean: false };
        }
        let forsaken = self.has_elr && self.last_known_leader && self.isr.is_empty() && elr.is_empty();
        let last = match old.last_known_elr[..] {
            [last] if forsaken && may_lead(last) => Some(last),
            _ => None,
        };
        let unclean = last.or_else(|| anyone().filter(|_| self.election == ElectionRule::Unclean));
        Elected { leader: unclean, unclean: unclean.is_some() }
    }

    /// Updates the last known ELR, which holds the last leader for as long as the partition has none.
    fn last_known(&self, leader: i32) -> Option<Vec<NodeId>> {
        let old = &self.old.state;
        match leader {
            _ if !self.has_elr || !self.last_known_leader => None,
            NO_LEADER if old.last_known_elr.is_empty() => old.leader.map(|last| Vec::from([last])),
            0.. if !old.last_known_elr.is_empty() => Some(Vec::new()),
            _ => None,
        }
    }
}
