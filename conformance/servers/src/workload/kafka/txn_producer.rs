//! The requests of a transactional producer, in both versions of the protocol (KIP-98, KIP-890).
//!
//! In the older version, transactions share an epoch, so a late request or marker can end the wrong one on any broker.
//! Such a producer therefore takes a new epoch whenever something may still be on its way.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_conformance_history::kafka::{
    InitTransactions, Membership, Op, Producer, Record, Txn, TxnOffsetCommit,
};
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::add_partitions_to_txn::request::AddPartitionsToTxnTopic;
use highwater_wire::messages::txn_offset_commit::request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use highwater_wire::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest,
    TxnOffsetCommitRequest,
};
use highwater_wire::{ErrorCode, Str};
use tokio::time::Instant;

use super::client::{Client, Failure, Sendable, TIMEOUT, check, record};
use super::commits::{self, TRANSACTION_KEY, find_coordinator, loses_coordinator};
use super::producers::{Batch, InTransaction, produce};
use super::topics::Partition;
use crate::workload::recorder::lock;

/// A `transaction.timeout.ms` that outlasts a failover.
pub(super) const LONG_TIMEOUT_MS: i32 = 10_000;

/// The last versions of the older protocol: of Produce, of AddPartitionsToTxn, and of EndTxn and TxnOffsetCommit.
pub(super) const OLD_PRODUCE: i16 = 11;
const OLD_ADD: i16 = 3;
pub(super) const OLD_END: i16 = 4;

/// The first version of InitProducerId with which a producer bumps its own epoch (KIP-360), and the last stable one.
const INIT_WITH_EPOCH: i16 = 3;
pub(super) const INIT_STABLE: i16 = 5;

/// How long a request is retried.
const PATIENCE: Duration = Duration::from_secs(5);

/// A transaction that took longer to complete may have had a marker sent twice.
const COMPLETION: Duration = Duration::from_secs(1);

/// A clone that is used later sends late requests, or is a zombie.
#[derive(Debug, Clone, Default)]
pub(super) struct TxnProducer {
    transactional_id: Str,
    pub(super) is_version_2: bool,
    pub(super) timeout_ms: i32,
    coordinator: Option<Node>,
    pub(super) id: i64,
    pub(super) epoch: i16,
    /// Whether it must call [`Self::init`] before its next transaction.
    pub(super) needs_epoch: bool,
    /// Whether it sends each request once, and adds no partition first.
    is_late: bool,
    /// The next sequence number in each partition.
    sequences: BTreeMap<String, i32>,
    /// The current transaction's name in the history.
    pub(super) transaction: String,
    /// Its partitions and groups.
    pub(super) added: BTreeSet<String>,
    /// Its last acknowledged batch, and the node that took it.
    pub(super) last: Option<(Node, Batch)>,
    /// When the previous transaction was ended, until it is known to be complete.
    ended: Option<Instant>,
}

