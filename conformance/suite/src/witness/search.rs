//! Searches for a trace in which the moments occur in order.
//!
//! The search is breadth first from each moment to the next. It keeps many of the states in which a moment
//! holds, nearest first, because the next moment may be unreachable from the first one. For example, a
//! follower may lack something there that it needs later.

use std::hash::Hash;

use highwater_model::check::{Walk, fingerprint};
use rustc_hash::FxHashSet;
use stateright::Model;

use crate::scenario::Line;

/// How many states to keep in which a moment holds.
const KEPT: usize = 400;
/// How many states to explore on the way to a moment before giving up.
const LOOKED_AT_MAX: usize = 300_000;

/// A case translated to a model: the goals to reach, in order.
pub(super) struct Stages<G> {
    /// Each goal, after the line and the step that it comes from.
    all: Vec<(String, G)>,
    /// The line and the step that are being translated.
    place: String,
    /// The number of goals that are moments of the case, as opposed to intermediate stages.
    pub(super) moments: usize,
}

impl<G> Stages<G> {
    pub(super) fn new() -> Self {
        Self { all: Vec::new(), place: "line 0: the beginning".to_owned(), moments: 0 }
    }

    /// Begins the goals of a step.
    pub(super) fn begin(&mut self, Line { line, step }: &Line) {
        self.place = format!("line {line}: {step}");
    }

    /// Says of the current step why it cannot be translated.
    pub(super) fn refusal(&self, why: &str) -> String {
        format!("{}: {why}", self.place)
    }

    pub(super) fn push(&mut self, goal: G, is_moment: bool) {
        self.all.push((self.place.clone(), goal));
        self.moments += usize::from(is_moment);
    }
}

/// A moment to reach, and what is allowed on the way.
pub(super) trait Goal<M: Model> {
    /// Facts about the path that the state itself does not record.
    type Memory: Copy + Default;

    /// Whether the moment holds.
    fn holds(&self, state: &M::State, memory: Self::Memory) -> bool;

    /// Whether the action is allowed on the way, because it is spontaneous or the case performs it.
    fn may(&self, state: &M::State, action: &M::Action) -> bool;

    /// Updates the memory once the moment holds.
    fn remember(&self, _state: &M::State, memory: Self::Memory) -> Self::Memory {
        memory
    }
}

/// The result of a search.
pub(super) struct Found<M: Model> {
    pub(super) walk: Walk<M>,
    /// The number of states explored.
    pub(super) states: usize,
}

/// A state, and how it was reached.
struct Reached<M: Model, S> {
    state: M::State,
    from: Option<(usize, M::Action)>,
    memory: S,
}

/// Finds a trace through all moments.
///
/// # Errors
/// The first moment that it cannot reach.
pub(super) fn search<M, S>(model: &M, stages: &Stages<S>) -> Result<Found<M>, String>
where
    M: Model<State: Copy + Hash, Action: Copy>,
    S: Goal<M>,
{
    let first = |state| Reached { state, from: None, memory: S::Memory::default() };
    let mut reached: Vec<Reached<M, S::Memory>> = model.init_states().into_iter().map(first).collect();
    let mut begin: Vec<usize> = (0..reached.len()).collect();
    for (place, stage) in &stages.all {
        let ends = way(model, stage, &mut reached, &begin);
        if ends.is_empty() {
            return Err(format!("{place}: the model cannot reach this step from the earlier ones"));
        }
        for &end in &ends {
            reached[end].memory = stage.remember(&reached[end].state, reached[end].memory);
        }
        begin = ends;
    }
    let states = reached.len();
    let mut steps = Vec::new();
    let mut at = begin[0];
    while let Some((before, action)) = reached[at].from {
        steps.push((action, reached[at].state));
        at = before;
    }
    steps.reverse();
    Ok(Found { walk: Walk { start: reached[at].state, steps, loop_to: None }, states })
}

/// Returns the states in which the moment holds, nearest first.
fn way<M, S>(model: &M, stage: &S, reached: &mut Vec<Reached<M, S::Memory>>, begin: &[usize]) -> Vec<usize>
where
    M: Model<State: Copy + Hash, Action: Copy>,
    S: Goal<M>,
{
    // States are identified by fingerprint, as in any model search.
    let mut known: FxHashSet<u64> = FxHashSet::default();
    let mut ends = Vec::new();
    let mut level = begin.to_vec();
    level.retain(|at| known.insert(fingerprint(&reached[*at].state)));
    let mut actions = Vec::new();
    while !level.is_empty() && ends.len() < KEPT && known.len() < LOOKED_AT_MAX {
        let mut next = Vec::new();
        for at in level {
            let Reached { state, memory, .. } = reached[at];
            if stage.holds(&state, memory) {
                ends.push(at);
            }
            actions.clear();
            model.actions(&state, &mut actions);
            for &action in actions.iter().filter(|action| stage.may(&state, action)) {
                let Some(after) = model.next_state(&state, action) else { continue };
                if known.insert(fingerprint(&after)) {
                    next.push(reached.len());
                    reached.push(Reached { state: after, from: Some((at, action)), memory });
                }
            }
        }
        level = next;
    }
    ends
}
