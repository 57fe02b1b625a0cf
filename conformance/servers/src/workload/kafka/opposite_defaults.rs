//! Gives some clusters defaults for topics that would destroy or refuse their records, for as long as the faults last. Each topic
//! overrules them with settings of its own, which must win at every moment, also while a node starts or takes over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;

use super::admin::TOPIC;
use super::client::{Client, Failure, at_any_node};
use super::scripts::{BROKER, DELETE, SET};
use super::topic_settings::{NEVER, OF_CLUSTER, OF_TOPIC, alter, describe};
use super::topics::{ADMIN_TIMEOUT, UNCLEAN_ELECTION};
use super::view::INTERNAL_TOPICS;
use super::{Kafka, RETENTION_INTERVAL};
use crate::workload::{Nemesis, Stop};

const POLICY: &str = "cleanup.policy";
const CLUSTER: (i8, &str) = (BROKER, "");

/// A topic's setting, and the brokers' default that it overrules.
const OPPOSITES: [[(&str, &str); 2]; 8] = [
    [(UNCLEAN_ELECTION, "false"), (UNCLEAN_ELECTION, "true")],
    [(POLICY, "delete"), ("log.cleanup.policy", "compact,delete")],
    [("retention.ms", "-1"), ("log.retention.ms", "1")],
    [("retention.bytes", "-1"), ("log.retention.bytes", "1")],
    [("delete.retention.ms", "86400000"), ("log.cleaner.delete.retention.ms", "0")],
    [("message.timestamp.type", "CreateTime"), ("log.message.timestamp.type", "LogAppendTime")],
    [("message.timestamp.before.max.ms", NEVER), ("log.message.timestamp.before.max.ms", "0")],
    [("message.timestamp.after.max.ms", "3600000"), ("log.message.timestamp.after.max.ms", "0")],
];

/// What a topic with these settings of its own lacks. Only its policy keeps a compacted one from retention.
fn lacking(own: &BTreeMap<String, String>) -> Vec<(&'static str, &'static str)> {
    let is_compacted = own.get(POLICY).is_some_and(|policy| policy == "compact");
    let is_safe = |key: &str| own.contains_key(key) || is_compacted && key.starts_with("retention.");
    OPPOSITES.iter().map(|it| it[0]).filter(|it| !is_safe(it.0)).collect()
}

