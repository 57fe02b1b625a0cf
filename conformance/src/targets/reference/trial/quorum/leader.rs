//! Trials of a quorum's leader.

use std::time::Duration;

use highwater_core::quorum::{
    FetchRequest, FetchSnapshotRequest, Input, ReplicaKey, Request, Response, RoleName, SnapshotId, Timer,
};

use super::{Check, STRANGER, Twin, reformatted};

impl Twin {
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

pub(super) fn counts_fetches(mut twin: Twin, _: ReplicaKey) -> Check {
    let (epoch, majority) = (twin.core.epoch(), twin.bare_majority());
    demand!(
        twin.core.append(twin.now, epoch - 1, 1).is_err(),
        "kraft/activation/1",
        "a refusal",
        "{twin} appending what was decided in an earlier epoch"
    );
    let Ok(batch) = twin.core.append(twin.now, epoch, 2) else { return Ok(()) };
    let mut early = twin.clone();
    early.give(Input::Flushed { through: batch.base });
    early.is_fetched_by(&majority, |_| {});
    demand!(
        early.committed() <= batch.base,
        "kraft/flush/2",
        "only flushed copies to count",
        "{twin} committing a batch that it wrote after its flush began"
    );
    twin.flush();
    for (change, defect, clause) in FOREIGN.into_iter().chain(DIVERGING) {
        let mut after = twin.clone();
        after.is_fetched_by(&majority, change);
        demand!(
            after.committed() == twin.committed(),
            clause,
            "them not to count",
            "{twin} committing based on fetches {defect}"
        );
    }
    twin.is_fetched_by(&majority[1..], |_| {});
    demand!(
        twin.committed() <= batch.base,
        "kraft/commit/3",
        "a majority",
        "{twin} committing based on repeated fetches from a minority"
    );
    Ok(())
}

pub(super) fn checks_quorum(mut twin: Twin, _: ReplicaKey) -> Check {
    const CLAUSE: &str = "kraft/check-quorum/1";
    let (timeout, majority) = (twin.core.config().fetch_timeout, twin.bare_majority());
    let leads_at = |twin: &Twin, moment| {
        let mut core = twin.core.clone();
        core.elapse(moment);
        core.role() == RoleName::Leader
    };
    let limit = twin.now + timeout * 3 / 2;
    demand!(
        !leads_at(&twin, limit),
        CLAUSE,
        "it to resign",
        "{twin} leading after 1.5 fetch timeouts of silence"
    );
    twin.is_fetched_by(&majority, |_| {});
    demand!(
        leads_at(&twin, twin.now + timeout),
        CLAUSE,
        "it to keep leading",
        "{twin} resigning one fetch timeout after a majority fetched"
    );
    // The first fetches of a minority may complete a majority with earlier ones.
    twin.is_fetched_by(&majority[1..], |_| {});
    twin.now = twin.now + Duration::from_millis(1);
    twin.is_fetched_by(&majority[1..], |_| {});
    demand!(
        !leads_at(&twin, limit),
        CLAUSE,
        "it to resign",
        "{twin} leading 1.5 fetch timeouts after a majority last fetched"
    );
    for (change, defect, _) in FOREIGN {
        twin.is_fetched_by(&majority, change);
        demand!(
            !leads_at(&twin, limit),
            CLAUSE,
            "it to resign",
            "{twin} staying leader based on fetches {defect}"
        );
    }
    Ok(())
}

pub(super) fn serves_snapshots(mut twin: Twin, replica: ReplicaKey) -> Check {
    twin.flush();
    twin.is_fetched_by(&twin.others(), |_| {});
    let (epoch, end) = (twin.core.epoch(), twin.committed());
    let Ok(batch) = twin.core.append(twin.now, epoch, 1) else { return Ok(()) };
    let (snapshot, uncommitted) = (SnapshotId { end, epoch }, SnapshotId { end: batch.end, epoch });
    twin.give(Input::Snapshot(snapshot));
    twin.give(Input::Snapshot(uncommitted));
    let start = twin.core.forget_before(batch.end);
    demand!(
        start <= end,
        "kraft/snapshot/2",
        "a snapshot to replace only committed records",
        "{twin} discarding its log before {start}, with {end} committed"
    );
    let behind = FetchRequest { offset: start - 1, ..twin.fetch_by(replica) };
    let offers = matches!(twin.ask(Request::Fetch(behind)), Some(Response::Fetch(answer)) if answer.snapshot == Some(snapshot));
    demand!(
        offers,
        "kraft/snapshot/1",
        "its latest snapshot",
        "{twin} not offering it to a follower behind its log start"
    );
    for (asked_in, asked) in [(epoch - 1, snapshot), (epoch + 1, snapshot), (epoch, uncommitted)] {
        let request = FetchSnapshotRequest { replica, epoch: asked_in, snapshot: asked, position: 0 };
        let serves = matches!(twin.ask(Request::FetchSnapshot(request)), Some(Response::FetchSnapshot(answer)) if answer.error.is_none());
        demand!(
            !serves,
            "kraft/fetch/2",
            "a refusal",
            "{twin} serving a request for another snapshot, or from another epoch"
        );
    }
    Ok(())
}

pub(super) fn resigns(mut twin: Twin, _: ReplicaKey) -> Check {
    twin.give(Input::Resign);
    twin.expire(Timer::Retry);
    demand!(
        matches!(twin.sent(), Some((_, Request::EndQuorumEpoch(_)))),
        "kraft/epoch/5",
        "its followers to be told",
        "{twin} not retrying an EndQuorumEpoch that got no response"
    );
    let appended = twin.core.append(twin.now, twin.core.epoch(), 1);
    demand!(appended.is_err(), "kraft/epoch/5", "a refusal", "{twin} appending after it resigned");
    Ok(())
}
