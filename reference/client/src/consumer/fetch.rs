//! Fetches in flight, and fetched records that have not been returned to the caller yet.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use highwater_core::batch::{BatchError, Codec, ControlRecord, RecordBatch, TimestampType, batches};
use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic};
use highwater_wire::messages::fetch::response::{AbortedTransaction, PartitionData};
use highwater_wire::messages::{FetchRequest, FetchResponse};
use highwater_wire::{ErrorCode, Str, Uuid};
use tokio::task::JoinSet;

use super::ConsumerConfig;
use crate::cluster::{Cluster, Lane, Leader, TopicPartition};
use crate::codec;
use crate::error::{ClientError, Unreadable};

/// The newest version that identifies topics by name. Used if a topic's id is unknown.
const BY_NAME: i16 = 12;

/// A consumed record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumedRecord {
    /// The partition that it came from.
    pub partition: TopicPartition,
    /// Its offset.
    pub offset: i64,
    /// The leader epoch in which it was written.
    pub leader_epoch: i32,
    /// Milliseconds since 1970, or -1 if unknown.
    pub timestamp: i64,
    /// What the timestamp means.
    pub timestamp_type: TimestampType,
    /// Its key.
    pub key: Option<Bytes>,
    /// Its value, or `None` for a tombstone.
    pub value: Option<Bytes>,
    /// Its headers.
    pub headers: Vec<(Str, Option<Bytes>)>,
}

/// The result of a fetch for one partition.
pub(super) struct Fetched {
    pub(super) partition: TopicPartition,
    /// The offset that the fetch started at.
    pub(super) from: i64,
    pub(super) result: Result<Records, ClientError>,
}

/// Records in offset order, and the next offset to fetch.
#[derive(Debug, Default)]
pub(super) struct Records {
    pub(super) records: VecDeque<ConsumedRecord>,
    pub(super) next: i64,
}

/// A partition and the offset to fetch it from.
#[derive(Debug, Clone)]
pub(super) struct FetchPosition {
    pub(super) partition: TopicPartition,
    pub(super) offset: i64,
    pub(super) leader: Leader,
}

struct CompletedFetch {
    broker: i32,
    fetched: Vec<Fetched>,
}

/// Runs fetches, with at most one in flight per broker.
pub(super) struct Fetcher {
    cluster: Cluster,
    config: ConsumerConfig,
    pub(super) read_committed: bool,
    requests: JoinSet<CompletedFetch>,
    /// The partitions with a fetch in flight, by broker.
    in_flight: BTreeMap<i32, BTreeSet<TopicPartition>>,
}

impl Fetcher {
    pub(super) fn new(cluster: Cluster, config: ConsumerConfig) -> Self {
        Self { cluster, config, read_committed: false, requests: JoinSet::new(), in_flight: BTreeMap::new() }
    }

    /// Sends fetches to the leaders that have none in flight.
    pub(super) fn ask(&mut self, wants: Vec<FetchPosition>) {
        let mut by_leader: BTreeMap<i32, Vec<FetchPosition>> = BTreeMap::new();
        for want in wants {
            let broker = want.leader.broker;
            let is_asked = self.in_flight.values().any(|requested| requested.contains(&want.partition));
            if !self.in_flight.contains_key(&broker) && !is_asked {
                by_leader.entry(broker).or_default().push(want);
            }
        }
        for (broker, wants) in by_leader {
            self.in_flight.insert(broker, wants.iter().map(|want| want.partition.clone()).collect());
            let (cluster, config) = (self.cluster.clone(), self.config.clone());
            let read_committed = self.read_committed;
            self.requests.spawn(async move {
                let fetched = match fetch(&cluster, &config, read_committed, broker, &wants).await {
                    Ok(fetched) => fetched,
                    Err(error) => wants.into_iter().map(|want| failed(want, error.clone())).collect(),
                };
                CompletedFetch { broker, fetched }
            });
        }
    }

    /// Waits for the next fetch to complete. Stays pending if none is in flight.
    pub(super) async fn next(&mut self) -> Vec<Fetched> {
        match self.requests.join_next().await {
            Some(landed) => self.landed(landed.ok()),
            None => std::future::pending().await,
        }
    }

    /// Returns the fetches that have already completed.
    pub(super) fn come(&mut self) -> Vec<Fetched> {
        let mut fetched = Vec::new();
        while let Some(landed) = self.requests.try_join_next() {
            fetched.extend(self.landed(landed.ok()));
        }
        fetched
    }

    fn landed(&mut self, landed: Option<CompletedFetch>) -> Vec<Fetched> {
        let Some(CompletedFetch { broker, fetched }) = landed else {
            // A task failed and its broker is unknown, so reset them all.
            self.requests.abort_all();
            self.in_flight.clear();
            return Vec::new();
        };
        self.in_flight.remove(&broker);
        fetched
    }
}

