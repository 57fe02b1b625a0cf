//! What must hold, and the witnesses that a search is not vacuous.

use stateright::Property;

use super::{Action, Body, Epoch, Fetched, Id, Kraft, Node, Record, Role, State, VoterSet};
use super::{availability, is_majority, voter_sets};
use crate::collections::{List, Set, Shared};

type Condition = fn(&Kraft, &State) -> bool;

/// The name, the clause and the condition of each invariant.
pub(super) const INVARIANTS: [(&str, &str, Condition); 17] = [
    ("election-safety", "kraft/safety/1", election_safety),
    ("leader-append-only", "kraft/safety/2", |_, state| !state.history.leader_lost_records),
    ("unique-record", "kraft/safety/3", unique_record),
    ("log-matching", "kraft/safety/4", log_matching),
    ("leader-completeness", "kraft/safety/5", leader_completeness),
    ("state-machine-safety", "kraft/safety/6", state_machine_safety),
    ("high-watermark-monotone", "kraft/safety/7", |_, state| !state.history.high_watermark_decreased),
    ("committed-durable", "kraft/safety/8", committed_durable),
    ("voters-match-log", "kraft/voters/2", voters_match_log),
    ("no-removed-leader", "kraft/voters/4", no_removed_leader),
    ("quorum-caught-up", "kraft/voters/5", |_, state| !state.history.added_voter_behind),
    ("node-starts", "kraft/epoch/9", |_, state| state.nodes.iter().all(|node| !node.kafka.failed_to_start)),
    ("electable", "kraft/voters/9", availability::electable),
    ("stable-leader", "kraft/prevote/5", availability::stable_leader),
    ("no-outside-disruption", "kraft/prevote/5", availability::no_outside_disruption),
    ("leader-can-be-followed", "kraft/liveness/1", availability::leader_can_be_followed),
    ("leader-can-commit", "kraft/liveness/2", availability::leader_can_commit),
];

/// At most one leader is ever elected in an epoch.
fn election_safety(_: &Kraft, state: &State) -> bool {
    state.history.elections.iter().is_sorted_by(|one, next| one.0 < next.0)
}

/// An offset and an epoch identify one record.
fn unique_record(_: &Kraft, state: &State) -> bool {
    pairs(state).all(|(one, other)| one.log.iter().zip(&other.log).all(|(a, b)| a.epoch != b.epoch || a == b))
}

/// Once two logs differ, they never again have the same epoch at an offset.
fn log_matching(_: &Kraft, state: &State) -> bool {
    pairs(state).all(|(one, other)| {
        one.log.iter().zip(&other.log).skip_while(|(a, b)| a == b).all(|(a, b)| a.epoch != b.epoch)
    })
}

/// A leader has every record that was committed in its epoch or before.
fn leader_completeness(_: &Kraft, state: &State) -> bool {
    let History { committed, committed_in, .. } = &*state.history;
    leaders(state).all(|leader| {
        (0..committed.len())
            .all(|at| committed_in[at] > leader.epoch || leader.log.get(at) == committed.get(at))
    })
}

/// The records below a node's high watermark, and those in its snapshot, are the committed ones.
fn state_machine_safety(_: &Kraft, state: &State) -> bool {
    state.nodes.iter().all(|node| {
        let applied = node.log.get(..node.high_watermark.max(node.log_start));
        applied.is_some_and(|applied| state.history.committed.starts_with(applied))
    })
}

/// Until the voters change, the committed records are on a majority of their disks. A lost disk is excused.
fn committed_durable(_: &Kraft, state: &State) -> bool {
    let History { committed, changes, wiped, .. } = &*state.history;
    *changes > 0
        || is_majority(&state.initial_voters, |voter| {
            let node = &state.nodes[usize::from(voter.id)];
            wiped.contains(&voter.id) || node.log[..node.flushed].starts_with(committed)
        })
}

/// A node's voter set is the last one in its log, snapshot included.
fn voters_match_log(_: &Kraft, state: &State) -> bool {
    state.nodes.iter().all(|node| node.voters == *last_voters(state, &node.log))
}

/// No node leads once it knows that its removal is committed.
fn no_removed_leader(_: &Kraft, state: &State) -> bool {
    leaders(state).all(|leader| leader.is_voter() || leader.uncommitted_change().is_some())
}

