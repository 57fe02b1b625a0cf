//! Trials of a partition's replica.

use std::time::Duration;

use highwater_conformance_suite::checks::{Observation, Violation};
use highwater_core::partition::{
    Acks, AlterPartition, Effect, LeaderRecovery, Partition, PartitionError, PartitionFetch,
    PartitionFetched, PartitionState, Reader, Role,
};
use highwater_core::{EpochEnd, Extent, Instant, NodeId, Offset, Rng, Token};

use super::{TOKEN, pick};
use crate::checks::isr::broker::AppliedMetadata;
use crate::checks::isr::commit::{Commit, MaximalIsr};
use crate::checks::isr::metadata::Registration;
use crate::checks::isr::produce::{Admission, ProduceRequest, ProduceResponse, WaitingProducer, Write};
use crate::checks::isr::proposal::{DroppedFollower, Expansion, KeptFollower, Lag};
use crate::checks::isr::replica::ReplicaState;
use crate::checks::isr::truncate::{FollowerStep, LogStart};
use crate::oracle::{epoch_before, fetched, with_context};

type Check = Result<(), Violation>;

/// The broker epoch of all replicas in a trial.
const INCARNATION: i64 = 1 << 40;
/// Longer than any trial.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// A trial's batches have the tokens from here to `TOKEN`.
const FIRST_TOKEN: Token = TOKEN - 99;

/// A copy of a replica, and another replica of its partition.
#[derive(Clone)]
struct CoreCopy {
    core: Partition,
    now: Instant,
    peer: NodeId,
    /// The batches that it was given, and has not responded to.
    writes: Vec<(Token, Write)>,
}

pub(super) fn run(core: &Partition, now: Instant, rng: &mut Rng) -> super::Check {
    let mut peers = core.state().replicas.clone();
    peers.retain(|id| *id != core.config().me);
    if peers.is_empty() || core.role() == Role::Unassigned {
        return Ok(());
    }
    let mut copy = CoreCopy { core: core.clone(), now, peer: pick(rng, &peers), writes: Vec::new() };
    copy.core.set_brokers(&[(copy.peer, INCARNATION, true)]);
    copy.core.set_min_isr(now, 1);
    let trials: [fn(CoreCopy) -> Check; 6] =
        [ignores_stale_answers, takes_answers, acknowledges, expands, keeps_proposals, shrinks];
    let me = copy.me();
    Ok(pick(rng, &trials)(copy)
        .map_err(|violation| with_context(violation, format_args!("on a copy of {me}")))?)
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
        let (token, deadline, base) = (self.next_token(), self.now + TIMEOUT, self.end());
        let result = self.core.produce(self.now, token, Acks::All, 3, deadline);
        self.is_admitted(token, base, (base, result.err()))
    }

    /// Retries the batch at `base`.
    fn repeat(&mut self, base: Offset) -> Check {
        let (token, deadline, log_end) = (self.next_token(), self.now + TIMEOUT, self.end());
        let result = self.core.repeat(token, Acks::All, (base, base + 3), deadline);
        self.is_admitted(token, base, (log_end, result.err()))
    }

    fn next_token(&self) -> Token {
        self.writes.last().map_or(TOKEN, |(token, _)| token - 1)
    }

    /// Observes the error, if any, for a batch that arrived at this log end.
    fn is_admitted(
        &mut self,
        token: Token,
        base: Offset,
        (log_end, error): (Offset, Option<PartitionError>),
    ) -> Check {
        let deadline = (self.now + TIMEOUT).since(Instant(0));
        self.writes.push((token, Write { acks: Acks::All, base, end: base + 3, deadline }));
        let isr_size = self.core.state().isr.len();
        let request = ProduceRequest { acks: Acks::All, role: Role::Leader, isr_size, min_isr: 1, log_end };
        Admission { node: self.me(), request, error, log_end: self.end() }.check()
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

    /// Observes its responses to the trial's batches, of which those below `committed` are on both replicas.
    fn responds(&mut self, committed: Offset) -> Check {
        let (node, role) = (self.me(), self.core.role());
        while let Some(effect) = self.core.poll() {
            // The other tokens are those of the schedule.
            let Effect::Produced { token: token @ FIRST_TOKEN.., result } = effect else { continue };
            let place = self.writes.iter().position(|(waiting, _)| *waiting == token);
            ProduceResponse {
                node,
                write: place.map(|place| self.writes.remove(place).1),
                result,
                high_watermark: committed,
                has_batch: true,
                was_deposed: role != Role::Leader,
                is_below_min_isr: false,
                now: self.now.since(Instant(0)),
            }
            .check()?;
        }
        self.writes.iter().try_for_each(|&(_, write)| {
            WaitingProducer { node, write, role, high_watermark: committed }.check()
        })
    }

    /// Observes how far its high watermark has moved from `before`, with the peer at offset `fetched`.
    fn commits(
        &self,
        state: &PartitionState,
        proposal: Option<&AlterPartition>,
        min_isr: usize,
        (before, fetched): (Offset, Offset),
    ) -> Check {
        let (node, isr_size, high_watermark) = (self.me(), state.isr.len(), self.core.high_watermark());
        Commit { node, state, proposal, isr_size, min_isr, before, high_watermark, fetched: &|_| fetched }
            .check()
    }

    /// A response with no records and a high watermark beyond its log end.
    fn answer(&self) -> PartitionFetched {
        fetched(self.core.leader_epoch(), self.end() + 9, 0)
    }

    /// Gives a copy of it the response to a fetch.
    fn takes(&self, request: PartitionFetch, response: &PartitionFetched) -> Check {
        let mut core = self.core.clone();
        core.fetched(self.now, self.peer, &request, response);
        let step = FollowerStep {
            before: ReplicaState::of(&self.core),
            response: Some(response),
            request: Some((self.peer, request)),
            log_end: core.log().end(),
            high_watermark: core.high_watermark(),
        };
        step.check()
            .map_err(|violation| with_context(violation, format_args!("after {response:?} to {request:?}")))
    }
}

