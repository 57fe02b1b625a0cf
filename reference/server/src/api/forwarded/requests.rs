//! What forwarding needs to know about each request.

use std::collections::HashMap;

use highwater_core::controller::{
    ConfigChange, ConfigKey, ConfigOperation, ControllerError, ElectionKind, Image,
};
use highwater_core::{NodeId, Uuid};
use highwater_log::disk::RealDisk;
use highwater_node::{KRAFT_FEATURE, Node};
use highwater_wire::Str;
use highwater_wire::messages::alter_configs::response::AlterConfigsResourceResponse;
use highwater_wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse, CreatePartitionsRequest, CreatePartitionsResponse,
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
    ElectLeadersRequest, ElectLeadersResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, UnregisterBrokerRequest, UnregisterBrokerResponse,
    UpdateFeaturesRequest, UpdateFeaturesResponse,
};

use super::Forwarded;
use crate::api::{
    Call, Handled, alter_configs, create_partitions, create_topics, delete_topics, elect_leaders,
    unregister_broker, update_features,
};
use crate::translate::{self, configs, elections, features, topics};

impl Forwarded for CreateTopicsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<CreateTopicsResponse> {
        create_topics::respond(call, self).await
    }

    fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    fn refused(&self, error: &ControllerError) -> CreateTopicsResponse {
        let topics = self.topics.iter().map(|topic| topics::created(&topic.name, Err(error.clone())));
        CreateTopicsResponse { topics: topics.collect(), ..Default::default() }
    }

    fn codes(response: &CreateTopicsResponse) -> Vec<i16> {
        response.topics.iter().map(|topic| topic.error_code).collect()
    }

    fn is_applied(&self, response: &CreateTopicsResponse, node: &Node<RealDisk>) -> bool {
        let mut created = response.topics.iter().filter(|topic| topic.error_code == 0);
        // Responses before version 7 have no id.
        self.validate_only
            || created.all(|topic| {
                node.image()
                    .topic_id(&topic.name)
                    .is_some_and(|id| [id, Uuid::ZERO].contains(&topic.topic_id))
            })
    }
}

impl Forwarded for CreatePartitionsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<CreatePartitionsResponse> {
        create_partitions::respond(call, self).await
    }

    fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    fn refused(&self, error: &ControllerError) -> CreatePartitionsResponse {
        let results = self.topics.iter().map(|topic| topics::added(&topic.name, Err(error.clone())));
        CreatePartitionsResponse { results: results.collect(), ..Default::default() }
    }

    fn codes(response: &CreatePartitionsResponse) -> Vec<i16> {
        response.results.iter().map(|topic| topic.error_code).collect()
    }

    fn is_applied(&self, response: &CreatePartitionsResponse, node: &Node<RealDisk>) -> bool {
        let counts: HashMap<_, _> = self.topics.iter().map(|topic| (&topic.name, topic.count)).collect();
        let has_last = |name: &Str| {
            node.image().partition(node.image().topic_id(name)?, counts.get(name)?.checked_sub(1)?)
        };
        let mut grown = response.results.iter().filter(|topic| topic.error_code == 0);
        self.validate_only || grown.all(|topic| has_last(&topic.name).is_some())
    }
}

impl Forwarded for DeleteTopicsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<DeleteTopicsResponse> {
        delete_topics::respond(call, self).await
    }

    fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    fn refused(&self, error: &ControllerError) -> DeleteTopicsResponse {
        let named = self.topic_names.iter().map(|name| (Some(&**name), Uuid::ZERO));
        let requested = self.topics.iter().map(|topic| (topic.name.as_deref(), topic.topic_id)).chain(named);
        let responses = requested.map(|(name, id)| topics::deleted(name, id, Err(error.clone())));
        DeleteTopicsResponse { responses: responses.collect(), ..Default::default() }
    }

    fn codes(response: &DeleteTopicsResponse) -> Vec<i16> {
        response.responses.iter().map(|topic| topic.error_code).collect()
    }

    fn is_applied(&self, response: &DeleteTopicsResponse, node: &Node<RealDisk>) -> bool {
        let mut deleted = response.responses.iter().filter(|topic| topic.error_code == 0);
        deleted.all(|topic| match (topic.topic_id, &topic.name) {
            (Uuid::ZERO, Some(name)) => node.image().topic_id(name).is_none(),
            (id, _) => node.image().topic(id).is_none(),
        })
    }
}

