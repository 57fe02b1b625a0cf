//! Membership changes of a group of four, which always keeps three voters.

use raft::RawNode;
use raft::eraftpb::ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
use raft::eraftpb::{ConfChange, ConfChangeSingle, ConfChangeTransition, ConfChangeV2, ConfState};

use super::settings::Dice;
use crate::disk::Disk;

/// Proposes a change to the `members` that the leader has applied. The library has to drop it if another is pending.
pub fn propose(
    leader: &mut RawNode<Disk>,
    members: &ConfState,
    all: &[u64],
    dice: &mut Dice,
) -> raft::Result<()> {
    if !members.voters_outgoing.is_empty() {
        return if members.auto_leave {
            Ok(())
        } else {
            leader.propose_conf_change(Vec::new(), ConfChangeV2::default())
        };
    }
    let voter = dice.pick(&members.voters);
    let changes = match all.iter().copied().find(|id| !members.voters.contains(id)) {
        None => vec![(AddLearnerNode, voter)],
        Some(other) if !members.learners.contains(&other) => vec![(AddLearnerNode, other)],
        Some(learner) => match dice.below(5) {
            0 if learner != leader.raft.id => vec![(RemoveNode, learner)],
            0..=2 => vec![(AddNode, learner)],
            _ => vec![(AddNode, learner), (AddLearnerNode, voter)],
        },
    };
    if let [(change_type, node_id)] = changes[..]
        && dice.one_in(2)
    {
        return leader
            .propose_conf_change(Vec::new(), ConfChange { change_type, node_id, ..Default::default() });
    }
    let single = |(change_type, node_id)| ConfChangeSingle { change_type, node_id, ..Default::default() };
    let change = ConfChangeV2 {
        transition: dice.pick(&[
            ConfChangeTransition::Auto,
            ConfChangeTransition::Implicit,
            ConfChangeTransition::Explicit,
        ]),
        changes: changes.into_iter().map(single).collect(),
        ..Default::default()
    };
    leader.propose_conf_change(Vec::new(), change)
}
