//! `CreateTopics`, `CreatePartitions`, `DeleteTopics`.

use std::collections::HashMap;

use highwater_core::NodeId;
use highwater_core::Uuid;
use highwater_core::controller::{
    ControllerError, ControllerResponse, MorePartitions, NewTopic, TopicReference,
};
use highwater_wire::ErrorCode;
use highwater_wire::messages::create_partitions::request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use highwater_wire::messages::create_partitions::response::CreatePartitionsTopicResult;
use highwater_wire::messages::create_topics::request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use highwater_wire::messages::create_topics::response::CreatableTopicResult;
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::delete_topics::response::DeletableTopicResult;
use highwater_wire::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteTopicsRequest, DeleteTopicsResponse,
};

use super::{codes, ids, nodes, outcome, rejection, unanswered};

// ---- CreateTopics ----

/// The request to create these.
pub(crate) fn create_topics(
    topics: &[NewTopic],
    validate_only: bool,
    timeout_ms: i32,
) -> CreateTopicsRequest {
    let assignment = |(index, replicas): (i32, &Vec<NodeId>)| CreatableReplicaAssignment {
        partition_index: index,
        broker_ids: ids(replicas),
    };
    let config = |(name, value): &(String, String)| CreatableTopicConfig {
        name: name.as_str().into(),
        value: Some(value.as_str().into()),
    };
    let topic = |topic: &NewTopic| CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        assignments: (0..).zip(&topic.assignments).map(assignment).collect(),
        configs: topic.configs.iter().map(config).collect(),
    };
    CreateTopicsRequest { topics: topics.iter().map(topic).collect(), timeout_ms, validate_only }
}

/// Parses a topic to create.
///
/// # Errors
/// If it cannot be sent to a controller: its partitions are not numbered from 0, or a setting has no value.
pub(crate) fn new_topic(topic: &CreatableTopic) -> Result<NewTopic, ControllerError> {
    let mut by_index: Vec<_> =
        topic.assignments.iter().map(|each| (each.partition_index, nodes(&each.broker_ids))).collect();
    by_index.sort_by_key(|(index, _)| *index);
    if let Some((wanted, (found, _))) = (0..).zip(&by_index).find(|(wanted, (index, _))| wanted != index) {
        let message = format!(
            "the partitions of an assignment must count from 0 without a gap: found {found}, expected {wanted}"
        );
        return Err(ControllerError { code: ControllerError::INVALID_REPLICA_ASSIGNMENT, message });
    }
    let config = |config: &CreatableTopicConfig| match &config.value {
        Some(value) => Ok((config.name.to_string(), value.to_string())),
        None => Err(ControllerError {
            code: ControllerError::INVALID_CONFIG,
            message: format!("{} has no value; omit it to use the default", config.name),
        }),
    };
    Ok(NewTopic {
        name: topic.name.to_string(),
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: by_index.into_iter().map(|(_, replicas)| replicas).collect(),
        configs: topic.configs.iter().map(config).collect::<Result<_, _>>()?,
    })
}

/// Parses the response for these topics.
pub(crate) fn topics_created(requested: &[NewTopic], response: CreateTopicsResponse) -> ControllerResponse {
    let mut answers: HashMap<_, _> =
        response.topics.into_iter().map(|topic| (topic.name.clone(), topic)).collect();
    let created = requested.iter().map(|topic| match answers.remove(topic.name.as_str()) {
        Some(answer) => outcome(answer.error_code, answer.error_message).map(|()| answer.topic_id),
        None => Err(unanswered()),
    });
    ControllerResponse::CreateTopics(Ok(created.collect()))
}

/// Builds the response for one topic.
pub(crate) fn created(name: &str, result: Result<Uuid, ControllerError>) -> CreatableTopicResult {
    let topic_id = result.as_ref().map_or(Uuid::ZERO, |id| *id);
    let (error_code, error_message) = codes(result);
    CreatableTopicResult { name: name.into(), topic_id, error_code, error_message, ..Default::default() }
}

// ---- CreatePartitions ----

