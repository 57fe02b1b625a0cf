//! Compares packed actor models with the plain search and with Stateright's.

use std::borrow::Cow;
use std::collections::HashSet;
use std::hash::Hash;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use highwater_story::Event;
use stateright::actor::{Actor, ActorModel, Id, LossyNetwork, Network, Out, model_timeout};
use stateright::{Checker, Expectation, Model};

use super::{counts, transcript};
use crate::{AnyModel, Highwater, Verdict};

/// Reacts to every input with commands derived from its hash, so that each seed gives a different protocol.
#[derive(Clone)]
struct Drawn {
    seed: u64,
    actors: usize,
}

impl Drawn {
    fn react(&self, input: (Id, u8, u8), state: &mut Cow<'_, u8>, out: &mut Out<Self>) {
        let mut random =
            fastrand::Rng::with_seed(highwater_search::fingerprint(&(self.seed, input, **state)));
        for _ in 0..random.u8(..4) {
            let value = random.u8(..2);
            match random.u8(..9) {
                // One receiver does not exist.
                0..3 => out.send(Id::from(random.usize(..=self.actors)), value),
                3 => out.set_timer(value, model_timeout()),
                4 => out.cancel_timer(value),
                5 => out.choose_random("coin", (0..random.u8(..3)).rev().collect()),
                6 => out.save(value),
                _ => *state.to_mut() = random.u8(..3),
            }
        }
    }
}

impl Actor for Drawn {
    type Msg = u8;
    type Timer = u8;
    type State = u8;
    type Storage = u8;
    type Random = u8;

    fn on_start(&self, id: Id, storage: &Option<u8>, out: &mut Out<Self>) -> u8 {
        let mut state = Cow::Owned(storage.unwrap_or(0));
        out.send(Id::from((usize::from(id) + 1) % self.actors), 0);
        self.react((id, 0, 0), &mut state, out);
        *state
    }

    fn on_msg(&self, _: Id, state: &mut Cow<'_, u8>, from: Id, message: u8, out: &mut Out<Self>) {
        self.react((from, 1, message), state, out);
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<'_, u8>, timer: &u8, out: &mut Out<Self>) {
        self.react((id, 2, *timer), state, out);
    }

    fn on_random(&self, id: Id, state: &mut Cow<'_, u8>, value: &u8, out: &mut Out<Self>) {
        self.react((id, 3, *value), state, out);
    }
}

fn drawn(seed: u64) -> ActorModel<Drawn, (), u8> {
    let networks =
        [Network::new_ordered, Network::new_unordered_duplicating, Network::new_unordered_nonduplicating];
    ActorModel::new((), 0)
        .actors(vec![Drawn { seed, actors: 2 }; 2])
        .init_network(networks[seed as usize % 3]([]))
        .lossy_network(if seed & 1 == 0 { LossyNetwork::Yes } else { LossyNetwork::No })
        .max_crashes(seed as usize >> 1 & 1)
        .record_msg_in(|_, history, envelope| (*envelope.msg == 1).then_some((history + 1) % 3))
        .record_msg_out(|_, history, envelope| (*envelope.msg == 0).then_some(history * 2 % 3))
        .within_boundary(|_, state| state.network.len() <= 4)
        .property(Expectation::Always, "true", |_, _| true)
        .property(Expectation::Sometimes, "busy", |_, state| state.network.len() == 4 && state.history == 2)
        .property(Expectation::Eventually, "moved", |_, state| *state.actor_states[1] == 2)
}

fn agree(seeds: std::ops::Range<u64>, depth: usize) {
    let (mut states, mut merged) = (0, 0);
    for seed in seeds {
        if !Model::within_boundary(&drawn(seed), &drawn(seed).init_states()[0]) {
            continue;
        }
        let builder = || drawn(seed).highwater().target_max_depth(depth);
        let packed = builder().threads(2).spawn_bfs();
        let plain = AnyModel::spawn_bfs(&builder());
        let theirs = drawn(seed).checker().target_max_depth(depth).spawn_bfs().join();
        assert_eq!(transcript(&packed), transcript(&plain), "seed {seed}");
        assert_eq!(counts(&packed), counts(&theirs), "seed {seed}");
        let exact = builder().exact_timers().spawn_bfs().join().unique_state_count();
        assert_eq!(exact, distinct_states(&drawn(seed), depth), "seed {seed}");
        states += packed.unique_state_count();
        merged += exact - packed.unique_state_count();
    }
    assert!(states > 300 && merged > 0, "{states} {merged}");
}