/// The invariants, and the witnesses that the bounds allow.
pub(super) fn selected(model: &Kraft) -> Vec<Property<Kraft>> {
    let bounds = &model.bounds;
    let voters = bounds.nodes - bounds.observers;
    let witnesses: [(&str, bool, Condition); 7] = [
        ("all-records-committed", true, |model, state| {
            state.history.committed.len() > model.bounds.records.into()
        }),
        ("two-leaders-of-different-epochs", voters > 2 && bounds.epochs > 1, |_, state| {
            leaders(state).count() > 1
        }),
        ("log-diverges", voters > 2 && bounds.epochs > 1, |_, state| {
            let mut bodies = state.network.iter().map(|message| &message.body);
            bodies.any(|body| matches!(body, Body::FetchResponse { fetched: Fetched::DivergingEpoch(_), .. }))
        }),
        ("uncommitted-majority-overruled", voters > 2 && bounds.epochs > 3, majority_overruled),
        ("pre-vote-under-a-leader", voters > 1 && bounds.pre_vote, |_, state| {
            state
                .nodes
                .iter()
                .any(|node| matches!(node.role, Role::Prospective { .. }) && node.leader.is_some())
        }),
        ("voter-change-committed", bounds.nodes > 1 && bounds.changes > 0, |_, state| {
            *last_voters(state, &state.history.committed) != state.initial_voters
        }),
        ("snapshot-installed", bounds.nodes > 2 && bounds.snapshots > 0, |_, state| {
            state.nodes.iter().filter(|node| node.log_start > 0).count() > state.history.snapshots.into()
        }),
    ];
    let is_selected = |name: &str| model.only.is_empty() || model.only.iter().any(|only| only == name);
    let invariants = INVARIANTS.into_iter().filter(|(name, ..)| is_selected(name));
    let witnesses = witnesses.into_iter().filter(|(_, applies, _)| *applies);
    let invariants = invariants.map(|(name, _, holds)| Property::always(name, holds));
    invariants.chain(witnesses.map(|(name, _, holds)| Property::sometimes(name, holds))).collect()
}

/// Figure 8 (d), which is harmless if the record is not committed: the latest leader lacks a record that a majority has.
fn majority_overruled(_: &Kraft, state: &State) -> bool {
    latest_leader(state).is_some_and(|leader| {
        let first = |id: Id| state.nodes[usize::from(id)].log.first();
        let mut others = state.nodes.iter().filter_map(|node| node.log.first());
        others.any(|record| {
            leader.log.first() != Some(record)
                && is_majority(&leader.voters, |voter| first(voter.id) == Some(record))
        })
    })
}

fn pairs(state: &State) -> impl Iterator<Item = (&Shared<Node>, &Shared<Node>)> {
    state
        .nodes
        .iter()
        .enumerate()
        .flat_map(|(at, one)| state.nodes[..at].iter().map(move |other| (one, other)))
}

fn leaders(state: &State) -> impl Iterator<Item = &Shared<Node>> {
    state.nodes.iter().filter(|node| node.is_leader())
}

/// The leader of the latest epoch that any node is in.
pub(super) fn latest_leader(state: &State) -> Option<&Shared<Node>> {
    leaders(state).find(|leader| state.nodes.iter().all(|node| node.epoch <= leader.epoch))
}

pub(super) fn last_voters<'a>(state: &'a State, log: &'a [Record]) -> &'a VoterSet {
    voter_sets(log).last().unwrap_or(&state.initial_voters)
}

/// History variables.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct History {
    /// Who has led which epoch.
    pub elections: Set<(Epoch, Id)>,
    /// The longest log that a leader's high watermark has passed.
    pub committed: List<Record>,
    /// For each of those records, the epoch of the leader that first committed it.
    pub committed_in: List<Epoch>,
    // Violations that only a step shows.
    pub leader_lost_records: bool,
    pub high_watermark_decreased: bool,
    pub added_voter_behind: bool,
    // How much of the bounds is used.
    pub records: u8,
    pub changes: u8,
    pub snapshots: u8,
    pub wiped: Set<Id>,
}

impl History {
    /// Records that `action` has turned its node in `state` into `node`.
    pub(super) fn record(history: &mut Shared<Self>, state: &State, action: &Action, node: &Node) {
        let before = &state.nodes[usize::from(node.key.id)];
        let stays_leader = before.is_leader() && node.is_leader() && before.epoch == node.epoch;
        let is_elected = node.is_leader() && !stays_leader;
        if is_elected {
            history.elections.insert((node.epoch, node.key.id));
        }
        if node.leader == Some(node.key)
            && node.high_watermark > history.committed.len().max(before.high_watermark)
            && node.log.starts_with(&history.committed)
        {
            history.committed = node.log[..node.high_watermark].into();
            history.committed_in.resize(node.high_watermark, node.epoch);
        }
        if stays_leader && !node.log.starts_with(&before.log) {
            history.leader_lost_records = true;
        }
        // A new leader may start without a high watermark (kraft/commit/4).
        let may_forget = matches!(action, Action::Restart(_) | Action::LoseDisk(..))
            || is_elected && node.high_watermark == 0;
        if node.high_watermark < before.high_watermark && !may_forget {
            history.high_watermark_decreased = true;
        }
        match action {
            Action::Append(..) => history.records += 1,
            Action::TakeSnapshot(_) => history.snapshots += 1,
            Action::LoseDisk(id, _) => _ = history.wiped.insert(*id),
            Action::ChangeVoters(_, voters) => {
                let committed = &before.log[..before.high_watermark.min(before.log.len())];
                let is_on = |voters| {
                    is_majority(voters, |voter| state.nodes[usize::from(voter.id)].log.starts_with(committed))
                };
                let adds = !voters.is_subset(&before.voters) && history.wiped.is_empty();
                history.added_voter_behind |= adds && is_on(&before.voters) && !is_on(voters);
                history.changes += 1;
            }
            _ => {}
        }
    }
}
