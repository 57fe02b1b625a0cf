//! The [abstraction](crate::check::Spec::abstraction) of a state. Each function argues why it loses no violation.

use super::ZkController;
use super::rules::PartitionWrite;
use super::state::{Partition, PartitionState, Phase, Request, RequestState, State};
use crate::coordination::{Link, SessionOwner};

impl ZkController {
    pub(super) fn abstract_state(&self, state: &mut State) {
        self.end_race(state);
        for partition in 0..usize::from(self.bounds.partitions) {
            let tree = state.partitions[partition].unpack();
            for (broker, at) in state.brokers.iter_mut().zip(0..) {
                broker.role[partition] =
                    Partition::pack(self.as_read(broker.role[partition].unpack(), at, tree));
            }
        }
        for slot in &mut state.requests {
            if let Some(request) = slot.unpack() {
                let tree = state.partitions[usize::from(request.partition)].unpack();
                // No step reads the sender.
                let state = self.as_read(request.state, request.to, tree);
                *slot = Request::pack(RequestState { from: request.to, state, ..request });
            }
        }
        state.requests.sort_unstable();
    }

    /// What `broker` reads of a partition's state: the leader epoch, whether it leads, and the rest only to shrink the ISR.
    /// Versions only grow, so a shrink that is impossible stays so.
    fn as_read(&self, role: PartitionState, broker: u8, tree: PartitionState) -> PartitionState {
        let leads = role.leader == broker + 1;
        if leads
            && (role.version == tree.version || self.rules.isr_write == PartitionWrite::Unconditional)
            && tree.version.saturating_sub(tree.epoch) < self.bounds.shrinks
        {
            return role;
        }
        PartitionState { leader: if leads { role.leader } else { 0 }, epoch: role.epoch, isr: 0, version: 0 }
    }

    /// Merges the phases of brokers that have lost the race, which no other broker and no invariant reads.
    ///
    /// If `/controller` cannot be won again, they all end up watching it.
    fn end_race(&self, state: &mut State) {
        let node = state.controller;
        let is_kept = state.faults >= self.bounds.faults
            && node.tie() == SessionOwner::Present
            && node.client().is_some_and(|owner| state.brokers[usize::from(owner)].link == Link::UP);
        if !is_kept && state.wins < self.bounds.epochs {
            return;
        }
        for (broker, at) in state.brokers.iter_mut().zip(0..self.bounds.brokers) {
            if matches!(broker.phase, Phase::STANDBY | Phase::BEATEN | Phase::WOKEN) && !node.made_by(at) {
                broker.phase = Phase::WATCHING;
            }
        }
    }
}
