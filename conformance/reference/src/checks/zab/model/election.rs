//! Fast leader election in the model.

use std::collections::{BTreeMap, BTreeSet};

use highwater_conformance_suite::checks::Observation;
use highwater_core::zab::{Effect, Notification, ServerState, Vote};
use highwater_core::{Instant, ServerId};

use super::leader::Introduction;
use super::{Cause, CheckResult, Model, NON_MEMBER, OBSERVER, Role, Stage};
use crate::checks::zab::vote::ElectionTimers;

#[derive(Default)]
pub(crate) struct Looking {
    pub(super) vote: Option<Vote>,
    /// The latest notification from each voter in this round, and from each voter that has a leader, in any
    /// round.
    present: BTreeMap<ServerId, Notification>,
    settled: BTreeMap<ServerId, Notification>,
    /// The time since which a quorum has shared its vote.
    shared_since: Option<Instant>,
    since: Instant,
    pub(super) notified: BTreeMap<ServerId, Instant>,
    /// Learners that connected before this server finished the election.
    pub(super) early: BTreeMap<ServerId, Introduction>,
}

/// The servers whose latest notification agrees with `with`.
fn agreeing(latest: &BTreeMap<ServerId, Notification>, with: Notification) -> BTreeSet<ServerId> {
    let leader = |received: &Notification| received.vote.map(|vote| (vote.leader, vote.epoch));
    let agrees = |received: &Notification| {
        if [received.state, with.state].contains(&ServerState::Looking) {
            (received.vote, received.round) == (with.vote, with.round)
        } else {
            leader(received) == leader(&with)
        }
    };
    latest.iter().filter(|(_, received)| agrees(received)).map(|(id, _)| *id).collect()
}

impl Model {
    pub(super) fn own_vote(&self) -> Option<Vote> {
        let vote = Vote { epoch: self.epochs.current, zxid: self.log.last(), leader: self.config.me };
        Some(vote).filter(|_| vote.leader != OBSERVER)
    }

    pub(crate) fn notification(&self) -> Notification {
        let (state, vote) = match &self.role {
            Role::Looking(looking) => (ServerState::Looking, looking.vote),
            Role::Learning(_) if self.config.me == OBSERVER => (ServerState::Observing, self.elected),
            Role::Learning(_) => (ServerState::Following, self.elected),
            Role::Leading(_) => (ServerState::Leading, self.elected),
        };
        Notification { state, vote, round: self.round }
    }

    pub(super) fn begin_round(&mut self) {
        self.role = Role::Looking(Looking { since: self.now, ..Looking::default() });
        (self.round, self.elected) = (self.round + 1, None);
        self.vote(self.own_vote(), Cause::NewRound);
        self.count_votes();
    }

    fn vote(&mut self, vote: Option<Vote>, cause: Cause) {
        let (me, Role::Looking(looking)) = (self.config.me, &mut self.role) else { return };
        let notification = Notification { state: ServerState::Looking, vote, round: self.round };
        (looking.vote, looking.shared_since) = (vote, None);
        if me != OBSERVER {
            looking.present.insert(me, notification);
        }
        for to in self.config.participants.clone().into_iter().filter(|to| *to != me) {
            self.expect(cause, Effect::Notify { to, notification });
        }
    }

    pub(super) fn notified(&mut self, from: ServerId, received: Notification) {
        if from == self.config.me || from == NON_MEMBER {
            return;
        }
        self.unreachable.remove(&from);
        let asks = received.state == ServerState::Looking;
        if from == OBSERVER {
            // An observer would reply to a round older than its own, get another reply, and so on.
            let notification = Notification { round: self.round.max(received.round), ..self.notification() };
            if asks {
                self.expect(Cause::LookingPeer, Effect::Notify { to: from, notification });
            }
            return;
        }
        let supports =
            received.round == self.round && received.vote.is_some_and(|vote| vote.leader == self.config.me);
        match &mut self.role {
            Role::Learning(it)
                if asks
                    && it.leader == from
                    && it.stage != Stage::Serving
                    && received.round != self.round =>
            {
                self.look()
            }
            Role::Leading(it) if asks && !supports => {
                it.expected.remove(&from);
                self.give_up_if_hopeless();
            }
            _ => {}
        }
        let is_possible = |vote: &Vote| self.votes(vote.leader) && vote.zxid.epoch >> 31 == 0;
        match (&self.role, received.vote.filter(is_possible)) {
            (Role::Looking(_), Some(_)) if asks => self.hear_looking(from, received),
            (Role::Looking(_), Some(vote)) if received.state != ServerState::Observing => {
                self.hear_settled(from, received, vote)
            }
            (Role::Looking(_), _) => {}
            _ if asks => self
                .expect(Cause::LookingPeer, Effect::Notify { to: from, notification: self.notification() }),
            _ => {}
        }
    }

