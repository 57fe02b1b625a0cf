//! ListOffsets, OffsetForLeaderEpoch and DeleteRecords.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use highwater_conformance_history::kafka::{
    DeleteRecords, EARLIEST, LATEST, ListOffsets, OffsetForLeaderEpoch, Op,
};
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic};
use highwater_wire::messages::list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic};
use highwater_wire::messages::offset_for_leader_epoch::request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use highwater_wire::messages::{DeleteRecordsRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest};

use super::client::{Client, Failure, TIMEOUT, check, record, record_read};
use super::readers::{Position, fetch};
use super::topics::{Partition, Policy};
use super::view::record_partition;
use crate::wire::CONSUMER;
use crate::workload::recorder::lock;

/// The first versions of ListOffsets with leader epochs, and with the largest timestamp.
const WITH_EPOCHS: i16 = 4;
pub(super) const WITH_MAX_TIMESTAMP: i16 = 7;

/// How often a node is asked about partitions that it may be about to lead. A new leader's high watermark is behind only briefly.
const WHILE_ELECTING: Duration = Duration::from_millis(12);

/// No log of a workload gets that long.
const BEYOND_END: i64 = 1 << 40;

/// Looks up one timestamp in several partitions, each in this leader epoch if one is given.
async fn list_offsets(
    client: &mut Client,
    node: Node,
    partitions: &[(&Partition, Option<i32>)],
    timestamp: i64,
    is_committed: bool,
) -> Result<Vec<Result<Option<i64>, Failure>>, Failure> {
    let version = client.version::<ListOffsetsRequest>(node, i16::MAX).await?;
    let (mut topics, mut pending): (Vec<ListOffsetsTopic>, _) = (Vec::new(), Vec::new());
    for &(partition, epoch) in partitions {
        let one = ListOffsetsPartition {
            partition_index: partition.index,
            current_leader_epoch: epoch.unwrap_or(-1),
            timestamp,
        };
        match topics.last_mut().filter(|last| last.name == partition.name) {
            Some(last) => last.partitions.push(one),
            None => topics.push(ListOffsetsTopic { name: partition.name.clone(), partitions: vec![one] }),
        }
        let (topic, leader_epoch) = (partition.topic.clone(), epoch.filter(|_| version >= WITH_EPOCHS));
        let op = ListOffsets {
            topic,
            partition: partition.index,
            timestamp,
            leader_epoch,
            ..ListOffsets::default()
        };
        let is_limited = is_committed && timestamp != EARLIEST && partition.is_transactional(client);
        let op = if is_limited { Op::ListOffsetsCommitted(op) } else { Op::ListOffsets(op) };
        pending.push((partition, client.begin(node, op)));
    }
    let request = ListOffsetsRequest {
        replica_id: CONSUMER,
        isolation_level: is_committed.into(),
        topics,
        timeout_ms: 2000,
    };
    let response = client.ask(node, request, version, TIMEOUT).await;
    let result = |(partition, pending): (&Partition, _)| {
        let result = response.as_ref().map_err(Failure::clone).and_then(|response| {
            let mut all = response
                .topics
                .iter()
                .filter(|topic| topic.name == partition.name)
                .flat_map(|topic| &topic.partitions);
            let found = all
                .find(|one| one.partition_index == partition.index)
                .ok_or_else(|| Failure::missing("partition"))?;
            check(found.error_code).map(|()| found)
        });
        record_read(pending, &result, |op, found| {
            let (Op::ListOffsets(op) | Op::ListOffsetsCommitted(op)) = op else { return };
            op.offset = (found.offset >= 0).then_some(found.offset);
            op.found_timestamp = (found.timestamp >= 0).then_some(found.timestamp);
            // The end offset comes with the leader's epoch. Any other comes with its record's.
            op.leader_epoch = op
                .leader_epoch
                .or((timestamp == LATEST && found.leader_epoch >= 0).then_some(found.leader_epoch));
        });
        result.map(|found| (found.offset >= 0).then_some(found.offset))
    };
    let results = pending.into_iter().map(result).collect();
    response.map(|_| results)
}

