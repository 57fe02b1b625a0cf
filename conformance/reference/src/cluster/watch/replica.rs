//! Observes how a replica changes in one step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::checks::isr::read::LeaderOffsets;
use highwater_conformance_suite::explore::cluster::class::{self, Class};
use highwater_core::partition::{AlterPartition, PartitionFetch, PartitionFetched, Role};
use highwater_core::{NodeId, Offset};
use highwater_node::message::{ReplicaFetchPartition, TopicPartition};
use highwater_simulation::stage::{Moment, Snapshot};

use super::Check;
use crate::checks::isr::broker::AssignedReplica;
use crate::checks::isr::commit::{Commit, CountedFetch, Replication, is_in_maximal_isr};
use crate::checks::isr::metadata::{broker_epoch, min_isr, registration, setting, state_of};
use crate::checks::isr::proposal::{DroppedFollower, Expansion, Lag, OpenProposal, Proposal, proposes};
use crate::checks::isr::replica::{Located, ReplicaState};
use crate::checks::isr::truncate::{FollowerStep, LogStart, Restart, SentFetch};

/// A replica and its remembered history.
pub(super) struct Replica {
    pub(super) node: NodeId,
    pub(super) id: TopicPartition,
    pub(super) runs: bool,
    pub(super) now: Arc<Snapshot>,
    /// Its state before the last change, which happened in step `changed_in`.
    before: Arc<Snapshot>,
    changed_in: u64,
    /// Its log end when its leader epoch began.
    pub(super) epoch_start: Offset,
    /// The highest log start it has ever had.
    pub(super) deleted: Offset,
    /// The fetches that reached this process, with sender and broker epoch. Those from past leader epochs are
    /// dropped.
    pub(super) fetches_seen: Vec<(NodeId, i64, PartitionFetch)>,
    /// When each member joined the ISR, or the epoch began.
    joined_at: BTreeMap<NodeId, Duration>,
    /// When each follower last fetched from the log end in its current fetch session.
    pub(super) in_sync_at: BTreeMap<NodeId, Duration>,
    /// `min.insync.replicas` according to the node's metadata.
    pub(super) min_isr: usize,
    /// The last broker epoch of an earlier process.
    former_broker_epoch: i64,
    /// Whether it shut down uncleanly and has had no role since.
    unclean: bool,
}

/// The log end and broker epoch that a leader has recorded for a follower.
pub(super) fn noted(leader: &Snapshot, follower: NodeId) -> Option<(Offset, i64)> {
    leader.followers.iter().find(|(id, _)| *id == follower).map(|(_, noted)| *noted)
}

impl Replica {
    pub(super) fn new(at: &Moment<'_>, id: TopicPartition, now: Arc<Snapshot>) -> Self {
        Self {
            node: at.node.id(),
            id,
            runs: true,
            before: Arc::clone(&now),
            changed_in: at.step,
            epoch_start: now.log.end(),
            deleted: now.log.start(),
            fetches_seen: Vec::new(),
            in_sync_at: BTreeMap::new(),
            joined_at: now.state.isr.iter().map(|member| (*member, at.now)).collect(),
            min_isr: min_isr(at.node.image(), id),
            former_broker_epoch: -1,
            unclean: false,
            now,
        }
    }

    pub(super) fn end(&mut self, clean: bool) {
        self.runs = false;
        self.unclean |= !clean;
        self.former_broker_epoch = self.former_broker_epoch.max(self.now.broker_epoch);
        self.fetches_seen.clear();
    }