fn is_busy(failure: &Failure) -> bool {
    failure.is(ErrorCode::CONCURRENT_TRANSACTIONS) || failure.is(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
}

impl TxnProducer {
    /// Takes a new transactional id.
    pub(super) fn new(client: &mut Client, is_version_2: bool) -> Self {
        let name = client.unique();
        Self::with_id(format!("{}id-{name}", client.shared.context.prefix).as_str().into(), is_version_2)
    }

    pub(super) fn with_id(transactional_id: Str, is_version_2: bool) -> Self {
        Self {
            transactional_id,
            is_version_2,
            timeout_ms: LONG_TIMEOUT_MS,
            id: -1,
            needs_epoch: true,
            ..Self::default()
        }
    }

    pub(super) fn late(&self) -> Self {
        Self { is_late: true, ..self.clone() }
    }

    fn highest(&self, old: i16) -> i16 {
        if self.is_version_2 { i16::MAX } else { old }
    }

    /// Waits before a retry, if there is time for one.
    async fn backs_off(&self, client: &mut Client, since: Instant) -> bool {
        let retries = !self.is_late && since.elapsed() < PATIENCE;
        if retries {
            client.pause(20 + since.elapsed().as_millis().min(200) as u64).await;
        }
        retries
    }

    /// Sends a request until the node is not busy. `read` returns a response's error code, and fills the operation in.
    async fn ask<R: Sendable + Clone>(
        &self,
        client: &mut Client,
        node: Node,
        (request, highest): (R, i16),
        op: Option<Op>,
        read: fn(&R::Response, Option<&mut Op>) -> Option<i16>,
    ) -> Result<R::Response, Failure> {
        let since = Instant::now();
        loop {
            let pending = op.clone().map(|op| client.begin(node, op));
            let result = client.ask(node, request.clone(), highest, TIMEOUT).await.and_then(|response| {
                check(read(&response, None).ok_or_else(|| Failure::missing("partition"))?).map(|()| response)
            });
            pending
                .into_iter()
                .for_each(|pending| record(pending, &result, |op, response| _ = read(response, Some(op))));
            let Err(failure) = &result else { return result };
            client.report_failure(node, &format!("{:?} of {}", R::API_KEY, self.transactional_id), failure);
            if !is_busy(failure) || !self.backs_off(client, since).await {
                return result;
            }
        }
    }

    async fn coordinator(&mut self, client: &mut Client) -> Result<Node, Failure> {
        match self.coordinator {
            Some(node) => Ok(node),
            None => Ok(*self
                .coordinator
                .insert(find_coordinator(client, &self.transactional_id, TRANSACTION_KEY).await?)),
        }
    }

    async fn ask_coordinator<R: Sendable + Clone>(
        &mut self,
        client: &mut Client,
        request: (R, i16),
        op: Option<Op>,
        read: fn(&R::Response, Option<&mut Op>) -> Option<i16>,
    ) -> Result<R::Response, Failure> {
        let node = self.coordinator(client).await?;
        let result = self.ask(client, node, request, op, read).await;
        if result.as_ref().is_err_and(loses_coordinator) {
            self.coordinator = None;
        }
        self.note(&result);
        result
    }

    /// Takes note of a request that may still arrive.
    pub(super) fn note<T>(&mut self, result: &Result<T, Failure>) {
        self.needs_epoch |=
            !self.is_version_2 && result.as_ref().is_err_and(|failure| !failure.is_definite());
    }

    /// Goes on after the batches of a clone, if that has the same epoch.
    pub(super) fn skip_sequences_of(&mut self, clone: &Self) {
        if (clone.id, clone.epoch) == (self.id, self.epoch) {
            self.sequences.clone_from(&clone.sequences);
        }
    }

    fn take_epoch(&mut self, id: i64, epoch: i16) {
        if (id, epoch) != (self.id, self.epoch) {
            (self.id, self.epoch, self.sequences) = (id, epoch, BTreeMap::new());
        }
    }

    /// Starts as a new producer, or with `is_bump` names its current epoch. Either aborts an open transaction.
    pub(super) async fn init(&mut self, client: &mut Client, is_bump: bool) -> Result<(), Failure> {
        let node = self.coordinator(client).await?;
        let is_bump = is_bump
            && self.id >= 0
            && client
                .version::<InitProducerIdRequest>(node, INIT_STABLE)
                .await
                .is_ok_and(|it| it >= INIT_WITH_EPOCH);
        let (producer_id, producer_epoch) = if is_bump { (self.id, self.epoch) } else { (-1, -1) };
        let request = InitProducerIdRequest {
            transactional_id: Some(self.transactional_id.clone()),
            transaction_timeout_ms: self.timeout_ms,
            producer_id,
            producer_epoch,
            ..Default::default()
        };
        let mut op = InitTransactions::new(self.transactional_id.to_string());
        (op.timeout, op.current_epoch) =
            (Some(self.timeout_ms.unsigned_abs()), is_bump.then_some(self.epoch));
        let response = self.ask_coordinator(
            client,
            (request, INIT_STABLE),
            Some(Op::InitTransactions(op)),
            |response, op| {
                if let Some(Op::InitTransactions(op)) = op {
                    (op.producer_id, op.producer_epoch) =
                        (Some(response.producer_id), Some(response.producer_epoch));
                }
                Some(response.error_code)
            },
        );
        let response = response.await?;
        self.take_epoch(response.producer_id, response.producer_epoch);
        lock(&client.shared.transactional_ids).insert(self.id, self.transactional_id.clone());
        (self.needs_epoch, self.ended) = (false, None);
        Ok(())
    }

    fn operation(&self) -> Txn {
        let mut op = Txn::new(self.transaction.clone());
        (op.producer_id, op.producer_epoch) = (Some(self.id), Some(self.epoch));
        op
    }

    pub(super) fn begin(&mut self, client: &mut Client) {
        (self.transaction, self.added, self.last) = (client.unique().to_uppercase(), BTreeSet::new(), None);
        client
            .shared
            .context
            .recorder
            .begin(&client.name, self.coordinator, Op::BeginTxn(self.operation()))
            .ok(|_| {});
    }

    /// Whether the producer itself must add this partition or group now.
    fn must_add(&mut self, name: String) -> bool {
        !self.is_late && self.added.insert(name) && !self.is_version_2
    }

    /// Something was added, so the previous transaction is complete.
    fn check_completion(&mut self) -> Result<(), Failure> {
        match self.ended.take() {
            Some(ended) if ended.elapsed() > COMPLETION => {
                Err(Failure::Unsent("a marker may be late".to_owned()))
            }
            _ => Ok(()),
        }
    }

    pub(super) async fn add_partition(
        &mut self,
        client: &mut Client,
        name: Str,
        index: i32,
    ) -> Result<(), Failure> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.transactional_id.clone(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name, partitions: vec![index] }],
            ..Default::default()
        };
        self.ask_coordinator(client, (request, OLD_ADD), None, |response, _| {
            Some(
                response
                    .results_by_topic_v3_and_below
                    .first()?
                    .results_by_partition
                    .first()?
                    .partition_error_code,
            )
        })
        .await?;
        self.check_completion()
    }

    pub(super) async fn add_group(&mut self, client: &mut Client, group_id: Str) -> Result<(), Failure> {
        let (transactional_id, producer_id, producer_epoch) =
            (self.transactional_id.clone(), self.id, self.epoch);
        let request = AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id };
        self.ask_coordinator(client, (request, i16::MAX), None, |response, _| Some(response.error_code))
            .await?;
        self.check_completion()
    }

    /// After a failure here or in [`Self::commit_offset`], the transaction must not be committed.
    pub(super) async fn write(
        &mut self,
        client: &mut Client,
        partition: &Partition,
        records: Vec<Record>,
    ) -> Result<(), Failure> {
        if self.must_add(partition.to_string()) {
            self.add_partition(client, partition.name.clone(), partition.index).await?;
        }
        let sequence = self.sequences.get(&partition.to_string()).copied().unwrap_or(0);
        let (next, since) = (sequence + records.len() as i32, Instant::now());
        let mut batch = Batch::new(partition, records, None);
        batch.producer = Some(Producer { id: self.id, epoch: self.epoch, sequence });
        batch.transaction = Some(InTransaction {
            name: self.transaction.clone(),
            transactional_id: self.transactional_id.clone(),
            highest: self.highest(OLD_PRODUCE),
        });
        loop {
            let result = async {
                let (node, leader_epoch) = partition.known_leader(client)?;
                batch.leader_epoch = leader_epoch;
                let result = produce(client, node, batch.clone()).await.map(|()| node);
                result.inspect_err(|failure| {
                    client.report_failure(node, &format!("a transaction's Produce to {partition}"), failure)
                })
            }
            .await;
            self.note(&result);
            let failure = match result {
                Ok(node) => {
                    self.sequences.insert(partition.to_string(), next);
                    self.last = Some((node, batch));
                    return Ok(());
                }
                Err(failure) => failure,
            };
            let is_refused = matches!(failure, Failure::Code(code) if code != ErrorCode::NOT_ENOUGH_REPLICAS)
                && failure.is_definite();
            if is_refused && !is_busy(&failure) || !self.backs_off(client, since).await {
                return Err(failure);
            }
        }
    }

    /// Commits an offset at the group's coordinator. `consumed` has the offsets of the records whose output is in the transaction.
    pub(super) async fn commit_offset(
        &mut self,
        client: &mut Client,
        node: Node,
        from: &Membership,
        (partition, offset): (&Partition, i64),
        consumed: Vec<i64>,
    ) -> Result<(), Failure> {
        let (transactional_id, group_id) = (self.transactional_id.clone(), Str::from(from.group.as_str()));
        let (producer_id, producer_epoch) = (self.id, self.epoch);
        if self.must_add(from.group.clone()) {
            self.add_group(client, group_id.clone()).await?;
        }
        let commit = commits::unique_commit(client, from, partition, offset);
        let partitions = vec![TxnOffsetCommitRequestPartition {
            partition_index: partition.index,
            committed_offset: offset,
            committed_metadata: Some(commit.metadata.as_str().into()),
            ..Default::default()
        }];
        let request = TxnOffsetCommitRequest {
            transactional_id,
            group_id,
            producer_id,
            producer_epoch,
            generation_id: from.generation.unwrap_or(-1),
            member_id: from.member.as_str().into(),
            group_instance_id: from.instance.as_deref().map(Str::from),
            topics: vec![TxnOffsetCommitRequestTopic { name: partition.name.clone(), partitions }],
        };
        let mut op = TxnOffsetCommit::new(self.transaction.clone(), commit);
        op.consumed = consumed;
        self.ask(
            client,
            node,
            (request, self.highest(OLD_END)),
            Some(Op::TxnOffsetCommit(op)),
            |response, _| Some(response.topics.first()?.partitions.first()?.error_code),
        )
        .await
        .map(drop)
    }

    /// Commits or aborts, also at the next coordinator.
    pub(super) async fn end(&mut self, client: &mut Client, committed: bool) -> Result<(), Failure> {
        let since = *self.ended.insert(Instant::now());
        loop {
            let request = EndTxnRequest {
                transactional_id: self.transactional_id.clone(),
                producer_id: self.id,
                producer_epoch: self.epoch,
                committed,
            };
            let op = if committed { Op::CommitTxn } else { Op::AbortTxn }(self.operation());
            match self
                .ask_coordinator(client, (request, self.highest(OLD_END)), Some(op), |response, _| {
                    Some(response.error_code)
                })
                .await
            {
                Ok(response) => {
                    if response.producer_id >= 0 {
                        self.take_epoch(response.producer_id, response.producer_epoch);
                    }
                    return Ok(());
                }
                Err(failure) if !loses_coordinator(&failure) || !self.backs_off(client, since).await => {
                    return Err(failure);
                }
                Err(_) => {}
            }
        }
    }
}
