//! Scripts about transactions, in both versions of the protocol.

use std::collections::BTreeMap;

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_core::batch::BatchBuilder;
use highwater_wire::messages::add_partitions_to_txn::request::AddPartitionsToTxnTopic;
use highwater_wire::messages::describe_transactions::response::TransactionState;
use highwater_wire::messages::txn_offset_commit::request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use highwater_wire::messages::write_txn_markers::request::{WritableTxnMarker, WritableTxnMarkerTopic};
use highwater_wire::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    InitProducerIdRequest, ListOffsetsRequest, ListTransactionsRequest, ProduceRequest,
    TxnOffsetCommitRequest, WriteTxnMarkersRequest,
};
use highwater_wire::{ErrorCode, Str};

use super::groups::SHORT_MS;
use super::records::batch_from;
use super::script::{HOUR_MS, LONG_MS, Script, needs, same_code};
use crate::client::now;
use crate::workload::kafka::TRANSACTION_REPLICAS;
use crate::workload::kafka::commits::TRANSACTION_KEY;
use crate::workload::kafka::txn_producer::{OLD_END, OLD_PRODUCE};
use crate::workload::scripts::{Stage, Step, eventually, is_current, same, sleep_ms, sorted};

pub(super) const OPPOSITE: &str = "the opposite decision";

#[derive(Clone, Default)]
pub(super) struct Producer {
    pub(super) id: i64,
    pub(super) epoch: i16,
    pub(super) is_version_2: bool,
    /// The next sequence number in each partition.
    pub(super) sequences: BTreeMap<i32, i32>,
    /// How old its records are.
    pub(super) age_ms: i64,
}

impl Producer {
    pub(super) async fn newest(s: &mut Script) -> Step<Self> {
        Self::new(s, true, LONG_MS).await
    }

    pub(super) async fn new(s: &mut Script, is_version_2: bool, timeout_ms: i32) -> Step<Self> {
        s.needs_transactions()?;
        let given = s.ok("a new producer", s.init(timeout_ms, (-1, -1))).await?;
        Ok(Self { id: given.producer_id, epoch: given.producer_epoch, is_version_2, ..Self::default() })
    }

