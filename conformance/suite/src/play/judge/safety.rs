//! The observations of a single step that hold for any Raft design.

use std::rc::Rc;

use super::{Membership, Node, NodeState, Stamp, StepJudge, Transition, Trigger};
use crate::checks::kraft::commit::{Commit, OldRecordCommit};
use crate::checks::kraft::epoch::ReceivedEpoch;
use crate::checks::kraft::fetch::LogChange;
use crate::checks::kraft::vote::{Election, LogEnd, RestartedVoter, Vote};
use crate::checks::{Observation, Violation};
use crate::scenario::{Kind, Member, Role};
use crate::targets::Capability;

impl StepJudge {
    pub(super) fn safety(&self, step: &Transition) -> Result<(), Violation> {
        self.later_epoch(step)?;
        if Rc::ptr_eq(&step.before, &step.after) {
            return Ok(());
        }
        self.voter_sets(step)?;
        self.voting(step)?;
        self.election(step)?;
        self.commit(step)?;
        self.log(step)?;
        self.restart(step)
    }

    /// A lease lets a node ignore candidates, but never a leader. With deferred flushes, a message may be
    /// older than its stamp.
    fn later_epoch(&self, Transition { node, trigger, after, .. }: &Transition) -> Result<(), Violation> {
        let Trigger::Message(Stamp { selector, sender, .. }) = trigger else { return Ok(()) };
        let applies = self.can(Capability::Push) && !self.can(Capability::Flushes) && !self.is_wiped(*node);
        if !(applies && selector.kind == Kind::Records && sender.role == Role::Leader) {
            return Ok(());
        }
        let (from, received, epoch) = (selector.from, sender.epoch, after.epoch);
        ReceivedEpoch {
            event: &format_args!(
                "{node} in epoch {epoch} after records from {from}, the leader of epoch {received}"
            ),
            received: received.into(),
            epoch: epoch.into(),
        }
        .check()
    }

    /// Whether `other` was in a state satisfying `counts` before it sent a message that `node` has received.
    pub(super) fn has_heard(&self, node: Member, other: Member, counts: impl Fn(&NodeState) -> bool) -> bool {
        let Some((until, known)) = self.nodes[&node].heard.get(&other).zip(self.nodes.get(&other)) else {
            return false;
        };
        known.states.iter().rev().any(|state| state.since <= *until && counts(state))
    }

    /// Returns the voters that may support `node` in state `own`: itself, and those it has heard from in a
    /// state satisfying `counts`.
    fn witnesses(&self, node: Member, own: &NodeState, counts: impl Fn(&NodeState) -> bool) -> Vec<Member> {
        let is_voter = |member: Member, state: &NodeState| match own
            .membership
            .as_ref()
            .zip(state.membership.as_ref())
        {
            Some((own, theirs)) => own.voters().contains(&theirs.me),
            None => self.nodes[&member]
                .wiped
                .is_none_or(|left| state.since < left || !self.can(Capability::DirectoryIds)),
        };
        let others = self.nodes.keys().copied().filter(|other| {
            *other != node && self.has_heard(node, *other, |state| is_voter(*other, state) && counts(state))
        });
        let itself = own.membership.as_ref().is_none_or(Membership::is_voter).then_some(node);
        itself.into_iter().chain(others).collect()
    }

    /// Whether the entry at `offset` is known not to be on the node's disk yet. Taking a snapshot may flush
    /// the log unobserved.
    pub(super) fn is_unflushed(&self, node: Member, state: &NodeState, offset: u64) -> bool {
        let own = &self.nodes[&node];
        let disk = own.flushed.as_ref().filter(|disk| own.flushing && disk.log_start == state.log_start);
        disk.zip(state.entry(offset)).is_some_and(|(disk, entry)| !disk.holds(offset, entry))
    }

