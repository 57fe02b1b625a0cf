//! Fast leader election in the model.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::zab::{Effect, Notification, ServerState, Vote};
use highwater_core::{Instant, ServerId};

use super::leader::Introduction;
use super::{CheckResult, OBSERVER, Role, Run, STRANGER, Stage};

#[derive(Default)]
pub(super) struct Looking {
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
fn agreeing(words: &BTreeMap<ServerId, Notification>, with: Notification) -> BTreeSet<ServerId> {
    let leader = |word: &Notification| word.vote.map(|vote| (vote.leader, vote.epoch));
    let agrees = |word: &Notification| {
        if [word.state, with.state].contains(&ServerState::Looking) {
            (word.vote, word.round) == (with.vote, with.round)
        } else {
            leader(word) == leader(&with)
        }
    };
    words.iter().filter(|(_, word)| agrees(word)).map(|(id, _)| *id).collect()
}

impl Run<'_> {
    pub(super) fn own_vote(&self) -> Option<Vote> {
        let vote = Vote { epoch: self.epochs.current, zxid: self.log.last(), leader: self.config.me };
        Some(vote).filter(|_| vote.leader != OBSERVER)
    }

    pub(super) fn notification(&self) -> Notification {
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
        self.vote(self.own_vote(), "zab/vote/3");
        self.count_votes();
    }

    fn vote(&mut self, vote: Option<Vote>, clause: &'static str) {
        let (me, Role::Looking(looking)) = (self.config.me, &mut self.role) else { return };
        let notification = Notification { state: ServerState::Looking, vote, round: self.round };
        (looking.vote, looking.shared_since) = (vote, None);
        if me != OBSERVER {
            looking.present.insert(me, notification);
        }
        for to in self.config.participants.clone().into_iter().filter(|to| *to != me) {
            self.owe(clause, Effect::Notify { to, notification });
        }
    }

    pub(super) fn notified(&mut self, from: ServerId, word: Notification) {
        if from == self.config.me || from == STRANGER {
            return;
        }
        self.unreachable.remove(&from);
        let asks = word.state == ServerState::Looking;
        if from == OBSERVER {
            // An observer would reply to a round older than its own, get another reply, and so on.
            let notification = Notification { round: self.round.max(word.round), ..self.notification() };
            if asks {
                self.owe("zab/vote/8", Effect::Notify { to: from, notification });
            }
            return;
        }
        let supports =
            word.round == self.round && word.vote.is_some_and(|vote| vote.leader == self.config.me);
        match &mut self.role {
            Role::Learning(it)
                if asks && it.leader == from && it.stage != Stage::Serving && word.round != self.round =>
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
        match (&self.role, word.vote.filter(is_possible)) {
            (Role::Looking(_), Some(_)) if asks => self.hear_looking(from, word),
            (Role::Looking(_), Some(vote)) if word.state != ServerState::Observing => {
                self.hear_settled(from, word, vote)
            }
            (Role::Looking(_), _) => {}
            _ if asks => {
                self.owe("zab/vote/8", Effect::Notify { to: from, notification: self.notification() })
            }
            _ => {}
        }
    }

    fn hear_looking(&mut self, from: ServerId, word: Notification) {
        let (own, notification) = (self.own_vote(), self.notification());
        let Role::Looking(looking) = &mut self.role else { return };
        looking.settled.remove(&from);
        if word.round < self.round {
            if own.is_some() {
                self.owe("zab/vote/5", Effect::Notify { to: from, notification });
            }
            return;
        }
        let is_later = word.round > self.round;
        if is_later {
            self.round = word.round;
            looking.present.clear();
        }
        looking.present.insert(from, word);
        if is_later {
            self.vote(own.max(word.vote), "zab/vote/4");
        } else if word.vote > looking.vote {
            self.vote(word.vote, "zab/vote/6");
        }
        self.count_votes();
    }

    fn hear_settled(&mut self, from: ServerId, word: Notification, vote: Vote) {
        let (Role::Looking(looking), is_present) = (&mut self.role, word.round == self.round) else { return };
        looking.settled.insert(from, word);
        if is_present {
            looking.present.insert(from, word);
        }
        let Role::Looking(looking) = &self.role else { return };
        let lists = [Some(&looking.present).filter(|_| is_present), Some(&looking.settled)];
        let is_confirmed = |words: &&BTreeMap<ServerId, Notification>| match words.get(&vote.leader) {
            _ if vote.leader == self.config.me => is_present,
            own => own.is_some_and(|own| own.state == ServerState::Leading),
        };
        let supporters = lists
            .into_iter()
            .flatten()
            .filter(is_confirmed)
            .map(|words| agreeing(words, word))
            .find(|set| self.is_quorum(set.len()));
        if let Some(supporters) = supporters {
            self.round = word.round;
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

    pub(super) fn looks_on_time(&self, looking: &Looking) -> CheckResult {
        let is_late = looking.shared_since.is_some_and(|since| self.now > since + self.config.finalize_wait);
        rule!(!is_late, "zab/vote/7", "it is still looking, although a quorum has long shared its vote");
        for (to, at) in looking.notified.iter().filter(|(to, _)| self.votes(**to)) {
            let pause =
                (at.since(looking.since) + self.config.notification_min).min(self.config.notification_max);
            rule!(self.now <= *at + pause, "zab/vote/10", "no notification to {to} for over {pause:?}");
        }
        Ok(())
    }
}
