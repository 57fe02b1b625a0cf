//! Elections, and the start and end of a leader's epoch.

use alloc::vec::Vec;

use super::role::{Ballots, Electable, ElectionTimer, Leader, PreviousRole, Role, Search};
use super::voters::{VoterSet, is_same};
use super::{
    BeginQuorum, BeginQuorumEpochRequest, Candidates, CheckQuorum, Effect, EndQuorumEpochRequest,
    EpochResponse, LogCheck, Quorum, QuorumError, ReplicaKey, Request, Response, VoteMemory, VoteRequest,
    VoteResponse,
};
use crate::{Epoch, Extent, Instant, NodeId, Offset, Token};
use core::time::Duration;

/// Requests.
impl Quorum {
    pub(super) fn handle_request(&mut self, now: Instant, token: Token, request: Request) {
        let response = match request {
            Request::Vote(request) => Response::Vote(self.handle_vote(now, &request)),
            Request::BeginQuorumEpoch(request) => {
                Response::BeginQuorumEpoch(self.handle_begin(now, &request))
            }
            Request::EndQuorumEpoch(request) => Response::EndQuorumEpoch(self.handle_end(now, &request)),
            Request::Fetch(request) => return self.handle_fetch(now, token, &request),
            Request::FetchSnapshot(request) => {
                Response::FetchSnapshot(self.handle_fetch_snapshot(now, &request))
            }
        };
        self.reply(token, response);
    }

    fn handle_vote(&mut self, now: Instant, request: &VoteRequest) -> VoteResponse {
        let error = self.check_vote(request);
        if error == Some(QuorumError::InvalidRequest) {
            self.invalid.set("kraft/vote/6", format_args!("a request that contradicts itself: {request:?}"));
        }
        let granted = error.is_none() && {
            self.hear(now, request.epoch);
            self.grants(request)
        };
        let binds = !request.pre_vote || !self.rules().promise_free() && self.may_vote(request.candidate);
        if granted && binds {
            self.vote(now, request.candidate);
        }
        VoteResponse { error, epoch: self.epoch, leader: self.leader(), granted }
    }

    fn check_vote(&self, request: &VoteRequest) -> Option<QuorumError> {
        if request.contradicts_itself() {
            return Some(QuorumError::InvalidRequest);
        }
        let rules = self.rules();
        let identity = rules.identity();
        let anyone = rules.candidates() == Candidates::Anyone;
        let may_stand = match self.is_dynamic() {
            // `kraft/voters/6`
            true => {
                request.candidate.id != self.me().id
                    && (rules.votes_for_outsiders() || self.voters().key(request.candidate.id).is_some())
                    && (rules.observers_vote() || self.is_voter())
            }
            false => anyone || self.voters().index_of(request.candidate, identity).is_some(),
        };
        if !self.may_be_counted() || !may_stand {
            return Some(QuorumError::InconsistentVoterSet);
        }
        // A blank disk must not stand in for the lost one of a static voter.
        let is_mistaken = self.voters().count() == 0 && request.voter != self.me();
        if (is_mistaken || !is_same(request.voter, self.me(), identity)) && rules.directory_in_votes() {
            return Some(QuorumError::InvalidVoterKey);
        }
        (request.epoch < self.epoch).then_some(QuorumError::FencedLeaderEpoch)
    }

    /// Whether to grant a vote or pre-vote to this candidate in the current epoch.
    fn grants(&self, request: &VoteRequest) -> bool {
        let free = if request.pre_vote { self.would_vote(request) } else { self.may_vote(request.candidate) };
        if request.pre_vote && !self.rules().pre_vote_log_check() {
            return free;
        }
        let mine = self.log_tail();
        let theirs = (request.last_epoch, request.last_offset);
        free && match self.rules().log_check() {
            LogCheck::EpochThenOffset => theirs >= mine,
            LogCheck::OffsetOnly => theirs.1 >= mine.1,
            LogCheck::Absent => true,
        }
    }

    /// The last epoch and the end offset, by which votes compare logs.
    fn log_tail(&self) -> (Epoch, Offset) {
        let is_known = self.rules().snapshot_epoch() || self.log.start() < self.log.end();
        (if is_known { self.log.last_epoch() } else { self.log.last_epoch().min(0) }, self.log.end())
    }

