//! The states of a quorum's nodes, as the checks see them.

use std::rc::Rc;

use super::shared_log::SharedLog;
use crate::scenario::{Member, Role};
use crate::targets::voters::{Voter, VoterView};
use crate::targets::{Entry, NodeView};

/// An observed state of a node: a [`NodeView`], and what follows from the ones before it.
#[derive(Debug)]
pub(crate) struct NodeState {
    pub(crate) role: Role,
    pub(crate) epoch: u64,
    pub(crate) leader: Option<Member>,
    pub(crate) voted: Option<Member>,
    pub(crate) log_start: u64,
    pub(crate) log: SharedLog,
    pub(crate) committed: u64,
    /// The first look (observation) at which the node was in this state.
    pub(crate) since: usize,
    /// Whether it is in pre-vote, meaning that it is a candidate but has not raised its epoch.
    pub(crate) prospective: bool,
    /// Whether it is the first state after a restart.
    pub(crate) restarted: bool,
    /// Its membership, when voters can change.
    pub(crate) membership: Option<Membership>,
}

impl NodeState {
    pub(crate) fn is(&self, view: &NodeView) -> bool {
        let NodeView { role, epoch, leader, voted, log_start, ref log, committed } = *view;
        (self.role, self.epoch, self.leader, self.voted) == (role, epoch, leader, voted)
            && (self.log_start, self.committed, self.log.len()) == (log_start, committed, log.len())
            && self.log.iter().eq(log)
    }

    pub(crate) fn log_text(&self) -> String {
        let Self { role, epoch, leader, voted, log_start, committed, .. } = *self;
        log_text(&NodeView {
            role,
            epoch,
            leader,
            voted,
            log_start,
            log: self.log.iter().cloned().collect(),
            committed,
        })
    }

    pub(crate) fn log_end(&self) -> u64 {
        self.log_start + self.log.len() as u64
    }

    pub(crate) fn leads(&self, epoch: u64) -> bool {
        self.role == Role::Leader && self.epoch == epoch
    }

    /// The latest epoch of its log up to `epoch`, and that epoch's end offset.
    pub(crate) fn end_of(&self, epoch: u64) -> Option<(u64, u64)> {
        let entries = (self.log_start..).zip(self.log.iter());
        entries
            .filter(|(_, entry)| entry.epoch <= epoch)
            .last()
            .map(|(offset, last)| (last.epoch, offset + 1))
    }

    /// Whether it knows a client's record to be committed.
    pub(crate) fn has_committed_value(&self) -> bool {
        (self.log_start..self.committed).zip(self.log.iter()).any(|(_, entry)| entry.value.is_some())
    }

    pub(crate) fn entry(&self, offset: u64) -> Option<&Entry> {
        self.log.get(usize::try_from(offset.checked_sub(self.log_start)?).ok()?)
    }

    /// Whether it has this entry, or a snapshot that covers the offset.
    pub(crate) fn holds(&self, offset: u64, entry: &Entry) -> bool {
        offset < self.log_start || self.entry(offset) == Some(entry)
    }

    /// Whether `other` has its last entry, and so by log matching all its entries.
    pub(crate) fn is_prefix_of(&self, other: &Self) -> bool {
        self.log_end() <= other.log_end()
            && self.log.last().is_none_or(|last| other.holds(self.log_end() - 1, last))
    }

    /// The last epoch and end offset, which votes use to compare logs. With fixed voters, this is unknown if
    /// a snapshot has replaced the whole log.
    pub(crate) fn tail(&self) -> Option<(u64, u64)> {
        match self.log.last() {
            Some(last) => Some((last.epoch, self.log_end())),
            None if self.log_start == 0 => Some((0, 0)),
            None => Some((self.membership.as_ref()?.base_epoch?, self.log_start)),
        }
    }
}

/// A node's voter sets in one of its states.
#[derive(Debug)]
pub(crate) struct Membership {
    /// The node and its current disk.
    pub(crate) me: Voter,
    pub(crate) reported: Rc<VoterView>,
    /// The set that its snapshot must hold, or the initial voters if it has no snapshot.
    pub(crate) base: Vec<Voter>,
    /// The epoch of the last record in its snapshot.
    pub(crate) base_epoch: Option<u64>,
    pub(crate) committed: u64,
}

impl Membership {
    /// The set that it must act on, which is the last one in its log.
    pub(crate) fn voters(&self) -> &[Voter] {
        self.before(u64::MAX).1
    }

    /// Returns the last set below `end`, with its offset if it is in the log.
    pub(crate) fn before(&self, end: u64) -> (Option<u64>, &[Voter]) {
        let last = self.reported.records.iter().rev().find(|record| record.offset < end);
        last.map_or((None, &self.base), |record| (Some(record.offset), &record.voters))
    }

    /// The set before its last change, unless it knows that the change is committed.
    pub(crate) fn outgoing(&self) -> Option<&[Voter]> {
        let offset = self.before(u64::MAX).0.filter(|offset| *offset >= self.committed)?;
        Some(self.before(offset).1).filter(|before| *before != self.voters())
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.voters().contains(&self.me)
    }

    /// Whether the set before its last change lists it, and it does not know that the change is committed.
    pub(crate) fn is_leaving(&self) -> bool {
        self.outgoing().is_some_and(|before| before.contains(&self.me))
    }

    pub(crate) fn may_lead(&self) -> bool {
        self.is_voter() || self.is_leaving()
    }

    pub(crate) fn lists_node(&self, node: Member) -> bool {
        self.voters().iter().any(|voter| voter.node == node)
    }
}

/// The entry at an offset of a node's log.
pub(crate) fn entry_at(view: &NodeView, offset: u64) -> Option<&Entry> {
    view.log.get(usize::try_from(offset.checked_sub(view.log_start)?).ok()?)
}

/// Formats a log as values with their epochs: `x@1 -@2`.
pub(crate) fn log_text(view: &NodeView) -> String {
    let entry = |entry: &Entry| format!("{}@{}", entry.value.as_deref().unwrap_or("-"), entry.epoch);
    let log: Vec<String> = view.log.iter().map(entry).collect();
    let log = if log.is_empty() { "an empty log".to_owned() } else { format!("the log {}", log.join(" ")) };
    format!("{log}, committed below {}", view.committed)
}
