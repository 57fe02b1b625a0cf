//! Assertions and helpers shared by the tests of all models.

use std::collections::HashSet;

use stateright::Checker;

use super::{Family, Scale};
use crate::check::{self, Options, Outcome, PropertyKind, PropertyVerdict, Spec, Stop, Verdict};
use crate::trace::Event;

pub(crate) fn exhausted(symmetry: bool) -> Options<'static> {
    Options { symmetry, stop: Stop::Exhausted, ..Options::default() }
}

/// The model with the correct rules.
pub(crate) fn correct<F: Family>(scale: Scale) -> F {
    F::new(F::bounds_at(scale), F::Rules::default())
}

/// The correct rules with `change` applied.
pub(crate) fn changed<F: Family>(change: fn(&mut F::Rules)) -> F::Rules {
    let mut rules = F::Rules::default();
    change(&mut rules);
    rules
}

/// Runs the safety search under `rules`, at the flaw bounds adjusted by `change`.
pub(crate) fn safety<F: Family>(rules: F::Rules, change: fn(&mut F::Bounds)) -> Outcome<F> {
    let mut bounds = F::bounds_at(Scale::Flaw);
    change(&mut bounds);
    check::search(&F::new(bounds, rules), &exhausted(true))
}

/// Runs the liveness search under `rules`.
pub(crate) fn liveness<F: Family>(rules: F::Rules) -> Outcome<F> {
    check::liveness(&F::new(F::bounds_at(Scale::Liveness), rules), &exhausted(false))
}

pub(crate) fn verdicts<M: Spec>(outcome: &Outcome<M>) -> Vec<(&'static str, PropertyVerdict)> {
    outcome.claims.iter().map(|claim| (claim.name, claim.verdict)).collect()
}

/// The length of the shortest counterexample to `claim`, if it is violated.
pub(crate) fn steps<M: Spec>(outcome: &Outcome<M>, claim: &str) -> Option<usize> {
    let claim = outcome.claims.iter().find(|outcome| outcome.name == claim)?;
    match claim.verdict {
        PropertyVerdict::Violated => claim.walk.as_ref().map(|walk| walk.steps.len()),
        _ => None,
    }
}

/// The first `count` states in breadth-first order, found by a traversal that shares no code with the
/// checker.
pub(crate) fn reachable<M: Spec>(model: &M, count: usize) -> Vec<M::State> {
    let mut states = model.init_states();
    let mut seen: HashSet<M::State> = states.iter().copied().collect();
    let mut actions = Vec::new();
    let mut at = 0;
    while at < states.len() && states.len() < count {
        let state = states[at];
        model.actions(&state, &mut actions);
        for action in actions.drain(..) {
            if let Some(next) = model.next_state(&state, action)
                && seen.insert(next)
            {
                states.push(next);
            }
        }
        at += 1;
    }
    states
}

/// Asserts the counts at the test bounds, and compares them with Stateright's own search.
pub(crate) fn assert_counts<F: Family<State: 'static>>(unique: u64, depth: u32) {
    let model: F = correct(Scale::Test);
    let ours = check::search(&model, &exhausted(false));
    assert_eq!(ours.verdict, Verdict::Holds);
    assert_eq!((ours.unique, ours.depth), (unique, depth));
    let theirs = model.checker().spawn_bfs().join();
    assert_eq!(theirs.unique_state_count() as u64, ours.unique);
    theirs.assert_properties();
}

/// Asserts that symmetry reduces the state count, by a factor of at most `orbit`, and changes no verdict.
pub(crate) fn assert_symmetry<F: Family>(bounds: F::Bounds, rules: F::Rules, orbit: u64) {
    let model = F::new(bounds, rules);
    let full = check::search(&model, &exhausted(false));
    let reduced = check::search(&model, &exhausted(true));
    assert_eq!(verdicts(&full), verdicts(&reduced));
    assert!(reduced.unique < full.unique && reduced.unique * orbit >= full.unique);
}

