//! Producers that commit, abort and abandon transactions, turn into zombies, and send requests late.
//!
//! The history has the outcome of each request whose result is dropped here.

use std::sync::Arc;
use std::time::Duration;

use highwater_conformance_history::kafka::{Membership, Op, TxnMarker};
use highwater_wire::messages::WriteTxnMarkersRequest;
use highwater_wire::messages::write_txn_markers::request::{WritableTxnMarker, WritableTxnMarkerTopic};
use tokio::time::Instant;

use super::batches;
use super::client::{Client, Failure, TIMEOUT, check, record};
use super::commits::{commit, coordinator, fetch_offsets};
use super::producers::produce;
use super::topics::{Partition, Policy};
use super::txn_producer::{LONG_TIMEOUT_MS, TxnProducer};
use crate::workload::recorder::lock;

/// The first uses the newest protocol that the brokers have, the second the older one, and the third either.
pub(super) const PRODUCERS: usize = 3;

/// The timeout of the transactions that are left to time out.
const SHORT_TIMEOUT_MS: i32 = 1000;

/// A producer that has not committed for this long tries nothing else, since the run may be waiting for it. On a slow machine
/// every transaction with the short timeout expires.
const OVERDUE: Duration = Duration::from_secs(16);

/// The first version of WriteTxnMarkers with the transaction's version (KIP-1228).
const MARKERS_WITH_VERSION: i16 = 2;

pub(super) fn name(number: usize) -> String {
    format!("txn-producer-{number}")
}

pub(super) fn group(client: &Client, number: usize) -> String {
    format!("{}txn-offsets-{number}", client.shared.context.prefix)
}

/// The producer as it was in the previous transaction.
enum Former {
    Ended { producer: TxnProducer, is_commit: bool },
    Zombie(TxnProducer),
}

struct Application {
    client: Client,
    number: usize,
    /// Where it writes records, and what it commits offsets for.
    partitions: Vec<Partition>,
    subscribed: Arc<[Partition]>,
    from: Membership,
    producer: TxnProducer,
    former: Option<Former>,
    /// Producers that have paused. No later marker makes up for one that they miss, and their state must outlast compaction.
    idle: Vec<TxnProducer>,
    last_commit: Instant,
}

pub(super) async fn run(
    mut client: Client,
    number: usize,
    all: Arc<[Partition]>,
    subscribed: Arc<[Partition]>,
) {
    client.reads_committed = true;
    let partitions = all.iter().filter(|one| one.is_transactional(&client)).cloned().collect();
    let from = Membership { group: group(&client, number), ..Membership::default() };
    let producer = new_producer(&mut client, number);
    let mut it = Application {
        client,
        number,
        partitions,
        subscribed,
        from,
        producer,
        former: None,
        idle: Vec::new(),
        last_commit: Instant::now(),
    };
    let shared = Arc::clone(&it.client.shared);
    // One that has never committed stays, so that the round does not pass.
    while !shared.is_ending()
        || it.producer.needs_epoch
        || !shared.context.statuses.was_served(&it.client.name)
    {
        if it.step().await.is_err() {
            it.producer.needs_epoch = true;
            // Only its timeout ends this transaction, perhaps at another coordinator.
            if it.producer.timeout_ms == SHORT_TIMEOUT_MS && it.client.rng.u8(..3) == 0 {
                it.change_id();
            }
            it.client.pause(150).await;
        }
    }
}

fn new_producer(client: &mut Client, number: usize) -> TxnProducer {
    let is_version_2 = client.shared.support().version_2 && (number == 1 || number > 2 && client.rng.bool());
    TxnProducer::new(client, is_version_2)
}

impl Application {
    fn change_id(&mut self) -> TxnProducer {
        self.former = None;
        let next = match self.idle.len() {
            count @ 1.. if self.client.rng.u8(..3) == 0 => {
                self.idle.swap_remove(self.client.rng.usize(..count))
            }
            _ => new_producer(&mut self.client, self.number),
        };
        std::mem::replace(&mut self.producer, next)
    }

