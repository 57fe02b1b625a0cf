//! Observes how the nodes' reported state changes from one step to the next.
//!
//! This needs a view of all nodes at one instant, so the player does it only in simulated time.

use std::collections::{BTreeMap, BTreeSet};

use super::{PartitionReport, View};
use crate::checks::Observation;
use crate::checks::isr::elect::ReportedPartition;
use crate::checks::isr::read::LeaderOffsets;
use crate::checks::isr::safety::IsrMember;
use crate::play::invariant::Broken;
use crate::scenario::Member;

/// Checks the view after a step. `restarted` are the nodes whose process has ever stopped, and `wiped` is the
/// node that this step replaced.
pub(super) fn step(
    before: &View,
    after: &View,
    restarted: &BTreeSet<Member>,
    wiped: Option<Member>,
) -> Result<(), Broken> {
    for (topic, nodes) in &after.topics {
        let earlier = before.topics.get(topic);
        for (node, report) in nodes {
            let was = earlier.and_then(|nodes| nodes.get(node)).filter(|_| wiped != Some(*node));
            if was != Some(report) {
                of_node(topic, *node, was, report)?;
            }
        }
        // Only under these conditions is the reported ISR certain to be the latest.
        let mut controllers = after.controller.values();
        if after.paused.is_empty()
            && let Some(Some(controller)) = controllers.next()
            && controllers.all(|other| *other == Some(*controller))
            && !restarted.contains(controller)
        {
            members_hold_committed(topic, nodes, restarted)?;
        }
    }
    Ok(())
}

fn of_node(
    topic: &str,
    node: Member,
    was: Option<&PartitionReport>,
    report: &PartitionReport,
) -> Result<(), Broken> {
    let Some(now) = &report.partition else { return Ok(()) };
    ReportedPartition { topic, node, before: was.and_then(|was| was.partition.as_ref()), now }.check()?;
    let Some(PartitionReport { partition: Some(before), replica: Some(old) }) = was else { return Ok(()) };
    let Some(new) = report.replica else { return Ok(()) };
    if now.leader != Some(node) || now.leader_epoch != before.leader_epoch {
        return Ok(());
    }
    let both = |old: Option<u64>, new: Option<u64>| old.map(u64::cast_signed).zip(new.map(u64::cast_signed));
    let (log_end, high_watermark) =
        (both(old.log_end, new.log_end), both(old.high_watermark, new.high_watermark));
    LeaderOffsets { topic, node: &node, log_end, high_watermark }.check()
}

fn members_hold_committed(
    topic: &str,
    nodes: &BTreeMap<Member, PartitionReport>,
    restarted: &BTreeSet<Member>,
) -> Result<(), Broken> {
    let Some(agreed) = nodes.values().next().and_then(|report| report.partition.as_ref()) else {
        return Ok(());
    };
    let replica = |node: &Member| nodes.get(node)?.replica;
    let Some(high_watermark) = agreed.leader.and_then(|leader| replica(&leader)?.high_watermark) else {
        return Ok(());
    };
    if nodes.values().any(|report| report.partition.as_ref() != Some(agreed)) {
        return Ok(());
    }
    for &member in agreed.isr.iter().filter(|member| !restarted.contains(member)) {
        if let Some(log_end) = replica(&member).and_then(|replica| replica.log_end) {
            IsrMember { topic, member, log_end, high_watermark }.check()?;
        }
    }
    Ok(())
}
