//! Compares `highwater-stateright` with Stateright's breadth-first search on three kinds of model.
//!
//! `any_model MODEL ENGINE THREADS` runs one search and prints its counts, CPU seconds and peak memory as
//! JSON. `tests/bench/run` compares the runs. Without these arguments it runs each model once in each engine.

#![allow(clippy::print_stdout, reason = "a benchmark prints its figures")]

#[expect(dead_code, reason = "only the meter is used")]
mod support;

#[path = "../tutorial/src/election.rs"]
#[allow(unreachable_pub, unused_imports, reason = "it is the source of another crate")]
mod election;

use std::collections::BTreeSet;
use std::process::Command;

use highwater_model::kip320::{Bounds, Kip320};
use highwater_stateright::Highwater;
use stateright::{Checker, Model, Property};

const MODELS: [&str; 3] = ["kip320", "gossip", "election"];
const ENGINES: [&str; 2] = ["highwater", "stateright"];

/// Nodes on a ring that tell their neighbours all the rumours they know. The state is on the heap.
struct Gossip(usize);

impl Model for Gossip {
    type State = Vec<BTreeSet<u8>>;
    type Action = (usize, usize);

    fn init_states(&self) -> Vec<Self::State> {
        vec![(0..self.0).map(|node| BTreeSet::from([node as u8])).collect()]
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        let calls = (0..self.0).flat_map(|from| [1, self.0 - 1].map(|step| (from, (from + step) % self.0)));
        actions.extend(calls.filter(|(from, to)| !state[*from].is_subset(&state[*to])));
    }

    fn next_state(&self, state: &Self::State, (from, to): Self::Action) -> Option<Self::State> {
        let mut next = state.clone();
        next[to].extend(&state[from]);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let knows_its_own =
            |_: &Self, state: &Self::State| (0..).zip(state).all(|(node, known)| known.contains(&node));
        vec![Property::always("each knows its own", knows_its_own)]
    }
}

/// A macro, so that the type of an actor model stays known.
macro_rules! measure {
    ($model:expr, $engine:expr, $threads:expr) => {
        support::meter::measure(|| match $engine {
            "highwater" => {
                counts(&$model.highwater().threads($threads).on_progress(|_| ()).spawn_bfs().join())
            }
            "stateright" => counts(&$model.checker().threads($threads).spawn_bfs().join()),
            other => panic!("there is no engine {other}; expected one of {ENGINES:?}"),
        })
    };
}

fn counts<M: Model>(checker: &impl Checker<M>) -> (usize, usize) {
    (checker.unique_state_count(), checker.state_count())
}

fn run(model: &str, engine: &str, threads: usize) {
    let ((unique, generated), cost) = match model {
        "kip320" => measure!(Kip320::new(Bounds::COMPARISON), engine, threads),
        "gossip" => measure!(Gossip(6), engine, threads),
        "election" => measure!(election::election(5, true), engine, threads),
        other => panic!("there is no model {other}; expected one of {MODELS:?}"),
    };
    let figures = serde_json::json!({
        "model": model,
        "engine": engine,
        "unique": unique,
        "generated": generated,
        "cpu_s": cost.cpu.as_secs_f64(),
        "memory_mb": cost.resident_bytes as f64 / f64::from(1 << 20),
    });
    println!("{figures}");
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [model, engine, threads] = &arguments[..]
        && let Ok(threads) = threads.parse()
    {
        return run(model, engine, threads);
    }
    // Cargo passes `--bench` only when benchmarking. `cargo test --all-targets` also runs this, and needs no
    // figures.
    if arguments.iter().any(|argument| argument == "--bench") {
        for (model, engine) in MODELS.into_iter().flat_map(|model| ENGINES.map(|engine| (model, engine))) {
            let program = std::env::current_exe().expect("this program");
            let status = Command::new(program).args([model, engine, "1"]).status();
            assert!(status.is_ok_and(|status| status.success()), "{model} failed in {engine}");
        }
    }
}