    /// Takes a new epoch, or runs one transaction.
    async fn step(&mut self) -> Result<(), Failure> {
        let is_overdue = self.last_commit.elapsed() > OVERDUE;
        if self.producer.needs_epoch {
            let is_bump = !matches!(self.former, Some(Former::Zombie(_))) && self.client.rng.u8(..3) == 0;
            // Nothing may stay open for longer than `timeout_ms` says.
            let mut next = self.producer.clone();
            next.timeout_ms =
                if self.client.rng.bool() && !is_overdue { SHORT_TIMEOUT_MS } else { LONG_TIMEOUT_MS };
            let result = next.init(&mut self.client, is_bump).await;
            next.timeout_ms = if result.is_ok() { next.timeout_ms } else { self.producer.timeout_ms };
            self.producer = next;
            return result;
        }
        // Half of the transactions begin while the markers of the previous one are on their way.
        if self.client.rng.bool() {
            self.client.pause(150).await;
        }
        let previous = self.producer.last.take().filter(|_| self.client.rng.bool());
        self.producer.begin(&mut self.client);
        self.write(previous.map(|(_, batch)| batch.partition)).await?;
        match self.former.take() {
            Some(Former::Zombie(zombie)) => self.resume_zombie(zombie).await,
            Some(Former::Ended { producer, is_commit }) => {
                let may_have_ended = self.send_late(producer, is_commit).await;
                // If that has ended this transaction, the opposite decision shows it.
                if may_have_ended {
                    self.producer.added.clear();
                    self.write(None).await?;
                    return self.end(!is_commit).await;
                }
            }
            None => {}
        }
        for _ in 0..self.client.rng.u8(..4) {
            self.write(None).await?;
        }
        if self.client.shared.support().transactional_offsets && self.client.rng.u8(..3) == 0 {
            self.commit_offset().await?;
        }
        let is_short = self.producer.timeout_ms == SHORT_TIMEOUT_MS;
        match self.client.rng.u8(..24) {
            _ if is_overdue => self.end(true).await?,
            0 | 1 => {
                self.former = Some(Former::Zombie(self.producer.late()));
                self.producer.needs_epoch = true;
            }
            2 if is_short => drop(self.change_id()),
            // It stalls beyond its timeout, and then goes on as if nothing had happened.
            3 if is_short => {
                self.client
                    .stall(Duration::from_millis(SHORT_TIMEOUT_MS.unsigned_abs().into()) * 3 / 2)
                    .await;
                self.producer.added.clear();
                self.write(None).await?;
                self.end(true).await?;
            }
            draw => self.end(draw > 9).await?,
        }
        Ok(())
    }

    fn any_partition(&mut self) -> Partition {
        self.partitions[self.client.rng.usize(..self.partitions.len())].clone()
    }

    async fn write(&mut self, partition: Option<Partition>) -> Result<(), Failure> {
        let partition = partition.unwrap_or_else(|| self.any_partition());
        let records = batches::draw(&mut self.client, &partition);
        self.producer.write(&mut self.client, &partition, records).await?;
        self.client.pause(100).await;
        Ok(())
    }

    /// Reads the offsets before the commit, and again while it is pending. Some partitions keep theirs for long.
    async fn commit_offset(&mut self) -> Result<(), Failure> {
        let Self { client, from, subscribed, producer, .. } = self;
        let node = coordinator(client, &from.group).await?;
        let partition =
            &subscribed[if client.rng.u8(..6) == 0 { client.rng.usize(..subscribed.len()) } else { 0 }];
        let offset = client.rng.i64(0..=partition.end());
        drop(fetch_offsets(client, node, &from.group, subscribed).await);
        producer.commit_offset(client, node, from, (partition, offset), Vec::new()).await?;
        drop(fetch_offsets(client, node, &from.group, subscribed).await);
        // This one is later in the log, so it stands whatever the marker says.
        if client.rng.u8(..8) == 0 {
            drop(commit(client, node, from, std::slice::from_ref(partition)).await);
        }
        Ok(())
    }

    async fn end(&mut self, is_commit: bool) -> Result<(), Failure> {
        let mut before = self.producer.clone();
        self.producer.end(&mut self.client, is_commit).await?;
        if is_commit {
            self.client.shared.context.statuses.succeeded(&self.client.name);
            self.last_commit = Instant::now();
        }
        self.former = Some(Former::Ended { producer: before.late(), is_commit });
        match self.client.rng.u8(..12) {
            _ if self.producer.needs_epoch => {}
            // A retry, as after a lost response, or the opposite decision.
            draw @ (0 | 1) => {
                let result = before.end(&mut self.client, is_commit == (draw == 0)).await;
                self.producer.needs_epoch = before.needs_epoch || draw == 0 && result.is_err();
            }
            2 => {
                let producer = self.change_id();
                self.idle.push(producer);
            }
            // A write that its abort has overtaken. It uses up a sequence number if it still comes before the marker.
            3..=7 if !is_commit && self.client.shared.support().verification => {
                self.client.pause(60).await;
                let (partition, mut late) = (self.any_partition(), before.late());
                let records = batches::draw(&mut self.client, &partition);
                let result = late.write(&mut self.client, &partition, records).await;
                self.producer.note(&result);
                self.producer.skip_sequences_of(&late);
                self.former = None;
            }
            _ => {}
        }
        Ok(())
    }

