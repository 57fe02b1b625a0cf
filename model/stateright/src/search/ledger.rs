//! The sequential part of the search: it admits new states in breadth-first order, counts them and decides when to stop.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::{Mutex, RwLock, RwLockReadGuard};

use highwater_search::Progress;
use highwater_search::parts::{Insertion, Limits, NOWHERE, Reporter, SEGMENTS, Table};
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::cycles::Graph;
use super::memory::Memory;
use super::trail::{Found, Trail};
use super::{End, POISONED, Task};
use crate::subject::tag;
use crate::{Checkable, Limit};

/// States in a chunk.
const CHUNK_STATES: usize = 256;

/// Stateright tests `finish_when` after this many states, or at a state that decides every property. Stopping
/// at the same points reproduces its counts.
const BLOCK_STATES: u32 = 1500;

/// What a search has counted and found. States are numbered in the order in which they were admitted.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) generated: u64,
    pub(crate) unique: u32,
    /// States below this number are checked and expanded.
    pub(crate) expanded: u32,
    pub(crate) terminal: u64,
    /// The level being expanded, from 1. `level_end` is the number of the first state after it.
    pub(crate) depth: u32,
    pub(crate) level_end: u32,
    /// The state count when `eventually` properties were last examined.
    pub(crate) examined: u32,
    pub(crate) memory_bytes_peak: u64,
    /// Indexed by property.
    pub(crate) found: Vec<Option<Found>>,
}

pub(super) struct Ledger<'a, M: Checkable, N> {
    task: &'a Task<'a, M>,
    goals: &'a [usize],
    limits: Limits<'a>,
    reporter: Reporter<'a>,
    memory: Memory,
    pub(super) table: &'a RwLock<Table>,
    /// The next level's fingerprints, under partial-order reduction. Each is added here before it enters the
    /// table.
    pub(super) next_level: &'a Mutex<HashSet<u64>>,
    /// Insertions per segment since the table last grew. `room` has each segment's limit.
    taken: Vec<u32>,
    room: Vec<u32>,
    pub(super) tally: Tally,
    pub(super) trail: Trail,
    /// Present only if there are `eventually` properties.
    pub(super) graph: Option<Graph>,
    /// The rest of this level, and the next one.
    pub(super) waiting: VecDeque<Vec<N>>,
    next: VecDeque<Vec<N>>,
}

impl<'a, M: Checkable, N> Ledger<'a, M, N> {
    pub(super) fn new(
        task: &'a Task<'a, M>,
        goals: &'a [usize],
        table: &'a RwLock<Table>,
        next_level: &'a Mutex<HashSet<u64>>,
        limits: Limits<'a>,
    ) -> Self {
        Self {
            task,
            goals,
            limits,
            reporter: limits.reporter(),
            memory: Memory::new(),
            table,
            next_level,
            taken: vec![0; SEGMENTS],
            room: table.read().expect(POISONED).shares(1),
            tally: Tally { found: vec![None; task.properties.len()], ..Tally::default() },
            trail: Trail::default(),
            graph: (!goals.is_empty()).then(|| Graph::new(goals.len())),
            waiting: VecDeque::new(),
            next: VecDeque::new(),
        }
    }

    /// Admits the initial states.
    pub(super) fn begin(&mut self, starts: impl Iterator<Item = (u64, N)>) {
        let mut table = self.table.read().expect(POISONED);
        for (key, node) in starts {
            self.tally.generated += 1;
            table = self.admit(table, key, node);
        }
        self.trail.starts = self.tally.unique;
    }

    /// Fills the visited set from a checkpoint.
    pub(super) fn restore(&mut self, keys: impl Iterator<Item = u64>) {
        let mut table = self.table.read().expect(POISONED);
        for key in keys {
            table = self.insert(table, key).0;
        }
    }

