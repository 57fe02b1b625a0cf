//! The steps that stand for several messages between real controllers.

use super::Player;
use crate::play::{Act, End};
use crate::scenario::{Kind, Member, MessageSelector, Role};
use crate::targets::Fault;

/// A response has one batch, and a counterexample writes few.
const FETCHES_MAX: usize = 20;

const CANDIDACIES_MAX: usize = 3;
pub(super) const TIMED_OUT: &str = "timed out before its votes came";

impl Player {
    /// Elects a node with the votes of those that it can reach, and tells them.
    pub(super) fn campaign(&mut self, node: Member) -> Result<(), End> {
        // A sole voter does not wait for this step.
        if self.leads_now(node)? {
            return Ok(());
        }
        let mut voters = self.members.clone();
        voters.retain(|other| *other != node && !self.down.contains(other) && self.is_linked(node, *other));
        for _ in 0..CANDIDACIES_MAX {
            self.controllers()?.expire(&[(node, voters.clone())])?;
            self.acts.push(Act::Expired(node));
            if self.collect_votes(node, &voters)? {
                let announcement =
                    |to: &Member| MessageSelector { kind: Kind::Announcement, from: node, to: *to };
                return voters.iter().try_for_each(|to| self.bring(announcement(to)));
            }
        }
        Err(Fault::Refused(format!("{node} {TIMED_OUT}")).into())
    }

    /// Returns false if a response is missing. A voter always responds, so the candidate must have timed out.
    fn collect_votes(&mut self, node: Member, voters: &[Member]) -> Result<bool, End> {
        for &voter in voters {
            if self.leads_now(node)? {
                break;
            }
            self.bring(MessageSelector { kind: Kind::Vote, from: node, to: voter })?;
            match self.bring(MessageSelector { kind: Kind::VoteAnswer, from: voter, to: node }) {
                Err(End::Fault(Fault::Refused(_))) => return Ok(self.leads_now(node)?),
                brought => brought?,
            }
        }
        Ok(true)
    }

    /// Waits until a leader has missed the fetches of a majority for long enough.
    pub(super) fn resign(&mut self, node: Member) -> Result<(), Fault> {
        if self.leads_now(node)? { self.controllers()?.expire(&[(node, Vec::new())]) } else { Ok(()) }
    }

    /// Lets one of two nodes fetch the whole log of the other, which leads.
    pub(super) fn exchange(&mut self, one: Member, other: Member) -> Result<(), End> {
        let (leader, follower) = if self.leading(one).is_some() { (one, other) } else { (other, one) };
        let view = self.leading(leader).ok_or_else(|| Fault::Refused("neither node leads".to_owned()))?;
        let log = view.log.clone();
        for _ in 0..FETCHES_MAX {
            self.bring(MessageSelector { kind: Kind::Position, from: follower, to: leader })?;
            let has_all = self.controllers()?.view(follower)?.is_some_and(|view| view.log.starts_with(&log));
            self.bring(MessageSelector { kind: Kind::Records, from: leader, to: follower })?;
            if has_all {
                return Ok(());
            }
        }
        Err(Fault::Refused(format!("{follower} has not caught up after {FETCHES_MAX} fetches")).into())
    }

    fn leads_now(&mut self, node: Member) -> Result<bool, Fault> {
        Ok(self.controllers()?.view(node)?.is_some_and(|view| view.role == Role::Leader))
    }
}
