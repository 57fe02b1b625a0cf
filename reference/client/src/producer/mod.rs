//! The producer. It batches records by partition, pipelines requests, and retries until each record is
//! written once or fails.
//!
//! ```text
//! send ──► partition ──► open batch ──► full, or lingered ──► a request to the leader ──► response ──► Delivery
//!              ▲                            │ up to 5 requests per broker                  │
//!              └── waits while buffers are full                      retried, in order ◄───┘
//! ```
//!
//! With idempotence (KIP-98, on unless acks is not `all`) each batch carries a producer id, epoch and
//! sequence. A retried batch keeps them, so the broker can detect a duplicate. A batch that fails permanently
//! leaves a gap in the sequence, and the partition recovers by moving to a new producer epoch (KIP-360).
//!
//! # Invariants
//! - A partition's records are written in the order in which [`Producer::send`] returned. A batch is retried
//!   only if no older one is in flight. No new batch follows a partition's first, or a retry from an earlier
//!   producer epoch, before that has its response.
//! - An idempotent producer writes no record twice. A batch gets new sequence numbers only after the broker
//!   has said that the old ones were not written. As in Kafka, a copy on a deposed leader can still come
//!   back if that replica is elected again before it truncates.
//! - Buffered data is bounded by [`ProducerConfig::buffer_memory`]. Beyond that, callers wait.
//! - Every record completes: it is written, is rejected, or expires after
//!   [`ProducerConfig::delivery_timeout`]. If the outcome is unknown, the error says so
//!   ([`ClientError::is_in_doubt`]).
//!
//! # Not implemented
//! - Transactions.
//! - Splitting batches that are too large for a broker. They fail with MESSAGE_TOO_LARGE.
//! - Ordering without idempotence when several requests are in flight. As in Kafka, retries may reorder
//!   records.

mod accumulator;
mod partitioner;
mod sender;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use highwater_core::batch::Codec;
use highwater_wire::{ErrorCode, Str};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;

use crate::cluster::{Cluster, Topic, TopicPartition};
use crate::error::ClientError;
use accumulator::{Accumulator, Outcome};
pub use partitioner::{Spread, murmur2, partition_of};

/// When a record counts as written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acks {
    /// Once it has been sent.
    None,
    /// Once the leader has it.
    Leader,
    /// Once the whole ISR has it.
    All,
}

/// Producer settings. The defaults are Kafka's.
#[derive(Debug, Clone)]
pub struct ProducerConfig {
    /// `acks`.
    pub acks: Acks,
    /// `enable.idempotence`: needs acks=all.
    pub idempotence: bool,
    /// `compression.type`.
    pub compression: Codec,
    /// `batch.size`: a batch is closed before it exceeds this many bytes.
    pub batch_bytes: usize,
    /// `linger.ms`: how long a batch waits for more records.
    pub linger: Duration,
    /// `max.request.size`: the maximum size of a record or a request.
    pub request_bytes_max: usize,
    /// `buffer.memory`: the maximum total size of incomplete records, in bytes.
    pub buffer_memory: usize,
    /// `max.block.ms`: how long [`Producer::send`] waits for buffer space and for topic metadata.
    pub max_block: Duration,
    /// `max.in.flight.requests.per.connection`: requests in flight per broker. At most 5 with idempotence.
    pub in_flight_max: usize,
    /// `delivery.timeout.ms`: how long until a record expires.
    pub delivery_timeout: Duration,
    /// `retries`: the maximum number of times a batch is resent.
    pub retries: u32,
    /// How records without a key are spread.
    pub spread: Spread,
    /// Whether brokers may auto-create missing topics.
    pub create_topics: bool,
}

impl Default for ProducerConfig {
    fn default() -> Self {
        Self {
            acks: Acks::All,
            idempotence: true,
            compression: Codec::None,
            batch_bytes: 16 << 10,
            linger: Duration::from_millis(5),
            request_bytes_max: 1 << 20,
            buffer_memory: 32 << 20,
            max_block: Duration::from_secs(60),
            in_flight_max: 5,
            delivery_timeout: Duration::from_secs(120),
            retries: u32::MAX,
            spread: Spread::Sticky,
            create_topics: true,
        }
    }
}

