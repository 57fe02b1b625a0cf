//! Trials of a partition's replica.

use std::fmt;
use std::time::Duration;

use highwater_core::partition::{
    Acks, AlterPartition, Effect, LeaderRecovery, Partition, PartitionError, PartitionFetch,
    PartitionFetched, PartitionState, Reader, Role,
};
use highwater_core::{EpochEnd, Extent, Instant, NodeId, Offset, Rng};

use super::{Check, TOKEN, pick};
use crate::oracle::{epoch_before, fetched};

/// The broker epoch of all replicas in a trial.
const INCARNATION: i64 = 1 << 40;
/// Longer than any trial.
const PATIENCE: Duration = Duration::from_secs(3600);

/// A copy of a replica, and another replica of its partition.
#[derive(Clone)]
struct CoreCopy {
    core: Partition,
    now: Instant,
    peer: NodeId,
}

pub(super) fn run(core: &Partition, now: Instant, rng: &mut Rng) -> Check {
    let mut peers = core.state().replicas.clone();
    peers.retain(|id| *id != core.config().me);
    if peers.is_empty() || core.role() == Role::Unassigned {
        return Ok(());
    }
    let mut copy = CoreCopy { core: core.clone(), now, peer: pick(rng, &peers) };
    copy.core.set_brokers(&[(copy.peer, INCARNATION, true)]);
    copy.core.set_min_isr(now, 1);
    let trials: [fn(CoreCopy) -> Check; 6] =
        [ignores_stale_answers, takes_answers, acknowledges, expands, keeps_proposals, shrinks];
    pick(rng, &trials)(copy)
}

impl fmt::Display for CoreCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a copy of {}", self.me())
    }
}

impl CoreCopy {
    fn me(&self) -> NodeId {
        self.core.config().me
    }

    fn end(&self) -> Offset {
        self.core.log().end()
    }

    /// Begins an epoch led by the first member of `isr`.
    fn elect(&mut self, isr: &[NodeId]) {
        let mut state = self.core.state().clone();
        (state.leader, state.isr, state.recovery) = (Some(isr[0]), isr.to_vec(), LeaderRecovery::Recovered);
        state.leader_epoch += 1;
        state.partition_epoch += 1;
        self.core.assign(self.now, &state);
    }

    /// Appends a batch of three records with acks=all.
    fn produce(&mut self) -> Check {
        let appended = self.core.produce(self.now, TOKEN, Acks::All, 3, self.now + PATIENCE);
        demand!(
            appended.is_ok(),
            "isr/produce/1",
            "it to be appended",
            "{self} rejecting a batch as the leader of a large enough ISR"
        );
        Ok(())
    }

    /// Makes it the leader, with the peer in the ISR and a batch that the peer lacks.
    fn lead(&mut self) -> Check {
        self.elect(&[self.me(), self.peer]);
        self.produce()
    }

    fn position(&self, offset: Offset) -> PartitionFetch {
        let last_epoch = epoch_before(self.core.log(), offset);
        PartitionFetch { leader_epoch: self.core.leader_epoch(), offset, last_epoch }
    }

    fn is_fetched(&mut self, offset: Offset) {
        let reader = Reader::Replica { id: self.peer, broker_epoch: INCARNATION };
        self.core.fetch(self.now, reader, &self.position(offset));
    }

    /// How many of the trial's batches were acknowledged since the last call.
    fn acknowledged(&mut self) -> usize {
        let mut count = 0;
        while let Some(effect) = self.core.poll() {
            count += usize::from(matches!(effect, Effect::Produced { token: TOKEN, result: Ok(_) }));
        }
        count
    }

    /// A response with no records and a high watermark beyond its log end.
    fn answer(&self) -> PartitionFetched {
        fetched(self.core.leader_epoch(), self.end() + 9, 0)
    }

    /// Its log end and high watermark after a response.
    fn after(&self, asked: PartitionFetch, answer: &PartitionFetched) -> (Offset, Offset) {
        let mut core = self.core.clone();
        core.fetched(self.now, self.peer, &asked, answer);
        (core.log().end(), core.high_watermark())
    }
}

