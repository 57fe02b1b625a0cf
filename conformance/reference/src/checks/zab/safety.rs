//! The safety properties.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Zxid;
use highwater_jute::ErrorCode;

use super::observed::Proposals;

/// How far a server has delivered after a step, next to the other servers.
pub(crate) struct Delivered<'a> {
    pub(crate) zxid: u64,
    pub(crate) logged: u64,
    /// Its current epoch, and whether it is that epoch's established leader.
    pub(crate) epoch: u64,
    pub(crate) leads: bool,
    /// The last transaction that any server had delivered, and the epoch in which that happened.
    pub(crate) latest: u64,
    pub(crate) latest_in: u64,
    pub(crate) proposals: &'a Proposals,
}

fn log_keeps_what_is_delivered(&Delivered { zxid, logged, proposals, .. }: &Delivered<'_>) -> Outcome {
    ensure!(
        proposals.contains(logged, zxid),
        "it to keep {zxid:#x}, which it has delivered",
        "a log that ends at {logged:#x}"
    );
    Ok(())
}

fn deliveries_are_prefixes(&Delivered { zxid, latest, proposals, .. }: &Delivered<'_>) -> Outcome {
    ensure!(
        proposals.contains(zxid.max(latest), zxid.min(latest)),
        "one history with {latest:#x}, which another server has delivered",
        "{zxid:#x} delivered"
    );
    Ok(())
}

fn leader_is_complete(&Delivered { zxid, epoch, leads, latest, latest_in, .. }: &Delivered<'_>) -> Outcome {
    ensure!(
        !leads || epoch <= latest_in || zxid >= latest,
        "it to have everything delivered before",
        "it leading epoch {epoch} without {latest:#x}"
    );
    Ok(())
}

fn leader_delivers_first(&Delivered { zxid, leads, latest, .. }: &Delivered<'_>) -> Outcome {
    ensure!(leads || zxid <= latest, "a leader to commit it first", "{zxid:#x} delivered");
    Ok(())
}

/// A learner was told to truncate a transaction that it has delivered.
pub(crate) struct TruncationOfDelivered {
    /// Its last zxid before and after that.
    pub(crate) before: Zxid,
    pub(crate) after: Zxid,
}

fn truncation_is_refused(&TruncationOfDelivered { before, after }: &TruncationOfDelivered) -> Outcome {
    ensure!(after == before, "it to leave", "its log truncated to {after}");
    Ok(())
}

/// Consecutive transactions of one epoch in a server's log.
pub(crate) struct LoggedRun<'a> {
    /// The zxid before them in the log.
    pub(crate) after: u64,
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) proposals: &'a Proposals,
}

fn logs_only_proposals(&LoggedRun { last, proposals, .. }: &LoggedRun<'_>) -> Outcome {
    ensure!(proposals.before(last).is_some(), "only what a leader has proposed", "{last:#x} logged");
    Ok(())
}

fn logs_in_the_leaders_order(&LoggedRun { after, first, proposals, .. }: &LoggedRun<'_>) -> Outcome {
    ensure!(
        after + 1 == first || proposals.before(first) == Some(after),
        "the order of the leader that proposed it",
        "{first:#x} logged right after {after:#x}"
    );
    Ok(())
}

/// A leader has proposed a write, or its refusal.
pub(crate) struct ProposedWrite {
    pub(crate) zxid: u64,
    pub(crate) error: Option<ErrorCode>,
    /// The server that got the request, if a client made it and it was not proposed before.
    pub(crate) via: Option<Member>,
}

fn write_was_requested(&ProposedWrite { zxid, error, via }: &ProposedWrite) -> Outcome {
    ensure!(
        via.is_some() || error.is_some(),
        "one transaction for each request",
        "{zxid:#x} proposed for a request that no client made, or for the second time"
    );
    Ok(())
}

/// A leader has sent PROPOSAL or INFORM.
pub(crate) struct SentProposal<'a> {
    pub(crate) learner: Member,
    pub(crate) zxid: u64,
    /// Where the learner's log ends without it.
    pub(crate) before: u64,
    pub(crate) proposals: &'a Proposals,
}

fn proposal_continues_the_log(
    &SentProposal { learner, zxid, before, proposals }: &SentProposal<'_>,
) -> Outcome {
    ensure!(
        zxid <= before || proposals.before(zxid) == Some(before),
        "no gap",
        "{zxid:#x} sent to {learner} right after {before:#x}"
    );
    Ok(())
}

/// A leader has sent COMMIT.
pub(crate) struct SentCommit {
    pub(crate) learner: Member,
    pub(crate) zxid: u64,
    /// Where the learner's log ends once it has handled everything.
    pub(crate) proposed: u64,
}

fn commit_follows_its_proposal(&SentCommit { learner, zxid, proposed }: &SentCommit) -> Outcome {
    ensure!(zxid <= proposed, "its proposal first", "the commit of {zxid:#x} sent to {learner}");
    Ok(())
}

checks! {
    Delivered<'_>: [
        "zab/safety/3" => log_keeps_what_is_delivered,
        "zab/safety/1" => deliveries_are_prefixes,
        "zab/safety/2" => leader_is_complete,
        "zab/broadcast/5" => leader_delivers_first
    ];
    TruncationOfDelivered: ["zab/safety/3" => truncation_is_refused];
    LoggedRun<'_>: ["zab/safety/7" => logs_only_proposals, "zab/safety/6" => logs_in_the_leaders_order];
    ProposedWrite: ["zab/safety/7" => write_was_requested];
    SentProposal<'_>: ["zab/safety/9" => proposal_continues_the_log];
    SentCommit: ["zab/safety/9" => commit_follows_its_proposal];
}
