//! The leader role: establishing an epoch, synchronising learners, proposing and committing.

use super::role::{EarlyLearner, Leading, Learner, Phase, Role, Step};
use super::servers::{EPOCH_MAX, ServerSet};
use super::{Commits, Effect, EpochProposal, Forwarding, Link, NotLeader, Packet, Reason, Run, Zab};
use crate::{Instant, Token, Zxid, invariant};

/// How to synchronise a learner's history with its leader's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Plan {
    /// Send the transactions after this zxid.
    Diff(Zxid),
    /// Truncate after this zxid, then send the leader's transactions after it.
    Truncate(Zxid),
    /// Send the whole state.
    Snapshot,
}

/// From election to an established epoch.
impl Zab {
    /// Starts leading after being elected by the quorum in `expected`.
    pub(super) fn lead(&mut self, now: Instant, mut expected: ServerSet) {
        let (me, deadline, beat) = (self.me(), now + self.init_limit(), now + self.config().tick / 2);
        let (initial, current) = (self.history.last(), self.epochs.current);
        invariant!(self.is_participant(), "zab/vote/11", "the observer {me} is elected");
        expected.remove(me);
        let Role::Looking(looking) = &mut self.role else { return };
        let early = core::mem::take(&mut looking.early);
        let mut leading = looking.lead(expected, initial, current, deadline, beat);
        leading.introduced.insert(me);
        self.role = Role::Leading(leading);
        for learner in early {
            self.add_learner(now, learner);
        }
        self.propose_epoch(now);
    }

    /// Handles a learner that has connected and reported its accepted epoch.
    pub(super) fn add_learner(&mut self, now: Instant, early: EarlyLearner) {
        let EarlyLearner { link, from, observer, accepted } = early;
        let rules = self.rules();
        match &mut self.role {
            Role::Learning(_) => self.close(link, Reason::NotLeading),
            Role::Looking(looking) => {
                let known = looking.early.iter().position(|known| known.from == from);
                let replaced = known.map(|index| looking.early.remove(index));
                let place = looking.early.partition_point(|known| known.from < from);
                looking.early.insert(place, early);
                replaced.into_iter().for_each(|known| self.close(known.link, Reason::Replaced));
            }
            Role::Leading(leading) => {
                if accepted >= EPOCH_MAX {
                    return self.close(link, Reason::Unexpected);
                }
                let known = leading.learners.iter().position(|known| known.id == from);
                let replaced = known.map(|index| leading.learners.remove(index));
                let place = leading.learners.partition_point(|known| known.id < from);
                leading.learners.insert(place, Learner::new(link, from, observer));
                leading.expected.remove(from);
                if leading.phase == Phase::Introduction && (!observer || !rules.observers_apart()) {
                    leading.introduced.insert(from);
                }
                replaced.into_iter().for_each(|known| self.close(known.link, Reason::Replaced));
                self.accepted_max = self.accepted_max.max(accepted);
                self.tell_epoch(now, link, accepted);
            }
        }
    }

    /// Sends a learner the new epoch, once there is one.
    fn tell_epoch(&mut self, now: Instant, link: Link, accepted: u32) {
        let Role::Leading(leading) = &mut self.role else { return };
        match leading.phase.epoch() {
            None => self.propose_epoch(now),
            // The learner could never join during this epoch (`zab/discovery/8`).
            Some(epoch) if accepted > epoch => self.look(now),
            Some(epoch) => {
                leading.learner(link).into_iter().for_each(|learner| learner.step = Step::EpochSent);
                self.send(link, Packet::LeaderInfo { epoch });
            }
        }
    }