    pub(super) fn add(&self, s: &Script) -> AddPartitionsToTxnRequest {
        AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: s.name.clone(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: s.partition.name.clone(),
                partitions: vec![s.partition.index],
            }],
            ..Default::default()
        }
    }

    /// Adds the group that is named after the topic.
    pub(super) fn add_group(&self, s: &Script) -> AddOffsetsToTxnRequest {
        AddOffsetsToTxnRequest {
            transactional_id: s.name.clone(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: s.partition.name.clone(),
        }
    }

    /// Sends its next batch, which must get this error code.
    pub(super) async fn produce(&self, s: &mut Script, step: &str, key: &str, code: ErrorCode) -> Step<i64> {
        let request = self.next_write(s, key);
        Ok(s.gets(step, request, code).await?.base_offset)
    }

    pub(super) fn next_batch(&self, s: &Script) -> BatchBuilder {
        let sequence = self.sequences.get(&s.partition.index).copied().unwrap_or(0);
        BatchBuilder::default().producer(self.id, self.epoch, sequence).transactional()
    }

    pub(super) fn next_write(&self, s: &mut Script, key: &str) -> ProduceRequest {
        self.write_of(s, batch_from(self.next_batch(s), key, &[now() - self.age_ms]))
    }

    /// Also sets the version of the script's next request.
    pub(super) fn write_of(&self, s: &mut Script, batch: Vec<u8>) -> ProduceRequest {
        s.version = (!self.is_version_2).then_some(OLD_PRODUCE);
        ProduceRequest { transactional_id: Some(s.name.clone()), ..s.produce(batch) }
    }

    /// Also sets the version of the script's next request.
    pub(super) fn decision(&self, s: &mut Script, committed: bool) -> EndTxnRequest {
        s.version = (!self.is_version_2).then_some(OLD_END);
        EndTxnRequest {
            transactional_id: s.name.clone(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        }
    }

    pub(super) async fn write(&mut self, s: &mut Script, key: &str) -> Step<i64> {
        if !self.is_version_2 {
            s.ok("a partition", self.add(s)).await?;
        }
        let offset = self.produce(s, "a transaction", key, ErrorCode::NONE).await?;
        *self.sequences.entry(s.partition.index).or_default() += 1;
        Ok(offset)
    }

    /// Sends an EndTxn that must get this error code. Returns the next epoch.
    pub(super) async fn try_end(
        &self,
        s: &mut Script,
        step: &str,
        committed: bool,
        code: ErrorCode,
    ) -> Step<i16> {
        let request = self.decision(s, committed);
        let (found, response) = s.ask(step, request, code).await?;
        // With KAFKA-20785 fixed, a commit after the abort is fenced.
        if !(step == OPPOSITE && self.is_version_2 && committed && found == ErrorCode::PRODUCER_FENCED) {
            same_code(highwater_wire::ApiKey::EndTxn, step, found, code)?;
        }
        Ok(if self.is_version_2 { response.producer_epoch } else { self.epoch })
    }

    pub(super) async fn end(&mut self, s: &mut Script, is_commit: bool) -> Step {
        let epoch = self.try_end(s, "a transaction", is_commit, ErrorCode::NONE).await?;
        if self.is_version_2 {
            self.epoch = self.epoch.wrapping_add(1);
            self.sequences.clear();
        }
        same("the epoch after EndTxn", epoch, self.epoch)
    }

    pub(super) fn commit(&self, s: &Script, committed_offset: i64) -> TxnOffsetCommitRequest {
        let partitions = vec![TxnOffsetCommitRequestPartition {
            partition_index: s.partition.index,
            committed_offset,
            committed_leader_epoch: 7,
            committed_metadata: Some("t".into()),
        }];
        TxnOffsetCommitRequest {
            transactional_id: s.name.clone(),
            group_id: s.partition.name.clone(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic { name: s.partition.name.clone(), partitions }],
            ..Default::default()
        }
    }
}

impl Script {
    pub(super) fn needs_transactions(&self) -> Step {
        needs(self.client.shared.support().version_2, "transaction.version 2")?;
        self.needs_setting(TRANSACTION_REPLICAS)
    }

    pub(super) async fn transaction_coordinator(&mut self) -> Step<Node> {
        self.coordinator(TRANSACTION_KEY).await
    }

    pub(super) fn abort_marker(
        &self,
        (producer_id, producer_epoch): (i64, i16),
        coordinator_epoch: i32,
    ) -> WriteTxnMarkersRequest {
        let partition_indexes = vec![self.partition.index];
        let topics = vec![WritableTxnMarkerTopic { name: self.partition.name.clone(), partition_indexes }];
        let marker = WritableTxnMarker {
            producer_id,
            producer_epoch,
            coordinator_epoch,
            topics,
            ..Default::default()
        };
        WriteTxnMarkersRequest { markers: vec![marker] }
    }

    pub(super) fn init(
        &self,
        transaction_timeout_ms: i32,
        (producer_id, producer_epoch): (i64, i16),
    ) -> InitProducerIdRequest {
        let transactional_id = Some(self.name.clone());
        InitProducerIdRequest {
            transactional_id,
            transaction_timeout_ms,
            producer_id,
            producer_epoch,
            ..Default::default()
        }
    }

    pub(super) async fn committed_offset(&mut self, timestamp: i64) -> Step<i64> {
        Ok(self
            .ok("read_committed", ListOffsetsRequest { isolation_level: 1, ..self.look_up(timestamp, -1) })
            .await?
            .offset)
    }

    /// Waits until the partition has no open transaction.
    pub(super) async fn await_stable(&mut self) -> Step {
        eventually!(
            self,
            "the last stable offset",
            self.committed_offset(LATEST).await?,
            self.offset(LATEST).await?
        );
        Ok(())
    }

    pub(super) async fn await_state(&mut self, state: &'static str) -> Step<TransactionState> {
        let mut found;
        let request = DescribeTransactionsRequest { transactional_ids: vec![self.name.clone()] };
        eventually!(
            self,
            "the transaction's state",
            {
                found = self.ok("a transactional id", request.clone()).await?;
                &*found.transaction_state
            },
            state
        );
        found.topics.iter_mut().for_each(|topic| topic.partitions.sort_unstable());
        Ok(found)
    }
}

pub(super) async fn version_1(s: &mut Script) -> Step {
    transactions(s, false).await
}

pub(super) async fn version_2(s: &mut Script) -> Step {
    transactions(s, true).await
}

/// One transaction commits, one aborts, and one is open during the restart.
async fn transactions(s: &mut Script, is_version_2: bool) -> Step {
    let mut producer = Producer::new(s, is_version_2, LONG_MS).await?;
    s.create_partitions(2).await?;
    producer.try_end(s, "no transaction", true, ErrorCode::INVALID_TXN_STATE).await?;
    if is_version_2 {
        producer.end(s, false).await?;
    }
    for (key, is_commit, state) in [("a", true, "CompleteCommit"), ("aborted", false, "CompleteAbort")] {
        let retry = producer.clone();
        same(
            "a retry's offset",
            producer.write(s, key).await?,
            retry.produce(s, "a retry", key, ErrorCode::NONE).await?,
        )?;
        let late = producer.clone();
        producer.end(s, is_commit).await?;
        same("the partitions of a complete transaction", s.await_state(state).await?.topics.len(), 0)?;
        same(
            "the epoch after a retry",
            late.try_end(s, "a retry", is_commit, ErrorCode::NONE).await?,
            producer.epoch,
        )?;
        late.try_end(s, OPPOSITE, !is_commit, ErrorCode::INVALID_TXN_STATE).await?;
        let code =
            if is_version_2 { ErrorCode::INVALID_PRODUCER_EPOCH } else { ErrorCode::TRANSACTION_ABORTABLE };
        late.produce(s, "a write after the end", "late", code).await?;
    }
    let first = producer.write(s, "b").await?;
    let began = s.await_state("Ongoing").await?.transaction_start_time_ms;
    is_current("the start time of a transaction", began)?;
    sleep_ms(5).await;
    s.partition.index = 2;
    s.gets("an unknown partition", producer.add(s), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.partition.index = 1;
    if !is_version_2 {
        producer
            .produce(s, "a partition that was not added", "late", ErrorCode::TRANSACTION_ABORTABLE)
            .await?;
    }
    producer.write(s, "other").await?;
    s.partition.index = 0;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        let it = s.await_state("Ongoing").await?;
        let found =
            (it.producer_id, it.producer_epoch, it.transaction_timeout_ms, it.transaction_start_time_ms);
        same(
            "the transaction's producer, epoch, timeout and start",
            found,
            (producer.id, producer.epoch, LONG_MS, began),
        )?;
        same(
            "the transaction's partitions",
            sorted(it.topics.into_iter().flat_map(|it| it.partitions)),
            vec![0, 1],
        )?;
        producer.write(s, "c").await?;
        same("the last stable offset", s.committed_offset(LATEST).await?, first)?;
        same("the committed keys", s.keys(true).await?.as_str(), "a")?;
        let stranger = Producer { id: producer.id ^ (1 << 40), ..producer.clone() };
        stranger.try_end(s, "another producer id", true, ErrorCode::INVALID_PRODUCER_ID_MAPPING).await?;
        s.gets("another producer id", stranger.add(s), ErrorCode::INVALID_PRODUCER_ID_MAPPING).await?;
        Producer { epoch: 1000, ..producer.clone() }
            .try_end(s, "a later epoch", true, ErrorCode::PRODUCER_FENCED)
            .await?;
        let sequence = producer.sequences[&0];
        let plain = batch_from(
            BatchBuilder::default().producer(producer.id, producer.epoch, sequence),
            "plain",
            &[now()],
        );
        s.gets("a batch outside the open transaction", s.produce(plain), ErrorCode::INVALID_TXN_STATE)
            .await?;
    }
    let id = producer.id;
    for (state, id, duration_filter, is_listed) in [
        ("Ongoing", id, -1, true),
        ("Empty", id, -1, false),
        ("Ongoing", -2, -1, false),
        ("Ongoing", id, HOUR_MS, false),
    ] {
        let request = ListTransactionsRequest {
            state_filters: vec![state.into()],
            producer_id_filters: vec![id],
            duration_filter,
            transactional_id_pattern: None,
        };
        let all = s.ok("filters", request).await?.transaction_states;
        same(
            "whether the transaction is listed",
            all.iter().any(|it| it.transactional_id == s.name),
            is_listed,
        )?;
    }
    producer.end(s, true).await?;
    for (index, keys) in [(0, "a b c c"), (1, "other")] {
        s.partition.index = index;
        s.await_stable().await?;
        same("the keys after the last commit", s.keys(true).await?.as_str(), keys)?;
    }
    Ok(())
}

/// A producer bumps its own epoch (KIP-360), and its successor fences it. So does a later coordinator fence an earlier one.
pub(super) async fn producer_epochs(s: &mut Script) -> Step {
    let mut old = Producer::new(s, false, LONG_MS - 1).await?;
    s.create(&[]).await?;
    for timeout_ms in [0, i32::MAX - 1] {
        s.gets("an invalid timeout", s.init(timeout_ms, (-1, -1)), ErrorCode::INVALID_TRANSACTION_TIMEOUT)
            .await?;
    }
    for _ in 0..2 {
        let given = s.ok("a bump", s.init(LONG_MS, (old.id, old.epoch))).await?;
        same(
            "the epoch after a bump or its retry",
            (given.producer_id, given.producer_epoch),
            (old.id, old.epoch.wrapping_add(1)),
        )?;
    }
    old.epoch = old.epoch.wrapping_add(1);
    same("the new timeout", s.await_state("Empty").await?.transaction_timeout_ms, LONG_MS)?;
    s.gets(
        "another producer id",
        s.init(LONG_MS, (old.id ^ (1 << 40), old.epoch)),
        ErrorCode::PRODUCER_FENCED,
    )
    .await?;
    old.write(s, "aborted").await?;
    let mut new = Producer::new(s, false, LONG_MS).await?;
    same(
        "the successor's id, and whether its epoch is later",
        (new.id, new.epoch > old.epoch),
        (old.id, true),
    )?;

    let (id, same_partition) = (s.producer_id().await?, s.fork());
    let marker = |epoch, coordinator_epoch| same_partition.abort_marker((id, epoch), coordinator_epoch);
    s.ok("a marker", marker(3, 5)).await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        old.produce(s, "a fenced producer", "late", ErrorCode::INVALID_PRODUCER_EPOCH).await?;
        old.try_end(s, "a fenced producer", true, ErrorCode::PRODUCER_FENCED).await?;
        s.gets("a fenced producer", old.add(s), ErrorCode::PRODUCER_FENCED).await?;
        s.gets("a fenced producer", s.init(LONG_MS, (old.id, old.epoch)), ErrorCode::PRODUCER_FENCED).await?;
        s.version = Some(1);
        s.gets("a fenced producer in version 1", old.add(s), ErrorCode::INVALID_PRODUCER_EPOCH).await?;
        s.gets("an earlier coordinator", marker(3, 4), ErrorCode::TRANSACTION_COORDINATOR_FENCED).await?;
        s.gets("an earlier producer", marker(2, 5), ErrorCode::INVALID_PRODUCER_EPOCH).await?;
        s.ok("a repeated marker", marker(3, 5)).await?;
    }
    new.write(s, "a").await?;
    new.end(s, true).await?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "a")
}

