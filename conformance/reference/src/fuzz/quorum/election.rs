//! Keeps the history of epochs, votes, roles and timers, and builds their observations.

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::checks::kraft::epoch::ReceivedEpoch;
use highwater_conformance_suite::checks::kraft::vote::{Campaign, Election};
use highwater_conformance_suite::checks::kraft::voters::VoterSet;
use highwater_core::quorum::{Effect, Input, Request, Response, RoleName, VoteRequest, VoteResponse};
use highwater_core::{Epoch, NodeId, Token};

use super::{CheckResult, NODE, Run, Step};
use crate::checks::kraft::epoch::{
    KnownLeader, NamedLeader, ResponseHint, RoleChange, Successor, Trigger, announcement_defect,
};
use crate::checks::kraft::liveness::{QuorumCheck, Reply, RoleTimeout, Silence};
use crate::checks::kraft::model::{EpochHistory, RoleHistory};
use crate::checks::kraft::vote::{ElectionError, OpenRound, Receiver, ReportedVote, VoteExchange};
use crate::checks::kraft::{Defect, member, names};

impl Step {
    fn trigger(&self) -> Trigger<'_> {
        match self {
            Self::Start => Trigger::Start,
            Self::Time => Trigger::Time,
            Self::Input(input) => Trigger::Input(input),
            Self::Append(..) | Self::ForgetBefore(_) => Trigger::Other,
        }
    }
}