impl Forwarded for IncrementalAlterConfigsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<IncrementalAlterConfigsResponse> {
        alter_configs::respond(call, self).await
    }

    fn is_only_for_controller(&self) -> bool {
        self.resources.iter().all(|resource| is_checked_by_controller(resource.resource_type))
    }

    fn refused(&self, error: &ControllerError) -> IncrementalAlterConfigsResponse {
        let resources = self.resources.iter();
        let responses = resources
            .map(|each| configs::altered(each.resource_type, &each.resource_name, Err(error.clone())));
        IncrementalAlterConfigsResponse { responses: responses.collect(), ..Default::default() }
    }

    fn codes(response: &IncrementalAlterConfigsResponse) -> Vec<i16> {
        response.responses.iter().map(|resource| resource.error_code).collect()
    }

    fn is_applied(&self, response: &IncrementalAlterConfigsResponse, node: &Node<RealDisk>) -> bool {
        let requested: HashMap<_, _> =
            self.resources.iter().map(|each| ((each.resource_type, &each.resource_name), each)).collect();
        let altered = response.responses.iter().filter(|each| each.error_code == 0);
        let altered = altered.filter_map(|each| requested.get(&(each.resource_type, &each.resource_name)));
        self.validate_only
            || altered.filter_map(|each| configs::changes(each).ok()).all(|(resource, changes)| {
                changes.iter().all(|change| shows(node.image(), &ConfigKey::from(&resource), change))
            })
    }
}

/// As in Kafka, a broker checks changes to broker settings itself. Its metadata may be too old to check others.
fn is_checked_by_controller(resource_type: i8) -> bool {
    matches!(resource_type, ConfigKey::TOPIC | ConfigKey::GROUP)
}

/// Whether a setting is as this change leaves it.
fn shows(image: &Image, resource: &ConfigKey, change: &ConfigChange) -> bool {
    fn items(list: &str) -> impl Iterator<Item = &str> {
        list.split(',').map(str::trim).filter(|item| !item.is_empty())
    }
    match (&change.operation, image.config(resource, &change.key)) {
        (ConfigOperation::Delete, found) => found.is_none(),
        (_, None) => false,
        (ConfigOperation::Set(value), Some(found)) => value.trim() == found.trim(),
        (ConfigOperation::Append(list), Some(found)) => {
            items(list).all(|it| items(found).any(|has| has == it))
        }
        (ConfigOperation::Subtract(list), Some(found)) => {
            items(list).all(|it| items(found).all(|has| has != it))
        }
    }
}

impl Forwarded for AlterConfigsRequest {
    async fn decide(self, call: Call<'_>) -> Handled<AlterConfigsResponse> {
        alter_configs::respond_older(call, self).await
    }

    fn is_only_for_controller(&self) -> bool {
        self.resources.iter().all(|resource| is_checked_by_controller(resource.resource_type))
    }

    fn refused(&self, error: &ControllerError) -> AlterConfigsResponse {
        let responses = self.resources.iter().map(|each| AlterConfigsResourceResponse {
            error_code: error.code,
            error_message: Some(error.message.as_str().into()),
            resource_type: each.resource_type,
            resource_name: each.resource_name.clone(),
        });
        AlterConfigsResponse { responses: responses.collect(), ..Default::default() }
    }

    fn codes(response: &AlterConfigsResponse) -> Vec<i16> {
        response.responses.iter().map(|resource| resource.error_code).collect()
    }

