//! Rules that a safe design need not follow. Each applies only to targets that declare the capability.

use super::{Broken, Stamp, StepJudge, Transition, Trigger, broken};
use crate::scenario::{Kind, Role};
use crate::targets::Capability;

impl StepJudge {
    pub(super) fn declared(&self, step: &Transition) -> Result<(), Broken> {
        let Transition { node, trigger, before, after, answers } = step;
        let found = || format!("{node} {} in epoch {}", after.role.word(), after.epoch);
        let leads_on = after.role == Role::Leader && after.epoch == before.epoch;
        match trigger {
            Trigger::Restart if leads_on && self.can(Capability::ResignedAfterRestart) => {
                return broken("kraft/epoch/2", found(), "it not to lead that epoch after a restart");
            }
            Trigger::Timer
                if leads_on
                    && self.can(Capability::CheckQuorum)
                    && self.nodes[node].checked == Some(after.epoch)
                    && !self.is_majority_with(after, *answers) =>
            {
                return broken(
                    "kraft/check-quorum/1",
                    found(),
                    "it to resign: it heard no majority between two timeouts",
                );
            }
            _ => {}
        }
        if self.is_wiped(*node) && self.can(Capability::DirectoryIds) {
            let voters = self.ledger.as_ref().zip(after.membership.as_ref());
            let was_added = voters.is_some_and(|(ledger, own)| ledger.ever_lists(own.me));
            if !was_added && (after.voted.is_some() || matches!(after.role, Role::Candidate | Role::Leader)) {
                return broken(
                    "kraft/epoch/3",
                    found(),
                    "a node on a blank disk neither to vote nor to campaign",
                );
            }
            return Ok(());
        }
        if !self.is_kraft() {
            return Ok(());
        }
        if let (Role::Follower, Some(leader)) = (after.role, after.leader)
            && self.leaders.get(&after.epoch).is_none_or(|(elected, _)| *elected != leader)
        {
            let found = format!("{}, following {leader}", found());
            return broken("kraft/epoch/4", found, "only the epoch's leader to be followed");
        }
        if after.role == Role::Candidate
            && after.epoch > before.epoch
            && self.is_unflushed(*node, after, after.log_end().saturating_sub(1))
        {
            return broken("kraft/flush/3", found(), "its log to be flushed before it campaigns");
        }
        if self.pre_vote
            && after.role == Role::Candidate
            && after.epoch > before.epoch
            && !self.is_majority_with(after, *answers)
        {
            return broken("kraft/prevote/1", found(), "a new epoch only after pre-votes from a majority");
        }
        match trigger {
            Trigger::Timer if self.nodes.len() == 1 && before.role == Role::Leader && !leads_on => {
                broken("kraft/check-quorum/1", found(), "the only voter to keep the lead")
            }
            Trigger::Message(stamp) => self.request(step, stamp),
            _ => Ok(()),
        }
    }

    /// Checks a voter's handling of a message against KIP-595.
    fn request(
        &self,
        Transition { node, before, after, .. }: &Transition,
        stamp: &Stamp,
    ) -> Result<(), Broken> {
        let (kind, from, epoch) = (stamp.post.kind, stamp.post.from, stamp.sender.epoch);
        let (role, now, word) = (after.role.word(), after.epoch, kind.word());
        let found = || format!("{node} {role} in epoch {now} after {word} of epoch {epoch} from {from}");
        let is_unchanged =
            (before.role, before.epoch, before.voted) == (after.role, after.epoch, after.voted);
        let is_bound = after.voted.is_some() && (before.epoch, before.voted) != (after.epoch, after.voted);
        let is_news = epoch > before.epoch;
        // With voter changes, an observer may be a voter without knowing it (`kraft/voters/6`).
        let is_idle_observer =
            before.membership.is_some() && before.role == Role::Observer && before.leader.is_none();
        let is_free = is_news
            || (before.role == Role::Unattached || is_idle_observer)
                && before.voted.is_none()
                && !self.leaders.contains_key(&epoch);
        let deserves = stamp.sender.tail().zip(before.tail()).is_some_and(|(theirs, mine)| theirs >= mine);
        match kind {
            _ if epoch < before.epoch && (is_unchanged || kind == Kind::Flush) => Ok(()),
            _ if epoch < before.epoch => {
                broken("kraft/vote/4", found(), "a message of an older epoch to change nothing")
            }
            Kind::Vote if stamp.pre_vote && is_bound => {
                broken("kraft/prevote/1", found(), "a pre-vote to bind nobody")
            }
            Kind::Vote if stamp.pre_vote => Ok(()),
            Kind::Vote | Kind::Announcement | Kind::Resignation if after.epoch < epoch => {
                broken("kraft/epoch/1", found(), "it to adopt the later epoch")
            }
            Kind::Announcement
                if (is_news || before.role == Role::Unattached) && after.leader != Some(from) =>
            {
                broken("kraft/epoch/4", found(), "it to follow the leader")
            }
            Kind::Vote if is_free && deserves && self.can(Capability::Votes) && after.voted != Some(from) => {
                broken("kraft/vote/1", found(), "a vote for the first candidate whose log is up to date")
            }
            _ => Ok(()),
        }
    }
}
