//! Ends a cluster of one node with what no other client could bear: a retention of one minute for offsets, and a
//! `transaction.version` below 2. What is to expire then is written before the faults, so nobody waits for it.

use std::sync::OnceLock;
use std::time::Duration;

use highwater_conformance_history::kafka::{Membership, Op};
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use highwater_wire::messages::join_group::request::JoinGroupRequestProtocol;
use highwater_wire::messages::{
    AddOffsetsToTxnRequest, InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest,
};
use highwater_wire::{ErrorCode, Str};
use tokio::time::Instant;

use super::admin::{SAFE_DOWNGRADE, update_feature};
use super::client::{Client, Failure, TIMEOUT, check};
use super::commits::commit;
use super::reconfiguration::JOINS_AT_ONCE;
use super::scripts::{LAST_SCRIPTS, LONG_MS, TOPICS};
use super::topics::Partition;
use super::{EXPIRY_INTERVAL, Kafka};
use crate::application::{PROTOCOL_TYPE, consumer_protocol};
use crate::features::api_versions;
use crate::workload::scripts::run_apart;
use crate::workload::{Completed, Nemesis, Reason, Stop, Workload};

pub(super) const TRANSACTION_VERSION: &str = "transaction.version";

pub(super) const RETENTION: Duration = Duration::from_secs(60);
pub(super) const OFFSET_RETENTION: (&str, &str) = ("offsets.retention.minutes", "1");

const SETTINGS: [(&str, &str); 2] = [OFFSET_RETENTION, (EXPIRY_INTERVAL, "100")];

/// The last version of LeaveGroup with one member.
const LEAVES_ALONE: i16 = 2;

/// The groups, by what happens to them after their commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// Its only member leaves at once.
    Abandoned,
    /// It never has a member, and commits one of its offsets again.
    Standalone,
    /// A classic member joins and leaves just before the restart.
    Left,
    /// A classic member joins before the restart, and leaves after it.
    Classic,
    /// A member with KIP-848 joins before the restart.
    Consumer,
}

pub(super) const FATES: [Fate; 5] =
    [Fate::Abandoned, Fate::Standalone, Fate::Left, Fate::Classic, Fate::Consumer];

/// What was written before the faults.
#[derive(Debug)]
pub(super) struct Aged {
    pub(super) written: Instant,
    /// Each group has offsets for these. They are of two topics, and members subscribe to the first.
    pub(super) partitions: [Partition; 2],
    pub(super) producer_id: i64,
    /// That of an even older transactional id, which is used again before the other expires.
    pub(super) busy_producer_id: i64,
    /// That of another older one, whose transaction stays open. It has no records.
    pub(super) open_producer_id: i64,
    /// Set once all groups await the restart. They cannot be prepared twice.
    pub(super) is_prepared: OnceLock<()>,
    /// Set once the transactional id has expired.
    pub(super) is_forgotten: OnceLock<()>,
}

pub(super) fn group(client: &Client, fate: Fate) -> Str {
    format!("{}aged-{fate:?}", client.shared.context.prefix).to_lowercase().into()
}

pub(super) fn transactional_id(client: &Client) -> Str {
    format!("{}aged", client.shared.context.prefix).into()
}

pub(super) fn busy_transactional_id(client: &Client) -> Str {
    format!("{}aged-busy", client.shared.context.prefix).into()
}

pub(super) fn open_transactional_id(client: &Client) -> Str {
    format!("{}aged-open", client.shared.context.prefix).into()
}

fn is_possible(kafka: &Kafka) -> Completed {
    let (context, support) = (&kafka.shared.context, kafka.shared.support());
    if context.nodes().len() > 1 {
        Err(Reason::needs("a cluster with one node"))
    } else if !support.is_current || !support.version_2 {
        Err("it needs the APIs of Kafka 4.1 and transaction.version 2".into())
    } else if !context.settings.contains_key(EXPIRY_INTERVAL) {
        Err(format!("the launch file does not pass {EXPIRY_INTERVAL} on").into())
    } else {
        Ok(())
    }
}

