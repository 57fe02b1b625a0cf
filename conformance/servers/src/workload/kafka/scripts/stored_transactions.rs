//! Scripts about the records in `__transaction_state`, which Kafka's tools and other brokers read.

use highwater_conformance_history::kafka::LATEST;
use highwater_wire::ErrorCode;
use highwater_wire::frame::Frame;
use highwater_wire::messages::describe_transactions::response::TransactionState;

use super::connections::interrupted;
use super::internal_logs::InternalLog;
use super::raw_connection::send;
use super::script::{LONG_MS, Script, is_temporary, needs};
use super::topics::{DELETE, SET};
use super::transactions::Producer;
use crate::records::Decoded;
use crate::workload::kafka::client::Failure;
use crate::workload::kafka::view::TRANSACTIONS_TOPIC;
use crate::workload::scripts::{Step, is_current, same, sleep_ms};

/// A state's name, and its number in the log.
type State = (&'static str, u8);

const EMPTY: State = ("Empty", 0);
const ONGOING: State = ("Ongoing", 1);
const COMMIT: State = ("CompleteCommit", 4);
const ABORT: State = ("CompleteAbort", 5);

/// The tag, size and value of `ClientTransactionVersion` 2.
const VERSION_2: [u8; 4] = [2, 2, 0, 2];

/// A batch of this size holds the long id with a script's topic, but not with the long topic.
const BATCH_BYTES: usize = 4000;
const LONG_ID: usize = 3700;
const LONG_TOPIC: usize = 200;

/// A transactional id's records in `__transaction_state`.
struct Log {
    records: InternalLog,
    key: Vec<u8>,
    /// The value and the leader epoch of the id's last record.
    value: Vec<u8>,
    epoch: i32,
    /// The update time of the last record that was compared.
    updated_ms: i64,
}

impl Log {
    async fn open(of: &mut Script) -> Step<Self> {
        of.transaction_coordinator().await?;
        let records = InternalLog::open_at_end(of, TRANSACTIONS_TOPIC).await?;
        let key = [&[0, 0][..], &(of.name.len() as u16).to_be_bytes()[..], &of.name.as_bytes()[..]].concat();
        Ok(Self { records, key, value: Vec::new(), epoch: -1, updated_ms: 0 })
    }

    async fn catch_up(&mut self) -> Step {
        let keep = |record: Decoded<'_>| {
            if record.key == Some(&self.key[..]) {
                (self.value, self.epoch) = (record.value.unwrap_or_default().to_vec(), record.epoch);
            }
        };
        self.records.read_on(keep).await
    }

    /// The last record must be new, and say what the coordinator describes.
    async fn has(&mut self, of: &mut Script, (name, number): State, is_version_2: bool) -> Step {
        let described = of.await_state(name).await?;
        self.catch_up().await?;
        needs(!self.value.is_empty(), "Kafka's records in __transaction_state")?;
        let expected = fields_before_times(&described, number);
        let (fields, rest) = self.value.split_at(expected.len().min(self.value.len()));
        same(&format!("the stored fields of {name}"), fields, &expected[..])?;
        let [updated_ms, start_ms] = [0, 1].map(|place| i64::from_be_bytes(rest.as_chunks().0[place]));
        let tagged = &rest[2 * size_of::<i64>()..];
        same(
            &format!(
                "the stored start of {name}, whether its update time is new, and whether it has version 2"
            ),
            (
                start_ms,
                updated_ms > self.updated_ms,
                tagged.windows(VERSION_2.len()).any(|it| it == VERSION_2),
            ),
            (described.transaction_start_time_ms, true, is_version_2),
        )?;
        is_current("the stored update time of a transaction", updated_ms)?;
        self.updated_ms = updated_ms;
        sleep_ms(5).await;
        Ok(())
    }
}

/// The start of a `TransactionLogValue` 1. Each length must be below 127.
fn fields_before_times(it: &TransactionState, state: u8) -> Vec<u8> {
    let compact = |length: usize| (length + 1) as u8;
    let mut bytes = vec![0, 1];
    bytes.extend(it.producer_id.to_be_bytes());
    bytes.extend(it.producer_epoch.to_be_bytes());
    bytes.extend(it.transaction_timeout_ms.to_be_bytes());
    bytes.extend([state, if state == EMPTY.1 { 0 } else { compact(it.topics.len()) }]);
    for topic in &it.topics {
        bytes.push(compact(topic.topic.len()));
        bytes.extend(topic.topic.as_bytes());
        bytes.push(compact(topic.partitions.len()));
        bytes.extend(topic.partitions.iter().flat_map(|index| index.to_be_bytes()));
        bytes.push(0);
    }
    bytes
}

