//! Tests the checker against Stateright's own checker, against brute force, and on bad input.

mod actors;
mod bad_input;
mod graphs;
mod reduction;
mod reports;

use stateright::{Checker, Model, Property};

use crate::{Checkable, Running};

/// A vector of counters that each count up to `top`. The state is heap-allocated, and the levels span many
/// chunks.
#[derive(Clone)]
struct Counters {
    counters: usize,
    top: u32,
    properties: Vec<Property<Self>>,
    /// Called with each successor.
    meddle: fn(&mut Vec<u32>),
}

impl Counters {
    fn new(counters: usize, top: u32) -> Self {
        Self { counters, top, properties: vec![Property::always("true", |_, _| true)], meddle: |_| () }
    }

    fn with(mut self, property: Property<Self>) -> Self {
        self.properties.push(property);
        self
    }
}

#[derive(Debug, Clone, PartialEq)]
struct Increment(usize);

impl Model for Counters {
    type State = Vec<u32>;
    type Action = Increment;

    fn init_states(&self) -> Vec<Vec<u32>> {
        vec![vec![0; self.counters]]
    }

    fn actions(&self, _: &Vec<u32>, actions: &mut Vec<Increment>) {
        actions.extend((0..self.counters).map(Increment));
    }

    fn next_state(&self, state: &Vec<u32>, Increment(counter): Increment) -> Option<Vec<u32>> {
        let mut next = state.clone();
        next[counter] += 1;
        (self.meddle)(&mut next);
        Some(next)
    }

    fn within_boundary(&self, state: &Vec<u32>) -> bool {
        state.iter().all(|count| *count <= self.top)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        self.properties.clone()
    }
}

fn counts<M: Model>(checker: &impl Checker<M>) -> (usize, usize, usize) {
    (checker.unique_state_count(), checker.state_count(), checker.max_depth())
}

/// Everything in the results that must not depend on how the search was run.
fn transcript<M: Checkable>(checker: &Running<M>) -> String {
    let json = checker.results().json();
    let varies = |line: &&str| line.contains("\"seconds\"") || line.contains("\"memory_bytes_peak\"");
    json.lines().filter(|line| !varies(line)).collect::<Vec<_>>().join("\n")
}

/// Returns the message that `run` panics with.
fn refusal<T>(run: impl FnOnce() -> T) -> String {
    crate::subject::guarded(run).err().expect("a panic")
}
