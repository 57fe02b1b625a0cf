//! Responses to probes: fencing by epoch, and where logs diverge.

use super::Exchange;
use crate::checks::Outcome;
use crate::targets::probe::ProbeResponse;
use crate::{checks, ensure};

/// What is wrong with a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defect {
    /// A follower's fetch names an epoch that the node does not lead.
    FollowerEpoch,
    /// A client's request names an epoch that the node does not lead.
    ClientEpoch,
    /// DeleteRecords names an offset beyond the log.
    BeyondLog,
    /// AlterPartition has an old leader epoch or partition epoch.
    OutdatedProposal,
    /// AlterPartition has any other defect.
    InvalidProposal,
}

/// A node responds to a request that has a defect.
pub(crate) struct BadRequest<'a> {
    pub(crate) exchange: Exchange<'a>,
    pub(crate) defect: Defect,
}

fn refuses(&BadRequest { exchange, defect }: &BadRequest<'_>, this: Defect) -> Outcome {
    let is_refused = matches!(exchange.response, ProbeResponse::Refused { .. });
    ensure!(defect != this || is_refused, "a refusal", "{exchange}");
    Ok(())
}

fn fences_followers(request: &BadRequest<'_>) -> Outcome {
    refuses(request, Defect::FollowerEpoch)
}

fn fences_clients(request: &BadRequest<'_>) -> Outcome {
    refuses(request, Defect::ClientEpoch)
}

fn deletes_only_within_log(request: &BadRequest<'_>) -> Outcome {
    refuses(request, Defect::BeyondLog)
}

fn rejects_outdated_proposals(request: &BadRequest<'_>) -> Outcome {
    refuses(request, Defect::OutdatedProposal)
}

fn rejects_invalid_proposals(request: &BadRequest<'_>) -> Outcome {
    refuses(request, Defect::InvalidProposal)
}

/// A leader responds to OffsetForLeaderEpoch.
pub(crate) struct EpochEnd<'a> {
    pub(crate) exchange: Exchange<'a>,
    /// The epoch in the request.
    pub(crate) requested: i64,
    pub(crate) leader_epoch: i64,
    /// The leader's log end before the request.
    pub(crate) log_end: i64,
}

fn epoch_end_is_accurate(&EpochEnd { exchange, requested, leader_epoch, log_end }: &EpochEnd<'_>) -> Outcome {
    ensure!(
        matches!(*exchange.response, ProbeResponse::EpochEnd { epoch, end }
            if epoch <= requested.min(leader_epoch) && (requested != leader_epoch || end >= log_end)),
        "an epoch up to the one asked for, and the log end for its own",
        "{exchange}"
    );
    Ok(())
}

/// A leader responds to a fetch that claims records of `last_epoch` which its log does not have.
pub(crate) struct DivergingFetch<'a> {
    pub(crate) exchange: Exchange<'a>,
    pub(crate) last_epoch: i64,
    /// Where that epoch ends, according to OffsetForLeaderEpoch.
    pub(crate) epoch_end: i64,
}

fn diverges_at_epoch_end(
    &DivergingFetch { exchange, last_epoch, epoch_end }: &DivergingFetch<'_>,
) -> Outcome {
    ensure!(
        matches!(*exchange.response, ProbeResponse::Diverging { epoch, end }
            if end == epoch_end && epoch <= last_epoch),
        "a divergence at offset {epoch_end}, where it says that epoch {last_epoch} ends",
        "{exchange}"
    );
    Ok(())
}

/// A leader responds to a fetch that claims no records.
pub(crate) struct FetchFromEmptyLog<'a>(pub(crate) Exchange<'a>);

fn empty_log_matches(FetchFromEmptyLog(exchange): &FetchFromEmptyLog<'_>) -> Outcome {
    let matches = matches!(exchange.response, ProbeResponse::Records { .. });
    ensure!(matches, "an empty log to match any other", "{exchange}");
    Ok(())
}

checks! {
    BadRequest<'_>: [
        "isr/fetch/1" => fences_followers,
        "isr/fetch/5" => fences_clients,
        "isr/truncate/5" => deletes_only_within_log,
        "isr/isr/2" => rejects_outdated_proposals,
        "isr/isr/8" => rejects_invalid_proposals,
    ];
    EpochEnd<'_>: ["isr/fetch/5" => epoch_end_is_accurate];
    DivergingFetch<'_>: ["isr/truncate/2" => diverges_at_epoch_end];
    FetchFromEmptyLog<'_>: ["isr/truncate/2" => empty_log_matches];
}