fn ignores_stale_answers(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    copy.elect(&[copy.peer, copy.me()]);
    let (request, old) = (copy.position(copy.end()), copy.core.state().clone());
    let diverging = Some(EpochEnd { epoch: request.last_epoch, end: request.offset - 3 });
    let cut = PartitionFetched { diverging, ..copy.answer() };
    copy.takes(PartitionFetch { offset: request.offset + 1, ..request }, &cut)?;
    copy.takes(PartitionFetch { last_epoch: request.last_epoch - 1, ..request }, &cut)?;
    copy.takes(
        request,
        &PartitionFetched { error: Some(PartitionError::NotLeaderOrFollower), ..copy.answer() },
    )?;
    for isr in [[copy.peer, copy.me()], [copy.me(), copy.peer]] {
        let before = copy.core.clone();
        copy.elect(&isr);
        let before = ReplicaState::of(&before);
        let (log_end, high_watermark) = (copy.end(), copy.core.high_watermark());
        FollowerStep { before, response: None, request: None, log_end, high_watermark }.check()?;
        copy.takes(request, &cut)?;
    }
    let newest = &copy.core.state().clone();
    copy.core.assign(copy.now, &old);
    AppliedMetadata { replica: ReplicaState::of(&copy.core), newest, role: Role::Leader }.check()
}

fn takes_answers(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    let (shared, epoch) = (copy.end(), copy.core.leader_epoch());
    copy.lead()?;
    copy.elect(&[copy.peer, copy.me()]);
    let (request, end) = (copy.position(copy.end()), copy.end());
    for theirs in [shared - 3, shared + 2, end + 1] {
        copy.takes(
            request,
            &PartitionFetched { diverging: Some(EpochEnd { epoch, end: theirs }), ..copy.answer() },
        )?;
    }
    for (epoch, base) in
        [(request.leader_epoch, end), (request.leader_epoch, end + 1), (request.leader_epoch + 1, end)]
    {
        copy.takes(
            request,
            &PartitionFetched { records: vec![Extent { epoch, base, end: base + 3 }], ..copy.answer() },
        )?;
    }
    Ok(())
}

/// A batch and its retry are acknowledged once the whole batch is committed, and not when the request times
/// out or the leadership ends.
fn acknowledges(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    let end = copy.end();
    copy.produce()?;
    copy.repeat(end - 3)?;
    for offset in [end - 1, end] {
        copy.is_fetched(offset);
        copy.responds(offset)?;
    }
    let mut late = copy.clone();
    late.core.forget_before(end + 1);
    LogStart { node: copy.me(), start: late.core.log().start(), deletable: end }.check()?;
    late.now = copy.now + TIMEOUT;
    late.core.elapse(late.now);
    late.responds(end)?;
    copy.elect(&[copy.peer]);
    copy.responds(end)
}

