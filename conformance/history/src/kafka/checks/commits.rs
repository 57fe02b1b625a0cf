//! Committed offsets.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::anomaly::{Checked, ensure};
use crate::kafka::index::{GroupOperations, Index, Register, Seen, ok};
use crate::kafka::reads::Observed;
use crate::kafka::{Commit, Membership, Op, words};
use crate::operation::{NEVER, Node, Time};

/// A node cannot be deposed, catch up and become the coordinator again within this time.
pub(super) const SECOND: Time = 1_000_000;

/// A deposed coordinator returns old offsets until it hears of its successor. These reads were not from one: the same
/// client committed at the same node at once. By position, each with that commit.
fn confirmed(group: &GroupOperations<'_>) -> FxHashMap<usize, usize> {
    let mut commits: FxHashMap<&str, Vec<&Seen<'_, Commit>>> = FxHashMap::default();
    let writes = group.registers.values().flat_map(|register| &register.writes);
    for commit in writes.filter(|write| !matches!(write.line.op, Op::OffsetDelete(_))) {
        commits.entry(&commit.client).or_default().push(commit);
    }
    commits.values_mut().for_each(|own| own.sort_by_key(|commit| (commit.start, commit.at)));
    let confirm = |read: Seen<'_, Commit>| {
        let own = commits.get(read.client.as_str())?;
        let next = own.get(own.partition_point(|commit| commit.start < read.ended()))?;
        let is_at_once = next.is_ok()
            && read.node.is_some()
            && next.node == read.node
            && next.ended() - read.start < SECOND;
        is_at_once.then_some((read.at, next.at))
    };
    group.registers.values().flat_map(|register| ok(&register.reads)).filter_map(confirm).collect()
}

/// Kafka 4.3.1 forgets an empty consumer group when it refuses a JoinGroup with a member id. It then returns no offsets, until a
/// request creates the group again or the node restarts. Whether that may explain a read.
fn is_hidden(index: &Index<'_>, group: &GroupOperations<'_>, read: &Seen<'_, Commit>) -> bool {
    let may_be_refused = |join: &&Seen<'_, Membership>| {
        join.has_error("UNKNOWN_MEMBER_ID")
            || !join.is_ok() && !join.is_failed() && !join.has_error("MEMBER_ID_REQUIRED")
    };
    let joins = group.joins.iter().filter(may_be_refused).filter(|join| {
        !join.op.member.is_empty()
            && join.node == read.node
            && join.start <= read.ended()
            && !index.faults.has_exited(join.node, join.end.unwrap_or(join.start), read.start)
    });
    let Some(refused) = joins.map(|join| join.ended()).max() else { return false };
    let of_members =
        ok(&group.joins).map(|one| one.line).chain(ok(&group.consumer_heartbeats).map(|one| one.line));
    let mut successes = of_members.chain(ok(&group.commits).map(|one| one.line));
    read.op.offset.is_none()
        && group.consumer_heartbeats.iter().any(|one| !one.is_failed() && one.start <= refused)
        && !successes.any(|one| refused < one.start && one.ended() < read.start)
}

pub(super) fn latest_commit_is_returned(index: &Index<'_>, group: &GroupOperations<'_>) -> Checked {
    plain_commits(index, group, &|read| is_hidden(index, group, read))
}

/// An offset is pending from its acknowledgement until its marker. So if its transaction commits, no later read gets an older one.
pub(super) fn pending_offsets_are_awaited(observed: &Observed<'_>) -> Checked {
    let index = observed.index;
    index
        .groups
        .values()
        .try_for_each(|group| transactional_commits(observed, group, &|read| is_hidden(index, group, read)))
}

/// Both checks without the excuse for Kafka's defect, each with its clause.
pub(super) fn no_join_hides_a_commit(
    observed: &Observed<'_>,
    group: &GroupOperations<'_>,
) -> Vec<(&'static str, Checked)> {
    if group.consumer_heartbeats.is_empty() || group.joins.is_empty() {
        return Vec::new();
    }
    let explained = |checked: Checked| {
        checked.map_err(|mut anomaly| {
            anomaly.found += "; a JoinGroup with an unknown member id may have hidden the empty group";
            anomaly
        })
    };
    vec![
        ("clients/group/1", explained(plain_commits(observed.index, group, &|_| false))),
        ("groups/commit/5", explained(transactional_commits(observed, group, &|_| false))),
    ]
}

fn plain_commits(index: &Index<'_>, group: &GroupOperations<'_>, excuses: Test<'_>) -> Checked {
    let confirmed = confirmed(group);
    let mut plain = registers(index, group).filter(|register| !register.has_transactions);
    plain.try_for_each(|register| check(index, register, &confirmed, &|_| true, excuses))
}

fn transactional_commits(observed: &Observed<'_>, group: &GroupOperations<'_>, excuses: Test<'_>) -> Checked {
    let (index, confirmed) = (observed.index, confirmed(group));
    let counts =
        |write: &Seen<'_, Commit>| index.transactions.of(write).is_none_or(|one| observed.is_committed(one));
    for register in registers(index, group).filter(|register| register.has_transactions) {
        check(index, register, &confirmed, &counts, excuses).map_err(|mut anomaly| {
            let shown = register.writes.iter().filter(|write| anomaly.operations.contains(&write.at));
            let ends: Vec<_> = shown
                .filter_map(|write| index.transactions.of(write))
                .flat_map(|one| observed.witnesses(one))
                .collect();
            anomaly.operations.extend(ends);
            let first = register.writes.iter().find(|write| index.transactions.of(write).is_some());
            anomaly.context.extend(first.map(|write| write.at));
            anomaly
        })?;
    }
    Ok(())
}

