//! Membership changes. Until the suite requests one, the adapter makes its own in groups of four, always
//! keeping three voters.

use std::collections::BTreeSet;

use protobuf::Message as _;
use raft::eraftpb::ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
use raft::eraftpb::{
    ConfChange, ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState, Entry,
    EntryType,
};
use raft::{GetEntriesContext, RawNode};

use super::settings::Rng;
use crate::disk::Disk;

/// Proposes a change to `members`, the configuration the leader has applied. The library must drop it if
/// another change is pending. With `restores`, changes only move towards making every node a voter. Returns
/// `None` if there is nothing to propose.
pub fn propose(
    leader: &mut RawNode<Disk>,
    members: &ConfState,
    all: &[u64],
    restores: bool,
    rng: &mut Rng,
) -> Option<raft::Result<()>> {
    if !members.voters_outgoing.is_empty() {
        return leave_joint(leader, members);
    }
    let voter = rng.pick(&members.voters);
    let changes = match all.iter().copied().find(|id| !members.voters.contains(id)) {
        None if restores => return None,
        None => vec![(AddLearnerNode, voter)],
        Some(other) if !members.learners.contains(&other) => vec![(AddLearnerNode, other)],
        Some(learner) if restores => vec![(AddNode, learner)],
        Some(learner) => match rng.below(5) {
            0 if learner != leader.raft.id => vec![(RemoveNode, learner)],
            0..=2 => vec![(AddNode, learner)],
            _ => vec![(AddNode, learner), (AddLearnerNode, voter)],
        },
    };
    Some(submit(leader, changes, rng))
}

/// Proposes the next change towards `voters`, with all other nodes as learners. Returns `None` if there is
/// nothing to propose.
pub fn towards(
    leader: &mut RawNode<Disk>,
    members: &ConfState,
    all: &[u64],
    voters: &[u64],
    rng: &mut Rng,
) -> Option<raft::Result<()>> {
    if !members.voters_outgoing.is_empty() {
        return leave_joint(leader, members);
    }
    let change = |id: &u64| match voters.contains(id) {
        true => (!members.voters.contains(id)).then_some((AddNode, *id)),
        false => (!members.learners.contains(id)).then_some((AddLearnerNode, *id)),
    };
    let changes: Vec<_> = all.iter().filter_map(change).collect();
    (!changes.is_empty()).then(|| submit(leader, changes, rng))
}

fn leave_joint(leader: &mut RawNode<Disk>, members: &ConfState) -> Option<raft::Result<()>> {
    (!members.auto_leave).then(|| leader.propose_conf_change(Vec::new(), ConfChangeV2::default()))
}

fn submit(
    leader: &mut RawNode<Disk>,
    changes: Vec<(ConfChangeType, u64)>,
    rng: &mut Rng,
) -> raft::Result<()> {
    if let [(change_type, node_id)] = changes[..]
        && rng.one_in(2)
    {
        let change = ConfChange { change_type, node_id, ..Default::default() };
        return leader.propose_conf_change(Vec::new(), change);
    }
    let single = |(change_type, node_id)| ConfChangeSingle { change_type, node_id, ..Default::default() };
    let change = ConfChangeV2 {
        transition: rng.pick(&[
            ConfChangeTransition::Auto,
            ConfChangeTransition::Implicit,
            ConfChangeTransition::Explicit,
        ]),
        changes: changes.into_iter().map(single).collect(),
        ..Default::default()
    };
    leader.propose_conf_change(Vec::new(), change)
}

/// Applies a membership change entry and returns the new members. Panics if they differ from what the entry
/// requested.
pub fn apply(node: &mut RawNode<Disk>, before: &ConfState, entry: &Entry) -> ConfState {
    let (after, changes, is_joint) = if entry.entry_type == EntryType::EntryConfChange {
        let change = ConfChange::parse_from_bytes(&entry.data).expect("a change");
        (node.apply_conf_change(&change), vec![(change.change_type, change.node_id)], false)
    } else {
        let change = ConfChangeV2::parse_from_bytes(&entry.data).expect("a change");
        let changes = change.changes.iter().map(|one| (one.change_type, one.node_id)).collect();
        (node.apply_conf_change(&change), changes, change.enter_joint().is_some())
    };
    let after = after.expect("a membership change that was valid when it was proposed");
    let sets = |members: &ConfState| -> [BTreeSet<u64>; 3] {
        let learners = [&members.learners[..], &members.learners_next].concat();
        [&members.voters, &learners, &members.voters_outgoing].map(|ids| ids.iter().copied().collect())
    };
    let [mut voters, mut learners, _] = sets(before);
    let outgoing = if is_joint { voters.clone() } else { BTreeSet::new() };
    for (kind, id) in changes {
        voters.remove(&id);
        learners.remove(&id);
        voters.extend((kind == AddNode).then_some(id));
        learners.extend((kind == AddLearnerNode).then_some(id));
    }
    assert_eq!(
        sets(&after),
        [voters, learners, outgoing],
        "voters, learners and outgoing voters after a change"
    );
    after
}

/// Counts the membership changes in the node's log after index `applied`, up to `last`.
pub fn count(node: &RawNode<Disk>, applied: u64, last: u64) -> usize {
    let log = &node.raft.raft_log;
    let first = log.first_index().max(applied + 1);
    let entries = log.slice(first, first.max(last + 1), None, GetEntriesContext::empty(false));
    entries
        .expect("entries of the log")
        .iter()
        .filter(|entry| entry.entry_type != EntryType::EntryNormal)
        .count()
}
