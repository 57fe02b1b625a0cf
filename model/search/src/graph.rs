//! The whole graph of a model, for questions that a visited set cannot answer.

use super::edges::{Edges, NOWHERE, UNFAIR};
use super::fingerprint::fingerprint;
use super::limits::{Limits, Reporter};
use super::options::Progress;
use super::outcome::Cut;
use super::spec::Spec;

/// How many states are expanded between checks of the limits.
const STATES_PER_CHECK: usize = 1024;

/// Every reachable state and every step that changes it.
///
/// - States are numbered in breadth-first order, and in the order of the model's actions within a level, so
///   that everything derived from the numbers is the same on every run.
/// - States are stored and compared in full, so fingerprint collisions cannot merge them.
/// - A step to the same state is not an edge. Two steps between the same states are two edges.
pub(crate) struct Graph<M: Spec> {
    pub(crate) states: Vec<M::State>,
    pub(crate) edges: Edges,
    pub(crate) generated: u64,
    pub(crate) terminal: u64,
    pub(crate) fired: Vec<u64>,
    pub(crate) memory_bytes_peak: u64,
    slots: Vec<u32>,
}

impl<M: Spec> Graph<M> {
    /// Builds the graph, or as much of it as the limits allow.
    pub(crate) fn build(model: &M, limits: Limits<'_>) -> (Self, Option<Cut>) {
        let mut graph = Self {
            states: Vec::new(),
            edges: Edges::default(),
            generated: 0,
            terminal: 0,
            fired: vec![0; model.action_kinds().len()],
            memory_bytes_peak: 0,
            slots: vec![NOWHERE; 1 << 10],
        };
        for state in model.init_states() {
            if model.within_boundary(&state) {
                graph.generated += 1;
                graph.number(state, NOWHERE);
            }
        }
        let cut = graph.expand_all(model, limits);
        graph.memory_bytes_peak = graph.memory_bytes_peak.max(graph.memory_bytes());
        (graph, cut)
    }

    /// Bytes in use, including spare capacity.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let bytes = self.states.capacity() * size_of::<M::State>()
            + self.edges.parents.capacity() * 4
            + self.edges.first_edge.capacity() * 8
            + self.edges.targets.capacity() * 4
            + self.edges.classes.capacity()
            + self.edges.enabled.capacity() * 8
            + self.slots.capacity() * 4;
        bytes as u64
    }

    fn expand_all(&mut self, model: &M, limits: Limits<'_>) -> Option<Cut> {
        let mut actions = Vec::new();
        let mut reporter = limits.reporter();
        let mut expanded = 0;
        while expanded < self.states.len() {
            if expanded == *self.edges.levels.last().expect("starts with one") {
                self.edges.levels.push(self.states.len());
                self.report(&mut reporter, expanded, true);
            }
            if expanded.is_multiple_of(STATES_PER_CHECK) {
                let bytes = self.memory_bytes();
                self.memory_bytes_peak = self.memory_bytes_peak.max(bytes);
                // The vectors double one at a time, and the next check catches that growth.
                if let Some(cut) = limits.out_of_time().or_else(|| limits.out_of_memory(bytes)) {
                    return Some(cut);
                }
                self.report(&mut reporter, expanded, false);
            }
            self.expand(model, expanded as u32, &mut actions);
            expanded += 1;
        }
        None
    }

    fn expand(&mut self, model: &M, from: u32, actions: &mut Vec<M::Action>) {
        let state = self.states[from as usize];
        let mut enabled = 0u64;
        let mut ends = true;
        actions.clear();
        model.actions(&state, actions);
        for action in actions.iter() {
            let Some(next) = model.next_state(&state, *action) else { continue };
            let changes = next != state;
            let class = model.fairness(action).unwrap_or(UNFAIR);
            if changes {
                ends = false;
                if class != UNFAIR {
                    assert!(class < 64, "fairness class {class} of {action:?} is not below 64");
                    enabled |= 1 << class;
                }
            }
            if !model.within_boundary(&next) {
                continue;
            }
            self.generated += 1;
            self.fired[model.kind_of(action)] += 1;
            if changes {
                let target = self.number(next, from);
                self.edges.targets.push(target);
                self.edges.classes.push(class);
            }
        }
        self.terminal += u64::from(ends);
        self.edges.enabled.push(enabled);
        self.edges.first_edge.push(self.edges.targets.len() as u64);
    }

    /// Returns a state's number, assigning a new one if the state has not been seen.
    #[inline]
    fn number(&mut self, state: M::State, parent: u32) -> u32 {
        if (self.states.len() + 1) * 2 > self.slots.len() {
            self.grow();
        }
        let mask = self.slots.len() - 1;
        let mut slot = fingerprint(&state) as usize & mask;
        loop {
            match self.slots[slot] {
                NOWHERE => break,
                number if self.states[number as usize] == state => return number,
                _ => slot = (slot + 1) & mask,
            }
        }
        let number = self.states.len() as u32;
        assert!(number != NOWHERE, "the liveness search supports fewer than 2^32 states");
        self.slots[slot] = number;
        self.states.push(state);
        self.edges.parents.push(parent);
        number
    }

    fn grow(&mut self) {
        let mask = self.slots.len() * 2 - 1;
        let mut slots = vec![NOWHERE; mask + 1];
        for (number, state) in self.states.iter().enumerate() {
            let mut slot = fingerprint(state) as usize & mask;
            while slots[slot] != NOWHERE {
                slot = (slot + 1) & mask;
            }
            slots[slot] = number as u32;
        }
        self.slots = slots;
    }

    fn report(&self, reporter: &mut Reporter<'_>, expanded: usize, due: bool) {
        reporter.report(due, |elapsed| {
            let level_end = *self.edges.levels.last().expect("starts with one");
            Progress {
                generated: self.generated,
                unique: self.states.len() as u64,
                depth: self.edges.depth() as u32,
                queue: (level_end - expanded) as u64,
                next: (self.states.len() - level_end) as u64,
                memory_bytes: self.memory_bytes(),
                elapsed,
                ..Progress::default()
            }
        });
    }
}
