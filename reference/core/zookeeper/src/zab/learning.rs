//! The learner role: joining a leader, synchronising with it and logging its proposals.

use core::time::Duration;

use super::role::{Role, Stage};
use super::servers::EPOCH_MAX;
use super::{Effect, EpochWrite, History, Link, Packet, Reason, Run, SyncFlush, Zab};
use crate::{Instant, ServerId, Zxid};

/// How many times to try connecting to a leader, which may not know yet that it was elected.
const CONNECT_TRIES: u8 = 5;

/// The delay between attempts.
const CONNECT_RETRY: Duration = Duration::from_millis(100);

/// Connecting to the leader.
impl Zab {
    /// Starts following or observing a server that leads or is about to.
    pub(super) fn learn(&mut self, now: Instant, leader: ServerId) {
        let deadline = now + self.init_limit();
        let Role::Looking(looking) = &mut self.role else { return };
        let early = core::mem::take(&mut looking.early);
        self.role = Role::Learning(looking.learn(leader, deadline));
        for learner in early {
            self.close(learner.link, Reason::NotLeading);
        }
        self.effects.push_back(Effect::Connect { to: leader });
    }

    pub(super) fn connect_again(&mut self) {
        if let Role::Learning(learning) = &mut self.role
            && learning.retry.take().is_some()
        {
            self.effects.push_back(Effect::Connect { to: learning.leader });
        }
    }

    pub(super) fn handle_refused(&mut self, now: Instant, to: ServerId) {
        if let Role::Learning(learning) = &mut self.role
            && learning.leader == to
            && learning.stage == Stage::Connecting
            && learning.retry.is_none()
        {
            learning.refused += 1;
            learning.retry = Some(now + CONNECT_RETRY);
            if learning.refused >= CONNECT_TRIES {
                self.look(now);
            }
        }
    }

    pub(super) fn handle_connected(&mut self, now: Instant, link: Link, to: ServerId) {
        let deadline = now + self.init_limit();
        let (from, observer) = (self.me(), !self.is_participant());
        let accepted = self.epochs.accepted;
        match &mut self.role {
            Role::Learning(learning) if learning.leader == to && learning.stage == Stage::Connecting => {
                learning.link = Some(link);
                learning.stage = Stage::Introduced;
                learning.retry = None;
                learning.deadline = deadline;
                self.send(link, Packet::LearnerInfo { from, observer, accepted });
            }
            _ => self.close(link, Reason::RoleChanged),
        }
    }

    /// Records that the leader is alive.
    pub(super) fn hear_leader(&mut self, now: Instant) {
        let (init, sync) = (self.init_limit(), self.sync_limit());
        if let Role::Learning(learning) = &mut self.role {
            learning.deadline = now + if learning.stage.serves() { sync } else { init };
        }
    }

    /// Abandons the leader.
    pub(super) fn leave(&mut self, now: Instant, reason: Reason) {
        if let Role::Learning(learning) = &mut self.role
            && let Some(link) = learning.link.take()
        {
            self.close(link, reason);
        }
        self.look(now);
    }

    /// Handles the loss of the connection to the leader.
    pub(super) fn lose_leader(&mut self, now: Instant) {
        if let Role::Learning(learning) = &mut self.role {
            learning.link = None;
        }
        self.look(now);
    }
}

