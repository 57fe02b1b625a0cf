//! CreateTopics (KIP-4, KIP-195, KIP-464, KIP-525).

use std::collections::BTreeMap;

use highwater_core::collect::CollectTree;
use highwater_core::controller::{ControllerError, ControllerRequest, ControllerResponse, NewTopic};
use highwater_wire::ErrorCode;
use highwater_wire::acl::{AclOperation, ResourceType};
use highwater_wire::messages::create_topics::response::CreatableTopicResult;
use highwater_wire::messages::{CreateTopicsRequest, CreateTopicsResponse};

use super::{Call, Context, Handled, controller, describe_configs};
use crate::authorizer::denial;
use crate::translate::topics;

/// The first version whose response describes the created topics.
const DESCRIBED_SINCE: i16 = 5;

/// Answers once the controller has decided.
pub(super) async fn respond(call: Call<'_>, request: CreateTopicsRequest) -> Handled<CreateTopicsResponse> {
    let deadline = controller::deadline(request.timeout_ms);
    let validate_only = request.validate_only;
    let bound = controller::check_parts(request.topics.len());
    let once = controller::named_once(request.topics.iter().map(|topic| &topic.name));
    let read: Vec<Result<NewTopic, ControllerError>> = request
        .topics
        .iter()
        .map(|topic| {
            bound
                .clone()
                .and(once(&&topic.name))
                .and_then(|()| call.access.topic(&topic.name).map_err(denial))
                .and_then(|()| topics::new_topic(topic))
        })
        .map(|topic| topic.map(last_of_each_config))
        .collect();
    let create = |topics| ControllerRequest::CreateTopics { topics, validate_only };
    let results = controller::decide(call, &read, deadline, create, |response| match response {
        ControllerResponse::CreateTopics(results) => results,
        _ => Ok(Vec::new()),
    });
    let mut answers = Vec::with_capacity(read.len());
    for ((topic, read), result) in request.topics.iter().zip(&read).zip(results.await?) {
        let is_created = result.is_ok();
        let mut answer = topics::created(&topic.name, result);
        if is_created
            && call.header.version >= DESCRIBED_SINCE
            && let Ok(topic) = read
        {
            if call.access.allows(AclOperation::DescribeConfigs, ResourceType::Topic, &topic.name) {
                describe(call.context, topic, &mut answer).await?;
            } else {
                answer.topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;
            }
        }
        answers.push(answer);
    }
    Ok(CreateTopicsResponse { topics: answers, ..Default::default() })
}

/// If a setting is given twice, the last value wins, as in Kafka.
fn last_of_each_config(topic: NewTopic) -> NewTopic {
    let configs: BTreeMap<String, String> = topic.configs.into_iter().collect_tree();
    NewTopic { configs: configs.into_iter().collect(), ..topic }
}

/// Describes the topic that was, or would be, created.
async fn describe(context: &Context, topic: &NewTopic, answer: &mut CreatableTopicResult) -> Handled<()> {
    let (partitions, factor) = match topic.assignments.as_slice() {
        [] => (topic.partitions, topic.replication_factor),
        [first, ..] => (topic.assignments.len() as i32, first.len() as i16),
    };
    let requested = topic.clone();
    let described = context.node.look(move |node| {
        let configs = describe_configs::of_new_topic(node, &requested.name, &requested.configs);
        (node.config().num_partitions, node.config().default_replication_factor, configs)
    });
    let (default_partitions, default_factor, configs) = described.await?;
    answer.num_partitions = if partitions == -1 { default_partitions } else { partitions };
    answer.replication_factor = if factor == -1 { default_factor } else { factor };
    answer.configs = Some(configs);
    Ok(())
}
