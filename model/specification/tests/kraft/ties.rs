//! The three ties between a fast model and the specification: steps, reachable logs, and flaws.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::hash::Hash;

use highwater_protocols::compiled::Compiled;
use highwater_protocols::family::Scale;
use highwater_search::{Options, Stop, fingerprint};
use highwater_specification::check::Specification;
use highwater_specification::kraft::{Bounds, Flaw, Kraft, Record, State, Value};
use stateright::Model;

use crate::run::Run;
use crate::searches::violations;

pub(crate) trait Fast: Compiled {
    /// Bounds within which the specification can follow.
    fn enclosing_bounds(&self) -> Bounds;
    /// Takes the specification's steps for one of this model's. False for a step that is known to have none.
    fn follow(
        &self,
        run: &mut Run<'_>,
        before: &Self::State,
        action: Self::Action,
        after: &Self::State,
    ) -> bool;
    fn logs(&self, state: &Self::State) -> Logs;
    /// Compares what [`Logs`] leaves out.
    fn assert_same_nodes(&self, fast: &Self::State, run: &Run<'_>);
    /// Whether client records have values.
    const HAS_DATA: bool;
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Entry {
    pub(crate) epoch: u8,
    pub(crate) data: u8,
    /// Node and directory.
    pub(crate) voters: Vec<(u8, u8)>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Logs {
    /// Each node's records, log start and high watermark.
    pub(crate) nodes: Vec<(Vec<Entry>, usize, usize)>,
    pub(crate) committed: Vec<Entry>,
}

impl Logs {
    fn of<F: Fast>(state: &State) -> Self {
        let entry = |&Record { epoch, ref value }: &Record| match value {
            Value::Voters(voters) => {
                Entry { epoch, data: 0, voters: voters.iter().map(|key| (key.id, key.directory)).collect() }
            }
            &Value::Data(data) if F::HAS_DATA => Entry { epoch, data, voters: Vec::new() },
            _ => Entry { epoch, data: 0, voters: Vec::new() },
        };
        let log = |log: &[Record]| log.iter().map(entry).collect();
        let nodes = state.nodes.iter().map(|node| (log(&node.log), node.log_start, node.high_watermark));
        Self { nodes: nodes.collect(), committed: log(&state.history.committed) }
    }

    fn entries(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.nodes.iter_mut().flat_map(|node| &mut node.0).chain(&mut self.committed)
    }

    /// Keeps only the order of the epochs.
    pub(crate) fn without_unused_epochs(mut self) -> Self {
        let used: BTreeSet<u8> = self.entries().map(|entry| entry.epoch).collect();
        self.entries().for_each(|entry| entry.epoch = used.range(..=entry.epoch).count() as u8);
        self
    }

    /// The same for every naming of three nodes.
    fn without_names(self) -> Self {
        let renamed = |names: [u8; 3]| {
            let mut logs = self.clone();
            names
                .iter()
                .zip(&self.nodes)
                .for_each(|(&name, node)| logs.nodes[usize::from(name)] = node.clone());
            for entry in logs.entries() {
                entry.voters.iter_mut().for_each(|voter| voter.0 = names[usize::from(voter.0)]);
                entry.voters.sort_unstable();
            }
            logs
        };
        [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]]
            .map(renamed)
            .into_iter()
            .min()
            .unwrap()
    }
}

fn followed<'a, F: Fast>(
    fast: &F,
    mut run: Run<'a>,
    before: &F::State,
    action: F::Action,
    after: &F::State,
) -> Option<Run<'a>> {
    fast.follow(&mut run, before, action, after).then_some(())?;
    assert_eq!(fast.logs(after), Logs::of::<F>(&run.state), "after {action:?} in {before:?}");
    fast.assert_same_nodes(after, &run);
    Some(run)
}

/// Follows every step from every reachable state, up to symmetry. Returns how many were followed, and how many were exempt.
pub(crate) fn follow_all_steps<F: Fast>(fast: &F) -> (usize, usize) {
    let model = Kraft::new(fast.enclosing_bounds());
    let mut queue = VecDeque::from([(fast.init_states()[0], Run::new(&model))]);
    let (mut seen, mut steps, mut exempt) = (HashSet::new(), 0, 0);
    while let Some((before, run)) = queue.pop_front() {
        for (action, after) in fast.next_steps(&before) {
            let Some(run) = followed(fast, run.clone(), &before, action, &after) else {
                exempt += 1;
                continue;
            };
            steps += 1;
            if seen.insert(fast.canonical(&after)) {
                queue.push_back((after, run));
            }
        }
    }
    (steps, exempt)
}

