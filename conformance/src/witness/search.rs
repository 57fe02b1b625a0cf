//! The search for a walk on which moments come true one after another.
//!
//! Breadth first from each moment to the next. Of the states in which one comes true many are kept, the nearest first: the first alone may be one from which
//! the next cannot be reached, such as one in which a follower has not got what it needs later.

use std::hash::Hash;

use highwater_model::check::{Walk, fingerprint};
use rustc_hash::FxHashSet;
use stateright::Model;

/// States that are kept of those in which a moment comes true.
const KEPT: usize = 400;
/// States that are looked at on the way to a moment before the search gives up.
const LOOKED_AT_MAX: usize = 300_000;

/// The way to a moment, and the moment.
pub(super) trait Stage<M: Model> {
    /// What a state does not say of the way that led to it.
    type Memory: Copy + Default;

    /// The step that the case tells it by, and its line.
    fn place(&self) -> (&str, usize);

    /// Whether the case tells of it, or it is a step on the way there.
    fn is_told(&self) -> bool;

    /// Whether the moment has come.
    fn holds(&self, state: &M::State, memory: Self::Memory) -> bool;

    /// Whether this may happen on the way: of itself, or because the case does it.
    fn may(&self, state: &M::State, action: &M::Action) -> bool;

    /// What is to be remembered once the moment has come.
    fn remember(&self, state: &M::State, memory: Self::Memory) -> Self::Memory;
}

/// What was found.
pub(super) struct Found<M: Model> {
    pub(super) walk: Walk<M>,
    /// States looked at.
    pub(super) states: usize,
}

/// A state, and how it was reached.
struct Reached<M: Model, S> {
    state: M::State,
    from: Option<(usize, M::Action)>,
    memory: S,
}

/// A walk through all moments.
///
/// # Errors
/// At which moment it ends.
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

/// Where the moment comes true, the nearest first.
fn way<M, S>(model: &M, stage: &S, reached: &mut Vec<Reached<M, S::Memory>>, begin: &[usize]) -> Vec<usize>
where
    M: Model<State: Copy + Hash, Action: Copy>,
    S: Stage<M>,
{
    // By their fingerprints, as in any search of a model.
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