/// The request to add these.
pub(crate) fn create_partitions(
    topics: &[MorePartitions],
    validate_only: bool,
    timeout_ms: i32,
) -> CreatePartitionsRequest {
    let assignment = |replicas: &Vec<NodeId>| CreatePartitionsAssignment { broker_ids: ids(replicas) };
    let topic = |topic: &MorePartitions| CreatePartitionsTopic {
        name: topic.name.as_str().into(),
        count: topic.count,
        assignments: match topic.assignments.as_slice() {
            [] => None,
            assignments => Some(assignments.iter().map(assignment).collect()),
        },
    };
    CreatePartitionsRequest { topics: topics.iter().map(topic).collect(), timeout_ms, validate_only }
}

/// Parses the partitions to add to a topic.
pub(crate) fn more_partitions(topic: &CreatePartitionsTopic) -> MorePartitions {
    let assignments = topic.assignments.iter().flatten();
    MorePartitions {
        name: topic.name.to_string(),
        count: topic.count,
        assignments: assignments.map(|assignment| nodes(&assignment.broker_ids)).collect(),
    }
}

/// Parses the response for these topics.
pub(crate) fn partitions_created(
    requested: &[MorePartitions],
    response: CreatePartitionsResponse,
) -> ControllerResponse {
    let mut answers: HashMap<_, _> =
        response.results.into_iter().map(|topic| (topic.name.clone(), topic)).collect();
    let created = requested.iter().map(|topic| match answers.remove(topic.name.as_str()) {
        Some(answer) => outcome(answer.error_code, answer.error_message),
        None => Err(unanswered()),
    });
    ControllerResponse::CreatePartitions(Ok(created.collect()))
}

/// Builds the response for one topic.
pub(crate) fn added(name: &str, result: Result<(), ControllerError>) -> CreatePartitionsTopicResult {
    let (error_code, error_message) = codes(result);
    CreatePartitionsTopicResult { name: name.into(), error_code, error_message }
}

// ---- DeleteTopics ----

/// The request to delete these.
pub(crate) fn delete_topics(topics: &[TopicReference], timeout_ms: i32) -> DeleteTopicsRequest {
    let topic = |topic: &TopicReference| match topic {
        TopicReference::Name(name) => {
            DeleteTopicState { name: Some(name.as_str().into()), topic_id: Uuid::ZERO }
        }
        TopicReference::Id(id) => DeleteTopicState { name: None, topic_id: *id },
    };
    DeleteTopicsRequest { topics: topics.iter().map(topic).collect(), topic_names: Vec::new(), timeout_ms }
}

/// Parses a topic to delete from a version 6 request.
///
/// # Errors
/// If it has neither a name nor an id, or both.
pub(crate) fn topic_reference(topic: &DeleteTopicState) -> Result<TopicReference, ControllerError> {
    let refused = |message| Err(rejection(ErrorCode::INVALID_REQUEST, message));
    match (&topic.name, topic.topic_id) {
        (Some(name), Uuid::ZERO) => Ok(TopicReference::Name(name.to_string())),
        (None, Uuid::ZERO) => refused("neither a topic name nor a topic id is given"),
        (None, id) => Ok(TopicReference::Id(id)),
        (Some(_), _) => refused("both a topic name and a topic id are given; give only one"),
    }
}

/// Parses the response for these topics.
pub(crate) fn topics_deleted(
    requested: &[TopicReference],
    response: &DeleteTopicsResponse,
) -> ControllerResponse {
    // A response may add the name of a topic requested by id, and vice versa.
    let find = |requested: &TopicReference| {
        response.responses.iter().find(|answer| match requested {
            TopicReference::Name(name) => answer.name.as_deref() == Some(name.as_str()),
            TopicReference::Id(id) => answer.topic_id == *id,
        })
    };
    let deleted = requested.iter().map(|requested| match find(requested) {
        Some(answer) => outcome(answer.error_code, answer.error_message.clone()),
        None => Err(unanswered()),
    });
    ControllerResponse::DeleteTopics(Ok(deleted.collect()))
}

/// Builds the response for one topic, with its name and id where known.
pub(crate) fn deleted(
    name: Option<&str>,
    id: Uuid,
    result: Result<(), ControllerError>,
) -> DeletableTopicResult {
    let (error_code, error_message) = codes(result);
    let name = name.map(Into::into);
    DeletableTopicResult { name, topic_id: id, error_code, error_message }
}