    fn is_applied(&self, response: &AlterConfigsResponse, node: &Node<RealDisk>) -> bool {
        let requested: HashMap<_, _> =
            self.resources.iter().map(|each| ((each.resource_type, &each.resource_name), each)).collect();
        let altered = response.responses.iter().filter(|each| each.error_code == 0);
        let mut altered =
            altered.filter_map(|each| requested.get(&(each.resource_type, &each.resource_name)));
        self.validate_only
            || altered.all(|each| {
                let Ok(resource) = configs::resource(each.resource_type, &each.resource_name) else {
                    return true;
                };
                let set = node.image().configs().get(&ConfigKey::from(&resource)).into_iter().flatten();
                let found: HashMap<_, _> = set.map(|(key, value)| (key.as_str(), value.trim())).collect();
                let wanted =
                    each.configs.iter().filter_map(|it| Some((&*it.name, it.value.as_deref()?.trim())));
                found == wanted.collect()
            })
    }
}

impl Forwarded for ElectLeadersRequest {
    async fn decide(self, call: Call<'_>) -> Handled<ElectLeadersResponse> {
        elect_leaders::respond(call, self).await
    }

    fn check_size(&self, call: Call<'_>) -> Handled<()> {
        elect_leaders::check_size(call, self)
    }

    fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    fn refused(&self, error: &ControllerError) -> ElectLeadersResponse {
        elect_leaders::refused(self, error)
    }

    fn codes(response: &ElectLeadersResponse) -> Vec<i16> {
        let partitions = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
        partitions.map(|partition| partition.error_code).chain([response.error_code]).collect()
    }

    fn is_applied(&self, response: &ElectLeadersResponse, node: &Node<RealDisk>) -> bool {
        let is_preferred = elections::election_kind(self.election_type) == Ok(ElectionKind::Preferred);
        response.replica_election_results.iter().all(|topic| {
            let id = node.image().topic_id(&topic.topic);
            topic.partition_result.iter().filter(|partition| partition.error_code == 0).all(|partition| {
                id.and_then(|id| node.image().partition(id, partition.partition_id)).is_some_and(|state| {
                    state
                        .leader
                        .is_some_and(|leader| !is_preferred || state.replicas.first() == Some(&leader))
                })
            })
        })
    }
}

impl Forwarded for UpdateFeaturesRequest {
    async fn decide(self, call: Call<'_>) -> Handled<UpdateFeaturesResponse> {
        update_features::respond(call, self).await
    }

    fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    fn refused(&self, error: &ControllerError) -> UpdateFeaturesResponse {
        features::updated(std::iter::empty(), Err(error.clone()))
    }

    fn codes(response: &UpdateFeaturesResponse) -> Vec<i16> {
        response.results.iter().map(|feature| feature.error_code).chain([response.error_code]).collect()
    }

    fn is_applied(&self, response: &UpdateFeaturesResponse, node: &Node<RealDisk>) -> bool {
        let level = |name: &str| match name {
            KRAFT_FEATURE => node.kraft_version(),
            _ => node.image().features().get(name).copied().unwrap_or(0),
        };
        self.validate_only
            || Self::codes(response).iter().any(|code| *code != 0)
            || update_features::last_of_each(self).iter().all(|it| level(&it.feature) == it.max_version_level)
    }
}

impl Forwarded for UnregisterBrokerRequest {
    async fn decide(self, call: Call<'_>) -> Handled<UnregisterBrokerResponse> {
        unregister_broker::respond(call, self).await
    }

    fn refused(&self, error: &ControllerError) -> UnregisterBrokerResponse {
        let (error_code, error_message) = translate::codes::<()>(Err(error.clone()));
        UnregisterBrokerResponse { error_code, error_message, ..Default::default() }
    }

    fn codes(response: &UnregisterBrokerResponse) -> Vec<i16> {
        vec![response.error_code]
    }

    fn is_applied(&self, response: &UnregisterBrokerResponse, node: &Node<RealDisk>) -> bool {
        response.error_code != 0 || node.image().broker(NodeId(self.broker_id)).is_none()
    }
}
