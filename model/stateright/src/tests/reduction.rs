//! Compares partial-order reduction with the full search on random programs, and tests groups that are not
//! local.

use highwater_search::fingerprint;
use stateright::{Checker, Model, Property};

use super::{Counters, Increment, transcript};
use crate::{Builder, Highwater, Running, Verdict};

/// Processes that all run the same program on a shared variable. A state is the variable followed by each
/// process's program counter.
#[derive(Debug, Clone)]
struct Program {
    processes: usize,
    /// The branches at each program location.
    code: Vec<Vec<Branch>>,
    bad: u8,
}

#[derive(Debug, Clone, Copy)]
struct Branch {
    to: u8,
    /// A compare-and-swap on the variable: the expected value and the new value.
    swap: Option<(u8, u8)>,
}

impl Program {
    fn random(seed: u64) -> Self {
        let mut count = 0_u64;
        let mut below = |bound: u64| {
            count += 1;
            (fingerprint(&(seed, count)) % bound) as u8
        };
        let mut place = || {
            let is_shared = below(5) < 2;
            let branches = 1 + below(2) + u8::from(is_shared);
            (0..branches)
                .map(|_| Branch { to: below(7), swap: is_shared.then(|| (below(3), below(4))) })
                .collect()
        };
        Self { processes: 3, code: (0..7).map(|_| place()).collect(), bad: 3 }
    }

    fn group(&self, state: &[u8], (process, _): (usize, usize)) -> Option<usize> {
        self.code[usize::from(state[process])].iter().all(|branch| branch.swap.is_none()).then_some(process)
    }

    fn reduced(self) -> Builder<Self> {
        self.highwater().partial_order(|program, state, action| program.group(state, *action))
    }
}

impl Model for Program {
    type State = Vec<u8>;
    type Action = (usize, usize);

    fn init_states(&self) -> Vec<Vec<u8>> {
        vec![vec![0; 1 + self.processes]]
    }

    fn actions(&self, state: &Vec<u8>, actions: &mut Vec<(usize, usize)>) {
        for (process, place) in state.iter().enumerate().skip(1) {
            actions.extend((0..self.code[usize::from(*place)].len()).map(|branch| (process, branch)));
        }
    }

    fn next_state(&self, state: &Vec<u8>, (process, branch): (usize, usize)) -> Option<Vec<u8>> {
        let Branch { to, swap } = self.code[usize::from(state[process])][branch];
        let (old, new) = swap.unwrap_or((state[0], state[0]));
        let mut next = state.clone();
        (next[0], next[process]) = (new, to);
        (state[0] == old).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always("not bad", |program, state| state[0] != program.bad),
            Property::<Self>::always("not two", |_, state| state[0] != 2),
            Property::<Self>::sometimes("one", |_, state| state[0] == 1),
            Property::<Self>::always("true", |_, _| true),
            Property::<Self>::eventually("changed", |_, state| state[0] != 0),
        ]
    }
}

fn sorted(state: &[u8]) -> Vec<u8> {
    let mut state = state.to_vec();
    state[1..].sort_unstable();
    state
}

/// Each property's verdict, and the length of its counterexample.
fn findings(checker: &Running<Program>) -> Vec<String> {
    assert_eq!(checker.results().error(), None);
    let properties = checker.results().runs().iter().flat_map(|run| &run.properties);
    properties
        .map(|one| format!("{} {:?} {:?}", one.name, one.verdict, one.steps.filter(|_| one.kind == "always")))
        .collect()
}

#[test]
fn verdicts_and_shortest_counterexamples_are_those_of_the_full_search() {
    let (mut violated, mut all, mut visited) = (0, 0, 0);
    for seed in 0..60 {
        let program = Program::random(seed);
        let full = program.clone().highwater().spawn_bfs();
        let reduced = program.clone().reduced().spawn_bfs();
        let both = program.clone().reduced().symmetry_fn(|state| sorted(state)).spawn_bfs();
        assert_eq!(findings(&reduced), findings(&full), "{program:?}");
        assert_eq!(findings(&both), findings(&full), "{program:?}");
        violated += usize::from(full.discovery("not bad").is_some());
        all += full.results().runs()[0].unique;
        visited += reduced.results().runs()[0].unique;
    }
    assert!((10..50).contains(&violated) && visited < all, "{violated} violated; {visited} of {all} states");
}

