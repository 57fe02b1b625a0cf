//! Generates inputs from the rest of the quorum, and observes what the node makes of some of them.

use highwater_conformance_suite::checks::Observation;
use highwater_core::batch::Voter;
use highwater_core::quorum::{
    BeginQuorumEpochRequest, Effect, EpochResponse, FetchRequest, FetchResponse, Input, QuorumError,
    ReplicaKey, Request, Response, RoleName, SnapshotId, Timer, VoteRequest, VoteResponse,
};
use highwater_core::{EpochEnd, Extent, NodeId, Offset};

use super::{CheckResult, NODE, NODES, Run, key, voter, wiped};
use crate::checks::kraft::liveness::{LeaderSearch, QuorumCheck};
use crate::checks::kraft::vote::{Receiver, VoteExchange};
use crate::checks::kraft::voters::LeaderHint;
use crate::oracle::{epoch_before, fetch_response, snapshot_byte};

impl Run<'_> {
    pub(super) fn act(&mut self) -> CheckResult {
        let (leads, log) = (self.role == RoleName::Leader, self.core.log());
        let (flushed, end) = (log.flushed(), log.end());
        match self.random.below(60) {
            0 => self.crash(),
            1 => self.begin_epoch(),
            2 => self.ask_for_vote(),
            3 => self.compact(),
            4 if leads => self.idle(),
            4 if self.random.one_in(3) => self.silence(),
            5 => self.wait(200),
            6..10 if !leads => {
                let due = [Timer::Election, Timer::Fetch]
                    .into_iter()
                    .find_map(|timer| self.core.deadline_of(timer));
                self.wait(due.map_or(0, |due| due.since(self.now).as_millis() as u64) + 1)
            }
            10..22 if flushed < end => self.input(Input::Flushed { through: end }),
            22..28 if leads => {
                let (now, epoch) = (self.now, self.core.epoch());
                self.step(format_args!("Append"), |core| _ = core.append(now, epoch, 1))
            }
            kind @ 28..40 if leads || kind == 28 => self.change(),
            _ if leads => {
                let (replica, anywhere) = (self.replica(), self.random.between(self.core.log().start(), end));
                let offset = self.random.pick(&[end, end, anywhere]);
                self.fetch_by(replica, offset)
            }
            _ if self.sent.is_empty() => self.wait(100),
            _ => self.answer(),
        }
    }

    fn request(&mut self, request: Request) -> CheckResult {
        self.input(Input::Request { token: self.random.steps as u64, request })
    }

    fn other(&mut self) -> ReplicaKey {
        key((self.config.me.id.0 + self.random.between(0, (NODES - 2).into()) as i32) % NODES + 1)
    }

    fn fetch_by(&mut self, replica: ReplicaKey, offset: Offset) -> CheckResult {
        if replica.id == self.config.me.id || self.role != RoleName::Leader {
            return Ok(());
        }
        if let Some(voter) = self.voter_for(replica) {
            self.leader_state.counted.insert(voter, offset);
        }
        for key in [Some(replica), self.voter_for(replica)].into_iter().flatten() {
            let highest = self.leader_state.highest.entry(key).or_insert(offset);
            *highest = offset.max(*highest);
        }
        let (epoch, last_epoch) = (self.core.epoch(), epoch_before(self.core.log(), offset));
        let fetch = FetchRequest { replica, epoch, offset, last_epoch, high_watermark: None, max_wait_ms: 0 };
        self.request(Request::Fetch(fetch))
    }

    /// For a long time, either a bare majority fetches, or one voter fewer and all observers. No offset is
    /// new, so nothing commits.
    fn idle(&mut self) -> CheckResult {
        let (me, voters) = (self.config.me.id, self.voters());
        let needed = voters.len() / 2 + 1 - usize::from(self.is_voter());
        let is_enough = needed == 0 || self.random.one_in(2);
        let chosen = voters.iter().filter(|voter| voter.id != me).take(needed - usize::from(!is_enough));
        let mut replicas: Vec<ReplicaKey> =
            chosen.map(|voter| if self.is_dynamic() { *voter } else { key(voter.id.0) }).collect();
        replicas.extend(
            (1..=NODES)
                .flat_map(|id| [key(id), wiped(key(id))])
                .filter(|replica| self.voter_for(*replica).is_none()),
        );
        let mut majority_fetched = self.now;
        for _ in 0..5 {
            for replica in replicas.clone() {
                let offset =
                    self.voter_for(replica).and_then(|voter| self.leader_state.counted.get(&voter).copied());
                self.fetch_by(replica, offset.unwrap_or(0).max(self.core.log().start()))?;
            }
            if is_enough {
                majority_fetched = self.now;
            }
            self.wait(1_400)?;
        }
        if self.may_lead() {
            QuorumCheck {
                node: &format_args!("a node with the voters {voters:?}, of which only {replicas:?} fetch,"),
                leads: self.role == RoleName::Leader,
                now: self.now,
                fetch_timeout: self.config.fetch_timeout,
                majority_fetched: Some((majority_fetched, majority_fetched)),
            }
            .check()?;
        }
        Ok(())
    }

    /// Nobody responds for a long time. A node that cannot campaign must ask every voter and contact for the
    /// leader.
    fn silence(&mut self) -> CheckResult {
        self.input(Input::Flushed { through: self.core.log().end() })?;
        if self.may_lead() {
            return Ok(());
        }
        let (leader, from) = (self.core.leader(), self.sent.len());
        self.wait(5_000)?;
        let requested: Vec<NodeId> = self.sent[from..].iter().map(|(to, _)| *to).chain(leader).collect();
        let contacts = self.membership.contacts.iter().copied().filter(|_| self.is_dynamic());
        let mut known: Vec<_> = self.voters().into_iter().map(|voter| voter.id).chain(contacts).collect();
        known.retain(|id| *id != self.config.me.id);
        Ok(LeaderSearch { node: NODE, known: &known, requested: &requested }.check()?)
    }

    /// Its voters, unless they can change.
    fn static_voters(&self) -> Option<Vec<ReplicaKey>> {
        (!self.is_dynamic()).then(|| self.voters())
    }

    fn begin_epoch(&mut self) -> CheckResult {
        let (leader, epoch, voters) = (self.other().id, self.core.epoch() + 1, self.static_voters());
        let begin = BeginQuorumEpochRequest { epoch, leader, voter: self.config.me };
        self.request(Request::BeginQuorumEpoch(begin))?;
        Ok(LeaderHint { epoch, leader, voters: voters.as_deref(), after: &self.core }.check()?)
    }

    /// Sends a vote request from a candidate in a later epoch with an equal log.
    fn ask_for_vote(&mut self) -> CheckResult {
        let (candidate, me) = (self.other(), self.config.me);
        let candidate = if self.random.one_in(10) { wiped(me) } else { candidate };
        let voter = if self.random.one_in(4) { wiped(me) } else { me };
        if candidate.id == me.id && !self.is_dynamic() {
            return Ok(());
        }
        let voters = self.static_voters();
        let receiver = Receiver {
            me,
            epoch: self.core.epoch(),
            may_vote: self.may_be_counted(),
            voters: voters.as_deref(),
        };
        let (last_epoch, last_offset) = (self.core.log().last_epoch(), self.core.log().end());
        let epoch = self.core.epoch() + 1;
        let request = &VoteRequest { epoch, candidate, voter, last_epoch, last_offset, pre_vote: false };
        self.request(Request::Vote(request.clone()))?;
        let response = self.effects.iter().find_map(|effect| match effect {
            Effect::Reply { response: Response::Vote(response), .. } => Some(response),
            _ => None,
        });
        Ok(VoteExchange { node: NODE, receiver, request, response }.check_with(
            self.core.log(),
            None,
            Some(false),
        )?)
    }

    fn compact(&mut self) -> CheckResult {
        let end = self.random.between(self.core.log().start(), self.committed.min(self.core.log().flushed()));
        if end == 0 {
            return Ok(());
        }
        self.input(Input::Snapshot(SnapshotId { end, epoch: epoch_before(self.core.log(), end) }))?;
        self.step(format_args!("ForgetBefore({end})"), |core| _ = core.forget_before(end))
    }

    /// The next voter set from another leader. The first comes from an upgrade, or is arbitrary if this node
    /// knows no voters.
    fn next_set(&mut self) -> Vec<Voter> {
        let Some(mut set) = self.set_below(Offset::MAX).map(<[Voter]>::to_vec) else {
            let ids = self
                .voters()
                .into_iter()
                .map(|voter| voter.id.0)
                .chain(self.config.voters.is_empty().then_some(1));
            return ids.map(key).map(voter).collect();
        };
        let key = if self.random.one_in(3) { self.config.me } else { self.replica() };
        match set.iter().position(|voter| voter.key.id == key.id) {
            Some(place) if set.len() > 1 => drop(set.remove(place)),
            Some(_) => {}
            None => set.push(voter(key)),
        }
        set
    }

    fn answer(&mut self) -> CheckResult {
        let recent = if self.core.leader().is_some() { 1 } else { self.sent.len().min(4) };
        let (mut from, request) = self.sent.remove(self.sent.len() - 1 - self.random.below(recent));
        let (error, epoch) = (None, self.core.epoch());
        let response = match &request {
            Request::Vote(vote) if vote.epoch == epoch && vote.pre_vote && self.random.one_in(6) => {
                return self.refuse_pre_vote(from, request);
            }
            Request::Vote(vote) if vote.epoch == epoch => {
                from = if self.random.one_in(6) { self.other().id } else { from };
                if !vote.pre_vote && self.granted.0 == epoch {
                    self.granted.1.insert(from);
                }
                Response::Vote(VoteResponse { error, epoch, leader: None, granted: true })
            }
            Request::Fetch(fetch) if fetch.epoch == epoch => Response::Fetch(self.records_for(from, fetch)),
            Request::FetchSnapshot(part) if part.epoch == epoch => {
                let (snapshot, whole) = (part.snapshot, snapshot_byte(epoch, part.snapshot, 0, 1));
                self.input(Input::Response { from, request, response: Response::FetchSnapshot(whole) })?;
                let is_written = |effect: &Effect| matches!(effect, Effect::WriteSnapshot { .. });
                self.incoming = (self.is_dynamic() || self.follows_a_new_voter() || self.random.one_in(2))
                    .then(|| self.next_set());
                return if self.effects.iter().any(is_written) {
                    self.input(Input::Snapshot(snapshot))
                } else {
                    Ok(())
                };
            }
            Request::EndQuorumEpoch(_) => {
                Response::EndQuorumEpoch(EpochResponse { error, epoch, leader: None })
            }
            _ => return Ok(()),
        };
        self.input(Input::Response { from, request, response })
    }

    /// Refuses a pre-vote and names the epoch's leader. A node that knows no leader must follow it.
    fn refuse_pre_vote(&mut self, from: NodeId, request: Request) -> CheckResult {
        if !self.is_dynamic()
            || self.role != RoleName::Prospective
            || (self.saved.leader, self.saved.voted) != (None, None)
        {
            return Ok(());
        }
        let (leader, epoch) = (self.other().id, self.core.epoch());
        let refusal = VoteResponse { error: None, epoch, leader: Some(leader), granted: false };
        self.input(Input::Response { from, request, response: Response::Vote(refusal) })?;
        Ok(LeaderHint { epoch, leader, voters: None, after: &self.core }.check()?)
    }

    /// Whether the leader is a new voter. Such a leader's log has the upgrade before its own records.
    fn follows_a_new_voter(&self) -> bool {
        !self.is_dynamic() && self.core.leader().is_some_and(|leader| self.voter_for(key(leader.0)).is_none())
    }

    fn records_for(&mut self, from: NodeId, fetch: &FetchRequest) -> FetchResponse {
        let must_upgrade = self.follows_a_new_voter();
        let (epoch, end) =
            (fetch.epoch, fetch.offset + if must_upgrade { 1 } else { self.random.between(1, 2) });
        let mut response = fetch_response(epoch);
        // No leader appends a voter set before the previous one is committed.
        let settled = self.membership.history.last().map_or(0, |(offset, _)| offset + 1);
        self.incoming = None;
        match self.random.below(12) {
            _ if self.core.leader() != Some(from) => {
                (response.error, response.epoch) = (Some(QuorumError::FencedLeaderEpoch), epoch + 1);
                response.leader = Some(self.other().id);
            }
            0 | 1 => {
                let end = self.random.between(self.committed, fetch.offset);
                response.diverging = Some(EpochEnd { epoch: fetch.last_epoch, end });
            }
            2 => response.snapshot = Some(SnapshotId { end, epoch }),
            kind => {
                response.records.push(Extent { epoch, base: fetch.offset, end });
                let is_change = kind < 7 || must_upgrade;
                self.incoming = is_change.then(|| self.next_set());
                let least = if is_change { settled } else { 0 };
                response.high_watermark = Some(self.random.between(least, end));
            }
        }
        response
    }
}