/// Follows seeded walks. Returns the kinds of action that none of them took.
pub(crate) fn follow_walks<F: Fast>(fast: &F, walks: u64) -> Vec<&'static str> {
    let (model, kinds) = (Kraft::new(fast.enclosing_bounds()), fast.action_kinds());
    let mut untaken = kinds.to_vec();
    for mut rng in (0..walks).map(fastrand::Rng::with_seed) {
        let weights: Vec<_> = kinds.iter().map(|_| 4f64.powi(rng.i32(0..4))).collect();
        let (mut before, mut run) = (fast.init_states()[0], Run::new(&model));
        for _ in 0..80 {
            let steps = fast.next_steps(&before).into_iter();
            let step =
                steps.min_by_key(|(action, _)| (-rng.f64().ln() / weights[fast.kind_of(action)]).to_bits());
            let Some((action, after)) = step else { break };
            if let Some(next) = followed(fast, run.clone(), &before, action, &after) {
                untaken.retain(|kind| *kind != kinds[fast.kind_of(&action)]);
                (before, run) = (after, next);
            }
        }
    }
    untaken
}

/// Every value of `view` in a reachable state. Of the states with the same `representative`, one is visited.
pub(crate) fn reachable<M: Model<State: Hash>, V: Eq + Hash>(
    model: &M,
    representative: impl Fn(&M::State) -> M::State,
    view: impl Fn(&M::State) -> V,
) -> HashSet<V> {
    let (mut stack, mut seen, mut views) = (model.init_states(), HashSet::new(), HashSet::new());
    while let Some(state) = stack.pop() {
        views.insert(view(&state));
        let next = model.next_states(&state).into_iter().filter(|next| model.within_boundary(next));
        stack.extend(next.filter(|next| seen.insert(fingerprint(&representative(next)))));
    }
    views
}

/// Returns the number of combinations of logs and high watermarks, which must be the same ones in both.
pub(crate) fn same_logs<F: Fast>(fast: &F, bounds: Bounds, simplify: fn(Logs) -> Logs) -> usize {
    let model = Kraft::new(bounds);
    let [of_fast, of_plain] = [
        reachable(fast, |state| fast.canonical(state), |state| fast.logs(state)),
        reachable(&model, |state| model.representative(state), Logs::of::<F>),
    ]
    .map(|all| all.into_iter().map(|logs| simplify(logs).without_names()).collect::<BTreeSet<_>>());
    assert_eq!(of_fast.difference(&of_plain).next(), None, "only the fast model reaches this");
    assert_eq!(of_plain.difference(&of_fast).next(), None, "only the specification reaches this");
    of_fast.len()
}

/// Replays the counterexample to each property that each flaw breaks. For the flaws in `searched`, the specification has
/// to find its own, to the given property. Returns the number of counterexamples, and those that have an exempt step.
pub(crate) fn same_verdicts<F: Fast>(
    searched: &[(&str, &str)],
) -> (usize, Vec<(&'static str, &'static str)>) {
    let (mut counterexamples, mut exempt) = (0, Vec::new());
    for flaw in F::flaws() {
        let &(_, plain_flaw, rule, plain_bounds) =
            Flaw::ALL.iter().find(|row| row.0 == flaw.id).expect(flaw.id);
        assert_eq!(rule, flaw.rule);
        let mut model = Kraft::new(plain_bounds);
        model.flaw = Some(plain_flaw);
        counterexamples += flaw.breaks.len();
        if let Some(&(_, property)) = searched.iter().find(|row| row.0 == flaw.id) {
            model.only = vec![property.into()];
            assert_eq!((violations(model), flaw.breaks.len()), (vec![property], 1), "{}", flaw.id);
            continue;
        }
        let (mut bounds, mut rules) = (F::bounds_at(Scale::Flaw), F::Rules::default());
        (flaw.bounds)(&mut bounds);
        (flaw.change)(&mut rules);
        let (fast, broken): (_, Vec<_>) =
            (F::new(bounds, rules), flaw.breaks.iter().map(|one| one.claim).collect());
        model.bounds = fast.enclosing_bounds();
        let outcome = fast.search(&Options { stop: Stop::Decided(&broken), ..Options::default() });
        'properties: for name in broken {
            let walk = outcome
                .claims
                .iter()
                .find(|one| one.name == name)
                .and_then(|one| one.walk.as_ref())
                .expect(name);
            let (mut run, mut before) = (Run::checked(&model), &walk.start);
            for (action, after) in &walk.steps {
                if !fast.follow(&mut run, before, *action, after) {
                    exempt.push((flaw.id, name));
                    continue 'properties;
                }
                before = after;
            }
            let violated = run.violated.unwrap();
            assert!(violated.contains(name), "{} breaks {violated:?}, not {name}: {:?}", flaw.id, run.state);
            assert!(
                !flaw.keeps.iter().any(|kept| violated.contains(kept)),
                "{} breaks {violated:?}",
                flaw.id
            );
        }
    }
    (counterexamples, exempt)
}
