//! The message-level quorum search. `live` has the search for libraries that run their own timers.

mod coverage;
pub(super) mod live;
mod moves;
mod races;

use std::collections::BTreeSet;

use fastrand::Rng;

use super::domain::{Domain, Extend, Job, Run, UNCHECKED, scenario};
use super::voters;
use crate::play::{RECOVERY, Session, Verdict};
use crate::scenario::shorthand::{append, isolate};
use crate::scenario::{Judge, Kind, Member, MessageSelector, Scenario, Step};
use crate::targets::{Builder, Capability};
use coverage::Coverage;
use moves::{StepGenerator, leads};

/// The reference takes a snapshot after this many bytes of log.
const SNAPSHOTS: &str = "metadata.log.max.record.bytes.between.snapshots";

/// The search domain for quorums.
#[derive(Debug, Clone, Copy)]
pub struct Quorums;

/// Returns the head for a quorum of this size, checked only by invariants.
pub fn head(voters: u8, pre_vote: Option<bool>) -> Scenario {
    Scenario {
        title: format!("A schedule for a quorum of {voters}"),
        quorum: (1..=voters).map(Member).collect(),
        pre_vote,
        judge: Judge::Invariants,
        ..Scenario::default()
    }
}

/// More records than the usual in-flight window of 256 messages.
const LONG_LOG: usize = 280;

/// One long schedule. One follower's window fills with lost messages, while the other's is reused many times.
/// Then all nodes must recover.
pub(super) fn long_schedule() -> Job {
    let [leader, steady, absent] = [1, 2, 3].map(Member);
    let mut steps = vec![Step::Campaign { node: leader, loses: false }, Step::Settle, isolate(absent)];
    for _ in 0..LONG_LOG / 20 {
        steps.extend(std::iter::repeat_n(append(leader), 20));
        steps.push(Step::Exchange { one: leader, other: steady });
    }
    Job::of(&scenario(&Scenario { clauses: vec![RECOVERY.to_owned()], ..head(3, None) }, &steps))
}

impl Domain for Quorums {
    fn heads(&self, can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability> {
        use Capability as C;
        if let Some(missing) = [C::Quorum, C::Timers, C::Messages].into_iter().find(|one| !can.contains(one))
        {
            return Err(missing);
        }
        let chooses = can.contains(&C::PreVote) && can.contains(&C::NoPreVote);
        let modes: &[Option<bool>] = if chooses { &[Some(false), Some(true)] } else { &[None] };
        let led = [Step::Campaign { node: Member(1), loses: false }, Step::Settle];
        let mut heads = Vec::new();
        for voters in [3, 4, 2, 5, 1] {
            for mode in modes {
                let plain = head(voters, *mode);
                let mut recovers = Scenario { clauses: vec![RECOVERY.to_owned()], ..plain.clone() };
                heads.push(recovers.clone());
                if voters >= 3 {
                    heads.extend([scenario(&plain, &led), plain]);
                }
                if voters == 3 && can.contains(&C::Probes) {
                    let bytes = if *mode == Some(true) { "200" } else { "1" };
                    recovers.config.insert(SNAPSHOTS.to_owned(), bytes.to_owned());
                    heads.push(recovers);
                }
            }
        }
        Ok(heads)
    }

    fn default_runs(&self) -> usize {
        2000
    }

    fn run(&self, job: &Job, builder: &mut dyn Builder, seed: u64) -> Run {
        if job.head.is_live() {
            return live::run(job, builder, seed);
        }
        let session = match Session::open(&job.given(), builder, seed) {
            Ok(session) => session,
            // A replay checks the initial state only after a step.
            Err(verdict) => return Run { steps: vec![Step::Heal { node: None }], ..Run::empty(verdict) },
        };
        let mut play = Play { session, coverage: Coverage::default(), steps: Vec::new(), won: Vec::new() };
        let played = play.all(job);
        let Play { mut session, coverage, mut steps, won } = play;
        let next = if job.extend == Extend::No { moves::all(&session) } else { Vec::new() };
        let (verdict, unchecked) = match played.and_then(|()| session.finish()) {
            Ok(unchecked) => (Verdict::Pass, unchecked),
            Err(verdict) => (verdict, None),
        };
        // The search uses `loses` to mean a single round, whoever wins. People read failures, so those must
        // show the real outcome.
        for place in won {
            if let (Verdict::Fail(_), Step::Campaign { loses, .. }) = (&verdict, &mut steps[place]) {
                *loses = false;
            }
        }
        let has_committed =
            |node: &Member| session.judge().state(*node).is_some_and(|state| state.has_committed_value());
        let committed = session.members().iter().any(has_committed);
        let Coverage { states, mut classes } = coverage;
        classes.extend(unchecked.map(|why| (format!("{UNCHECKED}{why}"), steps.len())));
        Run { verdict, steps, states, classes, next, committed, scenes: Vec::new() }
    }
}

struct Play {
    session: Session,
    coverage: Coverage,
    steps: Vec<Step>,
    /// Step indices of the campaigns that were won.
    won: Vec<usize>,
}

impl Play {
    fn all(&mut self, job: &Job) -> Result<(), Verdict> {
        job.before.iter().try_for_each(|step| self.take(step.clone()))?;
        if job.head.is_dynamic() {
            self.move_voters(job)?;
        } else {
            self.follow(StepGenerator::new(job.seed, job.extend))?;
        }
        job.after.iter().try_for_each(|step| self.take(step.clone()))
    }