    /// Proposes a new epoch as soon as a quorum has reported its accepted epochs (`zab/discovery/1`).
    fn propose_epoch(&mut self, now: Instant) {
        let (me, own, heard) = (self.me(), self.epochs.accepted, self.accepted_max);
        let epoch = match self.rules().epoch_proposal() {
            EpochProposal::BeyondAll => own.max(heard) + 1,
            EpochProposal::NotBelowAll if heard > own + 1 => heard + 1,
            EpochProposal::NotBelowAll => own + 1,
        };
        let deadline = now + self.init_limit();
        let (servers, rules) = (self.constant.servers(), self.constant.rules());
        let Role::Leading(leading) = &mut self.role else { return };
        let has_quorum = servers.is_quorum(leading.introduced) || !rules.introduction_quorum();
        if leading.phase != Phase::Introduction || !has_quorum {
            return;
        }
        leading.phase = Phase::Discovery { epoch };
        leading.deadline = Some(deadline);
        leading.in_epoch.insert(me);
        let mut notified = alloc::vec::Vec::with_capacity(leading.learners.len());
        for learner in &mut leading.learners {
            learner.step = Step::EpochSent;
            notified.push(learner.link);
        }
        if self.rules().epoch_stored_first() {
            self.save_accepted(epoch);
        }
        notified.into_iter().for_each(|link| self.send(link, Packet::LeaderInfo { epoch }));
        self.begin_synchronisation(now);
    }

    fn handle_ack_epoch(
        &mut self,
        now: Instant,
        link: Link,
        current: Option<u32>,
        last: Zxid,
    ) -> Result<(), Reason> {
        let rules = self.rules();
        let Role::Leading(leading) = &mut self.role else { return Ok(()) };
        let (phase, own) = (leading.phase, (leading.current, leading.initial));
        let learner = leading.learner(link).filter(|learner| learner.step == Step::EpochSent);
        let learner = learner.ok_or(Reason::Unexpected)?;
        learner.step = Step::Answered { last };
        let Phase::Discovery { .. } = phase else {
            self.synchronise(link);
            return Ok(());
        };
        if let Some(current) = current {
            // ZooKeeper may report the start of an epoch as its last zxid, but that is not a transaction.
            let last = if last.counter == 0 { last.min(own.1) } else { last };
            let current = if rules.vote_epoch() { current } else { own.0 };
            if (current, last) > own {
                return Err(Reason::AheadOfLeader);
            }
            let (id, counts) = (learner.id, !learner.observer || !rules.observers_apart());
            if counts {
                leading.in_epoch.insert(id);
            }
        }
        self.begin_synchronisation(now);
        Ok(())
    }

    /// Adopts this server's history for the new epoch, once a quorum has acknowledged the epoch
    /// (`zab/discovery/5`) and the history is fully flushed. Synchronisation can make learners discard what
    /// they had, so the leader must not be able to lose it too.
    pub(super) fn begin_synchronisation(&mut self, now: Instant) {
        let (me, deadline) = (self.me(), now + self.init_limit());
        let (servers, rules) = (self.constant.servers(), self.constant.rules());
        let is_flushed = self.history.flushed() == self.history.last();
        let Role::Leading(leading) = &mut self.role else { return };
        let Phase::Discovery { epoch } = leading.phase else { return };
        if !is_flushed || rules.epoch_quorum() && !servers.is_quorum(leading.in_epoch) {
            return;
        }
        leading.begin_synchronisation(epoch);
        leading.deadline = Some(deadline);
        leading.in_sync.insert(me);
        if self.epochs.accepted < epoch {
            // It was proposed without being saved (flaw C23).
            self.save_accepted(epoch);
        }
        self.save_current(epoch);
        for index in 0.. {
            let Role::Leading(leading) = &self.role else { break };
            let Some(learner) = leading.learners.get(index) else { break };
            self.synchronise(learner.link);
        }
        self.establish();
    }

    /// Sends a learner everything it lacks. From then on it gets every proposal and every commit
    /// (`zab/sync/4`, `zab/sync/5`).
    fn synchronise(&mut self, link: Link) {
        let Role::Leading(leading) = &mut self.role else { return };
        let (Phase::Synchronisation { epoch } | Phase::Broadcast { epoch }) = leading.phase else { return };
        let end = if leading.serves() { self.committed } else { self.history.last() };
        let Some(learner) = leading.learner(link) else { return };
        let Step::Answered { last } = learner.step else { return };
        learner.step = Step::Synchronising;
        if self.constant.rules().sync_acknowledged() {
            // Its ACK of NEWLEADER covers all of this. There are no individual acknowledgements.
            learner.acked = end;
        }
        let observer = learner.observer;

        let (packet, after) = match self.plan(last, end) {
            Plan::Diff(after) => (Packet::Diff { through: end }, after),
            Plan::Truncate(through) => (Packet::Truncate { through }, through),
            Plan::Snapshot => (Packet::Snapshot { through: self.committed }, self.committed),
        };
        let send = |packet| Effect::Send { link, packet };
        self.effects.push_back(send(packet));
        for run in self.history.between(after, end) {
            self.effects.push_back(send(Packet::Proposals(run)));
            self.effects.push_back(send(Packet::Commits(run)));
        }
        if !observer && self.rules().forwarding() == Forwarding::SinceSync {
            let outstanding = self.history.between(end, self.history.last());
            self.effects.extend(outstanding.map(|run| send(Packet::Proposals(run))));
        }
        self.effects.push_back(send(Packet::NewLeader { epoch }));
    }

