//! Configuration of topics, brokers and groups.

use highwater_wire::Str;
use highwater_wire::messages::describe_configs::request::DescribeConfigsResource;
use highwater_wire::messages::describe_configs::response::DescribeConfigsResult;
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::messages::incremental_alter_configs::response::AlterConfigsResourceResponse;
use highwater_wire::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

use super::Admin;
use crate::error::ClientError;

/// The kinds of resource that can be configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum ResourceKind {
    /// A topic.
    Topic = 2,
    /// A broker, or all brokers if the name is empty.
    Broker = 4,
    /// A consumer group.
    Group = 32,
}

/// A configurable resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// The resource's kind.
    pub kind: ResourceKind,
    /// The resource's name. For a broker, this is its id or empty.
    pub name: Str,
}

impl ConfigResource {
    /// The resource for a topic.
    pub fn topic(name: impl Into<Str>) -> Self {
        Self { kind: ResourceKind::Topic, name: name.into() }
    }
}

/// Kafka's resource type for the loggers of a node, which [`ResourceKind`] lacks.
pub const BROKER_LOGGER: i8 = 8;

/// The node that must be asked directly about a resource, if any.
fn owner(kind: i8, name: &str) -> Option<i32> {
    [ResourceKind::Broker as i8, BROKER_LOGGER].contains(&kind).then(|| name.parse().ok()).flatten()
}

impl Admin {
    /// Describes the configuration of these resources, with sources and synonyms. A broker's own
    /// configuration is requested from that broker. Per-resource errors are in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn describe_configs(
        &self,
        of: &[ConfigResource],
        synonyms: bool,
    ) -> Result<Vec<DescribeConfigsResult>, ClientError> {
        let of: Vec<_> = of.iter().map(|resource| (resource.kind as i8, resource.name.clone())).collect();
        self.describe_resources(&of, synonyms).await
    }

    /// Like [`Admin::describe_configs`], for resources of any type, given by the protocol's code and a name.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn describe_resources(
        &self,
        of: &[(i8, Str)],
        synonyms: bool,
    ) -> Result<Vec<DescribeConfigsResult>, ClientError> {
        let (owned, shared): (Vec<_>, Vec<_>) =
            of.iter().partition(|(kind, name)| owner(*kind, name).is_some());
        let mut results = Vec::new();
        for group in shared.chunks(1000) {
            let request = describing(group, synonyms);
            results.extend(self.describe(&request, |_| None).await?.results);
        }
        for resource in owned {
            let request = describing(&[resource], synonyms);
            let node = owner(resource.0, &resource.1).unwrap_or(-1);
            let ask = || async { self.node(node).await?.ask(&request).await };
            results.extend(self.cluster().retry("DescribeConfigs", true, ask).await?.results);
        }
        Ok(results)
    }

    /// Alters individual configuration keys (KIP-339). Per-resource errors are in the results.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn alter_configs(
        &self,
        changes: Vec<(ConfigResource, Vec<AlterableConfig>)>,
    ) -> Result<Vec<AlterConfigsResourceResponse>, ClientError> {
        let resource = |(resource, configs): (ConfigResource, Vec<AlterableConfig>)| AlterConfigsResource {
            resource_type: resource.kind as i8,
            resource_name: resource.name,
            configs,
        };
        self.alter_shared(changes.into_iter().map(resource).collect()).await
    }

    /// Like [`Admin::alter_configs`], for one resource of any type. A live broker gets the changes to its own
    /// settings, which only it can check, and every node gets those to its loggers.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn alter_resource(
        &self,
        resource: AlterConfigsResource,
    ) -> Result<Vec<AlterConfigsResourceResponse>, ClientError> {
        let is_direct = |id: &i32| {
            resource.resource_type == BROKER_LOGGER || self.cluster().view().brokers.contains_key(id)
        };
        let Some(node) = owner(resource.resource_type, &resource.resource_name).filter(is_direct) else {
            return self.alter_shared(vec![resource]).await;
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        let ask = || async { self.node(node).await?.ask(&request).await };
        Ok(self.cluster().retry("IncrementalAlterConfigs", false, ask).await?.responses)
    }

    async fn alter_shared(
        &self,
        resources: Vec<AlterConfigsResource>,
    ) -> Result<Vec<AlterConfigsResourceResponse>, ClientError> {
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let response =
            self.change(&request, |answer| super::sole(&answer.responses, |resource| resource.error_code));
        Ok(response.await?.responses)
    }
}

fn describing(resources: &[&(i8, Str)], synonyms: bool) -> DescribeConfigsRequest {
    let resource = |(kind, name): &&(i8, Str)| DescribeConfigsResource {
        resource_type: *kind,
        resource_name: name.clone(),
        configuration_keys: None,
    };
    DescribeConfigsRequest {
        resources: resources.iter().map(resource).collect(),
        include_synonyms: synonyms,
        include_documentation: false,
    }
}
