//! A worker thread's job. It checks and expands a chunk of states, and changes nothing that other threads
//! read.

use std::collections::HashSet;
use std::sync::Mutex;

use highwater_search::parts::{Limits, Table};
use stateright::Expectation;

use super::{End, Failure, POISONED, Task};
use crate::space::Space;
use crate::subject::{guarded, not_deterministic};
use crate::{Checkable, reduction};

/// The size of a thread's cache of recent fingerprints. Most duplicates are recent, and 128 KiB fits in the
/// CPU cache.
const RECENT: usize = 1 << 14;

/// States between checks of the clock.
const CLOCK_EVERY: u32 = 32;

/// The first `AUDITED_FIRST` states are audited, and the first `AUDITED_OFTEN` of them eight times.
const AUDITED_FIRST: u32 = 1024;
const AUDITED_OFTEN: u32 = 32;

/// The results of a chunk, state by state.
pub(super) struct Batch<N> {
    pub(super) visits: Vec<Visit>,
    /// Successors that were not in the visited set, with their fingerprints.
    pub(super) candidates: Vec<(u64, N)>,
    /// The fingerprint and label of every step, for `eventually` properties.
    pub(super) edges: Vec<(u64, u32)>,
    /// For each state, whether it satisfies each `eventually` property.
    pub(super) met: Vec<bool>,
    /// Discoveries, as (state number, property).
    pub(super) hits: Vec<(u32, usize)>,
    /// Why the rest of the chunk was not expanded.
    pub(super) end: Option<End>,
}

impl<N> Batch<N> {
    /// Removes the candidates that are in the visited set. Each lookup misses the cache, so all are
    /// prefetched first.
    fn sift(&mut self, table: &Table) {
        std::hint::black_box(self.candidates.iter().fold(0, |all, (key, _)| all ^ table.peek(*key)));
        let mut visits = self.visits.iter_mut();
        let (mut visit, mut left) = (None, 0);
        self.candidates.retain(|(key, _)| {
            while left == 0 {
                visit = visits.next();
                // Candidates without a visit come from a failed expansion.
                left = visit.as_ref().map_or(usize::MAX, |visit| visit.candidates);
            }
            left -= 1;
            let is_known = table.contains(*key);
            if let Some(visit) = &mut visit {
                visit.candidates -= usize::from(is_known);
            }
            !is_known
        });
    }
}

/// How much of a [`Batch`] one state contributed.
pub(super) struct Visit {
    pub(super) generated: u32,
    pub(super) candidates: usize,
    pub(super) edges: usize,
    /// Whether it is a discovery of every property at once.
    pub(super) decides_all: bool,
}

/// Collects the successors of one state.
pub(crate) struct Sink<'a, N> {
    table: &'a Table,
    next_level: &'a Mutex<HashSet<u64>>,
    recent: &'a mut [u64; RECENT],
    batch: &'a mut Batch<N>,
    generated: u32,
    /// Whether edges and their labels are recorded.
    pub(crate) records_edges: bool,
}

impl<N> Sink<'_, N> {
    /// True only if an earlier step, in breadth-first order, leads to the same fingerprint.
    #[inline]
    pub(crate) fn knows(&self, key: u64) -> bool {
        self.remembers(key) || self.table.contains(key)
    }

    /// Valid only under partial-order reduction. The result does not depend on the progress of other threads.
    pub(crate) fn is_in_this_level_or_before(&self, key: u64) -> bool {
        self.table.contains(key) && !self.next_level.lock().expect(POISONED).contains(&key)
    }

    /// Like [`Sink::knows`], but checks only the cache of recent fingerprints. Duplicates that it misses are
    /// removed later in bulk.
    #[inline]
    pub(crate) fn remembers(&self, key: u64) -> bool {
        self.recent[key as usize % RECENT] == key
    }

    /// Counts a step. `node` is its target, or `None` if that is already known.
    #[inline]
    pub(crate) fn add(&mut self, key: u64, label: u32, node: Option<N>) {
        self.generated += 1;
        self.recent[key as usize % RECENT] = key;
        if let Some(node) = node {
            self.batch.candidates.push((key, node));
        }
        if self.records_edges {
            self.batch.edges.push((key, label));
        }
    }
}

/// State shared by the workers of a level.
pub(super) struct Level<'a, M: Checkable, S> {
    pub(super) task: &'a Task<'a, M>,
    pub(super) space: &'a S,
    pub(super) limits: Limits<'a>,
    pub(super) next_level: &'a Mutex<HashSet<u64>>,
    /// The `always` and `sometimes` properties that had no discovery when the level began.
    pub(super) tests: &'a [usize],
    /// Those that already had a discovery.
    pub(super) settled: &'a [usize],
    /// The `eventually` properties.
    pub(super) goals: &'a [usize],
    /// Whether to order the successors of a state by fingerprint, because the model's own order varies.
    pub(super) sorts: bool,
}