    fn follow(&mut self, mut generator: StepGenerator) -> Result<(), Verdict> {
        while let Some(step) = generator.next(&self.session) {
            self.take(step)?;
        }
        Ok(())
    }

    /// Plays voter change moves, interleaved with single-message faults.
    fn move_voters(&mut self, job: &Job) -> Result<(), Verdict> {
        let mut rng = Rng::with_seed(job.seed);
        let moves = match job.extend {
            Extend::No => 0,
            Extend::Little => rng.u32(1..=3),
            Extend::Much => rng.u32(3..=14),
        };
        for _ in 0..moves {
            if rng.u8(..6) == 0 {
                self.follow(StepGenerator::new(rng.u64(..), Extend::Little))?;
            } else {
                voters::next_move(&self.session, &mut rng)
                    .into_iter()
                    .try_for_each(|step| self.take(step))?;
            }
        }
        Ok(())
    }

    fn take(&mut self, mut step: Step) -> Result<(), Verdict> {
        if !self.may_have_effect(&step) {
            return Ok(());
        }
        // Spliced schedules would repeat values.
        if let Step::Append { value, .. } = &mut step {
            let earlier = self.steps.iter().filter(|step| matches!(step, Step::Append { .. })).count();
            *value = format!("x{}", earlier + 1);
        }
        let taken = self.session.take(&step);
        if matches!(step, Step::Campaign { node, .. } if self.session.was_seen_leading(node)) {
            self.won.push(self.steps.len());
        }
        self.steps.push(step);
        self.coverage.note(&mut self.session, self.steps.len());
        taken
    }

    fn may_have_effect(&self, step: &Step) -> bool {
        let (session, judge) = (&self.session, self.session.judge());
        match step {
            // A flush comes first, and may release the message.
            Step::Deliver(selector) | Step::Drop(selector) => session
                .in_flight()
                .iter()
                .any(|one| one.selector == *selector || one.selector.kind == Kind::Flush && !one.held),
            Step::Expire { node } | Step::Campaign { node, .. } => {
                !session.is_down(*node) && (!leads(session, *node) || judge.can(Capability::CheckQuorum))
            }
            Step::Append { node, .. } | Step::Resign { node } => {
                !session.is_down(*node) && leads(session, *node)
            }
            Step::Start { node } => node.member().is_some_and(|node| session.is_down(node)),
            // Forging a response from a node that is not the leader would be invalid.
            Step::Forge { leader, follower, .. } => {
                let fetch = MessageSelector { kind: Kind::Position, from: *follower, to: *leader };
                let mut fetches =
                    session.in_flight().into_iter().filter(|one| one.selector == fetch).peekable();
                fetches.peek().is_some() && fetches.all(|one| judge.is_to_leader(one.id))
            }
            Step::Heal { .. } => session.has_cuts(),
            // A voter that comes back blank under its old identity may vote twice, through no fault of its own.
            Step::Wipe { .. } => judge.can(Capability::DirectoryIds),
            _ => true,
        }
    }
}
