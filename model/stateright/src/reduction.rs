//! Partial-order reduction by ample sets. The user names groups of local actions, and the search expands only
//! one group per state.
//!
//! Two conditions make that sound for `always` and `sometimes`. First, the group must be local, which
//! [`audit`] samples. Second, no action may be postponed forever, so a group is used only if it leads to a
//! state in the next level. Every chain of reduced states then ends in a fully expanded one.

use std::collections::BTreeMap;

use highwater_search::fingerprint;
use stateright::{Expectation, Model, Property};

use crate::Checkable;
use crate::search::Sink;
use crate::subject::{FAULT, Subject};

/// The group of a local action, or `None` for any other action.
pub(crate) type Grouping<M> = fn(&M, &<M as Model>::State, &<M as Model>::Action) -> Option<usize>;

/// How many consecutive non-group actions an audit takes.
const AUDIT_DEPTH: u64 = 6;

/// The groups among `actions`, smallest first.
fn groups<M: Checkable>(
    model: &M,
    grouping: Grouping<M>,
    state: &M::State,
    actions: &[M::Action],
) -> Vec<Vec<M::Action>> {
    let mut groups: BTreeMap<usize, Vec<M::Action>> = BTreeMap::new();
    for action in actions {
        if let Some(group) = grouping(model, state, action) {
            groups.entry(group).or_default().push(action.clone());
        }
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(Vec::len);
    groups
}

/// Gives `sink` the successors of one group. Returns false if no group qualifies and all of `actions` must be
/// taken.
pub(crate) fn expand<M: Checkable>(
    subject: &Subject<'_, M>,
    grouping: Grouping<M>,
    state: &M::State,
    actions: &[M::Action],
    sink: &mut Sink<'_, M::State>,
) -> bool {
    for group in groups(subject.model, grouping, state, actions) {
        let steps: Vec<_> = group.into_iter().filter_map(|action| subject.step(state, action)).collect();
        if steps.iter().any(|(key, ..)| !sink.is_in_this_level_or_before(*key)) {
            steps.into_iter().for_each(|(key, _, next)| sink.add(key, FAULT, Some(next)));
            return true;
        }
    }
    false
}

/// Checks that a state's groups are local, both in that state and along one path of other actions. `seed`
/// chooses the path.
pub(crate) fn audit<M: Checkable>(
    subject: &Subject<'_, M>,
    grouping: Grouping<M>,
    properties: &[Property<M>],
    state: &M::State,
    seed: u32,
) -> Result<(), String> {
    for mut group in groups(subject.model, grouping, state, &subject.actions(state)) {
        group.retain(|action| subject.step(state, action.clone()).is_some());
        let (mut state, mut path) = (state.clone(), Vec::new());
        for depth in (0..AUDIT_DEPTH).take_while(|_| !group.is_empty()) {
            let mut others = subject.steps(&state);
            others.retain(|(_, action, _)| !group.contains(action));
            others.sort_by_key(|(key, ..)| *key);
            for local in &group {
                if let Some(fault) = fault(subject, properties, &state, local, &others) {
                    let when = if path.is_empty() { String::new() } else { format!("after {path:?}, ") };
                    return Err(format!(
                        "partial_order(..) calls the action {local:?} local, but {when}{fault}. Return None for it, or put the actions that \
                         depend on each other in one group"
                    ));
                }
            }
            let Some(choice) = fingerprint(&(seed, depth)).checked_rem(others.len() as u64) else { break };
            let (_, action, next) = others.swap_remove(choice as usize);
            path.push(action);
            state = next;
        }
    }
    Ok(())
}

/// Why an action is not local in this state, if it is not.
fn fault<M: Checkable>(
    subject: &Subject<'_, M>,
    properties: &[Property<M>],
    state: &M::State,
    local: &M::Action,
    others: &[(u64, M::Action, M::State)],
) -> Option<String> {
    let take = |state: &M::State, action: &M::Action| {
        subject
            .actions(state)
            .contains(action)
            .then(|| subject.step(state, action.clone()))?
            .map(|(.., next)| next)
    };
    let Some(after) = take(state, local) else { return Some("it is no longer possible".to_owned()) };
    let mut safety = properties.iter().filter(|property| property.expectation != Expectation::Eventually);
    let differs = |property: &&Property<M>| {
        (property.condition)(subject.model, state) != (property.condition)(subject.model, &after)
    };
    if let Some(property) = safety.find(differs) {
        return Some(format!("it changes the property {:?}", property.name));
    }
    others.iter().find_map(|(_, other, next)| match (take(&after, other), take(next, local)) {
        (None, _) => Some(format!("it disables {other:?}")),
        (_, None) => Some(format!("{other:?} disables it")),
        (Some(one), Some(two)) if one != two => Some(format!("it does not commute with {other:?}")),
        _ => None,
    })
}
