//! Producers: idempotent ones that pipeline and retry, and plain ones that never retry.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use highwater_conformance_history::kafka::{ALL, InitProducerId, Op, Produce, Producer, Record, TxnProduce};
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::produce::request::{PartitionProduceData, TopicProduceData};
use highwater_wire::messages::{InitProducerIdRequest, ProduceRequest};
use highwater_wire::{ApiKey, ErrorCode, Str};
use tokio::time::{Instant, sleep, sleep_until};

use super::client::{Client, Failure, InFlight, TIMEOUT, check, record};
use super::topics::{Partition, Policy};
use super::{Shared, batches, errors, pipelines};
use crate::compat::AllVersions;
use crate::workload::recorder::{Pending, lock};

/// The newest version of Produce that names topics.
const BY_NAME: i16 = 12;

/// `max.in.flight.requests.per.connection`.
pub(super) const IN_FLIGHT_MAX: usize = 5;

/// That many batches fill more than one of the smallest segments.
const TAIL_BATCHES: usize = 30;

/// How many idle producers a partition has.
const IDLE_MAX: usize = 4;

/// How long a leader may wait for its followers. The long one outlasts the leader's deposition.
const TIMEOUTS_MS: [i32; 4] = [300, 1500, 20_000, 20_000];

/// A producer waits no longer for a node that does not even respond to Metadata. The next fault may be waiting for that producer.
const SILENCE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub(super) struct Batch {
    pub(super) partition: Partition,
    records: Vec<Record>,
    pub(super) producer: Option<Producer>,
    /// The epoch in which the client takes the node to lead.
    pub(super) leader_epoch: Option<i32>,
    pub(super) transaction: Option<InTransaction>,
}

#[derive(Debug, Clone)]
pub(super) struct InTransaction {
    /// Its name in the history.
    pub(super) name: String,
    pub(super) transactional_id: Str,
    /// The highest version of Produce in its protocol.
    pub(super) highest: i16,
}

impl Batch {
    pub(super) fn draw(client: &mut Client, partition: &Partition, leader_epoch: Option<i32>) -> Self {
        Self::new(partition, batches::draw(client, partition), leader_epoch)
    }

    pub(super) fn new(partition: &Partition, records: Vec<Record>, leader_epoch: Option<i32>) -> Self {
        Self { partition: partition.clone(), records, producer: None, leader_epoch, transaction: None }
    }
}

/// A Produce request that is on its way.
pub(super) struct Sent {
    batches: Vec<(Partition, Pending<Op>)>,
    /// `None` with `acks=0`.
    request: Result<Option<InFlight<ProduceRequest>>, Failure>,
    wait: Duration,
    shared: Arc<Shared>,
    node: Node,
    at: Instant,
}

/// Sends one request. The batches of a topic must be adjacent.
pub(super) async fn send(
    client: &mut Client,
    node: Node,
    batches: &[Batch],
    acks: i16,
    timeout_ms: i32,
) -> Result<Sent, Failure> {
    let highest = batches.iter().map(|batch| batch.partition.highest(BY_NAME)).min().unwrap_or(BY_NAME);
    let by_name = batches.iter().all(|batch| batch.partition.has_unique_name()) && client.rng.bool();
    let transaction = batches.first().and_then(|batch| batch.transaction.as_ref());
    let highest = transaction.map_or(i16::MAX, |it| it.highest).min(if by_name { BY_NAME } else { highest });
    let version = client.version::<ProduceRequest>(node, highest).await?;
    let transactional_id = transaction.map(|it| it.transactional_id.clone());
    let mut request = ProduceRequest { transactional_id, acks, timeout_ms, topic_data: Vec::new() };
    for Batch { partition, records, producer, .. } in batches {
        let records =
            Some(batches::encode(client, records, producer.as_ref(), transaction.is_some(), version)?.into());
        if request.topic_data.last().is_none_or(|topic| topic.name != partition.name) {
            request.topic_data.push(TopicProduceData {
                name: partition.name.clone(),
                topic_id: partition.id,
                partition_data: Vec::new(),
            });
        }
        if let Some(topic) = request.topic_data.last_mut() {
            topic.partition_data.push(PartitionProduceData { index: partition.index, records });
        }
    }
    let begin = |batch: &Batch| {
        let Batch { partition, records, producer, leader_epoch, transaction } = batch.clone();
        let (topic, acks) = (partition.topic.clone(), (acks != ALL).then_some(acks));
        let op = Produce {
            topic,
            partition: partition.index,
            records,
            acks,
            producer,
            leader_epoch,
            offset: None,
        };
        let op = match transaction {
            Some(it) => Op::TxnProduce(TxnProduce::new(it.name, op)),
            None => Op::Produce(op),
        };
        (partition, client.begin(node, op))
    };
    let batches = batches.iter().map(begin).collect();
    let request = match acks {
        0 => client
            .connect(node)
            .await?
            .send_without_response(&AllVersions(request), version)
            .await
            .map(|()| None)
            .map_err(Failure::from),
        _ => client.send(node, request, version).await.map(Some),
    };
    let wait = Duration::from_millis(timeout_ms.unsigned_abs().into()) + TIMEOUT;
    Ok(Sent { batches, request, wait, shared: Arc::clone(&client.shared), node, at: Instant::now() })
}