/// Each change is stored with its time and its client's version. A retry stores nothing.
pub(super) async fn stored_transactions(s: &mut Script) -> Step {
    s.needs_transactions()?;
    s.attempt.rely_on_leader();
    s.create_group(1).await?;
    let mut log = Log::open(s).await?;
    let mut producer = Producer::newest(s).await?;
    log.has(s, EMPTY, false).await?;
    for (adds_in_2, ends_in_2, result) in [(true, true, COMMIT), (false, true, ABORT), (true, false, COMMIT)]
    {
        producer.is_version_2 = adds_in_2;
        producer.write(s, "a").await?;
        log.has(s, ONGOING, adds_in_2).await?;
        let before = log.value.clone();
        s.ok("a partition that it has", producer.add(s)).await?;
        log.catch_up().await?;
        same("whether adding a partition again changes the stored transaction", log.value != before, false)?;
        producer.is_version_2 = ends_in_2;
        producer.end(s, result == COMMIT).await?;
        log.has(s, result, ends_in_2).await?;
        let epoch = s.producer_state(producer.id).await?.map(|it| it.coordinator_epoch);
        same("whether a marker has its coordinator's leader epoch", epoch == Some(log.epoch), true)?;
    }
    s.ok("a group", producer.add_group(s)).await?;
    log.has(s, ONGOING, false).await?;
    producer.end(s, false).await
}

/// A change whose record exceeds `max.message.bytes` is refused for good, and the transaction goes on without it.
/// This needs a single broker, on which no other script has a long id.
pub(super) async fn oversized_transaction(s: &mut Script) -> Step {
    s.needs_transactions()?;
    let (mut log, key) = (s.internal_topic(TRANSACTIONS_TOPIC), "max.message.bytes");
    s.transaction_coordinator().await?;
    log.ok("the transaction log", log.alter(SET, key, &BATCH_BYTES.to_string())).await?;
    let result = exceed_limit(s).await;
    result.and(log.ok("the transaction log", log.alter(DELETE, key, "")).await)
}

async fn exceed_limit(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let [own, topic, oversized] = &mut [LONG_ID, LONG_TOPIC, BATCH_BYTES].map(|bytes| {
        let suffix = "x".repeat(bytes - s.name.len() - 1);
        s.other(&suffix)
    });
    topic.create_partitions(1).await?;
    let (step, code) = ("a record above max.message.bytes", ErrorCode::UNKNOWN_SERVER_ERROR);
    oversized.until(step, oversized.init(LONG_MS, (-1, -1)), code).await?;
    let mut producer = Producer::new(own, false, LONG_MS).await?;
    let mut both = producer.add(own);
    both.v3_and_below_topics.extend(producer.add(topic).v3_and_below_topics);
    for (state, _) in [EMPTY, ONGOING] {
        let before = own.await_state(state).await?.topics;
        own.gets(step, both.clone(), code).await?;
        same("the topics after a record that was too large", own.await_state(state).await?.topics, before)?;
        producer.write(own, "a").await?;
    }
    producer.end(own, true).await?;
    own.await_state(COMMIT.0).await?;
    same("the end of a topic that could not be added", topic.offset(LATEST).await?, 0)?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "a a")?;
    exceed_limit_together(s).await
}

/// Records that each fit are not refused for good because their requests came together.
async fn exceed_limit_together(s: &mut Script) -> Step {
    // Several of these share a partition of the log.
    let mut all = Vec::from_iter((0..7).map(|it| s.other(&format!("{it}{}", "x".repeat(BATCH_BYTES / 2)))));
    let mut frames = Vec::new();
    for own in &mut all {
        Producer::new(own, false, LONG_MS).await?;
        let frame = Frame::request(&own.init(LONG_MS, (-1, -1)), 1, 0, None).expect("a valid request");
        frames.extend(frame.to_bytes());
    }
    s.attempt.note_wait("the responses to pipelined requests with long ids".to_owned())?;
    let mut stream = send(s, &[&frames[..]]).await?;
    for _ in &all {
        // The correlation id and the throttle time come first.
        let code = stream.receive(5).await.get(4).copied().map(ErrorCode);
        let code = code.ok_or_else(|| interrupted(s, Failure::NoResponse("it was closed".to_owned())))?;
        let fatal = (code.is_error() && !is_temporary(code)).then_some(code);
        same("a fatal error for a record that fits max.message.bytes", fatal, None)?;
    }
    for own in &mut all {
        Producer::new(own, false, LONG_MS).await?;
    }
    Ok(())
}
