//! Trials of a quorum's follower or observer.

use std::fmt::Display;

use highwater_conformance_suite::checks::Observation;
use highwater_core::quorum::{
    FetchRequest, FetchResponse, FetchSnapshotRequest, Input, QuorumError, ReplicaKey, Request, Response,
    RoleName, SnapshotId, Timer, VoteRequest,
};
use highwater_core::{EpochEnd, Extent, NodeId};

use super::{Check, CoreCopy};
use crate::checks::kraft::epoch::NamedLeader;
use crate::checks::kraft::follower::{Acknowledgement, FollowerStep, Instruction};
use crate::checks::kraft::liveness::RoleTimeout;
use crate::checks::kraft::snapshot::{Part, PartRequest, SnapshotWrites};
use crate::oracle::{fetch_response, snapshot_byte};

/// A fetch and its response.
#[derive(Clone)]
struct Exchange {
    from: NodeId,
    request: FetchRequest,
    response: FetchResponse,
}

impl CoreCopy {
    /// Makes it fetch. The response carries two records and commits nothing.
    fn fetch(&mut self) -> Option<Exchange> {
        self.flush();
        self.expire(Timer::Retry);
        let (from, Request::Fetch(request)) = self.sent()? else { return None };
        let (epoch, base) = (request.epoch, request.offset);
        let records = vec![Extent { epoch, base, end: base + 2 }];
        let response = FetchResponse { leader: Some(from), records, ..fetch_response(epoch) };
        Some(Exchange { from, request, response })
    }

    /// Observes and returns a copy that has got the exchange, changed as `what` says.
    fn after(&self, sent: &Exchange, what: &str, change: &dyn Fn(&mut Exchange)) -> Result<Self, String> {
        let (mut after, mut exchange) = (self.clone(), sent.clone());
        change(&mut exchange);
        let Exchange { from, request, response } = exchange;
        let mut instruction = Instruction::keep(self.core.log(), self.committed());
        if request == sent.request && response.error.is_none() {
            instruction.take(&response);
        }
        after.respond(from, Request::Fetch(request), Response::Fetch(response));
        let node = format_args!("{self}, after a response {what},");
        self.observe_step(&node, &instruction, &after)?;
        if let Some((_, Request::FetchSnapshot(request))) = &after.sent() {
            PartRequest { node: &node, request, written: None, offer: instruction.offer }.check()?;
        }
        Ok(after)
    }

    fn observe_step(&self, node: &dyn Display, instruction: &Instruction, after: &Self) -> Check {
        let (before, after) = ((self.core.log(), self.committed()), (after.core.log(), after.committed()));
        Ok(FollowerStep { node, instruction, before, after }.check()?)
    }
}

type Change = fn(&mut Exchange);

const DEFECTS: [(Change, &str); 6] = [
    (
        |it| (it.request.epoch, it.response.epoch) = (it.request.epoch - 1, it.request.epoch - 1),
        "from the previous epoch",
    ),
    (|it| it.request.last_epoch -= 1, "to a fetch with another last epoch"),
    (
        |it| {
            it.request.offset += 1;
            it.response.records.clear();
        },
        "to a fetch from another offset",
    ),
    (|it| it.response.error = Some(QuorumError::NotLeaderOrFollower), "with an error"),
    (|it| it.response.records[0].base += 1, "that leaves a gap"),
    (|it| it.response.records[0].epoch += 1, "with records of a later epoch"),
];

pub(super) fn ignores_stale_answers(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    let Some(mut exchange) = copy.fetch() else { return Ok(()) };
    exchange.response.high_watermark = Some(exchange.request.offset);
    DEFECTS.into_iter().try_for_each(|(change, what)| copy.after(&exchange, what, &change).map(drop))
}

