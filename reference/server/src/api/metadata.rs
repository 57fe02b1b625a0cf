//! Metadata: brokers, topics and leaders. Creates topics if that is allowed (KIP-4, KIP-516, KIP-599).

use std::collections::BTreeSet;
use std::sync::Arc;

use highwater_core::collect::CollectTree;
use highwater_core::controller::{Image, Topic};
use highwater_core::{NodeId, Uuid};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::acl::{CLUSTER_NAME, ResourceType};
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::metadata::response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use highwater_wire::messages::{MetadataRequest, MetadataResponse};
use highwater_wire::{ApiKey, ErrorCode, Str};

use super::cluster::{self, Address};
use super::{Call, Handled, creation};
use crate::authorizer::Access;

/// The first version in which topics can be requested by id. Unknown ones get a null name.
const NULL_NAMES_SINCE: i16 = 12;

/// The requested topics.
enum RequestedTopics {
    All,
    Names(BTreeSet<Str>),
    Ids(BTreeSet<Uuid>),
}

/// The inputs for building a response.
struct Query {
    wanted: RequestedTopics,
    version: i16,
    listener: Arc<str>,
    access: Access,
    /// What the client may create, if missing topics are created.
    creator: Option<Access>,
    wants_operations: bool,
    /// The errors of topics that could not be created.
    refused: Vec<(Str, ErrorCode)>,
}

/// Answers Metadata.
pub(super) async fn respond(call: Call<'_>, request: MetadataRequest) -> Handled<MetadataResponse> {
    let version = call.header.version;
    let Some(wanted) = wanted(&request, version) else {
        return Ok(refusal(request, ErrorCode::INVALID_REQUEST));
    };
    let mut refused = Vec::new();
    let may_create = request.allow_auto_topic_creation && call.context.config.topics.auto_create;
    let creator = may_create.then(|| call.access.for_api(ApiKey::CreateTopics));
    if let (RequestedTopics::Names(names), Some(creator)) = (&wanted, &creator) {
        let is_allowed =
            |name: &&Str| [call.access, creator].iter().all(|it| it.includes(ResourceType::Topic, name));
        let allowed = names.iter().filter(is_allowed).cloned().collect_tree();
        refused = creation::create_missing(call, &allowed).await?;
    }
    let query = Query {
        wanted,
        version,
        listener: call.client.listener.clone(),
        access: call.access.clone(),
        creator,
        wants_operations: request.include_topic_authorized_operations,
        refused,
    };
    let mut response = call.context.node.look(move |node| describe(node, query)).await?;
    response.cluster_id = Some(call.context.cluster_id.clone());
    response.cluster_authorized_operations = call.access.operations(
        request.include_cluster_authorized_operations,
        ResourceType::Cluster,
        CLUSTER_NAME,
    );
    Ok(response)
}

/// The requested topics, or `None` if the request is invalid for its version.
fn wanted(request: &MetadataRequest, version: i16) -> Option<RequestedTopics> {
    let Some(topics) = &request.topics else { return Some(RequestedTopics::All) };
    if version == 0 && topics.is_empty() {
        return Some(RequestedTopics::All);
    }
    let is_by_id = |topic: &MetadataRequestTopic| topic.topic_id != Uuid::ZERO || topic.name.is_none();
    if version < NULL_NAMES_SINCE && topics.iter().any(is_by_id) {
        return None;
    }
    let ids: BTreeSet<_> =
        topics.iter().map(|topic| topic.topic_id).filter(|id| *id != Uuid::ZERO).collect_tree();
    if ids.is_empty() {
        return Some(RequestedTopics::Names(
            topics.iter().filter_map(|topic| topic.name.clone()).collect_tree(),
        ));
    }
    Some(RequestedTopics::Ids(ids))
}

fn refusal(request: MetadataRequest, error: ErrorCode) -> MetadataResponse {
    let topics = request.topics.into_iter().flatten();
    let topic = |topic: MetadataRequestTopic| MetadataResponseTopic {
        error_code: error.0,
        // Use an empty name, since this version cannot express a null one.
        name: Some(topic.name.unwrap_or_default()),
        topic_id: topic.topic_id,
        ..Default::default()
    };
    MetadataResponse { topics: topics.map(topic).collect(), ..Default::default() }
}

