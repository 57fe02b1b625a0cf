//! What the search needs to know about quorums, clusters or ensembles.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::sync::Arc;

use crate::play::Verdict;
use crate::scenario::{Line, Scenario, Step};
use crate::target::{Builder, Capability};

/// Begins an entry of [`Run::classes`] that is no class: the rest says why a check at the end could not be made.
pub(super) const UNCHECKED: &str = "unchecked: ";

/// One kind of system under search.
///
/// The search cuts, splices and shortens lists of steps. So every subsequence of the steps of a [`Run`] must be a schedule that a sound
/// system passes: the domain or its player passes over faults that the protocol does not tolerate, and no `expect` step stands for a final check.
pub trait Domain: Sync {
    /// The starting points of the search: scenarios with `judge: invariants`, whose steps (if any) are played first.
    ///
    /// # Errors
    /// The capability that the target lacks.
    fn heads(&self, can: &BTreeSet<Capability>) -> Result<Vec<Scenario>, Capability>;

    /// How many schedules the default search plays.
    fn default_runs(&self) -> usize;

    /// Plays a job on a fresh system. The result depends on the arguments alone, if the target is deterministic.
    fn run(&self, job: &Job, builder: &mut dyn Builder, seed: u64) -> Run;
}

/// A schedule to play: given steps, then steps that the domain chooses, then given steps again.
#[derive(Debug, Clone)]
pub struct Job {
    /// Nodes and settings. Its own steps are ignored.
    pub head: Arc<Scenario>,
    /// Played first. A step that is not possible is passed over.
    pub before: Vec<Step>,
    /// How much the domain adds after `before`.
    pub extend: Extend,
    /// Seeds the domain's choices.
    pub dice: u64,
    /// Played last.
    pub after: Vec<Step>,
}

/// How many steps of its own choice a domain adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extend {
    /// None.
    No,
    /// A small disturbance: one to three moves.
    Little,
    /// Enough to reach new states.
    Much,
}

impl Job {
    /// Plays these steps and no others.
    pub fn exactly(head: &Arc<Scenario>, steps: Vec<Step>) -> Self {
        Self { head: Arc::clone(head), before: steps, extend: Extend::No, dice: 0, after: Vec::new() }
    }

    /// Plays a scenario as it is written.
    pub fn of(scenario: &Scenario) -> Self {
        let steps = scenario.steps.iter().map(|line| line.step.clone()).collect();
        Self::exactly(&Arc::new(Scenario { steps: Vec::new(), ..scenario.clone() }), steps)
    }
}

/// What a job came to.
#[derive(Debug, Clone)]
pub struct Run {
    /// The same verdict that [`play`](crate::play::play) gives for the head with `steps`.
    pub verdict: Verdict,
    /// The steps that had an effect.
    pub steps: Vec<Step>,
    /// Hashes of the abstract states seen, each with the number of steps that reach it.
    pub states: Vec<(u64, usize)>,
    /// The transition classes seen, each with the least number of steps that reach it.
    pub classes: BTreeMap<String, usize>,
    /// Every step that the exhaustive search should try after `steps`. Needed only with [`Extend::No`].
    pub next: Vec<Step>,
    /// Whether a client's write was committed. A search in which none ever is does not pass.
    pub committed: bool,
}

impl Run {
    /// A run in which nothing was seen.
    pub fn empty(verdict: Verdict) -> Self {
        Self {
            verdict,
            steps: Vec::new(),
            states: Vec::new(),
            classes: BTreeMap::new(),
            next: Vec::new(),
            committed: false,
        }
    }
}

/// A head with these steps.
pub fn scenario(head: &Scenario, steps: &[Step]) -> Scenario {
    let steps = steps.iter().map(|step| Line { line: 0, step: step.clone() }).collect();
    Scenario { steps, ..head.clone() }
}

/// A hash that is the same in every run.
pub fn hash(value: &impl Hash) -> u64 {
    highwater_model::check::fingerprint(value)
}
