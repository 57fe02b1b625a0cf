//! Updates leaders and ISRs as brokers come and go, and as leaders request ISR changes (KIP-497, 841, 903).

use alloc::vec::Vec;

use super::partition_change::{ElectionRule, PartitionChange, nothing};
use super::{Decision, TopicRules};
use crate::controller::directory_id;
use crate::controller::image::PartitionRegistration;
use crate::controller::rules::{Fence, Refusal};
use crate::partition::{
    AlterPartition, AlterPartitionResult, LeaderRecovery, PartitionError, PartitionState,
};
use crate::{NodeId, Uuid};

/// What is happening to a broker, before the corresponding record is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BrokerChange {
    /// It must not lead, and leaves the ISRs.
    Goes(NodeId),
    /// It is back but may have lost records, so it leaves the ISRs and ELRs (KIP-966).
    LostRecords(NodeId),
}

impl Decision<'_> {
    /// Updates these partitions for a broker's `broker_change`, if given, and elects leaders where needed. Each
    /// partition is decided independently, in a single pass.
    pub(super) fn update_partitions(
        &mut self,
        partitions: Vec<(Uuid, i32)>,
        broker_change: Option<BrokerChange>,
    ) {
        let mut last: Option<(Uuid, TopicRules)> = None;
        for (topic, index) in partitions {
            let rules = match last {
                Some((same, rules)) if same == topic => rules,
                _ => self.topic_rules(topic),
            };
            last = Some((topic, rules));
            let Some(old) = self.image.registration(topic, index) else { continue };
            let gone =
                broker_change.map(|(BrokerChange::Goes(broker) | BrokerChange::LostRecords(broker))| broker);
            let mut change = self.change(old, rules, self.election_rule(rules));
            change.isr.retain(|&member| Some(member) != gone);
            if let Some(BrokerChange::LostRecords(broker)) = broker_change {
                change.unclean_shutdown = Some(broker);
            }
            let may_lead = |id| Some(id) != gone && self.may_lead(old, id);
            if let Some(record) = change.build(topic, index, may_lead) {
                self.record(record);
            }
        }
    }

    /// Starts a change from the partition's current state.
    pub(super) fn change<'p>(
        &self,
        old: &'p PartitionRegistration,
        rules: TopicRules,
        election: ElectionRule,
    ) -> PartitionChange<'p> {
        PartitionChange {
            rules: self.rules,
            version: self.version(),
            has_elr: self.has_elr(),
            last_known_leader: self.config.last_known_leader,
            min_isr: rules.min_isr,
            election,
            old,
            isr: old.state.isr.clone(),
            recovery: old.state.recovery,
            unclean_shutdown: None,
            directories: old.directories.clone(),
            replicas: old.state.replicas.clone(),
            adding: old.adding.clone(),
            removing: old.removing.clone(),
            completes_reassignment: self.completes_reassignments,
        }
    }

    /// Whether a broker, in its current state, could lead this partition.
    pub(super) fn may_lead(&self, partition: &PartitionRegistration, id: NodeId) -> bool {
        self.image.broker(id).is_some_and(|broker| broker.is_active()) && self.has_directory(partition, id)
    }

    /// Whether this replica's directory is among those that its broker registered with (KIP-858). If not,
    /// that disk is lost.
    pub(super) fn has_directory(&self, partition: &PartitionRegistration, id: NodeId) -> bool {
        let position = partition.state.replicas.iter().position(|&replica| replica == id);
        let directory = position.and_then(|position| partition.directories.get(position));
        let (Some(directory), Some(broker)) = (directory, self.image.broker(id)) else { return true };
        directory_id::is_online(*directory, &broker.directories)
    }

    /// The directory of a new replica on this broker, as far as the controller can tell.
    pub(super) fn default_directory(&self, id: NodeId) -> Uuid {
        directory_id::of_new_replica(self.image.broker(id).map_or(&[], |broker| &broker.directories))
    }

    /// Handles each leader's ISR change request independently.
    pub(in crate::controller) fn alter_partitions(
        &mut self,
        requests: &[(Uuid, i32, AlterPartition)],
    ) -> Vec<(Uuid, i32, AlterPartitionResult)> {
        let decided = requests
            .iter()
            .map(|(topic, index, request)| (*topic, *index, self.alter(*topic, *index, request)));
        decided.collect()
    }

    fn alter(&mut self, topic: Uuid, index: i32, request: &AlterPartition) -> AlterPartitionResult {
        if self.check_broker_epoch(request.leader, request.broker_epoch).is_err() {
            return Err(PartitionError::StaleBrokerEpoch);
        }
        if self.image.topic(topic).is_none() {
            return Err(PartitionError::UnknownTopicId);
        }
        let old = self.image.registration(topic, index).ok_or(PartitionError::UnknownTopicOrPartition)?;
        if let Err(error) = self.validate_request(&old.state, request) {
            if error == PartitionError::IneligibleReplica {
                self.use_up_epoch(topic, index, old.state.partition_epoch);
            }
            return Err(error);
        }
        let rules = self.topic_rules(topic);
        let mut change = self.change(old, rules, self.election_rule(rules));
        change.isr = request.isr.iter().map(|&(member, _)| member).collect();
        change.recovery = request.recovery;
        change.directories = self.directories_of_members(old, &change.isr);
        let record = change.build(topic, index, |id| self.may_lead(old, id));
        if let Some(record) = record {
            self.record(record);
        }
        let new = self.image.partition(topic, index).ok_or(PartitionError::UnknownTopicOrPartition)?;
        if new.leader == Some(request.leader) {
            Ok(new.clone())
        } else {
            Err(PartitionError::NewLeaderElected)
        }
    }

    /// Bumps the partition epoch after rejecting an ineligible member (isr/isr/7). The leader treats the
    /// rejection as final, so a delayed copy of its request must not be granted once the member is eligible
    /// again.
    ///
    /// This cannot loop forever. A leader that has seen this record has already seen what made the member
    /// ineligible, and does not ask to add it.
    fn use_up_epoch(&mut self, topic: Uuid, index: i32, partition_epoch: i32) {
        if self.rules.refusal() == Refusal::UsesUpEpoch && partition_epoch < i32::MAX {
            self.record(nothing(topic, index));
        }
    }

    /// Validates a request, with the checks in Kafka's order.
    fn validate_request(
        &self,
        state: &PartitionState,
        request: &AlterPartition,
    ) -> Result<(), PartitionError> {
        let is_ahead =
            request.leader_epoch > state.leader_epoch || request.partition_epoch > state.partition_epoch;
        if is_ahead {
            // The leader has seen decisions that this controller has not, so another controller is active.
            return Err(PartitionError::NotController);
        }
        if request.leader_epoch < state.leader_epoch {
            return Err(PartitionError::FencedLeaderEpoch);
        }
        if state.leader != Some(request.leader) {
            return Err(PartitionError::InvalidRequest);
        }
        if request.partition_epoch < state.partition_epoch && self.rules.partition_epoch() == Fence::Checked {
            return Err(PartitionError::InvalidUpdateVersion);
        }
        let is_member = |id: NodeId| request.isr.iter().any(|&(member, _)| member == id);
        let is_replica = |&(member, _): &(NodeId, i64)| state.replicas.contains(&member);
        let is_twice =
            (1..request.isr.len()).any(|at| request.isr[..at].iter().any(|&(id, _)| id == request.isr[at].0));
        if is_twice || !request.isr.iter().all(is_replica) || !is_member(request.leader) {
            return Err(PartitionError::InvalidRequest);
        }
        let is_recovering = request.recovery == LeaderRecovery::Recovering;
        let has_followers = request.isr.len() > 1 && self.rules.recovering_isr() == Fence::Checked;
        if is_recovering && (has_followers || state.recovery == LeaderRecovery::Recovered) {
            return Err(PartitionError::InvalidRequest);
        }
        let is_eligible = |&(member, epoch): &(NodeId, i64)| self.is_eligible(member, epoch);
        if !request.isr.iter().all(is_eligible) {
            return Err(PartitionError::IneligibleReplica);
        }
        Ok(())
    }

    /// Whether a broker may join an ISR. `epoch` is the broker epoch in which it fetched, or -1 if the leader
    /// does not know it.
    fn is_eligible(&self, member: NodeId, epoch: i64) -> bool {
        let Some(broker) = self.image.broker(member) else { return false };
        let is_active = broker.is_active() || self.rules.fenced_member() == Fence::Open;
        let is_newest = epoch == -1 || epoch == broker.epoch || self.rules.broker_epoch() == Fence::Open;
        is_active && is_newest
    }

    /// The partition's directories once `isr` is its ISR. A member whose directory is gone has caught up in
    /// another. Brokers do not report which, so it is known only if the broker has just one.
    fn directories_of_members(&self, old: &PartitionRegistration, isr: &[NodeId]) -> Vec<Uuid> {
        let mut directories = old.directories.clone();
        for (directory, &replica) in directories.iter_mut().zip(&old.state.replicas) {
            if isr.contains(&replica) && !self.has_directory(old, replica) {
                *directory = self.default_directory(replica);
            }
        }
        directories
    }
}
