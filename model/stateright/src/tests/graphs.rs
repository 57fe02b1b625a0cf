//! Plain models: counts, paths, threads, symmetry, `eventually`.

use std::hash::{Hash, Hasher};

use stateright::util::HashableHashSet;
use stateright::{Checker, HasDiscoveries, Model, Property, StateRecorder};

use super::{Counters, counts, refusal, transcript};
use crate::{Highwater, Verdict};

/// Edges `(from, action, to)`. State 0 is initial, and `goal` is a set of states.
#[derive(Debug, Clone)]
struct Graph {
    edges: Vec<(u8, u8, u8)>,
    goal: u32,
}

impl Model for Graph {
    type State = u8;
    type Action = u8;

    fn init_states(&self) -> Vec<u8> {
        vec![0]
    }

    fn actions(&self, state: &u8, actions: &mut Vec<u8>) {
        actions.extend(self.edges.iter().filter(|edge| edge.0 == *state).map(|edge| edge.1));
    }

    fn next_state(&self, state: &u8, action: u8) -> Option<u8> {
        self.edges.iter().find(|edge| (edge.0, edge.1) == (*state, action)).map(|edge| edge.2)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::<Self>::eventually("goal", |graph, state| has(graph.goal, *state))]
    }
}

fn has(set: u32, state: u8) -> bool {
    set >> state & 1 == 1
}

impl Graph {
    fn moves(&self) -> impl Iterator<Item = &(u8, u8, u8)> {
        self.edges.iter().filter(|edge| edge.0 != edge.2)
    }

    fn reach(&self, from: u8, within: u32) -> u32 {
        let step = |seen, _| {
            self.moves().filter(|edge| has(seen, edge.0)).fold(seen, |all, edge| all | (1 << edge.2 & within))
        };
        (0..6).fold(1 << from & within, step)
    }

    /// Whether a behaviour that forever visits these states and takes these actions is weakly fair.
    fn is_fair(&self, set: u32, taken: &[u8]) -> bool {
        let enabled = |state, action| self.moves().any(|edge| (edge.0, edge.1) == (state, action));
        (0..3).all(|action| {
            taken.contains(&action) || (0..6).any(|state| has(set, state) && !enabled(state, action))
        })
    }

    /// Tries every set of states as the one that is visited forever.
    fn avoids_goal(&self) -> bool {
        let reachable = self.reach(0, !self.goal);
        (1..64).filter(|set| set & !reachable == 0).any(|set| {
            let inside = self.moves().filter(|edge| has(set, edge.0) && has(set, edge.2));
            (0..6).all(|state| !has(set, state) || self.reach(state, set) == set)
                && self.is_fair(set, &inside.map(|edge| edge.1).collect::<Vec<_>>())
        })
    }
}

#[test]
fn counts_and_paths_are_those_of_stateright_on_any_number_of_threads() {
    let model = Counters::new(6, 3)
        .with(Property::<Counters>::always("small", |_, state| state.iter().sum::<u32>() < 11))
        .with(Property::<Counters>::sometimes("full", |_, state| state.iter().all(|count| *count == 3)));
    let one = model.clone().highwater().spawn_bfs().join();
    let theirs = model.clone().checker().spawn_bfs().join();
    assert_eq!(counts(&one), (4096, 18_433, 19));
    assert_eq!(counts(&one), counts(&theirs));
    assert_eq!(one.discovery("full"), theirs.discovery("full"));
    assert_eq!(one.discovery("small").expect("a counterexample").into_actions().len(), 11);
    one.assert_discovery("small", theirs.discovery("small").expect("a counterexample").into_actions());
    assert!(refusal(|| one.assert_properties()).starts_with("Unexpected \"small\" counterexample"));
    assert_eq!(transcript(&model.highwater().threads(4).spawn_dfs().join()), transcript(&one));
}

