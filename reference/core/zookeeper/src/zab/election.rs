//! Fast leader election.

use alloc::vec::Vec;

use super::role::{Ballot, Role, Stage};
use super::servers::ServerSet;
use super::{Effect, Notification, Rules, ServerState, SettledVotes, Vote, VoteOrder, Zab};
use crate::{Instant, ServerId};

impl Zab {
    pub(super) fn handle_notification(&mut self, now: Instant, from: ServerId, notification: &Notification) {
        if from == self.me() || !self.servers().knows(from) {
            let reason =
                format_args!("a notification from {from}, which is not another server of the ensemble");
            return self.invalid.set("zab/vote/13", reason);
        }
        self.unreachable.remove(from);
        let asks = notification.state == ServerState::Looking;
        if !self.servers().participates(from) {
            if asks {
                self.answer_observer(from, notification.round);
            }
            return;
        }
        if asks {
            self.doubt(now, from, notification);
        }
        if !matches!(self.role, Role::Looking(_)) {
            if asks {
                self.answer(from);
            }
            return;
        }
        if let Some(Vote { leader, .. }) = notification.vote
            && !self.servers().participates(leader)
        {
            self.invalid.set(
                "zab/vote/11",
                format_args!("a vote from {from} for {leader}, which is not a participant"),
            );
        }
        if let Some(vote) = notification.vote.filter(|vote| self.is_possible(vote)) {
            let ballot = Ballot { from, state: notification.state, vote, round: notification.round };
            match notification.state {
                ServerState::Looking => self.count(now, ballot),
                ServerState::Following | ServerState::Leading => self.count_settled(now, ballot),
                ServerState::Observing => {}
            }
        }
    }

    /// Starts a new round, in which a participant votes for itself.
    pub(super) fn start_round(&mut self, now: Instant) {
        self.round = self.round.saturating_add(1).min(self.config().round_max);
        self.vote_for(self.own_vote());
        self.notify_all();
        self.settle(now);
    }

    /// Resends the notification to all participants in case it was lost (`zab/vote/10`).
    pub(super) fn notify_again(&mut self, now: Instant) {
        let Role::Looking(looking) = &mut self.role else { return };
        let config = self.constant.config();
        let wait = config.notification_min.saturating_mul(1 << looking.repeats).min(config.notification_max);
        if wait < config.notification_max {
            looking.repeats = (looking.repeats + 1).min(30);
        }
        looking.notify = now + wait;
        if self.rules().notified_again() {
            self.notify_all();
        }
    }

    /// Accepts the vote that a quorum shares, after waiting for a better one.
    pub(super) fn conclude(&mut self, now: Instant) {
        // Clear the timer whatever the outcome. It is set again once a quorum agrees again.
        if let Role::Looking(looking) = &mut self.role {
            looking.conclude = None;
        }
        if let Some((vote, agreeing)) = self.shared_vote()
            && self.servers().is_quorum(agreeing)
        {
            self.elect(now, vote, agreeing);
        }
    }

    /// A vote for this server, or `None` for an observer.
    pub(super) fn own_vote(&self) -> Option<Vote> {
        let vote = Vote { epoch: self.epochs.current, zxid: self.history.last(), leader: self.me() };
        self.is_participant().then_some(vote)
    }

    /// This server's current notification.
    fn notification(&self) -> Notification {
        let (state, vote) = match &self.role {
            Role::Looking(looking) => (ServerState::Looking, looking.vote),
            Role::Learning(_) if self.is_participant() => (ServerState::Following, self.elected),
            Role::Learning(_) => (ServerState::Observing, self.elected),
            Role::Leading(_) => (ServerState::Leading, self.elected),
        };
        Notification { state, vote, round: self.round }
    }

    fn answer(&mut self, to: ServerId) {
        let notification = self.notification();
        self.effects.push_back(Effect::Notify { to, notification });
    }