    /// One vote per epoch, and none once the epoch's leader is known.
    fn may_vote(&self, candidate: ReplicaKey) -> bool {
        match &self.role {
            Role::Unattached(_) => true,
            Role::Voted(voted) => voted.candidate == candidate,
            Role::Prospective(prospective) => {
                prospective.leader.is_none() && prospective.voted.is_none_or(|voted| voted == candidate)
            }
            Role::Follower(follower) => {
                self.rules().vote_memory() == VoteMemory::UntilFollowing
                    && follower.voted.is_none_or(|voted| voted == candidate)
            }
            Role::Candidate(_) | Role::Leader(_) | Role::Resigned(_) | Role::Observer(_) => false,
        }
    }

    /// A pre-vote is not binding, so the only reason to refuse is a leader known to be alive. If that leader
    /// is itself the one asking, it no longer leads.
    fn would_vote(&self, request: &VoteRequest) -> bool {
        match &self.role {
            Role::Follower(follower) => {
                !follower.heard
                    || follower.leader == request.candidate.id
                    || !self.rules().follower_rejects_pre_vote()
            }
            Role::Leader(_) => !self.rules().leader_rejects_pre_vote(),
            Role::Observer(_) => false,
            Role::Unattached(_)
            | Role::Voted(_)
            | Role::Prospective(_)
            | Role::Candidate(_)
            | Role::Resigned(_) => true,
        }
    }

    fn vote(&mut self, now: Instant, candidate: ReplicaKey) {
        let election_timer = ElectionTimer::Until(now + self.election_timeout());
        let search = self.search_from(now);
        let voted = match &mut self.role {
            Role::Unattached(unattached) => unattached.vote(candidate, election_timer),
            Role::Prospective(prospective) => prospective.vote(candidate, election_timer, search),
            Role::Voted(voted) => {
                voted.election_timer = election_timer;
                return;
            }
            Role::Follower(follower) => {
                follower.voted = Some(candidate);
                return self.save_election();
            }
            Role::Candidate(_) | Role::Leader(_) | Role::Resigned(_) | Role::Observer(_) => return,
        };
        self.become_role(Role::Voted(voted));
    }

    fn handle_begin(&mut self, now: Instant, request: &BeginQuorumEpochRequest) -> EpochResponse {
        let error = self.check_leader(request.epoch, request.leader).or_else(|| {
            let mine = is_same(request.voter, self.me(), self.rules().identity());
            (!mine).then_some(QuorumError::InvalidVoterKey)
        });
        if error.is_none() {
            self.learn(now, request.epoch, Some(request.leader));
        }
        EpochResponse { error, epoch: self.epoch, leader: self.leader() }
    }

    fn handle_end(&mut self, now: Instant, request: &EndQuorumEpochRequest) -> EpochResponse {
        let error = self.check_leader(request.epoch, request.leader);
        if error.is_none() {
            self.hear(now, request.epoch);
            if request.epoch == self.epoch {
                self.accept(now, request.leader);
            }
            let backoff = self.backoff_of_successor(&request.successors);
            let frees = self.rules().resignation_frees();
            if let Role::Follower(follower) = &mut self.role
                && follower.leader == request.leader
            {
                follower.lose_leader(now + backoff, frees);
            }
        }
        EpochResponse { error, epoch: self.epoch, leader: self.leader() }
    }

    /// Validates a leader's announcement about its epoch, and returns the error, if any.
    fn check_leader(&mut self, epoch: Epoch, leader: NodeId) -> Option<QuorumError> {
        if epoch < self.epoch {
            return Some(QuorumError::FencedLeaderEpoch);
        }
        if !self.is_dynamic() && self.voters().index(leader).is_none() {
            return Some(QuorumError::InconsistentVoterSet);
        }
        if leader == self.me().id {
            let reason = format_args!("an announcement of epoch {epoch} from a node with this node's id");
            self.invalid.set("kraft/epoch/3", reason);
            return Some(QuorumError::InvalidRequest);
        }
        self.refuse_second_leader(epoch, leader).then_some(QuorumError::InvalidRequest)
    }

    /// Reports a message that names another leader for this epoch than the known one. Returns whether it does.
    pub(super) fn refuse_second_leader(&mut self, epoch: Epoch, leader: NodeId) -> bool {
        let known = self.election().leader.filter(|&known| epoch == self.epoch && known != leader);
        if let Some(known) = known {
            let reason = format_args!("a claim that {leader} leads epoch {epoch}, whose leader is {known}");
            self.invalid.set("kraft/safety/1", reason);
        }
        known.is_some()
    }

    /// The first successor campaigns immediately. The others wait, each twice as long as the one before. A
    /// node that is not a successor waits a random time.
    fn backoff_of_successor(&mut self, successors: &[NodeId]) -> Duration {
        let most = self.config().election_backoff_max;
        match successors.iter().position(|&successor| successor == self.me().id) {
            Some(0) => Duration::ZERO,
            Some(position) => {
                most / 2u32.saturating_pow(u32::try_from(successors.len() - 1 - position).unwrap_or(u32::MAX))
            }
            None => self.random_up_to(most),
        }
    }
}

