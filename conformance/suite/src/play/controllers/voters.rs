//! Checks the voters that a real leader uses against its log, and its commits against those voters.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::checks::kraft::commit::Commit;
use crate::checks::kraft::state::{Membership, entry_at};
use crate::checks::kraft::voters::{NodeRole, VoterChange, VoterSet, VotersInUse};
use crate::checks::{Observation, Violation};
use crate::scenario::Member;
use crate::targets::NodeView;
use crate::targets::controllers::Leadership;
use crate::targets::design::Design;
use crate::targets::voters::{Voter, VoterView, VotersRecord, set_text};

/// Returns the leader's voters. `initial` are those before the part of the log that it shows.
pub(super) fn check(
    me: Voter,
    initial: &[Voter],
    caught_up: Option<&[Voter]>,
    leadership: Leadership,
) -> Result<Vec<Voter>, Violation> {
    let (node, Leadership { view, records, log_ends }) = (me.node, leadership);
    let voters = log_ends.iter().flat_map(|ends| ends.keys().copied()).collect();
    let (epoch, committed, reported) =
        (view.epoch, view.committed, Rc::new(VoterView { voters, records }.sorted()));
    let own = Membership { me, reported, base: initial.to_vec(), base_epoch: None, committed };
    let epoch_at = |offset| entry_at(&view, offset).map(|entry| entry.epoch);
    let committed_in = committed.checked_sub(1).and_then(epoch_at);
    // What is not committed now was not committed when the leader made the change.
    for record in own.reported.records.iter().filter(|record| epoch_at(record.offset) == Some(epoch)) {
        let ((old_offset, old), new) = (own.before(record.offset), &record.voters);
        let change = VoterChange {
            node,
            epoch,
            led: Some(epoch),
            committed,
            committed_in,
            old,
            old_offset,
            new,
            caught_up,
        };
        if change.size() > 0 {
            change.check()?;
        }
    }
    let Some(log_ends) = log_ends else { return Ok(own.voters().to_vec()) };
    VotersInUse { node, membership: &own, log_start: 0, has_installed: false }.check()?;
    // Otherwise an earlier leader, or an earlier voter set, may have committed it.
    if committed_in == Some(epoch) && own.outgoing().is_none() {
        check_commit(node, committed, own.voters(), &log_ends)?;
    }
    NodeRole {
        state: &format_args!("{node} leader in epoch {epoch}, with the voters {}", set_text(own.voters())),
        campaigns: false,
        leads: true,
        is_voter: own.is_voter(),
        is_leaving: own.is_leaving(),
    }
    .check()?;
    Ok(own.voters().to_vec())
}

fn check_commit(
    node: Member,
    committed: u64,
    voters: &[Voter],
    log_ends: &BTreeMap<Voter, u64>,
) -> Result<(), Violation> {
    let has_it = |voter: &&Voter| log_ends.get(voter).is_some_and(|end| *end >= committed);
    let acknowledged = &Vec::from_iter(voters.iter().filter(has_it).map(|voter| voter.node));
    let (voters, design) = (VoterSet::Listed(voters), &Design::default());
    Commit {
        node,
        leads: true,
        offset: committed - 1,
        acknowledged,
        is_own_copy_unflushed: false,
        voters,
        design,
    }
    .check()
}

/// Checks commits by the fetches and their responses. A leader that commits its own removal resigns before it can be asked.
#[derive(Default)]
pub(super) struct Fetches {
    /// Set once all messages pass, or a step that may still take effect was given up. It ends the checks.
    pub(super) may_be_unseen: bool,
    /// For each epoch, the highest offset that each replica has fetched from.
    offsets: BTreeMap<u64, BTreeMap<Voter, u64>>,
    /// The last voter change in the log of each epoch's leader, if it has made that itself.
    changes: BTreeMap<u64, VotersRecord>,
}

/// A number in the description of a message.
fn field(text: &str, name: &str) -> Option<u64> {
    text.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
}

