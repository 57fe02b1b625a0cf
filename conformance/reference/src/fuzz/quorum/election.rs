//! The rules for epochs, votes, roles and timers.

use highwater_core::quorum::{Effect, Input, Request, Response, RoleName, VoteRequest, VoteResponse};
use highwater_core::{Epoch, NodeId};

use super::{CheckResult, Run, Seat, Step, Term, is_position, names};

impl Run<'_> {
    /// Checks that no action is overdue.
    pub(super) fn is_on_time(&mut self) -> CheckResult {
        let (now, config, role) = (self.now, &self.config, self.role);
        let may_ask = self.is_flushed() && self.flush.is_none() || !self.is_voter;
        let is_late = may_ask && self.seat.due.is_some_and(|due| now > due);
        let clause = if self.term.resigned { "kraft/epoch/5" } else { "kraft/liveness/1" };
        rule!(!is_late, clause, "it is still {role:?} after its timeout");
        let is_held = self.held.iter().any(|(.., deadline)| now > *deadline);
        rule!(!is_held, "kraft/fetch/7", "a fetch held past its deadline");
        if role == RoleName::Leader && self.majority() > 1 {
            // It may count fetches in rounds, and a round may end long after its first fetch.
            let rounds = if self.majority() == 2 { 1 } else { 2 };
            let limit = (self.fetched_by(self.majority() - 1) + config.fetch_timeout * 3 / 2 * rounds)
                .min(self.fetched_by(1) + config.fetch_timeout * 3 / 2);
            rule!(now <= limit, "kraft/check-quorum/1", "it still leads long after a majority last fetched");
        }
        let (retry, followed) = (config.request_timeout + 2 * config.retry_backoff, self.followed());
        for &voter in &self.others {
            let is_open = !self.seat.granted.contains(&voter) && !self.seat.answered.contains(&voter);
            let (owes, limit, clause) = match role {
                RoleName::Leader => (true, config.fetch_timeout, "kraft/epoch/4"),
                RoleName::Resigned => (is_open, retry, "kraft/epoch/5"),
                RoleName::Prospective | RoleName::Candidate => (is_open, retry, "kraft/liveness/1"),
                _ if followed.is_some() => {
                    let waits = self.term.resigned || self.seat.complete.is_some();
                    (
                        followed == Some(voter) && may_ask && !waits,
                        config.fetch_timeout * 3 / 4,
                        "kraft/liveness/2",
                    )
                }
                _ => (may_ask, retry * config.voters.len() as u32, "kraft/epoch/6"),
            };
            let last = self.seat.contact.entry(voter).or_insert(self.seat.since);
            if !owes {
                *last = now;
            }
            rule!(now <= *last + limit, clause, "{role:?} without a request to {voter} for over {limit:?}");
        }
        Ok(())
    }

    /// The latest time since which `count` other voters have fetched.
    fn fetched_by(&self, count: usize) -> highwater_core::Instant {
        let mut moments: Vec<_> = self.seat.fetched.values().copied().collect();
        moments.sort_unstable();
        moments.into_iter().nth_back(count - 1).unwrap_or(self.seat.since)
    }

    /// The epoch and leader that an input names, unless the input must be refused.
    fn news(&self, step: &Step) -> Option<(Epoch, Option<NodeId>)> {
        let is_known = |id: &NodeId| self.others.contains(id);
        let (epoch, leader) = match step {
            Step::Input(Input::Request { request: Request::Vote(vote), .. }) => {
                let is_sound = is_position(vote.last_offset, vote.last_epoch)
                    && vote.last_epoch < vote.epoch + i32::from(vote.pre_vote);
                let is_among_voters =
                    self.is_voter && self.votes(vote.candidate) && names(vote.voter, self.config.me);
                return (is_sound && is_among_voters && vote.epoch >= self.was.epoch)
                    .then_some((vote.epoch, None));
            }
            Step::Input(Input::Request { request: Request::BeginQuorumEpoch(begin), .. })
                if names(begin.voter, self.config.me) =>
            {
                (begin.epoch, begin.leader)
            }
            Step::Input(Input::Request { request: Request::EndQuorumEpoch(end), .. }) => {
                (end.epoch, end.leader)
            }
            Step::Input(Input::Response { from, response, .. })
                if self.config.voters.iter().any(|voter| voter.id == *from) =>
            {
                let (epoch, leader) = match response {
                    Response::Vote(it) => (it.epoch, it.leader.filter(|_| !it.granted)),
                    Response::BeginQuorumEpoch(it) | Response::EndQuorumEpoch(it) => (it.epoch, it.leader),
                    Response::Fetch(it) => (it.epoch, it.leader),
                    Response::FetchSnapshot(it) => (it.epoch, it.leader),
                };
                return Some((epoch, leader.filter(is_known)));
            }
            _ => return None,
        };
        let fits = epoch > self.was.epoch
            || epoch == self.was.epoch && self.was.leader.is_none_or(|it| it == leader);
        (fits && is_known(&leader)).then_some((epoch, Some(leader)))
    }

    pub(super) fn judge_election(&mut self, step: &Step) -> CheckResult {
        let (was, is, role, news) = (self.was, self.core.election(), self.core.role(), self.news(step));
        let resigns = matches!(step, Step::Input(Input::Request { request: Request::EndQuorumEpoch(_), .. }));
        rule!((role == RoleName::Observer) != self.is_voter, "kraft/observers/1", "it has the role {role:?}");
        // An observer adopts an epoch only together with its leader.
        let heard = news.filter(|(_, leader)| self.is_voter || leader.is_some() && !resigns);
        let epoch = heard.map_or(was.epoch, |(epoch, _)| epoch.max(was.epoch));
        let campaigns = is.epoch == epoch + 1 && matches!(role, RoleName::Candidate | RoleName::Leader);
        let is_right = (is.epoch == epoch || campaigns) && self.core.epoch() == is.epoch;
        rule!(is_right, "kraft/epoch/1", "it is in epoch {} instead of {epoch}", is.epoch);
        self.count_vote(step, epoch);
        self.judge_role(
            step,
            campaigns,
            heard.is_some_and(|(at, leader)| at > was.epoch || leader.is_some()),
        )?;
        if is.epoch > was.epoch {
            self.term = Term { voted: campaigns.then_some(self.me()), ..Term::default() };
        }

        let named = news.filter(|(at, _)| *at == is.epoch && !campaigns).and_then(|(_, leader)| leader);
        let known =
            if self.is_voter { self.term.leader } else { was.leader.filter(|_| was.epoch == is.epoch) };
        self.term.leader = if role == RoleName::Leader { Some(self.me()) } else { known.or(named) };
        self.term.resigned |= resigns && news.is_some() && self.is_voter;
        let gives_up = !self.is_voter && is.leader.is_none() && self.may_miss_leader(step, resigns);
        let leader = self.term.leader;
        rule!(is.leader == leader || gives_up, "kraft/epoch/4", "{:?} as leader, not {leader:?}", is.leader);
        let has_gone = self.term.resigned || is.leader == Some(self.me()) && role != RoleName::Leader;
        let (found, true_leader) = (self.core.leader(), is.leader.filter(|_| !has_gone));
        rule!(found == true_leader, "kraft/epoch/8", "it names {found:?} as leader, not {true_leader:?}");
        let follows = role == RoleName::Follower || !self.is_voter || named != leader || self.term.resigned;
        rule!(follows || named.is_none(), "kraft/epoch/4", "it is {role:?} after it learned who leads");

        if let Step::Input(Input::Request { token, request }) = step {
            self.judge_answer(*token, request, news.is_some())?;
        }
        let voted = is.voted.map(|voted| voted.id);
        let is_kept = voted == self.term.voted || voted.is_none() && is.leader.is_some();
        rule!(is_kept, "kraft/vote/1", "a vote for {voted:?}, although it voted for {:?}", self.term.voted);
        Ok(())
    }

    fn may_miss_leader(&self, step: &Step, resigns: bool) -> bool {
        match step {
            Step::Time => self.now >= self.seat.answered_at + self.config.fetch_timeout,
            Step::Input(Input::Response { response: Response::Fetch(it), .. }) => {
                it.error.is_some() && it.epoch > self.was.epoch
            }
            Step::Input(Input::Response { response: Response::FetchSnapshot(it), .. }) => {
                it.error.is_some() && it.epoch > self.was.epoch
            }
            _ => resigns,
        }
    }

    fn count_vote(&mut self, step: &Step, epoch: Epoch) {
        let Step::Input(Input::Response { from, request, response }) = step else { return };
        if epoch != self.was.epoch || !self.others.contains(from) {
            return;
        }
        match (request, response, self.role) {
            (Request::Vote(asked), Response::Vote(vote), RoleName::Prospective | RoleName::Candidate)
                if asked.pre_vote == (self.role == RoleName::Prospective)
                    && (asked.epoch, vote.epoch) == (epoch, epoch) =>
            {
                if vote.granted && vote.error.is_none() {
                    self.seat.granted.insert(*from);
                } else if !self.seat.granted.contains(from) {
                    self.seat.answered.insert(*from);
                }
            }
            (Request::EndQuorumEpoch(end), _, RoleName::Resigned) if end.epoch == epoch => {
                self.seat.answered.insert(*from);
            }
            (Request::BeginQuorumEpoch(begin), Response::BeginQuorumEpoch(answer), RoleName::Leader)
                if begin.epoch == epoch && answer.error.is_none() =>
            {
                self.seat.contact.insert(*from, self.now);
            }
            _ => {}
        }
    }

    /// `has_news` is whether the input names a later epoch or a leader.
    fn judge_role(&self, step: &Step, campaigns: bool, has_news: bool) -> CheckResult {
        let (was, is, alone) = (self.role, self.core.role(), self.majority() == 1);
        let has_majority = self.seat.granted.len() + 1 >= self.majority();
        if campaigns {
            let is_wanted = was == RoleName::Prospective && has_majority || alone || !self.config.pre_vote;
            rule!(is_wanted, "kraft/prevote/1", "a campaign without a majority of pre-votes");
            rule!(self.is_flushed(), "kraft/flush/3", "a campaign with a log that is not flushed");
        }
        let is_same_epoch = self.core.epoch() == self.was.epoch;
        if is == RoleName::Leader && (was != is || !is_same_epoch || matches!(step, Step::Start)) {
            let has_won =
                if campaigns { alone } else { was == RoleName::Candidate && is_same_epoch && has_majority };
            rule!(has_won, "kraft/vote/5", "it leads without a majority of this epoch's votes");
        }
        if matches!(step, Step::Start) {
            return Ok(());
        }
        let may_go_on = has_majority
            && !(alone && is == RoleName::Candidate)
            && self.is_flushed()
            && self.flush.is_none()
            && is == was
            && is_same_epoch;
        let stalls = may_go_on && matches!(is, RoleName::Prospective | RoleName::Candidate);
        rule!(!stalls, "kraft/vote/5", "it is still {is:?} with a majority");
        let must_resign = matches!(step, Step::Input(Input::Resign)) && was == RoleName::Leader;
        rule!(
            !must_resign || is == RoleName::Resigned,
            "kraft/epoch/5",
            "it is {is:?} after it was told to resign"
        );
        if (was, is) == (RoleName::Leader, RoleName::Resigned) {
            self.judge_resignation()?;
        }
        if is == was && is_same_epoch || has_news || must_resign || is == RoleName::Leader {
            return Ok(());
        }
        let (is_time, timeout) = (matches!(step, Step::Time), self.config.fetch_timeout);
        let is_lost = self.config.voters.len() - self.seat.answered.len() < self.majority();
        let (has_reason, clause) = match was {
            RoleName::Leader => {
                let is_alone = || self.now >= self.fetched_by(self.majority() - 1) + timeout * 3 / 2;
                (is_time && !alone && is_alone(), "kraft/check-quorum/1")
            }
            RoleName::Follower => {
                let is_silent = self.term.resigned || self.now >= self.seat.answered_at + timeout;
                (is_silent && (is_time || campaigns), "kraft/prevote/1")
            }
            RoleName::Prospective => {
                let is_over = is_time && self.now >= self.seat.since + self.config.election_timeout;
                (is_over || campaigns || is_lost || is == RoleName::Voted, "kraft/vote/7")
            }
            _ => (is_time || campaigns || is == RoleName::Voted, "kraft/liveness/1"),
        };
        rule!(has_reason, clause, "it goes from {was:?} to {is:?} for no reason");
        Ok(())
    }

    fn judge_resignation(&self) -> CheckResult {
        let reached = |id: &NodeId| self.seat.reached.get(id).copied().unwrap_or_default();
        let names_successors = |effect: &&Effect| match effect {
            Effect::Send { request: Request::EndQuorumEpoch(end), .. } => {
                let is_sorted = end.successors.is_sorted_by(|one, next| reached(one).1 >= reached(next).0);
                is_sorted && self.others.iter().all(|id| end.successors.contains(id))
            }
            _ => false,
        };
        let sent = self.effects.iter().filter(names_successors).count();
        rule!(sent >= self.others.len(), "kraft/epoch/5", "a resignation with {:?}", self.effects);
        Ok(())
    }

    fn judge_answer(&mut self, token: u64, request: &Request, is_valid: bool) -> CheckResult {
        if matches!(request, Request::Fetch(_) | Request::FetchSnapshot(_)) {
            return Ok(());
        }
        let reply = self.effects.iter().find_map(|effect| match effect {
            Effect::Reply { token: to, response } if *to == token => Some(response.clone()),
            _ => None,
        });
        let (error, epoch, leader) = match (request, reply) {
            (Request::Vote(asked), Some(Response::Vote(answer))) => {
                self.judge_vote(asked, &answer, is_valid)?;
                (answer.error, answer.epoch, answer.leader)
            }
            (Request::BeginQuorumEpoch(_), Some(Response::BeginQuorumEpoch(it)))
            | (Request::EndQuorumEpoch(_), Some(Response::EndQuorumEpoch(it))) => {
                (it.error, it.epoch, it.leader)
            }
            (_, other) => {
                return Err(format!("kraft/liveness/1: the response {other:?}"));
            }
        };
        rule!(error.is_none() == is_valid, "kraft/vote/6", "a response with the error {error:?}");
        let is_true = (epoch, leader) == (self.core.epoch(), self.core.leader());
        rule!(is_true, "kraft/epoch/6", "a response that names epoch {epoch} and leader {leader:?}");
        Ok(())
    }

    fn judge_vote(&mut self, asked: &VoteRequest, answer: &VoteResponse, is_valid: bool) -> CheckResult {
        let (candidate, granted) = (asked.candidate.id, answer.granted);
        let is_up_to_date = (asked.last_epoch, asked.last_offset) >= (self.log.last_epoch(), self.log.end());
        rule!(!granted || is_valid && is_up_to_date, "kraft/vote/2", "a grant, at {:?}", self.log);
        if !is_valid || !is_up_to_date {
            return Ok(());
        }
        if asked.pre_vote {
            let has_leader = match self.core.role() {
                RoleName::Leader => Some(true),
                RoleName::Follower if self.term.leader != Some(candidate) => self.seat.heard,
                _ => Some(false),
            };
            rule!(has_leader != Some(granted), "kraft/prevote/1", "a pre-vote with granted = {granted}");
            return Ok(());
        }
        // If voters are configured without directories, the candidate may have asked earlier from another
        // disk.
        let is_other =
            self.was.voted.is_some_and(|it| it != asked.candidate) && self.was.epoch == asked.epoch;
        let is_free = self.term.leader.is_none() && self.term.voted.is_none_or(|voted| voted == candidate);
        rule!(granted == is_free || is_other && !granted, "kraft/vote/1", "a vote with granted = {granted}");
        if granted {
            self.term.voted = Some(candidate);
            self.seat.due = Some(self.now + 2 * self.config.election_timeout);
        }
        Ok(())
    }

    /// Records its role after the step. Returns whether that has changed.
    pub(super) fn take_seat(&mut self, step: &Step) -> CheckResult<bool> {
        let (now, before) = (self.now, (self.role, self.was.epoch, self.followed()));
        let successors = match step {
            Step::Input(Input::Request { request: Request::EndQuorumEpoch(end), .. }) => {
                self.news(step).map(|_| &end.successors)
            }
            _ => None,
        };
        (self.role, self.was) = (self.core.role(), self.core.election());
        let is_new = matches!(step, Step::Start) || before != (self.role, self.was.epoch, self.followed());
        if is_new {
            let due = match self.role {
                _ if self.followed().is_some() && !self.term.resigned => {
                    Some(now + self.config.fetch_timeout)
                }
                RoleName::Leader | RoleName::Observer => None,
                _ => Some(now + 2 * self.config.election_timeout),
            };
            self.seat = Seat { since: now, answered_at: now, due, heard: Some(false), ..Seat::default() };
        }
        if let Some(successors) = successors.filter(|_| self.role == RoleName::Follower) {
            let place = successors.iter().position(|id| *id == self.me());
            let due = Some(if place == Some(0) { now } else { now + self.config.election_backoff_max });
            let is_eager = place > Some(0) && self.core.deadline() <= Some(now);
            rule!(!is_eager, "kraft/epoch/5", "a later successor that does not wait for the first");
            self.seat = Seat { since: now, due, heard: Some(false), ..Seat::default() };
        }
        Ok(is_new)
    }
}