#[test]
fn which_duplicate_is_kept_does_not_depend_on_threads() {
    /// The hash omits the last counter that was incremented, on which the steps depend.
    #[derive(Debug, Clone, PartialEq)]
    struct State([u8; 6], usize);
    impl Hash for State {
        fn hash<H: Hasher>(&self, hasher: &mut H) {
            self.0.hash(hasher);
        }
    }
    struct Lossy;
    impl Model for Lossy {
        type State = State;
        type Action = usize;
        fn init_states(&self) -> Vec<State> {
            vec![State([0; 6], 0)]
        }
        fn actions(&self, state: &State, actions: &mut Vec<usize>) {
            actions.extend((0..6).filter(|counter| *counter != state.1 && state.0[*counter] < 3));
        }
        fn next_state(&self, State(counters, _): &State, counter: usize) -> Option<State> {
            let mut counters = *counters;
            counters[counter] += 1;
            Some(State(counters, counter))
        }
        fn properties(&self) -> Vec<Property<Self>> {
            vec![Property::always("true", |_, _| true)]
        }
    }
    assert_eq!(
        counts(&Lossy.highwater().threads(4).spawn_bfs().join()),
        counts(&Lossy.checker().spawn_bfs().join())
    );
}

#[test]
fn paths_are_the_same_although_the_order_of_actions_varies() {
    struct Unordered;
    impl Model for Unordered {
        type State = HashableHashSet<u8>;
        type Action = u8;
        fn init_states(&self) -> Vec<Self::State> {
            vec![(0..6).collect()]
        }
        fn actions(&self, state: &Self::State, actions: &mut Vec<u8>) {
            actions.extend(state.iter());
        }
        fn next_state(&self, state: &Self::State, action: u8) -> Option<Self::State> {
            Some(state.iter().copied().filter(|item| *item != action).collect())
        }
        fn properties(&self) -> Vec<Property<Self>> {
            vec![Property::<Self>::always("two are left", |_, state| state.len() >= 2)]
        }
    }
    let run = || transcript(&Unordered.highwater().spawn_bfs().join());
    assert!(run().contains("\"steps\": 5"));
    assert_eq!(run(), run());
}

#[test]
fn symmetry_counts_orbits_and_gives_paths_of_the_model() {
    let model = Counters::new(4, 3)
        .with(Property::<Counters>::sometimes("stairs", |_, state| {
            (0..4).all(|count| state.contains(&count))
        }))
        .with(Property::<Counters>::eventually("full", |_, state| state.iter().all(|count| *count == 3)));
    let sorted = |state: &Vec<u32>| {
        let mut state = state.clone();
        state.sort_unstable();
        state
    };
    let checker = model.highwater().symmetry_fn(sorted).spawn_bfs().join();
    checker.assert_properties();
    assert_eq!(checker.results().runs().iter().map(|run| run.unique).collect::<Vec<_>>(), [35, 256]);
    assert_eq!(checker.unique_state_count(), 35);
    assert_eq!(checker.assert_any_discovery("stairs").last_state(), &[3, 2, 1, 0]);
}

#[test]
fn eventually_agrees_with_brute_force_and_gives_fair_lassos() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut cycles = 0;
    for _ in 0..120 {
        let pairs = (0..6).flat_map(|from| (0..3).map(move |action| (from, action)));
        let mut edges: Vec<_> = pairs.map(|(from, action)| (from, action, random.u8(..6))).collect();
        edges.retain(|_| random.u8(..5) < 3);
        let graph = Graph { edges, goal: 1 << 5 | random.u32(..2) << 4 };
        let checker = graph.clone().highwater().spawn_bfs().join();
        assert_eq!(checker.results().verdict() == Verdict::Violated, graph.avoids_goal(), "{graph:?}");
        let Some(path) = checker.discovery("goal") else { continue };
        let loop_to = checker.results().story("goal").and_then(|story| story.loop_to).expect("a lasso");
        let cycle = path.into_vec().split_off(loop_to);
        assert_eq!(cycle[0].0, cycle[cycle.len() - 1].0);
        let set = cycle.iter().fold(0, |set, (state, _)| set | 1 << state);
        assert!(graph.is_fair(set, &cycle.iter().filter_map(|step| step.1).collect::<Vec<_>>()), "{graph:?}");
        cycles += usize::from(cycle.len() > 1);
    }
    assert!(cycles > 10, "{cycles}");
}

#[test]
fn fairness_is_not_limited_to_64_actions() {
    let verdict = |leaves_from: &[u8]| {
        let mut edges: Vec<_> = (0..200).flat_map(|action| [(0, action, 1), (1, action, 0)]).collect();
        edges.extend(leaves_from.iter().map(|from| (*from, 200, 2)));
        Graph { edges, goal: 1 << 2 }.highwater().spawn_bfs().results().verdict()
    };
    assert_eq!((verdict(&[0, 1]), verdict(&[0])), (Verdict::Holds, Verdict::Violated));
}