/// Synchronisation and broadcast.
impl Zab {
    /// Handles a packet from the leader.
    pub(super) fn handle_leader(&mut self, now: Instant, link: Link, packet: Packet) {
        self.hear_leader(now);
        let Role::Learning(learning) = &self.role else { return };
        let stage = learning.stage;
        let taken = match (stage, packet) {
            (Stage::Introduced, Packet::LeaderInfo { epoch }) => self.accept_epoch(link, epoch),
            (Stage::Acknowledged { epoch }, Packet::Diff { through }) => self.begin_diff(epoch, through),
            (Stage::Acknowledged { epoch }, Packet::Truncate { through }) => self.truncate(epoch, through),
            (Stage::Acknowledged { epoch }, Packet::Snapshot { through }) => self.restore(epoch, through),
            (Stage::Synchronising { epoch }, Packet::NewLeader { epoch: new }) if epoch == new => {
                self.flush_synchronised(epoch);
                Ok(())
            }
            (Stage::Synchronised { epoch }, Packet::UpToDate) => {
                self.serve(link, epoch);
                Ok(())
            }
            (Stage::Serving { .. }, Packet::Ping { .. }) => {
                self.send(link, packet);
                Ok(())
            }
            // A learner that is not up to date yet must not respond, because its leader expects a different
            // packet.
            (_, Packet::Ping { .. }) => Ok(()),
            (_, Packet::Proposals(run)) if stage.is_synchronising() => self.log(run),
            (_, Packet::Commits(run)) if stage.is_synchronising() => self.learn_commit(run),
            (_, Packet::Informs(run)) if stage.is_synchronising() => {
                self.log(run).and_then(|()| self.learn_commit(run))
            }
            _ => Err(Reason::Unexpected),
        };
        if let Err(reason) = taken {
            self.leave(now, reason);
        }
    }

    fn accept_epoch(&mut self, link: Link, epoch: u32) -> Result<(), Reason> {
        if epoch == 0 || epoch > EPOCH_MAX {
            return Err(Reason::Unexpected);
        }
        if epoch < self.epochs.accepted {
            return Err(Reason::OldEpoch);
        }
        let mut current = None;
        if epoch > self.epochs.accepted {
            self.save_accepted(epoch);
            current = Some(self.epochs.current);
        }
        let mut last = self.history.last();
        if self.wants_snapshot {
            // Report an empty history, and do not count towards the quorum.
            (current, last) = (None, Zxid::ZERO);
        }
        self.set_stage(Stage::Acknowledged { epoch });
        self.send(link, Packet::AckEpoch { current, last });
        Ok(())
    }

    /// Handles DIFF, which means that this server's history is a prefix of the leader's.
    fn begin_diff(&mut self, epoch: u32, through: Zxid) -> Result<(), Reason> {
        if self.wants_snapshot {
            return Err(Reason::CannotTruncate);
        }
        self.synchronise_from(epoch, self.history.last().min(through));
        Ok(())
    }

    fn truncate(&mut self, epoch: u32, through: Zxid) -> Result<(), Reason> {
        // The start of an epoch stands for everything before it.
        let kept = self.history.at_or_before(through).filter(|&kept| kept == through || through.counter == 0);
        let Some(kept) = kept.filter(|&kept| kept >= self.committed && !self.wants_snapshot) else {
            self.wants_snapshot = true;
            return Err(Reason::CannotTruncate);
        };
        self.history.truncate_after(kept);
        self.renew_log();
        self.effects.push_back(Effect::Truncate { through: kept });
        self.synchronise_from(epoch, kept);
        Ok(())
    }

    fn restore(&mut self, epoch: u32, through: Zxid) -> Result<(), Reason> {
        if through.epoch > epoch {
            return Err(Reason::Unexpected);
        }
        self.history = History::empty_from(through);
        self.renew_log();
        self.committed = through;
        self.wants_snapshot = false;
        self.effects.push_back(Effect::Restore { through });
        self.synchronise_from(epoch, through);
        Ok(())
    }

    fn synchronise_from(&mut self, epoch: u32, committed: Zxid) {
        if let Role::Learning(learning) = &mut self.role {
            learning.committed = committed;
            learning.stage = Stage::Synchronising { epoch };
        }
    }

