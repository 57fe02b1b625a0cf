//! Assertions and helpers shared by the tests of all models.

use std::collections::{BTreeSet, HashSet};

use stateright::Checker;

use super::{Family, Flaw, Scale};
use crate::check::{self, Options, Outcome, PropertyKind, PropertyVerdict, Spec, Stop, Verdict, Walk};
use crate::narration;
use crate::trace::Event;

pub(crate) const SCALES: [Scale; 5] =
    [Scale::Test, Scale::Default, Scale::Deep, Scale::Liveness, Scale::Flaw];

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

/// The bounds of `scale` with `change` applied.
pub(crate) fn adjusted<F: Family>(scale: Scale, change: fn(&mut F::Bounds)) -> F::Bounds {
    let mut bounds = F::bounds_at(scale);
    change(&mut bounds);
    bounds
}

/// The flaw with this id.
pub(crate) fn flaw<F: Family>(id: &str) -> &'static Flaw<F::Bounds, F::Rules> {
    F::flaws().iter().find(|flaw| flaw.id == id).expect("a flaw of the catalogue")
}

/// The model with a flaw, at the flaw's bounds.
pub(crate) fn flawed<F: Family>(flaw: &Flaw<F::Bounds, F::Rules>) -> F {
    F::new(adjusted::<F>(Scale::Flaw, flaw.bounds), changed::<F>(flaw.change))
}

/// Runs the safety search under `rules`, at the flaw bounds adjusted by `change`.
pub(crate) fn safety<F: Family>(rules: F::Rules, change: fn(&mut F::Bounds)) -> Outcome<F> {
    check::search(&F::new(adjusted::<F>(Scale::Flaw, change), rules), &exhausted(true))
}

/// Runs the liveness search under `rules`.
pub(crate) fn liveness<F: Family>(rules: F::Rules) -> Outcome<F> {
    check::liveness(&F::new(F::bounds_at(Scale::Liveness), rules), &exhausted(false))
}

pub(crate) fn verdicts<M: Spec>(outcome: &Outcome<M>) -> Vec<(&'static str, PropertyVerdict)> {
    outcome.claims.iter().map(|property| (property.name, property.verdict)).collect()
}

/// The violated properties other than witnesses, each with the length of its shortest counterexample.
pub(crate) fn violated<M: Spec>(outcome: &Outcome<M>) -> BTreeSet<(&'static str, usize)> {
    let properties = outcome.claims.iter().filter(|property| property.kind != "sometimes");
    let violated = properties.filter(|property| property.verdict == PropertyVerdict::Violated);
    violated
        .map(|property| (property.name, property.walk.as_ref().map_or(0, |walk| walk.steps.len())))
        .collect()
}

/// The counterexample to a property, which must have one.
pub(crate) fn counterexample<'a, M: Spec>(outcome: &'a Outcome<M>, name: &str) -> &'a Walk<M> {
    let property = outcome.claims.iter().find(|property| property.name == name).expect(name);
    assert_eq!(property.verdict, PropertyVerdict::Violated, "{name}");
    property.walk.as_ref().expect("a violation has a path")
}

/// Asserts that every step of a path narrates an event.
pub(crate) fn assert_path_narrated<F: Family>(model: &F, walk: &Walk<F>) {
    for (before, (action, after)) in narration::states(walk).into_iter().zip(&walk.steps) {
        assert!(!model.narrate(before, action, after).is_empty(), "{action:?}");
    }
}