/// Campaigns.
impl Quorum {
    /// Starts a pre-vote or a campaign when the election timer fires.
    pub(super) fn stand(&mut self, now: Instant) {
        if !self.may_campaign() {
            return self.ask_around(now);
        }
        if !self.config().pre_vote || !self.rules().pre_vote() {
            return self.campaign(now);
        }
        // Start flushing now, so that there is less to wait for when the responses arrive.
        self.flush();
        let (me, own) = (self.me(), self.own());
        let deadline = now + self.election_timeout();
        let retry = now + self.config().request_timeout;
        let mut prospective = match &self.role {
            Role::Unattached(unattached) => unattached.ask(me, own, deadline, retry),
            Role::Voted(voted) => voted.ask(me, own, deadline, retry),
            Role::Prospective(prospective) => prospective.ask(me, own, deadline, retry),
            Role::Candidate(candidate) => candidate.ask(me, own, deadline, retry),
            Role::Follower(follower) => follower.ask(me, own, deadline, retry),
            Role::Resigned(resigned) => resigned.ask(me, own, deadline, retry),
            #[cfg(feature = "flaws")]
            Role::Observer(observer) => observer.ask(me, own, deadline, retry),
            #[cfg(not(feature = "flaws"))]
            Role::Observer(_) => return,
            Role::Leader(_) => return,
        };
        prospective.voted = prospective.voted.filter(|_| self.rules().pre_vote_keeps_vote());
        let ballots = prospective.ballots;
        self.become_role(Role::Prospective(prospective));
        self.request_votes();
        self.count(now, ballots);
    }

    /// Requests votes in a new epoch once the whole log is flushed. The log that earns a vote must survive a
    /// crash (E09).
    fn campaign(&mut self, now: Instant) {
        if self.rules().candidate_flush() && self.flush() {
            if let Some(election_timer) = self.election_timer_mut() {
                *election_timer = ElectionTimer::Flushing;
            }
            return;
        }
        let Some(epoch) = self.epoch.checked_add(1) else {
            // Epochs are exhausted. This never happens in practice, but must not cause an immediate retry.
            let election_timer = ElectionTimer::Until(now + self.election_timeout());
            self.election_timer_mut().into_iter().for_each(|left| *left = election_timer);
            return;
        };
        let own = self.own();
        let deadline = now + self.election_timeout();
        let retry = now + self.config().request_timeout;
        let mut candidate = match &self.role {
            Role::Unattached(unattached) => unattached.campaign(own, deadline, retry),
            Role::Voted(voted) => voted.campaign(own, deadline, retry),
            Role::Prospective(prospective) => prospective.campaign(own, deadline, retry),
            Role::Candidate(candidate) => candidate.campaign(own, deadline, retry),
            Role::Follower(follower) => follower.campaign(own, deadline, retry),
            Role::Resigned(resigned) => resigned.campaign(own, deadline, retry),
            #[cfg(feature = "flaws")]
            Role::Observer(observer) => observer.campaign(own, deadline, retry),
            #[cfg(not(feature = "flaws"))]
            Role::Observer(_) => return,
            Role::Leader(_) => return,
        };
        if let Role::Prospective(prospective) = &self.role
            && !self.rules().pre_vote_is_no_vote()
        {
            candidate.ballots = prospective.ballots;
        }
        let ballots = candidate.ballots;
        self.epoch = epoch;
        self.become_role(Role::Candidate(candidate));
        if !self.count(now, ballots) {
            self.request_votes();
        }
    }

    pub(super) fn campaign_if_put_off(&mut self, now: Instant) {
        if self.election_timer_mut().is_some_and(|election_timer| *election_timer == ElectionTimer::Flushing)
        {
            self.campaign(now);
        }
    }

    pub(super) fn election_timer_mut(&mut self) -> Option<&mut ElectionTimer> {
        match &mut self.role {
            Role::Unattached(unattached) => Some(&mut unattached.election_timer),
            Role::Voted(voted) => Some(&mut voted.election_timer),
            Role::Prospective(prospective) => Some(&mut prospective.election_timer),
            Role::Candidate(candidate) => Some(&mut candidate.election_timer),
            Role::Follower(follower) => Some(&mut follower.election_timer),
            Role::Resigned(resigned) => Some(&mut resigned.election_timer),
            Role::Leader(_) | Role::Observer(_) => None,
        }
    }