#[test]
fn process_that_loops_locally_does_not_hide_the_others() {
    let local = |to| vec![Branch { to, swap: None }];
    for last in [1, 2] {
        let first = vec![Branch { to: 1, swap: Some((0, 1)) }, Branch { to: 1, swap: Some((1, 3)) }];
        let program = Program { processes: 2, code: vec![first, local(2), local(last)], bad: 3 };
        assert_eq!(program.reduced().spawn_bfs().discovery("not bad").unwrap().into_actions().len(), 2);
    }
}

/// Each process takes six local steps and then increments the variable.
fn workers(processes: usize) -> Program {
    let mut code: Vec<Vec<Branch>> = (1..=6).map(|to| vec![Branch { to, swap: None }]).collect();
    code.push((0..processes as u8).map(|old| Branch { to: 7, swap: Some((old, old + 1)) }).collect());
    code.push(Vec::new());
    Program { processes, code, bad: u8::MAX }
}

#[test]
fn ten_billion_states_are_checked_in_a_few_thousand() {
    // The liveness search would need all 8^12 states, so it is cut short.
    let checker = workers(12).reduced().target_state_count(30_000).spawn_bfs();
    let safety = &checker.results().runs()[0];
    assert_eq!(
        (safety.unique, safety.properties[0].verdict),
        (6 * 12 + (1 << 12), highwater_search::PropertyVerdict::Holds)
    );
    assert!(checker.results().to_string().contains("under partial-order reduction"));
}

#[test]
fn result_is_the_same_on_several_threads_and_after_a_resume() {
    let mut program = workers(5);
    program.code[2].push(Branch { to: 0, swap: None });
    program.code[4].push(Branch { to: 1, swap: None });
    program.code[7].push(Branch { to: 3, swap: None });
    let reduced = || program.clone().reduced().ignore_cycles();
    let safety =
        |checker: Running<Program>| transcript(&checker).split("\"liveness\"").next().unwrap().to_owned();
    let limit = 20_000;
    let whole = safety(reduced().target_state_count(limit).spawn_bfs());
    assert_eq!(safety(reduced().target_state_count(limit).threads(4).spawn_bfs()), whole);
    let counts = |checker: Running<Program>| {
        (checker.results().runs()[0].unique, checker.results().runs()[0].generated)
    };
    let directory = tempfile::tempdir().unwrap();
    for stop in [50, 333, 1_000] {
        assert!(
            reduced().resume(directory.path()).target_state_count(stop).spawn_bfs().results().runs()[0]
                .checkpoint
                .is_some()
        );
    }
    let unreduced = program
        .clone()
        .highwater()
        .symmetry_fn(Clone::clone)
        .ignore_cycles()
        .resume(directory.path())
        .spawn_bfs();
    assert!(unreduced.results().error().unwrap().contains("partial-order reduction"));
    let resumed = reduced().resume(directory.path()).target_state_count(limit).spawn_bfs();
    assert_eq!(counts(resumed), counts(reduced().target_state_count(limit).spawn_bfs()));
}

#[test]
fn action_that_is_not_local_is_an_error_that_names_it() {
    let error = |model: Counters| {
        let checker = model
            .highwater()
            .partial_order(|_, _, Increment(counter)| (*counter == 0).then_some(0))
            .spawn_bfs();
        assert_eq!(checker.results().verdict() == Verdict::Holds, checker.results().error().is_none());
        checker.results().error().unwrap_or_default().to_owned()
    };
    assert_eq!(error(Counters::new(3, 3)), "");
    // Without the audit this would hold, because the reduced search advances the first counter first.
    let visible = Counters::new(3, 3)
        .with(Property::<Counters>::always("ahead", |_, state| state[0] > 0 || state[1] < 2));
    assert!(error(visible).contains("Increment(0) local, but after"));
    let resets = Counters {
        meddle: |state| state[0] *= u32::from(state[1] != 1 || state[0] != 1),
        ..Counters::new(3, 3)
    };
    assert!(error(resets).contains("partial_order(..) calls the action Increment(0) local"));
    let doubles =
        Counters { meddle: |state| state[2] = state[2].max(state[0].min(1)), ..Counters::new(3, 3) };
    assert!(error(doubles).contains("does not commute with Increment(2)"));
}
