//! The abstract states and transition classes that a schedule reaches.

use super::class::{Class, ReplicaStatus};
use super::topic::TopicState;
use crate::explore::domain::{Run, hash};
use crate::scenario::{NodeRef, Step};

#[derive(Default)]
pub(super) struct Coverage {
    /// Each replica's standing when last observed.
    statuses: Vec<ReplicaStatus>,
    epoch: u64,
}

impl Coverage {
    /// Records the state after the steps of `run`. `transitions` are the classes reported by the target itself.
    pub(super) fn observe(&mut self, run: &mut Run, at: &TopicState<'_>, transitions: &[String]) {
        let steps = run.steps.len();
        transitions.iter().for_each(|class| run.reach_class(class, steps));
        run.reach_state(abstract_state(at), steps);
        // While the controller is unavailable, the newest visible state may be stale.
        if at.known(at.controller).is_none() || at.newest.leader_epoch < self.epoch {
            return;
        }
        let now: Vec<ReplicaStatus> = at.topic.replicas.iter().map(|node| at.replica_status(*node)).collect();
        for (from, &to) in std::mem::take(&mut self.statuses).into_iter().zip(&now) {
            if from != to {
                run.reach_class(Class::Move { from, to, size: at.newest.isr.len().cmp(&at.min_isr) }, steps);
            }
        }
        (self.statuses, self.epoch) = (now, at.newest.leader_epoch);
    }
}

/// The class of a step that is about to be played.
pub(super) fn class_of(at: &TopicState<'_>, step: &Step) -> Option<Class> {
    let replica = |who: &NodeRef| who.member().filter(|node| at.topic.replicas.contains(node));
    match step {
        Step::Produce(produce) => {
            let node = produce.to.as_ref().map_or(at.newest.leader, replica)?;
            Some(Class::Produce { role: at.role(node), size: at.known(node)?.isr.len().cmp(&at.min_isr) })
        }
        Step::Kill { node } | Step::Crash { node } | Step::Stop { node } => {
            let (node, clean) = (replica(node)?, matches!(step, Step::Stop { .. }));
            let (committed, end) = at.offsets(node)?;
            Some(Class::End { standing: at.replica_status(node), clean, uncommitted: committed < end })
        }
        Step::Start { node } => Some(Class::Start {
            standing: at.replica_status(replica(node)?),
            led: at.newest.leader.is_some(),
        }),
        _ => None,
    }
}

/// Hashes the model's state without numbers or ids: each replica relative to the leader, and whether a
/// message is delayed.
fn abstract_state(at: &TopicState<'_>) -> u64 {
    let leader_end = at.newest.leader.and_then(|leader| at.offsets(leader)).map(|(_, end)| end);
    let replica = |&node| {
        let log =
            at.offsets(node).map(|(committed, end)| (committed < end, leader_end.map(|it| end.cmp(&it))));
        (at.replica_status(node), at.role(node), log)
    };
    let mut replicas: Vec<_> = at.topic.replicas.iter().map(replica).collect();
    replicas.sort_unstable();
    hash(&(replicas, at.min_isr, at.may_lose(), at.held.iter().map(|selector| selector.kind).min()))
}
