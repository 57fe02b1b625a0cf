//! The specifications of a partition and of compaction, and the ties to the fast model.

mod command;
mod fast;
mod reassignment;
mod ties;

use std::collections::HashSet;
use std::hash::Hash;

use stateright::Model;

/// Every reachable state, as its representative.
fn reachable<M: Model<State: Clone + Eq + Hash>>(
    model: &M,
    representative: impl Fn(&M::State) -> M::State,
) -> HashSet<M::State> {
    let mut open: Vec<_> = model.init_states().iter().map(&representative).collect();
    let mut seen = HashSet::from_iter(open.clone());
    while let Some(state) = open.pop() {
        for next in model.next_states(&state).iter().map(&representative) {
            if !seen.contains(&next) {
                seen.insert(next.clone());
                open.push(next);
            }
        }
    }
    seen
}
