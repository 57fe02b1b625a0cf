//! Search moves. A move is a few steps that trigger one of the model's actions in a free-running cluster.

use crate::scenario::{MIN_ISR, UNCLEAN_ELECTION};
use fastrand::Rng;

use super::class::Role;
use super::steps::{cut, elect, produce};
use super::topic::TopicState;
use crate::scenario::shorthand::{isolate, revive};
use crate::scenario::{Base, Kind, Member, MessageSelector, NodeRef, ProbeStep, Step, Term};
use crate::targets::cluster::{Acks, Election, Topic};
use crate::targets::probe::{ProbeRequest, ProbeResponse};

/// The steps that the exhaustive search tries.
pub(super) fn basic(at: &TopicState<'_>) -> Vec<Step> {
    let mut steps = vec![Step::Settle, Step::Heal { node: None }, produce(None, Acks::Leader, 1)];
    if at.newest.leader != at.topic.replicas.first().copied() {
        steps.push(elect(Election::Preferred));
    }
    for node in at.topic.replicas.iter().copied().map(NodeRef::Node) {
        steps.extend([
            Step::Stop { node },
            Step::Kill { node },
            Step::Start { node },
            Step::Isolate { node },
        ]);
    }
    steps
}

pub(super) struct Moves<'a> {
    pub(super) at: &'a TopicState<'a>,
    pub(super) rng: &'a mut Rng,
}

type Move = Option<Vec<Step>>;

