//! Compares each model's [abstraction](Spec::abstraction) with the model itself (`check/abstraction/2`).

use std::collections::{HashSet, VecDeque};

use crate::check::{Abstraction, PropertyKind, Spec, fingerprint};
use crate::family::{Family, Scale};
use crate::isr::Isr;
use crate::kraft::Kraft;
use crate::kraft_voters::KraftVoters;
use crate::raft::Raft;
use crate::raft_members::RaftMembers;
use crate::zab::Zab;
use crate::zk_controller::ZkController;
use crate::zk_election::ZkElection;

/// The random steps at each set of bounds.
const STEPS: u64 = 10_000;

/// States that can do nothing that the given one cannot, so that a search need not reach them.
type Subsumed<M> = fn(&M, &<M as stateright::Model>::State) -> Vec<<M as stateright::Model>::State>;

/// A model with a function applied after every step.
struct Abstracted<'m, M: Spec> {
    model: &'m M,
    abstraction: Abstraction<M>,
    subsumed: Subsumed<M>,
}

fn nothing<M: Spec>(_: &M, _: &M::State) -> Vec<M::State> {
    Vec::new()
}

impl<M: Spec> Abstracted<'_, M> {
    fn image(&self, mut state: M::State) -> M::State {
        (self.abstraction)(self.model, &mut state);
        self.model.canonical(&state)
    }

    /// Visits the states that the image of `start` leads to, nearest first. Returns whether `is_done` ended that.
    #[inline(never)]
    fn visit(&self, start: M::State, limit: usize, is_done: &mut dyn FnMut(&M::State) -> bool) -> bool {
        let (mut seen, mut queue, mut found) = (HashSet::new(), VecDeque::new(), vec![start]);
        loop {
            for state in found.into_iter().map(|state| self.image(state)) {
                if seen.insert(fingerprint(&state)) {
                    if is_done(&state) {
                        return true;
                    }
                    queue.push_back(state);
                }
            }
            let Some(state) = queue.pop_front().filter(|_| seen.len() < limit) else { return false };
            found = self.model.next_states(&state);
            found.extend((self.subsumed)(self.model, &state));
        }
    }
}

/// The correct model at the default bounds, changed by `bounds` such as `epochs=2 records=1`.
fn model<F: Family>(bounds: &str) -> F {
    let mut changed = F::bounds_at(Scale::Default);
    for (name, value) in bounds.split_whitespace().map(|bound| bound.split_once('=').expect("NAME=VALUE")) {
        let bound = F::bound_table().iter().find(|bound| bound.name == name).expect(name);
        (bound.set)(&mut changed, value.parse().expect("a number"));
    }
    F::new(changed, F::Rules::default())
}

/// Asserts that the abstract search reaches the image of every state at the `small` bounds, and that it can follow random walks at
/// the default and the `large` bounds.
fn assert_covers<F: Family>(small: &str, large: &[&str], subsumed: Subsumed<F>) {
    for bounds in [""].iter().chain(large) {
        let model = &model::<F>(bounds);
        assert_follows_walks(&Abstracted {
            model,
            abstraction: model.abstraction().expect(bounds),
            subsumed,
        });
    }
    let model = &model::<F>(small);
    let abstracted = Abstracted { model, abstraction: model.abstraction().expect(small), subsumed };
    let (start, mut reached, mut exact) = (model.init_states()[0], HashSet::new(), 0);
    abstracted.visit(start, usize::MAX, &mut |state| !reached.insert(fingerprint(state)));
    Abstracted { model, abstraction: |_, _| {}, subsumed: nothing }.visit(start, usize::MAX, &mut |state| {
        assert!(reached.contains(&fingerprint(&abstracted.image(*state))), "{state:?}");
        exact += 1;
        false
    });
    assert!(reached.len() < exact, "{} abstract states for {exact}", reached.len());
}

/// Each walk gives the kinds of action weights of its own, so that some get far before a bound is used up.
fn assert_follows_walks<F: Family>(abstracted: &Abstracted<'_, F>) {
    let model = abstracted.model;
    let start = model.init_states()[0];
    let (mut state, mut began) = (start, 0);
    for step in 0..STEPS {
        let draw = |index: usize, action: &F::Action| {
            fingerprint(&(step, index)) >> (fingerprint(&(began, model.kind_of(action))) % 7)
        };
        let steps = model.next_steps(&state).into_iter().filter(|(_, next)| *next != state).enumerate();
        let taken = steps.min_by_key(|(index, (action, _))| draw(*index, action));
        let Some((_, (action, next))) = taken.filter(|_| step - began < 80) else {
            (state, began) = (start, step);
            continue;
        };
        let image = abstracted.image(next);
        let follows = abstracted.visit(state, 5_000, &mut |reached| *reached == image);
        assert!(follows, "{:?}: {action:?} in {state:?}", model.bounds());
        state = next;
    }
}

