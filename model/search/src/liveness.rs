//! The liveness search.

use super::edges::UNFAIR;
use super::graph::Graph;
use super::lasso::{self, Lasso};
use super::limits::Limits;
use super::options::Options;
use super::outcome::{Fired, Outcome, PropertyOutcome, PropertyVerdict, Walk, sum};
use super::spec::{PropertyKind, Spec};

/// Builds the whole graph (never under symmetry) and decides the `LeadsTo` properties by looking for fair
/// cycles.
///
/// It runs on one thread and decides every property, regardless of [`Options::stop`]. Whole states are
/// compared, so there are no fingerprint collisions. A counterexample has the shortest possible path to its
/// cycle. An empty cycle (`loop_to` is the last state) means that the behaviour stays there for ever.
pub fn liveness<M: Spec>(model: &M, options: &Options<'_>) -> Outcome<M> {
    let limits = Limits::start(options);
    let (graph, mut cut) = Graph::build(model, limits);
    let mut memory_bytes_peak = graph.memory_bytes_peak;
    let mut properties = Vec::new();
    for property in model.claims() {
        let PropertyKind::LeadsTo { from, to } = property.kind else { continue };
        if cut.is_none() {
            let bytes = graph.memory_bytes() + graph.states.len() as u64 * lasso::BYTES_PER_STATE;
            cut = limits.out_of_time().or_else(|| limits.out_of_memory(bytes));
            if cut.is_none() {
                memory_bytes_peak = memory_bytes_peak.max(bytes);
            }
        }
        let (verdict, walk) = if cut.is_some() {
            (PropertyVerdict::Unknown, None)
        } else {
            let state = |number: u32| &graph.states[number as usize];
            match lasso::find(&graph.edges, &|at| from(model, state(at)), &|at| to(model, state(at))) {
                None => (PropertyVerdict::Holds, None),
                Some(lasso) => (PropertyVerdict::Violated, Some(walk(model, &graph, &lasso))),
            }
        };
        properties.push(PropertyOutcome {
            name: property.name,
            clause: property.clause,
            kind: property.kind.name(),
            verdict,
            walk,
        });
    }
    Outcome {
        verdict: sum(&properties, cut),
        cut,
        checkpoint: None,
        generated: graph.generated,
        unique: graph.states.len() as u64,
        depth: graph.edges.depth() as u32,
        terminal: graph.terminal,
        elapsed: limits.elapsed(),
        memory_bytes_peak,
        collision_probability: 0.0,
        claims: properties,
        actions: Fired::list(model, &graph.fired),
    }
}

fn walk<M: Spec>(model: &M, graph: &Graph<M>, lasso: &Lasso) -> Walk<M> {
    let mut steps = Vec::new();
    for pair in lasso.path.windows(2) {
        steps.push(step(model, graph, pair[0], pair[1], None));
    }
    let loop_to = steps.len();
    let mut state = *lasso.path.last().expect("a lasso has a state");
    for &(next, class) in &lasso.cycle {
        steps.push(step(model, graph, state, next, Some(class)));
        state = next;
    }
    Walk { start: graph.states[lasso.path[0] as usize], steps, loop_to: Some(loop_to) }
}

/// The first action that leads from one state to the other, restricted to `class` if given.
fn step<M: Spec>(
    model: &M,
    graph: &Graph<M>,
    from: u32,
    to: u32,
    class: Option<u8>,
) -> (M::Action, M::State) {
    let (from, to) = (graph.states[from as usize], graph.states[to as usize]);
    let mut actions = Vec::new();
    model.actions(&from, &mut actions);
    let action = actions
        .into_iter()
        .filter(|action| class.is_none_or(|class| model.fairness(action).unwrap_or(UNFAIR) == class))
        .find(|action| model.next_state(&from, *action) == Some(to));
    (action.expect("every edge was made by an action"), to)
}
