//! How a follower's log and high watermark change, and how records are deleted.

use std::ops::RangeInclusive;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::partition::{PartitionError, PartitionFetch, PartitionFetched};
use highwater_core::{Extent, LogView, NodeId, Offset};

use super::replica::ReplicaState;
use super::words::Words;

/// A replica sends a fetch.
pub(crate) struct SentFetch<'a> {
    pub(crate) replica: ReplicaState<'a>,
    /// The broker epoch under which it replicates.
    pub(crate) broker_epoch: i64,
    pub(crate) leader: NodeId,
    pub(crate) request: &'a PartitionFetch,
    pub(crate) stated_broker_epoch: i64,
}

fn fetch_reports_position(sent: &SentFetch<'_>) -> Outcome {
    let SentFetch { replica, broker_epoch, leader, request, stated_broker_epoch } = *sent;
    let position @ PartitionFetch { leader_epoch, offset, last_epoch } = replica.position();
    ensure!(
        *request == position && stated_broker_epoch == broker_epoch,
        "a fetch to report the follower's true position and epochs",
        "{} at {offset}@{last_epoch} in epoch {leader_epoch} sending {leader} {} under broker epoch \
         {stated_broker_epoch}",
        replica.node,
        request.words()
    );
    Ok(())
}

/// A step of a replica that does not lead afterwards, or that is given a fetch response.
pub(crate) struct FollowerStep<'a> {
    pub(crate) before: ReplicaState<'a>,
    /// The fetch response that arrived in this step.
    pub(crate) response: Option<&'a PartitionFetched>,
    /// The fetch that it responds to and the node that responds, if they are known.
    pub(crate) request: Option<(NodeId, PartitionFetch)>,
    pub(crate) log_end: Offset,
    pub(crate) high_watermark: Offset,
}

impl FollowerStep<'_> {
    fn response_of_its_epoch(&self) -> Option<&PartitionFetched> {
        let epoch = self.before.state.leader_epoch;
        self.response.filter(|response| match self.request {
            Some((_, fetch)) if fetch.leader_epoch != epoch => false,
            Some(_) if response.error.is_some() => true,
            _ => response.leader_epoch == epoch,
        })
    }

    /// The log that the replica must have after the step, and the high watermarks that it may have.
    pub(crate) fn required(&self) -> (LogView, RangeInclusive<Offset>) {
        let ReplicaState { state, high_watermark: was, .. } = self.before;
        let mut log = self.before.log.clone();
        let is_awaited = self.request.is_none() || self.request == self.before.next_fetch();
        let Some(response) = self.response_of_its_epoch().filter(|_| is_awaited) else {
            return (log, was..=was);
        };
        let (start, end) = (log.start(), log.end());
        let (mut cut, mut restart, mut reported) = (None, None, None);
        match (response.error, response.diverging) {
            (None, None) => {
                let is_sound = response.records.iter().all(|it| {
                    let fits = it.base <= log.end() && it.epoch <= state.leader_epoch;
                    fits && (it.end <= log.end() || log.append(Extent { base: log.end(), ..*it }).is_ok())
                });
                reported = is_sound.then_some(response.high_watermark);
            }
            // Only deleted records diverge, so there is nothing to truncate.
            (None, Some(theirs)) if start == end && end <= theirs.end && theirs.epoch < log.base_epoch() => {
                restart = Some(response.log_start.min(start));
            }
            (None, Some(theirs)) => cut = Some(theirs.end.min(log.end_of(theirs.epoch).end)),
            (Some(PartitionError::OffsetOutOfRange), _) if response.log_start > end => {
                restart = Some(response.log_start);
            }
            (Some(PartitionError::OffsetOutOfRange), theirs) => cut = theirs.map(|theirs| theirs.end),
            (Some(_), _) => {}
        }
        let cut = cut.map(|cut| cut.max(0));
        match restart.or(cut.filter(|cut| *cut < start)) {
            Some(start) => log = LogView::empty_from(start, -1),
            None => log.truncate_to(cut.unwrap_or(Offset::MAX)),
        }
        let within = |offset: Offset| offset.clamp(log.start(), log.end());
        let least = within(reported.unwrap_or(was));
        // It may keep a high watermark above that of a new leader.
        let allowed = least..=least.max(within(was));
        if reported.is_some() {
            log.forget_before(response.log_start.min(self.high_watermark));
        }
        (log, allowed)
    }
}

fn accepts_only_its_epoch(step: &FollowerStep<'_>) -> Outcome {
    let FollowerStep { before, log_end, high_watermark, .. } = *step;
    let was = before.log.end();
    ensure!(
        step.response_of_its_epoch().is_some() || (log_end, high_watermark) == (was, before.high_watermark),
        "a follower's log and high watermark to change only on a response from its epoch",
        "{} going from log end {was} to {log_end}, with high watermark {high_watermark}",
        before.node
    );
    Ok(())
}