    /// Chooses how to bring a history that ends at `last` in line with this server's, up to `end`.
    fn plan(&self, last: Zxid, end: Zxid) -> Plan {
        let history = &self.history;
        if last == Zxid::ZERO && end != Zxid::ZERO || !self.rules().difference() {
            return Plan::Snapshot;
        }
        let Some(common) = history.at_or_before(last.min(end)) else { return Plan::Snapshot };
        // A snapshot must not lack transactions that the learner has (`zab/sync/16`).
        let may_replace = self.committed >= common;
        match common {
            _ if common < self.log_from && common < end && may_replace => Plan::Snapshot,
            _ if common == last => Plan::Diff(last),
            // A ZooKeeper server that has received nothing since this epoch began. All servers have
            // everything from before the epoch.
            _ if last.counter == 0 => Plan::Diff(common),
            _ if last < end && !self.rules().truncation() => Plan::Diff(last),
            _ if common.epoch == last.epoch => Plan::Truncate(common),
            // ZooKeeper servers do not truncate back into an earlier epoch (`zab/sync/3`).
            _ if may_replace => Plan::Snapshot,
            _ => Plan::Truncate(common),
        }
    }

    fn handle_ack_new_leader(&mut self, link: Link, epoch: u32) -> Result<(), Reason> {
        let rules = self.rules();
        let Role::Leading(leading) = &mut self.role else { return Ok(()) };
        let (own, serves) = (leading.phase.epoch(), leading.serves());
        let learner = leading.learner(link).filter(|_| own == Some(epoch)).ok_or(Reason::Unexpected)?;
        match learner.step {
            Step::Synchronising => learner.step = Step::Synchronised,
            // This is its acknowledgement of UPTODATE.
            Step::Serving => return Ok(()),
            _ => return Err(Reason::Unexpected),
        }
        let (id, counts) = (learner.id, !learner.observer || !rules.observers_apart());
        if counts && !serves {
            leading.in_sync.insert(id);
        }
        if serves {
            self.admit()
        } else {
            self.establish()
        }
        Ok(())
    }

    /// Establishes the epoch once a quorum has this server's history, which commits all of it
    /// (`zab/sync/13`).
    fn establish(&mut self) {
        let (servers, rules) = (self.constant.servers(), self.constant.rules());
        let Role::Leading(leading) = &mut self.role else { return };
        let Phase::Synchronisation { epoch } = leading.phase else { return };
        if rules.history_quorum() && !servers.is_quorum(leading.in_sync) {
            return;
        }
        leading.serve(epoch);
        self.wants_snapshot = false;
        self.establish_vote(epoch);
        self.commit(self.history.last());
        self.effects.push_back(Effect::Lead { epoch });
        self.admit();
    }

    /// Tells the learners that are in sync that they may serve.
    fn admit(&mut self) {
        let Role::Leading(leading) = &mut self.role else { return };
        for learner in leading.learners.iter_mut().filter(|learner| learner.step == Step::Synchronised) {
            learner.step = Step::Serving;
            self.effects.push_back(Effect::Send { link: learner.link, packet: Packet::UpToDate });
        }
    }
}