    fn hear_looking(&mut self, from: ServerId, received: Notification) {
        let (own, notification) = (self.own_vote(), self.notification());
        let Role::Looking(looking) = &mut self.role else { return };
        looking.settled.remove(&from);
        if received.round < self.round {
            if own.is_some() {
                self.expect(Cause::EarlierRound, Effect::Notify { to: from, notification });
            }
            return;
        }
        let is_later = received.round > self.round;
        if is_later {
            self.round = received.round;
            looking.present.clear();
        }
        looking.present.insert(from, received);
        if is_later {
            self.vote(own.max(received.vote), Cause::LaterRound);
        } else if received.vote > looking.vote {
            self.vote(received.vote, Cause::GreaterVote);
        }
        self.count_votes();
    }

    fn hear_settled(&mut self, from: ServerId, received: Notification, vote: Vote) {
        let (Role::Looking(looking), is_present) = (&mut self.role, received.round == self.round) else {
            return;
        };
        looking.settled.insert(from, received);
        if is_present {
            looking.present.insert(from, received);
        }
        let Role::Looking(looking) = &self.role else { return };
        let lists = [Some(&looking.present).filter(|_| is_present), Some(&looking.settled)];
        let is_confirmed = |latest: &&BTreeMap<ServerId, Notification>| match latest.get(&vote.leader) {
            _ if vote.leader == self.config.me => is_present,
            own => own.is_some_and(|own| own.state == ServerState::Leading),
        };
        let supporters = lists
            .into_iter()
            .flatten()
            .filter(is_confirmed)
            .map(|latest| agreeing(latest, received))
            .find(|set| self.is_quorum(set.len()));
        if let Some(supporters) = supporters {
            self.round = received.round;
            self.elect(vote, supporters);
        }
    }

    /// Its vote and the servers that share it, if they form a quorum.
    fn shared_vote(&self) -> Option<(Vote, BTreeSet<ServerId>)> {
        let Role::Looking(looking) = &self.role else { return None };
        let supporters = agreeing(&looking.present, self.notification());
        looking.vote.filter(|_| self.is_quorum(supporters.len())).map(|vote| (vote, supporters))
    }

    pub(super) fn count_votes(&mut self) {
        let is_final = |set: &BTreeSet<_>| {
            self.config.participants.iter().all(|id| set.contains(id) || self.unreachable.contains(id))
        };
        match self.shared_vote() {
            Some((vote, supporters)) if is_final(&supporters) => self.elect(vote, supporters),
            shared => {
                if let Role::Looking(looking) = &mut self.role {
                    looking.shared_since = shared.map(|_| looking.shared_since.unwrap_or(self.now));
                }
            }
        }
    }

    pub(super) fn conclude(&mut self) {
        let Role::Looking(looking) = &mut self.role else { return };
        if looking.shared_since.take_if(|since| self.now >= *since + self.config.finalize_wait).is_some()
            && let Some((vote, supporters)) = self.shared_vote()
        {
            self.elect(vote, supporters);
        }
    }

    fn elect(&mut self, vote: Vote, supporters: BTreeSet<ServerId>) {
        let Role::Looking(looking) = &mut self.role else { return };
        let early = std::mem::take(&mut looking.early);
        self.elected = Some(vote);
        if vote.leader == self.config.me {
            self.lead(supporters, early);
        } else {
            early.values().for_each(|early| self.close(early.link));
            self.learn(vote.leader);
        }
    }

    pub(super) fn check_election_timers(&self, looking: &Looking) -> CheckResult {
        let Looking { since, shared_since, ref notified, .. } = *looking;
        ElectionTimers { config: &self.config, now: self.now, since, shared_since, notified }.check()
    }
}