impl Sent {
    /// The first failure of a batch.
    async fn result(self) -> Result<(), Failure> {
        self.offsets().await.into_iter().try_for_each(|result| result.map(drop))
    }

    /// Records the outcome of each batch.
    pub(super) async fn offsets(self) -> Vec<Result<Option<i64>, Failure>> {
        let falls_silent = async {
            sleep_until(self.at + SILENCE).await;
            while !lock(&self.shared.view).is_silent(self.node) {
                sleep(SILENCE / 10).await;
            }
        };
        let response = match self.request {
            Ok(Some(request)) => tokio::select! {
                biased;
                response = request.response(self.wait) => response,
                () = falls_silent => Err(Failure::NoResponse("the node responds to nothing".to_owned())),
            },
            Ok(None) => Err(Failure::NoResponse("no response to acks=0".to_owned())),
            Err(failure) => Err(failure),
        };
        let result = |(partition, pending): (Partition, Pending<Op>)| {
            let result = response.as_ref().map_err(Failure::clone).and_then(|response| {
                let mut all = response
                    .responses
                    .iter()
                    .flat_map(|topic| topic.partition_responses.iter().map(move |one| (topic, one)));
                let found = all.find(|(topic, one)| partition.is(&topic.name, topic.topic_id, one.index));
                match found.ok_or_else(|| Failure::missing("partition"))?.1 {
                    one if one.error_code == ErrorCode::DUPLICATE_SEQUENCE_NUMBER.0 => Ok(None),
                    one => check(one.error_code)
                        .map(|()| (0..1 << 62).contains(&one.base_offset).then_some(one.base_offset)),
                }
            });
            if let Err(Failure::Code(code)) = result {
                errors::judge(&self.shared, self.node, ApiKey::Produce, code, true);
            }
            record(pending, &result, |op, offset| {
                if let Op::Produce(produce) | Op::TxnProduce(TxnProduce { produce, .. }) = op {
                    produce.offset = *offset;
                }
            });
            result.inspect(|offset| _ = partition.range.end.fetch_max(offset.unwrap_or(0), Relaxed))
        };
        self.batches.into_iter().map(result).collect()
    }
}

/// Sends one batch with `acks=all`, and waits for the response.
pub(super) async fn produce(client: &mut Client, node: Node, batch: Batch) -> Result<(), Failure> {
    send(client, node, &[batch], ALL, 2000).await?.result().await
}

/// Writes the records of so many drawn batches as one, at the leader with `acks=all`. Returns their number.
pub(super) async fn write_to_leader(
    client: &mut Client,
    partition: &Partition,
    draws: usize,
) -> Result<i64, String> {
    let (node, epoch) = partition.known_leader(client).map_err(|failure| failure.to_string())?;
    let records = Vec::from_iter((0..draws).flat_map(|_| batches::draw(client, partition)));
    let count = records.len() as i64;
    let written = produce(client, node, Batch::new(partition, records, epoch)).await;
    written.map(|()| count).map_err(|failure| format!("Produce at n{node}: {failure}"))
}

