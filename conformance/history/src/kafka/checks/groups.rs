//! Generations, assignments, and who may commit.
//!
//! A coordinator stores a generation before its first SyncGroup succeeds. Until then the next coordinator may use the
//! number again, so only such a response proves that a generation has begun.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::{FxHashMap, FxHashSet};

use crate::anomaly::{Checked, ensure};
use crate::kafka::index::{All, GroupOperations, Index, Seen, ok};
use crate::kafka::{Membership, words};
use crate::operation::{Node, Time};

/// A static member keeps its assignment when its member id changes.
fn owner(member: &Membership) -> &str {
    member.instance.as_deref().unwrap_or(&member.member)
}

/// Successful SyncGroups by their ends, each with a newer generation than those before it.
struct Generations<'a>(All<'a, Membership>);

impl<'a> Generations<'a> {
    fn of(syncs: impl Iterator<Item = Seen<'a, Membership>>) -> Self {
        let mut syncs: All<'a, Membership> = syncs.collect();
        syncs.sort_by_key(|sync| sync.end);
        syncs.dedup_by(|later, earlier| later.op.generation <= earlier.op.generation);
        Self(syncs)
    }

    /// The newest generation that had begun before this time, and the response that shows it.
    fn before(&self, time: Time) -> Option<(i32, Seen<'a, Membership>)> {
        let sync = *self.0[..self.0.partition_point(|sync| sync.ended() < time)].last()?;
        Some((sync.op.generation?, sync))
    }
}

/// The SyncGroups that carried a leader's assignments, by generation.
fn proposals<'a>(group: &GroupOperations<'a>) -> FxHashMap<Option<i32>, All<'a, Membership>> {
    let mut proposals: FxHashMap<_, Vec<_>> = FxHashMap::default();
    for sync in group.syncs.iter().filter(|sync| !sync.op.assignments.is_empty()) {
        proposals.entry(sync.op.generation).or_default().push(*sync);
    }
    proposals
}

pub(super) fn partition_has_one_owner(_: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let mut owners = FxHashMap::default();
    for sync in ok(&group.syncs) {
        for partition in &sync.op.assignment {
            let first = *owners.entry((sync.op.generation, partition)).or_insert(sync);
            ensure!(
                owner(first.op) == owner(sync.op),
                [first, sync],
                "one owner for a partition in each generation",
                "{} and {} both own {partition} in generation {} of {}",
                words::member(owner(first.op)),
                words::member(owner(sync.op)),
                sync.op.generation.unwrap_or(-1),
                sync.op.group
            );
        }
    }
    Ok(())
}

pub(super) fn members_get_what_the_leader_assigned(_: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let proposals = proposals(group);
    let mut ids: FxHashMap<&str, FxHashSet<&str>> = FxHashMap::default();
    for one in group.joins.iter().chain(&group.syncs) {
        ids.entry(owner(one.op)).or_default().insert(&one.op.member);
    }
    for sync in ok(&group.syncs) {
        let Some(proposals) = proposals.get(&sync.op.generation) else { continue };
        let got: BTreeSet<&String> = sync.op.assignment.iter().collect();
        let gives_it = |proposal: &Seen<'_, Membership>| {
            let mut all = proposal.op.assignments.iter();
            match all.find(|(id, _)| ids[owner(sync.op)].contains(id.as_str())) {
                Some((_, partitions)) => partitions.iter().collect::<BTreeSet<_>>() == got,
                // A static member may have had an id that it never learned.
                None => got.is_empty() || sync.op.instance.is_some(),
            }
        };
        ensure!(
            proposals.iter().any(gives_it),
            [proposals.clone(), sync],
            "the assignment that the group's leader made for that generation",
            "{} got {got:?} in generation {} of {}",
            words::member(&sync.op.member),
            sync.op.generation.unwrap_or(-1),
            sync.op.group
        );
    }
    Ok(())
}

pub(super) fn older_generations_cannot_commit(_: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let generations = Generations::of(ok(&group.syncs));
    for commit in ok(&group.commits) {
        let (Some(own @ 0..), Some((newest, sync))) =
            (commit.op.generation, generations.before(commit.start))
        else {
            continue;
        };
        ensure!(
            own >= newest,
            [sync, commit],
            "ILLEGAL_GENERATION or UNKNOWN_MEMBER_ID, since the partition may have another owner",
            "{} accepted a commit from generation {own} of {}, after generation {newest} had begun",
            commit.place(),
            commit.op.group
        );
    }
    Ok(())
}

