//! Moving the partition to other brokers (KIP-455).
//!
//! A reassignment adds its new replicas at once, and they join the ISR like any follower. Elections treat all
//! replicas alike. The risk is in the last step, because a removed replica deletes its log.

use super::{BrokerId, Controller, Isr, Role, Rule, State};
use crate::collections::{BitSet, List};
use crate::require;

impl Isr {
    /// isr/reassign/1: an operator names the target replicas, perhaps during another reassignment.
    pub(super) fn reassign(&self, state: &State, target: &BitSet<BrokerId>) -> Option<State> {
        require(target.len() >= self.bounds.min_isr)?;
        let mut next = state.clone();
        let controller = &mut next.controller;
        if !controller.replicas().is_subset(target) {
            controller.removing = &controller.replicas() - target;
        }
        if !target.is_disjoint(&controller.unassigned) {
            controller.adding = target & &controller.unassigned;
            controller.unassigned = &controller.unassigned - target;
        }
        require(*controller != state.controller)?;
        controller.partition_epoch += 1;
        next.history.reassignments += 1;
        Some(next)
    }

    /// A controller does this within the change that allows it. Here it may also happen later.
    pub(super) fn complete_reassignment(&self, state: &State, leader: BrokerId) -> Option<State> {
        let Controller { isr, adding, removing, .. } = &state.controller;
        let target = &state.controller.replicas() - removing;
        // isr/reassign/2
        require(adding.is_subset(&(isr - removing)) || self.without(Rule::AddingInIsr))?;
        // isr/reassign/3
        require(adding.len() >= removing.len() || target.is_subset(isr) || self.without(Rule::TargetInIsr))?;
        require(self.may_remove(&state.controller, removing))?;
        let mut next = self.remove_replicas(state, removing, Some(leader))?;
        next.history.reassignment_shrank_isr |=
            next.controller.isr.len() < target.len().min((isr - adding).len());
        Some(next)
    }

    /// isr/reassign/6: an operator takes the adding replicas away again.
    pub(super) fn cancel_reassignment(&self, state: &State, leader: Option<BrokerId>) -> Option<State> {
        let adding = &state.controller.adding;
        let may_lose = self.settings.unclean_election || self.without(Rule::CleanCancellation);
        require(may_lose || self.may_remove(&state.controller, adding))?;
        let mut next = self.remove_replicas(state, adding, leader)?;
        next.history.reassignments += 1;
        Some(next)
    }

    /// isr/reassign/4: a complete replica goes only if `min.insync.replicas` stay in the ISR and the ELR.
    fn may_remove(&self, controller: &Controller, removed: &BitSet<BrokerId>) -> bool {
        let Controller { isr, elr, min_isr, .. } = controller;
        let complete = isr | elr;
        let keeps_enough = complete.is_disjoint(removed) || (&complete - removed).len() >= *min_isr;
        !isr.is_subset(removed) && (keeps_enough || self.without(Rule::RemovalMinIsr))
    }

    /// isr/reassign/5: ends the reassignment. The leader stays if it can, but in a new epoch: what it knows of a
    /// removed replica must not count if that returns with an empty log.
    fn remove_replicas(
        &self,
        state: &State,
        removed: &BitSet<BrokerId>,
        leader: Option<BrokerId>,
    ) -> Option<State> {
        let before = &state.controller;
        let isr = &before.isr - removed;
        require(leader.map_or(isr.is_empty(), |id| isr.contains(&id)))?;
        require(leader == before.leader || before.leader.is_none_or(|id| removed.contains(&id)))?;
        let mut next = state.clone();
        self.set_isr(&mut next, isr);
        let controller = &mut next.controller;
        if !self.without(Rule::RemovalMinIsr) {
            controller.elr = &controller.elr - removed;
        }
        controller.last_known_leader.take_if(|id| removed.contains(id));
        controller.unassigned.extend(removed);
        (controller.adding, controller.removing) = (BitSet::new(), BitSet::new());
        if leader != before.leader || !removed.is_empty() && !self.without(Rule::RemovalEpoch) {
            (controller.leader, controller.leader_epoch) = (leader, before.leader_epoch + 1);
        }
        controller.partition_epoch += 1;
        Some(next)
    }
}

/// isr/reassign/7: a broker learns that it is no replica. If it is added again first, it keeps its log.
pub(super) fn delete_replica(state: &State, id: BrokerId) -> Option<State> {
    require(state.brokers[id].is_up() && state.controller.unassigned.contains(&id))?;
    let mut next = state.clone();
    let broker = &mut next.brokers[id];
    (broker.role, broker.log, broker.high_watermark) = (Role::Unattached, List::new(), 0);
    broker.followers.clear();
    Some(next)
}

/// isr/safety/12: only crashes leave fewer than `min.insync.replicas` replicas in the ISR and the ELR.
pub(super) fn enough_candidates(_: &Isr, state: &State) -> bool {
    let Controller { isr, elr, unassigned, min_isr, .. } = &state.controller;
    let candidates = &(isr | elr) - unassigned;
    let counts = |id: &BrokerId| candidates.contains(id) || state.brokers[*id].unclean;
    (0..state.brokers.len()).filter(counts).count() >= *min_isr
}