/// Applies the abstraction to every flaw that violates an invariant, which a search never does. Returns how many still violate one, and
/// the others.
fn flaws_found<F: Family>() -> (usize, Vec<&'static str>) {
    let (mut found, mut hidden) = (0, Vec::new());
    for flaw in F::flaws().iter().filter(|flaw| flaw.grain.is_none()) {
        let (mut bounds, mut rules) = (F::bounds_at(Scale::Flaw), F::Rules::default());
        (flaw.bounds)(&mut bounds);
        let Some(abstraction) = F::new(bounds, rules).abstraction() else { continue };
        (flaw.change)(&mut rules);
        let model = &F::new(bounds, rules);
        assert!(model.abstraction().is_none(), "{}", flaw.id);
        let mut invariants = Vec::new();
        for property in model.claims() {
            if let PropertyKind::Always(holds) = property.kind
                && flaw.breaks.iter().any(|broken| broken.claim == property.name)
            {
                invariants.push(holds);
            }
        }
        if invariants.is_empty() {
            continue;
        }
        let violates = &mut |state: &F::State| invariants.iter().any(|holds| !holds(model, state));
        if (Abstracted { model, abstraction, subsumed: nothing }).visit(
            model.init_states()[0],
            400_000,
            violates,
        ) {
            found += 1;
        } else {
            hidden.push(flaw.id);
        }
    }
    (found, hidden)
}

#[test]
fn abstract_states_still_show_the_flaws() {
    let found = [
        flaws_found::<Kraft>(),
        flaws_found::<Raft>(),
        flaws_found::<Isr>(),
        flaws_found::<Zab>(),
        flaws_found::<ZkController>(),
        flaws_found::<ZkElection>(),
        flaws_found::<KraftVoters>(),
        flaws_found::<RaftMembers>(),
    ];
    assert!(found.iter().all(|(found, hidden)| *found >= 10 && hidden.is_empty()), "{found:?}");
}

#[test]
fn kraft_is_covered() {
    let large = ["messages=3 faults=2", "epochs=3 records=3 messages=1", "wipes=1", "nodes=2"];
    assert_covers::<Kraft>("epochs=2 records=1 messages=1", &large, |model, state| {
        // A message that is lost before its slot is needed, and a fault that is spent on nothing.
        let lose = |message| {
            let mut state = *state;
            state.take(message);
            state
        };
        let mut spent = *state;
        spent.duplicates += 1;
        if spent.faults() >= model.bounds().faults {
            spent.nodes.iter_mut().for_each(|node| node.flushed = node.log.len());
        }
        state.in_flight().map(lose).chain([spent]).collect()
    });
}

#[test]
fn raft_is_covered() {
    assert_covers::<Raft>("epochs=2", &["records=2 messages=3", "messages=1 restarts=0"], |_, state| {
        // A message that is lost before its slot is needed.
        let lose = |message| {
            let mut state = *state;
            state.withdraw(message);
            state
        };
        state.in_flight().map(lose).collect()
    });
}

#[test]
fn isr_is_covered() {
    let large = ["changes=4", "nodes=2 changes=6 crashes=2 records=3 unfence=1", "min-isr=3 messages=1"];
    assert_covers::<Isr>("epochs=2 records=1 changes=2 messages=1", &large, |_, state| {
        // A follower that fetches no more from a deposed leader.
        let is_behind = |at: &usize| {
            !state.nodes[*at].leads()
                && (1..state.controller.epoch
                    + u8::from(state.controller.leader == crate::isr::state::NOBODY))
                    .contains(&state.nodes[*at].epoch)
                && !state
                    .messages
                    .iter()
                    .any(|message| message.is_response() && usize::from(message.to()) == *at)
        };
        let detach = |at: usize| {
            let mut state = *state;
            state.nodes[at].epoch = 0;
            state
        };
        (0..state.nodes.len()).filter(is_behind).map(detach).collect()
    });
}

#[test]
fn zab_is_covered() {
    assert_covers::<Zab>("epochs=2 transactions=1", &["transactions=3 restarts=2", "servers=2"], nothing);
}

#[test]
fn zk_controller_is_covered() {
    let large = ["faults=2 shrinks=0", "faults=3 epochs=3 leader-epochs=3 messages=2 shrinks=2"];
    assert_covers::<ZkController>("brokers=2 partitions=1 faults=2", &large, nothing);
}

#[test]
fn zk_election_is_covered() {
    assert_covers::<ZkElection>("candidates=2 offers=3", &["candidates=4 offers=6"], nothing);
}

#[test]
fn voter_changes_are_covered() {
    let large = ["records=1 changes=1", "epochs=4 changes=1", "nodes=4 restarts=0"];
    assert_covers::<KraftVoters>("nodes=2 voters=2", &large, nothing);
    assert_covers::<RaftMembers>("nodes=2 voters=2", &large, nothing);
}
