//! The state that the clauses say a replica must have, given all its inputs so far.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::partition::{
    Acks, AlterPartition, AlterPartitionResult, Config, LeaderRecovery, PartitionError, PartitionState,
    Reader, Role,
};
use highwater_core::{Instant, LogView, NodeId, Offset, Token};

use super::commit::{Replication, is_in_maximal_isr};
use super::fetch::{Fetcher, read_limit};
use super::metadata::Registration;
use super::produce::{ProduceRequest, Write};
use super::proposal::{Expansion, Lag};
use super::replica::{ReplicaState, role_of};

/// A replica. Its log and high watermark follow the core's effects.
pub(crate) struct Model {
    pub(crate) config: Config,
    pub(crate) now: Instant,
    pub(crate) log: LogView,
    pub(crate) high_watermark: Offset,
    pub(crate) state: PartitionState,
    pub(crate) role: Role,
    pub(crate) brokers: BTreeMap<NodeId, Registration>,
    pub(crate) leader: LeaderState,
    /// The producers that wait for a response.
    pub(crate) producers: Vec<(Token, Write)>,
    /// The fetches that wait for records, with their offsets.
    pub(crate) waiting: Vec<(Token, Reader, Offset)>,
}

/// The required result of a step.
pub(crate) struct Required {
    pub(crate) log: LogView,
    /// Of a replica that does not lead.
    pub(crate) high_watermark: Offset,
    /// The ISR that it must propose, until it does.
    pub(crate) proposal: Option<Vec<NodeId>>,
    pub(crate) ends_role: bool,
}

/// What a leader has learned in its epoch.
#[derive(Default)]
pub(crate) struct LeaderState {
    pub(super) start: Offset,
    pub(crate) followers: BTreeMap<NodeId, Follower>,
    pub(crate) proposal: Option<AlterPartition>,
    /// When the proposal must be retried, and whether it must never be.
    pub(crate) retry: Option<Instant>,
    is_refused: bool,
}

#[derive(Default)]
pub(crate) struct Follower {
    /// The offset and broker epoch of its last valid fetch.
    pub(super) fetched: Option<(Offset, i64)>,
    /// When that fetch arrived, and the leader's log end at that time.
    fetched_at: Option<Instant>,
    pub(crate) leader_end: Offset,
    /// When it was last fully caught up, or joined the ISR.
    caught_up: Option<Instant>,
    in_isr: bool,
}

impl Follower {
    pub(crate) fn end(&self) -> Offset {
        self.fetched.map_or(0, |(end, _)| end)
    }

    fn lag(&self, now: Instant) -> Duration {
        self.caught_up.map_or(Duration::MAX, |at| now.since(at))
    }

    pub(crate) fn repeats_its_fetch(&mut self, at: Instant) {
        if self.fetched.is_some() && self.end() >= self.leader_end {
            (self.caught_up, self.fetched_at) = (Some(at), Some(at));
        }
    }
}

impl LeaderState {
    fn close_proposal(&mut self) {
        (self.proposal, self.retry, self.is_refused) = (None, None, false);
    }
}

impl Model {
    /// A replica that has just started, and has no metadata.
    pub(crate) fn new(config: Config, log: LogView, checkpoint: Offset, now: Instant) -> Self {
        let state = PartitionState {
            replicas: Vec::new(),
            isr: Vec::new(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader: None,
            leader_epoch: -1,
            partition_epoch: -1,
            recovery: LeaderRecovery::Recovered,
        };
        Self {
            config,
            now,
            high_watermark: checkpoint.clamp(log.start(), log.end()),
            log,
            state,
            role: Role::Unassigned,
            brokers: BTreeMap::new(),
            leader: LeaderState::default(),
            producers: Vec::new(),
            waiting: Vec::new(),
        }
    }

    pub(crate) fn replica(&self) -> ReplicaState<'_> {
        let Self { role, ref state, ref log, high_watermark, .. } = *self;
        ReplicaState { node: self.config.me, role, state, log, high_watermark }
    }

    pub(crate) fn leads(&self) -> bool {
        self.role == Role::Leader
    }

    /// The effective `min.insync.replicas`.
    pub(crate) fn min_isr(&self) -> usize {
        self.config.min_isr.min(self.state.replicas.len())
    }

    /// The offset up to which it serves a reader.
    pub(super) fn limit(&self, reader: Reader) -> Offset {
        read_limit(&self.replica(), reader == Reader::Consumer)
    }

    pub(crate) fn produce_request(&self, acks: Acks) -> ProduceRequest {
        let (isr_size, min_isr) = (self.state.isr.len(), self.min_isr());
        ProduceRequest { acks, role: self.role, isr_size, min_isr, log_end: self.log.end() }
    }

    pub(crate) fn fetcher(&self, reader: Reader) -> Fetcher {
        match reader {
            Reader::Consumer => Fetcher::Consumer,
            Reader::Debug => Fetcher::Debug,
            Reader::Replica { id, broker_epoch } => {
                let registered = self.brokers.get(&id).map_or(-1, |broker| broker.epoch);
                let newest_broker_epoch = registered.max(self.fetched(id).map_or(-1, |(_, epoch)| epoch));
                Fetcher::Follower { id, broker_epoch, newest_broker_epoch }
            }
        }
    }

    /// The offset and broker epoch of a follower's last valid fetch.
    pub(crate) fn fetched(&self, id: NodeId) -> Option<(Offset, i64)> {
        self.leader.followers.get(&id)?.fetched
    }

    /// Takes metadata, if it is newer.
    pub(crate) fn assign(&mut self, state: &PartitionState, required: &mut Required) {
        if state.partition_epoch > self.state.partition_epoch && state.leader_epoch >= self.state.leader_epoch
        {
            self.adopt(state.clone(), required);
        }
    }