    /// Queues the state with this number. Numbers must ascend.
    #[inline]
    pub(super) fn queue(&mut self, number: u32, node: N) {
        let is_next = number >= self.tally.level_end;
        // The states at the depth limit are only counted.
        if is_next && self.task.settings.depth_max.is_some_and(|max| self.tally.depth as usize + 1 >= max) {
            return;
        }
        let chunks = if is_next { &mut self.next } else { &mut self.waiting };
        match chunks.back_mut() {
            Some(chunk) if chunk.len() < CHUNK_STATES => chunk.push(node),
            last => {
                // Many searches have thousands of levels of a few states.
                let mut chunk = Vec::with_capacity(if last.is_some() { CHUNK_STATES } else { 1 });
                chunk.push(node);
                chunks.push_back(chunk);
            }
        }
    }

    /// Advances to the next level if this one is done. Returns the reason if the search should end.
    pub(super) fn next_level(&mut self) -> Option<End> {
        let tally = &self.tally;
        if tally.expanded == tally.unique {
            return Some(End::Complete);
        }
        if tally.expanded == tally.level_end {
            // The model may be infinite, so look for counterexamples each time the state count doubles.
            if tally.expanded / 2 >= tally.examined.max(1) && self.refute(tally.depth as usize) {
                return Some(End::Discovered);
            }
            self.tally.depth += 1;
            self.tally.level_end = self.tally.unique;
            self.waiting = std::mem::take(&mut self.next);
            self.next_level.lock().expect(POISONED).clear();
        }
        if self.task.settings.depth_max.is_some_and(|max| self.tally.depth as usize >= max) {
            return Some(End::Limit(Limit::Depth));
        }
        self.watch(true).err()
    }

    /// Merges the next chunk's batch.
    pub(super) fn merge(&mut self, batch: Batch<N>) -> Result<(), End> {
        let mut table = self.table.read().expect(POISONED);
        let mut candidates = batch.candidates.into_iter();
        let mut hits = batch.hits.into_iter().peekable();
        let (mut edges, mut met) = (&batch.edges[..], &batch.met[..]);
        let generated_max = self.task.settings.generated_max.unwrap_or(u64::MAX);
        for visit in batch.visits {
            let number = self.tally.expanded;
            if self.tally.generated >= generated_max {
                return Err(End::Limit(Limit::States));
            }
            if u64::from(self.tally.unique) + visit.candidates as u64 >= u64::from(NOWHERE) {
                return Err(End::Limit(Limit::Memory));
            }
            while let Some((_, property)) = hits.next_if(|(state, _)| *state == number) {
                self.tally.found[property].get_or_insert(Found::State(number));
            }
            if visit.decides_all && self.is_satisfied() {
                return Err(End::Discovered);
            }
            let before = self.tally.unique;
            for (key, node) in candidates.by_ref().take(visit.candidates) {
                table = self.admit(table, key, node);
            }
            self.trail.close(self.tally.unique - before);
            if let Some(graph) = &mut self.graph {
                let steps = edges.split_off(..visit.edges).expect("counted by the worker");
                graph.close(met.split_off(..self.goals.len()).expect("one for each goal"), steps);
            }
            self.tally.generated += u64::from(visit.generated);
            self.tally.terminal += u64::from(visit.generated == 0);
            self.tally.expanded += 1;
            let may_stop =
                self.tally.expanded.is_multiple_of(BLOCK_STATES) && self.tally.expanded < self.tally.unique;
            if may_stop && self.is_satisfied() {
                return Err(End::Discovered);
            }
        }
        drop(table);
        // Discoveries in a state still count if its expansion failed.
        for (state, property) in hits {
            self.tally.found[property].get_or_insert(Found::State(state));
        }
        match batch.end {
            Some(end) => Err(end),
            None if self.tally.expanded == self.tally.unique => Ok(()),
            None => self.watch(false),
        }
    }

    /// Decides the `eventually` properties as far as the visited states allow, and sends a final progress
    /// report.
    pub(super) fn finish(&mut self, end: &End) {
        self.waiting.clear();
        self.next.clear();
        if !matches!(end, End::Failed(_) | End::Limit(Limit::Memory)) {
            self.refute(usize::MAX);
        }
        // The search has ended, so a limit no longer matters.
        let _ = self.watch(true);
    }

