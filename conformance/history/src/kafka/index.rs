//! Sorts the operations of a history by partition, topic and group.

use std::collections::BTreeMap;
use std::ops::Deref;

use super::{
    Commit, DeleteRecords, Fetch, ListOffsets, ListTopics, Membership, Metadata, OffsetForLeaderEpoch, Op,
    Produce, Topic,
};
use crate::anomaly::Positions;
use crate::faults::Faults;
use crate::operation::Operation;

/// An operation whose kind is known. It dereferences to the fields that all operations have.
#[derive(Debug)]
pub(super) struct Seen<'a, T> {
    /// Its position in the history.
    pub(super) at: usize,
    line: &'a Operation<Op>,
    pub(super) op: &'a T,
}

impl<T> Clone for Seen<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Seen<'_, T> {}

impl<T> Deref for Seen<'_, T> {
    type Target = Operation<Op>;

    fn deref(&self) -> &Self::Target {
        self.line
    }
}

impl<T> Positions for Seen<'_, T> {
    fn positions(self) -> Vec<usize> {
        vec![self.at]
    }
}

/// The operations of one kind, in the order of their starts.
pub(super) type All<'a, T> = Vec<Seen<'a, T>>;

/// The successful ones.
pub(super) fn ok<'a, T>(all: &[Seen<'a, T>]) -> impl Iterator<Item = Seen<'a, T>> {
    all.iter().copied().filter(|one| one.is_ok())
}

#[derive(Debug, Default)]
pub(super) struct PartitionOperations<'a> {
    pub(super) produces: All<'a, Produce>,
    pub(super) fetches: All<'a, Fetch>,
    pub(super) lookups: All<'a, ListOffsets>,
    pub(super) epoch_lookups: All<'a, OffsetForLeaderEpoch>,
    pub(super) deletions: All<'a, DeleteRecords>,
    pub(super) metadata: All<'a, Metadata>,
}

#[derive(Debug, Default)]
pub(super) struct TopicOperations<'a> {
    pub(super) creations: All<'a, Topic>,
    pub(super) extensions: All<'a, Topic>,
    pub(super) changes: All<'a, Topic>,
    pub(super) descriptions: All<'a, Topic>,
    pub(super) deletions: All<'a, Topic>,
}

impl TopicOperations<'_> {
    /// Every value that a setting may have had.
    pub(super) fn values<'k>(&'k self, key: &'k str) -> impl Iterator<Item = &'k str> {
        let all = self.creations.iter().chain(&self.changes).filter(|one| !one.is_failed());
        all.filter_map(move |one| one.op.config.get(key).map(String::as_str))
    }
}

/// The committed offset of one group in one partition.
#[derive(Debug, Default)]
pub(super) struct Register<'a> {
    /// Commits and deletions.
    pub(super) writes: All<'a, Commit>,
    pub(super) reads: All<'a, Commit>,
}

#[derive(Debug, Default)]
pub(super) struct GroupOperations<'a> {
    pub(super) joins: All<'a, Membership>,
    pub(super) syncs: All<'a, Membership>,
    pub(super) heartbeats: All<'a, Membership>,
    pub(super) leaves: All<'a, Membership>,
    pub(super) commits: All<'a, Commit>,
    pub(super) registers: BTreeMap<(&'a str, i32), Register<'a>>,
}

#[derive(Debug)]
pub(super) struct Index<'a> {
    pub(super) faults: Faults,
    pub(super) partitions: BTreeMap<(&'a str, i32), PartitionOperations<'a>>,
    pub(super) topics: BTreeMap<&'a str, TopicOperations<'a>>,
    pub(super) groups: BTreeMap<&'a str, GroupOperations<'a>>,
    pub(super) listings: All<'a, ListTopics>,
    pub(super) producer_ids: Vec<(usize, i64)>,
}

impl<'a> Index<'a> {
    pub(super) fn of(operations: &'a [Operation<Op>]) -> Self {
        let mut index = Self {
            faults: Faults::of(operations),
            partitions: BTreeMap::new(),
            topics: BTreeMap::new(),
            groups: BTreeMap::new(),
            listings: Vec::new(),
            producer_ids: Vec::new(),
        };
        let mut order: Vec<usize> = (0..operations.len()).collect();
        order.sort_by_key(|at| operations[*at].start);
        order.into_iter().for_each(|at| index.add(at, &operations[at]));
        index
    }

    fn add(&mut self, at: usize, line: &'a Operation<Op>) {
        macro_rules! file {
            ($map:ident[$key:expr].$list:ident, $op:ident) => {
                self.$map.entry($key).or_default().$list.push(Seen { at, line, op: $op })
            };
        }
        match &line.op {
            Op::Produce(op) => file!(partitions[(&op.topic, op.partition)].produces, op),
            Op::Fetch(op) => file!(partitions[(&op.topic, op.partition)].fetches, op),
            Op::ListOffsets(op) => file!(partitions[(&op.topic, op.partition)].lookups, op),
            Op::OffsetForLeaderEpoch(op) => file!(partitions[(&op.topic, op.partition)].epoch_lookups, op),
            Op::DeleteRecords(op) => file!(partitions[(&op.topic, op.partition)].deletions, op),
            Op::Metadata(op) => file!(partitions[(&op.topic, op.partition)].metadata, op),
            Op::CreateTopic(op) => file!(topics[&op.topic].creations, op),
            Op::CreatePartitions(op) => file!(topics[&op.topic].extensions, op),
            Op::AlterConfigs(op) => file!(topics[&op.topic].changes, op),
            Op::DescribeConfigs(op) => file!(topics[&op.topic].descriptions, op),
            Op::DeleteTopic(op) => file!(topics[&op.topic].deletions, op),
            Op::JoinGroup(op) => file!(groups[&op.group].joins, op),
            Op::SyncGroup(op) => file!(groups[&op.group].syncs, op),
            Op::Heartbeat(op) => file!(groups[&op.group].heartbeats, op),
            Op::LeaveGroup(op) => file!(groups[&op.group].leaves, op),
            Op::OffsetCommit(op) | Op::OffsetDelete(op) | Op::OffsetFetch(op) => {
                let (group, seen) = (self.groups.entry(&op.group).or_default(), Seen { at, line, op });
                let register = group.registers.entry((&op.topic, op.partition)).or_default();
                match line.op {
                    Op::OffsetFetch(_) => register.reads.push(seen),
                    _ => register.writes.push(seen),
                }
                group.commits.extend(matches!(line.op, Op::OffsetCommit(_)).then_some(seen));
            }
            Op::ListTopics(op) => self.listings.push(Seen { at, line, op }),
            Op::InitProducerId(op) => {
                self.producer_ids.extend(op.producer_id.filter(|_| line.is_ok()).map(|id| (at, id)))
            }
            Op::Fault(_) => {}
        }
    }
}