/// The broadcast phase.
impl Zab {
    /// Appends `count` (non-zero) transactions and returns their zxids. **The driver must append them to its
    /// log immediately**, and then poll for effects, which include their proposal.
    ///
    /// # Errors
    /// If this server is not currently the leader. It also stops leading, and starts an election, if its
    /// epoch has too few counters left (`zab/broadcast/2`).
    pub fn append(&mut self, now: Instant, count: u32) -> Result<Run, NotLeader> {
        assert!(count > 0, "a run is never empty");
        let (before, last) = (self.before(), self.history.last());
        let epoch = match &self.role {
            Role::Leading(Leading { phase: Phase::Broadcast { epoch }, .. }) => *epoch,
            _ => return Err(NotLeader { leader: self.leader() }),
        };
        let mut run = self.next_run(epoch, last, count);
        if run.is_none() {
            if self.rules().counter_limit() {
                self.look(now);
                return Err(NotLeader { leader: self.leader() });
            }
            // The counter overflows into the epoch.
            run = self.next_run(epoch.max(last.epoch) + 1, last, count);
        }
        let Some(run) = run else { return Err(NotLeader { leader: self.leader() }) };
        let appended = self.history.append(run);
        invariant!(appended.is_ok(), "zab/broadcast/1", "a proposal does not continue the log: {appended:?}");
        self.forward(run);
        self.flush();
        self.assert_invariants(before);
        Ok(run)
    }

    fn next_run(&self, epoch: u32, last: Zxid, count: u32) -> Option<Run> {
        let (epoch, before) = if last.epoch >= epoch { (last.epoch, last.counter) } else { (epoch, 0) };
        let end = before.checked_add(count).filter(|&end| end <= self.config().counter_max)?;
        Some(Run { epoch, first: before + 1, last: end })
    }

    fn forward(&mut self, run: Run) {
        let since_ack = self.rules().forwarding() == Forwarding::SinceAck;
        let Role::Leading(leading) = &self.role else { return };
        for learner in leading.participants().filter(|learner| learner.gets(since_ack)) {
            let packet = Packet::Proposals(run);
            self.effects.push_back(Effect::Send { link: learner.link, packet });
        }
    }

    fn handle_acks(&mut self, link: Link, run: Run) -> Result<(), Reason> {
        let last = self.history.last();
        let Role::Leading(leading) = &mut self.role else { return Ok(()) };
        let learner = leading.learner(link).ok_or(Reason::Unexpected)?;
        let may = matches!(learner.step, Step::Synchronised | Step::Serving);
        if !may || !run.is_valid() || run.end() > last {
            return Err(Reason::Unexpected);
        }
        learner.acked = learner.acked.max(run.end());
        self.advance();
        Ok(())
    }

    /// Commits what a quorum has on disk (`zab/broadcast/4`).
    pub(super) fn advance(&mut self) {
        let Role::Leading(leading) = &self.role else { return };
        if !leading.serves() {
            return;
        }
        // With so few servers, counting for each is cheaper than sorting.
        let own = core::iter::once(self.history.flushed());
        let reached = own.chain(leading.learners.iter().filter(|it| !it.observer).map(|it| it.acked));
        let quorum = self.servers().quorum();
        let by_quorum = |zxid: &Zxid| reached.clone().filter(|it| it >= zxid).count() >= quorum;
        let through = reached.clone().filter(|zxid| *zxid > self.committed).filter(by_quorum).max();
        let Some(through) = through else { return };
        // Answer a sync before committing later proposals. They may come from the same client, whose
        // responses must stay in order.
        while self.committed < through
            && let Role::Leading(leading) = &self.role
        {
            let next = leading.syncs.front().map_or(through, |(zxid, _)| through.min(*zxid));
            self.tell_commit(next);
            self.commit(next);
            self.answer_syncs();
        }
    }

    /// Notifies the learners of the transactions about to be committed.
    fn tell_commit(&mut self, through: Zxid) {
        let rules = self.rules();
        let since_ack = rules.commits() == Commits::SinceAck || rules.forwarding() == Forwarding::SinceAck;
        let Role::Leading(leading) = &self.role else { return };
        for learner in leading.learners.iter().filter(|learner| learner.gets(since_ack)) {
            for run in self.history.between(self.committed, through) {
                let packet = if learner.observer { Packet::Informs(run) } else { Packet::Commits(run) };
                self.effects.push_back(Effect::Send { link: learner.link, packet });
            }
        }
    }

    pub(super) fn handle_sync(&mut self, token: Token) {
        let last = self.history.last();
        if let Role::Leading(leading) = &mut self.role
            && leading.serves()
        {
            leading.syncs.push_back((last, token));
            self.answer_syncs();
        }
    }

    fn answer_syncs(&mut self) {
        let Role::Leading(leading) = &mut self.role else { return };
        let done = leading.syncs.partition_point(|(zxid, _)| *zxid <= self.committed);
        self.effects.extend(leading.syncs.drain(..done).map(|(_, token)| Effect::Synced { token }));
    }
}

