//! Rebuilds a path from a chain of fingerprints.

use super::fingerprint::fingerprint;
use super::outcome::Walk;
use super::spec::Spec;

/// The fingerprint that identifies a state in the search. Under symmetry, this is its representative's.
#[inline(always)]
pub(crate) fn known_as<M: Spec>(model: &M, symmetry: bool, state: &M::State) -> u64 {
    if symmetry { fingerprint(&model.canonical(state)) } else { fingerprint(state) }
}

/// Rebuilds the path whose states have the fingerprints in `chain`, starting from an initial state.
///
/// The path is concrete even under symmetry: each state is a successor of the previous state, not of its
/// representative. If several actions match, the first in the model's order is taken. Returns `None` if no
/// action matches, which means that two states share a fingerprint or that `canonical` breaks its contract.
pub(crate) fn rebuild<M: Spec>(model: &M, symmetry: bool, chain: &[u64]) -> Option<Walk<M>> {
    let (&first, rest) = chain.split_first()?;
    let start = model
        .init_states()
        .into_iter()
        .find(|state| model.within_boundary(state) && known_as(model, symmetry, state) == first)?;
    let mut steps = Vec::with_capacity(rest.len());
    let mut state = start;
    let mut actions = Vec::new();
    for &wanted in rest {
        actions.clear();
        model.actions(&state, &mut actions);
        let step = actions.iter().find_map(|action| {
            let next = model.next_state(&state, *action)?;
            let fits = model.within_boundary(&next) && known_as(model, symmetry, &next) == wanted;
            fits.then_some((*action, next))
        })?;
        state = step.1;
        steps.push(step);
    }
    Some(Walk { start, steps, loop_to: None })
}
