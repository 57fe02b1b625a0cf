//! The partition core's assertions. Each takes constant time, and holds whatever the peers and the metadata say.
//!
//! A follower's log and high watermark may shrink, because an unclean election discards committed records.

use super::leader::Leader;
use super::{Current, Fence, HighWatermarkGate, Partition};
use crate::{Epoch, Offset, invariant};

/// The state before an input.
#[derive(Clone, Copy)]
struct Before {
    /// The leader epoch and the partition epoch.
    epochs: (Epoch, i32),
    high_watermark: Offset,
    log_end: Offset,
    leads: bool,
}

impl Partition {
    /// Handles an input, and asserts the invariants afterwards.
    pub(super) fn step<T>(&mut self, handle: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.before();
        let result = handle(self);
        self.assert_invariants(before);
        result
    }

    fn before(&self) -> Before {
        let replica = &self.replica;
        Before {
            epochs: (replica.state.leader_epoch, replica.state.partition_epoch),
            high_watermark: replica.high_watermark,
            log_end: replica.log.end(),
            leads: matches!(self.role, Current::Leader(_)),
        }
    }

    fn assert_invariants(&self, before: Before) {
        let (state, high_watermark) = (&self.replica.state, self.replica.high_watermark);
        let (start, end) = (self.replica.log.start(), self.replica.log.end());
        invariant!(
            start <= high_watermark && high_watermark <= end,
            "isr/read/1",
            "the high watermark {high_watermark} is outside the log, {start} to {end}"
        );
        invariant!(
            state.leader_epoch >= before.epochs.0 && state.partition_epoch >= before.epochs.1,
            "isr/isr/2",
            "the leader and partition epochs went back from {:?} in {state:?}",
            before.epochs
        );
        match &self.role {
            Current::Leader(leader) => self.assert_leader(leader, before),
            Current::Follower(follower) => invariant!(
                state.leader == Some(follower.leader),
                "isr/fetch/2",
                "it follows {} in {state:?}",
                follower.leader
            ),
            Current::Leaderless | Current::Unassigned => {}
        }
    }

    fn assert_leader(&self, leader: &Leader, before: Before) {
        let replica = &self.replica;
        let (state, rules, me) = (&replica.state, replica.rules, replica.config.me);
        let (high_watermark, end) = (replica.high_watermark, replica.log.end());
        invariant!(state.leader == Some(me), "isr/elect/1", "{me} leads in {state:?}");
        // Without the fence, a late response truncates a leader.
        if before.leads && rules.response_fence() == Fence::Checked {
            invariant!(
                end >= before.log_end,
                "isr/safety/9",
                "a leader's log shrank from {} to {end}",
                before.log_end
            );
            invariant!(
                high_watermark >= before.high_watermark,
                "isr/read/3",
                "a leader's high watermark went back from {} to {high_watermark}",
                before.high_watermark
            );
        }
        invariant!(
            high_watermark <= before.high_watermark
                || state.isr.len() >= replica.min_isr()
                || rules.high_watermark_gate() == HighWatermarkGate::Open,
            "isr/commit/2",
            "the high watermark advanced below min.insync.replicas {} in {state:?}",
            replica.min_isr()
        );
        let first = leader.produces.iter().next();
        invariant!(
            first.is_none_or(|waiting| waiting.end > high_watermark),
            "isr/produce/6",
            "{first:?} is unanswered at the high watermark {high_watermark}"
        );
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::super::{Acks, Config, PartitionState, Rules};
    use super::*;
    use crate::{Instant, LogView, NodeId};

    const NOW: Instant = Instant(0);

    /// Runs a step with a bug on a leader of two replicas. It is alone in the ISR, and has three records.
    fn step(min_isr: usize, bug: impl FnOnce(&mut Partition)) {
        let (me, never) = (NodeId(1), Duration::MAX);
        let config = Config {
            me,
            broker_epoch: 1,
            min_isr,
            replica_lag_max: never,
            alter_retry: never,
            wait_for_joining: false,
        };
        let mut core = Partition::open(config, Rules::default(), LogView::default(), 0, NOW);
        let (replicas, isr) = ([me, NodeId(2)].into(), [me].into());
        let known = core.state().clone();
        core.assign(
            NOW,
            &PartitionState { replicas, isr, leader: Some(me), leader_epoch: 1, partition_epoch: 1, ..known },
        );
        core.produce(NOW, 7, Acks::None, 3, NOW).expect("it leads");
        core.step(bug);
    }

    #[test]
    #[should_panic(expected = "broken invariant isr/safety/9")]
    fn leader_that_truncates() {
        step(1, |core| core.replica.truncate_to(1));
    }

    #[test]
    #[should_panic(expected = "broken invariant isr/read/3")]
    fn high_watermark_that_goes_back() {
        step(1, |core| core.replica.set_high_watermark(1));
    }

    #[test]
    #[should_panic(expected = "broken invariant isr/commit/2")]
    fn commit_below_min_isr() {
        step(2, |core| core.replica.set_high_watermark(1));
    }
}
