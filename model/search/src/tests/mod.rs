//! Tests the checker against known answers from arithmetic, the literature and Stateright.

mod abstraction;
mod fingerprint;
mod limits;
mod liveness;
mod models;
mod random;
mod safety;
mod shared;
mod spill;
mod table;

use std::fmt::Write;

use stateright::{Checker, HasDiscoveries};

use super::{Options, Outcome, PropertyVerdict, Spec, Stop, Walk, search};

/// An exhaustive search without symmetry.
const FULL: Options<'_> = Options {
    threads: 1,
    symmetry: false,
    stop: Stop::Exhausted,
    witness: None,
    memory_bytes_max: None,
    time_max: None,
    cancel: None,
    observer: None,
};

/// The parts of an outcome that must not depend on how the search was run.
fn transcript<M: Spec>(outcome: &Outcome<M>) -> String {
    let mut text = format!(
        "{:?} {:?} generated={} unique={} depth={} terminal={} {:?}\n",
        outcome.verdict,
        outcome.cut,
        outcome.generated,
        outcome.unique,
        outcome.depth,
        outcome.terminal,
        outcome.actions
    );
    for property in &outcome.claims {
        writeln!(text, "{} {} {} {:?}", property.name, property.clause, property.kind, property.verdict)
            .unwrap();
        if let Some(walk) = &property.walk {
            writeln!(text, "  {:?} {:?} {:?}", walk.start, walk.steps, walk.loop_to).unwrap();
        }
    }
    text
}

/// The verdict on the named property.
fn verdict<M: Spec>(outcome: &Outcome<M>, name: &str) -> PropertyVerdict {
    property(outcome, name).verdict
}

fn property<'a, M: Spec>(outcome: &'a Outcome<M>, name: &str) -> &'a super::PropertyOutcome<M> {
    outcome.claims.iter().find(|property| property.name == name).expect("a property of that name")
}

/// A property's path, checked step by step against the model.
fn walk_of<'a, M: Spec>(model: &M, outcome: &'a Outcome<M>, name: &str) -> &'a Walk<M> {
    let walk = property(outcome, name).walk.as_ref().expect("a walk");
    assert!(model.init_states().contains(&walk.start));
    let mut states = vec![walk.start];
    for (action, next) in &walk.steps {
        let state = states.last().unwrap();
        let mut actions = Vec::new();
        model.actions(state, &mut actions);
        assert!(actions.contains(action));
        assert_eq!(model.next_state(state, *action), Some(*next));
        states.push(*next);
    }
    if let Some(index) = walk.loop_to {
        assert_eq!(states[index], *states.last().unwrap());
    }
    walk
}

/// Searches a model exhaustively without symmetry, and compares the result with both of Stateright's
/// searches.
fn assert_agrees_with_stateright<M: Spec>(make: impl Fn() -> M) -> Outcome<M> {
    let model = make();
    let ours = search(&model, &FULL);
    // Stateright stops once every property is decided, so wait for one that never is.
    let never = HasDiscoveries::AllOf(["a name that no property has"].into());
    let breadth_first = make().checker().finish_when(never.clone()).spawn_bfs().join();
    let depth_first = make().checker().finish_when(never).spawn_dfs().join();
    assert_eq!(ours.unique, breadth_first.unique_state_count() as u64);
    assert_eq!(ours.unique, depth_first.unique_state_count() as u64);
    assert_eq!(ours.generated, breadth_first.state_count() as u64);
    for property in ours.claims.iter().filter(|property| property.kind != "deadlock") {
        let found = breadth_first.discovery(property.name).is_some();
        assert_eq!(found, depth_first.discovery(property.name).is_some(), "{}", property.name);
        let expected = if found == (property.kind == "always") {
            PropertyVerdict::Violated
        } else {
            PropertyVerdict::Holds
        };
        assert_eq!(property.verdict, expected, "{}", property.name);
    }
    ours
}