impl Fetches {
    pub(super) fn note_leader(&mut self, Leadership { view, records, .. }: &Leadership) {
        let is_own =
            |it: &&VotersRecord| entry_at(view, it.offset).is_some_and(|entry| entry.epoch == view.epoch);
        self.changes.extend(records.last().filter(is_own).map(|record| (view.epoch, record.clone())));
    }

    /// The replicas that have shown a leader a record of its epoch. `None` if that began before the first step.
    pub(super) fn caught_up(&self, leader: &NodeView) -> Option<Vec<Voter>> {
        let first = leader
            .log
            .iter()
            .position(|entry| entry.epoch == leader.epoch)
            .filter(|at| *at > 0 && !self.may_be_unseen)?;
        let offsets = self.offsets.get(&leader.epoch).into_iter().flatten();
        Some(
            offsets
                .filter(|(_, offset)| **offset > leader.log_start + first as u64)
                .map(|it| *it.0)
                .collect(),
        )
    }

    pub(super) fn note_request(&mut self, from: Voter, text: &str) {
        if let Some((epoch, offset)) = field(text, "epoch").zip(field(text, "offset")) {
            let highest = self.offsets.entry(epoch).or_default().entry(from).or_default();
            *highest = offset.max(*highest);
        }
    }

    pub(super) fn check_response(&self, from: Voter, text: &str) -> Result<(), Violation> {
        let Some((epoch, committed)) = field(text, "epoch").zip(field(text, "high-watermark")) else {
            return Ok(());
        };
        let is_checked = !self.may_be_unseen && field(text, "leader") == Some(from.node.0.into());
        let Some(change) = self.changes.get(&epoch).filter(|it| is_checked && it.offset < committed) else {
            return Ok(());
        };
        let mut log_ends = self.offsets.get(&epoch).cloned().unwrap_or_default();
        log_ends.insert(from, committed);
        check_commit(from.node, committed, &change.voters, &log_ends)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Role;
    use crate::targets::Entry;

    fn set(digits: &str) -> Vec<Voter> {
        digits.bytes().map(|digit| Voter { node: Member(digit - b'0'), disk: 0 }).collect()
    }

    /// n1 leads n2 and n3 in epoch 2, which begins at offset 1. These changes follow. The others have fetched nothing.
    fn violated(changes: &[&str], in_use: &str, committed: u64, caught_up: &str) -> Option<&'static str> {
        let log =
            (0..2 + changes.len() as u64).map(|at| Entry { epoch: 2.min(at + 1), value: None }).collect();
        let view = NodeView {
            role: Role::Leader,
            epoch: 2,
            leader: None,
            voted: None,
            log_start: 0,
            log,
            committed,
        };
        let records =
            (2..).zip(changes).map(|(offset, new)| VotersRecord { offset, voters: set(new) }).collect();
        let end_of = |voter| (voter, if set(caught_up).contains(&voter) { view.log_end() } else { 0 });
        let log_ends = set(in_use).into_iter().map(end_of).collect();
        let leadership = Leadership::new(view, records, Some(log_ends));
        check(set("1")[0], &set("123"), None, leadership).err().map(|violation| violation.invariant)
    }

    #[test]
    fn change_waits_for_the_own_epoch_and_for_the_previous_change() {
        assert_eq!(violated(&["12"], "12", 1, "1"), Some("kraft/voters/3"));
        assert_eq!(violated(&["12"], "12", 2, "1"), None);
        assert_eq!(violated(&["12", "124"], "124", 2, "1"), Some("kraft/voters/1"));
        assert_eq!(violated(&["12", "124"], "124", 3, "1"), None);
    }

    #[test]
    fn leader_counts_the_last_voters_of_its_log_and_resigns_if_it_is_none() {
        assert_eq!(violated(&["12"], "123", 2, "1"), Some("kraft/voters/2"));
        assert_eq!(violated(&["12"], "12", 3, "1"), Some("kraft/commit/3"));
        assert_eq!(violated(&["23"], "23", 2, "2"), None);
        assert_eq!(violated(&["23"], "23", 3, "23"), Some("kraft/voters/4"));
    }
}