    /// Requests of the previous transaction arrive during this one. Returns whether its EndTxn succeeded again.
    async fn send_late(&mut self, mut former: TxnProducer, is_commit: bool) -> bool {
        // Brokers are held to the newest protocol that they have.
        let may_end = former.is_version_2 || self.number == 1;
        match self.client.rng.u8(..8) {
            0 | 1 | 6 if may_end => {
                let result = former.end(&mut self.client, is_commit).await;
                self.producer.needs_epoch |= !former.is_version_2;
                return result.is_ok();
            }
            2 => {
                if let Some((node, batch)) =
                    former.last.filter(|(_, batch)| batch.partition.policy != Policy::Deleted)
                {
                    drop(produce(&mut self.client, node, batch).await);
                }
            }
            3 if former.is_version_2 && !is_commit => self.write_late(&mut former).await,
            4 | 5 if !self.client.shared.context.is_shared => drop(self.repeat_marker().await),
            _ => {}
        }
        false
    }

    /// Writes where the current transaction has just written. Without verification, only a marker makes a leader refuse that.
    async fn write_late(&mut self, former: &mut TxnProducer) {
        let (other, support) = (self.any_partition(), self.client.shared.support());
        let Self { client, producer, from, subscribed, .. } = self;
        let partition = producer
            .last
            .as_ref()
            .filter(|_| client.rng.u8(..3) > 0)
            .map_or(&other, |(_, batch)| &batch.partition);
        if support.verification
            || former.added.contains(&partition.to_string()) && partition.policy != Policy::Deleted
        {
            let records = batches::draw(client, partition);
            drop(former.write(client, partition, records).await);
        }
        if support.version_2 || former.added.contains(&from.group) {
            let Ok(node) = coordinator(client, &from.group).await else { return };
            drop(former.commit_offset(client, node, from, (&subscribed[0], 0), Vec::new()).await);
        }
    }

    async fn resume_zombie(&mut self, mut zombie: TxnProducer) {
        self.write_late(&mut zombie).await;
        match self.client.rng.u8(..6) {
            // Kafka aborts an open transaction before it looks at the epoch, so this takes a second attempt.
            0 => {
                for _ in 0..2 {
                    drop(zombie.clone().init(&mut self.client, true).await);
                    self.client.pause(100).await;
                }
            }
            draw => drop(zombie.end(&mut self.client, draw > 1).await),
        }
    }

    /// Sends the producer's last marker in a partition again, as a coordinator's delayed attempt, if the leader can tell that it is old.
    async fn repeat_marker(&mut self) -> Result<(), Failure> {
        let Self { client, producer, .. } = self;
        let Some((node, batch)) =
            producer.last.as_ref().filter(|(_, batch)| batch.partition.policy != Policy::Deleted)
        else {
            return Ok(());
        };
        let (node, partition) = (*node, &batch.partition);
        let version = client.version::<WriteTxnMarkersRequest>(node, i16::MAX).await?;
        let is_version_2 = producer.is_version_2 && version >= MARKERS_WITH_VERSION;
        let marker = lock(&partition.markers).get(&producer.id).copied();
        let Some(marker) = marker.filter(|it| {
            it.producer_epoch < producer.epoch || is_version_2 && it.producer_epoch == producer.epoch
        }) else {
            return Ok(());
        };
        let markers = vec![WritableTxnMarker {
            producer_id: producer.id,
            producer_epoch: marker.producer_epoch,
            transaction_result: marker.is_commit,
            topics: vec![WritableTxnMarkerTopic {
                name: partition.name.clone(),
                partition_indexes: vec![partition.index],
            }],
            coordinator_epoch: marker.coordinator_epoch,
            transaction_version: if is_version_2 { 2 } else { 0 },
        }];
        let op = TxnMarker::new(
            producer.transaction.clone(),
            partition.topic.clone(),
            partition.index,
            marker.producer_epoch,
            marker.is_commit,
        );
        let pending = client.begin(node, Op::WriteTxnMarker(op));
        let result = client.ask(node, WriteTxnMarkersRequest { markers }, version, TIMEOUT).await.and_then(
            |response| {
                let mut all =
                    response.markers.iter().flat_map(|one| &one.topics).flat_map(|one| &one.partitions);
                check(all.next().ok_or_else(|| Failure::missing("partition"))?.error_code)
            },
        );
        record(pending, &result, |_, ()| {});
        result
    }
}