/// The length of the shortest counterexample to a property, if it is violated.
pub(crate) fn steps<M: Spec>(outcome: &Outcome<M>, name: &str) -> Option<usize> {
    let property = outcome.claims.iter().find(|property| property.name == name)?;
    match property.verdict {
        PropertyVerdict::Violated => property.walk.as_ref().map(|walk| walk.steps.len()),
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

/// Asserts that each of the first `count` states has the same representative as its `renamings`, and that a
/// representative is its own.
pub(crate) fn assert_canonical<M: Spec>(model: &M, count: usize, renamings: fn(&M::State) -> Vec<M::State>) {
    for state in reachable(model, count) {
        let representative = model.canonical(&state);
        assert_eq!(model.canonical(&representative), representative);
        for renamed in renamings(&state) {
            assert_eq!(model.canonical(&renamed), representative, "{state:?}");
        }
    }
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
        let mut bounds = adjusted::<F>(Scale::Flaw, flaw.bounds);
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
        broken += usize::from(full.claims.iter().any(|property| property.walk.is_some()));
        differing.extend((verdicts(&reduced) != verdicts(&full)).then_some(flaw.id));
        if !correct_bounds.contains(&bounds) {
            correct_bounds.push(bounds);
            let [reduced, full] = both(F::Rules::default());
            assert_eq!(verdicts(&reduced), verdicts(&full), "{bounds:?}");
            assert!(full.claims.iter().all(|property| property.walk.is_none()), "{bounds:?}");
            assert!(reduced.unique < full.unique, "{bounds:?}");
        }
    }
    (broken, differing)
}

/// Asserts that a flaw changes the rules, that the violations `found` are exactly those that it lists, and
/// that it keeps none of them.
pub(crate) fn assert_breaks_exactly<F: Family>(
    flaw: &Flaw<F::Bounds, F::Rules>,
    found: &BTreeSet<(&str, usize)>,
) {
    assert_ne!(changed::<F>(flaw.change), F::Rules::default(), "{}", flaw.id);
    assert_eq!(
        *found,
        flaw.breaks.iter().map(|broken| (broken.claim, broken.steps)).collect(),
        "{}",
        flaw.id
    );
    for kept in flaw.keeps {
        assert!(found.iter().all(|(name, _)| name != kept), "{}: {kept}", flaw.id);
    }
}

/// Asserts that every property that a flaw keeps holds in `outcome`.
pub(crate) fn assert_keeps<F: Family>(flaw: &Flaw<F::Bounds, F::Rules>, outcome: &Outcome<F>) {
    for kept in flaw.keeps {
        assert!(verdicts(outcome).contains(&(kept, PropertyVerdict::Holds)), "{} keeps {kept}", flaw.id);
    }
}

/// Asserts that each flaw violates the listed properties in the listed number of steps, and preserves those
/// in `keeps`.
pub(crate) fn assert_flaws<F: Family>() {
    let live = liveness_properties::<F>();
    for flaw in F::flaws() {
        let rules = changed::<F>(flaw.change);
        let safety = safety::<F>(rules, flaw.bounds);
        let live = flaw.breaks.iter().any(|broken| live.contains(broken.claim)).then(|| liveness::<F>(rules));
        for broken in flaw.breaks {
            let found = steps(&safety, broken.claim)
                .or_else(|| live.as_ref().and_then(|live| steps(live, broken.claim)));
            assert_eq!(found, Some(broken.steps), "{} breaks {}", flaw.id, broken.claim);
        }
        assert_keeps(flaw, &safety);
    }
}

/// Asserts the converse: every rule has a flaw, and some flaw violates every property that must hold at any
/// of `bounds`.
pub(crate) fn assert_matrix<F: Family>(bounds: &[F::Bounds]) {
    let flawed: HashSet<&str> = F::flaws().iter().map(|flaw| flaw.rule).collect();
    assert_eq!(flawed, F::rules().iter().map(|rule| rule.name).collect());
    for rule in F::rules() {
        assert_ne!(changed::<F>(rule.off), F::Rules::default(), "{}", rule.name);
    }
    let broken: HashSet<&str> =
        F::flaws().iter().flat_map(|flaw| flaw.breaks).map(|broken| broken.claim).collect();
    let properties = bounds.iter().flat_map(|bounds| F::new(*bounds, F::Rules::default()).claims());
    let must_hold = properties.filter(|property| !matches!(property.kind, PropertyKind::Sometimes(_)));
    assert_eq!(broken, must_hold.map(|property| property.name).collect());
}

/// The names of the liveness properties.
pub(crate) fn liveness_properties<F: Family>() -> HashSet<&'static str> {
    let properties = correct::<F>(Scale::Liveness).claims().into_iter();
    properties.filter(|property| property.kind.is_live()).map(|property| property.name).collect()
}

/// Asserts that the initial state is refused with `complaint` once `spoil` has changed its readable form.
pub(crate) fn assert_refused<F: Family>(model: &F, complaint: &str, spoil: fn(&mut F::Readable)) {
    let mut readable = model.readable(&model.init_states()[0]);
    spoil(&mut readable);
    let error = model.state_from(&readable).expect_err(complaint);
    assert!(error.contains(complaint), "{error}");
}

/// Asserts that `bounds` are refused with `complaint`.
pub(crate) fn assert_bounds_refused<F: Family>(bounds: F::Bounds, complaint: &str) {
    let error = F::admit(&bounds, &F::Rules::default()).expect_err(complaint);
    assert!(error.contains(complaint), "{error}");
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
pub(crate) fn assert_narrated<F: Family>(model: &F, count: usize, may_go: fn(usize, usize) -> bool) {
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
