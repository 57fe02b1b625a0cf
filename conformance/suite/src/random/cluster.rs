//! The actions that random cluster schedules are drawn from.
//!
//! The cluster has three brokers that are also controllers, and a topic on all of them that must not lose any
//! record acknowledged with acks=all. Faults are limited to what that guarantee allows. Processes may be
//! killed, paused and cut off freely, since written data survives. A machine fails only while all others are
//! up, and the next one only after all replicas were back in sync.
//!
//! At the end, all faults are repaired and every acknowledged record is read back.

use std::collections::{BTreeSet, VecDeque};

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof};

use super::draw::{Pick, one, other_than};
use crate::explore::cluster::steps::{TOPIC, cut, elect};
use crate::play::Situation;
use crate::scenario::shorthand::{isolate, resume, start};
use crate::scenario::{
    Expectation, ExpectedOutcome, Member, NodeRef, OfTopic, PartitionExpectation, Produce, Scenario, Step,
};
use crate::targets::Capability;
use crate::targets::cluster::{Acks, Election, Topic};

/// Maximum number of draws in a schedule.
pub const LENGTH_MAX: usize = 20;

/// A randomly drawn action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Draw {
    /// Heals all links, or those of one node.
    Heal(Option<Pick>),
    /// Starts a node that is down.
    Start(Pick),
    /// Resumes a paused node.
    Resume(Pick),
    /// Sends this many records.
    Produce(u8, Acks),
    /// Repairs all faults and waits until all replicas are in sync.
    Mend,
    /// Elects the preferred leader.
    Elect,
    /// Kills a process.
    Kill(Pick),
    /// Kills the active controller's process.
    KillController,
    /// Stops a process gracefully.
    Stop(Pick),
    /// Crashes a machine.
    Crash(Pick),
    /// Pauses a process.
    Pause(Pick),
    /// Cuts a link in one direction.
    Cut(Pick, Pick),
    /// Cuts all links to and from a node.
    Isolate(Pick),
}

/// Returns a strategy for draws that the target supports.
pub fn draws(can: &BTreeSet<Capability>) -> impl Strategy<Value = Vec<Draw>> + use<> {
    let has = |one: Capability| can.contains(&one);
    let (pauses, stops, crashes) =
        (has(Capability::Pauses), has(Capability::GracefulStop), has(Capability::LostTails));
    let acks = prop_oneof![4 => Just(Acks::All), 1 => Just(Acks::Leader)];
    let act = prop_oneof![
        4 => proptest::option::of(any::<Pick>()).prop_map(Draw::Heal),
        6 => any::<Pick>().prop_map(Draw::Start),
        3 => any::<Pick>().prop_map(move |pick| if pauses { Draw::Resume(pick) } else { Draw::Start(pick) }),
        14 => (1..4_u8, acks).prop_map(|(count, acks)| Draw::Produce(count, acks)),
        2 => Just(Draw::Mend),
        2 => Just(Draw::Elect),
        4 => any::<Pick>().prop_map(Draw::Kill),
        2 => Just(Draw::KillController),
        2 => any::<Pick>().prop_map(move |pick| if stops { Draw::Stop(pick) } else { Draw::Kill(pick) }),
        2 => any::<Pick>().prop_map(move |pick| if crashes { Draw::Crash(pick) } else { Draw::Kill(pick) }),
        3 => any::<Pick>().prop_map(move |pick| if pauses { Draw::Pause(pick) } else { Draw::Isolate(pick) }),
        3 => any::<(Pick, Pick)>().prop_map(|(from, to)| Draw::Cut(from, to)),
        3 => any::<Pick>().prop_map(Draw::Isolate),
    ];
    vec(act, 4..=LENGTH_MAX)
}

/// Fills in a schedule's head.
pub(super) fn head(scenario: &mut Scenario) {
    scenario.cluster = (1..=3).map(Member).collect();
    let (name, replicas) = (TOPIC.to_owned(), scenario.cluster.clone());
    scenario.topics = vec![Topic { name, replicas, min_isr: 2, unclean: Some(false) }];
    scenario.within_seconds = Some(60);
}

/// Resolves draws into steps.
pub struct Resolver {
    draws: VecDeque<Draw>,
    more: VecDeque<Step>,
    /// Whether a machine has failed since all replicas were last in sync.
    crashed: bool,
    /// The number of records so far.
    records: u32,
}

impl Resolver {
    /// Creates a resolver for these draws.
    pub fn new(draws: &[Draw]) -> Self {
        Self { draws: draws.iter().copied().collect(), more: VecDeque::new(), crashed: false, records: 0 }
    }

    /// Returns the next step for the current situation, or `None` when the draws run out.
    pub fn next(&mut self, at: &Situation) -> Option<Step> {
        loop {
            if let Some(step) = self.more.pop_front() {
                return Some(step);
            }
            let draw = self.draws.pop_front()?;
            if let Some(step) = self.step(draw, at) {
                return Some(step);
            }
        }
    }

    fn step(&mut self, draw: Draw, at: &Situation) -> Option<Step> {
        let up = at.up();
        let node = |pick: Pick| one(&up, pick).map(NodeRef::Node);
        Some(match draw {
            Draw::Heal(_) if at.cut.is_empty() => return None,
            Draw::Heal(node) => {
                Step::Heal { node: node.and_then(|pick| one(&at.members, pick)).map(NodeRef::Node) }
            }
            Draw::Start(pick) => start(one(&at.down, pick)?),
            Draw::Resume(pick) => resume(one(&at.paused, pick)?),
            Draw::Produce(count, acks) => {
                let values = (0..count).map(|_| {
                    self.records += 1;
                    format!("x{}", self.records)
                });
                let (topic, values) = (TOPIC.to_owned(), values.collect());
                Step::Produce(Produce { topic, to: None, acks, values, fate: ExpectedOutcome::Anyhow })
            }
            Draw::Mend => {
                self.repair(at);
                return self.more.pop_front();
            }
            Draw::Elect => elect(Election::Preferred),
            Draw::Kill(pick) => Step::Kill { node: node(pick)? },
            // Without an active controller, the step would wait a long time for nothing.
            Draw::KillController if up.len() < 2 || !at.cut.is_empty() => return None,
            Draw::KillController => Step::Kill { node: NodeRef::Controller },
            Draw::Stop(pick) => Step::Stop { node: node(pick)? },
            Draw::Crash(_) if self.crashed || up.len() < at.members.len() => return None,
            Draw::Crash(pick) => {
                self.crashed = true;
                Step::Crash { node: node(pick)? }
            }
            Draw::Pause(pick) => Step::Pause { node: node(pick)? },
            Draw::Cut(from, to) => {
                let from = one(&at.members, from)?;
                cut(from, other_than(from, &at.members, to)?)
            }
            Draw::Isolate(pick) => isolate(one(&at.members, pick)?),
        })
    }

    /// Queues steps that repair all faults and wait until all replicas are in sync.
    fn repair(&mut self, at: &Situation) {
        if !at.cut.is_empty() {
            self.more.push_back(Step::Heal { node: None });
        }
        self.more.extend(at.paused.iter().copied().map(resume));
        self.more.extend(at.down.iter().copied().map(start));
        let expectation = PartitionExpectation::Isr(at.members.clone());
        let of = OfTopic { topic: TOPIC.to_owned(), sight: expectation, at: None, for_seconds: None };
        self.more.push_back(Step::Expect(Expectation::Topic(of)));
        self.crashed = false;
    }
}