    fn voting(&self, Transition { node, trigger, before, after, .. }: &Transition) -> Result<(), Violation> {
        let epoch = after.epoch;
        let reported = after.voted.filter(|_| self.can(Capability::Votes));
        let voted = if after.role == Role::Leader { Some(*node) } else { reported };
        let Some(candidate) = voted.filter(|_| (before.epoch, before.voted) != (epoch, voted)) else {
            return Ok(());
        };
        // Some libraries store the epoch's leader as their vote, which cannot elect anyone else.
        if self.leaders.get(&epoch).is_some_and(|(leader, _)| *leader == candidate) {
            return Ok(());
        }
        // openraft stores the later vote that it sees in a refusal. Nobody asked for it, so nobody counts it.
        let is_response = |stamp: &Stamp| matches!(stamp.selector.kind, Kind::VoteAnswer | Kind::Position);
        if candidate != *node
            && !self.is_kraft()
            && matches!(trigger, Trigger::Message(it) if is_response(it))
        {
            return Ok(());
        }
        let earlier_vote = self.vote(*node);
        // A voter may disregard a tail that it has not flushed, since it cannot have acknowledged it.
        let compares = earlier_vote.is_none() && candidate != *node && !self.nodes[node].flushing;
        let other = self.nodes.get(&candidate).filter(|_| compares);
        let mut states = other.into_iter().flat_map(|other| &other.states);
        let asking = states.find(|state| state.epoch == epoch && state.role == Role::Candidate);
        Vote {
            node,
            epoch: epoch.into(),
            candidate,
            is_pre_vote: false,
            granted: true,
            logs: asking.and_then(|asking| LogEnd::of(before).zip(LogEnd::of(asking))),
            earlier_vote,
            has_leader: None,
        }
        .check()
    }

    fn election(&self, Transition { node, after, .. }: &Transition) -> Result<(), Violation> {
        let epoch = after.epoch;
        if after.role != Role::Leader || self.leaders.contains_key(&epoch) {
            return Ok(());
        }
        let tells = self.can(Capability::Votes);
        let votes = self
            .witnesses(*node, after, |state| state.epoch == epoch && (!tells || state.voted == Some(*node)));
        Election { node, epoch: epoch.into(), votes: &votes, voters: self.voters(after) }.check()
    }

    /// Observes the first node that reports an entry as committed.
    fn commit(&self, &Transition { node, ref before, ref after, .. }: &Transition) -> Result<(), Violation> {
        if after.committed <= self.committed {
            return Ok(());
        }
        let (offset, epoch, leads) = (after.committed - 1, after.epoch, after.role == Role::Leader);
        let Some(entry) = after.entry(offset) else { return Ok(()) };
        if entry.epoch != epoch && entry.epoch != before.epoch {
            let holds = |one: &&Node| one.states.last().is_some_and(|state| state.holds(offset, entry));
            let (copies, nodes) = (self.nodes.values().filter(holds).count(), self.nodes.len());
            return OldRecordCommit { node, leads, epoch, offset, record_epoch: entry.epoch, copies, nodes }
                .check();
        }
        let acknowledged =
            self.witnesses(node, after, |state| state.epoch == entry.epoch && state.holds(offset, entry));
        Commit {
            node,
            leads,
            offset,
            acknowledged: &acknowledged,
            is_own_copy_unflushed: acknowledged.contains(&node) && self.is_unflushed(node, after, offset),
            voters: self.voters(after),
            design: &self.design,
        }
        .check()
    }

    fn log(&self, Transition { node, trigger, before, after, .. }: &Transition) -> Result<(), Violation> {
        if before.log_end() == after.log_end() && before.is_prefix_of(after) {
            return Ok(());
        }
        let sent_in = match trigger {
            Trigger::Message(stamp) if stamp.selector.kind == Kind::Records => Some(stamp.sender.epoch),
            _ => None,
        };
        let is_restart = matches!(trigger, Trigger::Restart);
        // With deferred flushes, only KRaft's fetch is known to acknowledge the whole log.
        let may_be_unflushed = is_restart && self.can(Capability::Flushes) && !self.is_kraft();
        LogChange {
            node: *node,
            before,
            after,
            sent_in,
            is_restart,
            first_seen: after
                .log
                .last()
                .and_then(|last| self.entries.get(&(after.log_end() - 1, last.epoch))),
            acknowledged: self.nodes[node].acknowledged.as_deref().filter(|_| !may_be_unflushed),
        }
        .check()
    }

    fn restart(&self, Transition { node, trigger, before, after, .. }: &Transition) -> Result<(), Violation> {
        let (node, epoch) = (*node, after.epoch);
        if !matches!(trigger, Trigger::Restart) || before.epoch != epoch || self.is_wiped(node) {
            return Ok(());
        }
        let epoch_has_leader = self.leaders.contains_key(&epoch);
        RestartedVoter { node, epoch, sent_vote: self.vote(node), voted: after.voted, epoch_has_leader }
            .check()
    }
}
