//! Stateright's Explorer, compiled once for all models.
//!
//! The Explorer labels an action without its state, and a message's slot means nothing alone. So each action here carries its state.

use std::fmt;
use std::net::SocketAddr;

use stateright::{Model, Path, Property};

use super::stepper::{AnyState, Stepper, Transition};
use crate::trace::{explorer, words};

pub(super) fn serve(stepper: Box<dyn Stepper>, address: SocketAddr) {
    Protocol(stepper).checker().serve(address);
}

struct Protocol(Box<dyn Stepper>);

#[derive(Clone, PartialEq)]
struct Action {
    before: AnyState,
    transition: Option<Transition>,
}

impl fmt::Debug for Action {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.transition.as_ref().map_or("a step that changes nothing", |step| step.kind))
    }
}

macro_rules! conditions {
    ($($index:literal)*) => { &[$(|model, state| model.0.satisfies($index, state)),*] };
}

/// Stateright's conditions cannot capture, so each index of a property has its own function.
const CONDITIONS: &[fn(&Protocol, &AnyState) -> bool] = conditions!(
    0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33 34 35 36 37 38 39
);

impl Model for Protocol {
    type State = AnyState;
    type Action = Action;

    fn init_states(&self) -> Vec<AnyState> {
        self.0.starts()
    }

    fn actions(&self, state: &AnyState, actions: &mut Vec<Action>) {
        let action = |transition| Action { before: state.clone(), transition };
        actions.extend(self.0.transitions(state).into_iter().map(action));
    }

    fn next_state(&self, _: &AnyState, action: Action) -> Option<AnyState> {
        Some(action.transition?.after)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let properties = self.0.properties().into_iter().enumerate();
        properties
            .filter_map(|(index, property)| match property.kind {
                "always" => Some(Property::always(property.name, CONDITIONS[index])),
                "sometimes" => Some(Property::sometimes(property.name, CONDITIONS[index])),
                _ => None,
            })
            .collect()
    }

    fn format_action(&self, action: &Action) -> String {
        let story = self.0.story(&action.before, action.transition.as_slice());
        match story.steps.first().and_then(|step| step.events.first()) {
            Some(event) => format!("{} ({action:?})", words::sentence(&story, event, false)),
            None => format!("{action:?}"),
        }
    }

    fn format_step(&self, before: &AnyState, action: Action) -> Option<String> {
        Some(explorer::describe(&self.0.story(before, &[action.transition?])))
    }

    fn as_svg(&self, path: Path<AnyState, Action>) -> Option<String> {
        let visited = path.into_vec();
        let start = visited.first()?.0.clone();
        let steps: Vec<_> = visited.into_iter().filter_map(|(_, action)| action?.transition).collect();
        Some(explorer::draw(&self.0.story(&start, &steps)))
    }
}
