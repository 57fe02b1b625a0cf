//! The life of a group's member: its subscription, its heartbeats and its leaving.
//!
//! A coordinator that is deposed or still loading responds to heartbeats too. A successful commit shows that it was neither.

use rustc_hash::FxHashMap;

use super::commits::SECOND;
use crate::anomaly::{Checked, ensure};
use crate::kafka::index::{All, GroupOperations, Index, Seen, ok};
use crate::kafka::{Commit, words};
use crate::operation::Time;

/// The successful commits of each client.
struct Commits<'a>(FxHashMap<&'a str, All<'a, Commit>>);

impl<'a> Commits<'a> {
    fn of(group: &'a GroupOperations<'a>) -> Self {
        let mut all: FxHashMap<_, Vec<_>> = FxHashMap::default();
        for commit in group.commits.iter().filter(|commit| commit.is_ok() && commit.node.is_some()) {
            all.entry(commit.client.as_str()).or_default().push(*commit);
        }
        Self(all)
    }

    /// The same client's last commit before an operation and its first one after it, if they were at the same node.
    fn around<T>(&self, one: &Seen<'_, T>) -> [Option<Seen<'a, Commit>>; 2] {
        let own = self.0.get(one.client.as_str()).map_or(&[][..], Vec::as_slice);
        let (before, after) = own.split_at(own.partition_point(|commit| commit.start < one.start));
        let before = before.last().filter(|commit| commit.ended() <= one.start);
        let after = after.first().filter(|commit| commit.start >= one.ended());
        [before, after].map(|commit| commit.filter(|commit| commit.node == one.node).copied())
    }
}

/// Only for members whose joins are in the history.
pub(super) fn unknown_generations_cannot_commit(_: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let mut newest = FxHashMap::default();
    for join in ok(&group.joins) {
        let known = newest.entry(&join.op.member).or_insert(join);
        *known = std::cmp::max_by_key(join, *known, |join| join.op.generation);
    }
    let of_group = ok(&group.joins).chain(ok(&group.syncs)).filter_map(|one| one.op.generation).max();
    for commit in ok(&group.commits) {
        let Some(join) = newest.get(&commit.op.member) else { continue };
        ensure!(
            commit.op.generation <= of_group,
            [*join, commit],
            "ILLEGAL_GENERATION",
            "{} accepted a commit from generation {} of {}, which nobody had joined",
            commit.place(),
            commit.op.generation.unwrap_or(-1),
            commit.op.group
        );
    }
    Ok(())
}

/// Kafka stores a member's leaving only with the next generation, so a later coordinator may still know the member.
pub(super) fn members_that_left_cannot_commit(index: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let leaves: FxHashMap<_, _> = ok(&group.leaves).map(|leave| (&leave.op.member, leave)).collect();
    for commit in ok(&group.commits) {
        let Some(leave) = leaves.get(&commit.op.member).filter(|leave| leave.ended() < commit.start) else {
            continue;
        };
        ensure!(
            leave.node != commit.node
                || commit.ended() - leave.start >= SECOND
                || index.faults.may_restart(leave.node, leave.start, commit.ended()),
            [*leave, commit],
            "UNKNOWN_MEMBER_ID",
            "{} accepted a commit from {}, which had left {}",
            commit.place(),
            words::member(&commit.op.member),
            commit.op.group
        );
    }
    Ok(())
}

pub(super) fn older_generations_are_told_to_rejoin(
    index: &Index<'_>,
    group: &GroupOperations<'_>,
) -> Checked {
    let commits = Commits::of(group);
    for heartbeat in ok(&group.heartbeats) {
        let [Some(before), Some(after)] = commits.around(&heartbeat) else { continue };
        ensure!(
            heartbeat.op.generation >= before.op.generation.min(after.op.generation)
                || after.ended() - before.start >= SECOND
                || index.faults.change(before.start, after.ended()),
            [before, heartbeat, after],
            "an error, or the member keeps reading partitions that have another owner",
            "{} accepted a heartbeat from generation {} of {}, during generation {}",
            heartbeat.place(),
            heartbeat.op.generation.unwrap_or(-1),
            heartbeat.op.group,
            before.op.generation.unwrap_or(-1)
        );
    }
    Ok(())
}

/// Follows each member from a commit through heartbeats that come too fast for its session to end, or for its coordinator to move.
pub(super) fn heartbeats_keep_a_member(index: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let commits = Commits::of(group);
    let dynamic = ok(&group.joins).filter(|join| join.op.instance.is_none());
    let joins: FxHashMap<_, _> = dynamic.map(|join| ((&join.op.member, join.op.generation), join)).collect();
    let leaves: FxHashMap<_, _> =
        group.leaves.iter().rev().map(|leave| (&leave.op.member, leave.start)).collect();
    // By the position of a commit: when the member was last heard, and its heartbeats since. `None` after a gap or an error.
    let mut heard = FxHashMap::<usize, Option<(Time, Vec<usize>)>>::default();
    for heartbeat in &group.heartbeats {
        let (id, [commit, _]) = ((&heartbeat.op.member, heartbeat.op.generation), commits.around(heartbeat));
        let commit = commit.filter(|commit| (&commit.op.member, commit.op.generation) == id);
        let (Some(commit), Some(join)) = (commit, joins.get(&id)) else { continue };
        let Some(timeout) = join.op.timeout else { continue };
        let state = heard.entry(commit.at).or_insert(Some((commit.start, Vec::new())));
        let gap_max = SECOND.min(Time::from(timeout) * 500);
        let Some((last, mut earlier)) = state.take().filter(|(last, _)| heartbeat.ended() - last < gap_max)
        else {
            continue;
        };
        if heartbeat.is_ok() {
            earlier.push(heartbeat.at);
            *state = Some((heartbeat.start, earlier));
            continue;
        }
        ensure!(
            !heartbeat.has_error("UNKNOWN_MEMBER_ID")
                || earlier.is_empty()
                || leaves.get(id.0).is_some_and(|left| *left <= heartbeat.ended())
                || index.faults.change(commit.start, heartbeat.ended()),
            [*join, commit, earlier, *heartbeat],
            "that a member stays in its group for as long as it sends heartbeats",
            "{} had removed {} from {} {} ms after accepting its heartbeat, although its timeout is {timeout} ms",
            heartbeat.place(),
            words::member(id.0),
            heartbeat.op.group,
            (heartbeat.ended() - last) / 1000
        );
    }
    Ok(())
}

/// A static member that returns with another subscription starts none in Kafka.
pub(super) fn new_subscription_starts_a_rebalance(_: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    let mut syncs = FxHashMap::default();
    for sync in ok(&group.syncs).filter(|sync| sync.op.instance.is_none() && !sync.op.subscription.is_empty())
    {
        syncs.entry((&sync.op.member, sync.op.generation, sync.node)).or_insert(sync);
    }
    for join in ok(&group.joins).filter(|join| !join.op.subscription.is_empty()) {
        let Some(sync) = syncs.get(&(&join.op.member, join.op.generation, join.node)) else { continue };
        ensure!(
            sync.ended() >= join.start || sync.op.subscription == join.op.subscription,
            [*sync, join],
            "a new generation, so that the group's leader assigns the new topics",
            "{} kept generation {} of {}, although {} changed its subscription from {:?} to {:?}",
            join.place(),
            join.op.generation.unwrap_or(-1),
            join.op.group,
            words::member(&join.op.member),
            sync.op.subscription,
            join.op.subscription
        );
    }
    Ok(())
}