fn ignores_stale_answers(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    copy.elect(&[copy.peer, copy.me()]);
    let (asked, old) = (copy.position(copy.end()), copy.core.state().clone());
    let diverging = Some(EpochEnd { epoch: asked.last_epoch, end: asked.offset - 3 });
    let (cut, before) =
        (PartitionFetched { diverging, ..copy.answer() }, (copy.end(), copy.core.high_watermark()));
    for other in [
        PartitionFetch { offset: asked.offset + 1, ..asked },
        PartitionFetch { last_epoch: asked.last_epoch - 1, ..asked },
    ] {
        demand!(
            copy.after(other, &cut) == before,
            "isr/truncate/2",
            "it to be dropped",
            "{copy} accepting the response to a fetch from another position"
        );
    }
    let refusal = PartitionFetched { error: Some(PartitionError::NotLeaderOrFollower), ..copy.answer() };
    demand!(
        copy.after(asked, &refusal) == before,
        "isr/read/2",
        "it to stay unchanged",
        "{copy} adopting the high watermark of an error response"
    );
    for isr in [[copy.peer, copy.me()], [copy.me(), copy.peer]] {
        copy.elect(&isr);
        demand!(
            copy.after(asked, &cut) == before,
            "isr/fetch/2",
            "it to be dropped",
            "{copy} accepting a response from an earlier leader epoch"
        );
    }
    copy.core.assign(copy.now, &old);
    demand!(
        copy.core.role() == Role::Leader,
        "isr/elect/1",
        "leader epochs that increase",
        "{copy} going back to older metadata"
    );
    Ok(())
}

fn takes_answers(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    let (shared, epoch) = (copy.end(), copy.core.leader_epoch());
    copy.lead()?;
    copy.elect(&[copy.peer, copy.me()]);
    let (asked, end, committed) = (copy.position(copy.end()), copy.end(), copy.core.high_watermark());
    for theirs in [shared - 3, shared + 2, end + 1] {
        let answer = PartitionFetched { diverging: Some(EpochEnd { epoch, end: theirs }), ..copy.answer() };
        let (cut, high_watermark) = copy.after(asked, &answer);
        demand!(
            cut == shared.min(theirs),
            "isr/truncate/2",
            "the smaller end offset",
            "{copy} truncating to {cut}, where an epoch ends at {shared} and the leader's at {theirs}"
        );
        demand!(
            high_watermark <= committed,
            "isr/read/2",
            "it to stay unchanged",
            "{copy} adopting the high watermark of a diverging response"
        );
    }
    for (epoch, base, expected) in [
        (asked.leader_epoch, end, end + 3),
        (asked.leader_epoch, end + 1, end),
        (asked.leader_epoch + 1, end, end),
    ] {
        let answer =
            PartitionFetched { records: vec![Extent { epoch, base, end: base + 3 }], ..copy.answer() };
        let (found, high_watermark) = copy.after(asked, &answer);
        demand!(
            found == expected,
            "isr/safety/6",
            "only the next records, from no later epoch than its own",
            "{copy} going from log end {end} to {found} on a batch at {base}@{epoch}"
        );
        demand!(
            high_watermark <= found,
            "isr/read/2",
            "a high watermark within its log",
            "{copy} committing records that it lacks"
        );
    }
    Ok(())
}

/// A batch and its retry are acknowledged once the whole batch is committed, and not when the leadership
/// ends.
fn acknowledges(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    let end = copy.end();
    copy.produce()?;
    let repeated = copy.core.repeat(TOKEN, Acks::All, (end - 3, end), copy.now + PATIENCE);
    copy.is_fetched(end - 1);
    demand!(
        copy.acknowledged() == 0,
        "isr/produce/1",
        "it to wait",
        "{copy} acknowledging a batch, or its retry, before its last record is committed"
    );
    copy.is_fetched(end);
    let count = copy.acknowledged();
    demand!(
        repeated.is_ok() && count == 2,
        "isr/produce/1",
        "two: the batch and its retry",
        "{copy} sending {count} acknowledgements when one batch is committed"
    );
    let mut late = copy.clone();
    late.core.forget_before(end + 1);
    demand!(
        late.core.log().start() <= end,
        "isr/truncate/5",
        "only committed records to be deleted",
        "{copy} deleting beyond its high watermark"
    );
    late.core.elapse(copy.now + PATIENCE);
    copy.elect(&[copy.peer]);
    demand!(
        copy.acknowledged() + late.acknowledged() == 0,
        "isr/produce/1",
        "an error",
        "{copy} acknowledging an uncommitted batch when the request times out or its leadership ends"
    );
    Ok(())
}