/// Counts distinct states by comparing them in full.
fn distinct_states<M: Model<State: Clone + Eq + Hash>>(model: &M, depth: usize) -> usize {
    let mut level = model.init_states();
    let mut seen: HashSet<_> = level.iter().cloned().collect();
    for _ in 1..depth {
        let next = level.iter().flat_map(|state| model.next_states(state));
        level = next.filter(|state| model.within_boundary(state) && seen.insert(state.clone())).collect();
    }
    seen.len()
}

#[test]
fn packed_actors_agree_with_the_plain_search_and_with_stateright() {
    agree(0..12, 4);
}

#[test]
#[ignore = "takes three seconds: .ci/slow-tests"]
fn slow_packed_actors_agree_on_more_protocols() {
    agree(12..48, 7);
}

/// The first actor sends `Ping(0)`, and each replies with the next number, up to 3.
#[derive(Clone)]
struct Player(fn(u8) -> u8);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Ping(u8);

#[derive(Debug, Clone, PartialEq, Hash)]
struct Score {
    best: u8,
}

impl Actor for Player {
    type Msg = Ping;
    type Timer = ();
    type State = Score;
    type Storage = ();
    type Random = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> Score {
        if id == Id::from(0) {
            out.send(Id::from(1), Ping(0));
        }
        Score { best: 0 }
    }

    fn on_msg(&self, _: Id, state: &mut Cow<'_, Score>, from: Id, Ping(count): Ping, out: &mut Out<Self>) {
        state.to_mut().best = state.best.max(count);
        if count < 3 {
            out.send(from, Ping(self.0(count)));
        }
    }
}

fn players(next: fn(u8) -> u8, network: Network<Ping>) -> ActorModel<Player> {
    ActorModel::new((), ()).actors(vec![Player(next); 2]).init_network(network).property(
        Expectation::Eventually,
        "three",
        |_, state| state.actor_states[0].best == 3,
    )
}

#[test]
fn a_counterexample_is_a_sequence_diagram_on_every_network() {
    for network in
        [Network::new_ordered, Network::new_unordered_duplicating, Network::new_unordered_nonduplicating]
    {
        let model =
            players(|count| count + 1, network([]))
                .property(Expectation::Always, "low", |_, state| state.actor_states[1].best < 2);
        let checker = model.highwater().spawn_bfs().join();
        // Redelivery makes cycles, but they are unfair to the newest message.
        checker.assert_no_discovery("three");
        let story = checker.results().counterexample().expect("low is violated");
        assert_eq!(story.lanes.iter().map(|lane| &lane.name).collect::<Vec<_>>(), ["Id(0)", "Id(1)"]);
        let text = |count| format!("Ping({count})");
        let events =
            [Event::Receive { from: 1, to: 0, text: text(1) }, Event::Send { from: 0, to: 1, text: text(2) }];
        assert_eq!(story.steps[1].events, events);
        assert_eq!(story.steps[0].events[0], Event::Send { from: 0, to: 1, text: text(0) });
        assert!(story.steps[2].scene.lanes[1].fields.contains(&("best".to_owned(), "2".to_owned())));
    }
}

#[test]
fn a_lost_message_refutes_eventually() {
    let model = players(|count| count + 1, Network::new_ordered([])).lossy_network(LossyNetwork::Yes);
    let checker = model.highwater().spawn_bfs().join();
    assert!(checker.results().to_string().contains("Id(0) → Id(1) Ping(0) ✗ lost"), "{}", checker.results());
}

#[test]
fn an_actor_that_panics_or_varies_is_reported_with_its_input() {
    static CALLS: AtomicU8 = AtomicU8::new(0);
    let panics: fn(u8) -> u8 = |count| if count == 2 { panic!("out of balls") } else { count + 1 };
    let varies: fn(u8) -> u8 = |count| count + 1 + if count == 2 { CALLS.fetch_add(1, Relaxed) } else { 0 };
    for (next, cause) in [(panics, "out of balls"), (varies, "not deterministic")] {
        let checker = players(next, Network::new_ordered([])).highwater().spawn_bfs();
        let (results, error) = (checker.results(), checker.results().error().expect("an error"));
        assert!(error.contains(cause) && error.contains("msg: Ping(2)"), "{error}");
        assert_eq!(results.verdict(), Verdict::Incomplete);
        assert_eq!(results.counterexample().expect("the path").steps.len(), 2);
    }
}
