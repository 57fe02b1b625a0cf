//! The parts of the search that users can drive themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fastrand::Rng;
use highwater_conformance_suite::explore::cluster::steps::{self, Loss};
use highwater_conformance_suite::explore::domain::{self as current, Extend};
use highwater_conformance_suite::explore::ensemble::clients;
use highwater_conformance_suite::explore::{self, archive};
use highwater_conformance_suite::play::Verdict;
use highwater_conformance_suite::scenario::{Acks, Client, Election, Member, ScenarioKind};
use highwater_conformance_suite::targets::ensemble::CandidateStatus;

use super::capability::{self, Capability};
use super::each;
use super::scenario::Scenario;
use super::step::Step;
use super::system::{AsCurrent, Builder};

/// One kind of system under search.
///
/// The search cuts, splices and shortens lists of steps, so every subsequence of a `Run`'s steps must be a
/// schedule that a correct system passes. The domain or its player therefore skips faults that the protocol
/// does not tolerate, and final checks are never written as `expect` steps.
pub trait Domain: Sync {
    /// Returns the search's starting points: scenarios with `judge: invariants`, whose steps (if any) are
    /// played first.
    ///
    /// # Errors
    /// The capability that the target lacks.
    fn heads(&self, can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability>;

    /// How many schedules the default search plays.
    fn default_runs(&self) -> usize;

    /// Plays a job on a fresh system. If the target is deterministic, the result depends only on the
    /// arguments.
    fn run(&self, job: &Job, builder: &mut dyn Builder, seed: u64) -> Run;
}

impl<T: current::Domain> Domain for T {
    fn heads(&self, can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability> {
        let heads = current::Domain::heads(self, &capability::current(can));
        // The domains of the first releases lack nothing else.
        heads.map(|heads| each(&heads)).map_err(|lacks| Capability::of(lacks).unwrap_or(Capability::Quorum))
    }

    fn default_runs(&self) -> usize {
        current::Domain::default_runs(self)
    }

    fn run(&self, job: &Job, builder: &mut dyn Builder, seed: u64) -> Run {
        current::Domain::run(self, &job.clone().into(), &mut AsCurrent(builder), seed).into()
    }
}

/// See [`explore::domain_of`].
pub fn domain_of(about: ScenarioKind) -> &'static dyn Domain {
    match about {
        ScenarioKind::Quorum => &explore::quorum::Quorums,
        ScenarioKind::Cluster => &explore::cluster::Clusters,
        ScenarioKind::Ensemble => &explore::ensemble::Ensembles,
    }
}

/// A schedule to play: fixed steps, then steps chosen by the domain, then more fixed steps.
#[derive(Debug, Clone)]
pub struct Job {
    /// Nodes and settings. Its own steps are ignored.
    pub head: Arc<Scenario>,
    /// Played first. Impossible steps are skipped.
    pub before: Vec<Step>,
    /// How much the domain adds after `before`.
    pub extend: Extend,
    /// Seeds the domain's choices.
    pub dice: u64,
    /// Played last.
    pub after: Vec<Step>,
}

impl From<current::Job> for Job {
    fn from(it: current::Job) -> Self {
        Self {
            head: Arc::new(Arc::unwrap_or_clone(it.head).into()),
            before: each(&it.before),
            extend: it.extend,
            dice: it.seed,
            after: each(&it.after),
        }
    }
}

impl From<Job> for current::Job {
    fn from(it: Job) -> Self {
        Self {
            head: Arc::new(Arc::unwrap_or_clone(it.head).into()),
            before: each(&it.before),
            extend: it.extend,
            seed: it.dice,
            after: each(&it.after),
        }
    }
}

impl Job {
    /// A job that plays exactly these steps.
    pub fn exactly(head: &Arc<Scenario>, steps: Vec<Step>) -> Self {
        Self { head: Arc::clone(head), before: steps, extend: Extend::No, dice: 0, after: Vec::new() }
    }

