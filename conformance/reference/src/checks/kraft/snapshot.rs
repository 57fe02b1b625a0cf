//! Snapshots: how they are served, fetched and installed, and what they may replace.

use std::fmt::Display;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Offset;
use highwater_core::quorum::{
    Effect, FetchSnapshotRequest, FetchSnapshotResponse, Quorum, QuorumError, SnapshotId,
};

use super::fetch::Server;
use super::model::Sent;

/// A range of a snapshot's bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Part {
    pub(crate) snapshot: SnapshotId,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) is_last: bool,
}

impl Part {
    /// The part in a response, if the response is valid and answers the request.
    pub(crate) fn of(request: &FetchSnapshotRequest, response: &FetchSnapshotResponse) -> Option<Self> {
        let FetchSnapshotRequest { epoch, snapshot, position: start, .. } = *request;
        let (end, size) = (start + response.length, response.size);
        let is_asked = (response.epoch, response.snapshot, response.position) == (epoch, snapshot, start);
        let is_valid = response.error.is_none() && (end == size || end < size && response.length > 0);
        (is_asked && is_valid).then_some(Self { snapshot, start, end, is_last: end == size })
    }
}

/// A request for a part of a snapshot, and its response.
pub(crate) struct SnapshotExchange<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) server: Server<'a>,
    pub(crate) request: &'a FetchSnapshotRequest,
    pub(crate) response: &'a FetchSnapshotResponse,
}

fn leader_serves_its_latest_snapshot(exchange: &SnapshotExchange<'_>) -> Outcome {
    let SnapshotExchange { node, server, request, response } = *exchange;
    let missing = (server.snapshot != Some(request.snapshot)).then_some(QuorumError::SnapshotNotFound);
    let error = server.error_in(request.epoch).or(missing);
    ensure!(
        (response.error, response.epoch, response.snapshot, response.position)
            == (error, server.epoch, request.snapshot, request.position),
        "the error {error:?}, with its own epoch and the requested part",
        "{node} answering {request:?} with {response:?}"
    );
    Ok(())
}

/// A node asks for a part of a snapshot.
pub(crate) struct PartRequest<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) request: &'a FetchSnapshotRequest,
    /// The snapshot that it is writing, and how far it has come.
    pub(crate) written: Option<(SnapshotId, u64)>,
    /// The valid snapshot that its leader has just offered.
    pub(crate) offer: Option<SnapshotId>,
}

fn next_part_is_requested(&PartRequest { node, request, written, offer }: &PartRequest<'_>) -> Outcome {
    let requested = Some((request.snapshot, request.position));
    ensure!(
        requested == written || requested == offer.map(|offer| (offer, 0)),
        "the next part of a snapshot that undoes no commit and is not from a later epoch",
        "{node} sending {request:?}"
    );
    Ok(())
}

fn part_is_requested_from_the_leader(sent: &Sent<'_, FetchSnapshotRequest>) -> Outcome {
    let Sent { model, to, request } = *sent;
    ensure!(
        request.replica == model.config.me && model.may_fetch_from(to) && sent.is_to_a_peer_in(request.epoch),
        "its own key and epoch, sent to its leader",
        "{request:?} sent to {to}"
    );
    Ok(())
}

/// The effects of an input, and the part of a snapshot that the input brings.
pub(crate) struct SnapshotWrites<'a> {
    pub(crate) node: &'a dyn Display,
    /// `None` unless it is the valid part that the node waits for.
    pub(crate) part: Option<Part>,
    /// Whether it must act on the input. Otherwise it may also drop it.
    pub(crate) is_binding: bool,
    pub(crate) effects: &'a [Effect],
}

fn exactly_the_awaited_part_is_written(writes: &SnapshotWrites<'_>) -> Outcome {
    let SnapshotWrites { node, part, is_binding, effects } = *writes;
    let mut is_missing = is_binding && part.is_some();
    for effect in effects {
        let Effect::WriteSnapshot { snapshot, position, complete } = *effect else { continue };
        ensure!(
            part.is_some_and(|it| (it.snapshot, it.start, it.is_last) == (snapshot, position, complete)),
            "the part that it waits for: {part:?}",
            "{node} with {effect:?}"
        );
        is_missing = false;
    }
    ensure!(!is_missing, "it to be written", "{node} dropping {part:?}");
    Ok(())
}

/// A core has its driver replace the log with a snapshot.
pub(crate) struct Installation {
    pub(crate) leads: bool,
    pub(crate) snapshot: SnapshotId,
}

fn leader_installs_no_snapshot(&Installation { leads, snapshot }: &Installation) -> Outcome {
    ensure!(!leads, "only a follower to do so", "a leader that installs {snapshot:?}");
    Ok(())
}

/// A node was told to discard its log before an offset.
pub(crate) struct LogStart<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) before: Offset,
    pub(crate) requested: Offset,
    /// Its latest snapshot of committed records.
    pub(crate) snapshot: Option<SnapshotId>,
    pub(crate) after: Offset,
}

fn log_starts_within_the_snapshot(
    &LogStart { node, before, requested, snapshot, after }: &LogStart<'_>,
) -> Outcome {
    let expected = requested.min(snapshot.map_or(0, |snapshot| snapshot.end)).max(before);
    ensure!(
        after == expected,
        "{expected}: only a snapshot of committed records replaces them",
        "{node} with a log that starts at {after}"
    );
    Ok(())
}

/// A node before it stops and after it has started again, with this snapshot on its disk.
pub(crate) struct Reopened<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) snapshot: Option<SnapshotId>,
    pub(crate) before: &'a Quorum,
    pub(crate) after: &'a Quorum,
}

fn restart_keeps_log_and_snapshot(&Reopened { node, snapshot, before, after }: &Reopened<'_>) -> Outcome {
    let (end, committed) = (after.log().end(), after.high_watermark().unwrap_or(0));
    let covered = snapshot.map_or(0, |snapshot| snapshot.end);
    ensure!(
        end == before.log().end().max(covered)
            && committed <= covered.max(before.high_watermark().unwrap_or(0)),
        "its log and snapshot, and no new commit",
        "{node} restarting with log end {end} and high watermark {committed}"
    );
    Ok(())
}

checks! {
    SnapshotExchange<'_>: ["kraft/snapshot/1" => leader_serves_its_latest_snapshot];
    PartRequest<'_>: ["kraft/snapshot/1" => next_part_is_requested];
    Sent<'_, FetchSnapshotRequest>: ["kraft/snapshot/1" => part_is_requested_from_the_leader];
    SnapshotWrites<'_>: ["kraft/snapshot/1" => exactly_the_awaited_part_is_written];
    Installation: ["kraft/snapshot/3" => leader_installs_no_snapshot];
    LogStart<'_>: ["kraft/snapshot/2" => log_starts_within_the_snapshot];
    Reopened<'_>: ["kraft/snapshot/2" => restart_keeps_log_and_snapshot];
}