    pub(crate) fn unassign(&mut self, required: &mut Required) {
        (self.role, self.leader, required.ends_role) = (Role::Unassigned, LeaderState::default(), true);
    }

    fn adopt(&mut self, state: PartitionState, required: &mut Required) {
        let me = self.config.me;
        let role = if state.replicas.contains(&me) { role_of(me, &state) } else { Role::Unassigned };
        if role != self.role || state.leader_epoch != self.state.leader_epoch {
            self.leader = LeaderState { start: self.log.end(), ..LeaderState::default() };
            required.ends_role = role != self.role || role != Role::Leaderless;
        }
        (self.role, self.state) = (role, state);
        if !self.leads() {
            return;
        }
        self.leader.close_proposal();
        for &id in self.state.replicas.iter().filter(|id| **id != me) {
            let (follower, in_isr) =
                (self.leader.followers.entry(id).or_default(), self.state.isr.contains(&id));
            if in_isr && !follower.in_isr {
                follower.caught_up = Some(self.now);
            }
            follower.in_isr = in_isr;
        }
        required.proposal = self.is_recovering().then(|| self.state.isr.clone());
    }

    fn is_recovering(&self) -> bool {
        self.state.recovery == LeaderRecovery::Recovering
    }

    /// Counts a follower's fetch that is of this leader epoch and matches the log.
    pub(crate) fn count_fetch(
        &mut self,
        id: NodeId,
        offset: Offset,
        broker_epoch: i64,
        required: &mut Required,
    ) {
        let Some(follower) = self.leader.followers.get_mut(&id) else { return };
        if offset >= self.log.end() {
            follower.caught_up = Some(self.now);
        } else if offset >= follower.leader_end {
            follower.caught_up = follower.caught_up.max(follower.fetched_at);
        }
        (follower.fetched, follower.fetched_at, follower.leader_end) =
            (Some((offset, broker_epoch)), Some(self.now), self.log.end());
        let expansion = Expansion {
            node: self.config.me,
            recovery: self.state.recovery,
            high_watermark: self.high_watermark,
            epoch_start: self.leader.start,
            follower: id,
            broker_epoch,
            fetches: &[(offset, broker_epoch)],
            registration: self.brokers.get(&id).copied(),
        };
        if self.leader.proposal.is_none() && !self.state.isr.contains(&id) && expansion.is_allowed() {
            required.proposal = Some([&self.state.isr[..], &[id]].concat());
        }
    }

    /// The lag of each follower in the ISR, if the replica is a leader that is free to make a proposal.
    pub(crate) fn lags(&self) -> impl Iterator<Item = Lag> {
        let members =
            self.leader.followers.iter().filter(|(_, it)| it.in_isr && self.leader.proposal.is_none());
        members.map(|(id, follower)| Lag {
            node: self.config.me,
            follower: *id,
            time: follower.lag(self.now),
            time_max: self.config.replica_lag_max,
            fetched: follower.fetched.map(|(end, _)| end),
            log_end: self.log.end(),
        })
    }

    /// Handles a timer.
    pub(crate) fn elapse(&self, required: &mut Required) {
        let leaving: Vec<NodeId> = self.lags().filter(Lag::is_out_of_sync).map(|lag| lag.follower).collect();
        if !leaving.is_empty() {
            required.proposal =
                Some(self.state.isr.iter().copied().filter(|id| !leaving.contains(id)).collect());
        }
    }

    /// Handles the response to a proposal.
    pub(crate) fn altered(
        &mut self,
        requested: &AlterPartition,
        result: Option<&AlterPartitionResult>,
        required: &mut Required,
    ) {
        if self.leader.proposal.as_ref() != Some(requested) {
            return;
        }
        match result {
            Some(Ok(state))
                if state.leader_epoch == requested.leader_epoch
                    && state.partition_epoch >= requested.partition_epoch =>
            {
                self.adopt(
                    PartitionState { replicas: self.state.replicas.clone(), ..state.clone() },
                    required,
                );
            }
            Some(Err(PartitionError::IneligibleReplica)) if !self.is_recovering() => {
                self.leader.close_proposal()
            }
            None
            | Some(Err(
                PartitionError::IneligibleReplica
                | PartitionError::NotController
                | PartitionError::StaleBrokerEpoch,
            )) => self.leader.retry = (!self.leader.is_refused).then_some(self.now + self.config.alter_retry),
            Some(_) => (self.leader.retry, self.leader.is_refused) = (None, true),
        }
    }

    /// Whether the leader is configured to wait for this follower, although it is not in the ISR.
    fn is_near(&self, follower: &Follower) -> bool {
        self.config.wait_for_joining && follower.lag(self.now) < self.config.replica_lag_max
    }

    /// The log ends of the followers that are about to join the ISR, for which the leader must wait.
    pub(super) fn joining(&self) -> impl Iterator<Item = Offset> {
        self.leader.followers.iter().filter(|(_, follower)| self.is_near(follower)).filter_map(
            |(id, follower)| {
                let (end, stated) = follower.fetched?;
                self.brokers.get(id)?.is_eligible(stated).then_some(end)
            },
        )
    }

    /// The progress of a leader.
    pub(crate) fn replication(&self) -> Replication {
        let awaited = self.leader.followers.iter().filter(|(id, follower)| {
            is_in_maximal_isr(&self.state, self.leader.proposal.as_ref(), **id) || self.is_near(follower)
        });
        Replication {
            node: self.config.me,
            isr_size: self.state.isr.len(),
            min_isr: self.min_isr(),
            high_watermark: self.high_watermark,
            log_end: self.log.end(),
            slowest_follower: awaited.map(|(_, follower)| follower.end()).min(),
        }
    }
}