fn expands(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    copy.core.set_min_isr(copy.now, 2);
    copy.elect(&[copy.me()]);
    let end = copy.end();
    let mut ahead = copy.clone();
    ahead.core.set_min_isr(copy.now, 1);
    ahead.produce()?;
    for (leader, offset, (incarnation, active), clause, defect) in [
        (&copy, end - 1, (INCARNATION, true), "isr/isr/1", "short of the epoch's start"),
        (&ahead, end + 2, (INCARNATION, true), "isr/isr/1", "short of the high watermark"),
        (&copy, end, (INCARNATION + 1, true), "isr/fetch/3", "that has restarted since its fetch"),
        (&copy, end, (INCARNATION, false), "isr/isr/4", "that is fenced"),
    ] {
        let mut after = leader.clone();
        after.core.set_brokers(&[(copy.peer, incarnation, active)]);
        after.is_fetched(offset);
        demand!(
            after.core.proposal().is_none(),
            clause,
            "it to stay outside the ISR",
            "{copy} proposing a follower {defect}"
        );
    }
    copy.is_fetched(end);
    demand!(
        copy.core.high_watermark() < end,
        "isr/commit/2",
        "only the committed ISR to count",
        "{copy} reaching min.insync.replicas by counting a proposed member"
    );
    Ok(())
}

/// A proposed member counts as long as the controller may have accepted it.
fn keeps_proposals(mut copy: CoreCopy) -> Check {
    copy.elect(&[copy.me()]);
    copy.produce()?;
    copy.is_fetched(copy.end());
    let (Some(open), state) = (copy.core.proposal().cloned(), copy.core.state().clone()) else {
        return Ok(());
    };
    let earlier = AlterPartition { partition_epoch: open.partition_epoch - 1, ..open.clone() };
    // Otherwise it would wait for the follower anyway.
    copy.now = copy.now + 2 * copy.core.config().replica_lag_max;
    for (asked, result, what) in [
        (&open, None, "a lost response"),
        (&open, Some(Err(PartitionError::RequestTimedOut)), "REQUEST_TIMED_OUT"),
        (&open, Some(Err(PartitionError::NotController)), "NOT_CONTROLLER"),
        (&open, Some(Err(PartitionError::InvalidUpdateVersion)), "INVALID_UPDATE_VERSION"),
        (&open, Some(Err(PartitionError::FencedLeaderEpoch)), "FENCED_LEADER_EPOCH"),
        (&earlier, Some(Err(PartitionError::IneligibleReplica)), "the rejection of an earlier proposal"),
        (&earlier, Some(Ok(state.clone())), "the grant of an earlier proposal"),
    ] {
        let mut after = copy.clone();
        after.core.altered(copy.now, asked, result);
        after.core.assign(copy.now, &state);
        after.produce()?;
        demand!(
            after.core.high_watermark() <= copy.end(),
            "isr/safety/7",
            "it to count while the proposal may be granted",
            "{copy} committing without a proposed member after {what} and unchanged metadata"
        );
    }
    let granted = PartitionState {
        isr: vec![copy.me(), copy.peer],
        partition_epoch: state.partition_epoch + 1,
        ..state.clone()
    };
    copy.core.altered(copy.now, &open, Some(Ok(granted)));
    copy.core.assign(copy.now, &state);
    demand!(
        copy.core.maximal_isr().contains(&copy.peer),
        "isr/safety/7",
        "the newest ISR",
        "{copy} undoing a grant because of older metadata"
    );
    Ok(())
}

/// A follower that is always one fetch behind stays in the ISR. One that fetches without progress is dropped,
/// but counts until the controller grants that.
fn shrinks(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    let mut reached = copy.end();
    for round in 0..10 {
        let keeps_up = round < 5;
        if keeps_up {
            reached = copy.end();
        }
        copy.produce()?;
        copy.is_fetched(reached);
        copy.now = copy.now + copy.core.config().replica_lag_max / 3;
        copy.core.elapse(copy.now);
        demand!(
            !keeps_up || copy.core.proposal().is_none(),
            "isr/isr/5",
            "it to stay unchanged",
            "{copy} dropping a follower that keeps up with steady writes"
        );
    }
    demand!(
        copy.core.proposal().is_some(),
        "isr/isr/5",
        "a proposal to drop it",
        "{copy} keeping a follower that fetches without progress"
    );
    demand!(
        copy.core.high_watermark() <= reached,
        "isr/commit/1",
        "it to count until the grant",
        "{copy} committing without a follower that it proposes to drop"
    );
    Ok(())
}
