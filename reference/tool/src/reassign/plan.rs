//! Chooses brokers for replicas.

use std::collections::BTreeMap;

use highwater_wire::Str;

use super::Assignment;
use crate::ToolError;

/// The brokers that may get replicas, with their racks.
pub(super) type Racks = BTreeMap<i32, Option<Str>>;

/// Places the replicas of the brokers that are `replaced`, and returns the partitions that had any. Each goes to
/// the rack with the fewest replicas of its partition, and there to the broker with the fewest replicas. If a
/// partition's first replica is replaced, its broker with the fewest first replicas comes first.
pub(super) fn place(
    current: &Assignment,
    brokers: &Racks,
    replaced: impl Fn(i32) -> bool,
) -> Result<Assignment, ToolError> {
    let (mut held, mut led) = (BTreeMap::<i32, usize>::new(), BTreeMap::<i32, usize>::new());
    for (at, &id) in current.values().flat_map(|replicas| replicas.iter().enumerate()) {
        *held.entry(id).or_default() += usize::from(!replaced(id));
        *led.entry(id).or_default() += usize::from(!replaced(id) && at == 0);
    }
    let count = |counts: &BTreeMap<i32, usize>, id| counts.get(&id).copied().unwrap_or(0);
    let mut plan = Assignment::new();
    for (of, old) in current.iter().filter(|(_, old)| old.iter().any(|id| replaced(*id))) {
        let mut new: Vec<i32> = old.iter().copied().filter(|id| !replaced(*id)).collect();
        let kept = new.len();
        while new.len() < old.len() {
            // A broker that leads little is saved for a place where it can lead.
            let may_lead = replaced(old[0]) && new.len() == kept;
            let best = brokers.iter().filter(|(id, _)| !new.contains(id)).min_by_key(|&(id, rack)| {
                let in_rack = new.iter().filter(|other| brokers.get(other) == Some(rack)).count();
                let leads = if may_lead { count(&led, *id) } else { usize::MAX - count(&led, *id) };
                (in_rack, count(&held, *id), leads, !old.contains(id))
            });
            let Some((&id, _)) = best else {
                return Err(ToolError::Refused(format!(
                    "{of} has {} replicas, but there are brokers for only {}. Add a broker, or reassign it to fewer replicas.",
                    old.len(),
                    new.len()
                )));
            };
            *held.entry(id).or_default() += 1;
            new.push(id);
        }
        if replaced(old[0]) {
            new.sort_by_key(|id| count(&led, *id));
            *led.entry(new[0]).or_default() += 1;
        }
        plan.insert(of.clone(), new);
    }
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use highwater_client::TopicPartition;

    use super::*;

    fn partitions(replicas: &[[i32; 2]]) -> Assignment {
        (0..).zip(replicas).map(|(index, ids)| (TopicPartition::new("t", index), ids.to_vec())).collect()
    }

    #[test]
    fn drain_moves_only_its_replicas_and_keeps_racks_apart() {
        let brokers = [(1, "a"), (2, "a"), (3, "b")].map(|(id, rack)| (id, Some(rack.into()))).into();
        let plan = place(&partitions(&[[1, 4], [3, 4], [1, 3]]), &brokers, |id| id == 4).unwrap();
        assert_eq!(plan, partitions(&[[1, 3], [3, 2]]));
    }

    #[test]
    fn replicas_and_leaders_are_spread_evenly() {
        let brokers = (1..=4).map(|id| (id, None)).collect();
        let plan = place(&partitions(&[[1, 2]; 12]), &brokers, |_| true).unwrap();
        for id in 1..=4 {
            assert_eq!(plan.values().filter(|ids| ids.contains(&id)).count(), 6);
            assert_eq!(plan.values().filter(|ids| ids[0] == id).count(), 3);
        }
    }
}
