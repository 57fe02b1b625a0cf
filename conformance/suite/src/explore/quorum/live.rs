//! Random fault schedules for a library that runs its own timers. The seed fixes the choices, not the library's timing.

use std::collections::BTreeSet;
use std::sync::Arc;

use fastrand::Rng;

use super::head;
use super::races::{RaceGenerator, separate};
use crate::explore::domain::{Extend, Job, Run, hash};
use crate::play::Verdict;
use crate::play::live::Player;
use crate::scenario::shorthand::{fail, revive};
use crate::scenario::{ExpectedOutcome, Line, Member, NodeRef, Produce, Scenario, Step};
use crate::targets::{Builder, Capability};

/// Enough consecutive records to make a library with a short log compact it.
const BURST: usize = 12;

pub(in crate::explore) fn heads() -> Vec<Scenario> {
    let mut heads = [3, 5].map(|voters| head(voters, None));
    heads.iter_mut().for_each(|head| head.needs.extend([Capability::Live]));
    heads.into()
}

/// Returns a random schedule for a library in simulated time. Each has its own seed, from which the adapter
/// may derive its settings.
pub(in crate::explore) fn simulated(rng: &mut Rng) -> Job {
    let mut head = head([1, 2, 3, 3, 3, 3, 4, 4, 4, 4, 5, 5][rng.usize(..12)], None);
    head.needs.insert(Capability::Live);
    head.config.insert(Scenario::SEED_OFFSET.to_owned(), rng.u32(..).to_string());
    Job { extend: Extend::Much, seed: rng.u64(..), ..Job::exactly(&Arc::new(head), Vec::new()) }
}

pub(super) fn run(job: &Job, builder: &mut dyn Builder, seed: u64) -> Run {
    let given = job.given();
    let mut player = match Player::open(&given, builder, seed) {
        Ok(player) => player,
        Err(verdict) => return Run::empty(verdict),
    };
    let mut run = Run { committed: true, ..Run::empty(Verdict::Pass) };
    let mut generator =
        StepGenerator { rng: Rng::with_seed(job.seed), can: builder.capabilities(), nodes: given.quorum };
    let moves = match job.extend {
        Extend::No => 0,
        Extend::Little => generator.rng.usize(2..=4),
        Extend::Much => generator.rng.usize(8..=14),
    };
    // Schedules are cheap in simulated time, so some do nothing but wait for a stall that the next election
    // would otherwise clear.
    let is_gentle = player.is_simulated() && generator.rng.u8(..4) == 0;
    // Not drawn from the mover's RNG, so that the other schedules are the same whether or not a target
    // supports these moves.
    let is_challenge = job.seed.is_multiple_of(3) && RaceGenerator::applies(&player, &generator.can);
    let mut play = || {
        take(&mut player, &mut run, job.before.clone())?;
        if is_challenge {
            let mut race_generator = RaceGenerator {
                rng: &mut generator.rng,
                can: &generator.can,
                nodes: generator.nodes.clone(),
            };
            for moves in
                [RaceGenerator::repair, RaceGenerator::challenge].into_iter().cycle().take(moves / 2 * 2)
            {
                let steps = moves(&mut race_generator, &player);
                take(&mut player, &mut run, steps)?;
            }
        } else {
            for _ in 0..if is_gentle { moves / 3 } else { moves } {
                let steps = if is_gentle {
                    generator.outage()
                } else {
                    [generator.fault(&player), generator.load()].concat()
                };
                take(&mut player, &mut run, steps)?;
            }
        }
        take(&mut player, &mut run, job.after.clone())?;
        player.finish().inspect_err(|_| player.record(None))
    };
    run.verdict = play().err().unwrap_or(Verdict::Pass);
    run.scenes = player.scenes_of_failure(&run.verdict);
    run
}

fn take(player: &mut Player, run: &mut Run, steps: Vec<Step>) -> Result<(), Verdict> {
    for mut step in steps {
        // Rename the values, since spliced schedules would repeat them.
        if let Step::Produce(Produce { values, .. }) = &mut step {
            for (value, letter) in values.iter_mut().zip(('a'..='z').cycle()) {
                *value = format!("{letter}{}", run.steps.len() + 1);
            }
        }
        let line = Line { line: 0, step };
        let taken = player.take(&line);
        if taken != Ok(false) {
            player.record(Some(&line.step));
            run.steps.push(line.step);
            run.states.push((hash(&player.outline()), run.steps.len()));
        }
        taken?;
    }
    Ok(())
}

fn propose(count: usize, to: Option<NodeRef>, expected: ExpectedOutcome) -> Step {
    Step::Produce(Produce::proposal(to, vec![String::new(); count], expected))
}

struct StepGenerator {
    rng: Rng,
    can: BTreeSet<Capability>,
    nodes: Vec<Member>,
}