    pub(super) fn view<'a>(&self, snapshot: &'a Snapshot) -> ReplicaState<'a> {
        let Snapshot { role, ref state, ref log, high_watermark, .. } = *snapshot;
        ReplicaState { node: self.node, role, state, log, high_watermark }
    }

    pub(super) fn current(&self) -> ReplicaState<'_> {
        self.view(&self.now)
    }

    /// Checks a message against the state after this step or, failing that, before it, since it may have been
    /// built in between.
    pub(super) fn check_message(&self, at: &Moment<'_>, check: impl Fn(&Snapshot) -> Check) -> Check {
        match check(&self.now) {
            Err(_) if self.changed_in == at.step && check(&self.before).is_ok() => Ok(()),
            result => result,
        }
    }

    /// Records and checks the replica's new state. `answer` is the fetch response that arrived in this step.
    pub(super) fn change(
        &mut self,
        at: &Moment<'_>,
        now: Arc<Snapshot>,
        answer: Option<&PartitionFetched>,
        deletable: Offset,
    ) -> Check {
        self.before = std::mem::replace(&mut self.now, now);
        self.changed_in = at.step;
        let former_min_isr = std::mem::replace(&mut self.min_isr, min_isr(at.node.image(), self.id));
        if !std::mem::replace(&mut self.runs, true) {
            let log_start_before = std::mem::replace(&mut self.before, Arc::clone(&self.now)).log.start();
            Restart { replica: self.current(), log_start_before }.check()?;
        }
        self.remember(at.now);
        let (node, Some(committed)) = (self.node, state_of(at.committed, self.id)) else { return Ok(()) };
        let retains = |key| setting(at.committed, self.id, key).is_some();
        if !retains("retention.ms") && !retains("retention.bytes") {
            LogStart { node, start: self.now.log.start(), deletable }.check()?;
        }
        if self.now.role != Role::Unassigned {
            let applied = state_of(at.node.image(), self.id).map_or(-1, |state| state.partition_epoch);
            let had_unclean_shutdown = std::mem::take(&mut self.unclean);
            AssignedReplica {
                replica: self.current(),
                broker_epoch: self.now.broker_epoch,
                former_broker_epoch: self.former_broker_epoch,
                applied_broker_epoch: broker_epoch(at.node.image(), node),
                had_unclean_shutdown,
                seen_partition_epoch: applied.max(self.before.state.partition_epoch),
                committed,
            }
            .check()?;
        }
        if self.now.role != Role::Leader {
            return self.observe_follower(answer);
        }
        self.observe_counted_fetches(at)?;
        self.observe_commit(former_min_isr)?;
        if let Some(before) = &self.before.proposal {
            OpenProposal { node, before, now: self.now.proposal.as_ref(), committed }.check()?;
        }
        self.new_proposal().map_or(Ok(()), |proposal| self.observe_proposal(at, proposal))
    }

    fn same_epoch(&self) -> bool {
        self.before.state.leader_epoch == self.now.state.leader_epoch
    }

    fn new_proposal(&self) -> Option<&AlterPartition> {
        self.now.proposal.as_ref().filter(|_| self.now.proposal != self.before.proposal)
    }

    fn remember(&mut self, time: Duration) {
        let (before, now, same_epoch) = (&*self.before, &*self.now, self.same_epoch());
        self.deleted = self.deleted.max(now.log.start());
        if !same_epoch {
            self.epoch_start = now.log.end();
            self.fetches_seen.retain(|(.., fetch)| fetch.leader_epoch >= now.state.leader_epoch);
        }
        if now.role == Role::Leader {
            for member in now.state.isr.iter().filter(|id| !same_epoch || !before.state.isr.contains(id)) {
                self.joined_at.insert(*member, time);
            }
        }
    }

    fn observe_follower(&self, response: Option<&PartitionFetched>) -> Check {
        let (before, log_end, high_watermark) =
            (self.view(&self.before), self.now.log.end(), self.now.high_watermark);
        // Only a change shows that the node accepted a response. A leader may commit and be deposed in one step.
        if log_end == before.log.end()
            && (high_watermark <= before.high_watermark || before.role == Role::Leader)
        {
            return Ok(());
        }
        FollowerStep { before, response, request: None, log_end, high_watermark }.check()
    }

    /// The offset and broker epoch of a follower's fetches that are of this leader epoch and match the log.
    fn matching_fetches(&self, follower: NodeId) -> Vec<(Offset, i64)> {
        let own = self.current();
        let matching = self.fetches_seen.iter().filter(|(from, _, fetch)| {
            *from == follower
                && fetch.leader_epoch == own.state.leader_epoch
                && own.locate(fetch) == Located::Within
        });
        matching.map(|(_, broker_epoch, fetch)| (fetch.offset, *broker_epoch)).collect()
    }

    fn observe_counted_fetches(&self, at: &Moment<'_>) -> Check {
        for &(follower, (log_end, incarnation)) in &self.now.followers {
            let was = noted(&self.before, follower).filter(|_| self.same_epoch());
            if was != Some((log_end, incarnation)) {
                CountedFetch {
                    node: self.node,
                    follower,
                    log_end,
                    broker_epoch: incarnation,
                    fetches: &self.matching_fetches(follower),
                    newest_broker_epoch: broker_epoch(at.node.image(), follower)
                        .max(was.map_or(-1, |(_, seen)| seen)),
                }
                .check()?;
            }
        }
        Ok(())
    }

    fn observe_commit(&self, former_min_isr: usize) -> Check {
        let (node, now, state, proposal) =
            (self.node, &*self.now, &self.now.state, self.now.proposal.as_ref());
        let (before, high_watermark) = (self.before.high_watermark, now.high_watermark);
        LeaderOffsets {
            topic: "a topic",
            node: &node,
            log_end: None,
            high_watermark: Some((before, high_watermark)),
        }
        .check()?;
        // On the controller's node, one step can apply both an accepted proposal and a later change.
        let passed =
            self.before.proposal.as_ref().filter(|it| state.partition_epoch > it.partition_epoch + 1);
        let isr_size = passed.map_or(0, |proposal| proposal.isr.len()).max(state.isr.len());
        let fetched = &|follower| {
            let incarnation = noted(now, follower).map_or(-1, |(_, incarnation)| incarnation);
            let fetches =
                self.matching_fetches(follower).into_iter().filter(|(_, stated)| *stated >= incarnation);
            fetches.map(|(offset, _)| offset).max().unwrap_or(0)
        };
        let min_isr = self.min_isr.min(former_min_isr);
        Commit { node, state, proposal, isr_size, min_isr, before, high_watermark, fetched }.check()?;
        // Any follower that has fetched may be about to join the ISR.
        let log_ends = state.replicas.iter().filter(|id| **id != node).filter_map(|&id| {
            noted(now, id).map(|(end, _)| end).or(is_in_maximal_isr(state, proposal, id).then_some(0))
        });
        Replication {
            node,
            isr_size: state.isr.len(),
            min_isr: self.min_isr,
            high_watermark,
            log_end: now.log.end(),
            slowest_follower: log_ends.min(),
        }
        .check()
    }

    fn observe_proposal(&self, at: &Moment<'_>, proposal: &AlterPartition) -> Check {
        let (node, now, state) = (self.node, &*self.now, &self.now.state);
        Proposal { node, state, broker_epoch: now.broker_epoch, proposal }.check()?;
        for &(follower, broker_epoch) in proposal.isr.iter().filter(|(id, _)| !state.isr.contains(id)) {
            Expansion {
                node,
                recovery: state.recovery,
                high_watermark: now.high_watermark,
                epoch_start: self.epoch_start,
                follower,
                broker_epoch,
                fetches: &self.matching_fetches(follower),
                registration: registration(at.node.image(), follower),
            }
            .check()?;
        }
        for &follower in state.isr.iter().filter(|id| !proposes(proposal, **id)) {
            let in_sync = self.in_sync_at.get(&follower).max(self.joined_at.get(&follower));
            DroppedFollower(Lag {
                node,
                follower,
                time: at.now - in_sync.copied().unwrap_or_default(),
                time_max: at.node.config().replica_lag_time_max,
                fetched: noted(now, follower).map(|(end, _)| end),
                log_end: now.log.end(),
            })
            .check()?;
        }
        Ok(())
    }

    /// Checks a fetch that the replica sends.
    pub(super) fn fetches(
        &self,
        at: &Moment<'_>,
        leader: NodeId,
        stated_broker_epoch: i64,
        part: &ReplicaFetchPartition,
    ) -> Check {
        self.check_message(at, |own| {
            let (replica, broker_epoch) = (self.view(own), own.broker_epoch);
            SentFetch { replica, broker_epoch, leader, request: &part.fetch, stated_broker_epoch }.check()
        })
    }

    pub(super) fn role(&self, at: &Moment<'_>) -> class::Role {
        let newest = state_of(at.committed, self.id).map_or(-1, |state| state.leader_epoch);
        let follows = matches!(self.now.role, Role::Follower { .. });
        class::Role::of(self.now.role == Role::Leader, follows, self.now.state.leader_epoch < newest)
    }

    /// Adds the classes of its last change.
    pub(super) fn classify(&self, at: &Moment<'_>, classes: &mut BTreeSet<Class>) {
        let (now, isr) = (&*self.now, self.now.state.isr.len());
        let change = |proposal: &AlterPartition| proposal.isr.len().cmp(&isr);
        let inherited = self.before.high_watermark < self.epoch_start;
        if let Some(proposal) = self.new_proposal() {
            let (role, size) = (self.role(at), isr.cmp(&self.min_isr));
            classes.insert(Class::Propose { role, change: change(proposal), size, inherited });
        }
        if now.role == Role::Leader && now.high_watermark > self.before.high_watermark {
            let proposed = self.before.proposal.as_ref().and(now.proposal.as_ref()).map(change);
            classes.insert(Class::Commit { role: self.role(at), proposed, inherited });
        }
    }
}
