//! Estimates what partial-order reduction could save on each model of the catalogue. `specs/benchmarks.md` has the results.
//!
//! In every state it takes only the smallest set of actions that commute with all other enabled ones. That is not sound: it ignores the
//! properties, cycles, and actions that are enabled later. A sound reduction has to take at least as many actions in each state.

#![expect(clippy::print_stdout, reason = "a benchmark prints its table")]

use std::collections::{HashSet, VecDeque};

use highwater_model::check::{Spec, fingerprint};
use highwater_model::family::{Family, Scale};
use highwater_model::{isr, kraft, kraft_voters, raft, raft_members, zab, zk_controller, zk_election};

type Steps<M> = Vec<(<M as stateright::Model>::Action, <M as stateright::Model>::State)>;

fn steps<M: Spec>(model: &M, state: &M::State) -> Steps<M> {
    let mut actions = Vec::new();
    model.actions(state, &mut actions);
    let step = |action| Some((action, model.next_state(state, action).filter(|next| next != state)?));
    actions.into_iter().filter_map(step).collect()
}

/// The smallest set of steps that commute with all others.
fn ample<M: Spec>(model: &M, all: Steps<M>) -> Steps<M> {
    let after: Vec<Steps<M>> = all.iter().map(|(_, next)| steps(model, next)).collect();
    let both = |first: usize, second: usize| {
        after[first].iter().find(|step| step.0 == all[second].0).map(|step| step.1)
    };
    let commute = |one, other| both(one, other).is_some() && both(one, other) == both(other, one);
    let closure = |first: usize| {
        let mut set = vec![first];
        while let Some(more) =
            (0..all.len()).find(|other| !set.contains(other) && set.iter().any(|one| !commute(*one, *other)))
        {
            set.push(more);
        }
        set
    };
    (0..all.len())
        .map(closure)
        .min_by_key(Vec::len)
        .unwrap_or_default()
        .into_iter()
        .map(|step| all[step])
        .collect()
}

/// The number of orbits that a search visits.
fn count<M: Spec>(model: &M, reduces: bool) -> usize {
    let (mut seen, mut queue) = (HashSet::new(), VecDeque::from(model.init_states()));
    while let Some(state) = queue.pop_front().map(|state| model.canonical(&state)) {
        if seen.insert(fingerprint(&state)) {
            let all = steps(model, &state);
            queue.extend(if reduces { ample(model, all) } else { all }.into_iter().map(|(_, next)| next));
        }
    }
    seen.len()
}

fn row<M: Family + Spec>() {
    let model = M::new(M::bounds_at(Scale::Test), Default::default());
    let (full, reduced) = (count(&model, false), count(&model, true));
    println!("| `{}` | {full} | {reduced} | {:.1} |", M::NAME, full as f64 / reduced as f64);
}

fn main() {
    println!("| model | orbits | reduced | factor |\n|---|---|---|---|");
    row::<kraft::Kraft>();
    row::<raft::Raft>();
    row::<isr::Isr>();
    row::<zab::Zab>();
    row::<zk_election::ZkElection>();
    row::<zk_controller::ZkController>();
    row::<kraft_voters::KraftVoters>();
    row::<raft_members::RaftMembers>();
}