impl StepGenerator {
    /// Returns the client load between two faults. It is often empty, so that faults hit elections and
    /// catch-ups.
    fn load(&mut self) -> Vec<Step> {
        match self.rng.u8(..10) {
            0..3 => Vec::new(),
            3..6 => vec![propose(self.rng.usize(1..=3), None, ExpectedOutcome::Acknowledged)],
            6 => vec![propose(BURST, None, ExpectedOutcome::Acknowledged)],
            7 | 8 => vec![propose(self.rng.usize(1..=4), None, ExpectedOutcome::Anyhow)],
            _ => vec![Step::Settle],
        }
    }

    fn stop(&mut self, node: NodeRef) -> Step {
        fail(node, self.can.contains(&Capability::LostTails) && self.rng.bool())
    }

    /// One node misses some records, comes back, and must catch up before anything else happens.
    fn outage(&mut self) -> Vec<Step> {
        let node = NodeRef::Node(self.nodes[self.rng.usize(..self.nodes.len())]);
        let (fault, repair) = match self.rng.u8(..4) {
            0 if self.can.contains(&Capability::Pauses) => (Step::Pause { node }, Step::Resume { node }),
            0..3 if self.can.contains(&Capability::Links) => {
                (Step::Isolate { node }, Step::Heal { node: None })
            }
            _ if self.can.contains(&Capability::Processes) => (self.stop(node), Step::Start { node }),
            _ => return self.load(),
        };
        let records = propose(self.rng.usize(1..=BURST), None, ExpectedOutcome::Acknowledged);
        [vec![fault], self.load(), vec![records, repair, Step::Settle]].concat()
    }

    /// A paused follower is sent records that only it and the leader have, then the next leader's. It handles
    /// both before its next write.
    fn backlog(&mut self, leader: Member) -> Vec<Step> {
        let others: Vec<NodeRef> =
            self.nodes.iter().copied().filter(|node| *node != leader).map(NodeRef::Node).collect();
        let (leader, node) = (NodeRef::Node(leader), others[0]);
        let cuts = others[1..].iter().map(|to| Step::Cut { from: leader, to: *to }).collect();
        let mut phases =
            vec![vec![propose(self.rng.usize(1..=3), None, ExpectedOutcome::Acknowledged)], cuts];
        phases.extend(
            [(); 2].map(|()| vec![propose(self.rng.usize(1..=2), Some(leader), ExpectedOutcome::Anyhow)]),
        );
        phases.insert([0, 0, 3][self.rng.usize(..3)], vec![Step::Pause { node }]);
        let next = propose(1, None, ExpectedOutcome::Acknowledged);
        phases.push(vec![Step::Isolate { node: leader }, next, Step::Resume { node }, Step::Settle]);
        phases.concat()
    }

    /// Injects or repairs a fault. Without a majority, most moves are repairs.
    fn fault(&mut self, at: &Player) -> Vec<Step> {
        use Capability as C;
        self.rng.shuffle(&mut self.nodes);
        let nodes: Vec<NodeRef> = self.nodes.iter().copied().map(NodeRef::Node).collect();
        let [stops, links, pauses] = [C::Processes, C::Links, C::Pauses].map(|one| self.can.contains(&one));
        let cuts = links && nodes.len() > 1;
        if self.rng.u8(..10) < if at.majority().is_some() { 2 } else { 8 } {
            let repairs =
                revive(at.down(), at.paused()).into_iter().chain(cuts.then_some(Step::Heal { node: None }));
            return repairs.filter(|_| self.rng.u8(..5) > 0).collect();
        }
        // Electing a leader with two nodes missing takes five nodes.
        if let Some(leader) =
            at.leader().filter(|_| cuts && pauses && nodes.len() >= 5 && at.majority().is_some())
            && self.rng.u8(..4) == 0
        {
            return self.backlog(leader);
        }
        let (victim, again) =
            if self.rng.bool() { (NodeRef::Leader, NodeRef::Former) } else { (nodes[0], nodes[0]) };
        let stranded = propose(self.rng.usize(1..=3), Some(NodeRef::Former), ExpectedOutcome::Anyhow);
        for _ in 0..20 {
            return match self.rng.u8(..12) {
                0 | 1 if stops => vec![self.stop(victim)],
                2 | 3 if stops => vec![self.stop(victim), Step::Start { node: again }],
                4 if stops => {
                    let all: Vec<Step> = nodes.iter().map(|node| self.stop(*node)).collect();
                    let back = nodes.iter().take(self.rng.usize(nodes.len() / 2 + 1..=nodes.len()));
                    all.into_iter().chain(back.map(|node| Step::Start { node: *node })).collect()
                }
                5 if cuts => vec![Step::Isolate { node: victim }],
                // The isolated node returns just as the leader is cut off.
                6..9 if cuts => {
                    vec![Step::Heal { node: None }, Step::Isolate { node: NodeRef::Leader }, stranded]
                }
                9 if cuts => {
                    let (minority, rest) = self.nodes.split_at(nodes.len() / 2);
                    [vec![Step::Heal { node: None }], separate(minority, rest)].concat()
                }
                10 if cuts => vec![Step::Cut { from: nodes[0], to: nodes[1] }, Step::Settle],
                11 if pauses => vec![Step::Pause { node: victim }],
                _ => continue,
            };
        }
        Vec::new()
    }
}