/// Writes to all partitions that one node says it leads, in one request, with any `acks`.
pub(super) async fn plain(mut client: Client, node: Node, partitions: Arc<[Partition]>) {
    let mut was_replicating = false;
    loop {
        client.pause(120).await;
        let led = |partition: &Partition| {
            let view = lock(&client.shared.view).at(node, partition).cloned()?;
            (view.leader == Some(node)).then(|| (partition.clone(), view.epoch))
        };
        let mut led: Vec<_> = partitions.iter().filter_map(led).collect();
        if led.iter().all(|(partition, _)| partition.is_idle()) {
            client.report(node, "Produce", &Ok(()));
        }
        led.retain(|(partition, _)| {
            partition.policy == Policy::Unclean
                || client.rng.u8(..if partition.is_idle() { 80 } else { 3 }) == 0
        });
        let batches: Vec<Batch> =
            led.iter().map(|(partition, epoch)| Batch::draw(&mut client, partition, *epoch)).collect();
        let acks = client.rng.choice([ALL, ALL, ALL, ALL, 1, 1, 1, 0]).unwrap_or(ALL);
        let timeout_ms = client.rng.choice([100, 300, 300, 1500, 20_000]).unwrap_or_default();
        if !batches.is_empty() {
            let result =
                async { send(&mut client, node, &batches, acks, timeout_ms).await?.result().await }.await;
            client.report(node, "Produce", &result);
            if acks == ALL
                && std::mem::replace(&mut was_replicating, result.is_ok())
                && result == Err(Failure::Code(ErrorCode::REQUEST_TIMED_OUT))
            {
                write_long_tail(&mut client, node, &partitions).await;
            } else if result.is_ok() && client.rng.u8(..if client.shared.is_churning() { 2 } else { 16 }) == 0
            {
                let busy = Vec::from_iter(led.into_iter().map(|it| it.0).filter(|it| !it.is_idle()));
                pipelines::write(&mut client, node, &busy, IN_FLIGHT_MAX).await;
            }
        }
    }
}

/// A leader that cannot replicate then rolls and compacts segments that it may have to truncate.
async fn write_long_tail(client: &mut Client, node: Node, partitions: &[Partition]) {
    let is_led =
        |one: &&Partition| !one.is_idle() && one.leader(client).is_some_and(|(leader, _)| leader == node);
    let mut led: Vec<_> = partitions.iter().filter(is_led).collect();
    led.retain(|one| one.policy == Policy::Compacted || client.rng.u8(..4) == 0);
    for _ in (0..TAIL_BATCHES).filter(|_| !led.is_empty()) {
        let batches: Vec<_> = led.iter().map(|one| Batch::draw(client, one, None)).collect();
        let Ok(sent) = send(client, node, &batches, 1, 100).await else { return };
        if sent.result().await.is_err() {
            return;
        }
    }
}

async fn new_producer(client: &mut Client) -> Result<Producer, Failure> {
    let (node, request) = (
        client.any_node(),
        InitProducerIdRequest {
            transactional_id: None,
            transaction_timeout_ms: 60_000,
            ..Default::default()
        },
    );
    let pending = client.begin(node, Op::InitProducerId(InitProducerId::default()));
    let result = client.ask(node, request, i16::MAX, TIMEOUT).await.and_then(|response| {
        check(response.error_code).map(|()| Producer {
            id: response.producer_id,
            epoch: response.producer_epoch,
            sequence: 0,
        })
    });
    super::client::record_read(pending, &result, |op, producer| {
        *op = Op::InitProducerId(InitProducerId { producer_id: Some(producer.id) })
    });
    result.inspect_err(|failure| client.report_failure(node, "InitProducerId", failure))
}

