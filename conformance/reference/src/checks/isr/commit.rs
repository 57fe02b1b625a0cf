//! A leader's high watermark, and what it counts towards it.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::partition::{AlterPartition, PartitionState};
use highwater_core::{NodeId, Offset};

use super::words::names;

/// The committed ISR and any proposed one.
pub(crate) fn is_in_maximal_isr(
    state: &PartitionState,
    proposal: Option<&AlterPartition>,
    id: NodeId,
) -> bool {
    state.isr.contains(&id) || proposal.is_some_and(|proposal| super::proposal::proposes(proposal, id))
}

/// A leader records a new log end or broker epoch for a follower.
pub(crate) struct CountedFetch<'a> {
    pub(crate) node: NodeId,
    pub(crate) follower: NodeId,
    pub(crate) log_end: Offset,
    pub(crate) broker_epoch: i64,
    /// The offset and broker epoch of each of its fetches in this leader epoch that matches the leader's log.
    pub(crate) fetches: &'a [(Offset, i64)],
    /// Its newest broker epoch that the leader knew before, or -1.
    pub(crate) newest_broker_epoch: i64,
}

fn counts_only_matching_fetches(counted: &CountedFetch<'_>) -> Outcome {
    let CountedFetch { node, follower, log_end, broker_epoch, fetches, .. } = *counted;
    ensure!(
        fetches.contains(&(log_end, broker_epoch)),
        "only what a matching fetch in its epoch reported",
        "the leader {node} counting {follower} at offset {log_end}"
    );
    Ok(())
}

fn counts_only_newest_incarnation(counted: &CountedFetch<'_>) -> Outcome {
    let CountedFetch { node, follower, broker_epoch, newest_broker_epoch: newest, .. } = *counted;
    ensure!(
        broker_epoch == -1 || broker_epoch >= newest,
        "fetches from an older incarnation to be dropped",
        "{node} counting {follower} under broker epoch {broker_epoch}, knowing of {newest}"
    );
    Ok(())
}

/// A leader's high watermark before and after a step.
pub(crate) struct Commit<'a> {
    pub(crate) node: NodeId,
    pub(crate) state: &'a PartitionState,
    /// The proposal that the controller may still grant.
    pub(crate) proposal: Option<&'a AlterPartition>,
    /// The size of the largest ISR that it had in the step.
    pub(crate) isr_size: usize,
    /// The lowest effective `min.insync.replicas` that it had in the step.
    pub(crate) min_isr: usize,
    pub(crate) before: Offset,
    pub(crate) high_watermark: Offset,
    /// How far a follower has fetched in this leader epoch.
    pub(crate) fetched: &'a dyn Fn(NodeId) -> Offset,
}

fn commits_only_with_min_isr(commit: &Commit<'_>) -> Outcome {
    let Commit { node, state, isr_size, min_isr, before, high_watermark, .. } = *commit;
    ensure!(
        high_watermark <= before || isr_size >= min_isr,
        "the high watermark not to advance while the ISR is below min.insync.replicas",
        "{node} committing up to {high_watermark} with ISR {}",
        names(&state.isr)
    );
    Ok(())
}

fn commits_only_with_maximal_isr(commit: &Commit<'_>) -> Outcome {
    let Commit { node, state, proposal, before, high_watermark, fetched, .. } = *commit;
    if high_watermark <= before {
        return Ok(());
    }
    for &follower in state.replicas.iter().filter(|id| **id != node) {
        ensure!(
            !is_in_maximal_isr(state, proposal, follower) || fetched(follower) >= high_watermark,
            "no more than each member of the maximal ISR has fetched",
            "{node} committing up to {high_watermark} without {follower}"
        );
    }
    Ok(())
}

/// A leader that has had the chance to advance its high watermark.
pub(crate) struct Replication {
    pub(crate) node: NodeId,
    pub(crate) isr_size: usize,
    pub(crate) min_isr: usize,
    pub(crate) high_watermark: Offset,
    pub(crate) log_end: Offset,
    /// The smallest log end among the followers that it may wait for: its maximal ISR, and any about to join.
    pub(crate) slowest_follower: Option<Offset>,
}

fn commits_what_is_replicated(replication: &Replication) -> Outcome {
    let Replication { node, isr_size, min_isr, high_watermark, log_end, slowest_follower } = *replication;
    let replicated = log_end.min(slowest_follower.unwrap_or(log_end));
    ensure!(
        high_watermark >= replicated || isr_size < min_isr,
        "the smallest log end in the maximal ISR",
        "{node} staying at high watermark {high_watermark}, with {replicated} replicated"
    );
    Ok(())
}

/// The maximal ISR of the newest epoch's leader.
pub(crate) struct MaximalIsr<'a> {
    pub(crate) node: NodeId,
    pub(crate) members: &'a [NodeId],
    /// The controller's ISR.
    pub(crate) isr: &'a [NodeId],
}

fn maximal_isr_contains_isr(&MaximalIsr { node, members, isr }: &MaximalIsr<'_>) -> Outcome {
    ensure!(
        isr.iter().all(|id| members.contains(id)),
        "every member of the controller's ISR to count",
        "{node} counting {}, where the ISR is {}",
        names(members),
        names(isr)
    );
    Ok(())
}

checks! {
    CountedFetch<'_>: [
        "isr/commit/3" => counts_only_matching_fetches,
        "isr/fetch/3" => counts_only_newest_incarnation,
    ];
    Commit<'_>: [
        "isr/commit/2" => commits_only_with_min_isr,
        "isr/commit/1" => commits_only_with_maximal_isr,
    ];
    Replication: ["isr/commit/1" => commits_what_is_replicated];
    MaximalIsr<'_>: ["isr/safety/7" => maximal_isr_contains_isr];
}