pub(super) async fn list_offset(
    client: &mut Client,
    node: Node,
    partition: &Partition,
    timestamp: i64,
    epoch: Option<i32>,
) -> Result<Option<i64>, Failure> {
    let is_committed = client.rng.bool() && (timestamp >= 0 || !partition.is_transactional(client));
    list_offsets(client, node, &[(partition, epoch)], timestamp, is_committed)
        .await?
        .pop()
        .unwrap_or(Ok(None))
}

pub(super) async fn stable_offset(
    client: &mut Client,
    node: Node,
    partition: &Partition,
    epoch: Option<i32>,
) -> Result<i64, Failure> {
    let found = list_offsets(client, node, &[(partition, epoch)], LATEST, true).await?.pop();
    found.unwrap_or(Ok(None))?.ok_or_else(|| Failure::missing("last stable offset"))
}

/// Asks one node for the start and the end of the partitions that it has a replica of, whether or not it leads them.
pub(super) async fn watch_ends(mut client: Client, node: Node, partitions: Arc<[Partition]>) {
    loop {
        let (mut held, mut electing) = (Vec::new(), Vec::new());
        for partition in partitions.iter().filter(|partition| partition.policy != Policy::Unclean) {
            let view = lock(&client.shared.view);
            let Some(own) = view.at(node, partition).filter(|own| own.replicas.contains(&node)) else {
                continue;
            };
            held.push((partition, None));
            electing.extend(
                own.leader
                    .is_none_or(|leader| leader != node && view.is_silent(leader))
                    .then_some((partition, None)),
            );
        }
        let is_committed = client.rng.bool();
        if !electing.is_empty() && client.rng.u8(..16) > 0 {
            // Errors are the rule here.
            drop(list_offsets(&mut client, node, &electing, LATEST, is_committed).await);
            tokio::time::sleep(WHILE_ELECTING * client.shared.context.slowdown).await;
            continue;
        }
        let timestamp = if client.rng.u8(..5) == 0 { EARLIEST } else { LATEST };
        let result = if held.is_empty() {
            Ok(Vec::new())
        } else {
            list_offsets(&mut client, node, &held, timestamp, is_committed).await
        };
        client.report(node, "ListOffsets", &result);
        if electing.is_empty() {
            client.pause(250).await;
        }
    }
}

pub(super) async fn end_of_epoch(
    client: &mut Client,
    node: Node,
    partition: &Partition,
    epoch: i32,
) -> Result<i64, Failure> {
    let partitions = vec![OffsetForLeaderPartition {
        partition: partition.index,
        current_leader_epoch: -1,
        leader_epoch: epoch,
    }];
    let request = OffsetForLeaderEpochRequest {
        replica_id: CONSUMER,
        topics: vec![OffsetForLeaderTopic { topic: partition.name.clone(), partitions }],
    };
    let op = OffsetForLeaderEpoch {
        topic: partition.topic.clone(),
        partition: partition.index,
        epoch,
        end_offset: None,
    };
    let pending = client.begin(node, Op::OffsetForLeaderEpoch(op.clone()));
    let result = client.ask(node, request, i16::MAX, TIMEOUT).await.and_then(|response| {
        let found = response
            .topics
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .next()
            .ok_or_else(|| Failure::missing("partition"))?;
        check(found.error_code).map(|()| found.end_offset)
    });
    record_read(pending, &result, |recorded, end| {
        *recorded =
            Op::OffsetForLeaderEpoch(OffsetForLeaderEpoch { end_offset: (*end >= 0).then_some(*end), ..op });
    });
    result
}

