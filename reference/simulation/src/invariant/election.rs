//! ELECT: a leader comes from the ISR or ELR, unless unclean election is allowed. No fenced broker leads or
//! is in the ISR.

use highwater_core::partition::{LeaderRecovery, PartitionState};

use crate::Invariant;
use crate::ledger::{Ledger, LogIndex, members};
use crate::violation::Check;

/// Whether a partition change elects a leader that may lack records.
pub(super) fn is_unclean(before: &PartitionState, after: &PartitionState) -> bool {
    let elected = after.leader.filter(|_| after.leader_epoch > before.leader_epoch);
    elected.is_some_and(|leader| !before.isr.contains(&leader) && !before.elr.contains(&leader))
        || (after.recovery == LeaderRecovery::Recovering && before.recovery == LeaderRecovery::Recovered)
}

/// Checks the election of a leader that may lack records. It is only legal where allowed, which taints the
/// partition.
pub(super) fn elected(
    ledger: &Ledger,
    log: LogIndex,
    before: &PartitionState,
    after: &PartitionState,
) -> Check {
    if ledger.logs[log].tainted.is_some() {
        return Ok(());
    }
    let (leader, name, epoch) = (after.leader, ledger.name(log), after.leader_epoch);
    let expected = format!("a member of the ISR {:?} or the ELR {:?}", before.isr, before.elr);
    Invariant::Election.fails(format!("{leader:?} is elected leader of {name} in epoch {epoch}"), expected)
}

/// Checks a partition's state after a metadata batch.
pub(super) fn changed(ledger: &Ledger, log: LogIndex) -> Check {
    let Some(after) = &ledger.logs[log].state else { return Ok(()) };
    let fenced = |node: usize| ledger.image.broker(ledger.ids[node]).is_none_or(|broker| broker.fenced);
    if let Some(leader) = after.leader
        && (ledger.node(leader).is_none_or(fenced) || !after.isr.contains(&leader))
    {
        let found = format!("{leader} leads {} with ISR {:?}", ledger.name(log), after.isr);
        return Invariant::Election.fails(found, "an unfenced leader that is in the ISR");
    }
    // Without eligible leader replicas, the last member stays even if it is fenced.
    match members(ledger.logs[log].isr).find(|&node| fenced(node)) {
        Some(node) if ledger.elr || after.isr.len() > 1 => Invariant::Election.fails(
            format!("{} is fenced and in the ISR {:?} of {}", ledger.ids[node], after.isr, ledger.name(log)),
            "no fenced broker in an ISR",
        ),
        _ => Ok(()),
    }
}