    pub(super) fn into_parts(self) -> (Tally, Trail) {
        (self.tally, self.trail)
    }

    /// Whether the search has the discoveries that it was asked for.
    pub(super) fn is_satisfied(&self) -> bool {
        let properties = &self.task.properties;
        let found = properties.iter().zip(&self.tally.found).filter(|(_, found)| found.is_some());
        let names: BTreeSet<_> = found.map(|(property, _)| property.name).collect();
        !names.is_empty() && self.task.finish_when().matches(&names, properties)
    }

    /// Looks for counterexamples to `eventually` properties with at most `length_max` states before their
    /// cycle. Returns true if the search may stop.
    fn refute(&mut self, length_max: usize) -> bool {
        self.tally.examined = self.tally.expanded;
        let Some(graph) = &mut self.graph else { return false };
        let mut is_news = false;
        for (goal, &property) in self.goals.iter().enumerate() {
            let found = &mut self.tally.found[property];
            if found.is_none() {
                *found = graph.refute(goal, self.trail.starts, self.task.settings.ignore_cycles, length_max);
                is_news |= found.is_some();
            }
        }
        is_news && self.is_satisfied()
    }

    /// Reports progress and checks the memory limit.
    fn watch(&mut self, is_due: bool) -> Result<(), End> {
        let Tally { generated, unique, expanded, depth, level_end, .. } = self.tally;
        let own = self.table.read().expect(POISONED).bytes()
            + self.trail.bytes()
            + self.graph.as_ref().map_or(0, Graph::bytes)
            + ((self.waiting.len() + self.next.len()) * CHUNK_STATES * size_of::<N>()) as u64;
        let memory_bytes = own.max(self.memory.growth());
        self.tally.memory_bytes_peak = self.tally.memory_bytes_peak.max(memory_bytes);
        self.reporter.report(is_due, |elapsed| Progress {
            generated,
            unique: unique.into(),
            depth,
            queue: (level_end - expanded).into(),
            next: (unique - level_end).into(),
            memory_bytes,
            elapsed,
            ..Progress::default()
        });
        self.limits.out_of_memory(memory_bytes).map_or(Ok(()), |cut| Err(End::Limit(cut.into())))
    }

    #[inline]
    fn admit(&mut self, table: RwLockReadGuard<'a, Table>, key: u64, node: N) -> RwLockReadGuard<'a, Table> {
        if self.task.subject.grouping.is_some() && !table.contains(key) {
            self.next_level.lock().expect(POISONED).insert(key);
        }
        let (table, is_new) = self.insert(table, key);
        if is_new {
            self.trail.tags.push(tag(key));
            if let Some(graph) = &mut self.graph {
                graph.numbers.insert(key, self.tally.unique);
            }
            self.queue(self.tally.unique, node);
            self.tally.unique += 1;
        }
        table
    }

    /// Inserts a fingerprint and returns whether it is new. If a segment is full, the lock is released and
    /// retaken to grow the table.
    #[inline]
    fn insert(&mut self, table: RwLockReadGuard<'a, Table>, key: u64) -> (RwLockReadGuard<'a, Table>, bool) {
        let segment = match table.insert(key) {
            Insertion::Known => return (table, false),
            Insertion::New(segment) => segment,
            Insertion::Full => unreachable!("a segment grows before it is full"),
        };
        self.taken[segment] += 1;
        if self.taken[segment] < self.room[segment] {
            return (table, true);
        }
        drop(table);
        let mut table = self.table.write().expect(POISONED);
        table.note(&self.taken);
        self.taken.fill(0);
        let Ok(()) = table.make_room(|_| Ok::<(), std::convert::Infallible>(()));
        self.room = table.shares(1);
        drop(table);
        (self.table.read().expect(POISONED), true)
    }
}
