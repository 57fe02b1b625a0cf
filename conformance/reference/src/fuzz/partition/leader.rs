//! The rules for a partition's leader: its high watermark and its proposals.

use std::collections::BTreeMap;

use highwater_core::partition::{
    AlterPartition, AlterPartitionResult, LeaderRecovery, PartitionError, PartitionState,
};
use highwater_core::{Instant, NodeId, Offset};

use super::{CheckResult, LAG_MAX, ME, RETRY, Run};

/// What a leader has learned in its epoch.
#[derive(Default)]
pub(super) struct LeaderState {
    pub(super) start: Offset,
    pub(super) followers: BTreeMap<NodeId, Follower>,
    pub(super) proposal: Option<AlterPartition>,
    /// When the proposal must be retried, and whether it must never be.
    retry: Option<Instant>,
    is_refused: bool,
}

#[derive(Default)]
pub(super) struct Follower {
    /// The offset and broker epoch of its last valid fetch.
    pub(super) fetched: Option<(Offset, i64)>,
    /// When that fetch arrived, and the leader's log end at that time.
    fetched_at: Option<Instant>,
    pub(super) leader_end: Offset,
    /// When it was last fully caught up, or joined the ISR.
    caught_up: Option<Instant>,
    in_isr: bool,
}

impl Follower {
    fn end(&self) -> Offset {
        self.fetched.map_or(0, |(end, _)| end)
    }

    fn lags(&self, now: Instant) -> bool {
        self.caught_up.is_none_or(|at| now >= at + LAG_MAX)
    }

    pub(super) fn fetches(&mut self, offset: Offset, broker_epoch: i64, leader_end: Offset, now: Instant) {
        if offset >= leader_end {
            self.caught_up = Some(now);
        } else if offset >= self.leader_end {
            self.caught_up = self.caught_up.max(self.fetched_at);
        }
        (self.fetched, self.fetched_at, self.leader_end) =
            (Some((offset, broker_epoch)), Some(now), leader_end);
    }

    pub(super) fn repeats_its_fetch(&mut self, at: Instant) {
        if self.fetched.is_some() && self.end() >= self.leader_end {
            (self.caught_up, self.fetched_at) = (Some(at), Some(at));
        }
    }
}

