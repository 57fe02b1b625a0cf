//! A model that is stepped by hand, without its type.
//!
//! This file is compiled once for each model, so it only converts. What can be written on top of [`Stepper`] belongs in its callers.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use highwater_protocols::compiled::Compiled;
use serde_json::{Map, Value};

use super::Family;
use super::entry::{PropertyCard, bounds_by_name};
use crate::check::{Cut, Options, PropertyKind, PropertyVerdict, SpecProperty, Walk};
use crate::trace::{Event, Story, explorer};

/// A model with its bounds and rules. Its methods may panic on the states and transitions of another one.
pub trait Stepper: Send + Sync + sealed::Sealed {
    /// Its bounds by name.
    fn bounds(&self) -> Map<String, Value>;
    /// The name of its granularity.
    fn granularity(&self) -> &'static str;
    /// Its properties.
    fn properties(&self) -> Vec<PropertyCard>;
    /// Its initial states.
    fn starts(&self) -> Vec<AnyState>;
    /// A transition for each enabled action, or `None` if the model ignores that action.
    fn transitions(&self, state: &AnyState) -> Vec<Option<Transition>>;
    /// Whether `state` satisfies the property with this index. For a `leads-to`, that is its goal.
    fn satisfies(&self, property: usize, state: &AnyState) -> bool;
    /// The `Debug` text of a transition's action.
    fn action_name(&self, before: &AnyState, transition: &Transition) -> String;
    /// The events of a transition.
    fn narrate(&self, before: &AnyState, transition: &Transition) -> Vec<Event>;
    /// The story of a path. It names no property, and its scenes have no `state`.
    fn story(&self, start: &AnyState, steps: &[Transition]) -> Story;
    /// A state in the form that `--from` takes.
    fn readable(&self, state: &AnyState) -> Value;
    /// Runs the safety or the liveness search, from one state or else from the initial ones.
    fn search(&self, from: Option<&AnyState>, liveness: bool, options: &Options<'_>) -> Searched;
}

mod sealed {
    pub trait Sealed {}
}

/// A state of any model.
#[derive(Clone)]
#[non_exhaustive]
pub struct AnyState {
    bytes: Vec<u8>,
    debug: fn(&Self, &mut fmt::Formatter<'_>) -> fmt::Result,
}

/// An action and the state that it leads to.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transition {
    /// The index of the action among the enabled ones.
    pub index: usize,
    /// The kind of action.
    pub kind: &'static str,
    /// The state after it.
    pub after: AnyState,
}

/// The result of [`Stepper::search`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Searched {
    /// Distinct states visited.
    pub unique: u64,
    /// Wall time.
    pub elapsed: Duration,
    /// What cut the search short.
    pub cut: Option<Cut>,
    /// The violated properties. Witnesses that were not reached are left out.
    pub violations: Vec<Violation>,
}

/// A violated property.
#[derive(Debug)]
#[non_exhaustive]
pub struct Violation {
    /// Its name.
    pub property: &'static str,
    /// The start and the steps of its shortest counterexample, unless the limits left no room to find them.
    pub path: Option<(AnyState, Vec<Transition>)>,
}

impl PartialEq for AnyState {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for AnyState {}

impl Hash for AnyState {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.bytes.hash(hasher);
    }
}

impl fmt::Debug for AnyState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.debug)(self, formatter)
    }
}

pub(super) struct StepperOf<F: Family> {
    pub(super) model: F,
    pub(super) rules: F::Rules,
    pub(super) granularity: &'static str,
    pub(super) properties: Vec<SpecProperty<F>>,
}

impl<F: Family> StepperOf<F> {
    fn erased(state: &F::State) -> AnyState {
        AnyState {
            bytes: bytemuck::bytes_of(state).to_vec(),
            debug: |state, formatter| fmt::Debug::fmt(&Self::typed(state), formatter),
        }
    }

    fn typed(state: &AnyState) -> F::State {
        bytemuck::pod_read_unaligned(&state.bytes)
    }

