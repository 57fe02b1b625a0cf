//! Safety properties of replicated logs, as predicates over any type of record.

use std::collections::BTreeMap;

/// Election safety: an epoch has one leader. Records that `id` leads `epoch`, and returns another leader of it if there was one.
pub fn rival_leader<E: Ord, Id: Copy + Eq>(leaders: &mut BTreeMap<E, Id>, epoch: E, id: Id) -> Option<Id> {
    Some(*leaders.entry(epoch).or_insert(id)).filter(|first| *first != id)
}

/// State machine safety: all replicas commit the same sequence. Returns whether `seen` agrees with `committed`, and if so extends `committed` with it.
pub fn commits_agree<R: Clone + PartialEq>(committed: &mut Vec<R>, seen: &[R]) -> bool {
    let common = seen.len().min(committed.len());
    let agrees = seen[..common] == committed[..common];
    if agrees {
        committed.extend_from_slice(&seen[common..]);
    }
    agrees
}

/// State machine safety, on digests: all replicas have the same state at a position. Records the digest if it is the first there.
pub fn states_agree<P: Ord, D: Copy + Eq>(states: &mut BTreeMap<P, D>, position: P, digest: D) -> bool {
    *states.entry(position).or_insert(digest) == digest
}

/// Durability: more than half of the voters' flushed logs start with everything that was committed.
pub fn on_majority<R: PartialEq>(committed: &[R], flushed: &[&[R]]) -> bool {
    flushed.iter().filter(|log| log.starts_with(committed)).count() * 2 > flushed.len()
}

/// Log matching: if two logs have the same epoch at an offset, they are equal up to it. Both must start at the same offset.
pub fn logs_match<R: PartialEq, E: Eq>(left: &[R], right: &[R], epoch: impl Fn(&R) -> E) -> bool {
    let last = left.iter().zip(right).rposition(|(left, right)| epoch(left) == epoch(right));
    last.is_none_or(|last| left[..=last] == right[..=last])
}
