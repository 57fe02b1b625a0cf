//! An elected leader in the model.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::scenario::Member;
use highwater_core::zab::{self, Effect, Link, Packet, Reason, RoleName};
use highwater_core::{Instant, ServerId, Token, Zxid};

use super::log::{end_of, single, zxids};
use super::{Cause, CheckResult, INIT_LIMIT, Model, NON_MEMBER, OBSERVER, Role, SYNC_LIMIT, TICK};
use crate::checks::zab::broadcast::{AckWait, PingWait, QuorumWait, Silence, Wait};
use crate::checks::zab::discovery::Waiting;

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Phase {
    Introduction,
    Discovery,
    Synchronisation,
    Broadcast,
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Progress {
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
pub(crate) struct Learner {
    pub(crate) link: Link,
    pub(crate) progress: Progress,
    counts: bool,
    /// Initially its log end on connecting. Later, what it has acknowledged or was synchronised to.
    pub(crate) has: Zxid,
    heard_at: Instant,
    pinged_at: Instant,
    /// When it last made progress.
    since: Instant,
}

pub(crate) struct Leading {
    pub(crate) phase: Phase,
    pub(crate) epoch: u32,
    /// When the phase began.
    since: Instant,
    /// The voters, excluding the leader, that have completed the current phase.
    done: BTreeSet<ServerId>,
    /// The servers that elected it and have not connected yet.
    pub(super) expected: BTreeSet<ServerId>,
    pub(crate) learners: BTreeMap<ServerId, Learner>,
    syncs: Vec<(Zxid, Token)>,
    proposed_at: BTreeMap<Zxid, Instant>,
    /// When it last had a quorum connected.
    pub(super) quorum_at: Instant,
}

impl Leading {
    /// Whether the learner on a link is ready to receive a ping.
    pub(super) fn may_ping(&self, link: Link) -> bool {
        self.learners.values().any(|it| it.link == link && it.progress >= Progress::Synchronising)
    }

    pub(super) fn note_ping(&mut self, link: Link, now: Instant) {
        self.learners.values_mut().filter(|it| it.link == link).for_each(|it| it.pinged_at = now);
    }

    pub(super) fn connected(&self) -> usize {
        1 + self.learners.values().filter(|learner| learner.counts).count()
    }

    /// When it proposed the first transaction that a serving follower has not acknowledged.
    fn unacknowledged_since(&self, learner: &Learner) -> Option<Instant> {
        let first = self.proposed_at.iter().find(|(zxid, _)| **zxid > learner.has);
        first.filter(|_| learner.progress == Progress::Serving && learner.counts).map(|(_, at)| *at)
    }
}

impl Learner {
    fn silence_limit(&self) -> Duration {
        if self.progress == Progress::Serving { SYNC_LIMIT } else { INIT_LIMIT }
    }
}

impl Model {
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
        early.into_iter().for_each(|(id, introduction)| self.add_learner(id, introduction));
        self.advance();
    }

    fn add_learner(&mut self, id: ServerId, introduction: Introduction) {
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
            Role::Leading(it) => self.send(Cause::LearnerInfo, link, Packet::LeaderInfo { epoch: it.epoch }),
            _ => {}
        }
    }

    pub(super) fn hear_learner(&mut self, link: Link, packet: Option<Packet>) {
        match packet {
            _ if self.open_links().contains(&link) => {}
            Some(Packet::LearnerInfo { from, observer, accepted })
                if from != self.config.me && from != NON_MEMBER =>
            {
                return self.add_learner(
                    from,
                    Introduction { link, counts: !observer && from != OBSERVER, accepted },
                );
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
            self.accept(it.epoch, Cause::QuorumConnected);
            for learner in it.learners.values_mut() {
                learner.progress = Progress::SentLeaderInfo;
                self.send(Cause::LearnerInfo, learner.link, Packet::LeaderInfo { epoch: it.epoch });
            }
        }
        if it.phase == Phase::Discovery
            && self.is_quorum(it.done.len() + 1)
            && self.log.flushed == self.log.last()
        {
            begin(&mut it, Phase::Synchronisation, self.now);
            self.enter(it.epoch, Cause::EpochAcknowledged);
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
            self.expect_once_delivered(Cause::Established, Effect::Lead { epoch: it.epoch }, self.committed);
        }
        if it.phase == Phase::Broadcast {
            for learner in
                it.learners.values_mut().filter(|learner| learner.progress == Progress::Synchronised)
            {
                (learner.progress, learner.since) = (Progress::Serving, self.now);
                self.send(Cause::Established, learner.link, Packet::UpToDate);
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
        self.send(Cause::Synchronisation, link, packet);
        let sent = if learner.counts { self.log.last() } else { end };
        for zxid in self.log.between(after, sent) {
            self.send(Cause::ProposalToSend, link, Packet::Proposals(single(zxid)));
            if zxid <= end {
                self.send(Cause::EarlierCommit, link, Packet::Commits(single(zxid)));
            }
        }
        self.send(Cause::Synchronisation, link, Packet::NewLeader { epoch });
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
                self.send(Cause::Commit, learner.link, packet(single(zxid)));
            }
        }
        let committed = self.committed;
        for (zxid, token) in it.syncs.extract_if(.., |(zxid, _)| *zxid <= committed) {
            self.expect_once_delivered(Cause::Sync, Effect::Synced { token }, zxid);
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
            zxids(run)
                .for_each(|zxid| self.send(Cause::ProposalToSend, link, Packet::Proposals(single(zxid))));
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
            let silent = learner.heard_at + learner.silence_limit();
            let owing = it.unacknowledged_since(learner).map(|at| at + SYNC_LIMIT);
            let closes = |effect: &Effect| matches!(effect, Effect::Close { link, reason } if *link == learner.link && *reason != Reason::RoleChanged);
            self.now >= owing.unwrap_or(silent).min(silent) && self.effects.iter().any(closes)
        };
        for link in it.learners.values().filter(is_dropped).map(|learner| learner.link).collect::<Vec<_>>() {
            self.lose_learner(link);
        }
        let Role::Leading(it) = &self.role else { return };
        let has_left = self.core_role != RoleName::Leading;
        if it.phase == Phase::Broadcast && has_left && !self.is_quorum(it.connected()) {
            self.look();
        }
    }

    pub(super) fn check_leader_timers(&self, it: &Leading) -> CheckResult {
        let now = self.now;
        let wait = |since: Instant, limit: Duration, tolerance: Duration| Wait {
            since: since.0,
            now: now.0,
            limit: limit.as_micros() as u64,
            tolerance: tolerance.as_micros() as u64,
        };
        if it.phase != Phase::Broadcast {
            Waiting { waits_for: "a quorum", now, deadline: it.since + INIT_LIMIT }.check()?;
        } else if !self.is_quorum(it.connected()) {
            QuorumWait(wait(it.quorum_at, SYNC_LIMIT, Duration::ZERO)).check()?;
        }
        for (id, learner) in &it.learners {
            let node = Member(id.0);
            // Progress may shorten its limit, and then the leader need not notice before its next tick.
            let limit = learner.silence_limit().max(learner.since.since(learner.heard_at));
            Silence(node, wait(learner.heard_at, limit, TICK)).check()?;
            if let Some(at) = it.unacknowledged_since(learner) {
                // It may track just one proposal at a time.
                AckWait(node, wait(at.max(learner.since), SYNC_LIMIT, SYNC_LIMIT + 2 * TICK)).check()?;
            }
            if learner.progress == Progress::Serving {
                PingWait(node, wait(learner.pinged_at.max(learner.since), TICK, Duration::ZERO)).check()?;
            }
        }
        Ok(())
    }
}
