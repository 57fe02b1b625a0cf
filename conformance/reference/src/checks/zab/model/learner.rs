//! A follower or observer in the model.

use highwater_core::zab::{self, Effect, Link, Packet, RoleName};
use highwater_core::{Instant, ServerId, Zxid};

use super::log::{Log, end_of, single, zxids};
use super::{Cause, INIT_LIMIT, Model, OBSERVER, Role, SYNC_LIMIT};

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Stage {
    Connecting,
    Introduced,
    Acknowledged,
    Synchronising,
    /// It has received NEWLEADER and is flushing.
    Flushing,
    Synchronised,
    Serving,
}

#[derive(Clone, Copy)]
pub(crate) struct Learning {
    pub(crate) leader: ServerId,
    pub(crate) link: Option<Link>,
    pub(crate) stage: Stage,
    pub(crate) epoch: u32,
    pub(super) deadline: Instant,
    /// When its connection was refused. Cleared when it retries.
    pub(super) refused_at: Option<Instant>,
    /// What its leader has committed, its log end at NEWLEADER, and what no longer needs an acknowledgement.
    commit: Zxid,
    initial: Zxid,
    acked: Zxid,
}

impl Model {
    pub(super) fn learn(&mut self, leader: ServerId) {
        self.role = Role::Learning(Learning {
            leader,
            link: None,
            stage: Stage::Connecting,
            epoch: 0,
            deadline: self.now + INIT_LIMIT,
            refused_at: None,
            commit: Zxid::ZERO,
            initial: Zxid::ZERO,
            acked: Zxid::ZERO,
        });
        self.expect(Cause::ElectionEnded, Effect::Connect { to: leader });
    }

    pub(super) fn connected(&mut self, link: Link, to: ServerId) {
        match &mut self.role {
            Role::Learning(it) if it.leader == to && it.stage == Stage::Connecting => {
                (it.link, it.stage, it.refused_at, it.deadline) =
                    (Some(link), Stage::Introduced, None, self.now + INIT_LIMIT);
                let (from, accepted) = (self.config.me, self.epochs.accepted);
                self.send(
                    Cause::Connected,
                    link,
                    Packet::LearnerInfo { from, observer: from == OBSERVER, accepted },
                );
            }
            _ => self.close(link),
        }
    }

    /// Handles a refused connection. The learner may retry or give up.
    pub(super) fn refused(&mut self, to: ServerId) {
        if let Role::Learning(it) = &mut self.role
            && it.leader == to
            && it.stage == Stage::Connecting
        {
            it.refused_at.get_or_insert(self.now);
            if self.core_role != RoleName::Joining {
                self.look();
            }
        }
    }

    pub(super) fn lose_leader(&mut self) {
        if let Role::Learning(learning) = &mut self.role {
            learning.link = None;
        }
        self.look();
    }

    pub(super) fn hear_leader(&mut self, link: Link, packet: Option<Packet>) {
        let Role::Learning(mut it) = self.role else { return };
        it.deadline = self.now + if it.stage == Stage::Serving { SYNC_LIMIT } else { INIT_LIMIT };
        let is_taken = packet.is_none_or(|packet| self.follow(&mut it, link, packet).is_some());
        self.role = Role::Learning(it);
        if is_taken { self.acknowledge() } else { self.look() }
    }

