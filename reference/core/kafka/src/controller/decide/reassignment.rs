//! Starts, completes and cancels reassignments (KIP-455; `isr/reassign/1` and the following clauses).

use alloc::format;
use alloc::vec::Vec;

use super::partition_change::{ElectionRule, PartitionChange};
use super::{Decision, listed};
use crate::NodeId;
use crate::controller::message::ControllerError;
use crate::controller::{Controller, PartitionRegistration, directory_id};

/// A topic's name, a partition's index, and its target replicas. `None` cancels its reassignment.
pub type Reassignment<'a> = (&'a str, i32, Option<Vec<NodeId>>);

impl Controller {
    /// Starts, changes or cancels reassignments. Returns a result for each. They hold once the records are
    /// committed.
    ///
    /// # Errors
    /// If this controller is not active.
    pub fn alter_reassignments(
        &mut self,
        reassignments: &[Reassignment<'_>],
        may_change_factor: bool,
    ) -> Result<Vec<Result<(), ControllerError>>, ControllerError> {
        self.decide(|decision| {
            reassignments.iter().map(|one| decision.reassign(one, may_change_factor)).collect()
        })
        .ok_or_else(ControllerError::not_controller)
    }

    /// Leaves the reassignments in its image unfinished, for a driver that cannot store changed replicas.
    #[must_use]
    pub fn without_reassignment(self) -> Self {
        Self { completes_reassignments: false, ..self }
    }
}

impl PartitionRegistration {
    /// Whether a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Its replicas once any reassignment has completed.
    pub fn target_replicas(&self) -> Vec<NodeId> {
        without(&self.state.replicas, &self.removing)
    }
}

impl Decision<'_> {
    fn reassign(
        &mut self,
        (name, index, target): &Reassignment<'_>,
        may_change_factor: bool,
    ) -> Result<(), ControllerError> {
        let topic = self.image.topic_id(name).ok_or_else(|| ControllerError::unknown_topic(name))?;
        let Some(old) = self.image.registration(topic, *index) else {
            let message = format!("topic {name} has no partition {index}");
            return Err(ControllerError::new(ControllerError::UNKNOWN_TOPIC_OR_PARTITION, message));
        };
        let rules = self.topic_rules(topic);
        let mut change = self.change(old, rules, ElectionRule::Online);
        if let Some(target) = target {
            self.check_target(old, target, may_change_factor)?;
            self.start_reassignment(&mut change, target);
        } else {
            change.election = self.election_rule(rules);
            change.cancel_reassignment()?;
        }
        if let Some(record) = change.build(topic, *index, |id| self.may_lead(old, id)) {
            self.record(record);
        }
        Ok(())
    }

    fn check_target(
        &self,
        old: &PartitionRegistration,
        target: &[NodeId],
        may_change_factor: bool,
    ) -> Result<(), ControllerError> {
        if let Some(fault) = self.fault_of_replicas(target) {
            let message = format!("the assignment {fault}");
            return Err(ControllerError::new(ControllerError::INVALID_REPLICA_ASSIGNMENT, message));
        }
        let factor = old.target_replicas().len();
        if factor != target.len() && !may_change_factor {
            let message = format!("the replication factor would change from {factor} to {}", target.len());
            return Err(ControllerError::new(ControllerError::INVALID_REPLICATION_FACTOR, message));
        }
        Ok(())
    }

    /// isr/reassign/1. The target comes first, so its first replica is the preferred one from now on.
    fn start_reassignment(&self, change: &mut PartitionChange<'_>, target: &[NodeId]) {
        let old = change.old;
        let mut removing = without(&old.state.replicas, target);
        let mut adding = without(target, &old.state.replicas);
        removing.sort_unstable();
        adding.sort_unstable();
        change.replicas = [target, &removing].concat();
        // As in Kafka, an empty list does not replace that of an earlier target.
        for (list, new) in [(&mut change.removing, removing), (&mut change.adding, adding)] {
            if !new.is_empty() {
                *list = new;
            }
        }
        if self.version().has_directories() {
            let directory = |id: &NodeId| match old.state.replicas.iter().position(|replica| replica == id) {
                Some(at) => old.directories.get(at).copied().unwrap_or(directory_id::MIGRATING),
                None => self.default_directory(*id),
            };
            change.directories = change.replicas.iter().map(directory).collect();
        }
    }
}

impl PartitionChange<'_> {
    /// Completes a reassignment if the target ISR allows it (isr/reassign/2, isr/reassign/3).
    pub(super) fn complete_reassignment(&mut self) {
        if self.adding.is_empty() && self.removing.is_empty() {
            return;
        }
        let (target, isr) = (without(&self.replicas, &self.removing), without(&self.isr, &self.removing));
        let are_in_sync = |ids: &[NodeId]| ids.iter().all(|id| isr.contains(id));
        if are_in_sync(&self.adding)
            && (self.adding.len() >= self.removing.len() || are_in_sync(&target))
            && self.may_remove(&self.removing)
        {
            self.remove_replicas(&self.removing.clone());
        }
    }

    /// isr/reassign/6
    fn cancel_reassignment(&mut self) -> Result<(), ControllerError> {
        let old = self.old;
        if !old.is_reassigning() {
            let message = "the partition is not being reassigned";
            return Err(ControllerError::new(ControllerError::NO_REASSIGNMENT_IN_PROGRESS, message));
        }
        let original = without(&self.replicas, &old.adding);
        if original.is_empty() || self.election != ElectionRule::Unclean && !self.may_remove(&old.adding) {
            let message = format!(
                "too few of the original replicas ({}) are in sync; wait for them, or set \
                 unclean.leader.election.enable=true, which may lose records",
                listed(&original)
            );
            return Err(ControllerError::new(ControllerError::INVALID_REPLICA_ASSIGNMENT, message));
        }
        self.remove_replicas(&old.adding);
        Ok(())
    }

    /// isr/reassign/4
    fn may_remove(&self, removed: &[NodeId]) -> bool {
        let old = &self.old.state;
        let is_eligible = |id: &NodeId| {
            self.has_elr
                && (old.isr.contains(id) || old.elr.contains(id))
                && self.unclean_shutdown != Some(*id)
        };
        let is_complete = |id: &NodeId| self.isr.contains(id) || is_eligible(id);
        let left = without(&self.replicas, removed);
        let has_enough = left.iter().filter(|id| is_complete(id)).count() >= self.min_isr.min(left.len());
        left.iter().any(|id| self.isr.contains(id)) && (has_enough || !removed.iter().any(is_complete))
    }

    /// Ends the reassignment without these replicas.
    fn remove_replicas(&mut self, removed: &[NodeId]) {
        let mut owners = self.replicas.iter();
        self.directories.retain(|_| owners.next().is_some_and(|id| !removed.contains(id)));
        (self.replicas, self.isr) = (without(&self.replicas, removed), without(&self.isr, removed));
        (self.adding, self.removing) = (Vec::new(), Vec::new());
    }
}

pub(super) fn without(all: &[NodeId], these: &[NodeId]) -> Vec<NodeId> {
    all.iter().copied().filter(|id| !these.contains(id)).collect()
}
