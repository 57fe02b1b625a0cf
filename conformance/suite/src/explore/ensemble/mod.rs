//! The ensemble search. `specs/search/ensembles.md` describes its moves, classes and judges.

pub mod clients;
mod moves;
mod state;
mod writes;

use std::collections::BTreeSet;

use self::clients::{Brokers, Candidates};
use self::moves::StepGenerator;
use super::domain::{Domain, Extend, Job, Run};
use crate::play::ensemble::{Outcome, Schedule};
use crate::play::{Act, Verdict};
use crate::scenario::{Judge, Line, Member, MessageSelector, Scenario, Step};
use crate::targets::{Builder, Capability};

type Settings = &'static [(&'static str, &'static str)];

/// Servers snapshot often, purge their logs and send whole trees.
const SNAPSHOTS: Settings =
    &[("snapCount", "4"), ("autopurge.snapRetainCount", "3"), ("commitLogCount", "2")];
/// Links outlive sessions, and logs are kept.
const PATIENT: Settings =
    &[("tickTime", "2000"), ("initLimit", "5"), ("syncLimit", "3"), ("snapCount", "10")];

/// Voters, observers and settings.
const HEADS: [(u8, u8, Settings); 11] = [
    (3, 0, &[]),
    (3, 0, SNAPSHOTS),
    (3, 0, PATIENT),
    (3, 1, &[]),
    (5, 0, &[]),
    (4, 0, &[]),
    (2, 0, &[]),
    (1, 0, &[]),
    (2, 1, SNAPSHOTS),
    (1, 1, SNAPSHOTS),
    (3, 2, PATIENT),
];

/// The search domain for ensembles.
#[derive(Debug, Clone, Copy)]
pub struct Ensembles;

impl Domain for Ensembles {
    fn heads(&self, can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability> {
        if !can.contains(&Capability::Ensemble) {
            return Err(Capability::Ensemble);
        }
        // Each head needs new processes, so a target without message control gets only a few.
        let fits = |(voters, observers, settings): &(u8, u8, Settings)| {
            (*observers == 0 || can.contains(&Capability::Observers))
                && (can.contains(&Capability::LateMessages) || settings.is_empty() && *voters != 2)
        };
        let head = |(voters, observers, settings): (u8, u8, Settings)| Scenario {
            title: "A schedule that the search found".to_owned(),
            ensemble: (1..=voters + observers).map(Member).collect(),
            observers: (voters + 1..=voters + observers).map(Member).collect(),
            config: settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
            judge: Judge::Invariants,
            ..Scenario::default()
        };
        Ok(HEADS.into_iter().filter(fits).map(head).collect())
    }

    fn default_runs(&self) -> usize {
        1800
    }

    fn run(&self, job: &Job, builder: &mut dyn Builder, seed: u64) -> Run {
        let schedule = match Schedule::open(&job.given(), builder, seed) {
            Ok(schedule) => schedule,
            Err(verdict) => return Run::empty(verdict),
        };
        let (run, (held, seen, brokers, candidates)) = (Run::empty(Verdict::Pass), Default::default());
        let mut walk = Walk { head: &job.head, schedule, held, run, seen, brokers, candidates };
        job.before.iter().for_each(|step| walk.take(step.clone()));
        // Candidates rely on timing that server faults can break, so their scenarios are not extended.
        if !job.head.needs.contains(&Capability::Candidates) {
            let can = &builder.capabilities() - &builder.capabilities_on_request();
            let mut generator = StepGenerator::new(&job.head, can, job.seed);
            for _ in 0..job.extend.moves(&mut generator.rng) {
                generator.choose(&walk.schedule, &walk.held).into_iter().for_each(|step| walk.take(step));
            }
            if job.extend == Extend::No {
                walk.run.next = generator.all(&walk.schedule, &walk.held);
            }
        }
        job.after.iter().for_each(|step| walk.take(step.clone()));
        walk.schedule.finish();
        walk.note_transitions();
        let scenes = walk.schedule.scenes_of_failure();
        Run { verdict: walk.schedule.verdict, steps: walk.schedule.taken, scenes, ..walk.run }
    }
}

/// A schedule being played, with its coverage so far.
struct Walk<'a> {
    head: &'a Scenario,
    schedule: Schedule,
    held: Vec<MessageSelector>,
    run: Run,
    /// Sorted ids of the transition classes in `run`.
    seen: Vec<u64>,
    brokers: Brokers,
    candidates: Candidates,
}

impl Walk<'_> {
    fn take(&mut self, step: Step) {
        let (before, statuses) = (self.schedule.taken.len(), self.schedule.view.candidates.clone());
        let line = Line { line: 0, step };
        self.schedule.take(&line);
        let steps = self.schedule.taken.len();
        if steps == before || self.schedule.verdict != Verdict::Pass || matches!(line.step, Step::Hold(_)) {
            return;
        }
        let class = match self.schedule.acts.last() {
            Some(Act::PassedOver(_)) => None,
            Some(Act::Changed(changed)) => {
                self.run.committed |= matches!(changed.outcome, Outcome::Acknowledged { .. });
                self.brokers.class(&line.step, &changed.told)
            }
            _ if self.head.needs.contains(&Capability::Candidates) => {
                self.candidates.class(&line.step, &statuses)
            }
            _ => self.brokers.class(&line.step, ""),
        };
        if let Some(class) = class {
            self.run.reach_class(class, steps);
        }
        self.note_transitions();
        self.held = self.schedule.held();
        self.run.reach_state(state::abstracted(self.head, &self.schedule, &self.held), steps);
    }

    fn note_transitions(&mut self) {
        for transition in &self.schedule.transitions {
            if let Err(at) = self.seen.binary_search(&transition.number()) {
                self.seen.insert(at, transition.number());
                self.run.classes.insert(transition.to_string(), self.schedule.taken.len());
            }
        }
    }
}
