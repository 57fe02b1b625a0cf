//! The fast model `kraft-voters`, in which an election is one step, and so is a fetch with its response.

use highwater_protocols::family::{Family, Scale};
use highwater_protocols::kraft_voters::KraftVoters;
use highwater_protocols::reconfig::{self as fast, Action as FastAction};
use highwater_specification::kraft::{Action, Bounds, Id, ReplicaKey, Role, VoterSet};
use serde_json::Value;

use crate::bounds;
use crate::run::Run;
use crate::ties::{Entry, Fast, Logs, follow_all_steps, follow_walks, same_logs, same_verdicts};

macro_rules! fast {
    ($($name:ident: $value:expr),*) => {{
        let mut bounds = KraftVoters::bounds_at(Scale::Flaw);
        $(bounds.$name = $value;)*
        KraftVoters::new(bounds, fast::Rules::default())
    }};
}

#[test]
fn every_step_is_a_sequence_of_steps_of_the_specification() {
    let counts = [
        fast!(changes: 1, snapshots: 1, restarts: 1),
        fast!(changes: 1, timers: 1),
        fast!(epochs: 1, changes: 2, wipes: 1),
    ];
    assert_eq!(counts.map(|fast| follow_all_steps(&fast)), [(91_958, 0), (17_855, 10), (4184, 34)]);
}

#[test]
fn so_are_the_steps_of_walks_with_four_nodes() {
    let fast =
        fast!(nodes: 4, epochs: 4, changes: 3, records: 1, snapshots: 2, restarts: 1, wipes: 1, timers: 1);
    assert_eq!(follow_walks(&fast, 500), [""; 0]);
}

/// The fast model leaves out lost elections, so it skips no epoch.
#[test]
fn both_reach_the_same_logs_and_commits() {
    let counts = [
        (fast!(changes: 1), bounds!(changes: 1, resignations: true)),
        (
            fast!(epochs: 1, changes: 1, snapshots: 1, timers: 1),
            bounds!(epochs: 1, changes: 1, snapshots: 1, pre_vote: true),
        ),
    ];
    assert_eq!(
        counts.map(|(fast, bounds)| same_logs(&fast, bounds, Logs::without_unused_epochs)),
        [299, 151]
    );
}

/// F29's second election needs a pre-vote from before the first, so its counterexample cannot be followed step by step.
#[test]
fn every_flaw_gets_the_same_verdict() {
    let exempt = ["F02", "F03", "F15", "F28"].map(|id| (id, "log-matching"));
    assert_eq!(same_verdicts::<KraftVoters>(&[("F29", "election-safety")]), (62, exempt.to_vec()));
}

impl Fast for KraftVoters {
    const HAS_DATA: bool = false;

    fn enclosing_bounds(&self) -> Bounds {
        let fast::Bounds {
            nodes, voters, epochs, changes, records, restarts, timers, wipes, snapshots, ..
        } = self.bounds();
        bounds!(nodes: nodes, observers: nodes - voters, epochs: epochs, changes: changes, records: records,
            wipes: wipes, snapshots: snapshots, restarts: restarts == 1, pre_vote: timers == 1, resignations: true)
    }

    fn follow(&self, run: &mut Run<'_>, _: &fast::State, action: FastAction, after: &fast::State) -> bool {
        match action {
            FastAction::Elect { node, votes } => {
                let voters: Vec<Id> = (0..self.bounds().nodes).filter(|id| votes >> id & 1 == 1).collect();
                if voters.iter().any(|&voter| needs_old_pre_vote(run, node, voter)) {
                    return false;
                }
                elect(run, node, &voters, after.outline(node).epoch);
            }
            FastAction::Append(node) => run.take(Action::Append(node, run.state.history.records + 1)),
            FastAction::Change(node, voters) => run.take(Action::ChangeVoters(node, voter_set(voters))),
            FastAction::Fetch { follower, leader, answered } => {
                if forgets_old_disk(run, follower, leader) {
                    return false;
                }
                run.follow(follower, leader);
                if run.node(follower).leader != Some(run.node(leader).key) {
                    // Once a flaw has given an epoch two leaders, the fast model's follower may fetch from both.
                    assert!(run.violated.as_ref().unwrap().contains("election-safety"));
                    return false;
                }
                if !answered {
                    run.request(Action::SendFetch(follower));
                    return true;
                }
                run.exchange(Action::SendFetch(follower));
                if matches!(run.node(follower).role, Role::Follower { fetching_snapshot: Some(_), .. }) {
                    run.exchange(Action::SendFetch(follower));
                }
            }
            FastAction::Restart(node) => run.take(Action::Restart(node)),
            // The fast model only notes that the timer has expired. The campaign is a later step.
            FastAction::Timeout(_) => {}
            FastAction::Depose { node, leader } => return depose(run, node, leader, &readable(self, after)),
            FastAction::Snapshot(node) => run.take(Action::TakeSnapshot(node)),
            FastAction::Wipe(node) => run.take(Action::LoseDisk(node, run.state.initial_voters)),
            other => unreachable!("{other:?} is Raft's"),
        }
        true
    }

