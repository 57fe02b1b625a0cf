//! Generates random inputs from the rest of the quorum and from the driver.

use highwater_core::quorum::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, EpochResponse, FetchRequest, FetchResponse,
    FetchSnapshotRequest, FetchSnapshotResponse, Input, QuorumError, ReplicaKey, Request, Response, RoleName,
    SnapshotId, Timer, VoteRequest, VoteResponse,
};
use highwater_core::{Epoch, EpochEnd, Extent, NodeId, Offset};

use super::{CheckResult, Run, Step, key};
use crate::oracle::{epoch_before, fetch_response};

impl Run<'_> {
    pub(super) fn act(&mut self) -> CheckResult {
        let leads = self.model.role == RoleName::Leader;
        let input = match self.random.below(40) {
            0 if self.random.one_in(2) => return self.crash(),
            0 => Input::Resign,
            1 | 2 if self.random.one_in(2) => {
                let timers = [Timer::Election, Timer::Fetch];
                let due = timers
                    .into_iter()
                    .find_map(|timer| self.core.deadline_of(timer))
                    .unwrap_or(self.model.now);
                return self.wait(due.since(self.model.now).as_millis() as u64 + 1);
            }
            1..5 => {
                let millis = self.random.pick(&[1, 30, 200, 500, 900, 2100]);
                return self.wait(millis);
            }
            5..10 if !self.model.is_flushed() || self.model.flush.is_some() => {
                let any = self.random.between(self.model.log.flushed(), self.model.log.end());
                Input::Flushed { through: self.model.flush.filter(|_| !self.random.one_in(6)).unwrap_or(any) }
            }
            10 => {
                let end = self.model.committed + self.random.between(-1, 1);
                let own = SnapshotId { end, epoch: epoch_before(&self.model.log, end) + self.random.slip(8) };
                Input::Snapshot(own)
            }
            11 => {
                let start = self.random.between(self.model.log.start(), self.model.log.end() + 1);
                return self.step(&Step::ForgetBefore(start));
            }
            12..16 if self.model.in_role.complete.is_some() => {
                Input::Snapshot(self.model.in_role.complete.unwrap_or(SnapshotId { end: 0, epoch: 0 }))
            }
            12..16 if leads || self.random.one_in(8) => {
                let step =
                    Step::Append(self.model.election.epoch + self.random.slip(10), self.random.pick(&[1, 2]));
                return self.step(&step);
            }
            16 if leads && self.random.one_in(3) => return self.idle(),
            16..19
                if self.model.in_role.answered_at > self.model.in_role.since
                    || self.model.in_role.heard == Some(true) =>
            {
                self.pre_vote()
            }
            16..20 => self.request(false),
            20..36 if leads => self.request(true),
            _ if self.sent.is_empty() => self.request(false),
            _ => self.answer(),
        };
        self.step(&Step::Input(input))
    }

    /// For a long time, one fixed subset of the voters fetches and the others do not.
    fn idle(&mut self) -> CheckResult {
        let voters = self.random.most_of(&self.model.others);
        for _ in 0..5 {
            self.wait(1400)?;
            for voter in &voters {
                let request = self.fetch_by(key(voter.0), self.model.election.epoch);
                self.step(&Step::Input(Input::Request { token: self.random.steps as u64, request }))?;
            }
        }
        Ok(())
    }

    /// A pre-vote request that may be refused only because of a responsive leader.
    fn pre_vote(&mut self) -> Input {
        let (epoch, candidate, voter) = (self.model.election.epoch, self.sender(), self.model.config.me);
        let (last_epoch, last_offset) = (self.model.log.last_epoch(), self.model.log.end());
        let vote = VoteRequest { epoch, candidate, voter, last_epoch, last_offset, pre_vote: true };
        Input::Request { token: self.random.steps as u64, request: Request::Vote(vote) }
    }

    /// Usually another voter. Rarely an outsider, or a voter on another disk.
    fn sender(&mut self) -> ReplicaKey {
        if self.model.others.is_empty() || self.random.one_in(20) {
            return key(8);
        }
        let voter = key(self.random.pick(&self.model.others).0);
        if self.random.one_in(20) { ReplicaKey { directory: key(8).directory, ..voter } } else { voter }
    }

    fn alleged_leader(&mut self, epoch: Epoch) -> NodeId {
        match self.model.election.leader.filter(|_| epoch == self.model.election.epoch) {
            _ if self.random.one_in(20) => self.model.me(),
            Some(known) if !self.random.one_in(5) => known,
            _ => self.sender().id,
        }
    }

    fn request(&mut self, is_fetch: bool) -> Input {
        let from = self.sender();
        let me = self.model.config.me;
        let voter = if self.random.one_in(16) { ReplicaKey { id: me.id, ..key(7) } } else { me };
        let voter = if self.random.one_in(40) { ReplicaKey { id: NodeId(7), ..voter } } else { voter };
        let mut epoch = self.model.election.epoch + self.random.pick(&[-1, 0, 0, 0, 0, 0, 1, 2]);
        let request = match if is_fetch { 9 } else { self.random.below(10) } {
            0..5 => Request::Vote(VoteRequest {
                epoch,
                candidate: from,
                voter,
                last_epoch: self.model.log.last_epoch() + self.random.slip(3),
                last_offset: self.model.log.end() + i64::from(self.random.slip(3)),
                pre_vote: self.random.one_in(2),
            }),
            5..7 => {
                let leader = self.alleged_leader(epoch);
                Request::BeginQuorumEpoch(BeginQuorumEpochRequest { epoch, leader, voter })
            }
            7 => {
                let (leader, mut successors) = (self.alleged_leader(epoch), self.model.others.clone());
                successors.insert(self.random.below(successors.len() + 1), me.id);
                let successors = self.random.most_of(&successors);
                Request::EndQuorumEpoch(EndQuorumEpochRequest { epoch, leader, successors })
            }
            _ => {
                epoch = self.model.election.epoch + self.random.slip(12);
                self.fetch_by(from, epoch)
            }
        };
        Input::Request { token: self.random.steps as u64, request }
    }

    fn fetch_by(&mut self, replica: ReplicaKey, epoch: Epoch) -> Request {
        if self.random.one_in(10) {
            let mut snapshot = self.model.snapshot.unwrap_or(SnapshotId { end: 1, epoch });
            snapshot.end += i64::from(self.random.slip(4));
            let position = self.random.pick(&[0, 1]);
            return Request::FetchSnapshot(FetchSnapshotRequest { replica, epoch, snapshot, position });
        }
        let (start, end) = (self.model.log.start(), self.model.log.end());
        let anywhere = self.random.between(start - 1, end + 1);
        let offset = self.random.pick(&[end, end, end, end - 1, self.model.in_role.start, start, anywhere]);
        let last_epoch = epoch_before(&self.model.log, offset) + self.random.slip(5);
        Request::Fetch(FetchRequest {
            replica,
            epoch,
            offset,
            last_epoch: if self.random.one_in(30) { self.random.pick(&[-2, -1]) } else { last_epoch },
            high_watermark: (!self.random.one_in(6)).then_some(self.model.committed),
            max_wait_ms: self.random.pick(&[0, 100, 600]),
        })
    }

    /// A response to one of its latest requests, which may already have been answered.
    fn answer(&mut self) -> Input {
        let recent =
            self.random.pick(&[1, 1, 1, self.model.others.len().max(1), self.model.others.len().max(1), 8]);
        let place = self.sent.len() - 1 - self.random.below(recent.min(self.sent.len()));
        let (mut from, mut request) = self.sent[place].clone();
        if self.random.one_in(20) {
            from = self.sender().id;
        }
        if self.random.one_in(10) {
            match &mut request {
                Request::Fetch(fetch) if self.random.one_in(2) => fetch.last_epoch -= 1,
                Request::Fetch(FetchRequest { epoch, .. })
                | Request::FetchSnapshot(FetchSnapshotRequest { epoch, .. }) => *epoch -= 1,
                Request::Vote(vote) => vote.pre_vote ^= true,
                _ => {}
            }
        }
        if self.random.one_in(12) && self.model.in_role.complete.is_none() {
            return Input::Failed { to: from, request };
        }
        let request_epoch = match &request {
            Request::Vote(it) => it.epoch,
            Request::BeginQuorumEpoch(it) => it.epoch,
            Request::EndQuorumEpoch(it) => it.epoch,
            Request::Fetch(it) => it.epoch,
            Request::FetchSnapshot(it) => it.epoch,
        };
        let epoch = match self.random.below(30) {
            0 => request_epoch + 1,
            1 if !matches!(request, Request::Vote(VoteRequest { pre_vote: true, .. })) => request_epoch - 1,
            2..5 => self.model.election.epoch,
            _ => request_epoch,
        };
        let errors = [
            QuorumError::NotLeaderOrFollower,
            QuorumError::NotLeaderOrFollower,
            QuorumError::RequestTimedOut,
            QuorumError::FencedLeaderEpoch,
        ];
        let error = self.random.one_in(10).then(|| self.random.pick(&errors));
        let mut leader = self.random.one_in(8).then(|| self.alleged_leader(epoch));
        let response = match &request {
            Request::Vote(_) => {
                Response::Vote(VoteResponse { error, epoch, leader, granted: !self.random.one_in(5) })
            }
            Request::BeginQuorumEpoch(_) => {
                Response::BeginQuorumEpoch(EpochResponse { error, epoch, leader })
            }
            Request::EndQuorumEpoch(_) => Response::EndQuorumEpoch(EpochResponse { error, epoch, leader }),
            Request::Fetch(fetch) => {
                leader = leader.or(Some(from).filter(|_| error.is_none() && self.random.one_in(3)));
                Response::Fetch(FetchResponse { error, leader, ..self.records_for(fetch, epoch) })
            }
            Request::FetchSnapshot(part) => {
                let (mut snapshot, mut position, length) =
                    (part.snapshot, part.position, self.random.below(3));
                snapshot.end += i64::from(self.random.slip(12));
                position += u64::from(self.random.one_in(12));
                let length = length as u64;
                let size =
                    (part.position + length).saturating_add_signed(self.random.pick(&[-1, 0, 0, 1, 1]));
                let response =
                    FetchSnapshotResponse { error, epoch, leader, snapshot, size, position, length };
                Response::FetchSnapshot(response)
            }
        };
        Input::Response { from, request, response }
    }

    fn records_for(&mut self, fetch: &FetchRequest, epoch: Epoch) -> FetchResponse {
        let high_watermark = self.random.between(self.model.committed - 1, fetch.offset + 3);
        let mut response = fetch_response(epoch);
        response.high_watermark = self.random.one_in(3).then_some(high_watermark);
        match self.random.below(10) {
            0..2 => {
                let end = self.random.between(self.model.committed - 1, fetch.offset + 1);
                response.diverging =
                    Some(EpochEnd { epoch: fetch.last_epoch - self.random.pick(&[0, 1]), end });
            }
            2..4 => {
                let ends = [
                    self.model.committed,
                    self.model.committed + 1,
                    fetch.offset + 2,
                    fetch.offset + 2,
                    Offset::MAX,
                ];
                let epoch = self.random.pick(&[epoch, epoch, epoch, 0, -1, epoch + 1]);
                response.snapshot = Some(SnapshotId { end: self.random.pick(&ends), epoch });
            }
            _ => {
                let (mut base, mut last) = (fetch.offset, fetch.last_epoch.max(0));
                for _ in 0..self.random.below(3) {
                    last = self.random.pick(&[last, epoch]) + self.random.slip(12);
                    base += i64::from(self.random.slip(16));
                    let end = base + self.random.pick(&[0, 1, 1, 1, 1, 2, 2, 2]);
                    let end = if self.random.one_in(40) { Offset::MAX - 9 } else { end };
                    response.records.push(Extent { epoch: last, base, end });
                    base = end;
                }
            }
        }
        response
    }
}