/// Deletes the older records of some partitions. Now and then that is all of them, so that a follower's log ends before the leader's starts.
pub(super) async fn delete_records(mut client: Client, partitions: Arc<[Partition]>) {
    let partitions: Vec<&Partition> =
        partitions.iter().filter(|partition| partition.policy == Policy::Deleted).collect();
    // For each partition: its end when it was last looked up, and the last leader and epoch that all its replicas have followed.
    let (mut ends, mut followed) = (BTreeMap::new(), BTreeMap::new());
    while let Some(&partition) = client.rng.choice(&partitions) {
        client.pause(1200).await;
        let Some((node, epoch)) = partition.leader(&client) else { continue };
        let result = async {
            let end = list_offset(&mut client, node, partition, LATEST, epoch).await?.unwrap_or(0);
            let start = partition.start().min(end);
            let offset = match ends.insert(partition.index, end) {
                _ if client.rng.u8(..6) == 0 => end,
                _ if followed.get(&partition.index) == Some(&(node, epoch)) => {
                    client.rng.i64(start..=start.midpoint(end))
                }
                // A follower of Kafka 4.3.1 stops if it must truncate to a log start offset within a batch (specs/verdicts/workloads.md).
                earlier => earlier.unwrap_or(0).min(end),
            };
            delete(&mut client, node, partition, offset).await?;
            // This comes at once, before a follower that was fenced can return.
            record_partition(&mut client, node, partition).await?;
            if client.rng.u8(..4) == 0 {
                let offset = if client.rng.bool() { BEYOND_END } else { offset / 2 };
                drop(delete(&mut client, node, partition, offset).await);
            }
            // The followers that are still in sync must have deleted the records too.
            for follower in partition
                .newest(&client)
                .into_iter()
                .flat_map(|view| view.replicas)
                .filter(|other| *other != node)
            {
                if !lock(&client.shared.view).is_silent(follower) && offset > start {
                    drop(
                        fetch(
                            &mut client,
                            follower,
                            partition,
                            Position { offset: offset - 1, epoch: None, bytes: 1 },
                        )
                        .await,
                    );
                }
            }
            if partition.newest(&client).is_some_and(|view| view.isr.len() == view.replicas.len()) {
                followed.insert(partition.index, (node, epoch));
            }
            list_offset(&mut client, node, partition, EARLIEST, epoch).await
        }
        .await;
        match &result {
            Err(failure) if failure.is_unsupported() => return client.leave_out("DeleteRecords", failure),
            _ => client.report(node, &format!("DeleteRecords of {partition}"), &result),
        }
    }
}

async fn delete(client: &mut Client, node: Node, partition: &Partition, offset: i64) -> Result<(), Failure> {
    let partitions = vec![DeleteRecordsPartition { partition_index: partition.index, offset }];
    let request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic { name: partition.name.clone(), partitions }],
        timeout_ms: 1500,
    };
    let op = DeleteRecords {
        topic: partition.topic.clone(),
        partition: partition.index,
        offset,
        low_watermark: None,
    };
    let pending = client.begin(node, Op::DeleteRecords(op.clone()));
    let result = client.ask(node, request, i16::MAX, TIMEOUT).await.and_then(|response| {
        let found = response
            .topics
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .next()
            .ok_or_else(|| Failure::missing("partition"))?;
        check(found.error_code).map(|()| found.low_watermark)
    });
    // Such a request can have no effect, whatever became of it.
    if offset == BEYOND_END && result.is_err() {
        pending.discard();
        return result.map(drop);
    }
    record(pending, &result, |recorded, low_watermark| {
        *recorded = Op::DeleteRecords(DeleteRecords { low_watermark: Some(*low_watermark), ..op })
    });
    if offset != BEYOND_END && !result.as_ref().is_err_and(Failure::is_definite) {
        partition.range.start.fetch_max(offset, Relaxed);
    }
    result.map(drop)
}

/// The leader's log start offset and end offset.
pub(super) async fn range(client: &mut Client, partition: &Partition) -> Result<(i64, i64), Failure> {
    let (node, epoch) = partition.known_leader(client)?;
    let end = list_offset(client, node, partition, LATEST, epoch)
        .await?
        .ok_or_else(|| Failure::missing("end offset"))?;
    Ok((list_offset(client, node, partition, EARLIEST, epoch).await?.unwrap_or(0), end))
}
