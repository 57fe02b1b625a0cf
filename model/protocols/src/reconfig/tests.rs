//! Counts against Stateright, symmetry, the correct protocols at the bounds of every flaw, and elections vote by vote.
//! `highwater flaws --check` runs the flaws themselves.

use std::collections::{BTreeSet, HashSet};

use stateright::Checker;

use super::state::{LOG_MAX, NODES_MAX, Record, each, only, role};
use super::*;
use crate::check::{Options, Stop, Verdict};
use crate::compiled::Compiled;
use crate::family::testing;
use crate::kraft_voters::{Kip853, KraftVoters};
use crate::orders::orders;
use crate::raft_members::{Dissertation, RaftMembers};

/// Calls a generic function for both protocols.
macro_rules! for_both {
    ($test:ident) => {
        [$test::<Kip853>(), $test::<Dissertation>()]
    };
}

fn correct<P: Protocol>(bounds: Bounds) -> Reconfig<P> {
    Reconfig::new(bounds, Rules::default())
}

/// Four nodes, with every feature of the protocol.
fn rich<P: Protocol>() -> Reconfig<P> {
    correct(Bounds { nodes: 4, voters: 1, records: 1, ..P::bounds_at(Scale::Default) })
}

#[test]
fn counts_are_those_of_stateright() {
    fn counts<P: Protocol>() -> (u64, u32) {
        let model = correct::<P>(P::bounds_at(Scale::Test));
        let ours = model.search(&testing::exhausted(false));
        assert_eq!(ours.verdict, Verdict::Holds, "{}", P::NAME);
        // As in `compiled.rs`, one model stands in for both.
        let theirs =
            KraftVoters { machine: model.machine, protocol: PhantomData }.checker().spawn_bfs().join();
        assert_eq!(theirs.unique_state_count() as u64, ours.unique, "{}", P::NAME);
        theirs.assert_properties();
        (ours.unique, ours.depth)
    }
    assert_eq!(for_both!(counts), [(5_434, 15), (2_059, 16)]);
}

#[test]
fn symmetry_keeps_one_state_of_each_orbit() {
    fn check<P: Protocol>() {
        let model =
            correct::<P>(Bounds { epochs: 1, changes: 1, restarts: 0, ..P::bounds_at(Scale::Default) });
        let least = |state: &State| (0..6).map(|order| symmetry::renamed(state, order).words()).min();
        let orbits: HashSet<_> = testing::reachable(&model, usize::MAX).iter().map(least).collect();
        let [full, reduced] = [false, true].map(|symmetry| model.search(&testing::exhausted(symmetry)));
        assert_eq!(reduced.unique, orbits.len() as u64, "{}", P::NAME);
        assert_eq!(testing::verdicts(&full), testing::verdicts(&reduced), "{}", P::NAME);
    }
    for_both!(check);
}

#[test]
fn renaming_changes_neither_steps_nor_representative() {
    fn check<P: Protocol>() {
        let model = rich::<P>();
        let successors = |state: &State| -> BTreeSet<_> {
            model.next_states(state).iter().map(|next| model.canonical(next).words()).collect()
        };
        for state in testing::reachable(&model, 30_000).iter().step_by(100) {
            for order in 0..orders(NODES_MAX).len() {
                let renamed = symmetry::renamed(state, order);
                assert_eq!(model.canonical(&renamed), model.canonical(state));
                assert_eq!(successors(&renamed), successors(state));
            }
        }
    }
    for_both!(check);
}

/// This shows that each flaw's counterexample is caused by the flaw. These bounds also reach the witnesses
/// that the default bounds are too small for.
#[test]
fn correct_protocols_hold_at_the_bounds_of_every_flaw() {
    fn check<P: Protocol>() -> u64 {
        let mut all = vec![
            Bounds { epochs: 4, changes: 1, ..Bounds::PLAIN },
            Bounds { nodes: 4, changes: 1, ..Bounds::PLAIN },
        ];
        for flaw in P::FLAWS {
            let bounds = testing::adjusted::<Reconfig<P>>(Scale::Flaw, flaw.bounds);
            if !all.contains(&bounds) {
                all.push(bounds);
            }
        }
        let states = |bounds: Bounds| {
            let outcome = correct::<P>(bounds).search(&testing::exhausted(true));
            assert_eq!(outcome.verdict, Verdict::Holds, "{bounds:?}: {:?}", testing::verdicts(&outcome));
            outcome.unique
        };
        all.into_iter().map(states).sum()
    }
    assert_eq!(for_both!(check), [1_515_511, 762_415]);
}

#[test]
fn figure_8_loses_a_record_without_the_commit_gate() {
    fn steps<P: Protocol>() -> Option<usize> {
        let rules = Rules { commit_gate: false, ..Rules::default() };
        let model = Reconfig::<P>::new(Bounds { epochs: 4, ..Bounds::PLAIN }, rules);
        let options = Options { stop: Stop::Decided(&["leader-completeness"]), ..Options::default() };
        testing::steps(&model.search(&options), "leader-completeness")
    }
    assert_eq!(for_both!(steps), [Some(6), Some(5)]);
}

/// A state of the unreduced protocol, in which elections go vote by vote and may be lost.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Unreduced {
    state: State,
    /// Whether each node has voted in its epoch. Following a leader does not use up the vote.
    voted: [bool; NODES_MAX],
    /// The votes of each candidate, its own included.
    votes: [Nodes; NODES_MAX],
}