    /// Sends a vote request to every voter that has not responded.
    pub(super) fn request_votes(&mut self) {
        let (ballots, pre_vote) = match &self.role {
            Role::Prospective(prospective) => (prospective.ballots, true),
            Role::Candidate(candidate) => (candidate.ballots, false),
            _ => return,
        };
        let (epoch, candidate) = (self.epoch, self.me());
        let (last_epoch, last_offset) = self.log_tail();
        for index in 0..self.voters().count() {
            if Some(index) == self.own() || ballots.granted.contains(index) || ballots.refused.contains(index)
            {
                continue;
            }
            let voter = self.voters().keys()[index];
            let request = VoteRequest { epoch, candidate, voter, last_epoch, last_offset, pre_vote };
            self.send(voter.id, Request::Vote(request));
        }
    }

    pub(super) fn handle_vote_response(
        &mut self,
        now: Instant,
        voter: usize,
        request: &VoteRequest,
        response: &VoteResponse,
    ) {
        let current =
            request.epoch == self.epoch && response.epoch == self.epoch || !self.rules().vote_epoch_check();
        let ballots = match &mut self.role {
            Role::Prospective(prospective) if request.pre_vote => &mut prospective.ballots,
            Role::Candidate(candidate) if !request.pre_vote => &mut candidate.ballots,
            _ => return,
        };
        if !current || request.candidate != self.constant.me() {
            return;
        }
        if response.granted && response.error.is_none() {
            ballots.granted.insert(voter);
        } else if !ballots.granted.contains(voter) {
            ballots.refused.insert(voter);
        }
        let ballots = *ballots;
        self.count(now, ballots);
    }

    /// Acts on the votes received so far, and returns whether they suffice.
    fn count(&mut self, now: Instant, ballots: Ballots) -> bool {
        let voters = self.voters().count();
        let (granted, needed) = self.tally(ballots);
        if granted >= needed {
            match &self.role {
                Role::Prospective(_) => self.campaign(now),
                Role::Candidate(_) => self.win(now),
                _ => {}
            }
            return true;
        }
        if voters - ballots.refused.count() < needed {
            match &self.role {
                Role::Prospective(_) => self.give_up(now),
                Role::Candidate(_) => {
                    let backoff = self.random_up_to(self.config().election_backoff_max);
                    self.put_off(now + backoff);
                }
                _ => {}
            }
        }
        false
    }

    /// Returns the number of votes that count and the number needed.
    fn tally(&self, ballots: Ballots) -> (usize, usize) {
        if !self.rules().elect_by_latest_set()
            && let Some(old) = self.last_set_below(self.committed_end())
        {
            let granting = self.voter_ids(ballots.granted);
            return (old.iter().filter(|voter| granting.contains(&voter.key.id)).count(), old.len() / 2 + 1);
        }
        let voters = self.voters();
        let needed = if self.rules().election_majority() { voters.majority() } else { voters.count() / 2 };
        let own = !self.rules().removed_candidate_not_counted() && !self.is_voter();
        (ballots.granted.count() + usize::from(own), needed)
    }

    /// A candidate that has lost waits for the backoff instead of the rest of its election timeout.
    fn put_off(&mut self, until: Instant) {
        if let Role::Candidate(candidate) = &mut self.role
            && let ElectionTimer::Until(deadline) = &mut candidate.election_timer
        {
            *deadline = until.min(*deadline);
        }
    }

    /// Returns a prospective candidate that would not win to its previous role.
    pub(super) fn give_up(&mut self, now: Instant) {
        let me = self.me().id;
        let fetch = now + self.config().fetch_timeout;
        let election_timer = ElectionTimer::Until(now + self.election_timeout());
        let search = self.search_from(now);
        let Role::Prospective(prospective) = &self.role else { return };
        let role = match prospective.give_up(me, now, fetch, election_timer, search) {
            PreviousRole::Unattached(unattached) => Role::Unattached(unattached),
            PreviousRole::Voted(voted) => Role::Voted(voted),
            PreviousRole::Follower(follower) => Role::Follower(follower),
            PreviousRole::Resigned(resigned) => Role::Resigned(resigned),
        };
        self.become_role(role);
        self.pull(now);
    }

    /// A leader search that starts after a short backoff with the voter after this node.
    pub(super) fn search_from(&self, now: Instant) -> Search {
        let next = self.own().map_or(0, |own| (own + 1) % self.voters().count());
        Search { next, retry: now + self.config().retry_backoff }
    }
}