    /// Answers an observer, which has no vote and counts its own rounds. The response echoes the observer's
    /// round if that is later. Otherwise the observer would reply to the earlier round, get another response,
    /// and so on forever.
    fn answer_observer(&mut self, to: ServerId, round: u64) {
        let own = self.notification();
        let notification = Notification { round: own.round.max(round), ..own };
        self.effects.push_back(Effect::Notify { to, notification });
    }

    fn notify_all(&mut self) {
        let (me, notification) = (self.me(), self.notification());
        let others = self.constant.servers().participants.iter().filter(|&&to| to != me);
        self.effects.extend(others.map(|&to| Effect::Notify { to, notification }));
    }

    /// Counts the vote of another looking participant.
    fn count(&mut self, now: Instant, mut ballot: Ballot) {
        let own = self.own_vote();
        let Role::Looking(looking) = &mut self.role else { return };
        looking.settled.retain(|known| known.from != ballot.from);
        if ballot.round < self.round {
            // An observer's vote is never counted.
            if own.is_some() {
                self.answer(ballot.from);
            }
            if self.rules().vote_round() {
                return;
            }
            ballot.round = self.round;
        }
        let is_later = ballot.round > self.round;
        let Role::Looking(looking) = &mut self.role else { return };
        if is_later {
            self.round = ballot.round;
            looking.round.clear();
            looking.vote = own;
        }
        let adopts = is_greater(self.constant.rules(), &ballot.vote, looking.vote.as_ref());
        record(&mut looking.round, ballot);
        let vote = if adopts { Some(ballot.vote) } else { looking.vote };
        if adopts || is_later {
            self.vote_for(vote);
            self.notify_all();
        }
        self.settle(now);
    }

    /// Joins the leader that a quorum follows, if that leader confirms it (`zab/vote/9`).
    fn count_settled(&mut self, now: Instant, ballot: Ballot) {
        let (me, rules) = (self.me(), self.rules());
        let Role::Looking(looking) = &mut self.role else { return };
        record(&mut looking.settled, ballot);
        if ballot.round == self.round {
            record(&mut looking.round, ballot);
        }
        let lists = [Some(&looking.round).filter(|_| ballot.round == self.round), Some(&looking.settled)];
        let leader = ballot.vote.leader;
        let leads = |known: &Ballot| known.from == leader && known.state == ServerState::Leading;
        let agreeing = lists.into_iter().flatten().find_map(|known| {
            // Others may still see this server as their leader from before it restarted, so trust that only
            // in the current round.
            let is_present = ballot.round == self.round || !rules.elected_round();
            let is_so = if leader == me { is_present } else { known.iter().any(leads) };
            let is_whole = rules.settled_votes() == SettledVotes::Identical;
            Some(agreeing(known, &ballot, is_whole))
                .filter(|set| is_so && self.constant.servers().is_quorum(*set))
        });
        if let Some(agreeing) = agreeing {
            self.round = ballot.round;
            self.elect(now, ballot.vote, agreeing);
        }
    }

    /// Changes this server's vote.
    fn vote_for(&mut self, vote: Option<Vote>) {
        let (from, round, counts) = (self.me(), self.round, self.is_participant());
        let Role::Looking(looking) = &mut self.role else { return };
        looking.vote = vote;
        looking.conclude = None;
        if let Some(vote) = vote.filter(|_| counts) {
            record(&mut looking.round, Ballot { from, state: ServerState::Looking, vote, round });
        }
    }

    /// Records that a server is unreachable.
    pub(super) fn miss(&mut self, now: Instant, server: ServerId) {
        if self.servers().participates(server) && !self.unreachable.contains(server) {
            self.unreachable.insert(server);
            self.settle(now);
        }
    }