/// Compares the safety verdicts of the model and its `unreduced` form, for every flaw and for the correct protocol, at the bounds of
/// each flaw after `shrink`. The model must find every counterexample that the unreduced form finds.
///
/// Returns how many flaws break a property at these bounds, and the flaws on which any verdict differs.
pub(crate) fn compare_reductions<F: Family>(
    shrink: fn(&str, &mut F::Bounds),
    unreduced: fn(F) -> F,
) -> (usize, Vec<&'static str>) {
    let (mut broken, mut differing) = (0, Vec::new());
    let mut correct_bounds = Vec::new();
    for flaw in F::flaws() {
        let mut bounds = F::bounds_at(Scale::Flaw);
        (flaw.bounds)(&mut bounds);
        shrink(flaw.id, &mut bounds);
        let search = |model: &F| {
            let outcome =
                check::search(model, &Options { memory_bytes_max: Some(32 << 20), ..exhausted(true) });
            assert_eq!(outcome.cut, None, "{}: too many states at {bounds:?}", flaw.id);
            outcome
        };
        let both =
            |rules| [F::new(bounds, rules), unreduced(F::new(bounds, rules))].map(|model| search(&model));
        let [reduced, full] = both(changed::<F>(flaw.change));
        for (reduced, full) in reduced.claims.iter().zip(&full.claims) {
            assert!(full.walk.is_none() || reduced.walk.is_some(), "{}: {}", flaw.id, full.name);
        }
        broken += usize::from(full.claims.iter().any(|claim| claim.walk.is_some()));
        differing.extend((verdicts(&reduced) != verdicts(&full)).then_some(flaw.id));
        if !correct_bounds.contains(&bounds) {
            correct_bounds.push(bounds);
            let [reduced, full] = both(F::Rules::default());
            assert_eq!(verdicts(&reduced), verdicts(&full), "{bounds:?}");
            assert!(full.claims.iter().all(|claim| claim.walk.is_none()), "{bounds:?}");
            assert!(reduced.unique < full.unique, "{bounds:?}");
        }
    }
    (broken, differing)
}

/// Asserts that each flaw violates the listed properties in the listed number of steps, and preserves those
/// in `keeps`.
pub(crate) fn assert_flaws<F: Family>() {
    let live: HashSet<&str> = properties::<F>(PropertyKind::is_live).collect();
    for flaw in F::flaws() {
        let rules = changed::<F>(flaw.change);
        let safety = safety::<F>(rules, flaw.bounds);
        let live = flaw.breaks.iter().any(|broken| live.contains(broken.claim)).then(|| liveness::<F>(rules));
        for broken in flaw.breaks {
            let found = steps(&safety, broken.claim)
                .or_else(|| live.as_ref().and_then(|live| steps(live, broken.claim)));
            assert_eq!(found, Some(broken.steps), "{} breaks {}", flaw.id, broken.claim);
        }
        for kept in flaw.keeps {
            let verdict = verdicts(&safety).into_iter().find(|(name, _)| name == kept);
            assert_eq!(verdict, Some((*kept, PropertyVerdict::Holds)), "{} keeps {kept}", flaw.id);
        }
    }
}

/// Asserts the converse: every rule has a flaw, and some flaw violates every property that must hold.
pub(crate) fn assert_matrix<F: Family>() {
    let flawed: HashSet<&str> = F::flaws().iter().map(|flaw| flaw.rule).collect();
    let rules: HashSet<&str> = F::rules().iter().map(|rule| rule.name).collect();
    assert_eq!(flawed, rules);
    let broken: HashSet<&str> =
        F::flaws().iter().flat_map(|flaw| flaw.breaks).map(|broken| broken.claim).collect();
    let must_hold = properties::<F>(|kind| !matches!(kind, PropertyKind::Sometimes(_)));
    assert_eq!(must_hold.collect::<HashSet<_>>(), broken);
}

/// The names of the safety and liveness properties whose kind is `wanted`.
fn properties<F: Family>(wanted: fn(&PropertyKind<F>) -> bool) -> impl Iterator<Item = &'static str> {
    let claims = correct::<F>(Scale::Liveness).claims();
    claims.into_iter().filter(move |claim| wanted(&claim.kind)).map(|claim| claim.name)
}

/// Asserts that the first `count` states round-trip through their readable form.
pub(crate) fn assert_lossless<F: Family>(model: &F, count: usize) {
    for state in reachable(model, count) {
        let json = serde_json::to_string(&model.readable(&state)).expect("a readable state is JSON");
        let readable = serde_json::from_str(&json).expect("what was written can be read");
        assert_eq!(model.state_from(&readable), Ok(state), "{json}");
    }
}

/// Asserts that every step from the first `count` states narrates an event, and that each message travels
/// between existing lanes that `may_go` allows.
pub(crate) fn assert_told<F: Family>(model: &F, count: usize, may_go: fn(usize, usize) -> bool) {
    let lanes = model.lanes().len();
    let mut actions = Vec::new();
    for state in reachable(model, count) {
        assert_eq!(model.view(&state).len(), lanes);
        model.actions(&state, &mut actions);
        for action in actions.drain(..) {
            let after = model.next_state(&state, action).expect("an enabled action changes the state");
            let events = model.narrate(&state, &action, &after);
            assert!(!events.is_empty(), "{action:?}");
            for event in events {
                if let Event::Send { from, to, .. }
                | Event::Receive { from, to, .. }
                | Event::Lose { from, to, .. } = event
                {
                    assert!(from < lanes && to < lanes && may_go(from, to), "{action:?}");
                }
            }
        }
    }
}