/// The start and end of leadership.
impl Quorum {
    fn win(&mut self, now: Instant) {
        let Role::Candidate(candidate) = &self.role else { return };
        self.assert_elected(candidate.ballots);
        let granting = self.voter_ids(candidate.ballots.granted);
        let start = self.log.end();
        let mut leader = candidate.win(start, self.voters().count());
        self.arm(&mut leader, now);
        self.become_role(Role::Leader(leader));
        let count = 1 + self.record_initial_voters(start);
        let extent = Extent { epoch: self.epoch, base: start, end: start.saturating_add(count) };
        let (leader, voters) = (self.me().id, self.voters().ids().collect());
        self.effects.push_back(Effect::AppendLeaderChange { extent, leader, voters, granting });
        self.append_own(extent);
        if self.rules().begin_quorum() != BeginQuorum::Never {
            self.announce();
        }
    }

    pub(super) fn arm(&self, leader: &mut Leader, now: Instant) {
        let config = self.config();
        let others = self.own().map_or(self.voters().majority(), |_| self.voters().majority() - 1);
        if others > 0 && self.rules().check_quorum() == CheckQuorum::OfOthers {
            leader.check = Some(now + config.fetch_timeout * 3 / 2);
        }
        if others > 0 && self.rules().begin_quorum() == BeginQuorum::UntilHeard {
            leader.beat = Some(now + config.fetch_timeout / 2);
        }
    }

    /// Resumes leading after a restart (A23).
    pub(super) fn resume_leading(&self, now: Instant) -> Role {
        let start = self.log.end_of(self.epoch - 1).end;
        let mut leader = Leader::restarted(start, self.voters().count());
        self.arm(&mut leader, now);
        Role::Leader(leader)
    }

    /// Announces this leader to the voters it has not heard from.
    pub(super) fn announce(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        let heard = core::mem::take(&mut leader.heard);
        let (epoch, leader) = (self.epoch, self.me().id);
        for index in 0..self.voters().count() {
            if Some(index) == self.own() || heard.contains(index) {
                continue;
            }
            let voter = self.voters().keys()[index];
            let request = BeginQuorumEpochRequest { epoch, leader, voter };
            self.send(voter.id, Request::BeginQuorumEpoch(request));
        }
    }

    pub(super) fn handle_begin_response(
        &mut self,
        voter: usize,
        request: &BeginQuorumEpochRequest,
        response: &EpochResponse,
    ) {
        if let Role::Leader(leader) = &mut self.role
            && request.epoch == self.epoch
            && response.error.is_none()
        {
            leader.heard.insert(voter);
        }
    }

    /// Resigns if this node leads, and notifies the voters.
    pub(super) fn resign(&mut self, now: Instant) {
        let election_timer = ElectionTimer::Until(now + self.election_timeout());
        let retry = now + self.config().request_timeout;
        let Role::Leader(leader) = &self.role else { return };
        let successors = self.successors(leader);
        let resigned = leader.resign(election_timer, successors, retry);
        let held = self.leave_lead();
        self.become_role(Role::Resigned(resigned));
        self.refuse_held(held);
        self.say_resigned();
    }

    /// The other voters, most up to date first.
    fn successors(&self, leader: &Leader) -> Vec<NodeId> {
        let mut others: Vec<usize> =
            (0..self.voters().count()).filter(|&index| Some(index) != self.own()).collect();
        others.sort_by_key(|&index| core::cmp::Reverse(leader.reached[index]));
        others.into_iter().map(|index| self.voters().keys()[index].id).collect()
    }

    /// Sends EndQuorumEpoch to the voters that have not acknowledged it.
    pub(super) fn say_resigned(&mut self) {
        let Role::Resigned(resigned) = &self.role else { return };
        let (acknowledged, epoch, leader) = (resigned.acknowledged, self.epoch, self.me().id);
        let request = EndQuorumEpochRequest { epoch, leader, successors: resigned.successors.clone() };
        for index in 0..self.voters().count() {
            if Some(index) != self.own() && !acknowledged.contains(index) {
                let to = self.voters().keys()[index].id;
                self.send(to, Request::EndQuorumEpoch(request.clone()));
            }
        }
    }

    pub(super) fn handle_end_response(&mut self, voter: usize, request: &EndQuorumEpochRequest) {
        if let Role::Resigned(resigned) = &mut self.role
            && request.epoch == self.epoch
        {
            resigned.acknowledged.insert(voter);
        }
    }

    fn voter_ids(&self, set: VoterSet) -> Vec<NodeId> {
        let ids = self.voters().ids().enumerate();
        ids.filter(|&(index, _)| set.contains(index)).map(|(_, id)| id).collect()
    }
}
