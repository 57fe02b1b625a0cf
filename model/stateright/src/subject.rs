//! Direct calls to the model: listing steps, auditing determinism, replaying routes and locating panics.

use std::any::Any;
use std::collections::{HashSet, VecDeque};
use std::fmt::{Debug, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

use highwater_search::{Walk, fingerprint};
use stateright::{Model, Path};

use crate::Checkable;
use crate::reduction::Grouping;

/// Maps a state to its representative.
pub(crate) type Symmetry<M> = Box<dyn Fn(&M, &<M as Model>::State) -> <M as Model>::State + Send + Sync>;

/// How many states [`Subject::has_stable_order`] expands.
const PROBED_STATES: usize = 128;

/// The label of an action that never has to happen.
pub(crate) const FAULT: u32 = 0;

const ADVICE: &str = "A model may depend only on its arguments: not on randomness, clocks, counters, addresses or the order of a HashMap";

/// A model, and how its states are identified.
pub(crate) struct Subject<'a, M: Checkable> {
    pub(crate) model: &'a M,
    pub(crate) fingerprint: fn(&M::State) -> u64,
    pub(crate) symmetry: Option<&'a Symmetry<M>>,
    /// For partial-order reduction. [`Subject::steps`] ignores it.
    pub(crate) grouping: Option<Grouping<M>>,
}

/// A path without its states, so that it can be kept and sent to other threads.
#[derive(Debug, Clone)]
pub(crate) struct Route {
    /// The [`tag`] of each state, and the [`label`] of the action that leads to it if that matters.
    pub(crate) stops: Vec<(u32, Option<u32>)>,
    pub(crate) loop_to: Option<usize>,
    /// Whether the tags are those of representatives.
    pub(crate) symmetric: bool,
}

/// Truncates a fingerprint to enough bits to tell one state's successors apart.
pub(crate) fn tag(key: u64) -> u32 {
    key as u32
}

/// Identifies an action for fairness. Crashes and lost messages of an actor model are [`FAULT`]s.
pub(crate) fn label<A: Debug>(action: &A, text: &mut String) -> u32 {
    text.clear();
    let _ = write!(text, "{action:?}");
    let is_fault = (text.starts_with("Drop(") || text.starts_with("Crash(")) && is_of_actors::<A>();
    if is_fault { FAULT } else { tag(fingerprint(text)).max(FAULT + 1) }
}

/// Whether `A` is the action type of an `ActorModel`.
pub(crate) fn is_of_actors<A>() -> bool {
    std::any::type_name::<A>().starts_with("stateright::actor::model::ActorModelAction<")
}

/// Runs the model's code, and returns the message of any panic as the error.
pub(crate) fn guarded<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|payload| panic_message(&*payload))
}

fn panic_message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref().copied());
    text.unwrap_or("(no message)").to_owned()
}

/// The error message for a non-deterministic model.
pub(crate) fn not_deterministic(what: &str) -> String {
    format!("the model is not deterministic: {what}. {ADVICE}")
}

