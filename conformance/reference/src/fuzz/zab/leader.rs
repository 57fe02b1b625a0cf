//! An elected leader in the model.

use std::collections::{BTreeMap, BTreeSet};

use highwater_core::zab::{self, Effect, Link, Packet, Reason, RoleName};
use highwater_core::{Instant, ServerId, Token, Zxid};

use super::log::{end_of, single, zxids};
use super::{CheckResult, INIT_LIMIT, OBSERVER, Role, Run, STRANGER, SYNC_LIMIT, TICK};

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Phase {
    Introduction,
    Discovery,
    Synchronisation,
    Broadcast,
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Progress {
    Introduced,
    SentLeaderInfo,
    Answered,
    Synchronising,
    Synchronised,
    Serving,
}

#[derive(Clone, Copy)]
pub(super) struct Introduction {
    pub(super) link: Link,
    counts: bool,
    accepted: u32,
}

#[derive(Clone, Copy)]
pub(super) struct Learner {
    pub(super) link: Link,
    pub(super) progress: Progress,
    counts: bool,
    /// Initially its log end on connecting. Later, what it has acknowledged or was synchronised to.
    pub(super) has: Zxid,
    heard_at: Instant,
    pinged_at: Instant,
    /// When it last made progress.
    since: Instant,
}

pub(super) struct Leading {
    pub(super) phase: Phase,
    pub(super) epoch: u32,
    /// When the phase began.
    since: Instant,
    /// The voters, excluding the leader, that have completed the current phase.
    done: BTreeSet<ServerId>,
    /// The servers that elected it and have not connected yet.
    pub(super) expected: BTreeSet<ServerId>,
    pub(super) learners: BTreeMap<ServerId, Learner>,
    syncs: Vec<(Zxid, Token)>,
    proposed_at: BTreeMap<Zxid, Instant>,
    /// When it last had a quorum connected.
    pub(super) quorum_at: Instant,
}

impl Leading {
    /// Records a ping. Returns whether the learner is ready to receive one.
    pub(super) fn pings(&mut self, link: Link, now: Instant) -> bool {
        let learner =
            self.learners.values_mut().find(|it| it.link == link && it.progress >= Progress::Synchronising);
        learner.map(|learner| learner.pinged_at = now).is_some()
    }

    pub(super) fn connected(&self) -> usize {
        1 + self.learners.values().filter(|learner| learner.counts).count()
    }

    /// The times at which a learner becomes overdue: for silence, and for a missing acknowledgement.
    fn overdue(&self, learner: &Learner) -> (Instant, Option<Instant>) {
        let serves = learner.progress == Progress::Serving;
        let owed = self
            .proposed_at
            .iter()
            .find(|(zxid, _)| **zxid > learner.has)
            .filter(|_| serves && learner.counts);
        (
            learner.heard_at + if serves { SYNC_LIMIT } else { INIT_LIMIT },
            owed.map(|(_, at)| *at + SYNC_LIMIT),
        )
    }
}

impl Run<'_> {
    pub(super) fn lead(&mut self, mut expected: BTreeSet<ServerId>, early: BTreeMap<ServerId, Introduction>) {
        expected.remove(&self.config.me);
        self.role = Role::Leading(Leading {
            phase: Phase::Introduction,
            epoch: 0,
            since: self.now,
            done: BTreeSet::new(),
            expected,
            learners: BTreeMap::new(),
            syncs: Vec::new(),
            proposed_at: BTreeMap::new(),
            quorum_at: self.now,
        });
        early.into_iter().for_each(|(id, introduction)| self.welcome(id, introduction));
        self.advance();
    }

    fn welcome(&mut self, id: ServerId, introduction: Introduction) {
        let (Introduction { link, counts, accepted }, now) = (introduction, self.now);
        let replaced = match &mut self.role {
            Role::Looking(looking) => looking.early.insert(id, introduction).map(|it| it.link),
            Role::Leading(it) if accepted < i32::MAX as u32 => {
                let progress = if it.phase == Phase::Introduction {
                    Progress::Introduced
                } else {
                    Progress::SentLeaderInfo
                };
                it.expected.remove(&id);
                it.done.extend((counts && it.phase == Phase::Introduction).then_some(id));
                self.reported = self.reported.max(accepted);
                let learner = Learner {
                    link,
                    progress,
                    counts,
                    has: Zxid::ZERO,
                    heard_at: now,
                    pinged_at: now,
                    since: now,
                };
                it.learners.insert(id, learner).map(|it| it.link)
            }
            _ => return self.close(link),
        };
        replaced.into_iter().for_each(|link| self.close(link));
        match &self.role {
            Role::Leading(it) if it.phase == Phase::Introduction => self.advance(),
            Role::Leading(it) if accepted > it.epoch => self.look(),
            Role::Leading(it) => self.send("zab/discovery/2", link, Packet::LeaderInfo { epoch: it.epoch }),
            _ => {}
        }
    }

    pub(super) fn hear_learner(&mut self, link: Link, packet: Option<Packet>) {
        match packet {
            _ if self.open_links().contains(&link) => {}
            Some(Packet::LearnerInfo { from, observer, accepted })
                if from != self.config.me && from != STRANGER =>
            {
                return self
                    .welcome(from, Introduction { link, counts: !observer && from != OBSERVER, accepted });
            }
            Some(_) => return self.close(link),
            None => return,
        }
        let (own, now) = ((self.epochs.current, self.log.last()), self.now);
        let is_taken = match &mut self.role {
            Role::Leading(it) => {
                it.learners.iter_mut().find(|it| it.1.link == link).is_some_and(|(id, learner)| {
                    learner.heard_at = now;
                    let counts = match (packet, learner.progress) {
                        (None | Some(Packet::Ping { .. }), _) => false,
                        (Some(Packet::AckEpoch { current, last }), Progress::SentLeaderInfo) => {
                            (learner.progress, learner.has) = (Progress::Answered, last);
                            // The zxid that begins an epoch is not a transaction.
                            let last = if last.counter == 0 { last.min(own.1) } else { last };
                            let promise = current.filter(|_| it.phase == Phase::Discovery);
                            if promise.is_some_and(|current| (current, last) > own) {
                                return false;
                            }
                            promise.is_some()
                        }
                        (Some(Packet::AckNewLeader { epoch }), Progress::Serving) if epoch == it.epoch => {
                            false
                        }
                        (Some(Packet::AckNewLeader { epoch }), Progress::Synchronising)
                            if epoch == it.epoch =>
                        {
                            learner.progress = Progress::Synchronised;
                            true
                        }
                        (Some(Packet::Acks(run)), Progress::Synchronised | Progress::Serving) => {
                            let Some(end) = end_of(run).filter(|end| *end <= own.1) else { return false };
                            learner.has = learner.has.max(end);
                            false
                        }
                        _ => return false,
                    };
                    it.done.extend((counts && learner.counts).then_some(*id));
                    true
                })
            }
            _ => matches!(
                packet,
                None | Some(Packet::Ping { .. })
                    | Some(Packet::AckEpoch { .. } | Packet::AckNewLeader { .. } | Packet::Acks(_))
            ),
        };
        if is_taken {
            self.advance();
        } else {
            self.close(link);
            self.lose_learner(link);
        }
    }

    pub(super) fn lose_learner(&mut self, link: Link) {
        match &mut self.role {
            Role::Looking(looking) => looking.early.retain(|_, early| early.link != link),
            Role::Leading(it) => it.learners.retain(|_, learner| learner.link != link),
            Role::Learning(_) => {}
        }
        self.give_up_if_hopeless();
    }

    pub(super) fn give_up_if_hopeless(&mut self) {
        let Role::Leading(it) = &self.role else { return };
        let connected = it.learners.iter().filter(|(_, learner)| learner.counts).map(|(id, _)| id);
        let synchronised = it.done.iter().filter(|_| it.phase == Phase::Synchronisation);
        let possible: BTreeSet<_> = connected.chain(&it.expected).chain(synchronised).collect();
        if it.phase != Phase::Broadcast && !self.is_quorum(possible.len() + 1) {
            self.look();
        }
    }

    /// Advances through the phases as far as the received packets and its flushes allow.
    pub(super) fn advance(&mut self) {
        let mut it = match std::mem::replace(&mut self.role, Role::Looking(Default::default())) {
            Role::Leading(it) => it,
            other => return self.role = other,
        };
        let begin =
            |it: &mut Leading, phase, now| (it.phase, it.since, it.done) = (phase, now, BTreeSet::new());
        if it.phase == Phase::Introduction && self.is_quorum(it.done.len() + 1) {
            begin(&mut it, Phase::Discovery, self.now);
            it.epoch = self.epochs.accepted.max(self.reported) + 1;
            self.accept(it.epoch, "zab/discovery/3");
            for learner in it.learners.values_mut() {
                learner.progress = Progress::SentLeaderInfo;
                self.send("zab/discovery/2", learner.link, Packet::LeaderInfo { epoch: it.epoch });
            }
        }
        if it.phase == Phase::Discovery
            && self.is_quorum(it.done.len() + 1)
            && self.log.flushed == self.log.last()
        {
            begin(&mut it, Phase::Synchronisation, self.now);
            self.enter(it.epoch, "zab/discovery/5");
        }
        if it.phase >= Phase::Synchronisation {
            let end = if it.phase == Phase::Broadcast { self.committed } else { self.log.last() };
            for learner in it.learners.values_mut().filter(|learner| learner.progress == Progress::Answered) {
                self.synchronise(learner, end, it.epoch);
            }
        }
        if it.phase == Phase::Synchronisation && self.is_quorum(it.done.len() + 1) {
            begin(&mut it, Phase::Broadcast, self.now);
            (self.committed, self.needs_snapshot, it.quorum_at) =
                (self.committed.max(self.log.last()), false, self.now);
            self.elected = self.elected.map(|vote| zab::Vote { epoch: it.epoch, ..vote });
            self.owe_once_delivered("zab/sync/13", Effect::Lead { epoch: it.epoch }, self.committed);
        }
        if it.phase == Phase::Broadcast {
            for learner in
                it.learners.values_mut().filter(|learner| learner.progress == Progress::Synchronised)
            {
                (learner.progress, learner.since) = (Progress::Serving, self.now);
                self.send("zab/sync/13", learner.link, Packet::UpToDate);
            }
            self.commit(&mut it);
        }
        self.role = Role::Leading(it);
    }

    /// Synchronises a learner with the leader's history, which is committed or initial up to `end`.
    fn synchronise(&mut self, learner: &mut Learner, end: Zxid, epoch: u32) {
        let (link, last, committed) = (learner.link, learner.has, self.committed);
        let snapshot = (Packet::Snapshot { through: committed }, committed);
        let (packet, after) = match self.log.at_or_before(last.min(end)) {
            None => snapshot,
            Some(_) if last == Zxid::ZERO && end != Zxid::ZERO => snapshot,
            Some(shared) if shared < self.log_from.min(end) && shared <= committed => snapshot,
            Some(shared) if shared == last || last.counter == 0 => (Packet::Diff { through: end }, shared),
            Some(shared) if shared.epoch != last.epoch && shared <= committed => snapshot,
            Some(shared) => (Packet::Truncate { through: shared }, shared),
        };
        self.send("zab/sync/1", link, packet);
        let sent = if learner.counts { self.log.last() } else { end };
        for zxid in self.log.between(after, sent) {
            self.send("zab/sync/4", link, Packet::Proposals(single(zxid)));
            if zxid <= end {
                self.send("zab/sync/5", link, Packet::Commits(single(zxid)));
            }
        }
        self.send("zab/sync/1", link, Packet::NewLeader { epoch });
        (learner.progress, learner.has, learner.since) = (Progress::Synchronising, end, self.now);
    }

    fn commit(&mut self, it: &mut Leading) {
        let listeners = || it.learners.values().filter(|learner| learner.progress >= Progress::Synchronising);
        for zxid in self.log.between(self.committed, self.log.last()) {
            let copies = listeners().filter(|learner| learner.counts && learner.has >= zxid).count();
            if !self.is_quorum(copies + usize::from(self.log.flushed >= zxid)) {
                break;
            }
            self.committed = zxid;
            for learner in listeners() {
                let packet = if learner.counts { Packet::Commits } else { Packet::Informs };
                self.send("zab/broadcast/4", learner.link, packet(single(zxid)));
            }
        }
        let committed = self.committed;
        for (zxid, token) in it.syncs.extract_if(.., |(zxid, _)| *zxid <= committed) {
            self.owe_once_delivered("coordination/session/12", Effect::Synced { token }, zxid);
        }
    }

    pub(super) fn sync(&mut self, token: Token) {
        if let Role::Leading(it @ Leading { phase: Phase::Broadcast, .. }) = &mut self.role {
            it.syncs.push((self.log.last(), token));
            self.advance();
        }
    }

    pub(super) fn append(&mut self, count: u32) -> Option<zab::Run> {
        let Role::Leading(it @ Leading { phase: Phase::Broadcast, .. }) = &mut self.role else { return None };
        let before =
            Some(self.log.last()).filter(|last| last.epoch == it.epoch).map_or(0, |last| last.counter);
        let run = zab::Run { epoch: it.epoch, first: before + 1, last: before + count };
        if run.last > self.config.counter_max {
            self.look();
            return None;
        }
        it.proposed_at.extend(zxids(run).map(|zxid| (zxid, self.now)));
        let followers = it.learners.values().filter(|it| it.counts && it.progress >= Progress::Synchronising);
        for link in followers.map(|learner| learner.link).collect::<Vec<_>>() {
            zxids(run).for_each(|zxid| self.send("zab/sync/4", link, Packet::Proposals(single(zxid))));
        }
        self.log.entries.extend(zxids(run));
        Some(run)
    }

    /// On a tick, the leader may drop overdue learners, and give up if it has no quorum.
    pub(super) fn beat(&mut self) {
        let Role::Leading(it) = &self.role else { return };
        if it.phase != Phase::Broadcast && self.now >= it.since + INIT_LIMIT {
            return self.look();
        }
        let is_dropped = |learner: &&Learner| {
            let (silent, owing) = it.overdue(learner);
            let closes = |effect: &Effect| matches!(effect, Effect::Close { link, reason } if *link == learner.link && *reason != Reason::RoleChanged);
            self.now >= owing.unwrap_or(silent).min(silent) && self.effects.iter().any(closes)
        };
        for link in it.learners.values().filter(is_dropped).map(|learner| learner.link).collect::<Vec<_>>() {
            self.lose_learner(link);
        }
        let Role::Leading(it) = &self.role else { return };
        let has_left = self.core.role() != RoleName::Leading;
        if it.phase == Phase::Broadcast && has_left && !self.is_quorum(it.connected()) {
            self.look();
        }
    }

    pub(super) fn leads_on_time(&self, it: &Leading) -> CheckResult {
        let (now, serves) = (self.now, it.phase == Phase::Broadcast);
        rule!(
            serves || now <= it.since + INIT_LIMIT,
            "zab/discovery/7",
            "it waits for a quorum past initLimit"
        );
        let is_alone = serves && !self.is_quorum(it.connected()) && now > it.quorum_at + SYNC_LIMIT;
        rule!(!is_alone, "zab/broadcast/6", "it still leads long after it lost its quorum");
        for (id, learner) in &it.learners {
            let (silent, owing) = it.overdue(learner);
            rule!(
                now <= silent.max(learner.since) + TICK,
                "zab/broadcast/6",
                "it keeps {id}, which is silent"
            );
            // It may track just one proposal at a time.
            let owes =
                owing.is_some_and(|from| now > from.max(learner.since + SYNC_LIMIT) + SYNC_LIMIT + 2 * TICK);
            rule!(!owes, "zab/broadcast/6", "it keeps {id}, which leaves a proposal unacknowledged");
            let is_left_alone =
                learner.progress == Progress::Serving && now > learner.pinged_at.max(learner.since) + TICK;
            rule!(!is_left_alone, "zab/broadcast/6", "no ping to {id} for over a tick");
        }
        Ok(())
    }
}