impl Unreduced {
    fn with(mut self, state: State) -> Self {
        for node in (0..NODES_MAX).filter(|&node| state.nodes[node].epoch != self.state.nodes[node].epoch) {
            (self.voted[node], self.votes[node]) = (false, 0);
        }
        Self { state, ..self }
    }

    fn entering(self, node: usize, epoch: u8) -> Self {
        let mut state = self.state;
        state.nodes[node].enter(epoch);
        self.with(state)
    }

    fn successors(self, machine: &Machine) -> Vec<Self> {
        let (state, mut actions, mut all) = (&self.state, Vec::new(), Vec::new());
        machine.enabled(state, &mut actions);
        for action in actions.into_iter().filter(|action| !matches!(action, Action::Elect { .. })) {
            let mut next = self.with(machine.after(state, action));
            if let Action::Fetch { follower, .. } | Action::Replicate { follower, .. } = action {
                next.votes[usize::from(follower)] = 0;
            }
            all.push(next);
        }
        for node in each(machine.all()) {
            let epoch = state.nodes[node].epoch;
            if epoch < machine.bounds.epochs && machine.may_campaign(state, node) {
                let mut next = self.entering(node, epoch + 1);
                (next.voted[node], next.votes[node]) = (true, only(node));
                all.push(next);
            }
            if self.votes[node] == 0 {
                continue;
            }
            let requested = state.nodes[node].voters.ids() & !self.votes[node];
            for peer in each(requested).filter(|&peer| state.nodes[peer].epoch <= epoch) {
                let mut next = self.entering(peer, epoch);
                if !next.voted[peer] && machine.supporters(state, node, true) & only(peer) != 0 {
                    next.voted[peer] = true;
                    next.votes[node] |= only(peer);
                }
                all.push(next);
            }
            if machine.wins(state, node, self.votes[node] & !only(node)) {
                let mut next = self;
                (next.votes[node], next.state.nodes[node].role) = (0, role::LEADER);
                next.state.won |= 1 << epoch;
                machine.append(&mut next.state, node, Record::new(epoch, Voters::NONE));
                all.push(next);
            }
        }
        all
    }
}

/// Each node's log and high watermark. Epochs that nobody won are not counted.
fn logs(state: &State) -> [([Record; LOG_MAX as usize], u8); NODES_MAX] {
    let renumbered = |record: Record| {
        let rank = (state.won & ((2 << record.epoch()) - 1)).count_ones();
        Record::new(rank as u8, record.voters().unwrap_or(Voters::NONE))
    };
    state
        .nodes
        .map(|node| (std::array::from_fn(|offset| renumbered(node.log.get(offset as u8))), node.commit))
}

#[test]
fn elections_in_one_step_reach_the_same_logs_as_vote_by_vote() {
    fn check<P: Protocol>() {
        let model = correct::<P>(Bounds { changes: 1, ..Bounds::PLAIN });
        let start =
            Unreduced { state: model.machine.start, voted: [false; NODES_MAX], votes: [0; NODES_MAX] };
        let (mut seen, mut queue) = (HashSet::from([start]), vec![start]);
        while let Some(state) = queue.pop() {
            queue.extend(state.successors(&model.machine).into_iter().filter(|next| seen.insert(*next)));
        }
        let reduced = testing::reachable(&model, usize::MAX);
        assert!(seen.len() > 2 * reduced.len());
        let full: HashSet<_> = seen.iter().map(|unreduced| logs(&unreduced.state)).collect();
        let reduced: HashSet<_> = reduced.iter().map(logs).collect();
        let differing: Vec<_> = full.symmetric_difference(&reduced).take(1).collect();
        assert!(differing.is_empty(), "{}: {} and {}: {differing:?}", P::NAME, full.len(), reduced.len());
    }
    for_both!(check);
}

#[test]
fn states_read_back_and_steps_are_narrated() {
    fn check<P: Protocol>() {
        for model in [rich::<P>(), correct(P::bounds_at(Scale::Test))] {
            testing::assert_lossless(&model, 4_000);
            testing::assert_narrated(&model, 1_000, |from, to| from != to);
        }
    }
    for_both!(check);
}

#[test]
fn impossible_states_and_bounds_are_refused() {
    let model: RaftMembers = correct(Bounds::PLAIN);
    let json = serde_json::to_string(&model.readable(&model.machine.start)).expect("JSON");
    for (good, bad, complaint) in [
        (r#""voters":"{1,2,3}""#, r#""voters":"{1,4}""#, "n1: \"{1,4}\" is not a set of the nodes 1 to 3"),
        (r#""voters":"{1,2,3}""#, r#""voters":"{}""#, "is empty"),
        (r#""voters":"{1,2,3}""#, r#""voters":"{1}+{2}""#, "--joint 1"),
        (r#""epoch":0"#, r#""epoch":3"#, "--epochs is 2"),
        (r#""log":[]"#, r#""log":["x"]"#, "is not a record"),
        (r#""log":[]"#, r#""log":["@1"]"#, "the node's epoch is 0"),
        (r#""role":"follower""#, r#""role":"leader""#, "epoch 0"),
    ] {
        let readable = serde_json::from_str(&json.replacen(good, bad, 1)).expect("JSON");
        let error = model.state_from(&readable).expect_err(bad);
        assert!(error.contains(complaint), "{error}");
    }
    for (bounds, complaint) in [
        (Bounds { voters: 4, ..Bounds::PLAIN }, "--voters 3"),
        (Bounds { changes: 4, joint: 1, ..Bounds::PLAIN }, "10 records"),
    ] {
        assert!(bounds.admit().is_err_and(|error| error.contains(complaint)), "{bounds:?}");
    }
}