/// Learner connections and liveness.
impl Zab {
    /// Handles a packet from a learner or a would-be learner.
    pub(super) fn handle_learner(&mut self, now: Instant, link: Link, packet: Packet) {
        if let Packet::LearnerInfo { from, observer, accepted } = packet
            && !self.has_learner(link)
        {
            if from == self.me() || !self.servers().knows(from) {
                return self.close(link, Reason::UnknownServer);
            }
            let observer = observer || !self.servers().participates(from);
            return self.add_learner(now, EarlyLearner { link, from, observer, accepted });
        }
        if !self.has_learner(link) {
            return self.close(link, Reason::NotLeading);
        }
        self.hear_learner(link);
        let taken = match packet {
            Packet::AckEpoch { current, last } => self.handle_ack_epoch(now, link, current, last),
            Packet::AckNewLeader { epoch } => self.handle_ack_new_leader(link, epoch),
            Packet::Acks(run) => self.handle_acks(link, run),
            Packet::Ping { .. } => Ok(()),
            _ => Err(Reason::Unexpected),
        };
        if let Err(reason) = taken {
            self.lose_learner(now, link);
            self.close(link, reason);
        }
    }

    fn has_learner(&self, link: Link) -> bool {
        match &self.role {
            Role::Leading(leading) => leading.learners.iter().any(|learner| learner.link == link),
            Role::Looking(looking) => looking.early.iter().any(|learner| learner.link == link),
            Role::Learning(_) => false,
        }
    }

    /// Records that a learner is alive.
    pub(super) fn hear_learner(&mut self, link: Link) {
        if let Role::Leading(leading) = &mut self.role {
            leading.learner(link).into_iter().for_each(|learner| learner.silent = 0);
        }
    }

    /// Removes a learner whose connection is gone.
    pub(super) fn lose_learner(&mut self, now: Instant, link: Link) {
        match &mut self.role {
            Role::Leading(leading) => leading.learners.retain(|learner| learner.link != link),
            Role::Looking(looking) => looking.early.retain(|learner| learner.link != link),
            Role::Learning(_) => {}
        }
        self.give_up_if_hopeless(now);
    }

    /// Gives up without waiting for `initLimit` if too few servers remain to form a quorum.
    pub(super) fn give_up_if_hopeless(&mut self, now: Instant) {
        let me = self.me();
        let Role::Leading(leading) = &self.role else { return };
        let mut possible = match leading.phase {
            Phase::Broadcast { .. } => return,
            Phase::Synchronisation { .. } => leading.in_sync,
            Phase::Introduction | Phase::Discovery { .. } => ServerSet::default(),
        };
        possible.insert(me);
        possible.extend(leading.expected);
        leading.participants().for_each(|learner| possible.insert(learner.id));
        if !self.servers().is_quorum(possible) {
            self.look(now);
        }
    }

    /// Runs twice per tick. Sends pings, drops silent learners, and gives up if too few remain
    /// (`zab/broadcast/6`).
    pub(super) fn beat(&mut self, now: Instant) {
        let (init, sync) = (self.config().init_limit * 2, self.config().sync_limit * 2);
        let (half_tick, last) = (self.config().tick / 2, self.history.last());
        let Role::Leading(leading) = &mut self.role else { return };
        leading.beat = now + half_tick;
        let serves = leading.serves();
        let mut lost = alloc::vec::Vec::new();
        for learner in &mut leading.learners {
            learner.silent += 1;
            let limit = if learner.step == Step::Serving { sync } else { init };
            if learner.silent > limit {
                lost.push((learner.link, Reason::Silent));
            } else if learner.owes_for(last) > sync {
                lost.push((learner.link, Reason::Unacknowledged));
            } else if serves && learner.gets(false) {
                self.effects.push_back(Effect::Send { link: learner.link, packet: Packet::Ping { last } });
            }
        }
        for (link, reason) in lost {
            self.close(link, reason);
            self.lose_learner(now, link);
        }
        let Role::Leading(leading) = &mut self.role else { return };
        leading.counts = !leading.counts;
        let present = leading.participants().count() + 1;
        if serves && !leading.counts && present < self.servers().quorum() {
            self.look(now);
        }
    }
}
