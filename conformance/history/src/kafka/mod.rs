//! The operations of Kafka's clients. Each struct has the fields of a request, followed by those of its response.

#![allow(missing_docs, reason = "specs/histories.md describes each field")]

pub(crate) mod checks;
mod cycles;
mod end_offsets;
mod index;
mod leaderless;
mod log;
mod reads;
#[cfg(test)]
mod tests;
mod transaction;
mod unlisted;
mod words;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::fields::{fields, is_default, open_fields};
use crate::lines::Header;
use crate::operation::{Fault, Node, Operation, Outcome, Protocol};
use crate::{History, Operations};

/// The special timestamps of ListOffsets.
pub const LATEST: i64 = -1;
pub const EARLIEST: i64 = -2;
pub const MAX_TIMESTAMP: i64 = -3;

/// `acks=all`.
pub const ALL: i16 = -1;

/// The largest offset that leaves room for arithmetic.
const OFFSET_MAX: i64 = 1 << 62;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Op {
    Fault(Fault),
    Produce(Produce),
    Fetch(Fetch),
    ListOffsets(ListOffsets),
    OffsetForLeaderEpoch(OffsetForLeaderEpoch),
    DeleteRecords(DeleteRecords),
    InitProducerId(InitProducerId),
    Metadata(Metadata),
    ListTopics(ListTopics),
    CreateTopic(Topic),
    CreatePartitions(Topic),
    AlterConfigs(Topic),
    DescribeConfigs(Topic),
    DeleteTopic(Topic),
    JoinGroup(Membership),
    SyncGroup(Membership),
    Heartbeat(Membership),
    LeaveGroup(Membership),
    OffsetCommit(Commit),
    OffsetDelete(Commit),
    OffsetFetch(Commit),
    InitTransactions(InitTransactions),
    BeginTxn(Txn),
    TxnProduce(TxnProduce),
    TxnOffsetCommit(TxnOffsetCommit),
    CommitTxn(Txn),
    AbortTxn(Txn),
    WriteTxnMarker(TxnMarker),
    FetchCommitted(FetchCommitted),
    ListOffsetsCommitted(ListOffsets),
    AwaitStableOffset(AwaitStableOffset),
    ConsumerGroupHeartbeat(MemberHeartbeat),
    AwaitAssignments(AwaitAssignments),
}

fields! {
    Record { ; offset: Option<i64>, key: Option<String>, value: Option<String>, timestamp: Option<i64>, leader_epoch: Option<i32> }
    Producer { id: i64, epoch: i16, sequence: i32; }
    Produce {
        topic: String, partition: i32, records: Vec<Record>;
        acks: Option<i16>, producer: Option<Producer>, leader_epoch: Option<i32>, offset: Option<i64>,
    }
    Fetch {
        topic: String, partition: i32, offset: i64;
        leader_epoch: Option<i32>, records: Vec<Record>, next_offset: Option<i64>, high_watermark: Option<i64>,
        log_start_offset: Option<i64>, undecodable: Option<String>,
    }
    ListOffsets { topic: String, partition: i32, timestamp: i64; leader_epoch: Option<i32>, offset: Option<i64>, found_timestamp: Option<i64> }
    OffsetForLeaderEpoch { topic: String, partition: i32, epoch: i32; end_offset: Option<i64> }
    DeleteRecords { topic: String, partition: i32, offset: i64; low_watermark: Option<i64> }
    InitProducerId { ; producer_id: Option<i64> }
    Metadata { topic: String, partition: i32; leader: Option<Node>, leader_epoch: Option<i32>, replicas: Vec<Node>, isr: Vec<Node> }
    ListTopics { ; topics: BTreeMap<String, i32> }
    Topic { topic: String; partitions: Option<i32>, config: BTreeMap<String, String> }
    Membership {
        group: String;
        member: String, instance: Option<String>, generation: Option<i32>, assignments: BTreeMap<String, Vec<String>>,
        assignment: Vec<String>, subscription: Vec<String>, timeout: Option<u32>,
    }
    Commit {
        group: String, topic: String, partition: i32;
        member: String, instance: Option<String>, generation: Option<i32>, offset: Option<i64>, metadata: String,
    }
}

