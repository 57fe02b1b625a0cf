//! Rules for how a replica may change in one step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use highwater_core::partition::{
    AlterPartition, LeaderRecovery, PartitionError, PartitionFetch, PartitionFetched, Role,
};
use highwater_core::{NodeId, Offset};
use highwater_node::message::{ReplicaFetchPartition, TopicPartition};
use highwater_simulation::stage::{Moment, Snapshot};

use super::answers::locate;
use super::words::Words;
use super::{Check, broker_epoch, is_active, min_isr, names, setting, state_of};
use crate::oracle::{Located, role_of};
use highwater_conformance_suite::explore::cluster::class::{self, Class};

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

fn proposes(proposal: &AlterPartition, node: NodeId) -> bool {
    proposal.isr.iter().any(|(id, _)| *id == node)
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

    /// Checks a message against the state after this step or, failing that, before it, since it may have been
    /// built in between.
    pub(super) fn judge(&self, at: &Moment<'_>, rule: impl Fn(&Snapshot) -> Check) -> Check {
        match rule(&self.now) {
            Err(_) if self.changed_in == at.step && rule(&self.before).is_ok() => Ok(()),
            check => check,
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
        let (node, start) = (self.node, self.now.log.start());
        if !std::mem::replace(&mut self.runs, true) {
            let was = std::mem::replace(&mut self.before, Arc::clone(&self.now)).log.start();
            demand!(
                start >= was.min(self.now.log.end()),
                "isr/truncate/4",
                "deleted records to stay deleted",
                "{node} restarting with log start {start}, which was {was}"
            );
        }
        self.remember(at.now);
        if state_of(at.committed, self.id).is_none() {
            return Ok(());
        }
        let retains = |key| setting(at.committed, self.id, key).is_some();
        demand!(
            start <= deletable || retains("retention.ms") || retains("retention.bytes"),
            "isr/truncate/5",
            "only committed records to be deleted, and only on request",
            "{node} deleting before offset {start}, where {deletable} was allowed"
        );
        self.follows_metadata(at)?;
        self.unclean &= self.now.role == Role::Unassigned;
        if self.now.role != Role::Leader {
            return self.follows_answer(answer);
        }
        self.notes_followers(at)?;
        self.commits(former_min_isr)?;
        self.keeps_proposal(at)?;
        self.new_proposal().map_or(Ok(()), |proposal| self.may_propose(at, proposal))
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

    fn follows_metadata(&self, at: &Moment<'_>) -> Check {
        let (node, before, now) = (self.node, &self.before.state, &self.now.state);
        let Some(committed) = state_of(at.committed, self.id) else { return Ok(()) };
        if self.now.role == Role::Unassigned {
            return Ok(());
        }
        demand!(
            self.now.broker_epoch > self.former_broker_epoch
                && self.now.broker_epoch <= broker_epoch(at.node.image(), node),
            "isr/broker/1",
            "no role before it has applied its new registration",
            "{node} taking a role under broker epoch {}",
            self.now.broker_epoch
        );
        demand!(
            !self.unclean || !committed.elr.contains(&node),
            "isr/elr/2",
            "it to leave the ELR",
            "{node} still eligible after an unclean shutdown and a new registration"
        );
        let applied = state_of(at.node.image(), self.id).map_or(-1, |state| state.partition_epoch);
        let (least, most) = (applied.max(before.partition_epoch), committed.partition_epoch);
        demand!(
            least <= now.partition_epoch && now.partition_epoch <= most,
            "isr/isr/2",
            "the newest committed state that it has seen",
            "{node} in partition epoch {}, having seen {least}, with {most} committed",
            now.partition_epoch
        );
        let agrees = || now.leader_epoch == committed.leader_epoch && now.isr == committed.isr;
        demand!(
            self.now.role == role_of(node, now) && (now.partition_epoch < most || agrees()),
            "isr/elect/1",
            "the role and ISR that the controller decided",
            "{node} as {} in epoch {} with ISR {}",
            self.now.role.words(),
            now.leader_epoch,
            names(&now.isr)
        );
        Ok(())
    }

    fn follows_answer(&self, answer: Option<&PartitionFetched>) -> Check {
        let (node, before, now) = (self.node, &*self.before, &*self.now);
        let (was, end, high_watermark) = (before.log.end(), now.log.end(), now.high_watermark);
        // A leader may commit and be deposed in one step.
        if was == end && (high_watermark <= before.high_watermark || before.role == Role::Leader) {
            return Ok(());
        }
        let answer = answer.filter(|answer| answer.leader_epoch == before.state.leader_epoch);
        demand!(
            answer.is_some(),
            "isr/fetch/2",
            "a follower's log and high watermark to change only on a response from its epoch",
            "{node} going from log end {was} to {end}, with high watermark {high_watermark}"
        );
        let Some(answer) = answer else { return Ok(()) };
        let expected = match (answer.error, answer.diverging) {
            (None, None) => answer.records.last().map_or(was, |last| last.end.max(was)),
            (None, Some(theirs)) if before.log.start() == was && was <= theirs.end => answer.log_start,
            (None, Some(theirs)) => theirs.end.min(before.log.end_of(theirs.epoch).end),
            (Some(PartitionError::OffsetOutOfRange), _) if answer.log_start > was => answer.log_start,
            (Some(PartitionError::OffsetOutOfRange), Some(theirs)) => theirs.end.min(was),
            (Some(_), _) => was,
        };
        demand!(
            end == expected,
            "isr/truncate/2",
            "the log end that the leader's response implies",
            "{node} going from log end {was} to {end} instead of {expected}"
        );
        let confirms = answer.error.is_none() && answer.diverging.is_none();
        let confirmed = if confirms { answer.high_watermark } else { 0 };
        demand!(
            high_watermark <= confirmed.max(before.high_watermark).max(now.log.start()).min(end),
            "isr/read/2",
            "no more than its leader has confirmed and committed",
            "the follower {node} with high watermark {high_watermark}"
        );
        Ok(())
    }

    /// Whether a follower sent a fetch of this epoch that matches the log, and whose offset and broker epoch `fit`.
    fn has_fetched(&self, follower: NodeId, fit: impl Fn(Offset, i64) -> bool) -> bool {
        self.fetches_seen.iter().rev().any(|(from, incarnation, fetch)| {
            *from == follower
                && fit(fetch.offset, *incarnation)
                && fetch.leader_epoch == self.now.state.leader_epoch
                && locate(&self.now, fetch) == Located::Within
        })
    }

    fn notes_followers(&self, at: &Moment<'_>) -> Check {
        let node = self.node;
        for &(follower, (end, incarnation)) in &self.now.followers {
            let was = noted(&self.before, follower).filter(|_| self.same_epoch());
            if was == Some((end, incarnation)) {
                continue;
            }
            demand!(
                self.has_fetched(follower, |offset, stated| (offset, stated) == (end, incarnation)),
                "isr/commit/3",
                "only what a matching fetch in its epoch reported",
                "the leader {node} counting {follower} at offset {end}"
            );
            let newest = broker_epoch(at.node.image(), follower).max(was.map_or(-1, |(_, seen)| seen));
            demand!(
                incarnation == -1 || incarnation >= newest,
                "isr/fetch/3",
                "fetches from an older incarnation to be dropped",
                "{node} counting {follower} under broker epoch {incarnation}, knowing of {newest}"
            );
        }
        Ok(())
    }

    fn commits(&self, former_min_isr: usize) -> Check {
        let (node, now) = (self.node, &*self.now);
        let (was, high_watermark, isr) = (self.before.high_watermark, now.high_watermark, &now.state.isr);
        demand!(
            high_watermark >= was,
            "isr/read/3",
            "a leader's high watermark never to fall",
            "the leader {node} going from high watermark {was} to {high_watermark}"
        );
        // On the controller's node, one step can apply both an accepted proposal and a later change.
        let passed =
            self.before.proposal.as_ref().filter(|it| now.state.partition_epoch > it.partition_epoch + 1);
        let largest = passed.map_or(0, |proposal| proposal.isr.len()).max(isr.len());
        demand!(
            high_watermark == was || largest >= self.min_isr.min(former_min_isr),
            "isr/commit/2",
            "the high watermark not to advance while the ISR is below min.insync.replicas",
            "{node} committing up to {high_watermark} with ISR {}",
            names(isr)
        );
        // A follower outside the ISR may be about to join, and the leader may wait for it.
        let mut replicated = now.log.end();
        for &follower in now.state.replicas.iter().filter(|id| **id != node) {
            let counts =
                isr.contains(&follower) || now.proposal.as_ref().is_some_and(|it| proposes(it, follower));
            let (end, incarnation) =
                noted(now, follower).unwrap_or((if counts { 0 } else { replicated }, -1));
            replicated = replicated.min(end);
            let holds = |offset, stated| offset >= high_watermark && stated >= incarnation;
            demand!(
                high_watermark == was || !counts || self.has_fetched(follower, holds),
                "isr/commit/1",
                "no more than each member of the maximal ISR has fetched",
                "{node} committing up to {high_watermark} without {follower}"
            );
        }
        demand!(
            high_watermark >= replicated || isr.len() < self.min_isr,
            "isr/commit/1",
            "the smallest log end in the maximal ISR",
            "{node} staying at high watermark {high_watermark}, with {replicated} replicated"
        );
        Ok(())
    }

    fn keeps_proposal(&self, at: &Moment<'_>) -> Check {
        let Some(open) = &self.before.proposal else { return Ok(()) };
        let outdated =
            state_of(at.committed, self.id).is_none_or(|it| it.partition_epoch > open.partition_epoch);
        demand!(
            outdated || self.now.proposal == self.before.proposal,
            "isr/isr/7",
            "a proposal to stay open while a copy of it could be granted",
            "{} abandoning its proposal of partition epoch {}",
            self.node,
            open.partition_epoch
        );
        Ok(())
    }

    fn may_propose(&self, at: &Moment<'_>, proposal: &AlterPartition) -> Check {
        let (node, now) = (self.node, &*self.now);
        demand!(
            (proposal.leader_epoch, proposal.partition_epoch, proposal.broker_epoch)
                == (now.state.leader_epoch, now.state.partition_epoch, now.broker_epoch)
                && proposes(proposal, node),
            "isr/isr/8",
            "its own epochs, and itself as a member",
            "{node} proposing {} under leader epoch {}, partition epoch {} and broker epoch {}",
            names(&proposal.isr.iter().map(|(id, _)| *id).collect::<Vec<_>>()),
            proposal.leader_epoch,
            proposal.partition_epoch,
            proposal.broker_epoch
        );
        for &(joiner, stated) in proposal.isr.iter().filter(|(id, _)| !now.state.isr.contains(id)) {
            let needed = now.high_watermark.max(self.epoch_start);
            demand!(
                self.has_fetched(joiner, |offset, _| offset >= needed),
                "isr/isr/1",
                "a follower that has reached the high watermark and the start of the epoch",
                "{node} proposing {joiner}, which has not fetched up to {needed}"
            );
            demand!(
                self.has_fetched(joiner, |offset, incarnation| offset >= needed && incarnation == stated),
                "isr/isr/3",
                "the broker epoch under which it caught up",
                "{node} proposing {joiner} with broker epoch {stated}"
            );
            demand!(
                is_active(at.node.image(), joiner),
                "isr/isr/4",
                "no member that it knows to be fenced or shutting down",
                "{node} proposing {joiner}"
            );
            demand!(
                now.state.recovery == LeaderRecovery::Recovered,
                "isr/elect/3",
                "it to stay the only member until it has recovered",
                "the recovering leader {node} proposing {joiner}"
            );
        }
        for &leaver in now.state.isr.iter().filter(|id| !proposes(proposal, **id)) {
            let in_sync = self.in_sync_at.get(&leaver).max(self.joined_at.get(&leaver));
            let lag = at.now - in_sync.copied().unwrap_or_default();
            demand!(
                lag >= at.node.config().replica_lag_time_max
                    && noted(now, leaver).is_none_or(|(end, _)| end < now.log.end()),
                "isr/isr/5",
                "only followers that have lagged for replica.lag.time.max.ms to be dropped",
                "{node} proposing to drop {leaver}, which was in sync {lag:?} ago or later"
            );
        }
        Ok(())
    }

    /// Checks a fetch that the replica sends.
    pub(super) fn fetches(
        &self,
        at: &Moment<'_>,
        leader: NodeId,
        incarnation: i64,
        part: &ReplicaFetchPartition,
    ) -> Check {
        self.judge(at, |own| {
            let (offset, last_epoch) = (own.log.end(), own.log.last_epoch());
            let position = PartitionFetch { leader_epoch: own.state.leader_epoch, offset, last_epoch };
            demand!(
                part.fetch == position && incarnation == own.broker_epoch,
                "isr/truncate/3",
                "a fetch to report the follower's true position and epochs",
                "{} at {offset}@{last_epoch} in epoch {} sending {leader} {} under broker epoch {incarnation}", self.node, position.leader_epoch, part.fetch.words()
            );
            Ok(())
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