    /// A job that plays a scenario as written.
    pub fn of(scenario: &Scenario) -> Self {
        current::Job::of(&scenario.current()).into()
    }
}

/// The result of a job.
#[derive(Debug, Clone)]
pub struct Run {
    /// The same verdict that `play` gives for the head with `steps`.
    pub verdict: Verdict,
    /// The steps that had an effect.
    pub steps: Vec<Step>,
    /// Hashes of the abstract states seen, each with the number of steps needed to reach it.
    pub states: Vec<(u64, usize)>,
    /// The transition classes seen, each with the fewest steps needed to reach it.
    pub classes: BTreeMap<String, usize>,
    /// Every step that the exhaustive search should try after `steps`. Needed only with `Extend::No`.
    pub next: Vec<Step>,
    /// Whether a client write was committed. A search that never commits one does not pass.
    pub committed: bool,
}

impl From<current::Run> for Run {
    fn from(it: current::Run) -> Self {
        Self {
            verdict: it.verdict,
            steps: each(&it.steps),
            states: it.states,
            classes: it.classes,
            next: each(&it.next),
            committed: it.committed,
        }
    }
}

impl From<Run> for current::Run {
    fn from(it: Run) -> Self {
        Self {
            verdict: it.verdict,
            steps: each(&it.steps),
            states: it.states,
            classes: it.classes,
            next: each(&it.next),
            committed: it.committed,
            scenes: Vec::new(),
        }
    }
}

impl Run {
    /// A run with this verdict, in which nothing happened.
    pub fn empty(verdict: Verdict) -> Self {
        current::Run::empty(verdict).into()
    }
}

/// See [`current::scenario`].
pub fn scenario(head: &Scenario, steps: &[Step]) -> Scenario {
    current::scenario(&head.current(), &each(steps)).into()
}

/// See [`archive::Archive`].
#[derive(Default)]
pub struct Archive(archive::Archive);

impl Archive {
    /// Records what a run reached.
    pub fn add(&mut self, head: &Arc<Scenario>, run: &Run) {
        self.0.add(&Arc::new(head.current()), &run.clone().into());
    }

    /// The number of abstract states reached.
    pub fn states(&self) -> usize {
        self.0.states()
    }

    /// Chooses the next job.
    pub fn job(&mut self, starts: &[Job], rng: &mut Rng) -> Job {
        self.0.job(&each(starts), rng).into()
    }

    /// The schedules that are most worth keeping.
    pub fn best(&self, limit: usize) -> Vec<Scenario> {
        each(&self.0.best(limit))
    }
}

/// See [`explore::quorum::head`].
pub fn quorum_head(voters: u8, pre_vote: Option<bool>) -> Scenario {
    explore::quorum::head(voters, pre_vote).into()
}

/// See [`explore::voters::head`].
pub fn voters_head(nodes: u8, voters: u8, pre_vote: Option<bool>) -> Scenario {
    explore::voters::head(nodes, voters, pre_vote).into()
}

/// See [`steps::head`].
pub fn cluster_head(nodes: u8, controllers: u8, replicas: u8, min_isr: u8, loss: Loss) -> Scenario {
    steps::head(nodes, controllers, replicas, min_isr, loss).into()
}

/// See [`steps::produce`].
pub fn produce(to: Option<Member>, acks: Acks, number: usize) -> Step {
    steps::produce(to, acks, number).into()
}

/// See [`steps::elect`].
pub fn elect(election: Election) -> Step {
    steps::elect(election).into()
}

/// See [`steps::cut`].
pub fn cut(from: Member, to: Member) -> Step {
    steps::cut(from, to).into()
}

/// See [`clients::Candidates`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Candidates(clients::Candidates);

impl Candidates {
    /// The class of a step.
    pub fn class(&mut self, step: &Step, statuses: &BTreeMap<Client, CandidateStatus>) -> Option<String> {
        self.0.class(&step.current(), statuses)
    }
}

/// See [`clients::Brokers`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Brokers(clients::Brokers);

impl Brokers {
    /// The class of a step.
    pub fn class(&mut self, step: &Step, refusal: &str) -> Option<String> {
        self.0.class(&step.current(), refusal)
    }
}
