//! Leaders, leader epochs, ISRs and ELRs, as nodes report them.

use crate::checks::Outcome;
use crate::scenario::Member;
use crate::targets::cluster::PartitionView;
use crate::{checks, ensure};

/// A node names the leader of an epoch.
pub(crate) struct ReportedLeader<'a> {
    pub(crate) topic: &'a str,
    pub(crate) node: Member,
    pub(crate) epoch: u64,
    pub(crate) leader: Member,
    /// The first leader that any node named for this epoch.
    pub(crate) first: Member,
}

fn one_leader_per_epoch(
    &ReportedLeader { topic, node, epoch, leader, first }: &ReportedLeader<'_>,
) -> Outcome {
    ensure!(
        first == leader,
        "one leader an epoch",
        "{first} and {leader}, both leaders of {topic} in epoch {epoch}, the latter as {node} says"
    );
    Ok(())
}

/// A node's view of a partition at one instant, and its view before the last step.
pub(crate) struct ReportedPartition<'a> {
    pub(crate) topic: &'a str,
    pub(crate) node: Member,
    pub(crate) before: Option<&'a PartitionView>,
    pub(crate) now: &'a PartitionView,
}

fn leader_is_in_isr(&ReportedPartition { topic, node, now, .. }: &ReportedPartition<'_>) -> Outcome {
    let Some(leader) = now.leader else { return Ok(()) };
    ensure!(
        now.isr.contains(&leader),
        "a leader in the ISR",
        "{leader} leading {topic} from outside the ISR, as {node} says"
    );
    Ok(())
}

fn elr_and_isr_are_disjoint(&ReportedPartition { topic, node, now, .. }: &ReportedPartition<'_>) -> Outcome {
    for member in &now.elr {
        ensure!(
            !now.isr.contains(member),
            "an ELR of replicas that have left the ISR",
            "{member} in the ISR and the ELR of {topic}, as {node} says"
        );
    }
    Ok(())
}

fn leader_epoch_grows(&ReportedPartition { topic, node, before, now }: &ReportedPartition<'_>) -> Outcome {
    let (was, epoch) = (before.map_or(0, |before| before.leader_epoch), now.leader_epoch);
    ensure!(epoch >= was, "leader epochs that grow", "{node} going from epoch {was} of {topic} to {epoch}");
    Ok(())
}

checks! {
    ReportedLeader<'_>: ["isr/elect/1" => one_leader_per_epoch];
    ReportedPartition<'_>: [
        "isr/elect/1" => leader_is_in_isr,
        "isr/elr/1" => elr_and_isr_are_disjoint,
        "isr/elect/1" => leader_epoch_grows,
    ];
}
