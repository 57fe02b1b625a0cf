//! Finds out which protocols for transactions and groups the brokers have.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_wire::messages::{
    AddPartitionsToTxnRequest, ConsumerGroupHeartbeatRequest, DescribeLogDirsRequest, EndTxnRequest,
    ProduceRequest, TxnOffsetCommitRequest,
};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::TRANSACTION_REPLICAS;
use super::client::{Client, Failure, TIMEOUT, check};
use super::topics::Partition;
use super::txn_producer::TxnProducer;
use crate::features::Features;
use crate::workload::{Nemesis, Stop};

/// The first version of AddPartitionsToTxn that verifies (KIP-890), and of TxnOffsetCommit that names a member (KIP-447).
const WITH_VERIFICATION: i16 = 4;
const WITH_MEMBERS: i16 = 3;

/// The first version of Produce in Kafka 1.0. Before that, a leader remembers only a producer's last batch (KAFKA-5494).
const WITH_FIVE_BATCHES: i16 = 4;

/// The version of Produce in Kafka 4.1.
const CURRENT_PRODUCE: i16 = 13;

/// The version of DescribeLogDirs in Kafka 4.3.
const LOG_DIRS_OF_4_3: i16 = 5;

/// How long brokers get to name a transaction coordinator. With Kafka's defaults, fewer than three never do.
const WAIT: Duration = Duration::from_secs(8);

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Support {
    pub(super) transactions: bool,
    /// Whether a leader refuses a write outside a transaction.
    pub(super) verification: bool,
    /// Whether `transaction.version` is 2 or more.
    pub(super) version_2: bool,
    pub(super) transactional_offsets: bool,
    pub(super) consumer_protocol: bool,
    /// Whether KIP-966 is switched on.
    pub(super) eligible_leaders: bool,
    /// Whether an idempotent producer may have five batches in flight.
    pub(super) remembers_five_batches: bool,
    /// Whether the brokers have the APIs of Kafka 4.1. Earlier releases differ in many error codes, and cannot upgrade `kraft.version`.
    pub(super) is_current: bool,
    /// Or a later release. Only an unrelated version tells of what has changed in it.
    pub(super) is_kafka_4_3: bool,
}

/// Notes what the workload must leave out.
pub(super) async fn find(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
    all: &[Partition],
) -> Result<Support, Stop> {
    let advertised = async || advertised(client).await.map_err(|failure| failure.to_string());
    let mut support = nemesis.until("the brokers' API versions", advertised).await?;
    let transactions = match (support.transactions, all.iter().any(Partition::is_output)) {
        (false, _) => Err(Failure::Unsupported("EndTxn")),
        (_, false) => Err(Failure::Unsent("their topic was refused".to_owned())),
        _ => try_transactions(client, nemesis).await?,
    };
    if let Err(failure) = transactions {
        client.leave_out("transactions", &failure);
        support = Support::default();
    }
    for (has, what, needs) in [
        (support.verification, "writes outside a transaction", "AddPartitionsToTxn v4"),
        (support.version_2, "an epoch for each transaction", "transaction.version 2"),
        (support.transactional_offsets, "offsets in transactions", "TxnOffsetCommit v3"),
    ] {
        if support.transactions && !has {
            client.leave_out(what, &Failure::Unsupported(needs));
        }
    }
    match try_consumer_protocol(client, &all[0]).await {
        Err(failure) if failure.is_unsupported() => client.leave_out("KIP-848 groups", &failure),
        _ => support.consumer_protocol = true,
    }
    let node = client.any_node();
    let version =
        async || client.version::<ProduceRequest>(node, i16::MAX).await.map_err(|it| it.to_string());
    let version = nemesis.until("the brokers' API versions", version).await?;
    support.remembers_five_batches = version >= WITH_FIVE_BATCHES;
    support.is_current = version >= CURRENT_PRODUCE;
    let version = async || {
        let found = client.version::<DescribeLogDirsRequest>(node, i16::MAX).await;
        has(found, LOG_DIRS_OF_4_3).map_err(|it| it.to_string())
    };
    support.is_kafka_4_3 = nemesis.until("the brokers' API versions", version).await?;
    Ok(support)
}

fn has(version: Result<i16, Failure>, needed: i16) -> Result<bool, Failure> {
    match version {
        Err(failure) if failure.is_unsupported() => Ok(false),
        version => version.map(|version| version >= needed),
    }
}

async fn advertised(client: &mut Client) -> Result<Support, Failure> {
    let node = client.any_node();
    if !has(client.version::<EndTxnRequest>(node, i16::MAX).await, 0)? {
        return Ok(Support::default());
    }
    let features = Features::of(&client.connect(node).await?).await?;
    Ok(Support {
        transactions: true,
        verification: has(
            client.version::<AddPartitionsToTxnRequest>(node, i16::MAX).await,
            WITH_VERIFICATION,
        )?,
        version_2: features.transaction_version >= Some(2),
        eligible_leaders: features.eligible_leaders == Some(true),
        transactional_offsets: has(
            client.version::<TxnOffsetCommitRequest>(node, i16::MAX).await,
            WITH_MEMBERS,
        )?,
        ..Support::default()
    })
}

/// The id that tries transactions out. In a new cluster it gets the first producer id.
pub(super) fn first_transactional_id(client: &Client) -> Str {
    format!("{}id-first", client.shared.context.prefix).as_str().into()
}

/// Brokers that were given a replication factor that they can meet may only be slow, so the clients keep trying.
async fn try_transactions(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
) -> Result<Result<(), Failure>, Stop> {
    let is_refusal = |failure: &Failure| {
        failure.is_unsupported() || failure.is(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    };
    let (mut producer, mut result) =
        (TxnProducer::with_id(first_transactional_id(client), false), Err(Failure::missing("producer id")));
    let is_decided = async || {
        result = producer.init(client, false).await;
        result.as_ref().err().is_none_or(is_refusal)
    };
    nemesis.wait_for(WAIT, is_decided).await?;
    let may_be_slow = client.shared.context.settings.contains_key(TRANSACTION_REPLICAS);
    Ok(result.or_else(|failure| if may_be_slow && !is_refusal(&failure) { Ok(()) } else { Err(failure) }))
}

/// Kafka advertises the API even while it is switched off. This heartbeat is from nobody, and changes nothing.
async fn try_consumer_protocol(client: &mut Client, partition: &Partition) -> Result<(), Failure> {
    let request = ConsumerGroupHeartbeatRequest {
        group_id: format!("{}absent", client.shared.context.prefix).as_str().into(),
        member_id: "stranger".into(),
        member_epoch: 1,
        ..Default::default()
    };
    let node = client.any_node();
    let response = client.ask(node, request, i16::MAX, TIMEOUT).await?;
    if partition.id == Uuid::default() {
        Err(Failure::Unsupported("topic ids"))
    } else {
        check(response.error_code)
    }
}