/// Offsets are deleted with their topic, so those of deleted topics are left out.
fn registers<'a>(
    index: &'a Index<'a>,
    group: &'a GroupOperations<'a>,
) -> impl Iterator<Item = &'a Register<'a>> {
    let stays = |topic: &str| index.topics.get(topic).is_none_or(|topic| topic.deletions.is_empty());
    group.registers.iter().filter(move |((topic, _), _)| stays(topic)).map(|(_, register)| register)
}

/// Shows that a write had taken effect by `time`.
#[derive(Clone, Copy)]
struct Effect<'a> {
    time: Time,
    node: Option<Node>,
    write: Seen<'a, Commit>,
    witness: usize,
}

type Test<'a> = &'a dyn Fn(&Seen<'_, Commit>) -> bool;

/// `counts` says whether an acknowledged write has surely taken effect, and `excuses` whether a read may be stale.
fn check<'a>(
    index: &Index<'_>,
    register: &Register<'a>,
    confirmed: &FxHashMap<usize, usize>,
    counts: Test<'_>,
    excuses: Test<'_>,
) -> Checked {
    let mut by_value: FxHashMap<_, Vec<Seen<'a, Commit>>> = FxHashMap::default();
    for write in register.writes.iter().filter(|write| !write.is_failed()) {
        by_value.entry(write.op.value()).or_default().push(*write);
    }
    let effect = |write: Seen<'a, Commit>, seen: Seen<'a, Commit>| Effect {
        time: seen.ended(),
        node: seen.node,
        write,
        witness: seen.at,
    };
    let mut effects: Vec<Effect<'a>> =
        ok(&register.writes).filter(|write| counts(write)).map(|write| effect(write, write)).collect();
    for read in ok(&register.reads).filter(|read| read.op.offset.is_some()) {
        if let Some(&[write]) = by_value.get(&read.op.value()).map(Vec::as_slice) {
            effects.push(effect(write, read));
        }
    }
    effects.sort_by_key(|effect| effect.time);
    let done: FxHashMap<usize, Effect<'a>> =
        effects.iter().rev().map(|effect| (effect.write.at, *effect)).collect();
    let done_by = |write: &Seen<'a, Commit>| done.get(&write.at).map_or(NEVER, |effect| effect.time);
    // Replace each write by the one so far that may have taken effect last. The starts stay in order.
    let last_of = |writes: Vec<Seen<'a, Commit>>| {
        let mut last = writes[0];
        let step = |write: Seen<'a, Commit>| {
            last = std::cmp::max_by_key(last, write, done_by);
            (write.start, last)
        };
        writes.into_iter().map(step).collect::<Vec<_>>()
    };
    let by_value: FxHashMap<_, _> =
        by_value.into_iter().map(|(value, writes)| (value, last_of(writes))).collect();

    // The write that started last among those known to have taken effect: at each node, and under `None` anywhere.
    let mut newest: BTreeMap<Option<Node>, Effect<'a>> = BTreeMap::new();
    let mut effects = effects.into_iter().peekable();
    for read in ok(&register.reads) {
        while let Some(effect) = effects.next_if(|effect| effect.time < read.start) {
            for key in [None, effect.node] {
                let known = newest.entry(key).or_insert(effect);
                *known = std::cmp::max_by_key(effect, *known, |effect| effect.write.start);
            }
        }
        let Commit { group, topic, partition, .. } = read.op;
        let writes = by_value.get(&read.op.value()).map_or(&[][..], Vec::as_slice);
        let source = writes[..writes.partition_point(|(start, _)| *start <= read.ended())]
            .last()
            .map(|(_, write)| *write);
        let same = || register.writes.iter().find(|write| write.op.value() == read.op.value()).copied();
        let similar = || {
            let earlier = ok(&register.writes).filter(|write| write.start <= read.ended());
            earlier.filter(|write| write.op.offset == read.op.offset).last().filter(|_| same().is_none())
        };
        ensure!(
            source.is_some() || read.op.offset.is_none(),
            [same().or_else(similar), read],
            "an offset that was committed, with its metadata",
            "{} returned {} for {topic}-{partition} in {group}, which was {}",
            read.place(),
            words::committed(read.op),
            similar().map_or_else(
                || "refused or never committed".to_owned(),
                |write| format!("committed with the metadata {:?}", write.op.metadata)
            )
        );
        let confirmation = confirmed.get(&read.at).copied();
        let is_current = confirmation.is_some() || index.faults.is_recovered(read.start);
        let Some(newer) =
            (if is_current { newest.get(&None) } else { read.node.and_then(|node| newest.get(&Some(node))) })
        else {
            continue;
        };
        ensure!(
            source.is_some_and(|source| done_by(&source) >= newer.write.start) || excuses(&read),
            [
                source,
                source.and_then(|source| done.get(&source.at)).map(|effect| effect.witness),
                newer.write,
                newer.witness,
                read,
                confirmation
            ],
            "the latest committed offset, or a retriable error",
            "{} returned {} for {topic}-{partition} in {group}, after a later commit of {}",
            read.place(),
            words::committed(read.op),
            words::committed(newer.write.op)
        );
    }
    Ok(())
}