pub(super) fn only_members_can_commit(_: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let (generations, proposals) = (Generations::of(ok(&group.syncs)), proposals(group));
    let joined: FxHashSet<_> =
        ok(&group.joins).chain(ok(&group.syncs)).map(|one| (one.op.generation, &one.op.member)).collect();
    let last_commits: FxHashMap<_, _> =
        ok(&group.commits).map(|commit| (commit.op.generation, commit)).collect();
    for commit in ok(&group.commits) {
        let (node, name) = (|| commit.place(), &commit.op.group);
        if let Some(generation @ 0..) = commit.op.generation {
            let Some(proposals) = proposals.get(&commit.op.generation) else { continue };
            let is_member = joined.contains(&(commit.op.generation, &commit.op.member))
                || proposals.iter().any(|proposal| proposal.op.assignments.contains_key(&commit.op.member));
            ensure!(
                is_member,
                [proposals.clone(), commit],
                "UNKNOWN_MEMBER_ID",
                "{} accepted a commit from {}, which is not in generation {generation} of {name}",
                node(),
                words::member(&commit.op.member)
            );
        } else if let (Some(_), Some((generation, sync))) =
            (commit.op.generation, generations.before(commit.start))
        {
            // A group that becomes empty gets a new generation.
            let later = last_commits.get(&Some(generation)).filter(|later| later.start > commit.ended());
            ensure!(
                later.is_none(),
                [sync, commit, later.copied()],
                "UNKNOWN_MEMBER_ID while the group has members",
                "{} accepted a commit from outside {name} during generation {generation}",
                node()
            );
        }
    }
    Ok(())
}

pub(super) fn replaced_static_members_cannot_commit(_: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let mut first_joins = FxHashMap::default();
    ok(&group.joins).for_each(|join| _ = first_joins.entry(&join.op.member).or_insert(join));
    // For each instance, its ids in the order of their first SyncGroup.
    let mut by_instance: FxHashMap<&str, Vec<_>> = FxHashMap::default();
    let mut synced = FxHashSet::default();
    for sync in ok(&group.syncs).filter(|sync| synced.insert(&sync.op.member)) {
        if let (Some(instance), Some(join)) = (&sync.op.instance, first_joins.get(&sync.op.member)) {
            by_instance.entry(instance).or_default().push((*join, sync));
        }
    }
    for commit in ok(&group.commits) {
        let (Some(instance), Some(own)) = (&commit.op.instance, first_joins.get(&commit.op.member)) else {
            continue;
        };
        let all = by_instance.get(instance.as_str()).map_or(&[][..], Vec::as_slice);
        let Some(&(join, sync)) = all[..all.partition_point(|(_, sync)| sync.ended() < commit.start)].last()
        else {
            continue;
        };
        ensure!(
            join.start <= own.ended() || sync.ended() >= commit.start,
            [*own, join, sync, commit],
            "FENCED_INSTANCE_ID",
            "{} accepted a commit from {}, after {} had replaced it as {instance}",
            commit.place(),
            words::member(&commit.op.member),
            words::member(&sync.op.member)
        );
    }
    Ok(())
}

/// A deposed coordinator still responds to these requests, so each node is held only to what it said itself.
/// Heartbeats are left out: while a coordinator loads, it accepts them all.
pub(super) fn generations_never_decrease(_: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let nodes: BTreeSet<Node> = group.syncs.iter().filter_map(|sync| sync.node).collect();
    let of_node =
        |node: Node| (node, Generations::of(ok(&group.syncs).filter(|sync| sync.node == Some(node))));
    let by_node: BTreeMap<Node, Generations<'_>> = nodes.into_iter().map(of_node).collect();
    for one in ok(&group.joins).chain(ok(&group.syncs)) {
        let newest = one.node.and_then(|node| by_node.get(&node)?.before(one.start));
        let (Some(own), Some((newest, sync))) = (one.op.generation, newest) else { continue };
        ensure!(
            own >= newest,
            [sync, one],
            "that a coordinator never goes back to an older generation",
            "{} confirmed generation {own} of {}, after generation {newest} had begun",
            one.place(),
            one.op.group
        );
    }
    Ok(())
}
