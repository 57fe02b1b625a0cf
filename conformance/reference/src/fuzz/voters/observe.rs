//! Builds the observations of every step of a node whose voters change.

use std::collections::BTreeSet;

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::checks::kraft::vote::Election;
use highwater_conformance_suite::checks::kraft::voters::{NodeRole, VoterSet};
use highwater_core::NodeId;
use highwater_core::quorum::{Effect, ReplicaKey, Request, RoleName, Timer};

use super::{CheckResult, LeaderState, NODE, Run};
use crate::checks::kraft::commit::LeaderCommit;
use crate::checks::kraft::follower::Acknowledgement;
use crate::checks::kraft::liveness::NewRole;
use crate::checks::kraft::member;
use crate::checks::kraft::vote::OpenRound;
use crate::checks::kraft::voters::{ElectionTimeout, Resignation, VoteRecipient, VoterSets};

impl Run<'_> {
    pub(super) fn observe(&mut self) -> CheckResult {
        let (voters, is_voter, role) = (&self.voters(), self.is_voter(), self.core.role());
        VoterSets { core: &self.core, history: &self.membership.history, voters, is_listed: is_voter }
            .check()?;
        let asks_for_vote =
            |effect: &Effect| matches!(effect, Effect::Send { request: Request::Vote(_), .. });
        NodeRole {
            state: &format_args!("a node that is {role:?}, with the voters {voters:?}"),
            campaigns: self.effects.iter().any(asks_for_vote),
            leads: role == RoleName::Leader,
            is_voter,
            is_leaving: self.is_leaving(),
        }
        .check()?;
        self.observe_requests(voters)?;
        self.observe_votes(voters)?;
        self.observe_leader(voters)
    }

    /// Fires the timers that are due.
    pub(super) fn elapse(&mut self) -> CheckResult {
        let (now, log, before, may_lead) = (self.now, self.core.log(), self.role, self.may_lead());
        let is_due = |timer| self.core.deadline_of(timer).is_some_and(|due| due <= now);
        let times_out = (is_due(Timer::Election) || is_due(Timer::Fetch)) && log.flushed() == log.end();
        self.step(format_args!("Time"), |core| core.elapse(now))?;
        if times_out {
            ElectionTimeout { may_lead, before, after: self.role }.check()?;
        }
        Ok(())
    }

    fn observe_requests(&self, voters: &[ReplicaKey]) -> CheckResult {
        for effect in &self.effects {
            match *effect {
                Effect::Send { to, request: Request::Vote(ref request) } => {
                    VoteRecipient { to, request, voters }.check()?;
                }
                Effect::Send { request: Request::Fetch(ref fetch), .. } => {
                    let (flushed, may_be_counted) = (self.core.log().flushed(), self.may_be_counted());
                    Acknowledgement { node: NODE, offset: fetch.offset, flushed, may_be_counted }.check()?;
                }
                _ => {}
            }
        }
        let role = self.core.role();
        let tells_all = match role {
            RoleName::Prospective | RoleName::Candidate | RoleName::Leader => true,
            // A former leader that gives up a pre-vote has already resigned.
            RoleName::Resigned => self.role != RoleName::Prospective,
            _ => false,
        };
        if tells_all && role != self.role {
            let others: Vec<_> =
                voters.iter().map(|voter| voter.id).filter(|id| *id != self.config.me.id).collect();
            NewRole { role, other_voters: &others, effects: &self.effects }.check()?;
        }
        Ok(())
    }

    fn observe_votes(&mut self, voters: &[ReplicaKey]) -> CheckResult {
        let (role, epoch) = (self.core.role(), self.core.epoch());
        if self.granted.0 != epoch {
            self.granted = (epoch, BTreeSet::new());
        }
        let has_voted = |id: &NodeId| {
            if *id == self.config.me.id { self.is_voter() } else { self.granted.1.contains(id) }
        };
        let votes = voters.iter().map(|voter| voter.id).filter(has_voted);
        if role == RoleName::Leader && self.role != role {
            let (votes, voters) = (votes.map(member).collect::<Vec<_>>(), VoterSet::Count(voters.len()));
            return Ok(Election { node: NODE, epoch: epoch.into(), votes: &votes, voters }.check()?);
        }
        // The only voter may restart as a candidate, and then waits for its timeout.
        let is_idle = self.effects.is_empty() && self.granted.1.is_empty();
        if role == RoleName::Candidate && self.role == role && !is_idle {
            OpenRound { role, votes: votes.count(), voters: voters.len() }.check()?;
        }
        Ok(())
    }

    fn observe_leader(&self, voters: &[ReplicaKey]) -> CheckResult {
        let role = self.core.role();
        if self.role != RoleName::Leader || !matches!(role, RoleName::Leader | RoleName::Resigned) {
            return Ok(());
        }
        let LeaderState { start, ref highest, ref counted, since } = self.leader_state;
        let own = self.is_voter().then(|| self.core.log());
        let others = voters.iter().filter(|voter| own.is_none() || voter.id != self.config.me.id);
        let offsets =
            |voter| (counted.get(voter).copied().unwrap_or(0), highest.get(voter).copied().unwrap_or(0));
        LeaderCommit {
            node: &format_args!("the leader of {voters:?}"),
            high_watermark: self.core.high_watermark().unwrap_or(0),
            before: self.committed,
            epoch_start: start,
            voters: voters.len(),
            own,
            fetched: &others.map(offsets).collect::<Vec<_>>(),
        }
        .check()?;
        if role == RoleName::Resigned {
            let (elapsed, fetch_timeout) = (self.now.since(since), self.config.fetch_timeout);
            Resignation { may_lead: self.may_lead(), elapsed, fetch_timeout }.check()?;
        }
        Ok(())
    }
}
