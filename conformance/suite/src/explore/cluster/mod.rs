//! The cluster search. `specs/search/clusters.md` describes its rules, classes and limits.

mod assumptions;
pub mod class;
mod coverage;
mod moves;
pub mod steps;
mod topic;

use std::collections::{BTreeSet, VecDeque};

use fastrand::Rng;

use super::domain::{Domain, Extend, Job, Run};
use crate::play::cluster::{Observed, Outcome, Produced, drive};
use crate::play::{Act, Verdict, needs};
use crate::scenario::{Line, Scenario, Step};
use crate::targets::cluster::Acks;
use crate::targets::{Builder, Capability};
use assumptions::Assumptions;
use coverage::Coverage;
use moves::Moves;
use steps::Loss;
use topic::TopicState;

/// Nodes, controllers (the last nodes), replicas (the first), `min.insync.replicas`, and what may be lost.
const HEADS: [(u8, u8, u8, u8, Loss); 14] = [
    (4, 1, 3, 2, Loss::Nothing),
    (3, 1, 2, 2, Loss::Nothing),
    (3, 3, 3, 2, Loss::Nothing),
    (3, 1, 2, 1, Loss::Unclean),
    (3, 1, 2, 1, Loss::Nothing),
    (4, 1, 3, 2, Loss::OnRequest),
    (4, 1, 3, 3, Loss::Nothing),
    (4, 1, 3, 2, Loss::Unclean),
    (4, 1, 3, 1, Loss::Nothing),
    (5, 1, 4, 3, Loss::Nothing),
    (5, 3, 3, 2, Loss::Nothing),
    (3, 3, 3, 1, Loss::Unclean),
    (2, 2, 2, 2, Loss::Nothing),
    (1, 1, 1, 1, Loss::OnRequest),
];

/// For products that have only one node. The last of [`HEADS`] lets its topic lose records.
const LONE_BROKER: (u8, u8, u8, u8, Loss) = (1, 1, 1, 1, Loss::Nothing);

/// The search domain for clusters.
#[derive(Debug, Clone, Copy)]
pub struct Clusters;

impl Domain for Clusters {
    fn heads(&self, can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability> {
        if !can.contains(&Capability::Cluster) {
            return Err(Capability::Cluster);
        }
        let lone = (!can.contains(&Capability::BrokersAlone)).then_some(&LONE_BROKER);
        let heads = HEADS.iter().chain(lone).map(|&(nodes, controllers, replicas, min_isr, loss)| {
            let controllers = if can.contains(&Capability::BrokersAlone) { controllers } else { nodes };
            let steps = vec![Line { line: 0, step: steps::produce(None, Acks::All, 1) }];
            Scenario { steps, ..steps::head(nodes, controllers, replicas, min_isr, loss) }
        });
        Ok(heads.collect())
    }

    fn default_runs(&self) -> usize {
        1200
    }

    fn run(&self, job: &Job, builder: &mut dyn Builder, seed: u64) -> Run {
        let mut rng = Rng::with_seed(job.seed);
        let moves = job.extend.moves(&mut rng);
        let can = &builder.capabilities() - &builder.capabilities_on_request();
        let assumptions = Assumptions::new(!can.contains(&Capability::LateMessages));
        let mut schedule = Schedule {
            job,
            can,
            rng,
            moves,
            queue: job.before.iter().cloned().collect(),
            after: &job.after,
            values: BTreeSet::new(),
            assumptions,
            coverage: Coverage::default(),
            run: Run::empty(Verdict::Pass),
        };
        let given = super::domain::scenario(&job.head, &job.before);
        let played = drive(&given, builder, seed, &mut |observed| schedule.step(observed));
        let committed = played.scenes.iter().flat_map(|scene| &scene.acts).any(|act| match act {
            Act::Produced(Produced { acks: Acks::All, outcome: Outcome::Acknowledged { .. }, .. }) => true,
            Act::Consumed(consumed) => !consumed.records.is_empty(),
            _ => false,
        });
        let scenes = if played.verdict.failure().is_some() { played.scenes } else { Vec::new() };
        Run { verdict: played.verdict, committed, scenes, ..schedule.run }
    }
}

/// A job in progress.
struct Schedule<'a> {
    job: &'a Job,
    can: BTreeSet<Capability>,
    rng: Rng,
    /// The number of moves left to choose.
    moves: usize,
    queue: VecDeque<Step>,
    after: &'a [Step],
    /// The records sent so far.
    values: BTreeSet<String>,
    assumptions: Assumptions,
    coverage: Coverage,
    run: Run,
}

impl Schedule<'_> {
    /// Returns the next step to play.
    fn step(&mut self, observed: &Observed<'_>) -> Option<Step> {
        let Some(state) = TopicState::of(&self.job.head, observed, self.assumptions.min_isr) else {
            // A corpus scenario may have no topic in its head. Play it as written.
            return self.queue.pop_front().inspect(|step| self.run.steps.push(step.clone()));
        };
        self.coverage.observe(&mut self.run, &state, observed.transitions);
        self.assumptions.observe(&state);
        loop {
            if let Some(mut step) = self.queue.pop_front() {
                if self.assumptions.allow(&state, &step) {
                    self.name_records(&mut step);
                    self.assumptions.take(&step);
                    self.run.steps.push(step.clone());
                    if let Some(class) = coverage::class_of(&state, &step) {
                        self.run.reach_class(class, self.run.steps.len());
                    }
                    return Some(step);
                }
            } else if self.moves > 0 {
                self.moves -= 1;
                let chosen = Moves { at: &state, rng: &mut self.rng }.choose();
                self.queue = self.supported(chosen).into();
            } else if !self.after.is_empty() {
                self.queue.extend(std::mem::take(&mut self.after).iter().cloned());
            } else {
                if self.job.extend == Extend::No {
                    self.run.next = self.supported(moves::basic(&state));
                    self.run.next.retain(|step| self.assumptions.allow(&state, step));
                }
                return None;
            }
        }
    }

    /// Keeps only the steps that the target has the capabilities for.
    fn supported(&self, mut steps: Vec<Step>) -> Vec<Step> {
        let fit =
            |steps: &[Step]| needs(&super::domain::scenario(&self.job.head, steps)).is_subset(&self.can);
        if !fit(&steps) {
            steps.retain(|step| fit(std::slice::from_ref(step)));
        }
        steps
    }

    /// Gives each record a unique value.
    fn name_records(&mut self, step: &mut Step) {
        let Step::Produce(produce) = step else { return };
        for value in &mut produce.values {
            let mut number = self.values.len();
            while !self.values.insert(value.clone()) {
                number += 1;
                *value = format!("x{number}");
            }
        }
    }
}
