//! What a path violates.
//!
//! A state without successors is not reported. At bounds that a player chooses, correct runs end in such states.

use highwater_model::family::Usage;
use serde::Serialize;

use crate::run::Path;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Violated {
    pub(crate) name: &'static str,
    summary: &'static str,
    /// For a liveness property: the state from which the steps can repeat for ever.
    pub(crate) loop_to: Option<usize>,
}

/// The invariants that are violated after `at` steps.
pub(crate) fn invariants(path: &Path<'_>, at: usize) -> Vec<Violated> {
    let stepper = &path.model.stepper;
    let properties = stepper.properties().into_iter().enumerate();
    properties
        .filter(|(index, property)| property.kind == "always" && !stepper.satisfies(*index, path.state(at)))
        .map(|(_, property)| Violated { name: property.name, summary: property.summary, loop_to: None })
        .collect()
}

/// The properties that the end of a path violates, invariants first.
pub(crate) fn at_end(path: &Path<'_>) -> Result<Vec<Violated>, Usage> {
    let (stepper, end) = (&path.model.stepper, path.steps.len());
    let mut violated = invariants(path, end);
    for (index, property) in stepper.properties().into_iter().enumerate() {
        // The longest loop in which the goal is unmet. If any such loop is fair, this one is.
        let unmet = (0..=end).rev().take_while(|&at| !stepper.satisfies(index, path.state(at)));
        if property.kind == "leads-to"
            && let Some(first) = unmet.filter(|&at| path.state(at) == path.state(end)).last()
        {
            let suspected = Violated { name: property.name, summary: property.summary, loop_to: Some(first) };
            if path.execution_about(Some(&suspected))?.story.claim == property.name {
                violated.push(suspected);
            }
        }
    }
    Ok(violated)
}
