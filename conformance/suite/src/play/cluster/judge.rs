//! Rules on how the nodes' reported state may change from one step to the next.
//!
//! They need a view of all nodes at one instant, so the player applies them only in simulated time.

use std::collections::{BTreeMap, BTreeSet};

use super::{PartitionReport, View};
use crate::play::invariant::{Broken, broken};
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
        for (node, said) in nodes {
            let was = earlier.and_then(|nodes| nodes.get(node)).filter(|_| wiped != Some(*node));
            if was != Some(said) {
                of_node(topic, *node, was, said)?;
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
    said: &PartitionReport,
) -> Result<(), Broken> {
    let Some(now) = &said.partition else { return Ok(()) };
    let epoch = now.leader_epoch;
    if let Some(leader) = now.leader.filter(|leader| !now.isr.contains(leader)) {
        let found = format!("{leader} leading {topic} from outside the ISR, as {node} says");
        return broken("isr/elect/1", found, "a leader in the ISR");
    }
    if let Some(both) = now.elr.iter().find(|member| now.isr.contains(member)) {
        let found = format!("{both} in the ISR and the ELR of {topic}, as {node} says");
        return broken("isr/elr/1", found, "an ELR of replicas that have left the ISR");
    }
    let Some(PartitionReport { partition: Some(before), replica }) = was else { return Ok(()) };
    if epoch < before.leader_epoch {
        let found = format!("{node} going from epoch {} of {topic} to {epoch}", before.leader_epoch);
        return broken("isr/elect/1", found, "leader epochs that grow");
    }
    let (Some(old), Some(new)) = (replica, said.replica) else { return Ok(()) };
    if now.leader != Some(node) || epoch != before.leader_epoch {
        return Ok(());
    }
    let marks = [
        ("isr/safety/9", "log end", old.log_end, new.log_end),
        ("isr/read/3", "high watermark", old.high_watermark, new.high_watermark),
    ];
    for (clause, mark, old, new) in marks {
        if let Some((old, new)) = old.zip(new).filter(|(old, new)| new < old) {
            let found = format!("the {mark} of {topic} falling from {old} to {new} at its leader {node}");
            return broken(clause, found, "it never to fall within an epoch");
        }
    }
    Ok(())
}

fn members_hold_committed(
    topic: &str,
    nodes: &BTreeMap<Member, PartitionReport>,
    restarted: &BTreeSet<Member>,
) -> Result<(), Broken> {
    let Some(agreed) = nodes.values().next().and_then(|said| said.partition.as_ref()) else { return Ok(()) };
    let replica = |node: &Member| nodes.get(node)?.replica;
    let Some(committed) = agreed.leader.and_then(|leader| replica(&leader)?.high_watermark) else {
        return Ok(());
    };
    for member in agreed.isr.iter().filter(|member| !restarted.contains(member)) {
        if let Some(end) = replica(member).and_then(|replica| replica.log_end)
            && end < committed
            && nodes.values().all(|said| said.partition.as_ref() == Some(agreed))
        {
            let found = format!("{member} in the ISR of {topic} with log end {end}");
            let expected = format!("every record below the leader's high watermark, {committed}");
            return broken("isr/safety/1", found, expected);
        }
    }
    Ok(())
}