    fn enabled(&self, state: &AnyState) -> Vec<F::Action> {
        let mut actions = Vec::new();
        self.model.actions(&Self::typed(state), &mut actions);
        actions
    }

    fn transition(&self, index: usize, action: &F::Action, after: &F::State) -> Transition {
        let kind = self.model.action_kinds()[self.model.kind_of(action)];
        Transition { index, kind, after: Self::erased(after) }
    }

    fn path(&self, walk: &Walk<F>) -> (AnyState, Vec<Transition>) {
        let start = Self::erased(&walk.start);
        let mut steps: Vec<Transition> = Vec::new();
        for (action, after) in &walk.steps {
            let enabled = self.enabled(steps.last().map_or(&start, |step| &step.after));
            let index =
                enabled.iter().position(|known| known == action).expect("a walk takes enabled actions");
            steps.push(self.transition(index, action, after));
        }
        (start, steps)
    }
}

impl<F: Family> sealed::Sealed for StepperOf<F> {}

impl<F: Compiled<Rules: Send + Sync>> Stepper for StepperOf<F> {
    fn bounds(&self) -> Map<String, Value> {
        bounds_by_name(&self.model)
    }

    fn granularity(&self) -> &'static str {
        self.granularity
    }

    fn properties(&self) -> Vec<PropertyCard> {
        self.properties.iter().map(PropertyCard::of).collect()
    }

    fn starts(&self) -> Vec<AnyState> {
        self.model.init_states().iter().map(Self::erased).collect()
    }

    fn transitions(&self, state: &AnyState) -> Vec<Option<Transition>> {
        let mut transitions = Vec::new();
        for action in &self.enabled(state) {
            let after = self.model.next_state(&Self::typed(state), *action);
            transitions.push(after.map(|after| self.transition(transitions.len(), action, &after)));
        }
        transitions
    }

    fn satisfies(&self, property: usize, state: &AnyState) -> bool {
        let (PropertyKind::Always(test)
        | PropertyKind::Sometimes(test)
        | PropertyKind::LeadsTo { to: test, .. }) = self.properties[property].kind;
        test(&self.model, &Self::typed(state))
    }

    fn action_name(&self, before: &AnyState, transition: &Transition) -> String {
        format!("{:?}", self.enabled(before)[transition.index])
    }

    fn narrate(&self, before: &AnyState, transition: &Transition) -> Vec<Event> {
        let action = self.enabled(before)[transition.index];
        self.model.narrate(&Self::typed(before), &action, &Self::typed(&transition.after))
    }

    fn story(&self, start: &AnyState, steps: &[Transition]) -> Story {
        let mut walk = Walk { start: Self::typed(start), steps: Vec::new(), loop_to: None };
        let mut before = start;
        for step in steps {
            walk.steps.push((self.enabled(before)[step.index], Self::typed(&step.after)));
            before = &step.after;
        }
        explorer::story(&self.model, &walk)
    }

    fn readable(&self, state: &AnyState) -> Value {
        serde_json::to_value(self.model.readable(&Self::typed(state))).expect("a readable state is JSON")
    }

    fn search(&self, from: Option<&AnyState>, liveness: bool, options: &Options<'_>) -> Searched {
        let seeded =
            from.map(|from| F::new(self.model.bounds(), self.rules).starting_from(Self::typed(from)));
        let model = seeded.as_ref().unwrap_or(&self.model);
        let outcome = if liveness { model.liveness(options) } else { model.search(options) };
        let mut violations = Vec::new();
        for property in &outcome.claims {
            if property.verdict == PropertyVerdict::Violated && property.kind != "sometimes" {
                let path = property
                    .walk
                    .as_ref()
                    .map(|walk| self.path(model.reordered(walk).as_ref().unwrap_or(walk)));
                violations.push(Violation { property: property.name, path });
            }
        }
        Searched { unique: outcome.unique, elapsed: outcome.elapsed, cut: outcome.cut, violations }
    }
}