    /// Handles a packet from the leader. Returns `None` if the learner must leave.
    fn follow(&mut self, it: &mut Learning, link: Link, packet: Packet) -> Option<()> {
        let gets_records = it.stage >= Stage::Synchronising;
        match (it.stage, packet) {
            (Stage::Introduced, Packet::LeaderInfo { epoch })
                if (self.epochs.accepted.max(1)..1 << 31).contains(&epoch) =>
            {
                let current = (epoch > self.epochs.accepted).then_some(self.epochs.current);
                if current.is_some() {
                    self.accept(epoch, Cause::LeaderInfo);
                }
                let (current, last) =
                    if self.needs_snapshot { (None, Zxid::ZERO) } else { (current, self.log.last()) };
                self.send(Cause::LeaderInfo, link, Packet::AckEpoch { current, last });
                (it.stage, it.epoch) = (Stage::Acknowledged, epoch);
            }
            (Stage::Acknowledged, Packet::Diff { through }) if !self.needs_snapshot => {
                (it.stage, it.commit) = (Stage::Synchronising, through.min(self.log.last()));
            }
            (Stage::Acknowledged, Packet::Truncate { through }) => {
                // The zxid that begins an epoch stands for everything before it.
                let is_sound =
                    |kept: &Zxid| (*kept == through || through.counter == 0) && *kept >= self.committed;
                let kept = self.log.at_or_before(through).filter(is_sound).filter(|_| !self.needs_snapshot);
                self.needs_snapshot = kept.is_none();
                let through = kept?;
                self.log.entries.retain(|zxid| *zxid <= through);
                self.log.flushed = self.log.flushed.min(through);
                self.stale_flush = self.flush.take().or(self.stale_flush);
                self.expect(Cause::Truncation, Effect::Truncate { through });
                (it.stage, it.commit) = (Stage::Synchronising, through);
            }
            (Stage::Acknowledged, Packet::Snapshot { through }) if through.epoch <= it.epoch => {
                self.log = Log { base: through, entries: Vec::new(), flushed: through };
                (self.committed, self.needs_snapshot) = (through, false);
                self.stale_flush = self.flush.take().or(self.stale_flush);
                self.expect(Cause::Synchronisation, Effect::Restore { through });
                (it.stage, it.commit) = (Stage::Synchronising, through);
            }
            (Stage::Synchronising, Packet::NewLeader { epoch }) if epoch == it.epoch => {
                (it.stage, it.initial) = (Stage::Flushing, self.log.last());
            }
            (Stage::Synchronised, Packet::UpToDate) => {
                let (epoch, leader) = (it.epoch, it.leader);
                (it.stage, self.committed) = (Stage::Serving, self.committed.max(it.commit));
                self.elected = self.elected.map(|vote| zab::Vote { epoch, ..vote });
                self.send(Cause::UpToDate, link, Packet::AckNewLeader { epoch });
                self.expect_once_delivered(
                    Cause::UpToDate,
                    Effect::Follow { epoch, leader, link },
                    self.committed,
                );
            }
            (Stage::Serving, Packet::Ping { .. }) => self.send(Cause::Ping, link, packet),
            (_, Packet::Ping { .. }) => {}
            (_, Packet::Proposals(run)) if gets_records => self.log_proposals(run)?,
            (_, Packet::Commits(run) | Packet::Informs(run)) if gets_records => {
                if matches!(packet, Packet::Informs(_)) {
                    self.log_proposals(run)?;
                }
                let through = end_of(run).filter(|end| *end <= self.log.last())?;
                it.commit = it.commit.max(through);
                if it.stage == Stage::Serving {
                    self.committed = self.committed.max(through);
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn log_proposals(&mut self, run: zab::Run) -> Option<()> {
        end_of(run).filter(|end| end.epoch <= self.epochs.accepted)?;
        let last = self.log.last();
        for zxid in zxids(run).filter(|zxid| *zxid > last) {
            self.log.is_next(zxid).then_some(())?;
            self.log.entries.push(zxid);
            self.expect(Cause::ProposalReceived, Effect::Append(single(zxid)));
        }
        Some(())
    }

    /// Acknowledges what is on disk: NEWLEADER once, then proposals.
    pub(super) fn acknowledge(&mut self) {
        let Role::Learning(mut it @ Learning { link: Some(link), epoch, .. }) = self.role else { return };
        if it.stage == Stage::Flushing && self.log.flushed >= it.initial {
            (it.stage, it.acked) = (Stage::Synchronised, it.commit);
            self.enter(epoch, Cause::NewLeader);
            self.send(Cause::HistoryFlushed, link, Packet::AckNewLeader { epoch });
        }
        if it.stage >= Stage::Synchronised && self.config.me != OBSERVER {
            for zxid in
                self.log.between(it.acked, self.log.flushed).into_iter().filter(|zxid| zxid.epoch >= epoch)
            {
                self.send(Cause::ProposalReceived, link, Packet::Acks(single(zxid)));
            }
            it.acked = it.acked.max(self.log.flushed);
        }
        self.role = Role::Learning(it);
    }
}
