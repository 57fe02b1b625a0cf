//! Checks a refinement mapping: a function from a specification's states to a proof's, under which each step of the
//! specification is a short sequence of the proof's actions, followed by a loss of messages.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

use highwater_search::fingerprint;
use highwater_specification::check::Specification;
use highwater_specification::proof::system::{Kind, System};
use highwater_specification::proof::{PROOFS, parse};
use highwater_specification::walk::walk;

use crate::evaluate::{Arguments, Evaluator, Tables, Value};

/// The elements of each sort, by its name.
pub(crate) type Universe<'a> = BTreeMap<&'a str, BTreeSet<Value>>;
/// Names of the proof's actions, in order, and the first arguments of each. One that ends with `?` may be left out.
pub(crate) type Calls = Vec<(&'static str, Vec<Value>)>;

pub(crate) trait Refines: Specification {
    /// The meaning of the proof's fixed symbols.
    fn fixed(&self, name: &str, arguments: Arguments) -> Value;
    fn map(&self, state: &Self::State) -> Facts;
    /// The universe of a step has 0, and what its two states mention. This adds the rest.
    fn complete(&self, universe: &mut Universe<'_>);
    fn calls(&self, before: &Self::State, action: &Self::Action, after: &Self::State) -> Calls;
    /// What leads from the proof's initial state to the specification's.
    fn initial_calls(&self) -> Calls {
        Calls::new()
    }
}

/// A state of the proof. What it does not mention is 0, or false.
#[derive(Debug, Default, Hash)]
pub(crate) struct Facts(Vec<(&'static str, Arguments, Value)>);

impl Facts {
    pub(crate) fn set(&mut self, name: &'static str, arguments: &[Value], value: impl Into<Value>) {
        let (mut padded, value) = (Arguments::default(), value.into());
        padded[..arguments.len()].copy_from_slice(arguments);
        self.0.extend((value != 0).then_some((name, padded, value)));
    }
}

pub(crate) fn add(universe: &mut Universe<'_>, sort: &str, values: impl IntoIterator<Item = Value>) {
    universe.get_mut(sort).expect(sort).extend(values);
}

pub(crate) struct Refinement {
    system: System,
    /// Fingerprints of the steps and universes that have passed with the current model.
    passed: HashSet<u64>,
    taken: BTreeSet<String>,
}

impl Refinement {
    pub(crate) fn new<M: Refines>(without: Option<&str>) -> Self {
        let (_, text) = PROOFS.iter().find(|(name, _)| *name == M::NAME).unwrap();
        Self { system: parse(text, without).unwrap(), passed: HashSet::new(), taken: BTreeSet::new() }
    }

    /// Checks every step from every reachable state, up to symmetry.
    pub(crate) fn search<M: Refines>(&mut self, model: &M) -> Result<(), String> {
        self.start(model)?;
        let (mut pending, mut seen, mut steps) = (VecDeque::from(model.init_states()), HashSet::new(), 0);
        while let Some(state) = pending.pop_front() {
            let facts = model.map(&state);
            for (action, next) in
                model.next_steps(&state).into_iter().filter(|(_, next)| model.within_boundary(next))
            {
                self.step(model, Some(&facts), &model.calls(&state, &action, &next), &model.map(&next))
                    .map_err(|error| format!("{action:?} {error}"))?;
                steps += 1;
                if seen.insert(fingerprint(&model.representative(&next))) {
                    pending.push_back(next);
                }
            }
        }
        report::<M>(steps, "a search");
        Ok(())
    }

    pub(crate) fn sample<M: Refines>(&mut self, model: &M, walks: u64) -> Result<(), String> {
        self.start(model)?;
        let mut steps = 0;
        for seed in 0..walks {
            let walk = walk(model, seed);
            let mut state = &walk.start;
            for (action, next) in &walk.steps {
                self.step(
                    model,
                    Some(&model.map(state)),
                    &model.calls(state, action, next),
                    &model.map(next),
                )
                .map_err(|error| format!("seed {seed}: {action:?} {error}"))?;
                state = next;
            }
            steps += walk.steps.len();
        }
        report::<M>(steps, "random walks");
        Ok(())
    }

    /// So no action of the proof is safe merely because its guard is false.
    pub(crate) fn assert_every_action_was_taken(&self) {
        assert_eq!(self.taken, self.system.actions.iter().map(|action| action.name.clone()).collect());
    }

    fn start<M: Refines>(&mut self, model: &M) -> Result<(), String> {
        self.passed.clear();
        model
            .init_states()
            .iter()
            .try_for_each(|state| self.step(model, None, &model.initial_calls(), &model.map(state)))
    }

    /// `None` is the proof's initial state.
    fn step<M: Refines>(
        &mut self,
        model: &M,
        before: Option<&Facts>,
        calls: &Calls,
        after: &Facts,
    ) -> Result<(), String> {
        let is_stutter = calls.is_empty() && before.is_some_and(|before| before.0 == after.0);
        if is_stutter || !self.passed.insert(fingerprint(&(before, calls, after))) {
            return Ok(());
        }
        let system = &self.system;
        let mut elements = vec![BTreeSet::from([0]); system.sorts.len()];
        let start = before.map(|facts| tables(system, facts, &mut elements));
        let goal = tables(system, after, &mut elements);
        let mut universe = system.sorts.iter().map(|sort| &*sort.name).zip(elements).collect();
        model.complete(&mut universe);
        let universe: Vec<_> =
            system.sorts.iter().map(|sort| Vec::from_iter(universe[&*sort.name].clone())).collect();
        let fixed = &|name: &str, arguments| model.fixed(name, arguments);
        let mut evaluator =
            Evaluator { system, universe: &universe, fixed, variables: vec![0; system.variables.len()] };
        if self.passed.insert(fingerprint(&universe)) {
            for axiom in &system.axioms {
                assert!(
                    evaluator.holds(&goal, &axiom.term),
                    "the axiom {} is false in {universe:x?}",
                    axiom.name
                );
            }
        }
        let start = start.unwrap_or_else(|| evaluator.initial_state());
        let each = calls
            .iter()
            .flat_map(|(names, given)| names.split_whitespace().map(move |name| (name, &given[..])));
        let taken = find_path(&mut evaluator, &start, &each.collect::<Vec<_>>(), &goal)
            .ok_or_else(|| format!("is no step of the proof: {calls:?}\nfrom {before:x?}\nto {after:x?}"))?;
        self.taken.extend(taken.into_iter().map(String::from));
        Ok(())
    }
}

#[expect(clippy::print_stdout, reason = "`--show-output` shows how much was checked")]
fn report<M: Refines>(steps: usize, source: &str) {
    assert!(steps > 0);
    println!("{}: {steps} steps of {source}", M::NAME);
}

/// Also adds what the facts mention to the elements of its sort.
fn tables(system: &System, facts: &Facts, elements: &mut [BTreeSet<Value>]) -> Tables {
    let mut tables = Tables::new();
    for &(name, arguments, value) in &facts.0 {
        let (id, symbol) = system.symbols.iter().enumerate().find(|(_, one)| one.name == name).expect(name);
        elements[symbol.sort].insert(value);
        for (&parameter, argument) in symbol.parameters.iter().zip(arguments) {
            elements[system.variables[parameter].sort].insert(argument);
        }
        tables.insert((id, arguments), value);
    }
    tables
}

/// Returns the actions that it took, last first.
fn find_path<'a>(
    evaluator: &mut Evaluator<'_>,
    state: &Tables,
    calls: &[(&'a str, &[Value])],
    goal: &Tables,
) -> Option<Vec<&'a str>> {
    let system = evaluator.system;
    let Some((&(call, given), rest)) = calls.split_first() else {
        let kept = state
            .iter()
            .filter(|(key, _)| system.symbols[key.0].kind != Kind::Message || goal.contains_key(key));
        return kept.eq(goal).then(Vec::new);
    };
    let name = call.trim_end_matches('?');
    if name != call
        && let Some(path) = find_path(evaluator, state, rest, goal)
    {
        return Some(path);
    }
    let action = system.actions.iter().find(|action| action.name == name).expect(name);
    let successors = evaluator.successors(state, action, given);
    let mut path = successors.iter().find_map(|next| find_path(evaluator, next, rest, goal))?;
    path.push(name);
    Some(path)
}

/// The specification without a rule takes a step that the proof does not allow, and only because of that rule.
pub(crate) fn assert_refused<M: Refines>(flawed: &M, rule: &str) {
    let error = Refinement::new::<M>(None).search(flawed).unwrap_err();
    assert!(error.contains("is no step of the proof"), "{error}");
    Refinement::new::<M>(Some(rule)).search(flawed).unwrap();
}