/// An idempotent producer in one epoch.
struct Session {
    partition: Partition,
    /// Has the next sequence number.
    producer: Producer,
    /// The last batches, each with whether it was acknowledged. None before them still waits.
    window: VecDeque<(Batch, bool)>,
    /// Whether any batch was acknowledged. Until then a leader accepts any sequence, so batches go one at a time.
    is_known: bool,
    /// The next batch of its previous epoch, which a leader must refuse.
    fenced: Option<Producer>,
}

impl Session {
    fn new(partition: &Partition, producer: Producer, fenced: Option<Producer>) -> Self {
        Self { partition: partition.clone(), producer, window: VecDeque::new(), is_known: false, fenced }
    }

    /// Sequences wrap to 0.
    fn sequence_after(&self, records: i32) -> i32 {
        self.producer.sequence.wrapping_add(records) & i32::MAX
    }

    fn is_idle(&self) -> bool {
        self.is_known && self.window.iter().all(|(_, is_acknowledged)| *is_acknowledged)
    }

    fn add_batches(&mut self, client: &mut Client) {
        let limit = if client.shared.support().remembers_five_batches { IN_FLIGHT_MAX } else { 1 };
        let count = if self.is_known {
            client.rng.choice([1, 1, 1, 2, 3, IN_FLIGHT_MAX]).unwrap_or(1)
        } else {
            usize::from(self.window.is_empty())
        };
        for _ in 0..count {
            if self.window.len() == limit && !self.window[0].1 {
                return;
            }
            self.window.drain(..(self.window.len() + 1).saturating_sub(limit));
            let batch =
                Batch { producer: Some(self.producer.clone()), ..Batch::draw(client, &self.partition, None) };
            self.producer.sequence = self.sequence_after(batch.records.len() as i32);
            self.window.push_back((batch, false));
        }
    }

    /// Sends all waiting batches without waiting in between. With `repeats`, some that were acknowledged go first.
    /// Returns the first failure of a waiting batch.
    async fn flush(
        &mut self,
        client: &mut Client,
        (node, leader_epoch): (Node, Option<i32>),
        repeats: bool,
    ) -> Result<(), Failure> {
        let timeout_ms = client.rng.choice(TIMEOUTS_MS).unwrap_or_default();
        let (from, mut sent) = (
            if repeats { client.rng.usize(..=self.window.len()).saturating_sub(1) } else { usize::MAX },
            Vec::new(),
        );
        for (place, (batch, _)) in self
            .window
            .iter()
            .enumerate()
            .filter(|(place, (_, is_acknowledged))| !is_acknowledged || *place >= from)
        {
            sent.push((
                place,
                send(client, node, &[Batch { leader_epoch, ..batch.clone() }], ALL, timeout_ms).await?,
            ));
        }
        if client.rng.u8(..40) == 0 {
            sleep(Duration::from_millis(1)).await;
            client.disconnect(node);
        }
        let mut first = Ok(());
        for (place, request) in sent {
            let (result, is_acknowledged) = (request.result().await, &mut self.window[place].1);
            if !*is_acknowledged {
                *is_acknowledged = result.is_ok();
                self.is_known |= result.is_ok();
                first = first.and(result);
            }
        }
        first
    }

    /// Sends a batch that the leader must refuse: one after a gap, or one from the previous epoch. Returns whether it surely had no effect.
    async fn probe(&mut self, client: &mut Client, (node, leader_epoch): (Node, Option<i32>)) -> bool {
        let after_gap =
            Producer { sequence: self.sequence_after(client.rng.i32(1..4)), ..self.producer.clone() };
        let batch = Batch {
            producer: self.fenced.take().or(Some(after_gap)),
            ..Batch::draw(client, &self.partition, leader_epoch)
        };
        produce(client, node, batch).await.is_err_and(|failure| failure.is_definite())
    }

    fn next_epoch(&self) -> Option<Self> {
        let producer = Producer { epoch: self.producer.epoch.checked_add(1)?, sequence: 0, ..self.producer };
        Some(Self::new(&self.partition, producer, Some(self.producer.clone())))
    }
}

