//! DeleteTopics, by name or id (KIP-4, KIP-516).

use std::collections::HashSet;

use highwater_core::Uuid;
use highwater_core::controller::{ControllerError, ControllerRequest, ControllerResponse, TopicReference};
use highwater_wire::acl::{AclOperation, CLUSTER_NAME, ResourceType};
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use highwater_wire::{ErrorCode, Str};

use super::forwarded::Forwarded;
use super::{Call, Context, Handled, controller};
use crate::authorizer::{Access, denial};
use crate::translate::{rejection, topics};

/// A requested topic, with its name and id where known.
struct RequestedTopic {
    reference: Result<TopicReference, ControllerError>,
    name: Option<Str>,
    id: Uuid,
}

/// Answers once the controller has decided.
pub(super) async fn respond(call: Call<'_>, request: DeleteTopicsRequest) -> Handled<DeleteTopicsResponse> {
    let deadline = controller::deadline(request.timeout_ms);
    // On ZooKeeper any broker gets here, and only the controller's setting counts.
    let decides = call.context.node.look(|node| node.active_controller() == Some(node.id()));
    if !call.context.config.topics.may_delete && decides.await? {
        // Clients know TOPIC_DELETION_DISABLED from version 3. Older ones get INVALID_REQUEST.
        let code = match call.header.version {
            3.. => ErrorCode::TOPIC_DELETION_DISABLED,
            _ => ErrorCode::INVALID_REQUEST,
        };
        let why = "the controller is configured with delete.topic.enable=false";
        return Ok(request.refused(&rejection(code, why)));
    }
    let mut requested = requested_topics(call.context, request).await?;
    for topic in &mut requested {
        authorize(call.access, topic);
    }
    refuse_repeated(&mut requested);
    if let Err(error) = controller::check_parts(requested.len()) {
        requested.iter_mut().for_each(|requested| requested.reference = Err(error.clone()));
    }
    let references: Vec<_> = requested.iter().map(|requested| requested.reference.clone()).collect();
    let delete = ControllerRequest::DeleteTopics;
    let results = controller::decide(call, &references, deadline, delete, |response| match response {
        ControllerResponse::DeleteTopics(results) => results,
        _ => Ok(Vec::new()),
    });
    let decided = requested.into_iter().zip(results.await?);
    let responses = decided
        .map(|(requested, result)| topics::deleted(requested.name.as_deref(), requested.id, result))
        .collect();
    Ok(DeleteTopicsResponse { responses, ..Default::default() })
}

/// The requested topics, in request order.
async fn requested_topics(context: &Context, request: DeleteTopicsRequest) -> Handled<Vec<RequestedTopic>> {
    let named = |name: Str| DeleteTopicState { name: Some(name), topic_id: Uuid::ZERO };
    let states: Vec<_> =
        request.topics.into_iter().chain(request.topic_names.into_iter().map(named)).collect();
    let known = context.node.look(move |node| {
        let image = node.image();
        let known = states.into_iter().map(|state| {
            let reference = topics::topic_reference(&state);
            let (name, id) = match &reference {
                Ok(TopicReference::Name(name)) => (state.name, image.topic_id(name).unwrap_or(Uuid::ZERO)),
                Ok(TopicReference::Id(id)) => (image.topic(*id).map(|topic| topic.name.as_str().into()), *id),
                Err(_) => (state.name, state.topic_id),
            };
            RequestedTopic { reference, name, id }
        });
        known.collect()
    });
    Ok(known.await?)
}

/// Rejects a topic that the client may not delete, and hides what it may not know of it.
fn authorize(access: &Access, topic: &mut RequestedTopic) {
    let Ok(reference) = &topic.reference else { return };
    if access.allows(AclOperation::Delete, ResourceType::Cluster, CLUSTER_NAME) {
        return;
    }
    // The controller may know a topic that is not committed yet, so what is unknown here must not reach it.
    let unknown = |error| Err(rejection(error, "there is no such topic"));
    let Some(name) = &topic.name else {
        topic.reference = unknown(ErrorCode::UNKNOWN_TOPIC_ID);
        return;
    };
    let may_describe = access.allows(AclOperation::Describe, ResourceType::Topic, name);
    let is_by_id = matches!(reference, TopicReference::Id(_));
    if may_describe && topic.id == Uuid::ZERO {
        topic.reference = unknown(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    } else if access.topic(name).is_err() || !(may_describe || is_by_id) {
        topic.reference = Err(denial(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
        if is_by_id {
            topic.name.take_if(|_| !may_describe);
        } else {
            topic.id = Uuid::ZERO;
        }
    }
}

/// Rejects every occurrence of a topic after the first.
fn refuse_repeated(requested: &mut [RequestedTopic]) {
    let mut seen = HashSet::new();
    for requested in
        requested.iter_mut().filter(|requested| requested.id != Uuid::ZERO && requested.reference.is_ok())
    {
        if !seen.insert(requested.id) {
            requested.reference =
                Err(rejection(ErrorCode::INVALID_REQUEST, "the topic appears twice in the request"));
        }
    }
}