/// Builds the response from this node's view of the cluster.
fn describe(node: &Node<RealDisk>, query: Query) -> MetadataResponse {
    let image = node.image();
    let alive = cluster::alive(image, &query.listener);
    let named = |name: &str| match image.topic_id(name).and_then(|id| Some((id, image.topic(id)?))) {
        _ if query.access.topic(name).is_err() => denied(Some(name), Uuid::ZERO),
        Some((id, topic)) => present(image, &query, id, topic),
        None if query.creator.as_ref().is_some_and(|creator| creator.topic(name).is_err()) => {
            denied(Some(name), Uuid::ZERO)
        }
        None => MetadataResponseTopic {
            error_code: refused(&query, name).0,
            name: Some(name.into()),
            is_internal: cluster::is_internal(name),
            topic_authorized_operations: query.access.operations(
                query.wants_operations,
                ResourceType::Topic,
                name,
            ),
            ..Default::default()
        },
    };
    let topics = match &query.wanted {
        RequestedTopics::All => image
            .topic_names()
            .keys()
            .filter(|name| query.access.includes(ResourceType::Topic, name))
            .map(|name| named(name))
            .collect(),
        RequestedTopics::Names(names) => names.iter().map(|name| named(name)).collect(),
        RequestedTopics::Ids(ids) => {
            let topic = |id: &Uuid| match image.topic(*id) {
                Some(topic) if query.access.topic(&topic.name).is_err() => denied(None, *id),
                Some(topic) => present(image, &query, *id, topic),
                None => MetadataResponseTopic {
                    error_code: ErrorCode::UNKNOWN_TOPIC_ID.0,
                    name: None,
                    topic_id: *id,
                    ..Default::default()
                },
            };
            ids.iter().map(topic).collect()
        }
    };
    let controller_id = cluster::controller_for_clients(node, &alive);
    let broker = |Address { id, host, port, rack }| MetadataResponseBroker { node_id: id, host, port, rack };
    let brokers = alive.into_iter().map(broker).collect();
    MetadataResponse { brokers, controller_id, topics, ..Default::default() }
}

/// Repeats only what the client said of the topic.
fn denied(name: Option<&str>, topic_id: Uuid) -> MetadataResponseTopic {
    let error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;
    MetadataResponseTopic { error_code, name: name.map(Str::from), topic_id, ..Default::default() }
}

/// The error for a topic that does not exist.
fn refused(query: &Query, name: &str) -> ErrorCode {
    let refused = query.refused.iter().find(|(refused, _)| refused == name);
    refused.map_or_else(|| cluster::absent(name), |(_, error)| *error)
}

/// Describes an existing topic.
fn present(image: &Image, query: &Query, id: Uuid, topic: &Topic) -> MetadataResponseTopic {
    let is_alive = |id: &NodeId| {
        image.broker(*id).is_some_and(|broker| !broker.fenced)
            && cluster::address(image, *id, &query.listener).is_some()
    };
    // Version 0 omits unavailable replicas, and reports an error for them.
    let shown = |ids: &[NodeId]| {
        ids.iter().filter(|id| query.version > 0 || is_alive(id)).map(|id| id.0).collect::<Vec<_>>()
    };
    let partitions = topic.partitions.iter().map(|(index, partition)| {
        let state = &partition.state;
        let (leader_id, error) = cluster::leader(image, state, &query.listener, query.version);
        let (replica_nodes, isr_nodes) = (shown(&state.replicas), shown(&state.isr));
        let misses = replica_nodes.len() < state.replicas.len() || isr_nodes.len() < state.isr.len();
        let error = if misses && error == ErrorCode::NONE { ErrorCode::REPLICA_NOT_AVAILABLE } else { error };
        MetadataResponsePartition {
            error_code: error.0,
            partition_index: *index,
            leader_id,
            leader_epoch: state.leader_epoch,
            replica_nodes,
            isr_nodes,
            offline_replicas: cluster::offline_replicas(image, partition, &query.listener),
        }
    });
    MetadataResponseTopic {
        error_code: 0,
        name: Some(topic.name.as_str().into()),
        topic_id: id,
        is_internal: cluster::is_internal(&topic.name),
        partitions: partitions.collect(),
        topic_authorized_operations: query.access.operations(
            query.wants_operations,
            ResourceType::Topic,
            &topic.name,
        ),
    }
}
