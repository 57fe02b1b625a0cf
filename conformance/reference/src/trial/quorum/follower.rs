//! Trials of a quorum's follower or observer.

use highwater_core::quorum::{
    Effect, FetchRequest, FetchResponse, FetchSnapshotRequest, Input, QuorumError, ReplicaKey, Request,
    Response, RoleName, SnapshotId, Timer, VoteRequest,
};
use highwater_core::{EpochEnd, Extent, NodeId};

use super::{Check, CoreCopy};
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

    fn after(&self, exchange: &Exchange, change: &dyn Fn(&mut Exchange)) -> Self {
        let (mut after, mut exchange) = (self.clone(), exchange.clone());
        change(&mut exchange);
        let Exchange { from, request, response } = exchange;
        after.respond(from, Request::Fetch(request), Response::Fetch(response));
        after
    }

    /// Answers a request for a two-byte snapshot with one byte. If it is written, returns whether it is
    /// written as the last chunk.
    fn takes_part(&mut self, from: NodeId, request: FetchSnapshotRequest) -> Option<bool> {
        let response = snapshot_byte(request.epoch, request.snapshot, request.position, 2);
        self.respond(from, Request::FetchSnapshot(request), Response::FetchSnapshot(response));
        self.effects.iter().find_map(|effect| match effect {
            Effect::WriteSnapshot { complete, .. } => Some(*complete),
            _ => None,
        })
    }
}

type Defect = (fn(&mut Exchange), &'static str, &'static str);

const STALE: [Defect; 6] = [
    (
        |it| (it.request.epoch, it.response.epoch) = (it.request.epoch - 1, it.request.epoch - 1),
        "from the previous epoch",
        "kraft/fetch/2",
    ),
    (|it| it.request.last_epoch -= 1, "to a fetch with another last epoch", "kraft/fetch/4"),
    (
        |it| {
            it.request.offset += 1;
            it.response.records.clear();
        },
        "to a fetch from another offset",
        "kraft/fetch/4",
    ),
    (|it| it.response.error = Some(QuorumError::NotLeaderOrFollower), "with an error", "kraft/fetch/4"),
    (|it| it.response.records[0].base += 1, "that leaves a gap", "kraft/safety/4"),
    (|it| it.response.records[0].epoch += 1, "with records of a later epoch", "kraft/fetch/6"),
];

pub(super) fn ignores_stale_answers(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    let Some(mut exchange) = copy.fetch() else { return Ok(()) };
    exchange.response.high_watermark = Some(exchange.request.offset);
    for (change, defect, clause) in STALE {
        let after = copy.after(&exchange, &change);
        // A response with invalid records still confirms the position.
        let confirms = matches!(clause, "kraft/safety/4" | "kraft/fetch/6");
        demand!(
            after.core.log() == copy.core.log() && (confirms || after.committed() == copy.committed()),
            clause,
            "it to be dropped",
            "{copy} accepting a response {defect}"
        );
    }
    Ok(())
}

pub(super) fn takes_answers(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    let Some(exchange) = copy.fetch() else { return Ok(()) };
    let FetchRequest { offset, epoch, last_epoch, .. } = exchange.request;
    let ahead = copy.after(&exchange, &|it| it.response.high_watermark = Some(offset + 3));
    demand!(
        ahead.committed() <= offset + 2,
        "kraft/commit/5",
        "a high watermark within its log",
        "{copy} committing records that it lacks"
    );
    let mut longer = copy.after(&exchange, &|it| it.response.high_watermark = Some(0));
    demand!(
        longer.committed() == copy.committed(),
        "kraft/commit/4",
        "it to stay unchanged",
        "{copy} moving its high watermark for a leader that reports 0"
    );
    longer.give(Input::Flushed { through: offset + 1 });
    let early = longer.sent();
    longer.expire(Timer::Retry);
    demand!(
        !copy.core.is_voter() || early.or(longer.sent()).is_none(),
        "kraft/flush/1",
        "it to flush first",
        "{copy} fetching after half of its new records were flushed"
    );
    // The leader's part of an epoch may be shorter or longer than the follower's.
    let Some(next) = longer.fetch() else { return Ok(()) };
    let (diverging, shared) = match last_epoch < epoch {
        true => (EpochEnd { epoch: last_epoch, end: offset + 1 }, offset),
        false => (EpochEnd { epoch, end: offset + 1 }, offset + 1),
    };
    let cut = longer.after(&next, &|it| {
        it.response.records.clear();
        (it.response.diverging, it.response.high_watermark) = (Some(diverging), Some(offset + 2));
    });
    let log = cut.core.log();
    demand!(
        log.end() == shared,
        "kraft/fetch/3",
        "the smaller end offset of the shared epoch",
        "{copy} truncating to {} instead of {shared}",
        log.end()
    );
    demand!(
        log.flushed() <= shared,
        "kraft/flush/1",
        "the records that replace them to need a flush",
        "{copy} counting truncated records as flushed"
    );
    demand!(
        cut.committed() == copy.committed(),
        "kraft/commit/5",
        "only a verified log to be committed",
        "{copy} adopting the high watermark of a diverging response"
    );
    Ok(())
}

