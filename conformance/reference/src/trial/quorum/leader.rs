//! Trials of a quorum's leader.

use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_core::quorum::{
    FetchRequest, FetchSnapshotRequest, Input, ReplicaKey, Request, Response, RoleName, SnapshotId, Timer,
};
use highwater_core::{Epoch, Extent, Instant, Offset};

use super::{Check, CoreCopy, NON_MEMBER, reformatted};
use crate::checks::kraft::commit::{Append, FetchesCounted, LeaderCommit};
use crate::checks::kraft::epoch::ResignationRetry;
use crate::checks::kraft::fetch::{Answered, FetchExchange, Server};
use crate::checks::kraft::liveness::{QuorumCheck, Reply};
use crate::checks::kraft::snapshot::{LogStart, SnapshotExchange};

impl CoreCopy {
    /// A fetch from its log end.
    fn fetch_by(&self, replica: ReplicaKey) -> FetchRequest {
        let (epoch, offset) = (self.core.epoch(), self.core.log().end());
        FetchRequest { replica, epoch, offset, last_epoch: epoch, high_watermark: None, max_wait_ms: 0 }
    }

    /// Makes each of `replicas` fetch twice.
    fn is_fetched_by(&mut self, replicas: &[ReplicaKey], change: fn(&mut FetchRequest)) {
        for replica in replicas.repeat(2) {
            let mut request = self.fetch_by(replica);
            change(&mut request);
            self.ask(Request::Fetch(request));
        }
    }

    /// The smallest set of other voters that forms a majority with it.
    fn bare_majority(&self) -> Vec<ReplicaKey> {
        self.others()[..self.core.voters().count() / 2].to_vec()
    }

    /// Has it append a record that was decided in `epoch`.
    fn observe_append(&mut self, epoch: Epoch, led_epoch: Option<Epoch>) -> Check {
        let base = self.core.log().end();
        let appended = self.core.append(self.now, epoch, 1).ok();
        Ok(Append { node: self, led_epoch, requested: Extent { epoch, base, end: base + 1 }, appended }
            .check()?)
    }

    /// Observes a copy that has flushed its log up to `flushed`, after `fetchers` have fetched all of `batch`.
    fn observe_commit(&self, batch: Extent, flushed: Offset, fetchers: &[ReplicaKey]) -> Check {
        let (mut after, mut log) = (self.clone(), self.core.log().clone());
        after.give(Input::Flushed { through: flushed });
        log.flush_to(flushed);
        log.flushed_only_to(flushed);
        after.is_fetched_by(fetchers, |_| {});
        let reached = |key: &ReplicaKey| (0, if fetchers.contains(key) { batch.end } else { batch.base });
        LeaderCommit {
            node: self,
            high_watermark: after.committed(),
            before: self.committed(),
            epoch_start: 0,
            voters: self.core.voters().count(),
            own: Some(&log),
            fetched: &self.others().iter().map(reached).collect::<Vec<_>>(),
        }
        .check()?;
        Ok(())
    }

    /// Observes a copy whose timers fire at `moment`, and that a majority last fetched from at `fetched`.
    fn observe_quorum_check(&self, fetched: Instant, moment: Instant, since: &str) -> Check {
        let mut core = self.core.clone();
        core.elapse(moment);
        QuorumCheck {
            node: &format_args!("{self}, with {since} since,"),
            leads: core.role() == RoleName::Leader,
            now: moment + Duration::from_micros(1),
            fetch_timeout: core.config().fetch_timeout,
            majority_fetched: Some((fetched, fetched)),
        }
        .check()?;
        Ok(())
    }

    /// The copy as the leader of its epoch, with this snapshot.
    fn server(&self, snapshot: SnapshotId) -> Server<'_> {
        let (epoch, log) = (self.core.epoch(), self.core.log());
        Server { epoch, leads: true, log, snapshot: Some(snapshot), high_watermark: self.committed() }
    }
}

type Change = fn(&mut FetchRequest);