/// A thread's state, kept from level to level.
pub(super) struct Worker<T> {
    pub(super) scratch: T,
    recent: Box<[u64; RECENT]>,
}

impl<T> Worker<T> {
    pub(super) fn new(scratch: T) -> Self {
        Self { scratch, recent: vec![0; RECENT].try_into().expect("the same length") }
    }

    /// Processes a chunk whose first state has the number `first`.
    pub(super) fn work<M: Checkable, S: Space<M, Scratch = T>>(
        &mut self,
        level: &Level<'_, M, S>,
        table: &Table,
        first: u32,
        chunk: Vec<S::Node>,
    ) -> Batch<S::Node> {
        let mut batch = Batch {
            visits: Vec::with_capacity(chunk.len()),
            candidates: Vec::with_capacity(2 * chunk.len()),
            edges: Vec::new(),
            met: Vec::new(),
            hits: Vec::new(),
            end: None,
        };
        let mut actions = Vec::new();
        let worked = guarded(|| {
            for (number, node) in (first..).zip(chunk) {
                if (number - first).is_multiple_of(CLOCK_EVERY)
                    && let Some(cut) = level.limits.out_of_time()
                {
                    batch.end = Some(End::Limit(cut.into()));
                    break;
                }
                let decides_all = self.check(level, number, &node, &mut batch)?;
                let visit = self.expand(level, table, &node, &mut actions, &mut batch)?;
                batch.visits.push(Visit { decides_all, ..visit });
            }
            Ok(())
        });
        batch.sift(table);
        let state = Some(first + batch.visits.len() as u32);
        match worked {
            Ok(Ok(())) => {}
            Ok(Err(message)) => batch.end = Some(End::Failed(Failure::Unsound { state, message })),
            Err(message) => batch.end = Some(End::Failed(Failure::Panic { state, message })),
        }
        batch
    }

    /// Tests the properties and audits the model. Returns [`Visit::decides_all`].
    #[inline]
    fn check<M: Checkable, S: Space<M, Scratch = T>>(
        &mut self,
        level: &Level<'_, M, S>,
        number: u32,
        node: &S::Node,
        batch: &mut Batch<S::Node>,
    ) -> Result<bool, String> {
        let Task { subject, properties, settings, .. } = level.task;
        let state = level.space.state(&mut self.scratch, node);
        let audits = match number {
            ..AUDITED_OFTEN => 8,
            _ => u32::from(number < AUDITED_FIRST || number.is_multiple_of(settings.audit_every)),
        };
        let evaluate = |index: usize| {
            let property = &properties[index];
            let value = (property.condition)(subject.model, state);
            if (0..audits).any(|_| (property.condition)(subject.model, state) != value) {
                let name = property.name;
                return Err(not_deterministic(&format!(
                    "property {name:?} is both true and false in one state"
                )));
            }
            Ok(value)
        };
        let discovers = |index: usize| {
            evaluate(index).map(|value| value == (properties[index].expectation == Expectation::Sometimes))
        };
        let mut decides_all = level.goals.is_empty();
        for &index in level.tests {
            if discovers(index)? {
                batch.hits.push((number, index));
            } else {
                decides_all = false;
            }
        }
        for &index in level.settled {
            decides_all = decides_all && discovers(index)?;
        }
        for &index in level.goals {
            batch.met.push(evaluate(index)?);
        }
        (0..audits).try_for_each(|_| subject.audit(state))?;
        if let Some(grouping) = subject.grouping {
            (0..audits).try_for_each(|round| {
                reduction::audit(subject, grouping, properties, state, number ^ round << 28)
            })?;
        }
        Ok(decides_all)
    }

    #[inline]
    fn expand<M: Checkable, S: Space<M, Scratch = T>>(
        &mut self,
        level: &Level<'_, M, S>,
        table: &Table,
        node: &S::Node,
        actions: &mut Vec<M::Action>,
        batch: &mut Batch<S::Node>,
    ) -> Result<Visit, String> {
        let (candidates, edges) = (batch.candidates.len(), batch.edges.len());
        // No counterexample passes through a state that satisfies every goal.
        let records_edges = batch.met[batch.met.len() - level.goals.len()..].contains(&false);
        let mut sink = Sink {
            table,
            next_level: level.next_level,
            recent: &mut self.recent,
            batch,
            generated: 0,
            records_edges,
        };
        level.space.expand(&level.task.subject, &mut self.scratch, node, actions, &mut sink)?;
        let generated = sink.generated;
        if level.sorts {
            batch.candidates[candidates..].sort_by_key(|(key, _)| *key);
            batch.edges[edges..].sort_unstable();
        }
        let (candidates, edges) = (batch.candidates.len() - candidates, batch.edges.len() - edges);
        Ok(Visit { generated, candidates, edges, decides_all: false })
    }
}
