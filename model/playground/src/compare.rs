//! The same steps under other rules or bounds.

use highwater_model::family::Usage;
use highwater_model::family::stepper::Transition;
use highwater_model::trace::Event;

use crate::run::Path;
use crate::setup::Model;

/// Takes the steps of `path` on another model. Also returns the numbers of those that are not possible there, which it skips.
pub(crate) fn follow<'a>(path: &Path<'_>, model: &'a Model) -> Result<(Path<'a>, Vec<usize>), Usage> {
    let mut other = Path::new(model, path.start_index()).or_else(|_| Path::new(model, 0))?;
    let mut skipped = Vec::new();
    for (at, step) in path.steps.iter().enumerate() {
        match counterpart(&other, step.kind, &path.action_name(at, step), path.events(at, step).first()) {
            Some(step) => other.steps.push(step),
            None => skipped.push(at + 1),
        }
    }
    Ok((other, skipped))
}

/// The possible step that is most like a given one.
///
/// Equal actions are not enough: under other rules a message has other contents, or another slot.
fn counterpart(path: &Path<'_>, kind: &str, name: &str, cause: Option<&Event>) -> Option<Transition> {
    let at = path.steps.len();
    let distance = |step: &Transition| {
        let events = path.events(at, step);
        let same_action = path.action_name(at, step) == name;
        let same_cause = events.first() == cause;
        let is_alike = match cause {
            Some(Event::Receive { .. } | Event::Lose { .. }) => events.first().map(lanes) == cause.map(lanes),
            _ => same_action || same_cause,
        };
        is_alike.then_some((!same_cause, !same_action))
    };
    let of_kind = path.possible(at).into_iter().filter(|step| step.kind == kind);
    let nearest =
        of_kind.filter_map(|step| Some((distance(&step)?, step))).min_by_key(|(distance, _)| *distance);
    nearest.map(|(_, step)| step)
}

/// The sender and receiver of a message, or the lane of a note twice.
pub(crate) fn lanes(event: &Event) -> (usize, usize) {
    match *event {
        Event::Send { from, to, .. } | Event::Receive { from, to, .. } | Event::Lose { from, to, .. } => {
            (from, to)
        }
        Event::Note { lane, .. } => (lane, lane),
    }
}
