//! Offset lookups (log start, log end, by timestamp) and record deletion.

use std::collections::BTreeMap;

use highwater_wire::messages::delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic};
use highwater_wire::messages::list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic};
use highwater_wire::messages::{DeleteRecordsRequest, ListOffsetsRequest};
use highwater_wire::{ErrorCode, Str};

use super::Admin;
use crate::cluster::{Cluster, Lane, TopicPartition};
use crate::error::{ClientError, check};

/// The offset to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The first available offset.
    Earliest,
    /// The high watermark: the first offset that consumers cannot read yet.
    Latest,
    /// The offset of the record with the largest timestamp.
    MaxTimestamp,
    /// The first offset whose timestamp is at least this, in milliseconds since 1970.
    Timestamp(i64),
}

impl OffsetSpec {
    fn timestamp(self) -> i64 {
        match self {
            Self::Latest => -1,
            Self::Earliest => -2,
            Self::MaxTimestamp => -3,
            Self::Timestamp(timestamp) => timestamp,
        }
    }

    /// The first ListOffsets version that supports this lookup.
    fn since(self) -> i16 {
        if self == Self::MaxTimestamp { 7 } else { 1 }
    }
}

/// The result of an offset lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedOffset {
    /// The offset, or -1 if no record is that recent.
    pub offset: i64,
    /// The record's timestamp, or -1 for a start or end lookup.
    pub timestamp: i64,
    /// The record's leader epoch, or -1 if unknown.
    pub leader_epoch: i32,
}

/// Looks up one offset per partition, with one request to each leader. With `read_committed`, a log ends at its
/// first open transaction.
pub(crate) async fn list_offsets(
    cluster: &Cluster,
    read_committed: bool,
    of: &BTreeMap<TopicPartition, OffsetSpec>,
) -> Result<BTreeMap<TopicPartition, Result<ListedOffset, ClientError>>, ClientError> {
    let mut found = BTreeMap::new();
    let began = std::time::Instant::now();
    let mut backoff = crate::cluster::Backoff::new(cluster.config());
    let mut left = of.clone();
    loop {
        let mut results = Listed::new();
        let mut by_leader: BTreeMap<i32, Vec<(TopicPartition, OffsetSpec, i32)>> = BTreeMap::new();
        for (of, spec) in &left {
            match cluster.leader(of).await {
                Ok(leader) => {
                    by_leader.entry(leader.broker).or_default().push((of.clone(), *spec, leader.epoch))
                }
                Err(error) => results.push((of.clone(), Err(error))),
            }
        }
        for (broker, request) in by_leader {
            match ask_leader(cluster, broker, read_committed, &request).await {
                Ok(listed) => results.extend(listed),
                Err(error) => results.extend(request.into_iter().map(|(of, ..)| (of, Err(error.clone())))),
            }
        }
        // Partitions that a broker omitted from its response are retried too.
        let mut failed = BTreeMap::new();
        for (of, result) in results {
            match result {
                Err(error) if error.is_retriable() => _ = failed.insert(of, error),
                result => {
                    left.remove(&of);
                    found.insert(of, result);
                }
            }
        }
        let pause = backoff.next();
        if left.is_empty() || began.elapsed() + pause >= cluster.config().api_timeout {
            for partition in left.into_keys() {
                let last = failed.remove(&partition).map(Box::new);
                let what = format!("ListOffsets of {partition}");
                found.insert(partition, Err(ClientError::TimedOut { what, after: began.elapsed(), last }));
            }
            return Ok(found);
        }
        tokio::time::sleep(pause).await;
        let topics: Vec<Str> = left.keys().map(|partition| partition.topic.clone()).collect();
        // The leaders may have moved. If the refresh fails, the next attempt reports the error.
        let _ = cluster.refresh(Some(&topics)).await;
    }
}

type Listed = Vec<(TopicPartition, Result<ListedOffset, ClientError>)>;

async fn ask_leader(
    cluster: &Cluster,
    broker: i32,
    read_committed: bool,
    requested: &[(TopicPartition, OffsetSpec, i32)],
) -> Result<Listed, ClientError> {
    let mut topics: BTreeMap<Str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (partition, spec, epoch) in requested {
        topics.entry(partition.topic.clone()).or_default().push(ListOffsetsPartition {
            partition_index: partition.partition,
            current_leader_epoch: *epoch,
            timestamp: spec.timestamp(),
        });
    }
    let timeout = cluster.config().connection.request_timeout;
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: read_committed.into(),
        topics: topics.into_iter().map(|(name, partitions)| ListOffsetsTopic { name, partitions }).collect(),
        timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
    };
    let connection = cluster.broker(broker, Lane::Ask).await?;
    let version = connection.version::<ListOffsetsRequest>(i16::MAX)?;
    if requested.iter().any(|(_, spec, _)| spec.since() > version) {
        let place = connection.place().to_owned();
        return Err(ClientError::Unsupported { place, api: "ListOffsets (largest timestamp)" });
    }
    let answer = connection.submit(&request, version).await?.wait().await?;
    let mut listed = Listed::new();
    for topic in answer.topics {
        for partition in topic.partitions {
            let of = TopicPartition::new(topic.name.clone(), partition.partition_index);
            let found = ListedOffset {
                offset: partition.offset,
                timestamp: partition.timestamp,
                leader_epoch: partition.leader_epoch,
            };
            let about = || format!("partition {of}");
            let result = check("ListOffsets", about, partition.error_code, None).map(|()| found);
            listed.push((of, result));
        }
    }
    Ok(listed)
}

impl Admin {
    /// Looks up one offset per partition.
    ///
    /// # Errors
    /// If no request can be sent. Per-partition errors are in the result.
    pub async fn list_offsets(
        &self,
        of: &BTreeMap<TopicPartition, OffsetSpec>,
    ) -> Result<BTreeMap<TopicPartition, Result<ListedOffset, ClientError>>, ClientError> {
        list_offsets(self.cluster(), false, of).await
    }

    /// Deletes the records before these offsets, where -1 means the high watermark. Returns each log's new
    /// start offset.
    ///
    /// # Errors
    /// Never. Errors, an unknown leader included, are returned per partition.
    pub async fn delete_records(
        &self,
        before: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, Result<i64, ClientError>>, ClientError> {
        let mut results = BTreeMap::new();
        for (of, offset) in before {
            let partitions = vec![DeleteRecordsPartition { partition_index: of.partition, offset: *offset }];
            let request = DeleteRecordsRequest {
                topics: vec![DeleteRecordsTopic { name: of.topic.clone(), partitions }],
                timeout_ms: self.timeout_ms(),
            };
            let result = self.cluster().retry("DeleteRecords", true, || async {
                let requested = async {
                    let leader = self.cluster().leader(of).await?;
                    let answer = self.broker(leader.broker).await?.ask(&request).await?;
                    let partition = answer.topics.first().and_then(|topic| topic.partitions.first());
                    let (code, low) = partition
                        .map_or((ErrorCode::UNKNOWN_SERVER_ERROR.0, -1), |partition| {
                            (partition.error_code, partition.low_watermark)
                        });
                    check("DeleteRecords", || format!("partition {of}"), code, None).map(|()| low)
                };
                let result = requested.await;
                if result.is_err() {
                    // Refresh the metadata, if possible, so that the next attempt goes to the current leader.
                    let _ = self.cluster().refresh(Some(std::slice::from_ref(&of.topic))).await;
                }
                result
            });
            results.insert(of.clone(), result.await);
        }
        Ok(results)
    }
}
