//! Shortest paths through a model's state graph.

use std::hash::Hash;

use highwater_conformance_suite::explore::domain;
use highwater_conformance_suite::scenario::{Scenario, parse};
pub(crate) use highwater_model::scenario::Transition;
use rustc_hash::FxHashSet;
use stateright::Model;

/// The scenario with this head and these lines as its steps.
pub(crate) fn scenario(head: &Scenario, lines: &[String]) -> Result<Scenario, String> {
    let text = format!("{head}\n{}", lines.join("\n"));
    let parsed = parse(&text).map_err(|error| format!("{error} in\n{text}"))?;
    Ok(domain::scenario(head, &parsed.steps.into_iter().map(|line| line.step).collect::<Vec<_>>()))
}

/// Returns a shortest path to each step that `is_new` accepts, searching at most `states_max` states breadth
/// first.
///
/// `enabled` lists the actions to try. Only the first state with a given `representative` is expanded.
pub(crate) fn shortest_walks<M: Model<State: Copy + Eq + Hash, Action: Copy>>(
    model: &M,
    states_max: usize,
    enabled: impl Fn(&M::State, &mut Vec<M::Action>),
    representative: impl Fn(&M::State) -> M::State,
    mut is_new: impl FnMut(&Transition<M::State, M::Action>) -> bool,
) -> Vec<Vec<Transition<M::State, M::Action>>> {
    let mut states: Vec<_> = model.init_states().into_iter().map(|state| (state, None)).collect();
    let mut seen: FxHashSet<M::State> = states.iter().map(|(state, _)| representative(state)).collect();
    let (mut walks, mut actions) = (Vec::new(), Vec::new());
    for place in 0..states_max {
        let Some(&(before, _)) = states.get(place) else { break };
        actions.clear();
        enabled(&before, &mut actions);
        for &action in &actions {
            let Some(after) = model.next_state(&before, action) else { continue };
            let step = Transition::new(before, action, after);
            if is_new(&step) {
                let (mut walk, mut at) = (vec![step], place);
                while let (after, Some((parent, action))) = states[at] {
                    at = parent;
                    walk.push(Transition::new(states[at].0, action, after));
                }
                walk.reverse();
                walks.push(walk);
            }
            if states.len() < states_max && seen.insert(representative(&after)) {
                states.push((after, Some((place, action))));
            }
        }
    }
    walks
}