/// What a new topic needs beside these settings.
pub(super) fn for_new_topic(client: &Client, own: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let all = lacking(own).into_iter().filter(|_| client.shared.has_opposite_defaults.load(Relaxed));
    all.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn is_unclean_in_files(kafka: &Kafka) -> bool {
    kafka.shared.context.settings.contains_key(UNCLEAN_ELECTION)
}

/// Those that the nodes' files do not have.
fn defaults(kafka: &Kafka) -> Vec<(&'static str, &'static str)> {
    OPPOSITES.iter().map(|it| it[1]).filter(|it| !kafka.shared.context.settings.contains_key(it.0)).collect()
}

async fn protect(client: &mut Client, node: Node, topic: &str) -> Result<(), Failure> {
    let own =
        describe(client, node, TOPIC, topic).await?.into_iter().filter(|it| it.config_source == OF_TOPIC);
    let own = own.map(|it| (it.name.to_string(), it.value.unwrap_or_default().to_string()));
    match &lacking(&own.collect())[..] {
        [] => Ok(()),
        all => alter(client, node, (TOPIC, topic), SET, all).await,
    }
}

/// Repeats a request for a while, and returns its last result.
async fn try_to(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
    request: impl AsyncFn(&mut Client, Node) -> Result<(), Failure>,
) -> Result<Result<(), Failure>, Stop> {
    let mut result = Err(Failure::missing("response"));
    let is_decided = async || {
        result = at_any_node(client, &request).await;
        result.as_ref().err().is_none_or(Failure::is_unsupported)
    };
    nemesis.wait_for(ADMIN_TIMEOUT, is_decided).await?;
    Ok(result)
}

/// Comes before any client that creates topics.
pub(super) async fn begin(kafka: &mut Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    if !kafka.rng.bool() && !is_unclean_in_files(kafka) || kafka.shared.context.is_shared {
        return Ok(());
    }
    let Err(failure) = oppose(kafka, nemesis).await? else { return Ok(()) };
    kafka.client("admin").leave_out("defaults that each topic overrules", &failure);
    overrule_files(kafka, nemesis).await
}

async fn oppose(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Result<(), Failure>, Stop> {
    let (support, mut client) = (kafka.shared.support(), kafka.client("admin"));
    // Kafka starts with the defaults of its last snapshot, and keeps them if the cluster has none left. With KIP-966 it has one.
    if !support.is_current || !support.eligible_leaders {
        return Ok(Err(Failure::Unsupported("Produce v13 with eligible leader replicas")));
    }
    if !kafka.shared.context.settings.contains_key(RETENTION_INTERVAL) {
        return Ok(Err(Failure::Unsent(format!("the launch file does not pass {RETENTION_INTERVAL} on"))));
    }
    let topics = BTreeSet::from_iter(kafka.partitions.iter().map(|it| &*it.name).chain(INTERNAL_TOPICS));
    for topic in topics {
        let result =
            try_to(&mut client, nemesis, async |client, node| protect(client, node, topic).await).await?;
        if result.is_err() {
            return Ok(result);
        }
    }
    // It is sent once, since a copy that arrives after the end would do harm.
    let node = client.any_node();
    let result = alter(&mut client, node, CLUSTER, SET, &defaults(kafka)).await;
    kafka.shared.has_opposite_defaults.store(!result.as_ref().is_err_and(Failure::is_definite), Relaxed);
    Ok(result)
}

/// Forbids unclean elections for the cluster, if the nodes' files allow them.
async fn overrule_files(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    if !is_unclean_in_files(kafka) {
        return Ok(());
    }
    let mut client = kafka.client("admin");
    let forbid =
        async |client: &mut Client, node| alter(client, node, CLUSTER, SET, &OPPOSITES[0][..1]).await;
    let is_decided = async || match at_any_node(&mut client, &forbid).await {
        Err(failure) if !failure.is_unsupported() && !failure.is(ErrorCode::INVALID_CONFIG) => {
            Err(failure.to_string())
        }
        result => Ok(result),
    };
    let result = nemesis.until(&format!("a default for {UNCLEAN_ELECTION}"), is_decided).await?;
    result.map_err(|it| {
        Stop::Inconclusive(format!("the brokers take no default for {UNCLEAN_ELECTION} ({it})"))
    })
}

/// From then on, a topic needs no settings of its own.
pub(super) async fn end(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    if !kafka.shared.has_opposite_defaults.load(Relaxed) {
        return Ok(());
    }
    let (mut client, defaults) = (kafka.client("admin"), defaults(kafka));
    let remove = async |client: &mut Client, node| alter(client, node, CLUSTER, DELETE, &defaults).await;
    let remove = async || at_any_node(&mut client, &remove).await.map_err(|it| it.to_string());
    nemesis.until("the removal of the cluster's defaults", remove).await?;
    overrule_files(kafka, nemesis).await?;
    for node in kafka.shared.context.nodes() {
        let are_gone = async || {
            let all = describe(&mut client, node, CLUSTER.0, CLUSTER.1).await.map_err(|it| it.to_string())?;
            let left = all
                .iter()
                .find(|it| it.config_source == OF_CLUSTER && defaults.iter().any(|one| it.name == one.0));
            left.map_or(Ok(()), |it| Err(format!("it still has {}", it.name)))
        };
        nemesis.until(&format!("n{node} to drop the cluster's defaults"), are_gone).await?;
    }
    kafka.shared.has_opposite_defaults.store(false, Relaxed);
    Ok(())
}