fn log_follows_response(step: &FollowerStep<'_>) -> Outcome {
    let (FollowerStep { before, log_end, .. }, expected) = (step, step.required().0.end());
    ensure!(
        *log_end == expected,
        "the log end that the leader's response implies",
        "{} going from log end {} to {log_end} instead of {expected}",
        before.node,
        before.log.end()
    );
    Ok(())
}

fn high_watermark_is_confirmed(step: &FollowerStep<'_>) -> Outcome {
    let (FollowerStep { before, high_watermark, .. }, (_, allowed)) = (step, step.required());
    ensure!(
        high_watermark <= allowed.end(),
        "no more than its leader has confirmed and committed",
        "the follower {} with high watermark {high_watermark}",
        before.node
    );
    Ok(())
}

/// A follower's step in which the core got the response, and no other input.
pub(crate) struct CoreFollowerStep<'a>(pub(crate) &'a FollowerStep<'a>);

fn high_watermark_keeps_up(CoreFollowerStep(step): &CoreFollowerStep<'_>) -> Outcome {
    let (found, least) = (step.high_watermark, *step.required().1.start());
    ensure!(
        found >= least,
        "at least {least}",
        "the follower {} with high watermark {found}",
        step.before.node
    );
    Ok(())
}

/// The first state of a replica's new process.
pub(crate) struct Restart<'a> {
    pub(crate) replica: ReplicaState<'a>,
    /// The log start in its last process.
    pub(crate) log_start_before: Offset,
}

fn deleted_records_stay_deleted(&Restart { replica, log_start_before: was }: &Restart<'_>) -> Outcome {
    let (node, start) = (replica.node, replica.log.start());
    ensure!(
        start >= was.min(replica.log.end()),
        "deleted records to stay deleted",
        "{node} restarting with log start {start}, which was {was}"
    );
    Ok(())
}

/// The log start of a replica whose topic has no retention.
pub(crate) struct LogStart {
    pub(crate) node: NodeId,
    pub(crate) start: Offset,
    /// The end of the committed records whose deletion was requested.
    pub(crate) deletable: Offset,
}

fn deletes_only_on_request(&LogStart { node, start, deletable }: &LogStart) -> Outcome {
    ensure!(
        start <= deletable,
        "only committed records to be deleted, and only on request",
        "{node} deleting before offset {start}, where {deletable} was allowed"
    );
    Ok(())
}

/// A DeleteRecords request, and the replica when it arrived.
#[derive(Clone, Copy)]
pub(crate) struct DeleteRecords {
    pub(crate) before: Offset,
    pub(crate) was_leader: bool,
    pub(crate) high_watermark: Offset,
}

impl DeleteRecords {
    pub(crate) fn is_valid(&self) -> bool {
        self.was_leader && (0..=self.high_watermark).contains(&self.before)
    }
}

/// A replica responds to DeleteRecords.
pub(crate) struct DeleteRecordsResponse {
    pub(crate) node: NodeId,
    pub(crate) request: DeleteRecords,
    pub(crate) result: Result<Offset, PartitionError>,
    /// The lowest log start among the replicas on unfenced brokers.
    pub(crate) low_watermark: Option<Offset>,
}

fn deletion_waits_for_replicas(response: &DeleteRecordsResponse) -> Outcome {
    let DeleteRecordsResponse { node, request, result, low_watermark } = *response;
    let is_justified = match result {
        Ok(_) => request.is_valid() && low_watermark.is_none_or(|start| start >= request.before),
        Err(error) => !request.is_valid() || error != PartitionError::OffsetOutOfRange,
    };
    ensure!(
        is_justified,
        "success only for committed records, once all live replicas have deleted them",
        "{node} responding to DeleteRecords({}) with {}",
        request.before,
        result.words()
    );
    Ok(())
}

checks! {
    SentFetch<'_>: ["isr/truncate/3" => fetch_reports_position];
    FollowerStep<'_>: [
        "isr/fetch/2" => accepts_only_its_epoch,
        "isr/truncate/2" => log_follows_response,
        "isr/read/2" => high_watermark_is_confirmed,
    ];
    CoreFollowerStep<'_>: ["isr/read/2" => high_watermark_keeps_up];
    Restart<'_>: ["isr/truncate/4" => deleted_records_stay_deleted];
    LogStart: ["isr/truncate/5" => deletes_only_on_request];
    DeleteRecordsResponse: ["isr/truncate/5" => deletion_waits_for_replicas];
}