/// A record to be sent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// The destination topic.
    pub topic: Str,
    /// The destination partition. If `None`, the key determines it.
    pub partition: Option<i32>,
    /// Its key.
    pub key: Option<Bytes>,
    /// Its value, or `None` for a tombstone.
    pub value: Option<Bytes>,
    /// Its headers.
    pub headers: Vec<(Str, Option<Bytes>)>,
    /// Its creation time, in milliseconds since 1970. Defaults to now.
    pub timestamp: Option<i64>,
}

impl Record {
    /// A record with this value.
    pub fn new(topic: impl Into<Str>, value: impl Into<Bytes>) -> Self {
        Self { topic: topic.into(), value: Some(value.into()), ..Self::default() }
    }

    /// Sets the key.
    pub fn key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Sets the partition.
    pub fn partition(self, partition: i32) -> Self {
        Self { partition: Some(partition), ..self }
    }

    /// Adds a header.
    pub fn header(mut self, name: impl Into<Str>, value: impl Into<Bytes>) -> Self {
        self.headers.push((name.into(), Some(value.into())));
        self
    }

    /// An upper bound on its size in a batch.
    fn size(&self) -> usize {
        let bytes = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + bytes(value) + 10).sum();
        bytes(&self.key) + bytes(&self.value) + headers + 40
    }
}

/// Where a record was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// The partition.
    pub partition: TopicPartition,
    /// The offset, or -1 if unknown (with acks=0, or for a duplicate whose offset the broker does not
    /// report).
    pub offset: i64,
    /// Its timestamp, in milliseconds since 1970.
    pub timestamp: i64,
}

/// The pending outcome of a record.
#[derive(Debug)]
pub struct Delivery {
    partition: TopicPartition,
    index: u32,
    timestamp: i64,
    outcome: watch::Receiver<Outcome>,
}

impl Delivery {
    /// Waits for the outcome.
    ///
    /// # Errors
    /// If the record was not written, or its outcome is unknown.
    pub async fn wait(mut self) -> Result<Written, ClientError> {
        let outcome = self.outcome.wait_for(Option::is_some).await;
        let outcome = outcome.map_err(|_| ClientError::Closed)?.clone();
        let (base, appended) = outcome.unwrap_or(Err(ClientError::Closed))?;
        let offset = if base < 0 { -1 } else { base + i64::from(self.index) };
        let timestamp = if appended >= 0 { appended } else { self.timestamp };
        Ok(Written { partition: self.partition, offset, timestamp })
    }
}

/// A producer of records. Clones share the same producer.
#[derive(Clone)]
pub struct Producer {
    shared: Arc<Shared>,
}

impl fmt::Debug for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Producer").field("config", &self.shared.config).finish_non_exhaustive()
    }
}

