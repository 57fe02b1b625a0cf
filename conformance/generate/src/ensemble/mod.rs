//! Generates tests from the `zab`, `zk-election` and `zk-controller` models.
//!
//! Each model is wrapped as a [`Graph`] whose edges carry scenario steps and transition classes. A test is a
//! tour that repeatedly takes a shortest path to the nearest uncovered class.

mod votes;
mod zab;
mod zk_controller;
mod zk_election;

use std::collections::BTreeSet;
use std::hash::Hash;

use highwater_conformance_suite::explore::set::Set;
use highwater_conformance_suite::scenario::{Scenario, parse};
use highwater_model::check::fingerprint;
use rustc_hash::FxHashSet;
use stateright::Model;

/// A scenario with the classes that it reaches in the model.
type Test = (Scenario, BTreeSet<String>);

pub(crate) fn zab() -> Result<Set, String> {
    Ok(Set::covering("zab", [zab::tests()?, votes::tests()?].concat()))
}

pub(crate) fn zk_election() -> Result<Set, String> {
    Ok(Set::covering("zk-election", zk_election::tests()?))
}

pub(crate) fn zk_controller() -> Result<Set, String> {
    Ok(Set::covering("zk-controller", zk_controller::tests()?))
}

/// One or more actions of a model.
struct Edge<S> {
    to: S,
    steps: Vec<String>,
    classes: Vec<String>,
}

trait Graph {
    type State: Clone + Hash;

    /// Returns the transitions from a state that scenario steps can trigger.
    fn edges(&self, from: &Self::State) -> Result<Vec<Edge<Self::State>>, String>;
}

fn enabled<M: Model>(model: &M, state: &M::State) -> Vec<M::Action> {
    let mut actions = Vec::new();
    model.actions(state, &mut actions);
    actions
}

fn scenario(servers: u8, text: &str) -> Result<Scenario, String> {
    let servers: Vec<String> = (1..=servers).map(|server| format!("n{server}")).collect();
    let text = format!("title: generated\njudge: invariants\nensemble: {}\n{text}", servers.join(" "));
    parse(&text).map_err(|error| format!("{error} in\n{text}"))
}

/// Searches at most `limit` states breadth first, and returns a shortest path to each of the first `wanted`
/// classes not in `covered`.
fn walks<G: Graph>(
    graph: &G,
    start: &G::State,
    covered: &BTreeSet<String>,
    limit: usize,
    wanted: usize,
) -> Result<Vec<Edge<G::State>>, String> {
    let (mut covered, mut found) = (covered.clone(), Vec::new());
    let mut seen = FxHashSet::from_iter([fingerprint(start)]);
    // Each state with the index of its parent.
    let mut tree = vec![(0, Edge { to: start.clone(), steps: Vec::new(), classes: Vec::new() })];
    let mut at = 0;
    while at < tree.len().min(limit) && found.len() < wanted {
        for edge in graph.edges(&tree[at].1.to)? {
            if edge.classes.iter().any(|class| !covered.contains(class)) {
                covered.extend(edge.classes.iter().cloned());
                let places = std::iter::successors(Some(at), |at| (*at > 0).then(|| tree[*at].0));
                let path: Vec<_> = std::iter::once(&edge).chain(places.map(|at| &tree[at].1)).collect();
                found.push(Edge {
                    to: edge.to.clone(),
                    steps: path.iter().rev().flat_map(|edge| edge.steps.clone()).collect(),
                    classes: path.iter().flat_map(|edge| edge.classes.clone()).collect(),
                });
            }
            if seen.insert(fingerprint(&edge.to)) {
                tree.push((at, edge));
            }
        }
        at += 1;
    }
    Ok(found)
}

/// Tours that reach every class within `limit` states of `start`. `prelude` brings a fresh ensemble to that state.
fn tours<G: Graph>(
    graph: &G,
    start: &G::State,
    limit: usize,
    servers: u8,
    prelude: &str,
) -> Result<Vec<Test>, String> {
    /// A tour ends when there is no new class within this many states.
    const NEARBY: usize = 300;
    let (mut covered, mut tests) = (BTreeSet::new(), Vec::new());
    // Take the longest first, since they cover the others along the way.
    for mut tour in walks(graph, start, &covered, limit, usize::MAX)?.into_iter().rev() {
        if tour.classes.iter().all(|class| covered.contains(class)) {
            continue;
        }
        loop {
            covered.extend(tour.classes.iter().cloned());
            let Some(next) = walks(graph, &tour.to, &covered, NEARBY, 1)?.pop() else { break };
            tour.to = next.to;
            tour.steps.extend(next.steps);
            tour.classes.extend(next.classes);
        }
        let text = format!("{prelude}\n{}", tour.steps.join("\n"));
        tests.push((scenario(servers, &text)?, tour.classes.into_iter().collect()));
    }
    Ok(tests)
}
