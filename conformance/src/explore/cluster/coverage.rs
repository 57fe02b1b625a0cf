//! The abstract states and transition classes that a schedule reaches.

use std::collections::BTreeMap;

use super::class::{Class, Standing};
use super::picture::Picture;
use crate::explore::domain::hash;
use crate::scenario::{Step, Who};

#[derive(Default)]
pub(super) struct Coverage {
    states: Vec<(u64, usize)>,
    classes: BTreeMap<String, usize>,
    /// Each replica's standing when last observed.
    standings: Vec<Standing>,
    epoch: u64,
}

impl Coverage {
    /// Returns the states and classes, each with the number of steps needed to reach it.
    pub(super) fn reached(self) -> (Vec<(u64, usize)>, BTreeMap<String, usize>) {
        (self.states, self.classes)
    }

    fn note(&mut self, class: &impl ToString, steps: usize) {
        self.classes.entry(class.to_string()).or_insert(steps);
    }

    /// Records the state after `steps` steps. `transitions` are the classes reported by the target itself.
    pub(super) fn observe(&mut self, at: &Picture<'_>, transitions: &[String], steps: usize) {
        for class in transitions {
            self.note(class, steps);
        }
        let state = abstract_state(at);
        if self.states.iter().all(|(known, _)| *known != state) {
            self.states.push((state, steps));
        }
        // While the controller is unavailable, the newest visible state may be stale.
        if at.known(at.controller).is_none() || at.newest.leader_epoch < self.epoch {
            return;
        }
        let now: Vec<Standing> = at.topic.replicas.iter().map(|node| at.standing(*node)).collect();
        for (from, &to) in std::mem::take(&mut self.standings).into_iter().zip(&now) {
            if from != to {
                self.note(&Class::Move { from, to, size: at.newest.isr.len().cmp(&at.min_isr) }, steps);
            }
        }
        (self.standings, self.epoch) = (now, at.newest.leader_epoch);
    }

    /// Records the step about to be played, which is step number `steps`.
    pub(super) fn take(&mut self, at: &Picture<'_>, step: &Step, steps: usize) {
        if let Some(class) = class_of(at, step) {
            self.note(&class, steps);
        }
    }
}

fn class_of(at: &Picture<'_>, step: &Step) -> Option<Class> {
    let replica = |who: &Who| who.member().filter(|node| at.topic.replicas.contains(node));
    match step {
        Step::Produce(produce) => {
            let node = produce.to.as_ref().map_or(at.newest.leader, replica)?;
            Some(Class::Produce { role: at.role(node), size: at.known(node)?.isr.len().cmp(&at.min_isr) })
        }
        Step::Kill { node } | Step::Crash { node } | Step::Stop { node } => {
            let (node, clean) = (replica(node)?, matches!(step, Step::Stop { .. }));
            let (committed, end) = at.offsets(node)?;
            Some(Class::End { standing: at.standing(node), clean, uncommitted: committed < end })
        }
        Step::Start { node } => {
            Some(Class::Start { standing: at.standing(replica(node)?), led: at.newest.leader.is_some() })
        }
        _ => None,
    }
}

/// Hashes the model's state without numbers or ids: each replica relative to the leader, and whether a
/// message is delayed.
fn abstract_state(at: &Picture<'_>) -> u64 {
    let leader_end = at.newest.leader.and_then(|leader| at.offsets(leader)).map(|(_, end)| end);
    let replica = |&node| {
        let log =
            at.offsets(node).map(|(committed, end)| (committed < end, leader_end.map(|it| end.cmp(&it))));
        (at.standing(node), at.role(node), log)
    };
    let mut replicas: Vec<_> = at.topic.replicas.iter().map(replica).collect();
    replicas.sort_unstable();
    hash(&(replicas, at.min_isr, at.may_lose(), at.held.iter().map(|post| post.kind).min()))
}
