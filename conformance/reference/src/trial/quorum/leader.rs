//! Trials of a quorum's leader.

use std::time::Duration;

use highwater_core::quorum::{
    FetchRequest, FetchSnapshotRequest, Input, ReplicaKey, Request, Response, RoleName, SnapshotId, Timer,
};

use super::{Check, CoreCopy, STRANGER, reformatted};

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
}

/// A defect in a fetch, and the clause that forbids counting it.
type Defect = (fn(&mut FetchRequest), &'static str, &'static str);

/// Fetches that do not even show that a follower is alive.
const FOREIGN: [Defect; 3] = [
    (|fetch| fetch.epoch += 1, "from a later epoch", "kraft/fetch/2"),
    (|fetch| fetch.replica = STRANGER, "from an observer", "kraft/observers/1"),
    (|fetch| fetch.replica = reformatted(fetch.replica), "from other disks", "kraft/epoch/3"),
];
const DIVERGING: [Defect; 2] = [
    (|fetch| fetch.last_epoch -= 1, "that diverge", "kraft/fetch/1"),
    (|fetch| fetch.offset += 1, "beyond its log", "kraft/fetch/1"),
];

pub(super) fn counts_fetches(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    let (epoch, majority) = (copy.core.epoch(), copy.bare_majority());
    demand!(
        copy.core.append(copy.now, epoch - 1, 1).is_err(),
        "kraft/activation/1",
        "a refusal",
        "{copy} appending what was decided in an earlier epoch"
    );
    let Ok(batch) = copy.core.append(copy.now, epoch, 2) else { return Ok(()) };
    let mut early = copy.clone();
    early.give(Input::Flushed { through: batch.base });
    early.is_fetched_by(&majority, |_| {});
    demand!(
        early.committed() <= batch.base,
        "kraft/flush/2",
        "only flushed copies to count",
        "{copy} committing a batch that it wrote after its flush began"
    );
    copy.flush();
    for (change, defect, clause) in FOREIGN.into_iter().chain(DIVERGING) {
        let mut after = copy.clone();
        after.is_fetched_by(&majority, change);
        demand!(
            after.committed() == copy.committed(),
            clause,
            "them not to count",
            "{copy} committing based on fetches {defect}"
        );
    }
    copy.is_fetched_by(&majority[1..], |_| {});
    demand!(
        copy.committed() <= batch.base,
        "kraft/commit/3",
        "a majority",
        "{copy} committing based on repeated fetches from a minority"
    );
    Ok(())
}

pub(super) fn checks_quorum(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    const CLAUSE: &str = "kraft/check-quorum/1";
    let (timeout, majority) = (copy.core.config().fetch_timeout, copy.bare_majority());
    let leads_at = |copy: &CoreCopy, moment| {
        let mut core = copy.core.clone();
        core.elapse(moment);
        core.role() == RoleName::Leader
    };
    let limit = copy.now + timeout * 3 / 2;
    demand!(
        !leads_at(&copy, limit),
        CLAUSE,
        "it to resign",
        "{copy} leading after 1.5 fetch timeouts of silence"
    );
    copy.is_fetched_by(&majority, |_| {});
    demand!(
        leads_at(&copy, copy.now + timeout),
        CLAUSE,
        "it to keep leading",
        "{copy} resigning one fetch timeout after a majority fetched"
    );
    // The first fetches of a minority may complete a majority with earlier ones.
    copy.is_fetched_by(&majority[1..], |_| {});
    copy.now = copy.now + Duration::from_millis(1);
    copy.is_fetched_by(&majority[1..], |_| {});
    demand!(
        !leads_at(&copy, limit),
        CLAUSE,
        "it to resign",
        "{copy} leading 1.5 fetch timeouts after a majority last fetched"
    );
    for (change, defect, _) in FOREIGN {
        copy.is_fetched_by(&majority, change);
        demand!(
            !leads_at(&copy, limit),
            CLAUSE,
            "it to resign",
            "{copy} staying leader based on fetches {defect}"
        );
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
    let start = copy.core.forget_before(batch.end);
    demand!(
        start <= end,
        "kraft/snapshot/2",
        "a snapshot to replace only committed records",
        "{copy} discarding its log before {start}, with {end} committed"
    );
    let behind = FetchRequest { offset: start - 1, ..copy.fetch_by(replica) };
    let offers = matches!(copy.ask(Request::Fetch(behind)), Some(Response::Fetch(answer)) if answer.snapshot == Some(snapshot));
    demand!(
        offers,
        "kraft/snapshot/1",
        "its latest snapshot",
        "{copy} not offering it to a follower behind its log start"
    );
    for (asked_in, asked) in [(epoch - 1, snapshot), (epoch + 1, snapshot), (epoch, uncommitted)] {
        let request = FetchSnapshotRequest { replica, epoch: asked_in, snapshot: asked, position: 0 };
        let serves = matches!(copy.ask(Request::FetchSnapshot(request)), Some(Response::FetchSnapshot(answer)) if answer.error.is_none());
        demand!(
            !serves,
            "kraft/fetch/2",
            "a refusal",
            "{copy} serving a request for another snapshot, or from another epoch"
        );
    }
    Ok(())
}

pub(super) fn resigns(mut copy: CoreCopy, _: ReplicaKey) -> Check {
    copy.give(Input::Resign);
    copy.expire(Timer::Retry);
    demand!(
        matches!(copy.sent(), Some((_, Request::EndQuorumEpoch(_)))),
        "kraft/epoch/5",
        "its followers to be told",
        "{copy} not retrying an EndQuorumEpoch that got no response"
    );
    let appended = copy.core.append(copy.now, copy.core.epoch(), 1);
    demand!(appended.is_err(), "kraft/epoch/5", "a refusal", "{copy} appending after it resigned");
    Ok(())
}
