//! What every target of the `uniform` assignor has in common, whichever partitions it picks.

use std::collections::BTreeMap;

use highwater_wire::Str;

use super::consumer_groups::{Consumer, Partitions, described};
use super::script::Script;
use crate::workload::kafka::consumer_members::LEAVE;
use crate::workload::scripts::{Step, eventually, same, sorted};

const PARTITIONS: [usize; 2] = [3, 4];
const TOTAL: usize = PARTITIONS[0] + PARTITIONS[1];

/// Sends this member's heartbeats until the target of the group epoch is computed, and returns it.
async fn targets(s: &mut Script, member: &mut Consumer) -> Step<BTreeMap<Str, Partitions>> {
    let mut group;
    eventually!(
        s,
        "the target's epoch",
        {
            member.beat(s).await?;
            group = s.describe_consumers().await?;
            group.assignment_epoch
        },
        group.group_epoch
    );
    Ok(group.members.into_iter().map(|it| (it.member_id, described(&it.target_assignment))).collect())
}

/// Members share two topics that do not divide evenly. Each target is balanced, and no member both gains and loses.
pub(super) async fn uniform_targets(s: &mut Script) -> Step {
    s.create_consumer_group(PARTITIONS[0]).await?;
    let mut second = s.other("second");
    second.create_partitions(PARTITIONS[1]).await?;
    let of_both = |s: &Script, id| {
        let mut member = Consumer::new(s, id);
        member.join.subscribed_topic_names = Some(vec![s.name.clone(), second.name.clone()]);
        member
    };
    let mut first = of_both(s, "c");
    s.settle(&mut [&mut first], &[TOTAL]).await?;
    let mut before = targets(s, &mut first).await?;
    for id in ["e", "a", "d", "e", "b", "a", "d", "b"] {
        let (member, leaves) = (of_both(s, id), before.contains_key(&Str::from(id)));
        s.ok("a member", if leaves { member.bare(LEAVE) } else { member.full() }).await?;
        let after = targets(s, &mut first).await?;
        let even = (0..after.len()).map(|place| (TOTAL + place) / after.len());
        same("the sizes of the targets", sorted(after.values().map(Partitions::len)), even.collect())?;
        same(
            "the partitions with a target",
            Partitions::from_iter(after.values().flatten().copied()).len(),
            TOTAL,
        )?;
        for (old, new) in before.iter().filter_map(|(id, old)| Some((old, after.get(id)?))) {
            same("the partitions that stay in a target", (old & new).len(), old.len().min(new.len()))?;
        }
        before = after;
    }
    // The member with the most partitions has none that the others could take.
    first.join.subscribed_topic_names = Some(vec![second.name]);
    first.send(s, first.full()).await?;
    for (id, expected) in [("f", vec![3, 4]), ("g", vec![1, 2, 4]), ("h", vec![1, 1, 1, 4])] {
        Consumer::new(s, id).beat(s).await?;
        let sizes = sorted(targets(s, &mut first).await?.values().map(Partitions::len));
        same("the sizes of the targets for separate topics", sizes, expected)?;
    }
    Ok(())
}
