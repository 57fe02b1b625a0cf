//! Decides which steps are currently possible and within the fault assumptions of `specs/isr.md`.
//!
//! Every step of a job passes through here, so spliced and shrunk schedules respect the assumptions too.

use std::collections::BTreeMap;

use crate::scenario::MIN_ISR;

use super::topic::TopicState;
use crate::scenario::{Kind, Member, NodeRef, Step};
use crate::targets::cluster::Election;

/// What a replica lost in an unclean shutdown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Damage {
    Process,
    Tail,
    Disk,
}

#[derive(Default)]
pub(super) struct Assumptions {
    /// The value set by a step, if any.
    pub(super) min_isr: Option<usize>,
    /// Replicas that shut down uncleanly and are not back in the ISR, and whether each has been seen outside
    /// it.
    damaged: BTreeMap<Member, (Damage, bool)>,
    /// Whether a broker may receive metadata late even though no link is cut.
    delays_metadata: bool,
    /// Whether nodes run in real time. Without a controller, Kafka's controlled shutdown blocks for minutes.
    real_time: bool,
    created: Vec<String>,
    /// Brokers whose registration may be held, and whether each has stopped since.
    registering: BTreeMap<Member, bool>,
}

fn damage(step: &Step) -> Option<(Member, Damage)> {
    match step {
        Step::Kill { node } => Some((node.member()?, Damage::Process)),
        Step::Crash { node } => Some((node.member()?, Damage::Tail)),
        Step::Wipe { node } => Some((node.member()?, Damage::Disk)),
        _ => None,
    }
}

impl Assumptions {
    pub(super) fn new(real_time: bool) -> Self {
        Self { real_time, ..Self::default() }
    }

    pub(super) fn observe(&mut self, at: &TopicState<'_>) {
        self.damaged.retain(|node, _| at.topic.replicas.contains(node));
        if self.damaged.is_empty() || !at.is_agreed() {
            return;
        }
        let leader = at.newest.leader.and_then(|leader| at.offsets(leader));
        self.damaged.retain(|node, (_, left)| {
            let member = at.newest.isr.contains(node);
            *left |= !member;
            let caught_up = at.offsets(*node).zip(leader).is_some_and(|(own, leader)| own.1 >= leader.1);
            !(*left && member && caught_up)
        });
    }

    pub(super) fn allow(&self, at: &TopicState<'_>, step: &Step) -> bool {
        let view = at.view;
        if let Some((node, damage)) = damage(step) {
            return !view.down.contains(&node) && self.tolerates(at, node, damage);
        }
        match step {
            Step::Stop { .. } if self.real_time && !at.reaches_quorum() => false,
            Step::Stop { node: NodeRef::Node(node) } | Step::Pause { node: NodeRef::Node(node) } => {
                at.runs(*node)
            }
            Step::Start { node: NodeRef::Node(node) } => view.down.contains(node),
            Step::Resume { node: NodeRef::Node(node) } => view.paused.contains(node),
            Step::Cut { from: NodeRef::Node(from), to: NodeRef::Node(to) } => {
                from != to && !view.cut.contains(&(*from, *to))
            }
            Step::Heal { .. } => !view.cut.is_empty(),
            Step::Hold(selector) | Step::Copy(selector) => selector.from != selector.to,
            // To the controller, a dead process's registration looks like another unclean restart.
            Step::Deliver(selector)
                if selector.kind == Kind::Registration
                    && self.registering.get(&selector.from) == Some(&true) =>
            {
                false
            }
            Step::Deliver(selector) => at.held.contains(selector) && at.runs(selector.to),
            Step::Drop(selector) => at.held.contains(selector),
            Step::Produce(produce) => {
                let receiver = produce.to.map_or(at.newest.leader, NodeRef::member);
                view.topics.contains_key(&produce.topic) && receiver.is_some_and(|node| at.runs(node))
            }
            Step::Elect { topic, election, .. } => {
                view.topics.contains_key(topic) && (*election == Election::Preferred || at.may_lose())
            }
            Step::Create(topic) => {
                !self.created.contains(&topic.name) && view.cut.is_empty() && at.is_agreed()
            }
            // A change clears the ELR and reaches the leader after the controller, so it is safe only while
            // the partition is quiet.
            Step::Configure { key, value, .. } if key == MIN_ISR => {
                let size = value.parse().unwrap_or(usize::MAX).min(at.topic.replicas.len());
                let is_fault_free = view.cut.is_empty() && self.damaged.is_empty() && !self.delays_metadata;
                let isr = &at.newest.isr;
                is_fault_free && at.is_agreed() && isr.len() >= size && isr.iter().all(|node| at.runs(*node))
            }
            Step::Configure { .. } => view.cut.is_empty() && at.is_agreed(),
            _ => true,
        }
    }

    /// Any number of processes may die. Once data is lost, fewer than `min.insync.replicas` replicas may have
    /// any kind of damage.
    fn tolerates(&self, at: &TopicState<'_>, node: Member, damage: Damage) -> bool {
        if damage == Damage::Disk
            && (at.is_controller(node) || at.newest.isr.len() < at.min_isr || at.may_lose())
        {
            return false;
        }
        let worst = self.damaged.values().map(|(damage, _)| *damage).fold(damage, Damage::max);
        let others = self.damaged.keys().filter(|other| **other != node).count();
        worst == Damage::Process
            || at.may_lose()
            || others + 1 < at.min_isr
            || !at.topic.replicas.contains(&node)
    }

    pub(super) fn take(&mut self, step: &Step) {
        if let Some((node, damage)) = damage(step) {
            let worst = self.damaged.get(&node).map_or(damage, |(earlier, _)| damage.max(*earlier));
            self.damaged.insert(node, (worst, false));
            self.registering.entry(node).and_modify(|ended| *ended = true);
        }
        match step {
            Step::Stop { node: NodeRef::Node(node) } => {
                self.registering.entry(*node).and_modify(|ended| *ended = true);
            }
            Step::Hold(selector) | Step::Copy(selector) if selector.kind == Kind::Registration => {
                self.registering.entry(selector.from).or_default();
            }
            Step::Hold(selector) => {
                self.delays_metadata |= matches!(selector.kind, Kind::Metadata | Kind::MetadataAnswer)
            }
            Step::Create(topic) => self.created.push(topic.name.clone()),
            Step::Configure { key, value, .. } if key == MIN_ISR => self.min_isr = value.parse().ok(),
            _ => {}
        }
    }
}