impl Moves<'_> {
    /// Picks a random move that applies in the current state.
    pub(super) fn choose(&mut self) -> Vec<Step> {
        loop {
            let stuck = !self.at.newest.leader.is_some_and(|leader| self.at.runs(leader));
            let chosen = match self.rng.u8(..if stuck { 140 } else { 100 }) {
                0..16 => self.write(),
                16..21 => Some(vec![Step::Settle]),
                21..31 => self.end(),
                31..38 => self.starve(),
                38..44 => self.fence(),
                44..52 => self.replace_leader(),
                52..59 => self.delay(),
                59..64 => self.delay_proposal(),
                64..76 => self.release(),
                76..79 => self.fail_controller(),
                79..87 => self.administer(),
                _ => self.repair(),
            };
            if let Some(steps) = chosen {
                return steps;
            }
        }
    }

    fn replica(&mut self, fits: impl Fn(&TopicState<'_>, Member) -> bool) -> Option<Member> {
        let fitting = self.at.topic.replicas.iter().copied().filter(|node| fits(self.at, *node));
        self.rng.choice(fitting.collect::<Vec<_>>())
    }

    fn running(&mut self) -> Option<Member> {
        self.replica(|at, node| at.runs(node))
    }

    /// Picks a replica that believes it is the leader.
    fn leader(&mut self) -> Option<Member> {
        self.replica(|at, node| matches!(at.role(node), Role::Leader | Role::Deposed))
    }

    /// Picks a leader and another replica.
    fn pair(&mut self) -> Option<(Member, Member)> {
        let leader = self.leader()?;
        Some((leader, self.replica(|_, node| node != leader)?))
    }

    fn mostly_settled(&mut self, mut steps: Vec<Step>) -> Move {
        steps.extend((self.rng.u8(..4) > 0).then_some(Step::Settle));
        Some(steps)
    }

    fn write(&mut self) -> Move {
        let to = if self.rng.u8(..10) == 0 { self.running() } else { self.leader() }?;
        let acks =
            self.rng.choice([Acks::All, Acks::All, Acks::Leader, Acks::Leader, Acks::Leader, Acks::None])?;
        Some(vec![produce(Some(to), acks, 1)])
    }

    fn ending(&mut self, node: Member) -> Step {
        let node = node.into();
        match self.rng.u8(..12) {
            0..5 => Step::Stop { node },
            5..8 => Step::Kill { node },
            8..11 => Step::Crash { node },
            _ => Step::Wipe { node },
        }
    }

    fn end(&mut self) -> Move {
        let node = self.running()?;
        let mut steps = vec![self.ending(node)];
        if self.rng.bool() {
            steps.push(Step::Start { node: node.into() });
        } else if matches!(steps[0], Step::Stop { .. }) {
            return Some(steps);
        }
        self.mostly_settled(steps)
    }

    /// Cuts the link from one replica to another.
    fn starve(&mut self) -> Move {
        let from = self.replica(|_, _| true)?;
        let mut steps = vec![cut(from, self.replica(|_, node| node != from)?)];
        steps.extend(self.write().into_iter().flatten());
        Some(steps)
    }

    /// Disconnects a broker from the controller.
    fn fence(&mut self) -> Move {
        let (node, controller) = (self.running()?, self.at.controller);
        let steps = match self.rng.u8(..6) {
            0 => vec![Step::Pause { node: node.into() }],
            1 => vec![isolate(node)],
            // Its heartbeats still arrive, but it learns nothing.
            2 | 3 => return Some(vec![cut(controller, node)]),
            _ => vec![cut(node, controller)],
        };
        self.mostly_settled(steps)
    }

    /// Replaces the leader right after a write that a follower may lack, or not know is committed.
    fn replace_leader(&mut self) -> Move {
        let (leader, follower) = self.pair()?;
        let mut steps = match self.rng.bool() {
            true => vec![cut(leader, follower), produce(Some(leader), Acks::Leader, 1)],
            false => vec![produce(Some(leader), Acks::All, 1), cut(leader, follower)],
        };
        match self.rng.u8(..5) {
            0 => steps.extend([cut(leader, self.at.controller), Step::Settle]),
            1 | 2 if self.at.topic.replicas.first() != Some(&leader) => {
                steps.push(elect(Election::Preferred))
            }
            _ => steps.push(Step::Stop { node: leader.into() }),
        }
        steps.extend(self.rng.bool().then(|| produce(None, Acks::Leader, 1)));
        Some(steps)
    }

    /// Holds a message, possibly with its retries, or keeps a copy of it.
    fn catch(&mut self, [request, answer]: [Kind; 2], from: Member, to: Member) -> Vec<Step> {
        let selector = match self.rng.u8(..5) {
            0..3 => MessageSelector { kind: request, from, to },
            _ => MessageSelector { kind: answer, from: to, to: from },
        };
        match self.rng.usize(..4) {
            0 => vec![Step::Copy(selector)],
            count => vec![Step::Hold(selector); count],
        }
    }

    fn delay(&mut self) -> Move {
        let (leader, follower) = self.pair()?;
        let (broker, controller) = (self.replica(|_, _| true)?, self.at.controller);
        let (kinds, from, to) = match self.rng.u8(..8) {
            0 => ([Kind::Heartbeat, Kind::HeartbeatAnswer], broker, controller),
            1 => ([Kind::Registration, Kind::RegistrationAnswer], broker, controller),
            2 | 3 => ([Kind::Metadata, Kind::MetadataAnswer], broker, controller),
            _ => ([Kind::Fetch, Kind::FetchAnswer], follower, leader),
        };
        let mut steps = self.catch(kinds, from, to);
        if kinds[0] == Kind::Registration || self.rng.u8(..4) == 0 {
            steps.insert(0, self.ending(from));
        }
        steps.extend((kinds[0] == Kind::Fetch).then(|| produce(Some(leader), Acks::Leader, 1)));
        steps.push(Step::Start { node: from.into() });
        self.mostly_settled(steps)
    }

    /// Prompts a leader to change the ISR and delays its proposal. The follower may suffer a fault in the
    /// meantime.
    fn delay_proposal(&mut self) -> Move {
        let ((leader, follower), controller) = (self.pair()?, self.at.controller);
        let (node, write) = (follower.into(), produce(Some(leader), Acks::Leader, 1));
        let mut steps = self.catch([Kind::AlterPartition, Kind::AlterPartitionAnswer], leader, controller);
        steps.extend(match (self.at.newest.isr.contains(&follower), self.rng.u8(..3)) {
            (true, 0) => vec![cut(follower, leader), write.clone()],
            (true, _) => vec![Step::Stop { node }, Step::Start { node }],
            (false, _) => vec![Step::Heal { node: Some(node) }, Step::Resume { node }, Step::Start { node }],
        });
        steps.push(Step::Settle);
        steps.extend(self.rng.bool().then(|| cut(controller, leader)));
        match self.rng.u8(..5) {
            0 => steps.extend([self.ending(follower), Step::Settle]),
            1 => steps.extend([self.ending(follower), Step::Start { node }, Step::Settle]),
            2 => steps.extend([cut(leader, follower), write]),
            _ => {}
        }
        Some(steps)
    }

    fn release(&mut self) -> Move {
        let selector = *self.rng.choice(self.at.held)?;
        Some(vec![if self.rng.u8(..8) == 0 { Step::Drop(selector) } else { Step::Deliver(selector) }])
    }

    /// Fails the controller, and possibly some brokers.
    fn fail_controller(&mut self) -> Move {
        let node = self.at.controller.into();
        let mut steps = Vec::new();
        for _ in 0..self.rng.u8(..4) {
            steps.push(Step::Kill { node: self.running()?.into() });
        }
        steps.extend(match self.rng.u8(..5) {
            0 => [Step::Isolate { node }, Step::Settle, Step::Heal { node: Some(node) }],
            1 => [Step::Pause { node }, Step::Settle, Step::Resume { node }],
            _ => [self.ending(self.at.controller), Step::Start { node }, Step::Settle],
        });
        self.mostly_settled(steps)
    }

    fn administer(&mut self) -> Move {
        let (at, topic) = (self.at, self.at.topic.name.clone());
        let set = |key: &str, value| Step::Configure {
            topic: topic.clone(),
            key: key.to_owned(),
            value,
            refused: None,
        };
        Some(vec![match self.rng.u8(..if at.may_lose() { 16 } else { 7 }) {
            0..4 => elect(Election::Preferred),
            4 | 5 => set(MIN_ISR, self.rng.usize(1..=at.topic.replicas.len() + 1).to_string()),
            6 => {
                let mut replicas = at.head.cluster.clone();
                self.rng.shuffle(&mut replicas);
                Step::Create(Topic { name: "u".to_owned(), replicas, min_isr: 1, unclean: Some(false) })
            }
            7 => set(UNCLEAN_ELECTION, self.rng.bool().to_string()),
            8..11 => elect(Election::Unclean),
            _ => {
                let node = if self.rng.u8(..6) == 0 { self.running() } else { self.leader() }?;
                let before = Term { base: Base::End, plus: -self.rng.i64(0..=1) };
                let question = ProbeRequest::DeleteRecords { topic, before };
                Step::Ask(Box::new(ProbeStep { node: node.into(), question, answer: ProbeResponse::Done }))
            }
        }])
    }

    /// Repairs one fault, or all of them.
    fn repair(&mut self) -> Move {
        let view = self.at.view;
        let mut steps = revive(&view.down, &view.paused);
        if let Some((from, _)) = self.rng.choice(&view.cut) {
            steps.push(Step::Heal { node: self.rng.bool().then_some((*from).into()) });
        }
        let one = self.rng.choice(&steps)?.clone();
        let steps = if self.rng.u8(..3) == 0 { steps } else { vec![one] };
        self.mostly_settled(steps)
    }
}