fn expands(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    let before = copy.core.high_watermark();
    copy.core.set_min_isr(copy.now, 2);
    copy.elect(&[copy.me()]);
    let end = copy.end();
    let mut ahead = copy.clone();
    ahead.core.set_min_isr(copy.now, 1);
    ahead.produce()?;
    // A follower that is short of the epoch's start or of the high watermark, has restarted, or is fenced.
    for (leader, offset, epoch, is_active) in [
        (&copy, end - 1, INCARNATION, true),
        (&ahead, end + 2, INCARNATION, true),
        (&copy, end, INCARNATION + 1, true),
        (&copy, end, INCARNATION, false),
    ] {
        let mut after = leader.clone();
        after.core.set_brokers(&[(copy.peer, epoch, is_active)]);
        after.is_fetched(offset);
        if after.core.proposal().is_some() {
            Expansion {
                node: copy.me(),
                recovery: LeaderRecovery::Recovered,
                // Alone in the ISR, it has committed all that it appended in this epoch.
                high_watermark: leader.end(),
                epoch_start: end,
                follower: copy.peer,
                broker_epoch: INCARNATION,
                fetches: &[(offset, INCARNATION)],
                registration: Some(Registration { epoch, is_active }),
            }
            .check()?;
        }
    }
    copy.is_fetched(end);
    copy.commits(copy.core.state(), copy.core.proposal(), 2, (before, end))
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
    for (request, result, what) in [
        (&open, None, "a lost response"),
        (&open, Some(Err(PartitionError::RequestTimedOut)), "REQUEST_TIMED_OUT"),
        (&open, Some(Err(PartitionError::NotController)), "NOT_CONTROLLER"),
        (&open, Some(Err(PartitionError::InvalidUpdateVersion)), "INVALID_UPDATE_VERSION"),
        (&open, Some(Err(PartitionError::FencedLeaderEpoch)), "FENCED_LEADER_EPOCH"),
        (&earlier, Some(Err(PartitionError::IneligibleReplica)), "the rejection of an earlier proposal"),
        (&earlier, Some(Ok(state.clone())), "the grant of an earlier proposal"),
    ] {
        let mut after = copy.clone();
        after.core.altered(copy.now, request, result);
        after.core.assign(copy.now, &state);
        after.produce()?;
        after.commits(&state, Some(&open), 1, (copy.core.high_watermark(), copy.end())).map_err(
            |violation| with_context(violation, format_args!("after {what} and unchanged metadata")),
        )?;
    }
    let isr = [copy.me(), copy.peer];
    let granted =
        PartitionState { isr: isr.to_vec(), partition_epoch: state.partition_epoch + 1, ..state.clone() };
    copy.core.altered(copy.now, &open, Some(Ok(granted)));
    copy.core.assign(copy.now, &state);
    MaximalIsr { node: copy.me(), members: &copy.core.maximal_isr(), isr: &isr }
        .check()
        .map_err(|violation| with_context(violation, "after a grant and older metadata"))
}

/// A follower that is always one fetch behind stays in the ISR. One that fetches without progress is dropped,
/// but counts until the controller grants that.
fn shrinks(mut copy: CoreCopy) -> Check {
    copy.lead()?;
    let (state, before, time_max) =
        (copy.core.state().clone(), copy.core.high_watermark(), copy.core.config().replica_lag_max);
    let (mut reached, mut caught_up, mut last_fetch) = (copy.end(), copy.now, copy.now);
    for round in 0..10 {
        if round < 5 {
            (reached, caught_up) = (copy.end(), last_fetch);
        }
        copy.produce()?;
        copy.is_fetched(reached);
        (last_fetch, copy.now) = (copy.now, copy.now + time_max / 3);
        copy.core.elapse(copy.now);
        let (node, follower, time) = (copy.me(), copy.peer, copy.now.since(caught_up));
        let lag = Lag { node, follower, time, time_max, fetched: Some(reached), log_end: copy.end() };
        if copy.core.proposal().is_some() {
            DroppedFollower(lag).check()?;
        } else if round == 9 {
            KeptFollower(lag).check()?;
        }
    }
    copy.commits(&state, None, 1, (before, reached))
}
