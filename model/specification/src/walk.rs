//! Seeded random walks, for bounds that are too large to exhaust.

use std::collections::{BTreeMap, HashMap};
use std::mem::discriminant;
use std::process::ExitCode;

use fastrand::Rng;
use stateright::{Expectation, Model};

use crate::check::{INCOMPLETE, Specification, VIOLATED};
use crate::explain::{Switchable, explain, tell};

const STEPS_MAX: usize = 300;

/// An initial state, and each action with the state after it.
pub struct Walk<M: Model> {
    pub start: M::State,
    pub steps: Vec<(M::Action, M::State)>,
}

/// Each walk draws its own weight for each kind of action. With equal weights, faults would use the bounds up before anything commits.
pub fn walk<M: Specification>(model: &M, seed: u64) -> Walk<M> {
    let mut rng = Rng::with_seed(seed);
    let start = rng.choice(model.init_states()).expect("a specification has an initial state");
    let (mut steps, mut weights): (Vec<(M::Action, M::State)>, _) = (Vec::new(), HashMap::new());
    let (period, mut speeds) = (rng.usize(10..80), HashMap::new());
    while steps.len() < STEPS_MAX {
        if rng.usize(..period) == 0 {
            speeds.clear();
        }
        let (state, mut actions) = (steps.last().map_or(&start, |(_, state)| state), Vec::new());
        model.actions(state, &mut actions);
        // Sorting by exponentially distributed delays draws by weight, without replacement.
        actions.sort_by_cached_key(|action| {
            let weight = *weights.entry(discriminant(action)).or_insert_with(|| 4f64.powi(rng.i32(0..4)));
            let mut speed_of =
                |node| *speeds.entry(node).or_insert_with(|| if rng.f64() < 0.4 { 1e-4 } else { 1.0 });
            let speed = model.node_of(action).map_or(1.0, &mut speed_of);
            let weight = weight * model.weight(state, action, speed_of);
            (rng.f64().ln().abs() / weight / speed).to_bits()
        });
        let step = actions.into_iter().find_map(|action| {
            let next = model.next_state(state, action.clone())?;
            (next != *state && model.within_boundary(&next)).then_some((action, next))
        });
        let Some(step) = step else { break };
        steps.push(step);
    }
    Walk { start, steps }
}

/// Leaves out actions for as long as the rest still ends in a bad state.
fn shrink<M: Specification>(model: &M, walk: &Walk<M>, is_bad: impl Fn(&M::State) -> bool) -> Walk<M> {
    let replay = |steps: &[(M::Action, M::State)]| {
        let (mut state, mut taken, mut actions) =
            (walk.start.clone(), Vec::new(), steps.iter().map(|(action, _)| action));
        while !is_bad(&state) {
            let (action, mut enabled) = (actions.next()?, Vec::new());
            model.actions(&state, &mut enabled);
            let next = enabled.contains(action).then(|| model.next_state(&state, action.clone())).flatten();
            if let Some(next) = next.filter(|next| model.within_boundary(next)) {
                state = next;
                taken.push((action.clone(), state.clone()));
            }
        }
        Some(taken)
    };
    let mut steps = walk.steps.clone();
    while let Some(shorter) =
        (0..steps.len()).rev().find_map(|at| replay(&[&steps[..at], &steps[at + 1..]].concat()))
    {
        steps = shorter;
    }
    Walk { start: walk.start.clone(), steps }
}

pub(crate) fn violation<M: Switchable>(model: &M, property: &str, walk: &Walk<M>) -> String {
    let explanation = explain(model, walk, &tell(model, walk, property));
    let mut lines: Vec<String> =
        explanation.summary.iter().map(|sentence| format!("  {sentence}\n")).collect();
    for (number, (action, _)) in (1..).zip(&walk.steps) {
        let is_forbidden = explanation.forbidden.as_ref().is_some_and(|forbidden| forbidden.step == number);
        let mark = if is_forbidden { "  ✗ forbidden" } else { "" };
        lines.push(format!("{number:>4}. {}{mark}\n", model.format_action(action)));
    }
    format!("{}: VIOLATED: {property}\n{}", M::NAME, lines.concat())
}

pub(crate) fn report<M: Switchable>(model: &M, first_seed: u64, walks: usize) -> (String, ExitCode) {
    let (properties, mut steps, mut reached) = (model.properties(), 0, BTreeMap::<&str, usize>::new());
    for seed in (0..walks as u64).map(|number| first_seed.wrapping_add(number)) {
        let walk = walk(model, seed);
        steps += walk.steps.len();
        for property in &properties {
            let holds = |state: &M::State| (property.condition)(model, state);
            let mut states = [&walk.start].into_iter().chain(walk.steps.iter().map(|(_, state)| state));
            match property.expectation {
                Expectation::Sometimes => {
                    *reached.entry(property.name).or_default() += usize::from(states.any(holds))
                }
                Expectation::Always if !states.all(holds) => {
                    let text = violation(model, property.name, &shrink(model, &walk, |state| !holds(state)));
                    return (format!("{text}repeat it with --walks 1 --seed {seed}\n"), VIOLATED.into());
                }
                Expectation::Always | Expectation::Eventually => {}
            }
        }
    }
    let reached: Vec<String> =
        reached.iter().map(|(name, count)| format!("  {count} walks reach {name}\n")).collect();
    (
        format!("{}: sampled: no violation in {walks} walks, {steps} steps\n{}", M::NAME, reached.concat()),
        INCOMPLETE.into(),
    )
}
