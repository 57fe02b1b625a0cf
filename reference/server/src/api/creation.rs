//! Automatic topic creation.
//!
//! The broker waits briefly for the new topics, so that most clients need not retry. (Kafka's broker responds
//! at once that the topic is unknown.)

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use highwater_core::Uuid;
use highwater_core::controller::{
    ControllerError, ControllerRequest, ControllerResponse, METADATA_TOPIC, NewTopic, TRANSACTION_STATE_TOPIC,
};
use highwater_wire::{ApiKey, ErrorCode, Str};

use super::{Call, Handled, cluster, controller};
use crate::config::{Place, ServerConfig, Setting, table};
use crate::runtime::OFFSETS_TOPIC;

/// How long to wait for new topics.
const CREATION_WAIT: Duration = Duration::from_secs(1);

/// Creates the topics that do not exist, and waits briefly for this broker to see them. Returns those that
/// cannot be created.
pub(super) async fn create_missing(call: Call<'_>, names: &BTreeSet<Str>) -> Handled<Vec<(Str, ErrorCode)>> {
    let context = call.context;
    let requested: Vec<&Str> = names.iter().collect();
    let ids = context.state.topics.ids(&context.node, &requested).await?;
    let missing = requested
        .into_iter()
        .zip(ids)
        .filter(|(name, id)| *id == Uuid::ZERO && cluster::is_valid_name(name) && **name != METADATA_TOPIC);
    let mut topics: Vec<NewTopic> = missing.map(|(name, _)| automatic(&context.config, name)).collect();
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    if let Some(topic) = topics.iter_mut().find(|topic| topic.name == TRANSACTION_STATE_TOPIC) {
        fit_small_cluster(
            topic,
            &context.config,
            context.node.look(|node| node.image().brokers().len()).await?,
        );
    }
    let deadline = tokio::time::Instant::now() + CREATION_WAIT;
    let request = ControllerRequest::CreateTopics { topics: topics.clone(), validate_only: false };
    let response = match call.header.api {
        // A coordinator's topic is the broker's business, whichever client needs it first.
        ApiKey::FindCoordinator => controller::ask_as_broker(&context.node, request, deadline).await?,
        _ => controller::ask(call, request, deadline).await?,
    };
    let ControllerResponse::CreateTopics(Ok(results)) = response else {
        // Whatever the reason, the client will retry.
        return Ok(Vec::new());
    };
    let (mut created, mut refused) = (Vec::new(), Vec::new());
    for (topic, result) in topics.into_iter().zip(results) {
        match result {
            Ok(_) => created.push(topic.name),
            Err(error) if error.code == ControllerError::TOPIC_ALREADY_EXISTS => created.push(topic.name),
            Err(error) if ErrorCode(error.code).is_retriable() => {}
            Err(error) => refused.push((Str::from(topic.name), ErrorCode(error.code))),
        }
    }
    controller::until(context, deadline, move |node| {
        created.iter().all(|name| node.image().topic_id(name).is_some())
    })
    .await?;
    Ok(refused)
}

/// The definition of an automatically created topic.
///
/// The partition count and the replication factor are this broker's where its file sets them, and otherwise
/// the controller's. On ZooKeeper they are always this broker's.
fn automatic(config: &ServerConfig, name: &str) -> NewTopic {
    let own = |key: &str| {
        let setting = setting(config, key)?;
        setting.value.filter(|_| setting.place != Place::Unset || config.zookeeper.is_some())
    };
    let (partitions, replication_factor, configs) = match name {
        OFFSETS_TOPIC => offsets_topic(config),
        TRANSACTION_STATE_TOPIC => state_topic(
            config,
            "transaction.state.log",
            [
                ("cleanup.policy", "compact"),
                ("compression.type", "uncompressed"),
                ("unclean.leader.election.enable", "false"),
            ],
        ),
        "__share_group_state" => state_topic(
            config,
            "share.coordinator.state.topic",
            [("cleanup.policy", "delete"), ("compression.type", "producer"), ("retention.ms", "-1")],
        ),
        _ => (or_default(own("num.partitions")), or_default(own("default.replication.factor")), Vec::new()),
    };
    NewTopic { name: name.to_owned(), partitions, replication_factor, assignments: Vec::new(), configs }
}

/// Where there are too few brokers for the default of `transaction.state.log.replication.factor`, a lower
/// `offsets.topic.replication.factor` shows that the cluster is meant to be small. Kafka has no coordinator then.
fn fit_small_cluster(topic: &mut NewTopic, config: &ServerConfig, brokers: usize) {
    let is_default = |key| setting(config, key).is_some_and(|setting| setting.place == Place::Unset);
    let (wanted, of_offsets) = (topic.replication_factor, config.groups.topic_replication_factor);
    let is_small = of_offsets < wanted && brokers < usize::from(wanted.unsigned_abs());
    if is_small && is_default("transaction.state.log.replication.factor") {
        topic.replication_factor = of_offsets;
        if is_default("transaction.state.log.min.isr") {
            topic.configs.retain(|(key, _)| key != "min.insync.replicas");
        }
    }
}

fn setting<'a>(config: &'a ServerConfig, key: &str) -> Option<Setting<'a>> {
    table::find(key).map(|key| config.setting(key))
}

/// A count from the configuration, or -1 for the controller's default.
fn or_default<T: FromStr + From<i8>>(value: Option<&str>) -> T {
    value.and_then(|value| value.trim().parse().ok()).unwrap_or(T::from(-1))
}

/// The same as [`offsets_topic`] for the coordinator whose settings begin with `prefix`. Only Kafka has a share
/// coordinator, but a Kafka broker in the same cluster relies on its topic.
fn state_topic(
    config: &ServerConfig,
    prefix: &str,
    fixed: [(&str, &str); 3],
) -> (i32, i16, Vec<(String, String)>) {
    let value = |suffix: &str| setting(config, &format!("{prefix}.{suffix}"))?.value;
    let chosen = [("min.insync.replicas", "min.isr"), ("segment.bytes", "segment.bytes")];
    let chosen = chosen.into_iter().filter_map(|(key, suffix)| Some((key, value(suffix)?)));
    let configs = chosen.chain(fixed).map(|(key, value)| (key.to_owned(), value.trim().to_owned()));
    (or_default(value("num.partitions")), or_default(value("replication.factor")), configs.collect())
}

/// The partition count, replication factor and settings of the offsets topic.
fn offsets_topic(config: &ServerConfig) -> (i32, i16, Vec<(String, String)>) {
    let groups = &config.groups;
    let configs = [
        ("cleanup.policy", "compact".to_owned()),
        ("compression.type", "producer".to_owned()),
        ("segment.bytes", groups.topic_segment_bytes.to_string()),
    ];
    let configs = configs.map(|(key, value)| (key.to_owned(), value)).into();
    (groups.topic_partitions, groups.topic_replication_factor, configs)
}
