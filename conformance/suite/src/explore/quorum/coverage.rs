//! Maps a quorum's observed behaviour to transition classes and abstract states.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use crate::explore::voters;
use crate::play::Session;
use crate::play::judge::{NodeState, Stamp, Transition, Trigger};
use crate::scenario::{Kind, Member, Role};

/// The states and classes that one run has reached, each with the number of steps it took.
#[derive(Default)]
pub(super) struct Coverage {
    pub(super) states: Vec<(u64, usize)>,
    pub(super) classes: BTreeMap<String, usize>,
}

fn mix(parts: &[u64]) -> u64 {
    let mut hash = 0x243f_6a88_85a3_08d3_u64;
    for part in parts {
        hash = (hash ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    }
    hash
}

fn role(state: &NodeState) -> &'static str {
    if state.prospective { "prospective" } else { state.role.word() }
}

/// Compares the log of `theirs` with that of `mine`, returning an index into [`LOGS`].
fn logs(theirs: &NodeState, mine: &NodeState) -> usize {
    match (theirs.is_prefix_of(mine), mine.is_prefix_of(theirs)) {
        (true, true) => 0,
        (true, false) => 1,
        (false, true) => 2,
        (false, false) if theirs.tail() < mine.tail() => 3,
        (false, false) => 4,
    }
}

const LOGS: [&str; 5] =
    ["same log", "shorter log", "longer log", "conflicting older log", "conflicting newer log"];

fn message(stamp: &Stamp) -> &'static str {
    match (stamp.selector.kind, stamp.pre_vote) {
        (Kind::Vote, true) => "pre-vote",
        (Kind::VoteAnswer, true) => "pre-vote-answer",
        (kind, _) => kind.word(),
    }
}

fn class(stamp: &Stamp, receiver: &NodeState) -> String {
    let epoch = match stamp.sender.epoch.cmp(&receiver.epoch) {
        Ordering::Less => ", older epoch, ",
        Ordering::Equal => ", same epoch, ",
        Ordering::Greater => ", newer epoch, ",
    };
    let timing = match (stamp.duplicate, receiver.restarted, stamp.late) {
        (true, ..) => ", duplicated",
        (_, true, _) => ", after a restart",
        (.., true) => ", late",
        _ => "",
    };
    let log = LOGS[logs(&stamp.sender, receiver)];
    format!("{} gets {}{epoch}{log}{timing}", role(receiver), message(stamp))
}

/// Abstracts a single node's state, without ids or numbers.
fn shape(node: Member, state: &NodeState) -> u64 {
    let vote = state.voted.map_or(0, |candidate| 1 + u64::from(candidate == node));
    let uncommitted =
        state.entry(state.committed).map_or(0, |entry| 1 + u64::from(entry.epoch < state.epoch));
    (state.role as u64) << 8
        | u64::from(state.prospective) << 5
        | u64::from(state.log_start > 0) << 4
        | vote << 2
        | uncommitted
}

impl Coverage {
    /// Records what happened in the last step.
    pub(super) fn note(&mut self, session: &mut Session, steps: usize) {
        let transitions = session.transitions();
        for transition in &transitions {
            self.transition(transition, session.members().len(), steps);
        }
        if !transitions.is_empty() {
            self.state(session, steps);
        }
    }

    fn transition(&mut self, step: &Transition, voters: usize, steps: usize) {
        let Transition { node, trigger, before, after, answers } = step;
        let mut reach = |class: String| _ = self.classes.entry(class).or_insert(steps);
        voters::classes_of(step).into_iter().for_each(&mut reach);
        // With voter changes, only those classes guide the search.
        if after.membership.is_some() {
            return;
        }
        let cause = match trigger {
            Trigger::Message(stamp) if stamp.selector.kind != Kind::Flush => {
                reach(class(stamp, before));
                let Stamp { selector, sender, .. } = stamp;
                let counts = matches!(
                    (before.role, selector.kind),
                    (Role::Candidate, Kind::VoteAnswer) | (Role::Leader, Kind::Position)
                );
                if counts && sender.epoch == before.epoch {
                    let (role, message) = (role(before), message(stamp));
                    reach(format!("{role} among {voters} has heard {answers} by {message}"));
                }
                let (epochs, lengths) =
                    (sender.epoch.cmp(&before.epoch), sender.log_end().cmp(&before.log_end()));
                mix(&[selector.kind as u64, epochs as u64, lengths as u64, logs(sender, before) as u64])
            }
            Trigger::Timer => {
                reach(format!("{} among {voters} times out", role(before)));
                1
            }
            Trigger::Restart => {
                reach(format!("{} among {voters} restarts", role(before)));
                2
            }
            _ => 3,
        };
        if after.committed > before.committed && !after.restarted {
            reach(format!("{} among {voters} commits", role(after)));
        }
        let state = mix(&[cause, shape(*node, before), shape(*node, after), logs(after, before) as u64]);
        self.states.push((state, steps));
    }

    /// Records the quorum as a set of nodes, each relative to the most advanced one, and each held message
    /// relative to its receiver.
    fn state(&mut self, session: &Session, steps: usize) {
        let judge = session.judge();
        let nodes: Vec<(Member, &NodeState)> =
            session.members().iter().filter_map(|node| Some((*node, &**judge.state(*node)?))).collect();
        let Some((_, best)) = nodes.iter().max_by_key(|(_, state)| (state.tail(), state.epoch)) else {
            return;
        };
        let mut parts = vec![u64::MAX - nodes.len() as u64];
        for (node, state) in &nodes {
            let (epochs, log) = (state.epoch.cmp(&best.epoch) as i64 + 1, logs(state, best));
            let part = u64::from(state.role == Role::Leader) << 8 | (epochs as u64) << 4 | log as u64;
            parts.push(part ^ voters::shape(state));
            // A former leader whose entries were overwritten may still remember which nodes had them.
            if let Some(former) = judge.terms_led(*node).find(|former| !former.is_prefix_of(state)) {
                let holders = nodes.iter().filter(|(_, other)| former.is_prefix_of(other)).count();
                let lengths = former.log_end().cmp(&state.log_end());
                self.states.push((mix(&[6, shape(*node, state), holders as u64, lengths as u64]), steps));
            }
            if judge.vote(*node).is_some() && state.voted.is_none() {
                self.states.push((mix(&[4, shape(*node, state), u64::from(state.leader.is_some())]), steps));
            }
        }
        parts.sort_unstable();
        self.states.push((mix(&parts), steps));
        for flying in session.in_flight() {
            if flying.held
                && let (Some(stamp), Some(receiver)) =
                    (judge.stamp(flying.id), judge.state(flying.selector.to))
            {
                let epochs = stamp.sender.epoch.cmp(&receiver.epoch) as u64;
                let log = logs(&stamp.sender, receiver) as u64;
                let state =
                    mix(&[5, flying.selector.kind as u64, shape(flying.selector.to, receiver), epochs, log]);
                self.states.push((state, steps));
            }
        }
    }
}
