//! How a node answers fetches.

use std::cmp::Ordering;
use std::fmt::Display;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::quorum::{FetchRequest, FetchResponse, QuorumError, SnapshotId};
use highwater_core::{Epoch, Instant, LogView, NodeId, Offset, Token};

use super::is_position;
use super::model::Model;

/// A node that fetches are sent to.
#[derive(Clone, Copy)]
pub(crate) struct Server<'a> {
    pub(crate) epoch: Epoch,
    pub(crate) leads: bool,
    pub(crate) log: &'a LogView,
    pub(crate) snapshot: Option<SnapshotId>,
    pub(crate) high_watermark: Offset,
}

impl Model {
    pub(crate) fn server(&self) -> Server<'_> {
        let (epoch, leads) = (self.election.epoch, self.leads());
        Server { epoch, leads, log: &self.log, snapshot: self.snapshot, high_watermark: self.committed }
    }
}

impl Server<'_> {
    /// The error, if any, for a fetch in this epoch.
    pub(crate) fn error_in(self, epoch: Epoch) -> Option<QuorumError> {
        match epoch.cmp(&self.epoch) {
            Ordering::Less => Some(QuorumError::FencedLeaderEpoch),
            Ordering::Greater => Some(QuorumError::UnknownLeaderEpoch),
            Ordering::Equal => (!self.leads).then_some(QuorumError::NotLeaderOrFollower),
        }
    }

    pub(crate) fn error_for(self, fetch: &FetchRequest) -> Option<QuorumError> {
        let is_valid = is_position(fetch.offset, fetch.last_epoch) && fetch.last_epoch.max(0) <= fetch.epoch;
        if is_valid { self.error_in(fetch.epoch) } else { Some(QuorumError::InvalidRequest) }
    }
}

/// When a fetch is answered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answered {
    /// In the step in which it arrived, by a node that names this leader.
    AtOnce(Option<NodeId>),
    /// When the same replica fetched again.
    OnNextFetch,
    Later,
}

/// A fetch and its response.
pub(crate) struct FetchExchange<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) server: Server<'a>,
    pub(crate) request: &'a FetchRequest,
    pub(crate) response: &'a FetchResponse,
    pub(crate) when: Answered,
}

fn only_the_epochs_leader_serves(exchange: &FetchExchange<'_>) -> Outcome {
    let FetchExchange { node, server, request, response, when } = *exchange;
    let expected = server.error_for(request);
    let is_right = match (response.error, when) {
        (Some(QuorumError::RequestTimedOut), _) => when == Answered::OnNextFetch,
        (error, Answered::AtOnce(leader)) => error == expected && response.leader == leader,
        (error, _) => error.is_some() == expected.is_some(),
    };
    ensure!(
        is_right && response.epoch == server.epoch,
        "the error {expected:?}, with its own epoch and leader",
        "{node} answering {request:?} with {response:?}"
    );
    Ok(())
}

fn response_follows_from_the_position(exchange: &FetchExchange<'_>) -> Outcome {
    let FetchExchange { node, server: Server { log, snapshot, .. }, request, response, .. } = *exchange;
    let FetchRequest { offset, last_epoch, .. } = *request;
    let (records, diverging, snapshot) = if response.error.is_some() {
        (Vec::new(), None, None)
    } else if log.holds(offset, last_epoch) {
        let served = response.records.last().map_or(0, |last| last.end);
        (log.extents(offset, served.max(log.flushed())), None, None)
    } else if log.start() > 0 && (offset <= log.start() || last_epoch < log.base_epoch()) {
        (Vec::new(), None, snapshot)
    } else {
        (Vec::new(), Some(log.end_of(last_epoch)), None)
    };
    ensure!(
        (&response.records, response.diverging, response.snapshot) == (&records, diverging, snapshot),
        "the records {records:?}, the diverging epoch {diverging:?} and the snapshot {snapshot:?}",
        "{node} with {log:?}, answering {request:?} with {response:?}"
    );
    Ok(())
}

fn response_has_the_high_watermark(
    &FetchExchange { node, server, response, .. }: &FetchExchange<'_>,
) -> Outcome {
    let (reported, own) = (response.high_watermark.unwrap_or(0), server.high_watermark);
    ensure!(
        reported == own || response.error.is_some(),
        "{own}",
        "{node} reporting the high watermark {reported}"
    );
    Ok(())
}

/// Otherwise a follower would fetch in a busy loop.
fn idle_fetch_is_held(exchange: &FetchExchange<'_>) -> Outcome {
    let FetchExchange { node, server, request, response, when: Answered::AtOnce(_) } = *exchange else {
        return Ok(());
    };
    let has_updates = response.error.is_some()
        || request.offset != server.log.end()
        || response.diverging.is_some()
        || response.snapshot.is_some()
        || request.high_watermark.unwrap_or(0) < server.high_watermark;
    ensure!(
        has_updates || request.max_wait_ms == 0,
        "it to hold a fetch that may wait",
        "{node} sending an empty response at once"
    );
    Ok(())
}

/// A node sends a response to the fetch with this token.
pub(crate) struct FetchAnswered<'a> {
    pub(crate) model: &'a Model,
    pub(crate) token: Token,
}

fn fetch_is_answered_once(&FetchAnswered { model, token }: &FetchAnswered<'_>) -> Outcome {
    ensure!(
        model.held.iter().any(|(held, ..)| *held == token),
        "one response to a fetch",
        "a second response"
    );
    Ok(())
}

/// A fetch that a node has not answered, between two steps.
pub(crate) struct HeldFetch<'a> {
    pub(crate) server: Server<'a>,
    pub(crate) request: &'a FetchRequest,
    pub(crate) deadline: Instant,
    pub(crate) now: Instant,
}

fn fetch_is_held_only_while_there_is_nothing_to_send(held: &HeldFetch<'_>) -> Outcome {
    let HeldFetch { server, request, deadline, now } = *held;
    let is_idle = server.error_for(request).is_none()
        && request.offset >= server.log.flushed()
        && server.log.holds(request.offset, request.last_epoch)
        && request.high_watermark.unwrap_or(0) >= server.high_watermark;
    ensure!(is_idle, "a response, since it has one", "a node that holds {request:?}");
    ensure!(request.max_wait_ms > 0 && now <= deadline, "a response", "{request:?} held past its deadline");
    Ok(())
}

checks! {
    FetchExchange<'_>: [
        "kraft/fetch/2" => only_the_epochs_leader_serves,
        "kraft/fetch/3" => response_follows_from_the_position,
        "kraft/commit/5" => response_has_the_high_watermark,
        "kraft/fetch/7" => idle_fetch_is_held,
    ];
    FetchAnswered<'_>: ["kraft/fetch/7" => fetch_is_answered_once];
    HeldFetch<'_>: ["kraft/fetch/7" => fetch_is_held_only_while_there_is_nothing_to_send];
}
