//! The fetches that a follower sends, and what it makes of the responses.

use std::fmt::Display;
use std::time::Duration;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::quorum::{FetchRequest, FetchResponse, SnapshotId};
use highwater_core::{Extent, LogView, Offset};

use super::model::{Model, Sent};
use super::snapshot::Part;

/// No log reaches this offset by appending records.
const UNREACHABLE: Offset = Offset::MAX - 100;

/// What an input tells a follower to do.
pub(crate) struct Instruction {
    /// Whether it must act on the input. Otherwise it may also drop it.
    pub(crate) is_binding: bool,
    /// Its log afterwards.
    pub(crate) log: LogView,
    /// The lowest and highest allowed high watermark.
    pub(crate) committed: (Offset, Offset),
    /// Whether it fetches again immediately, unless it has to flush first.
    pub(crate) fetches_again: bool,
    /// The snapshot that it fetches next.
    pub(crate) offer: Option<SnapshotId>,
    /// The part of a snapshot that it writes.
    pub(crate) part: Option<Part>,
}

impl Instruction {
    /// To keep this log and this high watermark.
    pub(crate) fn keep(log: &LogView, committed: Offset) -> Self {
        let (log, committed) = (log.clone(), (committed, committed));
        Self { is_binding: true, log, committed, fetches_again: false, offer: None, part: None }
    }

    /// To replace its log with a snapshot that it has fetched.
    pub(crate) fn install(snapshot: SnapshotId) -> Self {
        Self::keep(&LogView::empty_from(snapshot.end, snapshot.epoch), snapshot.end)
    }

    /// Adds the leader's response to the outstanding fetch, which has no error and is of the follower's epoch.
    pub(crate) fn take(&mut self, response: &FetchResponse) {
        let (log, committed, epoch) = (&mut self.log, self.committed.0, response.epoch);
        if let Some(theirs) = response.diverging {
            let shared = log.end_of(theirs.epoch).end.min(theirs.end).max(log.start());
            if shared >= committed {
                log.truncate_to(shared);
            }
        } else if let Some(snapshot) = response.snapshot {
            let is_later = committed < snapshot.end && snapshot.end < UNREACHABLE;
            self.offer = (is_later && (0..=epoch).contains(&snapshot.epoch)).then_some(snapshot);
        } else {
            let mut fits = |it: &Extent| it.epoch <= epoch && it.end < UNREACHABLE && log.append(*it).is_ok();
            let is_valid = response.records.iter().all(&mut fits);
            let most = response.high_watermark.unwrap_or(0).min(log.end()).max(committed);
            self.fetches_again = is_valid;
            self.committed = (if is_valid { most } else { committed }, most);
        }
    }
}

/// The log and the high watermark of a node that does not lead, before and after an input.
pub(crate) struct FollowerStep<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) instruction: &'a Instruction,
    pub(crate) before: (&'a LogView, Offset),
    pub(crate) after: (&'a LogView, Offset),
}

impl FollowerStep<'_> {
    fn has_dropped_the_input(&self) -> bool {
        !self.instruction.is_binding && self.after == self.before
    }
}

fn truncated_records_are_not_flushed(
    &FollowerStep { node, after: (log, _), .. }: &FollowerStep<'_>,
) -> Outcome {
    ensure!(
        log.flushed() <= log.end(),
        "the records that replace them to need a flush",
        "{node} counting truncated records as flushed"
    );
    Ok(())
}

fn log_follows_the_outstanding_fetch(step: &FollowerStep<'_>) -> Outcome {
    let (node, log, expected) = (step.node, step.after.0, &step.instruction.log);
    ensure!(log == expected || step.has_dropped_the_input(), "{expected:?}", "{node} with {log:?}");
    Ok(())
}

fn high_watermark_covers_the_verified_log(step: &FollowerStep<'_>) -> Outcome {
    let (node, found, (least, most)) = (step.node, step.after.1, step.instruction.committed);
    ensure!(
        (least..=most).contains(&found) || step.has_dropped_the_input(),
        "{most}: its leader's, as far as that has verified its log",
        "{node} with the high watermark {found}"
    );
    Ok(())
}

/// A node after an input, with its effects carried out.
pub(crate) struct NextRequest<'a> {
    pub(crate) model: &'a Model,
    pub(crate) instruction: &'a Instruction,
}

