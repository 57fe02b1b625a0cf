//! Automatic topic creation.
//!
//! The broker waits briefly for the new topics, so that most clients need not retry. (Kafka's broker responds
//! at once that the topic is unknown.)

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_core::Uuid;
use highwater_core::controller::{
    ControllerError, ControllerRequest, ControllerResponse, METADATA_TOPIC, NewTopic,
};
use highwater_wire::{ErrorCode, Str};

use super::{Call, Handled, cluster, controller};
use crate::config::ServerConfig;
use crate::runtime::OFFSETS_TOPIC;

/// How long to wait for new topics.
const CREATION_WAIT: Duration = Duration::from_secs(1);

/// Creates the topics that do not exist, and waits briefly for this broker to see them. Returns those that
/// cannot be created.
pub(super) async fn create_missing(call: Call<'_>, names: &BTreeSet<Str>) -> Handled<Vec<(Str, ErrorCode)>> {
    let context = call.context;
    let asked: Vec<&Str> = names.iter().collect();
    let ids = context.state.topics.ids(&context.node, &asked).await?;
    let missing = asked
        .into_iter()
        .zip(ids)
        .filter(|(name, id)| *id == Uuid::ZERO && cluster::is_valid_name(name) && **name != METADATA_TOPIC);
    let topics: Vec<NewTopic> = missing.map(|(name, _)| automatic(&context.config, name)).collect();
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let deadline = tokio::time::Instant::now() + CREATION_WAIT;
    let request = ControllerRequest::CreateTopics { topics: topics.clone(), validate_only: false };
    let ControllerResponse::CreateTopics(Ok(results)) = controller::ask(call, request, deadline).await?
    else {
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
fn automatic(config: &ServerConfig, name: &str) -> NewTopic {
    let (partitions, replication_factor, configs) = match name {
        OFFSETS_TOPIC => offsets_topic(config),
        _ => (-1, -1, Vec::new()),
    };
    NewTopic { name: name.to_owned(), partitions, replication_factor, assignments: Vec::new(), configs }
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