/// Whether the producer cannot go on. Its waiting batches are given up, as Kafka's producer does before it starts a new epoch.
fn is_fatal(failure: &Failure) -> bool {
    [
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode::UNKNOWN_PRODUCER_ID,
        ErrorCode::INVALID_PRODUCER_EPOCH,
    ]
    .iter()
    .any(|code| failure.is(*code))
}

/// Lets some idle producers retry and go on at a new leader. It must have restored their state from its log and snapshots, and
/// forgotten what it truncated.
async fn wake(client: &mut Client, idle: &mut VecDeque<(Session, Node)>, to: (Node, Option<i32>)) {
    for _ in 0..idle.len() {
        let Some((mut session, node)) = idle.pop_front() else { return };
        let mut result = Ok(());
        if node == to.0 || client.rng.u8(..4) == 0 {
            result = session.flush(client, to, true).await;
            if result.is_ok() {
                session.add_batches(client);
                result = session.flush(client, to, false).await;
            }
        }
        if !result.as_ref().is_err_and(is_fatal) {
            idle.push_back((session, node));
        }
        if result.is_err_and(|failure| !is_fatal(&failure)) {
            return;
        }
    }
}

/// Writes to one partition. It stays with a leader until that fails it, as Kafka's producer does. Now and then it falls idle,
/// also with batches still waiting, and a new producer takes over.
pub(super) async fn idempotent(mut client: Client, partition: Partition) {
    let (mut session, mut leader, mut last_leader) = (None, None, None);
    let mut idle: VecDeque<(Session, Node)> = VecDeque::new();
    loop {
        client.pause(160).await;
        let mut current = match session.take() {
            Some(current) => current,
            None => match new_producer(&mut client).await {
                // A leader accepts any first sequence (KIP-360), so this one soon wraps. After a refusal the next producer takes over.
                Ok(producer) if last_leader.is_some() && client.rng.u8(..4) == 0 => Session::new(
                    &partition,
                    Producer { sequence: i32::MAX - client.rng.i32(0..20), ..producer },
                    None,
                ),
                Ok(producer) => Session::new(&partition, producer, None),
                Err(failure) if failure.is_unsupported() => {
                    return client.leave_out("idempotent producers", &failure);
                }
                Err(_) => continue,
            },
        };
        let Some(to) = leader.take().or_else(|| partition.leader(&client)) else {
            session = Some(current);
            continue;
        };
        // A new leader must recognise what its predecessor acknowledged.
        let repeats = last_leader != Some(to) || client.rng.u8(..12) == 0;
        if !repeats || current.window.is_empty() {
            current.add_batches(&mut client);
        }
        let result = current.flush(&mut client, to, repeats).await;
        client.report(to.0, &format!("Produce to {partition}"), &result);
        let was_leader = last_leader == Some(to);
        if result.is_ok() {
            (leader, last_leader) = (Some(to), Some(to));
            if !was_leader {
                wake(&mut client, &mut idle, to).await;
            }
        }
        let may_probe = current.is_idle() && partition.policy == Policy::Nothing;
        session = match (result, client.rng.u8(..80)) {
            (Err(failure), _) if failure.is_unsupported() => {
                return client.leave_out("idempotent producers", &failure);
            }
            (Err(failure), _) if is_fatal(&failure) => None,
            (Ok(()), 0) => current.next_epoch(),
            // The leader still knows the old epoch's first batch, whose sequence the new epoch uses again.
            (Ok(()), 60..) if current.window.len() == 1 => current.next_epoch(),
            // The leader must keep refusing the old epoch, even if it has restored the new one from its log.
            (Ok(()), 40..) if !was_leader && current.fenced.is_some() && may_probe => {
                current.probe(&mut client, to).await.then_some(current)
            }
            (Ok(()), 1..=3) if may_probe => current.probe(&mut client, to).await.then_some(current),
            (Ok(()), 4)
            | (
                Err(
                    Failure::NoResponse(_)
                    | Failure::Code(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::REQUEST_TIMED_OUT),
                ),
                ..30,
            ) if was_leader && current.is_known => {
                idle.truncate(IDLE_MAX - 1);
                idle.push_front((current, to.0));
                None
            }
            _ => Some(current),
        };
    }
}