fn offered_snapshot_is_fetched(&NextRequest { model, instruction }: &NextRequest<'_>) -> Outcome {
    let Instruction { is_binding: true, offer: Some(offer), .. } = *instruction else { return Ok(()) };
    ensure!(model.in_role.written == Some((offer, 0)), "it to fetch it", "a node that ignores {offer:?}");
    Ok(())
}

fn follower_fetches_again(&NextRequest { model, instruction }: &NextRequest<'_>) -> Outcome {
    let must_fetch =
        instruction.is_binding && instruction.fetches_again && (model.is_flushed() || !model.is_voter);
    ensure!(
        !must_fetch || model.in_role.in_flight.is_some(),
        "another fetch",
        "no next request after a response"
    );
    Ok(())
}

/// A core has its driver truncate the log.
pub(crate) struct Truncation<'a> {
    pub(crate) model: &'a Model,
    pub(crate) end: Offset,
}

fn committed_records_are_not_truncated(&Truncation { model, end }: &Truncation<'_>) -> Outcome {
    ensure!(
        !model.leads() && end >= model.committed,
        "only a follower to truncate, and only what is not committed",
        "a node that is {:?} and truncates to {end}, with {} committed",
        model.role,
        model.committed
    );
    Ok(())
}

/// A core has had its driver append fetched records.
pub(crate) struct FetchedAppend {
    /// Where it wants its log to end.
    pub(crate) asked_end: Offset,
    /// Where the log ends with the valid records below that.
    pub(crate) log_end: Offset,
}

fn only_valid_records_are_appended(&FetchedAppend { asked_end, log_end }: &FetchedAppend) -> Outcome {
    ensure!(
        asked_end == log_end,
        "a log that ends at {log_end}",
        "a node that accepts records up to {asked_end}"
    );
    Ok(())
}

/// A node sends a request that acknowledges its log.
pub(crate) struct Acknowledgement<'a> {
    pub(crate) node: &'a dyn Display,
    pub(crate) offset: Offset,
    pub(crate) flushed: Offset,
    /// Whether a leader may treat it as a voter.
    pub(crate) may_be_counted: bool,
}

fn records_are_flushed_before_the_fetch(acknowledgement: &Acknowledgement<'_>) -> Outcome {
    let Acknowledgement { node, offset, flushed, may_be_counted } = *acknowledgement;
    ensure!(
        offset <= flushed || !may_be_counted,
        "it to flush first",
        "{node} fetching from offset {offset}, with its log flushed up to {flushed}"
    );
    Ok(())
}

fn wait_is_shorter_than_the_timeouts(&Sent { model, request, .. }: &Sent<'_, FetchRequest>) -> Outcome {
    let (config, wait) = (&model.config, Duration::from_millis(request.max_wait_ms.into()));
    let timeout = config.request_timeout.min(config.fetch_timeout);
    let configured = Duration::from_millis(config.fetch_max_wait_ms.into());
    let spins = model.followed().is_some() && 4 * wait < timeout.min(configured);
    ensure!(
        wait < timeout && !spins,
        "a wait below {timeout:?} that avoids a busy loop",
        "a fetch that may be held for {wait:?}"
    );
    Ok(())
}

fn fetch_describes_the_log(sent: &Sent<'_, FetchRequest>) -> Outcome {
    let Sent { model, to, request } = *sent;
    ensure!(
        (request.replica, request.offset, request.last_epoch)
            == (model.config.me, model.log.end(), model.log.last_epoch())
            && model.may_fetch_from(to)
            && sent.is_to_a_peer_in(request.epoch),
        "its own epoch and log end, sent to its leader if it has one",
        "{request:?} sent to {to}"
    );
    Ok(())
}

checks! {
    FollowerStep<'_>: [
        "kraft/flush/1" => truncated_records_are_not_flushed,
        "kraft/fetch/4" => log_follows_the_outstanding_fetch,
        "kraft/commit/5" => high_watermark_covers_the_verified_log,
    ];
    NextRequest<'_>: ["kraft/snapshot/1" => offered_snapshot_is_fetched, "kraft/liveness/2" => follower_fetches_again];
    Truncation<'_>: ["kraft/safety/6" => committed_records_are_not_truncated];
    FetchedAppend: ["kraft/fetch/4" => only_valid_records_are_appended];
    Acknowledgement<'_>: ["kraft/flush/1" => records_are_flushed_before_the_fetch];
    Sent<'_, FetchRequest>: [
        "kraft/fetch/7" => wait_is_shorter_than_the_timeouts,
        "kraft/fetch/1" => fetch_describes_the_log,
    ];
}
