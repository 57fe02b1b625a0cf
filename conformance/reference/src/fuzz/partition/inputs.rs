//! Generates random inputs from the controller, clients and other replicas.

use highwater_core::partition::{
    Acks, LeaderRecovery, PartitionError, PartitionFetch, PartitionState, Reader, Role,
};
use highwater_core::{EpochEnd, Extent, NodeId};

use super::{CheckResult, ME, Run, Step, ms};
use crate::oracle::{epoch_before, fetched};

impl Run<'_> {
    pub(super) fn act(&mut self) -> CheckResult {
        let (start, end, leads) = (self.model.log.start(), self.model.log.end(), self.model.leads());
        let acks = self.random.pick(&[Acks::All, Acks::All, Acks::All, Acks::Leader, Acks::None]);
        let deadline = self.model.now + ms(self.random.pick(&[300, 700, 5000]));
        let step = match self.random.below(50) {
            _ if self.model.brokers.is_empty() => Step::Brokers(self.other_brokers()),
            0 if self.random.one_in(3) => {
                self.crash();
                return Ok(());
            }
            0 if self.random.one_in(2) => Step::Unassign,
            0 => Step::BrokerEpoch(self.model.config.broker_epoch + 1),
            1 => Step::MinIsr(self.random.pick(&[1, 2, 3])),
            2 | 3 => Step::Brokers(self.other_brokers()),
            4 => Step::Flushed(self.random.between(start, end)),
            5 => Step::ForgetBefore(self.random.between(start, self.model.high_watermark + 1)),
            6..10 => Step::Metadata(self.metadata()),
            10..30 if matches!(self.model.role, Role::Unassigned | Role::Leaderless) => {
                Step::Metadata(self.metadata())
            }
            10..15 if leads => {
                let millis = self.random.pick(&[50, 100, 400, 500, 1000]);
                return self.wait(millis);
            }
            15..21 if leads || self.random.one_in(6) => {
                Step::Produce(acks, self.random.pick(&[1, 2]), deadline)
            }
            21 if start < end => {
                let base = self.random.between(start, end - 1);
                Step::Repeat(acks, base, self.random.between(base + 1, end), deadline)
            }
            22 if !self.model.waiting.is_empty() => Step::Forget(self.random.pick(&self.model.waiting).0),
            23 | 24 if leads => Step::FollowedUntil(self.random.pick(&self.replicas), self.model.now),
            25..31
                if !self.proposed.is_empty()
                    && (self.model.leader.proposal.is_some() || self.random.one_in(6)) =>
            {
                self.altered()
            }
            31..36 => return self.fetch(),
            _ if !self.positions.is_empty() && (!leads || self.random.one_in(20)) => self.fetched(),
            _ => return self.fetch(),
        };
        self.step(&step)
    }

    fn other_brokers(&mut self) -> Vec<(NodeId, i64, bool)> {
        let mut brokers = Vec::new();
        for id in (2..=4).rev().map(NodeId) {
            let epoch =
                self.model.brokers.get(&id).map_or(0, |known| known.epoch) + i64::from(self.random.one_in(5));
            if id.0 == 4 || !self.random.one_in(10) {
                brokers.push((id, epoch, !self.random.one_in(6)));
            }
        }
        brokers
    }

    fn metadata(&mut self) -> PartitionState {
        let mut state = PartitionState { replicas: self.replicas.clone(), ..self.model.state.clone() };
        state.partition_epoch = (state.partition_epoch + self.random.pick(&[-1, 0, 1, 1, 1, 1, 1, 2])).max(0);
        state.isr = self.random.most_of(&self.replicas);
        if self.model.role == Role::Unassigned || self.random.one_in(2) {
            let step = self.random.pick(&[-1, 1, 1, 1, 1, 1, 2]);
            // A log is never ahead of the first metadata that its process receives.
            state.leader_epoch = if self.model.state.leader_epoch < 0 {
                self.model.log.last_epoch() + 1
            } else {
                state.leader_epoch + step
            };
            let any = Some(self.random.pick(&self.replicas));
            state.leader = self.random.pick(&[Some(ME), Some(ME), any, any, any, any, None]);
            state.recovery = LeaderRecovery::Recovered;
            if self.random.one_in(8) {
                (state.recovery, state.isr) = (LeaderRecovery::Recovering, Vec::new());
            }
        } else {
            state.recovery = LeaderRecovery::Recovered;
        }
        if self.random.one_in(25) && state.leader != Some(ME) {
            state.replicas.retain(|id| *id != ME);
        }
        state.isr.extend(state.leader.filter(|leader| !state.isr.contains(leader)));
        state
    }

    fn fetch(&mut self) -> CheckResult {
        let id = NodeId(self.random.between(2, self.replicas.len() as i64 + 1) as i32);
        let id = if self.random.one_in(4) || self.replicas.contains(&id) { id } else { NodeId(2) };
        let known =
            self.model.brokers.get(&id).map_or(0, |known| known.epoch) + i64::from(self.random.slip(14));
        let reader = match self.random.below(if self.model.leads() { 14 } else { 5 }) {
            0 | 1 => Reader::Consumer,
            2 => Reader::Debug,
            3 => Reader::Replica { id, broker_epoch: -1 },
            _ => Reader::Replica { id, broker_epoch: known },
        };
        let (start, end) = (self.model.log.start(), self.model.log.end());
        let any = self.random.between(start - 1, end + 1);
        let earlier = self.model.leader.followers.get(&id).map_or(end, |follower| follower.leader_end);
        let offset =
            self.random.pick(&[end, end, end, earlier, earlier, self.model.high_watermark, any, any]);
        let mut fetch = PartitionFetch {
            leader_epoch: self.model.state.leader_epoch + self.random.slip(12),
            offset,
            last_epoch: epoch_before(&self.model.log, offset) + self.random.slip(6),
        };
        match self.random.below(20) {
            0 => fetch.leader_epoch = -1,
            1 | 2 => fetch.last_epoch = -1,
            3 => fetch.last_epoch = self.model.state.leader_epoch + self.random.pick(&[0, 1]),
            _ => {}
        }
        self.step(&Step::Fetch(reader, fetch))?;
        let may_wait = self.model.role != Role::Unassigned
            && (self.model.leads() || !matches!(reader, Reader::Replica { .. }));
        if may_wait && offset >= start && self.model.waiting.len() < 4 && self.random.one_in(4) {
            self.step(&Step::Wait(reader, fetch))?;
        }
        Ok(())
    }

    fn altered(&mut self) -> Step {
        let request = match &self.model.leader.proposal {
            Some(open) if !self.random.one_in(6) => open.clone(),
            _ => self.random.pick(&self.proposed),
        };
        let mut granted = PartitionState {
            isr: request.isr.iter().map(|(id, _)| *id).collect(),
            leader: Some(ME),
            leader_epoch: request.leader_epoch + self.random.slip(12),
            partition_epoch: request.partition_epoch + self.random.pick(&[-1, 0, 1, 1, 1, 1, 1, 1]),
            recovery: request.recovery,
            ..self.model.state.clone()
        };
        if self.random.one_in(2) {
            // As on the wire.
            granted.replicas.clear();
        }
        let errors = [
            PartitionError::IneligibleReplica,
            PartitionError::IneligibleReplica,
            PartitionError::InvalidUpdateVersion,
            PartitionError::FencedLeaderEpoch,
            PartitionError::NewLeaderElected,
            PartitionError::InvalidRequest,
            PartitionError::UnknownTopicId,
            PartitionError::UnknownTopicOrPartition,
            PartitionError::NotController,
            PartitionError::StaleBrokerEpoch,
        ];
        let error = Some(Err(self.random.pick(&errors)));
        let is_granted = self.random.one_in(2);
        let result =
            if is_granted { Some(Ok(granted)) } else { self.random.pick(&[None, error.clone(), error]) };
        Step::Altered(request, result)
    }

    fn fetched(&mut self) -> Step {
        let count = self.positions.len();
        let place = if self.random.one_in(8) { self.random.below(count) } else { count - 1 };
        let (mut leader, mut request) = self.positions[place];
        leader.0 += self.random.slip(20);
        request.last_epoch += self.random.slip(20);
        let (start, end) = (self.model.log.start(), request.offset);
        let leader_epoch = request.leader_epoch + self.random.slip(16);
        let high_watermark = self.random.between(self.model.high_watermark - 1, end + 4);
        let log_start = self.random.pick(&[0, start, start, start, start + 1, end + 1]);
        let mut answer = fetched(leader_epoch, high_watermark, log_start);
        let epoch = request.last_epoch - self.random.pick(&[0, 0, 1, 2]);
        let theirs = EpochEnd { epoch, end: self.random.between(start - 1, end + 1) };
        match self.random.below(12) {
            0 => answer.error = Some(PartitionError::NotLeaderOrFollower),
            1 => {
                answer.error = Some(PartitionError::OffsetOutOfRange);
                answer.log_start = self.random.pick(&[0, end, end + 1]);
                answer.diverging = self.random.one_in(2).then_some(theirs);
            }
            2..5 => answer.diverging = Some(theirs),
            _ => {
                let (mut base, mut epoch) = (end, request.last_epoch.max(0));
                for _ in 0..self.random.below(3) {
                    epoch = self.random.pick(&[epoch, request.leader_epoch]) + self.random.slip(12);
                    base += i64::from(self.random.slip(8));
                    let end = base + self.random.between(1, 2);
                    answer.records.push(Extent { epoch, base, end });
                    base = end;
                }
            }
        }
        Step::Fetched(leader, request, answer)
    }
}