/// Transactions overlap, and span segments. A consumer may start anywhere, and DeleteRecords may pass an open one's start.
pub(super) async fn interleaving(s: &mut Script) -> Step {
    let mut long = Producer::newest(s).await?;
    s.create_segmented(&[]).await?;
    let mut other = s.other("second");
    let (mut short, mut committed) = (Producer::new(&mut other, false, LONG_MS).await?, Vec::new());
    for (key, is_commit) in [("a", true), ("x", false), ("b", true), ("y", false)] {
        long.write(s, "z").await?;
        let offset = short.write(&mut other, key).await?;
        committed.extend(is_commit.then_some((offset, key)));
        short.end(&mut other, is_commit).await?;
    }
    same("the last stable offset", s.committed_offset(LATEST).await?, 0)?;
    same("a time within an open transaction", s.committed_offset(0).await?, -1)?;
    let open = short.write(&mut other, "open").await?;
    long.end(s, false).await?;
    short.write(&mut other, "open").await?;
    long.write(s, "c").await?;
    long.end(s, true).await?;
    s.await_state("CompleteCommit").await?;
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.await_stage(stage).await?;
        eventually!(s, "the last stable offset", s.committed_offset(LATEST).await?, open);
        for (from, bytes) in [(0, 1), (0, 1 << 20), (3, 1 << 20), (6, 1 << 20), (open.saturating_add(1), 1)] {
            let expected: Vec<_> = committed.iter().filter(|it| it.0 >= from).map(|it| it.1).collect();
            same("the committed keys", s.keys_from(from, bytes, true).await?, expected.join(" "))?;
        }
    }
    let start = open.saturating_add(1);
    s.ok("an open transaction's first record", s.delete_records(start)).await?;
    same("the last stable offset at the log start", s.committed_offset(LATEST).await?, start)?;
    same("the same in a fetch", s.read("the log start", s.fetch(start)).await?.last_stable_offset, start)?;
    short.end(&mut other, false).await?;
    s.await_stable().await?;
    same("the committed keys that are left", s.keys_from(start, 1, true).await?.as_str(), "c")
}