impl Run<'_> {
    /// Observes, before a step, for how long the node has been waiting or silent.
    pub(super) fn observe_timers(&mut self) -> CheckResult {
        let (role, now) = (self.model.role, self.model.now);
        if !self.model.awaits_flush() {
            let (due, leader_has_resigned) = (self.model.in_role.due, self.model.in_epoch.resigned);
            RoleTimeout { node: NODE, role, due, now, leader_has_resigned }.check()?;
        }
        self.observe_held_fetches()?;
        if self.model.leads() {
            self.observe_quorum_check(true)?;
        }
        for index in 0..self.model.others.len() {
            let voter = self.model.others[index];
            if let Some(owed) = self.model.owes(voter) {
                let since =
                    self.model.in_role.contact.get(&voter).copied().unwrap_or(self.model.in_role.since);
                Silence { model: &self.model, voter, owed, since }.check()?;
            } else {
                self.model.in_role.contact.insert(voter, now);
            }
        }
        Ok(())
    }

    fn observe_quorum_check(&self, leads: bool) -> CheckResult {
        let (needed, fetch_timeout) = (self.model.majority() - 1, self.model.config.fetch_timeout);
        let majority_fetched = (needed > 0).then(|| {
            // It may count fetches in rounds, and a round may end long after its first fetch.
            let first = self.model.fetched_by(needed);
            (first, self.model.fetched_by(1).min(first + fetch_timeout * 3 / 2))
        });
        Ok(QuorumCheck { node: NODE, leads, now: self.model.now, fetch_timeout, majority_fetched }.check()?)
    }

    fn receiver(&self) -> Receiver<'_> {
        let voters = Some(&self.model.config.voters[..]);
        Receiver {
            me: self.model.config.me,
            epoch: self.model.election.epoch,
            may_vote: self.model.is_voter,
            voters,
        }
    }

    /// The epoch and the leader that a request of an election names, or why it is invalid. `None` for a fetch.
    fn claim(&self, request: &Request) -> Option<Result<(Epoch, Option<NodeId>), Defect>> {
        let announces = |epoch, leader| {
            announcement_defect(epoch, leader, self.model.election, &self.model.others)
                .map_or(Ok((epoch, Some(leader))), Err)
        };
        Some(match request {
            Request::Vote(vote) => self.receiver().defect(vote).map_or(Ok((vote.epoch, None)), Err),
            Request::BeginQuorumEpoch(begin) if !names(begin.voter, self.model.config.me) => {
                Err(Defect::OtherDisk)
            }
            Request::BeginQuorumEpoch(begin) => announces(begin.epoch, begin.leader),
            Request::EndQuorumEpoch(end) => announces(end.epoch, end.leader),
            Request::Fetch(_) | Request::FetchSnapshot(_) => return None,
        })
    }

    /// The epoch and leader that an input names, unless the input must be refused.
    fn epoch_and_leader(&self, step: &Step) -> Option<(Epoch, Option<NodeId>)> {
        match step {
            Step::Input(Input::Request { request, .. }) => self.claim(request)?.ok(),
            Step::Input(Input::Response { from, response, .. })
                if self.model.config.voters.iter().any(|voter| voter.id == *from) =>
            {
                let (epoch, leader) = match response {
                    Response::Vote(it) => (it.epoch, it.leader.filter(|_| !it.granted)),
                    Response::BeginQuorumEpoch(it) | Response::EndQuorumEpoch(it) => (it.epoch, it.leader),
                    Response::Fetch(it) => (it.epoch, it.leader),
                    Response::FetchSnapshot(it) => (it.epoch, it.leader),
                };
                Some((epoch, leader.filter(|id| self.model.others.contains(id))))
            }
            _ => None,
        }
    }

    pub(super) fn observe_election(&mut self, step: &Step) -> CheckResult {
        let (was, is, role, news) =
            (self.model.election, self.core.election(), self.core.role(), self.epoch_and_leader(step));
        let resigns = matches!(step, Step::Input(Input::Request { request: Request::EndQuorumEpoch(_), .. }));
        // An observer adopts an epoch only together with its leader.
        let heard = news.filter(|(_, leader)| self.model.is_voter || leader.is_some() && !resigns);
        let known_epoch = heard.map_or(was.epoch, |(epoch, _)| epoch.max(was.epoch));
        ReceivedEpoch {
            event: &format_args!("a node in epoch {} that knows of epoch {known_epoch}", is.epoch),
            received: known_epoch.into(),
            epoch: is.epoch.into(),
        }
        .check()?;
        self.count_vote(step, known_epoch);
        let change = RoleChange {
            model: &self.model,
            trigger: step.trigger(),
            after: &self.core,
            effects: &self.effects,
            known_epoch,
            has_updates: heard.is_some_and(|(at, leader)| at > was.epoch || leader.is_some()),
        };
        change.check()?;
        if change.abandoned_role() == Some(RoleName::Leader) {
            self.observe_quorum_check(false)?;
        }
        let campaigns = change.campaigns();
        self.observe_votes(step, campaigns)?;
        if is.epoch > was.epoch {
            self.model.in_epoch =
                EpochHistory { voted: campaigns.then_some(self.model.me()), ..EpochHistory::default() };
        }

        let named = news.filter(|(at, _)| *at == is.epoch && !campaigns).and_then(|(_, leader)| leader);
        let known = if self.model.is_voter {
            self.model.in_epoch.leader
        } else {
            was.leader.filter(|_| was.epoch == is.epoch)
        };
        self.model.in_epoch.leader =
            if role == RoleName::Leader { Some(self.model.me()) } else { known.or(named) };
        self.model.in_epoch.resigned |= resigns && news.is_some() && self.model.is_voter;
        KnownLeader { model: &self.model, trigger: step.trigger(), after: &self.core, named }.check()?;
        let has_resigned =
            self.model.in_epoch.resigned || is.leader == Some(self.model.me()) && role != RoleName::Leader;
        NamedLeader { node: NODE, named: self.core.leader(), elected: is.leader, has_resigned }.check()?;

        if let Step::Input(Input::Request { token, request }) = step {
            self.observe_response(*token, request)?;
        }
        Ok(ReportedVote { election: is, cast: self.model.in_epoch.voted }.check()?)
    }

    fn count_vote(&mut self, step: &Step, epoch: Epoch) {
        let Step::Input(Input::Response { from, request, response }) = step else { return };
        if epoch != self.model.election.epoch || !self.model.others.contains(from) {
            return;
        }
        match (request, response, self.model.role) {
            (Request::Vote(requested), Response::Vote(vote), RoleName::Prospective | RoleName::Candidate)
                if requested.pre_vote == (self.model.role == RoleName::Prospective)
                    && (requested.epoch, vote.epoch) == (epoch, epoch) =>
            {
                if vote.granted && vote.error.is_none() {
                    self.model.in_role.granted.insert(*from);
                } else if !self.model.in_role.granted.contains(from) {
                    self.model.in_role.answered.insert(*from);
                }
            }
            (Request::EndQuorumEpoch(end), _, RoleName::Resigned) if end.epoch == epoch => {
                self.model.in_role.answered.insert(*from);
            }
            (Request::BeginQuorumEpoch(begin), Response::BeginQuorumEpoch(answer), RoleName::Leader)
                if begin.epoch == epoch && answer.error.is_none() =>
            {
                self.model.in_role.contact.insert(*from, self.model.now);
            }
            _ => {}
        }
    }

    /// Observes the grants with which the node has ended a round, or stayed in it.
    fn observe_votes(&self, step: &Step, campaigns: bool) -> CheckResult {
        let (was, is, epoch) = (self.model.role, self.core.role(), self.core.epoch());
        let (voters, granted) = (self.model.config.voters.len(), &self.model.in_role.granted);
        if campaigns {
            let pre_votes = 1 + if was == RoleName::Prospective { granted.len() } else { 0 };
            let (pre_votes, has_flushed) =
                (self.model.config.pre_vote.then_some(pre_votes), self.model.is_flushed());
            Campaign { node: NODE, epoch: epoch.into(), has_flushed, pre_votes, voters }.check()?;
        }
        let is_same_epoch = epoch == self.model.election.epoch;
        let stays = is == was && is_same_epoch && !matches!(step, Step::Start);
        match is {
            RoleName::Leader if !stays => {
                let was_candidate = was == RoleName::Candidate && is_same_epoch;
                let own = (campaigns || was_candidate).then_some(self.model.me());
                let others = granted.iter().copied().filter(|_| was_candidate);
                let votes: Vec<_> = own.into_iter().chain(others).map(member).collect();
                Election { node: NODE, epoch: epoch.into(), votes: &votes, voters: VoterSet::Count(voters) }
                    .check()?;
            }
            // The only voter may restart as a candidate, and then waits for its timeout.
            RoleName::Candidate if voters == 1 => {}
            RoleName::Prospective | RoleName::Candidate if stays && !self.model.awaits_flush() => {
                OpenRound { role: is, votes: granted.len() + 1, voters }.check()?;
            }
            _ => {}
        }
        Ok(())
    }

    fn observe_response(&mut self, token: Token, request: &Request) -> CheckResult {
        let Some(claim) = self.claim(request) else { return Ok(()) };
        let response = self.effects.iter().find_map(|effect| match effect {
            Effect::Reply { token: to, response } if *to == token => Some(response.clone()),
            _ => None,
        });
        Reply { node: NODE, request, response: response.as_ref() }.check()?;
        let (error, hint) = match (request, response) {
            (Request::Vote(request), Some(Response::Vote(it))) => {
                self.observe_vote(request, &it)?;
                (it.error, (it.epoch, it.leader))
            }
            (_, Some(Response::BeginQuorumEpoch(it) | Response::EndQuorumEpoch(it))) => {
                (it.error, (it.epoch, it.leader))
            }
            _ => return Ok(()),
        };
        ElectionError { defect: claim.err(), error }.check()?;
        Ok(ResponseHint { hint, after: &self.core }.check()?)
    }

    fn observe_vote(&mut self, request: &VoteRequest, response: &VoteResponse) -> CheckResult {
        let candidate = request.candidate;
        let has_leader = if request.pre_vote {
            match self.core.role() {
                RoleName::Leader => Some(true),
                RoleName::Follower if self.model.in_epoch.leader != Some(candidate.id) => {
                    self.model.in_role.heard
                }
                _ => Some(false),
            }
        } else {
            // If voters are configured without directories, the candidate may have asked earlier from another
            // disk. A refusal then says nothing.
            let has_voted_for_other = self.model.election.epoch == request.epoch
                && self.model.election.voted.is_some_and(|it| it != candidate);
            (response.granted || !has_voted_for_other).then_some(self.model.in_epoch.leader.is_some())
        };
        let exchange =
            VoteExchange { node: NODE, receiver: self.receiver(), request, response: Some(response) };
        exchange.check_with(&self.model.log, self.model.in_epoch.voted, has_leader)?;
        if response.granted && !request.pre_vote {
            self.model.in_epoch.voted = Some(candidate.id);
            self.model.in_role.due = Some(self.model.now + 2 * self.model.config.election_timeout);
        }
        Ok(())
    }

    /// Records its role after the step. Returns whether that has changed.
    pub(super) fn take_role(&mut self, step: &Step) -> CheckResult<bool> {
        let (now, before) =
            (self.model.now, (self.model.role, self.model.election.epoch, self.model.followed()));
        let successors = match step {
            Step::Input(Input::Request { request: Request::EndQuorumEpoch(end), .. }) => {
                self.epoch_and_leader(step).map(|_| &end.successors)
            }
            _ => None,
        };
        (self.model.role, self.model.election) = (self.core.role(), self.core.election());
        let is_new = matches!(step, Step::Start)
            || before != (self.model.role, self.model.election.epoch, self.model.followed());
        if is_new {
            let due = match self.model.role {
                _ if self.model.followed().is_some() && !self.model.in_epoch.resigned => {
                    Some(now + self.model.config.fetch_timeout)
                }
                RoleName::Leader | RoleName::Observer => None,
                _ => Some(now + 2 * self.model.config.election_timeout),
            };
            self.model.in_role = RoleHistory {
                since: now,
                answered_at: now,
                due,
                heard: Some(false),
                ..RoleHistory::default()
            };
        }
        if let Some(successors) = successors.filter(|_| self.model.role == RoleName::Follower) {
            let place = successors.iter().position(|id| *id == self.model.me());
            let due = Some(if place == Some(0) { now } else { now + self.model.config.election_backoff_max });
            Successor { place, now, deadline: self.core.deadline() }.check()?;
            self.model.in_role =
                RoleHistory { since: now, due, heard: Some(false), ..RoleHistory::default() };
        }
        Ok(is_new)
    }
}