fn failed(want: FetchPosition, error: ClientError) -> Fetched {
    Fetched { partition: want.partition, from: want.offset, result: Err(error) }
}

async fn fetch(
    cluster: &Cluster,
    config: &ConsumerConfig,
    read_committed: bool,
    broker: i32,
    wants: &[FetchPosition],
) -> Result<Vec<Fetched>, ClientError> {
    let view = cluster.view();
    let id = |topic: &Str| view.topics.get(topic).map_or(Uuid::ZERO, |topic| topic.id);
    let connection = cluster.broker(broker, Lane::Fetch).await?;
    let named = wants.iter().any(|want| id(&want.partition.topic) == Uuid::ZERO);
    let version = connection.version::<FetchRequest>(if named { BY_NAME } else { i16::MAX })?;
    let mut topics: BTreeMap<Str, Vec<FetchPartition>> = BTreeMap::new();
    let mut names: BTreeMap<Uuid, Str> = BTreeMap::new();
    for want in wants {
        let topic = &want.partition.topic;
        names.insert(id(topic), topic.clone());
        topics.entry(topic.clone()).or_default().push(FetchPartition {
            partition: want.partition.partition,
            current_leader_epoch: want.leader.epoch,
            fetch_offset: want.offset,
            partition_max_bytes: config.partition_bytes_max,
            ..Default::default()
        });
    }
    let topic = |(topic, partitions): (Str, Vec<FetchPartition>)| FetchTopic {
        topic_id: id(&topic),
        topic,
        partitions,
    };
    let request = FetchRequest {
        max_wait_ms: i32::try_from(config.fetch_wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: config.fetch_bytes_min,
        max_bytes: config.fetch_bytes_max,
        isolation_level: read_committed.into(),
        rack_id: config.rack.clone().unwrap_or_default(),
        topics: topics.into_iter().map(topic).collect(),
        ..Default::default()
    };
    let answer = connection.submit(&request, version).await?;
    let answer = answer.within(cluster.config().connection.request_timeout + config.fetch_wait).await?;
    if answer.error_code != 0 {
        return Err(ClientError::broker("Fetch", format!("broker {broker}"), answer.error_code, None));
    }
    Ok(taken(answer, &names, wants, config.decompressed_bytes_max))
}

/// Extracts the result for each requested partition from the response.
fn taken(
    answer: FetchResponse,
    names: &BTreeMap<Uuid, Str>,
    wants: &[FetchPosition],
    decompressed_bytes_max: usize,
) -> Vec<Fetched> {
    let mut answers: BTreeMap<TopicPartition, PartitionData> = BTreeMap::new();
    for topic in answer.responses {
        let name = match topic.topic_id {
            Uuid::ZERO => topic.topic,
            id => names.get(&id).cloned().unwrap_or_default(),
        };
        for partition in topic.partitions {
            answers.insert(TopicPartition::new(name.clone(), partition.partition_index), partition);
        }
    }
    let mut fetched = Vec::with_capacity(wants.len());
    for want in wants {
        let of = &want.partition;
        let result = match answers.remove(of) {
            // Brokers omit partitions with nothing to return.
            None => Ok(Records { next: want.offset, ..Records::default() }),
            Some(data) if data.error_code != 0 => {
                Err(ClientError::broker("Fetch", format!("partition {of}"), data.error_code, None))
            }
            Some(data) => {
                let aborted = Aborted::new(data.aborted_transactions.unwrap_or_default());
                read(of, want.offset, &data.records.unwrap_or_default(), aborted, decompressed_bytes_max)
                    .map_err(|because| ClientError::records(of.to_string(), want.offset, &because))
            }
        };
        fetched.push(Fetched { partition: of.clone(), from: want.offset, result });
    }
    fetched
}

/// The aborted transactions of a response. Brokers list them only for `read_committed`.
#[derive(Default)]
struct Aborted {
    /// Those not reached yet, the earliest last.
    ahead: Vec<AbortedTransaction>,
    /// The producers that are within one.
    producers: BTreeSet<i64>,
}

impl Aborted {
    fn new(mut ahead: Vec<AbortedTransaction>) -> Self {
        ahead.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        Self { ahead, producers: BTreeSet::new() }
    }

    /// Whether the next batch of the log belongs to an aborted transaction.
    fn covers(&mut self, batch: &RecordBatch<'_>) -> bool {
        let header = batch.header();
        while let Some(started) = self.ahead.pop_if(|next| next.first_offset <= header.last_offset()) {
            self.producers.insert(started.producer_id);
        }
        if header.is_control()
            && let Some(Ok(marker)) = batch.records().ok().and_then(|mut records| records.next())
            && matches!(ControlRecord::decode(&marker), Ok(ControlRecord::Abort { .. }))
        {
            self.producers.remove(&header.producer_id);
        }
        header.is_transactional() && self.producers.contains(&header.producer_id)
    }
}

/// Decodes the records from `offset` on. A batch may start before `offset`, and the last one may be
/// truncated.
fn read(
    of: &TopicPartition,
    offset: i64,
    bytes: &Bytes,
    mut aborted: Aborted,
    limit: usize,
) -> Result<Records, Unreadable> {
    let mut found = Records { records: VecDeque::new(), next: offset };
    for (number, batch) in batches(bytes).enumerate() {
        let batch = match batch {
            Ok(batch) => batch,
            Err(BatchError::Truncated { .. }) if number > 0 => break,
            Err(error) => return Err(Unreadable::Batch(error)),
        };
        let header = *batch.header();
        let is_aborted = aborted.covers(&batch);
        if header.end_offset() <= found.next {
            continue;
        }
        if !header.is_control() && !is_aborted {
            let codec = header.codec();
            let plain = match codec {
                Codec::None => bytes.slice_ref(batch.bytes()),
                codec => {
                    let plain =
                        codec::readable(batch.bytes(), codec, true, limit).map_err(Unreadable::Codec)?;
                    Bytes::from(plain.into_owned())
                }
            };
            let batch = RecordBatch::parse(&plain).map_err(Unreadable::Batch)?;
            take(of, &batch, &plain, &mut found)?;
        }
        found.next = header.end_offset();
    }
    Ok(found)
}

fn take(
    of: &TopicPartition,
    batch: &RecordBatch<'_>,
    plain: &Bytes,
    found: &mut Records,
) -> Result<(), Unreadable> {
    let header = batch.header();
    for (index, record) in (0..).zip(batch.records().map_err(Unreadable::Batch)?) {
        let record = record.map_err(|error| Unreadable::Batch(BatchError::Record { index, error }))?;
        if record.offset < found.next {
            continue;
        }
        let part = |bytes: Option<&[u8]>| bytes.map(|bytes| plain.slice_ref(bytes));
        let headers = record.headers.iter().map(|header| (Str::from(header.key), part(header.value)));
        found.records.push_back(ConsumedRecord {
            partition: of.clone(),
            offset: record.offset,
            leader_epoch: header.leader_epoch,
            timestamp: record.timestamp,
            timestamp_type: header.timestamp_type(),
            key: part(record.key),
            value: part(record.value),
            headers: headers.collect(),
        });
    }
    Ok(())
}

/// How to handle a fetch error.
pub(super) enum FetchErrorAction {
    /// Refresh the metadata and retry.
    Refresh,
    /// Reset the position.
    Reset,
    /// Report the error to the caller.
    Tell,
}

pub(super) fn error_action(error: &ClientError) -> FetchErrorAction {
    match error.code() {
        Some(ErrorCode::OFFSET_OUT_OF_RANGE) => FetchErrorAction::Reset,
        Some(_) | None if error.is_retriable() => FetchErrorAction::Refresh,
        _ => FetchErrorAction::Tell,
    }
}

/// The delay before refetching a partition whose fetch failed.
pub(super) const PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use highwater_core::batch::{BatchBuilder, assign};

    use super::*;

    fn batch(base: i64, values: &[&[u8]], codec: Codec) -> Vec<u8> {
        let mut builder = BatchBuilder::default();
        for value in values {
            builder.record(7, Some(b"k"), Some(value));
        }
        let mut bytes = codec::compressed(builder.build(), codec).expect("compresses");
        assign(&mut bytes, base, 3).expect("a batch");
        bytes
    }

    fn offsets(records: &Records) -> Vec<i64> {
        records.records.iter().map(|record| record.offset).collect()
    }

    #[test]
    fn read_in_midst_of_a_batch_leaves_out_what_is_before() {
        let bytes = Bytes::from(batch(10, &[b"a", b"b", b"c"], Codec::Zstd));
        let found =
            read(&TopicPartition::new("t", 0), 11, &bytes, Aborted::default(), 1 << 20).expect("reads");
        assert_eq!((offsets(&found), found.next), (vec![11, 12], 13));
    }

    #[test]
    fn read_last_batch_cut_off_ends_before_it() {
        let mut bytes = batch(0, &[b"a"], Codec::Gzip);
        bytes.extend_from_slice(&batch(1, &[b"b"], Codec::None)[..40]);
        let found = read(&TopicPartition::new("t", 0), 0, &Bytes::from(bytes), Aborted::default(), 1 << 20)
            .expect("reads");
        assert_eq!((offsets(&found), found.next), (vec![0], 1));
    }

    #[test]
    fn read_more_than_the_limit_is_refused() {
        let large = vec![0; 100_000];
        let bytes = Bytes::from(batch(0, &[&large], Codec::Lz4));
        assert!(bytes.len() < 10_000);
        let refused = read(&TopicPartition::new("t", 0), 0, &bytes, Aborted::default(), 10_000);
        assert!(matches!(refused, Err(Unreadable::Codec(_))));
    }
}