/// The timeout runs from a transaction's start, and the abort fences its producer.
pub(super) async fn transaction_timeout(s: &mut Script) -> Step {
    let mut producer = Producer::new(s, false, SHORT_MS.into()).await?;
    s.create_partitions(1).await?;
    s.offset(LATEST).await?;
    s.await_stage(Stage::Quiet).await?;
    for _ in 0..3 {
        s.attempt.set_deadline(SHORT_MS.into());
        producer.write(s, "a").await?;
        sleep_ms(u64::from(SHORT_MS) * 2 / 5).await;
        producer.end(s, true).await?;
    }
    s.attempt.set_deadline(SHORT_MS.into());
    producer.write(s, "aborted").await?;
    s.attempt.end_deadline();
    s.await_state("CompleteAbort").await?;
    producer.produce(s, "a transaction that timed out", "late", ErrorCode::INVALID_PRODUCER_EPOCH).await?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "a a a")?;

    producer = Producer::new(s, false, SHORT_MS.into()).await?;
    s.await_stage(Stage::NodeLost).await?;
    s.ok("a partition", producer.add(s)).await?;
    s.await_stage(Stage::Restarted).await?;
    s.await_state("CompleteAbort").await.map(drop)
}

/// Transactions end just after the leader of one of their partitions was lost.
pub(super) async fn retried_markers(s: &mut Script) -> Step {
    let brokers = s.broker_ids();
    let replicas = |first| brokers.iter().cycle().skip(first).take(brokers.len().min(3)).copied().collect();
    s.create_as(s.assigned_topic((0..brokers.len()).map(replicas).collect())).await?;
    let (mut other, indexes) = (s.other("b"), 0..brokers.len() as i32);
    let (mut first, mut second) =
        (Producer::newest(s).await?, Producer::new(&mut other, false, LONG_MS).await?);
    for index in indexes.clone() {
        (s.partition.index, other.partition.index) = (index, index);
        first.write(s, "a").await?;
        second.write(&mut other, "aborted").await?;
    }
    tokio::try_join!(s.await_stage(Stage::NodeLost), other.await_stage(Stage::NodeLost))?;
    tokio::try_join!(first.end(s, true), second.end(&mut other, false))?;
    for index in indexes {
        s.partition.index = index;
        s.await_stable().await?;
        same("the committed keys", s.keys(true).await?.as_str(), "a")?;
    }
    Ok(())
}

