//! Searches for a trace in which the moments occur in order.
//!
//! The search is breadth first from each moment to the next. It keeps many of the states in which a moment
//! holds, nearest first, because the next moment may be unreachable from the first one. For example, a
//! follower may lack something there that it needs later.

use std::hash::Hash;

use highwater_model::check::{Walk, fingerprint};
use rustc_hash::FxHashSet;
use stateright::Model;

/// How many states to keep in which a moment holds.
const KEPT: usize = 400;
/// How many states to explore on the way to a moment before giving up.
const LOOKED_AT_MAX: usize = 300_000;

/// A moment to reach, and what is allowed on the way.
pub(super) trait Stage<M: Model> {
    /// Facts about the path that the state itself does not record.
    type Memory: Copy + Default;

    /// The case's step for this stage, and its line.
    fn place(&self) -> (&str, usize);

    /// Whether it comes from a step of the case, as opposed to an intermediate stage.
    fn is_told(&self) -> bool;

    /// Whether the moment holds.
    fn holds(&self, state: &M::State, memory: Self::Memory) -> bool;

    /// Whether the action is allowed on the way, because it is spontaneous or the case performs it.
    fn may(&self, state: &M::State, action: &M::Action) -> bool;

    /// Updates the memory once the moment holds.
    fn remember(&self, state: &M::State, memory: Self::Memory) -> Self::Memory;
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
pub(super) fn search<M, S>(model: &M, stages: &[S]) -> Result<Found<M>, String>
where
    M: Model<State: Copy + Hash, Action: Copy>,
    S: Stage<M>,
{
    let first = |state| Reached { state, from: None, memory: S::Memory::default() };
    let mut reached: Vec<Reached<M, S::Memory>> = model.init_states().into_iter().map(first).collect();
    let mut begin: Vec<usize> = (0..reached.len()).collect();
    for stage in stages {
        let ends = way(model, stage, &mut reached, &begin);
        if ends.is_empty() {
            let (step, line) = stage.place();
            return Err(format!(
                "line {line}: {step}: the model cannot reach this step from the earlier ones"
            ));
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
    S: Stage<M>,
{
    // States are identified by fingerprint, as in any model search.
    let mut known: FxHashSet<u64> = FxHashSet::default();
    let mut ends = Vec::new();
    let mut level = Vec::new();
    for &at in begin {
        if known.insert(fingerprint(&reached[at].state)) {
            level.push(at);
        }
    }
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