    /// Checks whether a quorum shares this server's vote. If every reachable participant does, no better vote
    /// can arrive.
    fn settle(&mut self, now: Instant) {
        let shared = self.shared_vote().filter(|(_, agreeing)| self.servers().is_quorum(*agreeing));
        let wait = self.config().finalize_wait;
        let is_out = |set: ServerSet, id: &ServerId| set.contains(*id) || self.unreachable.contains(*id);
        let all = |set| self.servers().participants.iter().all(|id| is_out(set, id));
        let is_final = shared.is_some_and(|(_, agreeing)| all(agreeing));
        match (shared, &mut self.role) {
            (Some((vote, agreeing)), _) if is_final => self.elect(now, vote, agreeing),
            (Some(_), Role::Looking(looking)) => {
                looking.conclude.get_or_insert(now + wait);
            }
            (None, Role::Looking(looking)) => looking.conclude = None,
            _ => {}
        }
    }

    /// This server's vote, and the servers that share it in this round.
    fn shared_vote(&self) -> Option<(Vote, ServerSet)> {
        let Role::Looking(looking) = &self.role else { return None };
        let vote = looking.vote?;
        let own = Ballot { from: self.me(), state: ServerState::Looking, vote, round: self.round };
        Some((vote, agreeing(&looking.round, &own, false)))
    }

    /// Whether a vote is valid. It must be for a participant, and must not have zxid -1, which a server sends
    /// when it has lost its history.
    fn is_possible(&self, vote: &Vote) -> bool {
        self.servers().participates(vote.leader) && i64::from(vote.zxid) >= 0
    }

    /// Ends the election for this server.
    fn elect(&mut self, now: Instant, vote: Vote, agreeing: ServerSet) {
        self.elected = Some(vote);
        if vote.leader == self.me() { self.lead(now, agreeing) } else { self.learn(now, vote.leader) }
    }

    /// Handles a notification from a looking participant. If that is the leader this server is joining, or a
    /// server it needs in order to lead, there is no point in waiting. ZooKeeper has no such rule and would
    /// wait for `initLimit`.
    fn doubt(&mut self, now: Instant, from: ServerId, notification: &Notification) {
        let (me, round) = (self.me(), self.round);
        match &mut self.role {
            Role::Learning(learning)
                if learning.leader == from
                    && !matches!(learning.stage, Stage::Serving { .. })
                    && notification.round != round =>
            {
                self.look(now);
            }
            Role::Leading(leading) => {
                let supports =
                    notification.round == round && notification.vote.is_some_and(|vote| vote.leader == me);
                if !supports {
                    leading.expected.remove(from);
                    self.give_up_if_hopeless(now);
                }
            }
            _ => {}
        }
    }
}

/// Records a server's latest ballot, keeping the list sorted by id.
fn record(ballots: &mut Vec<Ballot>, ballot: Ballot) {
    match ballots.binary_search_by_key(&ballot.from, |known| known.from) {
        Ok(index) => ballots[index] = ballot,
        Err(index) => ballots.insert(index, ballot),
    }
}

/// The servers whose ballots name the same leader as `with`, or match it completely if `is_whole`.
fn agreeing(ballots: &[Ballot], with: &Ballot, is_whole: bool) -> ServerSet {
    let mut set = ServerSet::default();
    ballots.iter().filter(|ballot| ballot.agrees(with, is_whole)).for_each(|ballot| set.insert(ballot.from));
    set
}

/// Whether a vote beats this server's own (`zab/vote/1`).
fn is_greater(rules: Rules, vote: &Vote, own: Option<&Vote>) -> bool {
    let Some(own) = own else { return true };
    if !rules.vote_epoch() {
        return (vote.zxid, vote.leader) > (own.zxid, own.leader);
    }
    match rules.vote_order() {
        VoteOrder::Total => vote > own,
        VoteOrder::ServerBeforeEpoch => vote > own || vote.zxid == own.zxid && vote.leader > own.leader,
        VoteOrder::ServerBeforeZxid => (vote.epoch, vote.leader) > (own.epoch, own.leader),
    }
}