/// State shared by callers and the sender task.
struct Shared {
    cluster: Cluster,
    config: ProducerConfig,
    state: Mutex<Accumulator>,
    /// Free buffer space, in bytes.
    room: Semaphore,
    /// Signals that the sender has work to do.
    wake: Notify,
    /// Signals that a batch completed.
    ended: Notify,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Accumulator> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Producer {
    /// Creates a producer. Its task ends on [`Producer::close`], or when the last clone is dropped.
    ///
    /// # Errors
    /// [`ClientError::Invalid`] if the settings are inconsistent.
    pub fn new(cluster: Cluster, config: ProducerConfig) -> Result<Self, ClientError> {
        let invalid = |sentence: &str| Err(ClientError::Invalid(sentence.to_owned()));
        if config.idempotence && config.acks != Acks::All {
            return invalid("enable.idempotence needs acks=all; set acks=all, or enable.idempotence=false");
        }
        if config.idempotence && config.in_flight_max > 5 {
            return invalid(
                "enable.idempotence allows 5 requests in flight; set max.in.flight.requests.per.connection to 5 or less",
            );
        }
        if config.in_flight_max == 0 || config.batch_bytes > i32::MAX as usize / 2 {
            return invalid(
                "max.in.flight.requests.per.connection must be at least 1, and batch.size below 1 GiB",
            );
        }
        let room = config.buffer_memory.min(Semaphore::MAX_PERMITS).min(u32::MAX as usize);
        if config.request_bytes_max > room {
            return invalid("buffer.memory must be at least max.request.size");
        }
        let shared = Arc::new(Shared {
            state: Mutex::new(Accumulator::new(&config)),
            room: Semaphore::new(room),
            wake: Notify::new(),
            ended: Notify::new(),
            cluster,
            config,
        });
        tokio::spawn(sender::run(Arc::downgrade(&shared)));
        Ok(Self { shared })
    }

    /// `partitioner.ignore.keys=true`: from now on, records with a key are spread like those without.
    pub fn ignore_keys(&self) {
        self.shared.lock().ignores_keys = true;
    }

    /// Queues a record for sending. Waits if the buffers are full or the topic's metadata is not known yet.
    ///
    /// # Errors
    /// If the record was not queued. Nothing was sent.
    pub async fn send(&self, record: Record) -> Result<Delivery, ClientError> {
        let size = record.size();
        let limit = self.shared.config.request_bytes_max;
        if size > limit {
            return Err(ClientError::Invalid(format!(
                "a record of {size} bytes, expected at most {limit}; raise max.request.size"
            )));
        }
        let topic = self.topic(&record.topic).await?;
        if let Some(partition) = record.partition
            && !topic.partitions.contains_key(&partition)
        {
            let about = format!("partition {}-{partition}", record.topic);
            return Err(ClientError::broker("Produce", about, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0, None));
        }
        let max_block = self.shared.config.max_block;
        // Below 4 GiB, since it is bounded by the request size, which is bounded by the buffer size.
        let permits = u32::try_from(size).unwrap_or(u32::MAX);
        match timeout(max_block, self.shared.room.acquire_many(permits)).await {
            Ok(Ok(permit)) => permit.forget(),
            Ok(Err(_)) => return Err(ClientError::Closed),
            Err(_) => {
                let what = "waiting for space in the producer's buffer".to_owned();
                return Err(ClientError::TimedOut { what, after: max_block, last: None });
            }
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis());
        let timestamp = record.timestamp.unwrap_or(i64::try_from(now).unwrap_or(i64::MAX));
        let appended = self.shared.lock().append(&record, &topic, timestamp, size, Instant::now());
        let Some((partition, index, outcome, is_news)) = appended else {
            self.shared.room.add_permits(size);
            return Err(ClientError::Closed);
        };
        if is_news {
            self.shared.wake.notify_one();
        }
        Ok(Delivery { partition, index, timestamp, outcome })
    }

    async fn topic(&self, name: &Str) -> Result<Topic, ClientError> {
        let known = self.shared.cluster.view();
        let max_age = self.shared.cluster.config().metadata_max_age;
        if let Some(topic) = known.topics.get(name).filter(|topic| topic.asked.elapsed() < max_age) {
            return Ok(topic.clone());
        }
        let max_block = self.shared.config.max_block;
        let began = Instant::now();
        let mut backoff = crate::cluster::Backoff::new(self.shared.cluster.config());
        loop {
            let create = self.shared.config.create_topics;
            let error = match self.shared.cluster.metadata(Some(std::slice::from_ref(name)), create).await {
                Ok(_) => match self.shared.cluster.topic(name).await {
                    Ok(topic) if !topic.partitions.is_empty() => return Ok(topic),
                    Ok(_) => {
                        let code = ErrorCode::LEADER_NOT_AVAILABLE.0;
                        ClientError::broker("Metadata", format!("topic {name}"), code, None)
                    }
                    Err(error) => error,
                },
                Err(error) => error,
            };
            let pause = backoff.next();
            if !error.is_retriable() {
                return Err(error);
            }
            if began.elapsed() + pause >= max_block {
                let what = format!("partitions of topic {name}");
                return Err(ClientError::TimedOut {
                    what,
                    after: began.elapsed(),
                    last: Some(Box::new(error)),
                });
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Sends a record and waits until it is written.
    ///
    /// # Errors
    /// If the record was not written, or its outcome is unknown.
    pub async fn write(&self, record: Record) -> Result<Written, ClientError> {
        self.send(record).await?.wait().await
    }

    /// Sends lingering batches, and waits until every queued record has succeeded or failed.
    pub async fn flush(&self) {
        self.shared.lock().flush();
        self.shared.wake.notify_one();
        loop {
            let ended = self.shared.ended.notified();
            tokio::pin!(ended);
            ended.as_mut().enable();
            if self.shared.lock().is_empty() {
                return;
            }
            ended.await;
        }
    }

    /// Stops accepting records and flushes those already queued.
    pub async fn close(&self) {
        self.shared.lock().close();
        self.flush().await;
        self.shared.room.close();
        self.shared.wake.notify_one();
    }
}