pub(super) fn fetches_snapshots(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    let Some(mut exchange) = copy.fetch() else { return Ok(()) };
    let FetchRequest { offset, epoch, .. } = exchange.request;
    let snapshot = SnapshotId { end: offset + 3, epoch };
    exchange.response.records.clear();
    exchange.response.high_watermark = Some(snapshot.end);
    for unfit in
        [SnapshotId { end: copy.committed() - 1, epoch }, SnapshotId { epoch: epoch + 1, ..snapshot }]
    {
        let sent = copy.after(&exchange, &|it| it.response.snapshot = Some(unfit)).sent();
        demand!(
            !matches!(sent, Some((_, Request::FetchSnapshot(_)))),
            "kraft/snapshot/2",
            "no snapshot that undoes commits or is from a later epoch",
            "{copy} fetching the snapshot {}@{}",
            unfit.end,
            unfit.epoch
        );
    }
    let mut loading = copy.after(&exchange, &|it| it.response.snapshot = Some(snapshot));
    demand!(
        loading.committed() == copy.committed(),
        "kraft/commit/5",
        "only a verified log to be committed",
        "{copy} adopting the high watermark of a response that names a snapshot"
    );
    let Some((leader, Request::FetchSnapshot(first))) = loading.sent() else { return Ok(()) };
    let second = FetchSnapshotRequest { position: 1, ..first };
    let other = FetchSnapshotRequest { snapshot: SnapshotId { end: offset + 2, epoch }, ..second };
    for (request, expected, which) in [
        (second.clone(), None, "that comes too early"),
        (first, Some(false), "that is the first"),
        (other, None, "of another snapshot"),
        (FetchSnapshotRequest { epoch: epoch - 1, ..second }, None, "from the previous epoch"),
        (second, Some(true), "that is the last"),
    ] {
        demand!(
            loading.takes_part(leader, request) == expected,
            "kraft/snapshot/1",
            "exactly the expected parts to be written",
            "{copy} mishandling a snapshot part {which}"
        );
    }
    loading.give(Input::Snapshot(snapshot));
    let (end, last) = (loading.core.log().end(), loading.core.log().last_epoch());
    demand!(
        (end, last) == (snapshot.end, epoch),
        "kraft/snapshot/1",
        "the snapshot's end and epoch",
        "{copy} at {end}@{last} after the snapshot {}@{epoch}",
        snapshot.end
    );
    Ok(())
}

pub(super) fn outlives_its_leader(mut copy: CoreCopy, other: ReplicaKey) -> Check {
    let Some(exchange) =
        copy.fetch().filter(|it| it.from != other.id && copy.core.role() == RoleName::Follower)
    else {
        return Ok(());
    };
    let mut copy = copy.after(&exchange, &|it| it.response.records.clear());
    let (epoch, leader) = (copy.core.epoch(), ReplicaKey { id: exchange.from, ..other });
    let pre_vote = VoteRequest { pre_vote: true, ..copy.ballot(other, epoch) };
    demand!(
        !copy.grants(pre_vote.clone()),
        "kraft/prevote/1",
        "a refusal",
        "{copy} granting a pre-vote while its leader still responds"
    );
    copy.ask(copy.resignation(leader, epoch));
    demand!(
        copy.grants(pre_vote),
        "kraft/epoch/8",
        "a grant",
        "{copy} refusing a pre-vote after its leader resigned"
    );
    copy.now = copy.now + copy.core.config().fetch_timeout / 2;
    copy.core.elapse(copy.now);
    demand!(
        copy.core.role() != RoleName::Follower,
        "kraft/epoch/5",
        "it to campaign",
        "{copy} waiting for a leader that resigned"
    );
    for _ in 0..2 {
        copy.ask(copy.announcement(leader, epoch));
        demand!(
            copy.core.leader().is_none(),
            "kraft/epoch/8",
            "it not to follow again in that epoch",
            "{copy} following a leader that resigned"
        );
        copy.expire(Timer::Election);
    }
    Ok(())
}