    /// Logs the leader's proposals in order, ignoring those already in the log (`zab/sync/6`).
    fn log(&mut self, run: Run) -> Result<(), Reason> {
        let last = self.history.last();
        // With an epoch later than the accepted one in its log, this server could not restart (`zab/log/3`).
        let is_later = run.epoch > self.epochs.accepted && self.rules().counter_limit();
        if !run.is_valid() || is_later {
            return Err(Reason::Unexpected);
        }
        if run.end() <= last {
            return Ok(());
        }
        let first = if run.epoch == last.epoch { run.first.max(last.counter + 1) } else { run.first };
        let run = Run { first, ..run };
        let stage = self.stage();
        if self.rules().sync_listed() {
            self.history.append(run).map_err(|_| Reason::Gap)?;
        } else {
            #[cfg(feature = "flaws")]
            self.history.append_unchecked(run, stage.is_some_and(Stage::serves));
        }
        self.effects.push_back(Effect::Append(run));
        let waits = self.rules().sync_flush() == SyncFlush::AtUpToDate && !stage.is_some_and(Stage::serves);
        if !waits && !matches!(stage, Some(Stage::Synchronising { .. })) {
            self.flush();
        }
        Ok(())
    }

    fn learn_commit(&mut self, run: Run) -> Result<(), Reason> {
        let through = run.end();
        if !run.is_valid() || through > self.history.last() {
            return Err(Reason::Gap);
        }
        let Role::Learning(learning) = &mut self.role else { return Ok(()) };
        learning.committed = learning.committed.max(through);
        if learning.stage.serves() {
            self.commit(through);
        }
        Ok(())
    }

    /// Handles NEWLEADER. The leader's initial history is complete, and must be on disk before it is
    /// acknowledged (`zab/sync/7`).
    fn flush_synchronised(&mut self, epoch: u32) {
        if self.rules().epoch_write() == EpochWrite::BeforeTransactions {
            self.save_current(epoch);
        }
        self.set_stage(Stage::Flushing { epoch, through: self.history.last() });
        if self.rules().sync_flush() != SyncFlush::AtUpToDate {
            self.flush();
        }
        self.acknowledge();
    }

    /// Acknowledges what is on disk: NEWLEADER once, then proposals.
    pub(super) fn acknowledge(&mut self) {
        let (rules, flushed) = (self.rules(), self.history.flushed());
        let Role::Learning(learning) = &mut self.role else { return };
        let Some(link) = learning.link else { return };
        if let Stage::Flushing { epoch, through } = learning.stage
            && (flushed >= through || rules.sync_flush() != SyncFlush::BeforeAck)
        {
            learning.stage = Stage::Synchronised { epoch };
            // Committed transactions no longer need an acknowledgement.
            learning.acked = learning.committed;
            if rules.epoch_write() != EpochWrite::AtUpToDate {
                self.save_current(epoch);
            }
            self.send(link, Packet::AckNewLeader { epoch });
        }
        self.acknowledge_proposals(link, flushed);
    }

    fn acknowledge_proposals(&mut self, link: Link, flushed: Zxid) {
        let counts = self.is_participant();
        let Role::Learning(learning) = &mut self.role else { return };
        if let Stage::Synchronised { epoch } | Stage::Serving { epoch } = learning.stage
            && counts
            && learning.acked < flushed
        {
            let runs = self.history.between(learning.acked, flushed).filter(|run| run.epoch >= epoch);
            self.effects.extend(runs.map(|run| Effect::Send { link, packet: Packet::Acks(run) }));
            learning.acked = flushed;
        }
    }

    /// Starts serving. The epoch is established, and this server has everything committed up to that point.
    fn serve(&mut self, link: Link, epoch: u32) {
        self.set_stage(Stage::Serving { epoch });
        if self.epochs.current != epoch {
            self.save_current(epoch);
        }
        self.establish_vote(epoch);
        let Role::Learning(learning) = &self.role else { return };
        let (leader, committed) = (learning.leader, learning.committed);
        self.commit(committed);
        self.send(link, Packet::AckNewLeader { epoch });
        self.effects.push_back(Effect::Follow { epoch, leader, link });
        self.flush();
    }

    fn stage(&self) -> Option<Stage> {
        match &self.role {
            Role::Learning(learning) => Some(learning.stage),
            _ => None,
        }
    }

    fn set_stage(&mut self, stage: Stage) {
        if let Role::Learning(learning) = &mut self.role {
            learning.stage = stage;
        }
    }
}
