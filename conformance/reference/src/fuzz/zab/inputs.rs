//! Generates random inputs from the rest of an ensemble, mostly the next step of the protocol.

use highwater_core::zab::{self, Input, Link, Notification, Packet, RoleName, ServerState, Vote};
use highwater_core::{ServerId, Zxid};

use super::{CheckResult, Run};
use crate::checks::zab::model::{
    Learning, NON_MEMBER, OBSERVER, Phase, Progress, Role, Stage, Step, end_of, single,
};

impl Run<'_> {
    pub(super) fn act(&mut self) -> CheckResult {
        let input = match (self.random.below(60), &self.model.role) {
            (0, _) if self.random.one_in(2) => return self.restart(),
            (0, _) => Input::Resign,
            // A snapshot stands in for a flush, which a handshake need not notice.
            (1, _)
                if !matches!(self.model.role_name(), RoleName::Joining | RoleName::Elected)
                    || self.model.flush.is_none() && self.model.log.flushed == self.model.log.last() =>
            {
                let zxid = self.random.pick(&[&self.model.log.entries[..], &[self.model.log.base]].concat());
                let step = self.random.pick(&[Step::ForgetThrough(zxid), Step::SendLogFrom(zxid)]);
                return self.step(step);
            }
            (2..6, _) => {
                let millis = self.random.pick(&[20, 40, 40, 100, 100, 150, 250, 700]);
                return self.wait(millis);
            }
            (6..9, _) if self.random.one_in(2) && self.model.stale_flush.is_some() => {
                let step = self.model.stale_flush.take().map_or(Step::Time, Step::StaleFlush);
                return self.step(step);
            }
            (6..13, _) if self.model.flush.is_some() && self.random.one_in(2) => {
                self.model.flush.unwrap_or(Input::Resign)
            }
            (29, Role::Leading(it)) if it.phase == Phase::Broadcast && self.random.one_in(2) => {
                return self.idle();
            }
            (13, _) => self.stray(),
            (14, Role::Learning(it)) if it.stage < Stage::Serving => self.stray(),
            (14..16, _) => self.notify(),
            (16..20, Role::Looking(_)) => self.introduce(),
            (20, Role::Looking(_)) => Input::Unreachable { server: self.server() },
            (_, Role::Looking(_)) => self.notify(),
            (_, &Role::Learning(learning)) => self.as_leader(&learning),
            (16..26, Role::Leading(it)) if it.phase == Phase::Broadcast => {
                let count = self.random.pick(&[1, 1, 2]);
                return self.step(Step::Append(count));
            }
            (26..29, Role::Leading(_)) => Input::Sync { token: self.random.steps as u64 },
            (_, Role::Leading(_)) => self.as_learner(),
        };
        // A learner never acknowledges a zxid that falls between two of its leader's transactions.
        if let Input::Packet { packet: Packet::Acks(run), .. } = input
            && end_of(run).is_some_and(|end| {
                self.model.log.at_or_before(end).is_some_and(|it| it != end && it != self.model.log.last())
            })
        {
            return Ok(());
        }
        self.step(Step::Input(input))
    }

    /// Lets time pass while learners only answer pings.
    fn idle(&mut self) -> CheckResult {
        for _ in 0..5 {
            self.wait(200)?;
            for link in self.model.open_links() {
                self.step(Step::Input(Input::Heard { link }))?;
            }
        }
        Ok(())
    }

    /// A random server, usually a voter.
    fn server(&mut self) -> ServerId {
        match self.random.below(20) {
            0 => NON_MEMBER,
            1..4 => OBSERVER,
            _ => self.random.pick(&self.model.config.participants),
        }
    }

    fn new_link(&mut self) -> Link {
        self.links += 1;
        Link(self.links)
    }

    /// A random zxid from the log, or adjacent to one.
    fn zxid(&mut self) -> Zxid {
        let (last, any) = (
            self.model.log.last(),
            self.random.pick(&[&self.model.log.entries[..], &[self.model.log.base]].concat()),
        );
        let zxid = self.random.pick(&[last, last, self.model.committed, any, any]);
        match self.random.below(12) {
            0 => Zxid::ZERO,
            1 => Zxid { epoch: zxid.epoch + self.random.pick(&[0, 1]), counter: 0 },
            2 => Zxid { epoch: zxid.epoch + 1, counter: 1 },
            3 | 4 => Zxid { counter: zxid.counter + 1, ..zxid },
            _ => zxid,
        }
    }

    fn near(&mut self, number: u32, times: usize) -> u32 {
        number.saturating_add_signed(self.random.slip(times))
    }

    fn notify(&mut self) -> Input {
        let from = self.server();
        let mut vote =
            Vote { epoch: self.near(self.model.epochs.current, 3), zxid: self.zxid(), leader: self.server() };
        if let Some(own) = self.model.notification().vote.filter(|_| !self.random.one_in(4)) {
            let (other_log, other_epoch) =
                (Vote { zxid: vote.zxid, ..own }, Vote { epoch: vote.epoch, ..own });
            vote = self.random.pick(&[own, own, own, own, other_log, other_epoch]);
        }
        let mut state = ServerState::Looking;
        // Servers that already have a leader must come in bursts, or they would never form a quorum.
        if self.random.one_in(if self.model.round.is_multiple_of(3) { 2 } else { 10 }) {
            if self.random.one_in(2) {
                (vote.leader, vote.epoch) =
                    (self.model.config.participants[0], self.near(self.model.epochs.current, 6));
            }
            let fitting = if from == vote.leader { ServerState::Leading } else { ServerState::Following };
            let any =
                self.random.pick(&[ServerState::Leading, ServerState::Following, ServerState::Observing]);
            state = if self.random.one_in(6) { any } else { fitting };
        }
        if self.random.one_in(40) {
            vote.zxid = Zxid::from(-1);
        }
        let slip = self.random.slip(if state == ServerState::Looking { 6 } else { 2 });
        let (round, vote) = (
            self.model.round.saturating_add_signed(slip.into()),
            Some(vote).filter(|_| !self.random.one_in(30)),
        );
        Input::Notification { from, notification: Notification { state, vote, round } }
    }

    fn introduce(&mut self) -> Input {
        let from = self.server();
        let accepted =
            if self.random.one_in(30) { i32::MAX as u32 } else { self.near(self.model.epochs.accepted, 8) };
        let observer = (from == OBSERVER) != self.random.one_in(10);
        Input::Packet { link: self.new_link(), packet: Packet::LearnerInfo { from, observer, accepted } }
    }

    /// An arbitrary input on an arbitrary link.
    fn stray(&mut self) -> Input {
        let links = [self.model.open_links(), vec![Link(0)]].concat();
        let (link, to, epoch, zxid) =
            (self.random.pick(&links), self.server(), self.model.epochs.accepted, self.zxid());
        let run = single(zxid);
        let packets = [
            Packet::LeaderInfo { epoch },
            Packet::AckEpoch { current: None, last: zxid },
            Packet::Diff { through: zxid },
            Packet::Truncate { through: zxid },
            Packet::Proposals(run),
            Packet::Commits(run),
            Packet::Informs(run),
            Packet::NewLeader { epoch },
            Packet::AckNewLeader { epoch },
            Packet::Acks(run),
            Packet::UpToDate,
            Packet::Ping { last: zxid },
            Packet::LearnerInfo { from: to, observer: false, accepted: epoch },
        ];
        match self.random.below(10) {
            0 => Input::Connected { link: self.new_link(), to },
            1 => Input::Refused { to },
            2 => Input::Broken { link },
            3 => Input::Unreachable { server: to },
            4 => self.introduce(),
            _ if link == Link(0) => {
                Input::Packet { link: self.new_link(), packet: self.random.pick(&packets) }
            }
            _ => Input::Packet { link, packet: self.random.pick(&packets) },
        }
    }

    /// Usually the transactions that follow `zxid` in `epoch`.
    fn run_after(&mut self, zxid: Zxid, epoch: u32) -> zab::Run {
        let epoch = self.near(epoch, 24);
        let first = self.near(if zxid.epoch == epoch { zxid.counter + 1 } else { 1 }, 12);
        zab::Run {
            epoch,
            first,
            last: self.near(first, 3).max(first.saturating_sub(self.random.one_in(8).into())),
        }
    }

    fn as_leader(&mut self, learning: &Learning) -> Input {
        let Some(link) = learning.link else {
            let to = if self.random.one_in(10) { self.server() } else { learning.leader };
            return if self.random.one_in(4) {
                Input::Refused { to }
            } else {
                Input::Connected { link: self.new_link(), to }
            };
        };
        let (epoch, last, accepted) = (learning.epoch, self.model.log.last(), self.model.epochs.accepted);
        let packet = match (learning.stage, self.random.below(12)) {
            (_, 0) if self.random.one_in(2) => return Input::Heard { link },
            (_, 0) => Packet::Ping { last },
            (Stage::Introduced, 1) => {
                Packet::LeaderInfo { epoch: self.random.pick(&[0, accepted.saturating_sub(1), 1 << 31]) }
            }
            (Stage::Introduced, _) => {
                Packet::LeaderInfo { epoch: accepted + self.random.pick(&[0, 1, 1, 2]) }
            }
            (Stage::Acknowledged, 1..5) => Packet::Diff { through: self.zxid() },
            (Stage::Acknowledged, 5..9) => Packet::Truncate { through: self.zxid() },
            (Stage::Acknowledged, _) => {
                let later = Zxid { epoch: self.near(epoch, 2), counter: 2 };
                let any = self.zxid();
                Packet::Snapshot { through: self.random.pick(&[later, any]).max(self.model.committed) }
            }
            (Stage::Synchronising, 1..5) => Packet::NewLeader { epoch: self.near(epoch, 12) },
            (Stage::Synchronised, 1..6) => Packet::UpToDate,
            (Stage::Flushing, 1..6) if self.model.flush.is_some() => {
                return self.model.flush.unwrap_or(Input::Resign);
            }
            (Stage::Serving, 1) => return self.random.pick(&[Input::Broken { link }, Input::Heard { link }]),
            (_, 1..9) => {
                let older = learning.stage == Stage::Synchronising && self.random.one_in(2);
                let run = self.run_after(last, if older { last.epoch } else { epoch });
                if self.random.one_in(5) { Packet::Informs(run) } else { Packet::Proposals(run) }
            }
            _ => {
                let end = self
                    .random
                    .pick(&[&self.model.log.between(self.model.committed, last)[..], &[last]].concat());
                let last = self.near(end.counter, 12);
                Packet::Commits(zab::Run { epoch: end.epoch, first: self.near(last, 16), last })
            }
        };
        Input::Packet { link, packet }
    }

    fn as_learner(&mut self) -> Input {
        let Role::Leading(it) = &self.model.role else { return Input::Resign };
        let (epoch, phase, learners) =
            (it.epoch, it.phase, it.learners.values().copied().collect::<Vec<_>>());
        let is_complete = learners.len() >= self.model.config.participants.len() - 1;
        if learners.is_empty() || self.random.one_in(if is_complete { 14 } else { 3 }) {
            return self.introduce();
        }
        let (learner, last) = (self.random.pick(&learners), self.model.log.last());
        let packet = match (learner.progress, self.random.below(24)) {
            (_, 0) => return Input::Broken { link: learner.link },
            (_, 1) => return Input::Heard { link: learner.link },
            (Progress::SentLeaderInfo, _) => {
                let current =
                    Some(self.near(self.model.epochs.current, 6)).filter(|_| !self.random.one_in(8));
                Packet::AckEpoch { current, last: self.zxid() }
            }
            (Progress::Synchronising, 2..20) | (Progress::Serving, 2) => {
                Packet::AckNewLeader { epoch: self.near(epoch, 16) }
            }

            (Progress::Serving, 3..20) if learner.has < last && phase == Phase::Broadcast => {
                Packet::Acks(self.run_after(learner.has, epoch))
            }
            (Progress::Synchronised, 2) => Packet::Acks(single(last)),
            _ => Packet::Ping { last },
        };
        Input::Packet { link: learner.link, packet }
    }
}