#[test]
fn ignore_cycles_leaves_only_paths_that_end() {
    let verdict = |edges: &[(u8, u8, u8)]| {
        let graph = Graph { edges: edges.to_vec(), goal: 1 << 3 };
        graph.highwater().ignore_cycles().spawn_bfs().results().verdict()
    };
    assert_eq!(verdict(&[(0, 0, 1), (1, 0, 0)]), Verdict::Holds);
    // Stateright misses this one, because it first reaches state 1 through the goal.
    assert_eq!(verdict(&[(0, 0, 3), (3, 0, 1), (0, 1, 2), (2, 0, 1)]), Verdict::Violated);
}

#[test]
fn an_infinite_model_ends_at_its_counterexample_to_eventually() {
    let mut model = Counters::new(2, u32::MAX);
    model.properties = vec![Property::eventually("never", |_, _| false)];
    model.meddle = |state| state[0] %= 2;
    model.counters = 1;
    assert_eq!(model.clone().highwater().spawn_bfs().results().verdict(), Verdict::Violated);
    // With a second counter that must advance, the cycle is unfair and the search never ends.
    model.counters = 2;
    let checker = model.clone().highwater().target_max_depth(20).spawn_bfs();
    assert_eq!(checker.results().verdict(), Verdict::Incomplete);
    // Here it need not advance, because it is disabled while the first counter is 1.
    model.meddle = |state| {
        *state = if state[0] == 1 && state[1] > 0 { vec![1, 0] } else { vec![state[0] % 2, state[1]] }
    };
    assert_eq!(model.highwater().spawn_bfs().results().verdict(), Verdict::Violated);
}

#[test]
fn finish_when_leaves_other_properties_undecided() {
    let model = Counters::new(3, 20).with(Property::<Counters>::sometimes("two", |_, state| state[1] == 2));
    let checker = model.clone().highwater().finish_when(HasDiscoveries::Any).spawn_bfs().join();
    assert_eq!(checker.assert_any_discovery("two").last_state(), &[0, 2, 0]);
    assert!(refusal(|| checker.assert_properties()).contains("model checking is incomplete"));
    assert_eq!(
        counts(&checker),
        counts(&model.checker().finish_when(HasDiscoveries::Any).spawn_bfs().join())
    );
}

#[test]
fn a_search_stops_where_stateright_does_once_all_is_discovered() {
    let mut model =
        Counters::new(3, 20).with(Property::<Counters>::sometimes("one", |_, state| state[0] == 1));
    model.properties[0] = Property::<Counters>::always("below four", |_, state| state[2] < 4);
    let checker = model.clone().highwater().spawn_bfs().join();
    assert_eq!(counts(&checker), counts(&model.checker().spawn_bfs().join()));
    assert_eq!((checker.max_depth(), checker.results().limit()), (6, None));
}

#[test]
fn visitors_see_every_state_once() {
    let (ours, our_states) = StateRecorder::new_with_accessor();
    let (theirs, their_states) = StateRecorder::new_with_accessor();
    let _ = Counters::new(2, 2).highwater().visitor(ours).spawn_bfs().join();
    let _ = Counters::new(2, 2).checker().visitor(theirs).spawn_bfs().join();
    assert_eq!(our_states(), their_states());
}

#[test]
fn a_state_may_have_more_children_than_a_byte_counts() {
    struct Wide(u32);
    impl Model for Wide {
        type State = u32;
        type Action = u32;
        fn init_states(&self) -> Vec<u32> {
            vec![0]
        }
        fn actions(&self, state: &u32, actions: &mut Vec<u32>) {
            actions.extend(if *state == 0 { 1..=self.0 } else { self.0..=self.0 });
        }
        fn next_state(&self, state: &u32, action: u32) -> Option<u32> {
            Some(state + action)
        }
        fn properties(&self) -> Vec<Property<Self>> {
            vec![Property::<Self>::sometimes("last", |wide, state| *state == 2 * wide.0)]
        }
    }
    for width in [255, 256] {
        let checker = Wide(width).highwater().spawn_bfs().join();
        assert_eq!(checker.assert_any_discovery("last").into_states(), [0, width, 2 * width]);
    }
}
