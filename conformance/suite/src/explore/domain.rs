//! What the search needs to know about quorums, clusters or ensembles.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::sync::Arc;

use fastrand::Rng;

use crate::play::{Scene, Verdict};
use crate::scenario::{Line, Scenario, Step};
use crate::targets::{Builder, Capability};

/// Prefix of [`Run::classes`] entries that are not classes. The rest of the entry says why a final check
/// could not be made.
pub(super) const UNCHECKED: &str = "unchecked: ";

/// One kind of system under search.
///
/// The search cuts, splices and shortens lists of steps, so every subsequence of a [`Run`]'s steps must be a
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
    pub seed: u64,
    /// Played last.
    pub after: Vec<Step>,
}

/// How many steps a domain adds on its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extend {
    /// None.
    No,
    /// A small perturbation of one to three moves.
    Little,
    /// Enough to reach new states.
    Much,
}

impl Extend {
    /// Draws the number of moves for a cluster or an ensemble.
    pub(super) fn moves(self, rng: &mut Rng) -> usize {
        match self {
            Self::No => 0,
            Self::Little => rng.usize(1..=3),
            Self::Much => rng.usize(6..=16),
        }
    }
}

impl Job {
    /// A job that plays exactly these steps.
    pub fn exactly(head: &Arc<Scenario>, steps: Vec<Step>) -> Self {
        Self { head: Arc::clone(head), before: steps, extend: Extend::No, seed: 0, after: Vec::new() }
    }

    /// The head with the fixed steps, which says what the target must offer.
    pub(super) fn given(&self) -> Scenario {
        scenario(&self.head, &[&self.before[..], &self.after[..]].concat())
    }

    /// A job that plays a scenario as written.
    pub fn of(scenario: &Scenario) -> Self {
        let steps = scenario.steps.iter().map(|line| line.step.clone()).collect();
        Self::exactly(&Arc::new(Scenario { steps: Vec::new(), ..scenario.clone() }), steps)
    }
}

/// The result of a job.
#[derive(Debug, Clone)]
pub struct Run {
    /// The same verdict that [`play`](crate::play::play) gives for the head with `steps`.
    pub verdict: Verdict,
    /// The steps that had an effect.
    pub steps: Vec<Step>,
    /// Hashes of the abstract states seen, each with the number of steps needed to reach it.
    pub states: Vec<(u64, usize)>,
    /// The transition classes seen, each with the fewest steps needed to reach it.
    pub classes: BTreeMap<String, usize>,
    /// Every step that the exhaustive search should try after `steps`. Needed only with [`Extend::No`].
    pub next: Vec<Step>,
    /// Whether a client write was committed. A search that never commits one does not pass.
    pub committed: bool,
    /// What happened in a failed run, which may not happen again. Empty if the domain does not record it.
    pub scenes: Vec<Scene>,
}

impl Run {
    /// A run with no observations.
    pub fn empty(verdict: Verdict) -> Self {
        let (steps, states, classes, next) = Default::default();
        Self { verdict, steps, states, classes, next, committed: false, scenes: Vec::new() }
    }

    /// Records a class, unless it was reached with fewer steps.
    pub(super) fn reach_class(&mut self, class: impl ToString, steps: usize) {
        self.classes.entry(class.to_string()).or_insert(steps);
    }

    /// Records a state, unless it was reached with fewer steps.
    pub(super) fn reach_state(&mut self, state: u64, steps: usize) {
        if self.states.iter().all(|(known, _)| *known != state) {
            self.states.push((state, steps));
        }
    }
}

/// Builds a scenario from a head and steps.
pub fn scenario(head: &Scenario, steps: &[Step]) -> Scenario {
    let steps = steps.iter().cloned().map(Line::unnumbered).collect();
    Scenario { steps, ..head.clone() }
}

/// Returns a hash that is stable across runs.
pub fn hash(value: &impl Hash) -> u64 {
    highwater_model::check::fingerprint(value)
}