/// A transaction ends while one of its partitions has no leader and another is deleted, and then its coordinator restarts.
/// It has no records, because Kafka 4.3.1 drops the marker of a partition without a leader (specs/verdicts/workloads.md).
async fn resume_markers(s: &mut Script, is_commit: bool) -> Step {
    let (mut producer, brokers) = (Producer::new(s, false, LONG_MS).await?, s.broker_ids());
    let mut deleted = s.other("deleted");
    deleted.create_partitions(1).await?;
    s.partition = deleted.partition.clone();
    s.ok("a partition", producer.add(s)).await?;
    deleted.ok("a topic in a transaction", deleted.delete_topic()).await?;
    s.create_on(&brokers).await?;
    for index in 0..brokers.len() as i32 {
        s.partition.index = index;
        s.ok("a partition", producer.add(s)).await?;
    }
    s.await_stage(Stage::NodeLost).await?;
    producer.end(s, is_commit).await?;
    s.await_stage(Stage::Restarted).await?;
    s.await_state(if is_commit { "CompleteCommit" } else { "CompleteAbort" }).await.map(drop)
}

pub(super) async fn resumed_markers(s: &mut Script) -> Step {
    resume_markers(s, true).await
}

pub(super) async fn resumed_abort(s: &mut Script) -> Step {
    resume_markers(s, false).await
}