pub(super) fn takes_answers(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    let Some(exchange) = copy.fetch() else { return Ok(()) };
    let FetchRequest { offset, epoch, last_epoch, .. } = exchange.request;
    copy.after(&exchange, "that commits records that it lacks", &|it| {
        it.response.high_watermark = Some(offset + 3)
    })?;
    let mut longer =
        copy.after(&exchange, "with the high watermark 0", &|it| it.response.high_watermark = Some(0))?;
    longer.give(Input::Flushed { through: offset + 1 });
    let early = longer.sent();
    longer.expire(Timer::Retry);
    if early.or(longer.sent()).is_some() {
        let may_be_counted = copy.core.is_voter();
        Acknowledgement { node: &copy, offset: offset + 2, flushed: offset + 1, may_be_counted }.check()?;
    }
    // The leader's part of an epoch may be shorter or longer than the follower's.
    let Some(next) = longer.fetch() else { return Ok(()) };
    longer.after(&next, "that diverges", &|it| {
        it.response.records.clear();
        it.response.diverging = Some(EpochEnd { epoch: last_epoch.min(epoch), end: offset + 1 });
        it.response.high_watermark = Some(offset + 2);
    })?;
    Ok(())
}

pub(super) fn fetches_snapshots(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    let Some(mut exchange) = copy.fetch() else { return Ok(()) };
    let FetchRequest { offset, epoch, .. } = exchange.request;
    let snapshot = SnapshotId { end: offset + 3, epoch };
    exchange.response.records.clear();
    exchange.response.high_watermark = Some(snapshot.end);
    let offered = |snapshot| {
        copy.after(&exchange, "that names a snapshot", &|it| it.response.snapshot = Some(snapshot))
    };
    offered(SnapshotId { end: copy.committed() - 1, epoch })?;
    offered(SnapshotId { epoch: epoch + 1, ..snapshot })?;
    let mut loading = offered(snapshot)?;
    let Some((leader, Request::FetchSnapshot(first))) = loading.sent() else { return Ok(()) };
    let second = FetchSnapshotRequest { position: 1, ..first };
    let other = FetchSnapshotRequest { snapshot: SnapshotId { end: offset + 2, epoch }, ..second };
    let mut awaited = first.clone();
    for (request, which) in [
        (second.clone(), "that comes too early"),
        (first, "that is the first"),
        (other, "of another snapshot"),
        (FetchSnapshotRequest { epoch: epoch - 1, ..second }, "from the previous epoch"),
        (second, "that is the last"),
    ] {
        // The snapshot has two bytes, and each response one.
        let response = snapshot_byte(request.epoch, request.snapshot, request.position, 2);
        let part = Part::of(&awaited, &response);
        loading.respond(leader, Request::FetchSnapshot(request), Response::FetchSnapshot(response));
        let node = format_args!("{copy}, after a snapshot part {which},");
        SnapshotWrites { node: &node, part, is_binding: true, effects: &loading.effects }.check()?;
        awaited.position = part.map_or(awaited.position, |part| part.end);
    }
    loading.give(Input::Snapshot(snapshot));
    copy.observe_step(&format_args!("{copy}, after a snapshot,"), &Instruction::install(snapshot), &loading)
}

pub(super) fn outlives_its_leader(mut copy: CoreCopy, other: ReplicaKey) -> Check {
    let Some(exchange) =
        copy.fetch().filter(|it| it.from != other.id && copy.core.role() == RoleName::Follower)
    else {
        return Ok(());
    };
    let mut copy = copy.after(&exchange, "without records", &|it| it.response.records.clear())?;
    let (epoch, leader) = (copy.core.epoch(), ReplicaKey { id: exchange.from, ..other });
    let pre_vote = VoteRequest { pre_vote: true, ..copy.ballot(other, epoch) };
    copy.grants(&pre_vote, None, Some(true))?;
    copy.ask(copy.resignation(leader, epoch));
    copy.grants(&pre_vote, None, Some(false))?;
    // As the first successor, it stops following at once.
    let resigned_at = copy.now;
    copy.now = copy.now + copy.core.config().fetch_timeout / 2;
    copy.core.elapse(copy.now);
    let role = copy.core.role();
    let due = (role == RoleName::Follower).then_some(resigned_at);
    RoleTimeout { node: &copy, role, due, now: copy.now, leader_has_resigned: true }.check()?;
    for _ in 0..2 {
        copy.ask(copy.announcement(leader, epoch));
        NamedLeader { node: &copy, named: copy.core.leader(), elected: Some(leader.id), has_resigned: true }
            .check()?;
        copy.expire(Timer::Election);
    }
    Ok(())
}