/// Fetches that do not even show that a follower is alive.
const FOREIGN: [(Change, &str); 3] = [
    (|fetch| fetch.epoch += 1, "fetches from a later epoch"),
    (|fetch| fetch.replica = NON_MEMBER, "fetches from an observer"),
    (|fetch| fetch.replica = reformatted(fetch.replica), "fetches from other disks"),
];
const DIVERGING: [Change; 2] = [|fetch| fetch.last_epoch -= 1, |fetch| fetch.offset += 1];

pub(super) fn counts_fetches(mut copy: CoreCopy, other: ReplicaKey) -> Check {
    let (epoch, majority) = (copy.core.epoch(), copy.bare_majority());
    copy.observe_append(epoch - 1, Some(epoch))?;
    let Ok(batch) = copy.core.append(copy.now, epoch, 2) else { return Ok(()) };
    // The batch was written after the flush began.
    copy.observe_commit(batch, batch.base, &majority)?;
    copy.flush();
    for change in FOREIGN.map(|(change, _)| change).into_iter().chain(DIVERGING) {
        let (mut after, mut fetch) = (copy.clone(), copy.fetch_by(other));
        after.is_fetched_by(&majority, change);
        change(&mut fetch);
        FetchesCounted { node: &copy, fetch: &fetch, before: &copy.core, after: &after.core }.check()?;
    }
    copy.observe_commit(batch, batch.end, &majority[1..])
}

pub(super) fn checks_quorum(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    let (began, timeout, majority) = (copy.now, copy.core.config().fetch_timeout, copy.bare_majority());
    let limit = began + timeout * 3 / 2;
    copy.observe_quorum_check(began, limit, "no fetch")?;
    copy.is_fetched_by(&majority, |_| {});
    copy.observe_quorum_check(began, began + timeout, "no fetch")?;
    // The first fetches of a minority may complete a majority with earlier ones.
    copy.is_fetched_by(&majority[1..], |_| {});
    copy.now = copy.now + Duration::from_millis(1);
    copy.is_fetched_by(&majority[1..], |_| {});
    copy.observe_quorum_check(began, limit, "fetches from a minority")?;
    for (change, fetches) in FOREIGN {
        copy.is_fetched_by(&majority, change);
        copy.observe_quorum_check(began, limit, fetches)?;
    }
    Ok(())
}

pub(super) fn serves_snapshots(mut copy: CoreCopy, replica: ReplicaKey) -> Check {
    copy.flush();
    copy.is_fetched_by(&copy.others(), |_| {});
    let (epoch, end) = (copy.core.epoch(), copy.committed());
    let Ok(batch) = copy.core.append(copy.now, epoch, 1) else { return Ok(()) };
    let (snapshot, uncommitted) = (SnapshotId { end, epoch }, SnapshotId { end: batch.end, epoch });
    copy.give(Input::Snapshot(snapshot));
    copy.give(Input::Snapshot(uncommitted));
    let (before, start) = (copy.core.log().start(), copy.core.forget_before(batch.end));
    LogStart { node: &copy, before, requested: batch.end, snapshot: Some(snapshot), after: start }.check()?;
    let behind = &FetchRequest { offset: start - 1, ..copy.fetch_by(replica) };
    let request = Request::Fetch(behind.clone());
    let response = copy.ask(request.clone());
    Reply { node: &copy, request: &request, response: response.as_ref() }.check()?;
    if let Some(Response::Fetch(response)) = &response {
        let when = Answered::AtOnce(copy.core.leader());
        FetchExchange { node: &copy, server: copy.server(snapshot), request: behind, response, when }
            .check()?;
    }
    for (request_epoch, requested) in [(epoch - 1, snapshot), (epoch + 1, snapshot), (epoch, uncommitted)] {
        let request =
            &FetchSnapshotRequest { replica, epoch: request_epoch, snapshot: requested, position: 0 };
        if let Some(Response::FetchSnapshot(response)) = &copy.ask(Request::FetchSnapshot(request.clone())) {
            SnapshotExchange { node: &copy, server: copy.server(snapshot), request, response }.check()?;
        }
    }
    Ok(())
}

pub(super) fn resigns(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    copy.give(Input::Resign);
    copy.expire(Timer::Retry);
    ResignationRetry { node: &copy, sent: copy.sent().map(|(_, request)| request).as_ref() }.check()?;
    copy.observe_append(copy.core.epoch(), None)
}