pub(super) async fn begin(kafka: &Kafka) {
    if is_possible(kafka).is_ok() {
        let mut client = kafka.client("setup");
        match write(&mut client, &kafka.partitions).await {
            Ok(aged) => _ = kafka.shared.aged.get_or_init(|| aged),
            Err(failure) => client.leave_out("offsets and a transactional id that are to expire", &failure),
        }
    }
}

async fn write(client: &mut Client, all: &[Partition]) -> Result<Aged, Failure> {
    let (node, partitions) = (client.any_node(), [all[0].clone(), all[all.len() - 1].clone()]);
    for fate in FATES {
        let from = Membership { group: group(client, fate).to_string(), ..Membership::default() };
        for partition in partitions.chunks(1) {
            commit(client, node, &from, partition).await?;
        }
    }
    let (group_id, metadata) = (group(client, Fate::Abandoned), consumer_protocol(&[&all[0].name], None));
    let request = JoinGroupRequest {
        group_id: group_id.clone(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: PROTOCOL_TYPE,
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata }],
        ..Default::default()
    };
    let joined = client.ask(node, request, JOINS_AT_ONCE, 2 * TIMEOUT).await?;
    check(joined.error_code)?;
    let request = LeaveGroupRequest { group_id, member_id: joined.member_id, members: Vec::new() };
    check(client.ask(node, request, LEAVES_ALONE, TIMEOUT).await?.error_code)?;
    let open_producer_id = init(client, node, open_transactional_id(client)).await?;
    let request = AddOffsetsToTxnRequest {
        transactional_id: open_transactional_id(client),
        producer_id: open_producer_id,
        producer_epoch: 0,
        group_id: group(client, Fate::Abandoned),
    };
    check(client.ask(node, request, i16::MAX, TIMEOUT).await?.error_code)?;
    let busy_producer_id = init(client, node, busy_transactional_id(client)).await?;
    let producer_id = init(client, node, transactional_id(client)).await?;
    Ok(Aged {
        written: Instant::now(),
        partitions,
        producer_id,
        busy_producer_id,
        open_producer_id,
        is_prepared: OnceLock::new(),
        is_forgotten: OnceLock::new(),
    })
}

async fn init(client: &mut Client, node: Node, id: Str) -> Result<i64, Failure> {
    let request = InitProducerIdRequest {
        transactional_id: Some(id),
        transaction_timeout_ms: LONG_MS,
        ..Default::default()
    };
    let given = client.ask(node, request, i16::MAX, TIMEOUT).await?;
    check(given.error_code).map(|()| given.producer_id)
}

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let completed = match is_possible(kafka) {
        Ok(()) if !nemesis.can(Capability::Processes) => Err("nodes cannot be killed".into()),
        Ok(()) => play(kafka, nemesis).await?,
        impossible => impossible,
    };
    kafka.shared.context.statuses.record_sequence("last-settings", completed.err());
    Ok(())
}

async fn play(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    kafka.await_health(nemesis).await?;
    let (mut client, node) = (kafka.client("admin"), nemesis.all()[0]);
    let level = client.rng.i16(0..2);
    let mut downgrade = async || {
        let request = update_feature(TRANSACTION_VERSION, level, SAFE_DOWNGRADE);
        check(client.ask(node, request, i16::MAX, TIMEOUT).await?.error_code)?;
        let all = client.ask(node, api_versions(), i16::MAX, TIMEOUT).await?.finalized_features;
        Ok::<_, Failure>(
            all.iter().find(|it| it.name == TRANSACTION_VERSION).map_or(0, |it| it.max_version_level),
        )
    };
    let is_decided = async || match downgrade().await {
        Ok(found) if found == level => Ok(Ok(())),
        Ok(found) => Err(format!("ApiVersions still has level {found}")),
        Err(failure)
            if failure.is_unsupported() || failure == Failure::Code(ErrorCode::INVALID_UPDATE_VERSION) =>
        {
            Ok(Err(format!("{TRANSACTION_VERSION} cannot be lowered: {failure}").into()))
        }
        Err(failure) => Err(failure.to_string()),
    };
    let completed = nemesis.require(TOPICS, &format!("{TRANSACTION_VERSION} {level}"), is_decided).await?;
    if completed.is_ok() {
        kafka.shared.context.later_settings.set(&SETTINGS);
        run_apart(LAST_SCRIPTS, kafka, nemesis).await?;
    }
    Ok(completed)
}
