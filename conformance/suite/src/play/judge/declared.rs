//! The observations for rules that a safe design need not follow. Each is made only on targets that declare the
//! capability.

use super::{Membership, Stamp, StepJudge, Transition, Trigger};
use crate::checks::kraft::epoch::{
    Delivery, EpochLeader, LeaderTimeout, ReceivedEpoch, Restart, SoleVoterTimeout, WipedNode,
};
use crate::checks::kraft::vote::{Campaign, LogEnd, Vote};
use crate::checks::{Observation, Violation};
use crate::scenario::{Kind, Role};
use crate::targets::Capability;

impl StepJudge {
    pub(super) fn declared(&self, step: &Transition) -> Result<(), Violation> {
        let Transition { node, ref trigger, ref before, ref after, answers } = *step;
        let heard = answers + usize::from(after.membership.as_ref().is_none_or(Membership::is_voter));
        let voters = self.voters(after).count();
        match trigger {
            Trigger::Restart if self.can(Capability::ResignedAfterRestart) => {
                Restart { node, before, after }.check()?;
            }
            Trigger::Timer
                if self.can(Capability::CheckQuorum) && self.nodes[&node].checked == Some(before.epoch) =>
            {
                LeaderTimeout { node, epoch: before.epoch, after, heard, voters }.check()?;
            }
            _ => {}
        }
        if self.is_wiped(node) && self.can(Capability::DirectoryIds) {
            let sets = self.ledger.as_ref().zip(after.membership.as_ref());
            let was_added = sets.is_some_and(|(ledger, own)| ledger.ever_lists(own.me));
            return WipedNode { node, state: after, was_added }.check();
        }
        if !self.is_kraft() {
            return Ok(());
        }
        let elected = self.leaders.get(&after.epoch).map(|(leader, _)| *leader);
        EpochLeader { node, state: after, elected }.check()?;
        if after.role == Role::Candidate && after.epoch > before.epoch {
            Campaign {
                node: &node,
                epoch: after.epoch.into(),
                has_flushed: !self.is_unflushed(node, after, after.log_end().saturating_sub(1)),
                pre_votes: self.pre_vote.then_some(heard),
                voters,
            }
            .check()?;
        }
        match trigger {
            Trigger::Timer if self.nodes.len() == 1 => SoleVoterTimeout { node, before, after }.check(),
            Trigger::Message(stamp) => self.delivery(step, stamp),
            _ => Ok(()),
        }
    }

    /// Observes how a KRaft node handles a message.
    fn delivery(
        &self,
        Transition { node, before, after, .. }: &Transition,
        stamp: &Stamp,
    ) -> Result<(), Violation> {
        let (kind, from, epoch) = (stamp.selector.kind, stamp.selector.from, stamp.sender.epoch);
        let is_pre_vote = stamp.pre_vote;
        let delivery = Delivery { node: *node, before, after, kind, from, epoch, is_pre_vote };
        delivery.check()?;
        if epoch < before.epoch
            || is_pre_vote
            || !matches!(kind, Kind::Vote | Kind::Announcement | Kind::Resignation)
        {
            return Ok(());
        }
        ReceivedEpoch { event: &delivery, received: epoch.into(), epoch: after.epoch.into() }.check()?;
        // A grant is observed on every target, when the node's vote changes.
        if kind != Kind::Vote || !self.can(Capability::Votes) || after.voted == Some(from) {
            return Ok(());
        }
        // With voter changes, an observer may be a voter without knowing it (`kraft/voters/6`).
        let is_idle_observer =
            before.membership.is_some() && before.role == Role::Observer && before.leader.is_none();
        let is_unattached = (before.role == Role::Unattached || is_idle_observer) && before.voted.is_none();
        let knows_nothing = epoch > before.epoch || is_unattached && !self.leaders.contains_key(&epoch);
        Vote {
            node: &delivery,
            epoch: epoch.into(),
            candidate: from,
            is_pre_vote,
            granted: false,
            logs: LogEnd::of(before).zip(LogEnd::of(&stamp.sender)),
            earlier_vote: before.voted.filter(|_| epoch == before.epoch),
            has_leader: knows_nothing.then_some(false),
        }
        .check()
    }
}
