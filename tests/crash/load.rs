//! Producers that keep writing numbered records through any fault, and note the outcome of each.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use highwater_client::producer::{Acks, Delivery, Record};
use highwater_client::{ClientError, Cluster, Producer, ProducerConfig};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use crate::cluster::{Nodes, PARTITIONS, TOPIC};
use crate::story::until;

/// The most records that a writer has in flight.
const WINDOW: usize = 500;

/// The interval between a writer's records.
const PACE: Duration = Duration::from_millis(2);

/// The outcome of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RecordOutcome {
    /// It was acknowledged at this offset, or -1 if the broker already had it and gave no offset.
    Acknowledged(i64),
    /// The outcome is unknown.
    Unknown(String),
    /// It was not written, and never will be.
    Refused(String),
}

/// A writer's delivery settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeliveryMode {
    /// Idempotent with acks=all, and never gives up. Every record must be acknowledged.
    Patient,
    /// Idempotent with acks=all, but gives up on a record after a second.
    Hasty,
    /// acks=1 without retries. Its acknowledgements guarantee nothing.
    Careless,
}

/// A writer's history. `outcomes[n]` is the outcome of record `n`.
#[derive(Debug)]
pub(crate) struct WriterHistory {
    pub(crate) writer: String,
    pub(crate) partition: i32,
    pub(crate) mode: DeliveryMode,
    pub(crate) outcomes: Vec<RecordOutcome>,
}

/// A record's value, about a hundred bytes long.
fn value(writer: &str, number: usize) -> String {
    format!("{writer}:{number}:{:.>100}", "")
}

/// Parses the writer and the record number from a value.
pub(crate) fn parse(value: &[u8]) -> Option<(&str, usize)> {
    let mut parts = std::str::from_utf8(value).ok()?.split(':');
    Some((parts.next()?, parts.next()?.parse().ok()?))
}

/// The running writers.
pub(crate) struct Load {
    stop: watch::Sender<bool>,
    writers: Vec<JoinHandle<WriterHistory>>,
    /// The number of patient writers' records acknowledged, by partition.
    acknowledged: Arc<Vec<AtomicU64>>,
}

impl Load {
    /// Starts one writer per partition for each of `manners`.
    pub(crate) async fn begin(nodes: &mut Nodes, manners: &[DeliveryMode]) -> Self {
        let (stop, stopped) = watch::channel(false);
        let acknowledged: Arc<Vec<AtomicU64>> =
            Arc::new((0..PARTITIONS).map(|_| AtomicU64::new(0)).collect());
        let mut writers = Vec::new();
        for &mode in manners {
            for partition in 0..PARTITIONS {
                let writer = format!("{mode:?}-{partition}").to_lowercase();
                let notes = WriterHistory { writer, partition, mode, outcomes: Vec::new() };
                let cluster = nodes.client().await;
                writers.push(tokio::spawn(write(cluster, notes, stopped.clone(), acknowledged.clone())));
            }
        }
        Self { stop, writers, acknowledged }
    }

    /// The number of patient writers' records acknowledged, by partition.
    pub(crate) fn acknowledged(&self) -> Vec<u64> {
        self.acknowledged.iter().map(|count| count.load(Ordering::SeqCst)).collect()
    }

    /// Waits until `more` further records are acknowledged in each partition.
    pub(crate) async fn goes_on(&self, nodes: &mut Nodes, more: u64) {
        let before = self.acknowledged();
        let grown = async |_: &mut Nodes| {
            let now = self.acknowledged();
            now.iter().zip(&before).all(|(now, before)| *now >= before + more).then_some(())
        };
        until(nodes, &format!("{more} more records are acknowledged in each partition"), grown).await;
    }

    /// Stops the writers, and waits for the outcome of every record.
    pub(crate) async fn end(self) -> Vec<WriterHistory> {
        self.stop.send_replace(true);
        let mut notes = Vec::new();
        for writer in self.writers {
            notes.push(writer.await.expect("a writer ends"));
        }
        notes
    }
}

fn config(mode: DeliveryMode) -> ProducerConfig {
    let usual =
        ProducerConfig { linger: Duration::from_millis(1), create_topics: false, ..Default::default() };
    match mode {
        // Longer than any story.
        DeliveryMode::Patient => ProducerConfig {
            delivery_timeout: Duration::from_secs(3_600),
            max_block: Duration::from_secs(3_600),
            ..usual
        },
        DeliveryMode::Hasty => ProducerConfig { delivery_timeout: Duration::from_secs(1), ..usual },
        DeliveryMode::Careless => ProducerConfig {
            acks: Acks::Leader,
            idempotence: false,
            retries: 0,
            in_flight_max: 1,
            delivery_timeout: Duration::from_secs(1),
            ..usual
        },
    }
}

async fn write(
    cluster: Cluster,
    mut notes: WriterHistory,
    stopped: watch::Receiver<bool>,
    acknowledged: Arc<Vec<AtomicU64>>,
) -> WriterHistory {
    let (writer, partition, mode) = (notes.writer.clone(), notes.partition, notes.mode);
    let (hand_on, mut taken) = mpsc::channel::<Result<Delivery, ClientError>>(WINDOW);
    let noting = tokio::spawn(async move {
        while let Some(taken) = taken.recv().await {
            let outcome = match taken {
                Ok(delivery) => match delivery.wait().await {
                    Ok(written) => RecordOutcome::Acknowledged(written.offset),
                    Err(error) if error.is_in_doubt() => RecordOutcome::Unknown(error.to_string()),
                    Err(error) => RecordOutcome::Refused(error.to_string()),
                },
                Err(error) => RecordOutcome::Refused(error.to_string()),
            };
            if mode == DeliveryMode::Patient && matches!(outcome, RecordOutcome::Acknowledged(_)) {
                let count = usize::try_from(partition).ok().and_then(|at| acknowledged.get(at));
                count.expect("a partition").fetch_add(1, Ordering::SeqCst);
            }
            notes.outcomes.push(outcome);
        }
        notes
    });
    let producer = Producer::new(cluster, config(mode)).expect("a producer");
    let mut number = 0;
    while !*stopped.borrow() {
        let record = Record::new(TOPIC, value(&writer, number)).key(writer.clone()).partition(partition);
        number += 1;
        hand_on.send(producer.send(record).await).await.expect("someone takes notes");
        tokio::time::sleep(PACE).await;
    }
    producer.close().await;
    drop(hand_on);
    noting.await.expect("notes")
}