impl Run<'_> {
    /// Handles newer metadata on a leader, which cancels any proposal. Returns the ISR that it must propose.
    pub(super) fn lead(&mut self) -> Option<Vec<NodeId>> {
        (self.leader_state.proposal, self.leader_state.retry, self.leader_state.is_refused) =
            (None, None, false);
        for &id in self.state.replicas.iter().filter(|id| **id != ME) {
            let (follower, in_isr) =
                (self.leader_state.followers.entry(id).or_default(), self.state.isr.contains(&id));
            if in_isr && !follower.in_isr {
                follower.caught_up = Some(self.now);
            }
            follower.in_isr = in_isr;
        }
        self.is_recovering().then(|| self.state.isr.clone())
    }

    fn is_recovering(&self) -> bool {
        self.state.recovery == LeaderRecovery::Recovering
    }

    fn may_join(&self, id: NodeId) -> bool {
        let fetched = self.leader_state.followers.get(&id).and_then(|follower| follower.fetched);
        let both = fetched.zip(self.brokers.get(&id));
        both.is_some_and(|((_, stated), &(epoch, is_active))| is_active && (stated == -1 || stated == epoch))
    }

    /// The ISR that the leader must propose after a fetch from this follower.
    pub(super) fn expansion(&self, id: NodeId, offset: Offset) -> Option<Vec<NodeId>> {
        let is_free =
            self.leader_state.proposal.is_none() && !self.is_recovering() && !self.state.isr.contains(&id);
        let has_caught_up = offset >= self.high_watermark.max(self.leader_state.start);
        (is_free && has_caught_up && self.may_join(id)).then(|| [&self.state.isr[..], &[id]].concat())
    }

    /// The ISR without its lagging followers, if there are any.
    pub(super) fn shrinking(&self) -> Option<Vec<NodeId>> {
        let lags = |it: &Follower| it.lags(self.now) && (it.fetched.is_none() || it.end() < self.log.end());
        let stays = |id: &NodeId| !self.leader_state.followers.get(id).is_some_and(lags);
        let is_free = self.leads() && self.leader_state.proposal.is_none();
        (is_free && !self.state.isr.iter().all(stays))
            .then(|| self.state.isr.iter().copied().filter(stays).collect())
    }

    /// Handles the response to a proposal. Returns the partition's current state if the response gives it.
    pub(super) fn take_outcome(
        &mut self,
        asked: &AlterPartition,
        result: &Option<AlterPartitionResult>,
    ) -> Option<PartitionState> {
        if self.leader_state.proposal.as_ref() != Some(asked) {
            return None;
        }
        match result {
            Some(Ok(state))
                if state.leader_epoch == asked.leader_epoch
                    && state.partition_epoch >= asked.partition_epoch =>
            {
                return Some(PartitionState { replicas: self.state.replicas.clone(), ..state.clone() });
            }
            Some(Err(PartitionError::IneligibleReplica)) if !self.is_recovering() => {
                (self.leader_state.proposal, self.leader_state.retry, self.leader_state.is_refused) =
                    (None, None, false);
            }
            None
            | Some(Err(
                PartitionError::IneligibleReplica
                | PartitionError::NotController
                | PartitionError::StaleBrokerEpoch,
            )) => self.leader_state.retry = (!self.leader_state.is_refused).then_some(self.now + RETRY),
            Some(_) => (self.leader_state.retry, self.leader_state.is_refused) = (None, true),
        }
        None
    }

    /// `due` is the ISR that the leader must propose in this step.
    pub(super) fn judge_proposal(&mut self, wish: &AlterPartition, due: Option<Vec<NodeId>>) -> CheckResult {
        if let Some(open) = &self.leader_state.proposal {
            rule!(open == wish, "isr/isr/2", "a second proposal while one is open: {wish:?}");
            let is_due = self.leader_state.retry.take().is_some_and(|at| at <= self.now);
            rule!(is_due, "isr/isr/9", "a needlessly repeated proposal: {wish:?}");
            return Ok(());
        }
        let (mut due, mut isr) =
            (due.unwrap_or_default(), wish.isr.iter().map(|it| it.0).collect::<Vec<_>>());
        due.sort_unstable();
        isr.sort_unstable();
        let clause = if isr.len() < self.state.isr.len() { "isr/isr/5" } else { "isr/isr/1" };
        rule!(isr == due && self.leads(), clause, "a proposal of {isr:?} instead of {due:?}");
        let (state, own) = (&self.state, self.config.broker_epoch);
        let is_own = (wish.leader, wish.broker_epoch, wish.leader_epoch, wish.partition_epoch, wish.recovery)
            == (ME, own, state.leader_epoch, state.partition_epoch, LeaderRecovery::Recovered);
        rule!(is_own, "isr/isr/8", "{wish:?}");
        for &(id, stated) in &wish.isr {
            let fetched = self.leader_state.followers.get(&id).and_then(|follower| follower.fetched);
            let known = if id == ME { own } else { fetched.map_or(-1, |(_, epoch)| epoch) };
            rule!(stated == known, "isr/isr/3", "{id} proposed under broker epoch {stated}, not {known}");
        }
        self.leader_state.proposal = Some(wish.clone());
        if self.proposed.len() == 4 {
            self.proposed.remove(0);
        }
        self.proposed.push(wish.clone());
        Ok(())
    }

    /// The lowest and highest high watermark that the leader may have.
    pub(super) fn commit_range(&self) -> (Offset, Offset) {
        if self.is_below_min_isr() {
            return (0, 0);
        }
        let (mut least, mut most) = (self.log.end(), self.log.end());
        for (id, follower) in &self.leader_state.followers {
            let is_proposed =
                self.leader_state.proposal.as_ref().is_some_and(|it| it.isr.iter().any(|it| it.0 == *id));
            let counts = follower.in_isr || is_proposed;
            let is_near = self.config.wait_for_joining && !follower.lags(self.now);
            if counts || is_near {
                least = least.min(follower.end());
            }
            if counts || is_near && self.may_join(*id) {
                most = most.min(follower.end());
            }
        }
        (least, most)
    }

    /// Checks that no action is overdue.
    pub(super) fn is_on_time(&self) -> CheckResult {
        let is_waiting = self.producers.iter().any(|producer| producer.deadline <= self.now);
        rule!(!is_waiting, "isr/produce/6", "a producer that waits past its deadline");
        let is_silent = self.leader_state.retry.is_some_and(|at| at <= self.now);
        rule!(!is_silent, "isr/liveness/1", "an undecided proposal that it does not retry");
        rule!(self.shrinking().is_none(), "isr/isr/5", "a lagging follower that stays in the ISR");
        let (found, least) = (self.high_watermark, if self.leads() { self.commit_range().0 } else { 0 });
        rule!(found >= least, "isr/commit/1", "high watermark {found} instead of {least}");
        Ok(())
    }
}