impl<M: Checkable> Subject<'_, M> {
    /// The fingerprint that identifies a state in the search.
    #[inline]
    pub(crate) fn key(&self, state: &M::State) -> u64 {
        match self.symmetry {
            None => (self.fingerprint)(state),
            Some(representative) => (self.fingerprint)(&representative(self.model, state)),
        }
    }

    /// The initial states within the boundary.
    pub(crate) fn starts(&self) -> Vec<(u64, M::State)> {
        let states = self.model.init_states().into_iter().filter(|state| self.model.within_boundary(state));
        states.map(|state| (self.key(&state), state)).collect()
    }

    pub(crate) fn actions(&self, state: &M::State) -> Vec<M::Action> {
        let mut actions = Vec::new();
        self.model.actions(state, &mut actions);
        actions
    }

    pub(crate) fn step(&self, state: &M::State, action: M::Action) -> Option<(u64, M::Action, M::State)> {
        let next = self.model.next_state(state, action.clone())?;
        self.model.within_boundary(&next).then(|| (self.key(&next), action, next))
    }

    /// The steps that stay within the boundary.
    pub(crate) fn steps(&self, state: &M::State) -> Vec<(u64, M::Action, M::State)> {
        self.actions(state).into_iter().filter_map(|action| self.step(state, action)).collect()
    }

    /// Whether the model lists states and actions in the same order every time. One that iterates over a hash set does not.
    pub(crate) fn has_stable_order(&self) -> bool {
        let probe = || {
            let mut waiting = VecDeque::from(self.starts());
            let mut keys: Vec<u64> = waiting.iter().map(|(key, _)| *key).collect();
            let mut seen: HashSet<u64> = keys.iter().copied().collect();
            for _ in 0..PROBED_STATES {
                let Some((_, state)) = waiting.pop_front() else { break };
                for (key, _, next) in self.steps(&state) {
                    keys.push(key);
                    if seen.insert(key) {
                        waiting.push_back((key, next));
                    }
                }
            }
            keys
        };
        // The search will hit the same panic, and report it with its path.
        let Ok(first) = guarded(probe) else { return false };
        (0..3).all(|_| guarded(probe).is_ok_and(|again| again == first))
    }

    /// Expands a state twice, the second time in reverse order, and compares.
    pub(crate) fn audit(&self, state: &M::State) -> Result<(), String> {
        let first = self.steps(state);
        let second: Vec<_> =
            self.actions(state).into_iter().rev().filter_map(|action| self.step(state, action)).collect();
        let keys = |steps: &[(u64, _, _)]| {
            let mut keys: Vec<u64> = steps.iter().map(|(key, ..)| *key).collect();
            keys.sort_unstable();
            keys
        };
        if keys(&first) == keys(&second) {
            return Ok(());
        }
        let both_ways = [(&first, &second), (&second, &first)];
        let difference = both_ways.into_iter().find_map(|(steps, others)| {
            steps.iter().find_map(|(key, action, next)| {
                match others.iter().find(|other| other.1 == *action) {
                    None => Some(format!("action {action:?} is possible in one call and not in another")),
                    Some((other_key, ..)) if other_key == key => None,
                    Some((.., other)) if other == next => Some(format!(
                        "action {action:?} leads to equal states with different hashes: {next:?}"
                    )),
                    Some((.., other)) => {
                        Some(format!("action {action:?} leads to {next:?}, and also to {other:?}"))
                    }
                }
            })
        });
        Err(not_deterministic(difference.as_deref().unwrap_or("two calls of actions() give different steps")))
    }

    /// Names the part of the model that panics in a state, if the panic is reproducible.
    pub(crate) fn culprit(&self, state: &M::State) -> Option<String> {
        let properties = self.model.properties();
        let panics = |condition: fn(&M, &M::State) -> bool| guarded(|| condition(self.model, state)).is_err();
        if let Some(property) = properties.iter().find(|property| panics(property.condition)) {
            return Some(format!("property {:?}", property.name));
        }
        let Ok(actions) = guarded(|| self.actions(state)) else { return Some("actions()".to_owned()) };
        let action =
            actions.iter().find(|action| guarded(|| self.step(state, (*action).clone())).is_err())?;
        Some(format!("action {action:?}"))
    }

    /// Replays a route. If the model diverges from it, the error has the path so far, if any, and a message.
    pub(crate) fn follow(&self, route: &Route) -> Result<Walk<M>, (Option<Walk<M>>, String)> {
        let subject = Subject { symmetry: self.symmetry.filter(|_| route.symmetric), ..*self };
        let start = subject.starts().into_iter().find(|(key, _)| tag(*key) == route.stops[0].0);
        let Some((_, start)) = start else {
            return Err((None, not_deterministic("init_states() no longer gives the start of a path")));
        };
        let mut walk: Walk<M> = Walk { start, steps: Vec::new(), loop_to: None };
        let mut text = String::new();
        for &(wanted, wanted_label) in &route.stops[1..] {
            let mut steps = subject.steps(last_state(&walk));
            steps.retain(|(key, ..)| tag(*key) == wanted);
            let labelled = steps.iter().position(|step| Some(label(&step.1, &mut text)) == wanted_label);
            let Some((_, action, next)) = steps.into_iter().nth(labelled.unwrap_or(0)) else {
                let example = if is_of_actors::<M::Action>() {
                    ", such as whose timer is set (see exact_timers)"
                } else {
                    ""
                };
                let what = format!(
                    "a step that the search took from here cannot be taken again. Either the steps vary, or the \
                     state's Hash omits something that they depend on{example}"
                );
                return Err((Some(walk), not_deterministic(&what)));
            };
            walk.steps.push((action, next));
        }
        Ok(Walk { loop_to: route.loop_to, ..walk })
    }

    /// Converts a route to a Stateright path.
    pub(crate) fn path(&self, route: &Route) -> Result<Path<M::State, M::Action>, String> {
        let Walk { start, steps, .. } = self.follow(route).map_err(|(_, message)| message)?;
        Path::from_actions(self.model, start, steps.iter().map(|(action, _)| action))
            .ok_or_else(|| not_deterministic("a state or an action of a path is not equal to its copy"))
    }
}

/// The last state of a path.
pub(crate) fn last_state<M: Model>(walk: &Walk<M>) -> &M::State {
    walk.steps.last().map_or(&walk.start, |(_, state)| state)
}