open_fields! {
    InitTransactions {
        transactional_id: String;
        timeout: Option<u32>, current_epoch: Option<i16>, producer_id: Option<i64>, producer_epoch: Option<i16>,
    }
    Txn { transaction: String; producer_id: Option<i64>, producer_epoch: Option<i16> }
    TxnProduce { transaction: String, #[serde(flatten)] produce: Produce; }
    TxnOffsetCommit { transaction: String, #[serde(flatten)] commit: Commit; consumed: Vec<i64> }
    TxnMarker { transaction: String, topic: String, partition: i32, producer_epoch: i16, commit: bool; }
    FetchCommitted { #[serde(flatten)] fetch: Fetch; last_stable_offset: Option<i64> }
    AwaitStableOffset { topic: String, partition: i32, offset: i64, last_stable_offset: i64; }
    MemberHeartbeat {
        group: String, member: String, epoch: i32;
        instance: Option<String>, owned: Vec<String>, timeout: Option<u32>, new_epoch: Option<i32>,
        assignment: Option<Vec<String>>,
    }
    AwaitAssignments { group: String, partitions: Vec<String>, assignments: BTreeMap<String, Vec<String>>; }
}

impl Op {
    /// The name of the transaction that it belongs to.
    fn transaction(&self) -> Option<&str> {
        match self {
            Self::BeginTxn(it) | Self::CommitTxn(it) | Self::AbortTxn(it) => Some(&it.transaction),
            Self::TxnProduce(it) => Some(&it.transaction),
            Self::TxnOffsetCommit(it) => Some(&it.transaction),
            Self::WriteTxnMarker(it) => Some(&it.transaction),
            _ => None,
        }
    }
}

impl InitTransactions {
    fn producer(&self) -> Option<(i64, i16)> {
        self.producer_id.zip(self.producer_epoch)
    }
}

impl Commit {
    fn value(&self) -> Option<(i64, &str)> {
        self.offset.map(|offset| (offset, self.metadata.as_str()))
    }
}

impl Produce {
    /// Whether success means that the records are committed.
    fn is_durable(&self) -> bool {
        self.acks.unwrap_or(ALL) == ALL
    }
}

impl Fetch {
    /// The offset after the last that the response covers.
    fn next(&self) -> i64 {
        let after_records = self.records.last().and_then(|last| last.offset).map(|last| last + 1);
        self.next_offset.max(after_records).unwrap_or(self.offset)
    }
}

impl Protocol for Op {
    const NAME: &'static str = "kafka";

    fn history(operations: Vec<Operation<Self>>) -> History {
        History::new(Header::new(Self::NAME), Operations::Kafka(operations))
    }

    fn from_fault(fault: Fault) -> Self {
        Self::Fault(fault)
    }

    fn as_fault(&self) -> Option<&Fault> {
        if let Self::Fault(fault) = self { Some(fault) } else { None }
    }

    fn request(&self, offset: Option<i64>) -> String {
        words::request(self, offset)
    }

    fn response(&self, offset: Option<i64>) -> String {
        words::response(self, offset)
    }

    fn election(&self) -> Option<(Node, String)> {
        let Self::Metadata(Metadata { topic, partition, leader, leader_epoch, .. }) = self else {
            return None;
        };
        Some(((*leader)?, format!("leads {topic}-{partition} in epoch {}", (*leader_epoch)?)))
    }

    fn validate(&self, outcome: Outcome) -> Result<(), String> {
        let is_ok = outcome == Outcome::Ok;
        let is_offset = |offset: i64| (0..OFFSET_MAX).contains(&offset);
        let problem = match self {
            Self::Produce(it) | Self::TxnProduce(TxnProduce { produce: it, .. }) if it.records.is_empty() => {
                "`records` is empty; list the batch's records"
            }
            Self::Produce(it) if !matches!(it.acks, None | Some(-1..=1)) => "`acks` must be -1, 0 or 1",
            Self::Produce(it) | Self::TxnProduce(TxnProduce { produce: it, .. })
                if !it.offset.is_none_or(is_offset) =>
            {
                "`offset` is out of range; leave it out if there is none"
            }
            Self::Fetch(it) | Self::FetchCommitted(FetchCommitted { fetch: it, .. })
                if !it.records.iter().all(|record| record.offset.is_some_and(is_offset)) =>
            {
                "each fetched record needs its `offset`"
            }
            Self::OffsetCommit(it) | Self::TxnOffsetCommit(TxnOffsetCommit { commit: it, .. })
                if it.offset.is_none() =>
            {
                "add the `offset` that was committed"
            }
            Self::DeleteRecords(it) if it.offset < LATEST => "`offset` must be -1 or more",
            Self::JoinGroup(it) | Self::SyncGroup(it) | Self::Heartbeat(it)
                if is_ok && (it.generation.is_none() || it.member.is_empty()) =>
            {
                "add the `member` and its `generation`"
            }
            Self::TxnProduce(it) if !it.produce.is_durable() => "a transaction needs `acks` of -1",
            Self::ConsumerGroupHeartbeat(it) if is_ok && it.epoch >= 0 && it.new_epoch.is_none() => {
                "add the response's `new_epoch`"
            }
            Self::CreatePartitions(it) if it.partitions.is_none() => "add the new number of `partitions`",
            _ => return Ok(()),
        };
        Err(problem.to_owned())
    }
}
