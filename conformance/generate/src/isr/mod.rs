//! Generates tests from the `isr` model: a shortest path to each transition class, for each replica count.

mod label;

use std::collections::BTreeMap;

use highwater_conformance_suite::explore::cluster::steps::{Loss, head};
use highwater_conformance_suite::explore::set::Set;
use highwater_model::family::Family;
use highwater_model::isr::state::NOBODY;
use highwater_model::isr::{Acks, Action, Bounds, Election, Isr, Rules, State};
use highwater_model::scenario::isr::steps;
use rustc_hash::FxHashSet;
use stateright::Model;

use crate::walk::{scenario, shortest_walks};

/// Replica count, `min.insync.replicas`, and whether elections may be unclean. The model supports up to three
/// replicas.
const SHAPES: [(u8, u8, bool); 7] =
    [(3, 2, false), (2, 2, false), (2, 1, false), (2, 1, true), (3, 3, false), (3, 1, false), (1, 1, false)];
/// State limit for the search of one shape.
const STATES_MAX: usize = 300_000;

type Transition = crate::walk::Transition<State, Action>;

/// Generates the set.
pub(crate) fn generate() -> Result<Set, String> {
    let mut by_size: BTreeMap<u8, Vec<_>> = BTreeMap::new();
    for (nodes, min_isr, unclean) in SHAPES {
        let bounds = Bounds {
            nodes,
            epochs: 3,
            records: 2,
            messages: 1,
            changes: 5,
            crashes: 1,
            min_isr,
            unfence: 1,
            atomic_fetch: 0,
            stabilise: 0,
        };
        let election = if unclean { Election::Unclean } else { Election::Clean };
        let rules = Rules { election, ..Rules::default() };
        Isr::admit(&bounds, &rules)?;
        let head = head(nodes + 1, 1, nodes, min_isr, if unclean { Loss::Unclean } else { Loss::Nothing });
        for walk in walks(&Isr::new(bounds, rules)) {
            let classes = walk.iter().flat_map(|step| label::classes(&bounds, step));
            let scenario = scenario(&head, &steps(nodes, Acks::Leader, &walk))?;
            by_size.entry(nodes).or_default().push((scenario, classes.map(|it| it.to_string()).collect()));
        }
    }
    let mut all = Set::default();
    for set in by_size.into_values().rev().map(|candidates| Set::covering("isr", candidates)) {
        all.classes.extend(set.classes);
        for mut scenario in set.scenarios {
            scenario.title.clear();
            // Paths that differ only in things no step controls give the same scenario.
            if !all.scenarios.contains(&scenario) {
                all.scenarios.push(scenario);
            }
        }
    }
    for (number, scenario) in (1..).zip(&mut all.scenarios) {
        scenario.title = format!("isr-{number:03}");
    }
    Ok(all)
}

/// Whether scenario steps can trigger an action. The model's controller elects any candidate, but Kafka's
/// elects the first.
fn can_be_caused(state: &State, action: Action, enabled: &[Action]) -> bool {
    let election = enabled.iter().find(|it| matches!(it, Action::Elect { .. }));
    match (action, election) {
        (_, Some(due)) if state.controller.leader == NOBODY => action == *due,
        (Action::Elect { node }, _) => node == 0,
        (Action::Fence { node, successor }, _) => {
            !(0..successor).any(|successor| enabled.contains(&Action::Fence { node, successor }))
        }
        // Nothing is flushed, so a machine crash loses the whole log and a process crash none of it.
        (Action::Crash { node, keep }, _) => keep == 0 || keep == state.nodes[usize::from(node)].leo(),
        _ => true,
    }
}

/// Finds a shortest path to each class by breadth-first search.
fn walks(model: &Isr) -> Vec<Vec<Transition>> {
    let enabled = |state: &State, actions: &mut Vec<Action>| {
        let mut all = Vec::new();
        model.actions(state, &mut all);
        actions.extend(all.iter().filter(|action| can_be_caused(state, **action, &all)));
    };
    let mut classes = FxHashSet::default();
    shortest_walks(
        model,
        STATES_MAX,
        enabled,
        |state| *state,
        |step| {
            let known = classes.len();
            classes.extend(label::classes(&model.bounds(), step));
            classes.len() > known
        },
    )
}
