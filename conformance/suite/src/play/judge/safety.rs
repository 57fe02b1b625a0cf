//! Safety rules for a single step, valid for any Raft design.

use std::rc::Rc;

use super::{Broken, Membership, Node, Seen, Stamp, StepJudge, Transition, Trigger, broken};
use crate::scenario::{Kind, Member, Role};
use crate::targets::Capability;

impl StepJudge {
    pub(super) fn safety(&self, step: &Transition) -> Result<(), Broken> {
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
    fn later_epoch(&self, Transition { node, trigger, after, .. }: &Transition) -> Result<(), Broken> {
        let Trigger::Message(Stamp { post, sender, .. }) = trigger else { return Ok(()) };
        let applies = self.can(Capability::Push) && !self.can(Capability::Flushes) && !self.is_wiped(*node);
        if applies && post.kind == Kind::Records && sender.role == Role::Leader && after.epoch < sender.epoch
        {
            let found = format!(
                "{node} in epoch {} after records from {}, the leader of epoch {}",
                after.epoch, post.from, sender.epoch
            );
            return broken("kraft/epoch/1", found, "it to adopt the later epoch");
        }
        Ok(())
    }

    /// Whether `other` was in a state satisfying `counts` before it sent a message that `node` has received.
    pub(super) fn has_heard(&self, node: Member, other: Member, counts: impl Fn(&Seen) -> bool) -> bool {
        let Some((until, known)) = self.nodes[&node].heard.get(&other).zip(self.nodes.get(&other)) else {
            return false;
        };
        known.states.iter().rev().any(|state| state.since <= *until && counts(state))
    }

    /// Returns the voters that may support `node` in state `own`: itself, and those it has heard from in a
    /// state satisfying `counts`.
    fn witnesses(&self, node: Member, own: &Seen, counts: impl Fn(&Seen) -> bool) -> Vec<String> {
        let is_voter =
            |member: Member, state: &Seen| match own.membership.as_ref().zip(state.membership.as_ref()) {
                Some((own, theirs)) => own.voters().contains(&theirs.me),
                None => self.nodes[&member]
                    .wiped
                    .is_none_or(|left| state.since < left || !self.can(Capability::DirectoryIds)),
            };
        let others = self.nodes.keys().copied().filter(|other| {
            *other != node && self.has_heard(node, *other, |state| is_voter(*other, state) && counts(state))
        });
        let itself = own.membership.as_ref().is_none_or(Membership::is_voter).then_some(node);
        itself.into_iter().chain(others).map(|one| one.to_string()).collect()
    }

    /// Whether the entry at `offset` is known not to be on the node's disk yet. Taking a snapshot may flush
    /// the log unobserved.
    pub(super) fn is_unflushed(&self, node: Member, state: &Seen, offset: u64) -> bool {
        let own = &self.nodes[&node];
        let disk = own.flushed.as_ref().filter(|disk| own.flushing && disk.log_start == state.log_start);
        disk.zip(state.entry(offset)).is_some_and(|(disk, entry)| !disk.holds(offset, entry))
    }

    fn voting(&self, Transition { node, before, after, .. }: &Transition) -> Result<(), Broken> {
        let epoch = after.epoch;
        let voted = if after.role == Role::Leader { Some(*node) } else { after.voted };
        let Some(candidate) = voted.filter(|_| (before.epoch, before.voted) != (epoch, voted)) else {
            return Ok(());
        };
        // Some libraries store the epoch's leader as their vote, which cannot elect anyone else.
        if self.leaders.get(&epoch).is_some_and(|(leader, _)| *leader == candidate) {
            return Ok(());
        }
        match self.vote(*node) {
            Some(first) if first != candidate => {
                let found = format!(
                    "{node} voting for {candidate} in epoch {epoch}, in which it has voted for {first}"
                );
                return broken("kraft/vote/1", found, "one vote in an epoch");
            }
            Some(_) => return Ok(()),
            None => {}
        }
        // A voter may disregard a tail that it has not flushed, since it cannot have acknowledged it.
        let other = self.nodes.get(&candidate).filter(|_| candidate != *node && !self.nodes[node].flushing);
        let mut states = other.into_iter().flat_map(|other| &other.states);
        if let Some(asking) = states.find(|state| state.epoch == epoch && state.role == Role::Candidate)
            && let (Some(theirs), Some(mine)) = (asking.tail(), before.tail())
            && theirs < mine
        {
            let found = format!(
                "{node} with {}, voting for {candidate} with {}",
                before.log_text(),
                asking.log_text()
            );
            return broken("kraft/vote/2", found, "a vote only for a log at least as up to date");
        }
        Ok(())
    }

    fn election(&self, Transition { node, after, .. }: &Transition) -> Result<(), Broken> {
        let epoch = after.epoch;
        if after.role != Role::Leader || self.leaders.contains_key(&epoch) {
            return Ok(());
        }
        let tells = self.can(Capability::Votes);
        let votes = self
            .witnesses(*node, after, |state| state.epoch == epoch && (!tells || state.voted == Some(*node)));
        if 2 * votes.len() > self.voter_count(after) {
            return Ok(());
        }
        let found = format!("{node} leading epoch {epoch} with the votes of {} at most", votes.join(" "));
        let expected = format!("votes of that epoch from more than half of {}", self.voters_text(after));
        broken("kraft/vote/5", found, expected)
    }

    /// Checks the first node that reports an entry as committed.
    fn commit(&self, Transition { node, before, after, .. }: &Transition) -> Result<(), Broken> {
        if after.committed <= self.committed {
            return Ok(());
        }
        let (offset, epoch) = (after.committed - 1, after.epoch);
        let Some(entry) = after.entry(offset) else { return Ok(()) };
        let leads = after.role == Role::Leader;
        if entry.epoch != epoch && entry.epoch != before.epoch {
            // An entry on every node can never be overwritten (Raft 5.4.2).
            let holds = |one: &Node| one.states.last().is_some_and(|state| state.holds(offset, entry));
            if self.nodes.values().all(holds) {
                return Ok(());
            }
            let found =
                format!("{node} in epoch {epoch}, committing offset {offset} of epoch {}", entry.epoch);
            let (clause, expected) = match leads {
                true => ("kraft/commit/1", "older entries to be committed only with one of its own epoch"),
                false => ("kraft/commit/5", "no commit that a leader has not made"),
            };
            return broken(clause, found, expected);
        }
        let acknowledged =
            self.witnesses(*node, after, |state| state.epoch == entry.epoch && state.holds(offset, entry));
        let unflushed = after.membership.as_ref().is_none_or(Membership::is_voter)
            && self.is_unflushed(*node, after, offset);
        let commits = |copies| self.design.commits(copies, self.voter_count(after));
        if unflushed && commits(acknowledged.len()) && !commits(acknowledged.len() - 1) {
            let found = format!("{node} committing offset {offset} with its own copy, which is not flushed");
            return broken("kraft/flush/2", found, "only flushed copies to count");
        }
        if commits(acknowledged.len()) {
            return Ok(());
        }
        let found =
            format!("{node} committing offset {offset}, acknowledged by {} at most", acknowledged.join(" "));
        let expected = format!("acknowledgements from more than half of {}", self.voters_text(after));
        broken(if leads { "kraft/commit/3" } else { "kraft/commit/5" }, found, &expected)
    }

    fn log(&self, Transition { node, trigger, before, after, .. }: &Transition) -> Result<(), Broken> {
        if before.log_end() == after.log_end() && before.is_prefix_of(after) {
            return Ok(());
        }
        let change = || {
            format!(
                "{node} in epoch {}, going from {} to {}",
                after.epoch,
                before.log_text(),
                after.log_text()
            )
        };
        if let Trigger::Message(stamp) = trigger
            && stamp.post.kind == Kind::Records
            && stamp.sender.epoch < before.epoch
        {
            let expected = format!("a message of epoch {} to be ignored", stamp.sender.epoch);
            return broken("kraft/fetch/2", change(), expected);
        }
        if let Some(last) = after.log.last() {
            if last.epoch > after.epoch {
                return broken("kraft/fetch/6", change(), "no entry of a later epoch than its own");
            }
            if self.entries.get(&(after.log_end() - 1, last.epoch)).is_some_and(|first| first != last) {
                return broken("kraft/safety/3", change(), "the entry that had this offset and epoch before");
            }
        }
        let acknowledged = self.nodes[node].acknowledged.as_ref();
        if !acknowledged.is_some_and(|state| {
            state.epoch == after.epoch && state.is_prefix_of(before) && !state.is_prefix_of(after)
        }) {
            return Ok(());
        }
        match trigger {
            // With deferred flushes, only KRaft's fetch is known to acknowledge the whole log.
            Trigger::Restart if self.can(Capability::Flushes) && !self.is_kraft() => Ok(()),
            Trigger::Restart => {
                broken("kraft/flush/1", change(), "what it has acknowledged to survive a restart")
            }
            // A snapshot may replace a log that the leader has not counted yet. If it has counted it, an
            // invariant catches that.
            _ if after.log_start > before.log_start => Ok(()),
            _ => broken(
                "kraft/fetch/4",
                change(),
                "it to keep what it has acknowledged to the leader of that epoch",
            ),
        }
    }

    fn restart(&self, Transition { node, trigger, before, after, .. }: &Transition) -> Result<(), Broken> {
        let epoch = after.epoch;
        if !matches!(trigger, Trigger::Restart) || before.epoch != epoch || self.is_wiped(*node) {
            return Ok(());
        }
        if let (Some(candidate), None) = (self.vote(*node), after.voted)
            && !self.leaders.contains_key(&epoch)
        {
            let found = format!("{node} back in epoch {epoch} without its vote for {candidate}");
            return broken("kraft/vote/3", found, "a vote that was sent in a response to survive a restart");
        }
        Ok(())
    }
}