/// Requests for an unknown id, at the wrong node, and with a partition that does not exist.
pub(super) async fn invalid_transactions(s: &mut Script) -> Step {
    let mut producer = Producer::new(s, false, LONG_MS).await?;
    s.create_partitions(1).await?;
    let mut unknown = s.other("unknown");
    let (step, unmapped) = ("an unknown id", ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    unknown.gets(step, producer.add(&unknown), unmapped).await?;
    producer.try_end(&mut unknown, step, false, unmapped).await?;
    let describe = DescribeTransactionsRequest { transactional_ids: vec![unknown.name.clone()] };
    unknown.gets(step, describe, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND).await?;
    let empty = InitProducerIdRequest { transactional_id: Some(Str::default()), ..s.init(LONG_MS, (-1, -1)) };
    s.gets("an empty id", empty, ErrorCode::INVALID_REQUEST).await?;
    for half in [(producer.id, -1), (-1, 0)] {
        s.gets("an id or an epoch alone", s.init(LONG_MS, half), ErrorCode::INVALID_REQUEST).await?;
    }
    let mut both = producer.add(s);
    both.v3_and_below_topics[0].partitions.push(1);
    let results = s.whole("an unknown partition", both).await?.results_by_topic_v3_and_below;
    let results = results.iter().flat_map(|topic| &topic.results_by_partition);
    same(
        "the results for a partition and an unknown one",
        sorted(results.map(|it| (it.partition_index, it.partition_error_code))),
        vec![(0, ErrorCode::OPERATION_NOT_ATTEMPTED.0), (1, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0)],
    )?;
    s.await_state("Empty").await?;
    producer.write(s, "a").await?;
    let coordinator = s.transaction_coordinator().await?;
    for node in s.client.shared.context.nodes() {
        if node != coordinator {
            let (step, code) = ("another coordinator's id", ErrorCode::NOT_COORDINATOR);
            s.node = Some(node);
            s.gets(step, s.init(LONG_MS, (-1, -1)), code).await?;
            s.node = Some(node);
            producer.try_end(s, step, false, code).await?;
        }
    }
    s.partition.index = 1;
    s.gets("an unknown partition", producer.commit(s, 1), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
    s.partition.index = 0;
    producer.end(s, true).await?;
    s.await_stable().await?;
    same("the committed keys", s.keys(true).await?.as_str(), "a")
}