    fn logs(&self, state: &fast::State) -> Logs {
        let entry = |text: &Value| {
            let (voters, epoch) = text.as_str().unwrap().split_once('@').unwrap();
            let voters = voters.trim_matches(['{', '}']).split_terminator(',');
            let voters =
                voters.map(|name| (name.as_bytes()[0] - b'1', name.ends_with('\'').into())).collect();
            Entry { epoch: epoch.parse().unwrap(), data: 0, voters }
        };
        let log = |log: &Value| log.as_array().unwrap().iter().map(entry).collect();
        let (state, offset) = (readable(self, state), |value: &Value| value.as_u64().unwrap() as usize);
        let nodes = state["nodes"].as_array().unwrap().iter();
        let nodes = nodes.map(|node| (log(&node["log"]), offset(&node["snapshot"]), offset(&node["commit"])));
        Logs { nodes: nodes.collect(), committed: log(&state["committed"]) }
    }

    fn assert_same_nodes(&self, fast: &fast::State, run: &Run<'_>) {
        for node in &run.state.nodes {
            let fast = fast.outline(node.key.id);
            assert_eq!(
                (fast.leads, fast.epoch, fast.has_new_disk.into(), &voter_set(fast.voters)),
                (node.is_leader(), node.epoch, node.key.directory, &node.voters),
                "{:?}",
                run.state
            );
        }
    }
}

fn readable(model: &KraftVoters, state: &fast::State) -> Value {
    serde_json::to_value(model.readable(state)).unwrap()
}

fn voter_set(voters: fast::Voters) -> VoterSet {
    voters.entries().map(|(id, is_new)| ReplicaKey { id: id as Id, directory: is_new.into() }).collect()
}

fn has_other_leader(run: &Run<'_>, voter: Id, candidate: Id) -> bool {
    matches!(run.node(voter).role, Role::Follower { has_fetched: true, .. })
        && run.node(voter).leader != Some(run.node(candidate).key)
}

/// A follower grants pre-votes again after its timeout, but a sole voter then elects itself. The fast model assumes an earlier grant.
fn needs_old_pre_vote(run: &Run<'_>, candidate: Id, voter: Id) -> bool {
    has_other_leader(run, voter, candidate) && run.node(voter).voters == [run.node(voter).key].into()
}

fn elect(run: &mut Run<'_>, id: Id, voters: &[Id], epoch: u8) {
    let has_pre_vote = run.model.bounds.pre_vote;
    for &node in voters.iter().chain([&id]) {
        if run.node(node).is_leader() {
            run.take(Action::Resign(node));
        } else if node != id && has_other_leader(run, node, id) {
            run.take(Action::Timeout(node));
        }
    }
    while run.node(id).epoch < epoch {
        run.take(Action::Timeout(id));
        let before = run.node(id).epoch;
        let was_prospective = run.is_prospective(id);
        for &voter in voters {
            if run.is_prospective(id) {
                run.ask_for_vote(id, voter);
            }
        }
        assert!(
            !has_pre_vote || !was_prospective || run.node(id).epoch > before,
            "the pre-vote is lost in {:?}",
            run.state
        );
    }
    for &voter in voters {
        if !run.node(id).is_leader() {
            run.ask_for_vote(id, voter);
        }
    }
}

/// False if the pre-vote needs a node of an earlier epoch. That node adopts the request's epoch, but not in the fast model.
fn depose(run: &mut Run<'_>, id: Id, leader: Id, fast: &Value) -> bool {
    let epoch = run.node(id).epoch;
    for peer in (0..run.model.bounds.nodes).filter(|&peer| peer != id) {
        let has_timed_out = fast["nodes"][usize::from(peer)]["heard"] == false;
        if has_timed_out && has_other_leader(run, peer, id) && !needs_old_pre_vote(run, id, peer) {
            run.take(Action::Timeout(peer));
        }
    }
    if run.is_prospective(id) {
        run.take(Action::Timeout(id));
    }
    run.take(Action::Timeout(id));
    let mut has_earlier_voter = false;
    for &voter in run.node(id).voters.clone().iter() {
        let peer = run.node(voter.id);
        has_earlier_voter |= peer.epoch < epoch;
        if run.is_prospective(id) && voter.id != id && peer.key == voter && peer.epoch == epoch {
            run.ask_for_vote(id, voter.id);
        }
    }
    if run.is_prospective(id) && has_earlier_voter {
        return false;
    }
    run.request(Action::SendVoteRequest(id, run.node(leader).key));
    true
}

/// When a new disk fetches, the fast model forgets what the old one had acknowledged. The specification still counts it, as Kafka does.
fn forgets_old_disk(run: &Run<'_>, follower: Id, leader: Id) -> bool {
    let (old, leader) = (ReplicaKey { id: follower, directory: 0 }, run.node(leader));
    run.node(follower).key != old
        && matches!(&leader.role, Role::Leader { end_offsets } if end_offsets.get(&old) > Some(&leader.high_watermark))
}
