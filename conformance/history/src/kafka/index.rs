//! Sorts the operations of a history by partition, topic and group.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use super::transaction::Transactions;
use super::{
    AwaitAssignments, AwaitStableOffset, Commit, DeleteRecords, Fetch, FetchCommitted, InitTransactions,
    ListOffsets, ListTopics, MemberHeartbeat, Membership, Metadata, OffsetForLeaderEpoch, Op, Produce, Topic,
    TxnOffsetCommit, TxnProduce,
};
use crate::anomaly::Positions;
use crate::faults::Faults;
use crate::operation::Operation;

/// An operation whose kind is known. It dereferences to the fields that all operations have.
#[derive(Debug)]
pub(super) struct Seen<'a, T> {
    /// Its position in the history.
    pub(super) at: usize,
    pub(super) line: &'a Operation<Op>,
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

impl Seen<'_, Fetch> {
    pub(super) fn is_read_committed(&self) -> bool {
        matches!(self.line.op, Op::FetchCommitted(_))
    }

    /// The offset below which the response shows no transaction to be open.
    pub(super) fn stable_offset(&self) -> Option<i64> {
        let Op::FetchCommitted(it) = &self.line.op else { return None };
        it.last_stable_offset.max(Some(self.op.next()).filter(|next| *next > self.op.offset))
    }
}

impl<'a> Seen<'a, Commit> {
    /// The offsets of the records whose output is in the same transaction.
    pub(super) fn consumed(&self) -> &'a [i64] {
        if let Op::TxnOffsetCommit(it) = &self.line.op { &it.consumed } else { &[] }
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
    /// Lookups with `read_committed`.
    pub(super) stable_lookups: All<'a, ListOffsets>,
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
    pub(super) has_transactions: bool,
}

#[derive(Debug, Default)]
pub(super) struct GroupOperations<'a> {
    pub(super) joins: All<'a, Membership>,
    pub(super) syncs: All<'a, Membership>,
    pub(super) heartbeats: All<'a, Membership>,
    pub(super) leaves: All<'a, Membership>,
    pub(super) consumer_heartbeats: All<'a, MemberHeartbeat>,
    pub(super) waits: All<'a, AwaitAssignments>,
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
    /// By transactional id.
    pub(super) inits: BTreeMap<&'a str, All<'a, InitTransactions>>,
    pub(super) transactions: Transactions<'a>,
    pub(super) stable_waits: All<'a, AwaitStableOffset>,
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
            inits: BTreeMap::new(),
            transactions: Transactions::default(),
            stable_waits: Vec::new(),
        };
        let mut order: Vec<usize> = (0..operations.len()).collect();
        order.sort_by_key(|at| operations[*at].start);
        order.into_iter().for_each(|at| index.add(at, &operations[at]));
        index.transactions.find_late_ends();
        index.transactions.find_successors(operations);
        super::leaderless::mark(&mut index);
        for inits in index.inits.values() {
            let (ids, mut known) =
                (ok(inits).filter_map(|init| Some((init.at, init.op.producer_id?))), BTreeSet::new());
            index.producer_ids.extend(ids.filter(|(_, id)| known.insert(*id)));
        }
        index
    }

    pub(super) fn registers_with_transactions(&self) -> impl Iterator<Item = &Register<'a>> {
        self.groups
            .values()
            .flat_map(|group| group.registers.values())
            .filter(|register| register.has_transactions)
    }

    fn add(&mut self, at: usize, line: &'a Operation<Op>) {
        macro_rules! file {
            ($map:ident[$key:expr].$list:ident, $op:ident) => {
                self.$map.entry($key).or_default().$list.push(Seen { at, line, op: $op })
            };
        }
        self.transactions.add(at, line);
        match &line.op {
            Op::Produce(op) | Op::TxnProduce(TxnProduce { produce: op, .. }) => {
                file!(partitions[(&op.topic, op.partition)].produces, op)
            }
            Op::Fetch(op) | Op::FetchCommitted(FetchCommitted { fetch: op, .. }) => {
                file!(partitions[(&op.topic, op.partition)].fetches, op)
            }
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
            Op::OffsetCommit(op)
            | Op::OffsetDelete(op)
            | Op::OffsetFetch(op)
            | Op::TxnOffsetCommit(TxnOffsetCommit { commit: op, .. }) => {
                let (group, seen) = (self.groups.entry(&op.group).or_default(), Seen { at, line, op });
                let register = group.registers.entry((&op.topic, op.partition)).or_default();
                match line.op {
                    Op::OffsetFetch(_) => register.reads.push(seen),
                    _ => register.writes.push(seen),
                }
                let is_transactional = line.op.transaction().is_some();
                register.has_transactions |= is_transactional;
                // A transaction needs no member, whatever the group's state.
                let is_commit = matches!(line.op, Op::OffsetCommit(_))
                    || is_transactional && op.generation.is_none_or(|it| it >= 0);
                group.commits.extend(is_commit.then_some(seen));
            }
            Op::ListTopics(op) => self.listings.push(Seen { at, line, op }),
            Op::InitProducerId(op) => {
                self.producer_ids.extend(op.producer_id.filter(|_| line.is_ok()).map(|id| (at, id)))
            }
            Op::InitTransactions(op) => {
                self.inits.entry(&op.transactional_id).or_default().push(Seen { at, line, op })
            }
            Op::ListOffsetsCommitted(op) => file!(partitions[(&op.topic, op.partition)].stable_lookups, op),
            Op::AwaitStableOffset(op) => self.stable_waits.push(Seen { at, line, op }),
            Op::ConsumerGroupHeartbeat(op) => file!(groups[&op.group].consumer_heartbeats, op),
            Op::AwaitAssignments(op) => file!(groups[&op.group].waits, op),
            Op::Fault(_) | Op::BeginTxn(_) | Op::CommitTxn(_) | Op::AbortTxn(_) | Op::WriteTxnMarker(_) => {}
        }
    }
}
